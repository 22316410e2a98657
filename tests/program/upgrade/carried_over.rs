//! A database that an earlier release wrote, under today's code.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use postrider::queue::{self, DeliveryRow, Listing, Operator, audit};
use postrider_actors::{AuditPolicy, DeliveryId};
use serde_json::{Map, Value, json};
use sqlx::PgConnection;
use uuid::Uuid;

use crate::upgrade::fixture::UpgradeFixture;
use crate::upgrade::letters::channel_name;
use crate::upgrade::receivers::Mood;
use crate::upgrade::{DROPPED_COLUMNS, DUMP, dump, dumps, released};
use support::releases::{self, LAST};
use support::{TestDatabase, migrate};

const SOON: Duration = Duration::from_secs(120);

/// Tables that describe the schema itself, which a migration changes.
const ABOUT_THE_SCHEMA: [&str; 3] =
    ["postrider.compatibility", "postrider.queue_migrations", "postrider.identity_migrations"];

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_migration_leaves_every_row_of_an_earlier_release_as_it_was() {
    for (release, file) in released(DUMP) {
        let database = dump::restore(&file, 1).await;
        let mut before = dump::rows(&database).await;
        // A run of 0.2.0 ends. The guard is deleted, and the delivery gets a place in the due index.
        let ends = before.get_mut("postrider.delivery_releases").unwrap();
        ends.retain(|row| row["due_at"].is_null() || row["due_at"] == "-infinity");
        for row in before.get_mut("postrider.deliveries").unwrap() {
            if row["claimable"] == false && !row["claim_token"].is_null() {
                (row["claimable"], row["ready_at"]) = (true.into(), row["due_at"].clone());
            }
            // So does a delivery that 0.1.0 parked.
            if row["status"] == "pending" && row["parked"] == true && row["claimable"] == false {
                (row["claimable"], row["parked"]) = (true.into(), false.into());
            }
        }
        for (table, column) in DROPPED_COLUMNS.map(|name| name.split_once('.').unwrap()) {
            let tables = before.iter_mut().filter(|(name, _)| name.ends_with(&format!(".{table}")));
            for row in tables.flat_map(|(_, rows)| rows) {
                row.as_object_mut().unwrap().remove(column);
            }
        }

        let connection = &mut database.connect().await;
        migrate(connection).await;
        let after = dump::rows(&database).await;
        for (table, rows) in before.iter().filter(|(table, _)| !ABOUT_THE_SCHEMA.contains(&table.as_str())) {
            let columns: Vec<&String> = rows.iter().flat_map(|row| row.as_object().unwrap().keys()).collect();
            let of_then = |row: &Value| {
                let cells = row.as_object().unwrap().iter().filter(|(column, _)| columns.contains(column));
                Value::Object(cells.map(|(column, cell)| (column.clone(), cell.clone())).collect::<Map<_, _>>())
            };
            let now: Vec<Value> = after.get(table).into_iter().flatten().map(of_then).collect();
            for row in rows {
                assert!(now.contains(row), "{release}: {table} had {row}\nand has {now:#?}");
            }
            assert_eq!(now.len(), rows.len(), "{release}: rows of {table}");
        }
        for row in &before["postrider.deliveries"] {
            is_read_as_written(connection, row).await;
        }
    }
}

/// Operators are shown the values of the delivery's row.
async fn is_read_as_written(connection: &mut PgConnection, row: &Value) {
    let id = DeliveryId::from_uuid(row["id"].as_str().unwrap().parse().unwrap());
    let shown = queue::get(connection, id).await.unwrap().expect("the delivery is there");
    let DeliveryRow { channel, status, owner, subject, ordering_key, ordinal, destination, last_error, .. } = &shown;
    let DeliveryRow { attempts, dedup_key, metadata, .. } = &shown;
    let read = json!({
        "channel": channel, "status": status, "owner": owner, "subject": subject, "ordering_key": ordering_key,
        "ordinal": ordinal, "destination": destination, "last_error": last_error, "attempt": attempts,
        "dedup_key": dedup_key, "metadata": metadata,
    });
    for (column, cell) in read.as_object().unwrap() {
        assert_eq!(cell, &row[column], "{column} of {row}");
    }
    let history = queue::attempt_log(connection, id).await.unwrap();
    let ended = history.iter().filter(|attempt| attempt.replica.is_some()).count();
    assert_eq!(ended, row["history"].as_array().map_or(0, Vec::len), "{row}");
}

#[tokio::test]
async fn a_dump_of_the_last_release_waits_for_an_operator() {
    let database = dump::restore(&releases::file(LAST, DUMP), 1).await;
    let connection = &mut database.connect().await;
    migrate(connection).await;

    let operator = Operator::new("a test").unwrap();
    assert!(queue::release_restored(connection, &operator).await.unwrap(), "the dump was not taken for a copy");
    assert!(!queue::release_restored(connection, &operator).await.unwrap(), "the release did not last");
}

#[tokio::test]
async fn what_an_earlier_release_left_pending_is_delivered() {
    for (release, file) in dumps() {
        let world = UpgradeFixture::new(Mood::Well).await;
        let site = RestoredDatabase { database: dump::recover(&file, world.receivers.port()).await, world };
        let before = site.rows().await;
        let subsystem = site.world.start(&site.database).await;
        // Some deliveries must wait: until tomorrow, until a receiver fetches them, for the end of a hold, or behind a
        // failure. But cleanup frees the keys of SCIM changes and security events.
        let heads: Vec<_> =
            before.values().filter(|row| row.status == "failed" && row.ordering_key.is_some()).collect();
        let blocking = heads.iter().filter(|row| !["scim", "ssf_push"].contains(&row.channel.as_str()));
        let blocked: Vec<_> = blocking.map(|row| (row.channel.clone(), row.ordering_key.clone())).collect();
        let waits = |row: &DeliveryRow| {
            let is_behind = blocked.contains(&(row.channel.clone(), row.ordering_key.clone()));
            is_behind || row.owner == "held" || is_for_later(row)
        };
        let (waiting, due): (Vec<_>, Vec<_>) =
            before.values().filter(|row| row.status == "pending").partition(|row| waits(row));
        assert!(waiting.len() > 4 && due.len() > 10, "{release}: {waiting:#?} {due:#?}");
        site.succeed(&due).await;
        let rows = site.rows().await;
        assert!(waiting.iter().all(|row| rows[&row.id].status == "pending"), "{release}: {rows:#?}");

        let connection = &mut site.database.connect().await;
        let operator = Operator::new("a test").unwrap();
        assert!(queue::release(connection, &channel_name(), "held", &operator).await.unwrap());
        for head in heads.iter().filter(|head| rows[&head.id].status == "failed") {
            queue::retry(connection, DeliveryId::from_uuid(head.id), &operator).await.unwrap();
        }
        site.succeed(&waiting.into_iter().filter(|row| !is_for_later(row)).chain(heads).collect::<Vec<_>>()).await;
        // An account that arrives at a destination causes new deliveries of its groups.
        support::eventually(SOON, "no new SCIM delivery is pending", async || {
            let is_new = |row: &&DeliveryRow| row.channel == "scim" && !before.contains_key(&row.id);
            site.rows().await.values().filter(is_new).all(|row| row.status != "pending")
        })
        .await;
        subsystem.shut_down().await;
        site.everything_arrived(&before);
        site.everything_is_fetched(&before).await;
        site.audits_clean(&release).await;
    }
}

/// A newer delivery about the same account or group brings a SCIM destination up to date for the older ones too.
fn has_ended_well(row: &DeliveryRow) -> bool {
    row.status == "succeeded" || (row.channel == "scim" && row.last_error.as_deref() == Some("superseded"))
}

fn is_for_later(row: &DeliveryRow) -> bool {
    row.channel == "ssf_poll" || row.due_at.is_some_and(|due_at| due_at - row.created_at > chrono::TimeDelta::hours(1))
}

/// A restored database and the receivers of its deliveries.
struct RestoredDatabase {
    world: UpgradeFixture,
    database: TestDatabase,
}

impl RestoredDatabase {
    async fn rows(&self) -> BTreeMap<Uuid, DeliveryRow> {
        let listing = Listing { status: None, channel: None, limit: 10_000 };
        let rows = queue::list(&mut self.database.pool().acquire().await.unwrap(), &listing).await.unwrap();
        rows.into_iter().map(|row| (row.id, row)).collect()
    }

    async fn succeed(&self, expected: &[&DeliveryRow]) {
        let late = async || {
            let rows = self.rows().await;
            let late = expected.iter().map(|row| &rows[&row.id]).filter(|row| !has_ended_well(row));
            late.map(|row| format!("{} to {}: {} {:?}", row.channel, row.destination, row.status, row.last_error))
                .collect::<Vec<_>>()
        };
        let deadline = Instant::now() + SOON;
        while !late().await.is_empty() {
            assert!(Instant::now() < deadline, "not delivered: {:#?}", late().await);
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }

    /// Asks the receivers, not the queue.
    fn everything_arrived(&self, before: &BTreeMap<Uuid, DeliveryRow>) {
        let letters = self.world.letters.arrived.lock().unwrap().clone();
        let place = |text: &str| letters.iter().position(|letter| letter == text).expect(text);
        for text in ["claimed by a process that died", "refused", "held back", "once", "after the release"] {
            assert_eq!(letters.iter().filter(|letter| *letter == text).count(), 1, "{text}: {letters:?}");
        }
        for in_order in [["1 of 3", "2 of 3", "3 of 3"], ["blocked 1", "blocked 2", "blocked 3"]] {
            assert!(in_order.map(place).is_sorted(), "{letters:?}");
        }
        let seen = self.world.receivers.seen();
        for request in [
            "POST /logout",
            "POST /busy/logout",
            "POST /events",
            "POST /busy/events",
            "PATCH /scim/Groups",
            "POST /refusing/scim/Users",
            "POST /refusing/scim/Groups",
        ] {
            assert!(seen.iter().any(|line| line.starts_with(request)), "{request}: {seen:#?}");
        }
        let is_mail = |row: &&DeliveryRow| ["email", "announcement"].contains(&row.channel.as_str());
        let mails = before.values().filter(|row| row.status == "pending").filter(is_mail).count();
        assert!(mails > 3, "{mails}");
        assert_eq!(self.world.mailbox.received().len(), mails);
    }

    /// The channel `ssf_poll` hands out every token that it kept.
    async fn everything_is_fetched(&self, before: &BTreeMap<Uuid, DeliveryRow>) {
        let kept: Vec<&DeliveryRow> = before.values().filter(|row| row.channel == "ssf_poll").collect();
        let sets = self.world.fetch(&self.database, &kept[0].owner).await;
        let ids = |ids: Vec<String>| ids.into_iter().collect::<BTreeSet<_>>();
        assert_eq!(ids(sets), ids(kept.iter().map(|row| row.id.to_string()).collect()));
    }

    async fn audits_clean(&self, release: &str) {
        let rows = 10_000.try_into().unwrap();
        let policy = AuditPolicy { channels: self.world.policies(), older_than: Duration::ZERO, rows };
        let audited = audit::audit(&mut self.database.connect().await, &policy, SOON).await.unwrap();
        assert_eq!(audited.findings, [], "{release}");
        assert!(audited.looked.iter().map(|looked| looked.count).sum::<u64>() > 20, "{audited:?}");
    }
}
