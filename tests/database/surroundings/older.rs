//! Databases of older releases, with rows that their dumps lack.

use std::collections::BTreeSet;
use std::time::Duration;

use postrider::queue::PgQueue;
use postrider_actors::{Queue, Search};
use sqlx::PgConnection;
use sqlx::migrate::{MigrateError, Migrator};

use crate::surroundings::job::{greetings, work};

static QUEUE: Migrator = sqlx::migrate!("migrations/queue");
static IDENTITY: Migrator = sqlx::migrate!("migrations/identity");
/// The newest migrations of release 0.1.0.
pub const OLDER: (i64, i64) = (10, 5);

/// Applies the migrations up to these numbers, as release 0.1.0 did.
pub async fn migrate_as_older_release(
    connection: &mut PgConnection,
    (queue, identity): (i64, i64),
) -> Result<(), MigrateError> {
    for (migrator, table, newest) in
        [(&QUEUE, "postrider.queue_migrations", queue), (&IDENTITY, "postrider.identity_migrations", identity)]
    {
        let known: Vec<_> = migrator.iter().filter(|migration| migration.version <= newest).cloned().collect();
        let mut migrator = Migrator::with_migrations(known);
        migrator.create_schema("postrider");
        migrator.dangerous_set_table_name(table);
        migrator.run_direct(None, connection, false).await?;
    }
    Ok(())
}

async fn upgraded_from(older: (i64, i64)) {
    let database = support::empty_database().await;
    let connection = &mut database.connect().await;
    migrate_as_older_release(connection, older).await.unwrap();
    let waits = "insert into postrider.deliveries (id, event_id, channel, owner, destination, payload)
                 select gen_random_uuid(), gen_random_uuid(), 'nobodys', 'owner', 'of old', '{}' from generate_series(1, 100)";
    sqlx::query(waits).execute(&mut *connection).await.unwrap();
    postrider::migrate(connection).await.unwrap();
    postrider::check_schema(connection).await.unwrap();
    greetings(connection).await;
    work(database.options()).await;
    let kept = "select count(*) from postrider.deliveries where channel = 'nobodys' and status = 'pending'";
    assert_eq!(sqlx::query_scalar::<_, i64>(kept).fetch_one(connection).await.unwrap(), 100);
}

#[tokio::test]
async fn a_database_of_release_0_1_0_is_upgraded_with_what_waits_in_it() {
    upgraded_from(OLDER).await;
}

#[tokio::test]
async fn a_database_from_before_lanes_is_upgraded_with_what_waits_in_it() {
    upgraded_from((6, 3)).await;
}

/// No claim finds the delivery of a run. Only its guard, a row in `delivery_releases`, leads to it.
#[tokio::test]
async fn a_run_and_the_holds_of_release_0_2_0_are_carried_over() {
    let database = support::empty_database().await;
    let connection = &mut database.connect().await;
    migrate_as_older_release(connection, (30, 12)).await.unwrap();
    let guard =
        "insert into postrider.delivery_releases (channel, ordering_key, due_at) values ('laws', 'key', '2100-01-01Z')";
    let left = "
        insert into postrider.delivery_orderings (channel, ordering_key, last_ordinal, unfinished) values ('laws', 'key', 1, 1);
        insert into postrider.deliveries
               (id, event_id, channel, owner, destination, payload, ordering_key, ordinal, claimable, claim_token, due_at)
        select id, id, 'laws', 'owner', 'there', '{}', 'key', 1, false, id, '2100-01-01Z' from gen_random_uuid() as id;
        insert into postrider.delivery_holds (channel, owner, held_by, is_soft)
        values ('laws', 'a', 'ada', false), ('laws', 'b', 'token acme', true), ('laws', 'c', 'postrider', true), ('laws', 'd', null, false)";
    for statements in [left, guard] {
        sqlx::raw_sql(statements).execute(&mut *connection).await.unwrap();
    }

    let mut host = database.pool().begin().await.unwrap();
    sqlx::query("select from postrider.deliveries for update").execute(&mut *host).await.unwrap();
    let end_of_runs = sqlx::raw_sql(include_str!("../../../migrations/queue/0041_end_of_runs.sql"));
    let refusal = end_of_runs.execute(&mut *connection).await.unwrap_err().to_string();
    assert!(refusal.contains("has locked a delivery"), "a locked run must not be forgotten: {refusal}");
    host.rollback().await.unwrap();

    postrider::migrate(connection).await.unwrap();
    let carried = "select d.claimable and d.claim_token = d.id and d.due_at = '2100-01-01Z', o.unfinished,
                          (select count(*) from postrider.delivery_releases),
                          (select string_agg(kind || ' ' || is_probed, ', ' order by owner) from postrider.delivery_holds)
                     from postrider.deliveries d, postrider.delivery_orderings o";
    let carried: (bool, i64, i64, String) = sqlx::query_as(carried).fetch_one(&mut *connection).await.unwrap();
    assert_eq!(carried, (true, 1, 0, "operator false, customer false, automatic false, automatic true".to_owned()));
}

#[tokio::test]
async fn a_scim_destination_that_release_0_1_0_paused_is_held() {
    let database = support::empty_database().await;
    let connection = &mut database.connect().await;
    migrate_as_older_release(connection, OLDER).await.unwrap();
    let paused = "insert into postrider_identity.scim_destinations (id, name, base_url, secret, status)
                  values (gen_random_uuid(), 'crm', 'https://127.0.0.1/scim', 'file:crm', 'paused')";
    database.execute(paused).await;

    postrider::migrate(connection).await.unwrap();
    let held = "select concat_ws(' ', h.channel, d.name, h.kind)
                  from postrider.delivery_holds h join postrider_identity.scim_destinations d on d.id::text = h.owner";
    assert_eq!(database.scalar::<String>(held).await, "scim crm operator");
}

#[tokio::test]
async fn deliveries_that_release_0_1_0_parked_are_claimed_without_a_cleanup() {
    let database = support::empty_database().await;
    let connection = &mut database.connect().await;
    migrate_as_older_release(connection, OLDER).await.unwrap();
    // The second delivery of the key was never parked, and must go on waiting.
    let parked = "
        insert into postrider.delivery_orderings (channel, ordering_key, last_ordinal, unfinished) values ('laws', 'key', 2, 2);
        insert into postrider.deliveries
               (id, event_id, channel, owner, destination, payload, ordering_key, ordinal, claimable, parked)
        select gen_random_uuid(), gen_random_uuid(), 'laws', 'owner', d.name, '{}', d.key, d.ordinal, false, d.parked
          from (values ('alone', null, null, true), ('first', 'key', 1, true), ('second', 'key', 2, false))
               as d (name, key, ordinal, parked)";
    sqlx::raw_sql(parked).execute(&mut *connection).await.unwrap();

    postrider::migrate(connection).await.unwrap();
    let queue = PgQueue::new(database.pool().clone());
    let slots = 10.try_into().unwrap();
    let claimed = queue.claim(&"laws".parse().unwrap(), slots, Duration::from_secs(60), Search::All).await.unwrap();
    let claimed = BTreeSet::from_iter(claimed.iter().map(|lease| lease.delivery.destination.as_str()));
    assert_eq!(claimed, ["alone", "first"].into());
}
