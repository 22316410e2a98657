//! Deliveries recorded with `postrider.enqueue`, as services in other languages record them.

use std::time::Duration;

use postrider::queue::{self, Operator};
use postrider_actors::laws::Harness;
use postrider_actors::{DeliveryId, Queue, Reason, RecordOptions, Search, Verdict};
use serde_json::{Value, json};
use sqlx::postgres::PgListener;
use sqlx::{AssertSqlSafe, Connection, PgConnection, Row};
use uuid::Uuid;

use crate::queue::by_hand::{LEASE, name};
use crate::queue::harness::{Postgres, postgres};

/// The channel `laws` as the program that serves it declares it.
pub async fn declared() -> Postgres {
    let postgres = postgres().await;
    let declare =
        "insert into postrider.channels (name, max_age, errors, declared_at) values ('laws', '1 day', '{}', now())";
    sqlx::query(declare).execute(&mut postgres.connect().await).await.unwrap();
    postgres
}

pub async fn enqueue(connection: &mut PgConnection, further: &str) -> Result<Uuid, sqlx::Error> {
    let call = format!("select postrider.enqueue('laws', 'ann', 'https://a.example', '{{\"n\": 1}}'{further})");
    sqlx::query_scalar(AssertSqlSafe(call)).fetch_one(connection).await
}

async fn claimed(postgres: &Postgres) -> Vec<Uuid> {
    let leases = postgres.queue.claim(&name("laws"), 10.try_into().unwrap(), LEASE, Search::All).await.unwrap();
    for lease in &leases {
        assert_eq!(serde_json::from_str::<Value>(&lease.delivery.payload).unwrap(), json!({ "n": 1 }));
    }
    let ended: Vec<_> = leases.iter().map(|lease| lease.ended(Verdict::Succeeded)).collect();
    postgres.queue.record(&postrider_actors::laws::channel(), &ended, RecordOptions::default()).await.unwrap();
    leases.iter().map(|lease| lease.delivery.id.as_uuid()).collect()
}

#[tokio::test]
async fn what_sql_records_is_delivered_like_what_rust_records() {
    let postgres = declared().await;
    let mut connection = postgres.connect().await;
    let mut undone = connection.begin().await.unwrap();
    enqueue(&mut undone, "").await.unwrap();
    undone.rollback().await.unwrap();
    let plain = enqueue(&mut connection, "").await.unwrap();
    assert_eq!(claimed(&postgres).await, [plain]);

    let mut ordered = Vec::new();
    for _ in 0..3 {
        ordered.push(enqueue(&mut connection, ", ordering_key => 'key'").await.unwrap());
    }
    assert!(ordered.is_sorted(), "later ids sort after earlier ones");
    for next in ordered {
        assert_eq!(claimed(&postgres).await, [next], "one at a time");
    }

    let once = enqueue(&mut connection, ", dedup_key => 'once'").await.unwrap();
    assert_eq!(enqueue(&mut connection, ", dedup_key => 'once'").await.unwrap(), once);
    assert_eq!(claimed(&postgres).await, [once]);
    assert_ne!(enqueue(&mut connection, ", dedup_key => 'once'").await.unwrap(), once);
    assert_eq!(claimed(&postgres).await.len(), 1);

    let late = enqueue(&mut connection, ", delay => '1 hour'").await.unwrap();
    assert!(claimed(&postgres).await.is_empty());
    postgres.let_pass(Duration::from_secs(3600)).await;
    assert_eq!(claimed(&postgres).await, [late]);
}

/// A maximum age shorter than the channel's: the delivery fails unsent, and an operator's retry forgets the limit.
#[tokio::test]
async fn a_delivery_with_a_maximum_age_of_its_own_fails_by_it() {
    let postgres = declared().await;
    let mut connection = postgres.connect().await;
    let brief = enqueue(&mut connection, ", max_age => '5 minutes'").await.unwrap();
    let lease = postgres.queue.claim(&name("laws"), 1.try_into().unwrap(), LEASE, Search::All).await.unwrap().remove(0);
    assert!(lease.age < Duration::from_secs(60));
    // A retry after the end is a failure.
    let verdict = Verdict::Retry { reason: Reason::Timeout, wait: Duration::from_secs(301), owner_waits: None };
    let channel = postrider_actors::laws::channel();
    postgres.queue.record(&channel, &[lease.ended(verdict)], RecordOptions::default()).await.unwrap();
    let status =
        async || queue::get(&mut postgres.connect().await, DeliveryId::from_uuid(brief)).await.unwrap().unwrap().status;
    assert_eq!(status().await, "failed");
    queue::retry(&mut connection, DeliveryId::from_uuid(brief), &Operator::new("kim").unwrap()).await.unwrap();
    postgres.let_pass(Duration::from_secs(600)).await;
    assert_eq!(claimed(&postgres).await, [brief]);

    enqueue(&mut connection, ", max_age => '5 minutes', delay => '4 minutes'").await.unwrap();
    postgres.let_pass(Duration::from_secs(300)).await;
    let leases = postgres.queue.claim(&name("laws"), 1.try_into().unwrap(), LEASE, Search::All).await.unwrap();
    assert!(leases[0].age > channel.max_age, "the sender fails it unsent: {:?}", leases[0].age);
    let refused = enqueue(&mut connection, ", max_age => '0'").await.unwrap_err().to_string();
    assert!(refused.contains("positive"), "{refused}");
}

/// Two sessions that enqueue the same key at the same time make one delivery.
#[tokio::test]
async fn a_dedup_key_holds_between_sessions() {
    let postgres = declared().await;
    let (mut one, mut other) = (postgres.connect().await, postgres.connect().await);
    let mut first = one.begin().await.unwrap();
    let id = enqueue(&mut first, ", dedup_key => 'once'").await.unwrap();
    let second = tokio::spawn(async move { enqueue(&mut other, ", dedup_key => 'once'").await.unwrap() });
    let waiting =
        "select count(*) from pg_stat_activity where wait_event_type = 'Lock' and datname = current_database()";
    support::eventually(Duration::from_secs(30), "the second one waits", async || {
        sqlx::query_scalar::<_, i64>(waiting).fetch_one(&mut postgres.connect().await).await.unwrap() == 1
    })
    .await;
    first.commit().await.unwrap();
    assert_eq!(second.await.unwrap(), id);
}

#[tokio::test]
async fn enqueue_refuses_invalid_arguments_with_a_message_and_hint() {
    let postgres = declared().await;
    let mut connection = postgres.connect().await;
    let long = "x".repeat(501);
    for (call, message, hint) in [
        ("'lawz', 'a', 'd', '{}'", "there is no channel lawz", "laws"),
        ("'laws', null, 'd', '{}'", "cannot be null", ""),
        (&format!("'laws', '{long}', 'd', '{{}}'"), "1 to 500 bytes", "pass null"),
        ("'laws', 'a', 'd', '{}', subject => ''", "1 to 500 bytes", "pass null"),
        ("'laws', 'a', 'd', '{}', ordering_key => 'k', dedup_key => 'k'", "not both", ""),
        ("'laws', 'a', 'd', to_jsonb(repeat('x', 300000))", "300002 bytes", "262144"),
        ("'laws', 'a', repeat('x', 20000000), '{}'", "destination has 20000000 bytes", "8192"),
        ("'laws', 'a', 'd', '{}', metadata => jsonb_build_object('a', repeat('x', 20000000))", "metadata has", "4096"),
        ("'laws', 'a', 'd', '{}', metadata => '{\"n\": [-1e400]}'", "metadata is not", "double precision"),
    ] {
        let refused = sqlx::query(AssertSqlSafe(format!("select postrider.enqueue({call})"))).execute(&mut connection);
        let refused = refused.await.unwrap_err();
        let error = refused.as_database_error().unwrap().downcast_ref::<sqlx::postgres::PgDatabaseError>();
        assert!(error.message().contains(message) && error.hint().unwrap_or_default().contains(hint), "{error:?}");
    }
}

#[tokio::test]
async fn a_role_that_may_only_execute_it_records_in_channels_of_the_host_and_in_no_built_in_one() {
    let postgres = declared().await;
    let mut connection = postgres.connect().await;
    let role = format!("r_{}", postgres.database.name());
    let setup = format!("create role {role}; grant usage on schema postrider to {role}");
    sqlx::raw_sql(AssertSqlSafe(setup)).execute(&mut connection).await.unwrap();
    let as_role = format!("set role {role}");
    sqlx::raw_sql(AssertSqlSafe(as_role.clone())).execute(&mut connection).await.unwrap();
    assert!(enqueue(&mut connection, "").await.unwrap_err().to_string().contains("permission denied"));
    let grant = format!("reset role; grant execute on function postrider.enqueue to {role}; {as_role}");
    sqlx::raw_sql(AssertSqlSafe(grant)).execute(&mut connection).await.unwrap();
    let id = enqueue(&mut connection, "").await.unwrap();
    // Built-in channels would sign its payload, and send a receiver's secret to its destination.
    let chosen = "select postrider.enqueue($1, 'owner', 'https://127.0.0.1', '{}')";
    let mut advice = String::new();
    for channel in postrider::channels::built_in() {
        let refused = sqlx::query(chosen).bind(channel.name.as_str()).execute(&mut connection).await.unwrap_err();
        let refused = refused.as_database_error().unwrap().downcast_ref::<sqlx::postgres::PgDatabaseError>();
        assert_eq!(refused.code(), "42501", "{refused}");
        refused.hint().unwrap().split_once("owner: ").unwrap().1.clone_into(&mut advice);
    }
    sqlx::raw_sql(AssertSqlSafe(advice)).execute(postgres.database.pool()).await.unwrap();
    sqlx::query(chosen).bind("ssf_push").execute(&mut connection).await.unwrap();
    let read = sqlx::query("select from postrider.deliveries").fetch_all(&mut connection).await;
    assert!(read.is_err(), "it may not read the table");
    let drop = format!("reset role; drop owned by {role}; drop role {role}; select 1 as one");
    let row = sqlx::raw_sql(AssertSqlSafe(drop)).fetch_one(&mut connection).await.unwrap();
    assert_eq!(row.get::<i32, _>(0), 1);
    assert_eq!(claimed(&postgres).await, [id]);
}

/// Transactions that notify commit one after another, so a busy channel is watched instead.
#[tokio::test]
async fn no_notification_is_sent_while_a_channel_is_watched_or_the_host_has_switched_them_off() {
    let postgres = declared().await;
    let mut connection = postgres.connect().await;
    let mut listener = PgListener::connect_with(postgres.database.pool()).await.unwrap();
    listener.listen("postrider_wake").await.unwrap();
    let mut is_notified = async |connection: &mut PgConnection| {
        enqueue(&mut *connection, "").await.unwrap();
        // This one comes in any case, and after the first.
        sqlx::query("select pg_notify('postrider_wake', 'the end')").execute(connection).await.unwrap();
        let first = listener.recv().await.unwrap().payload().to_owned();
        if first == "laws" {
            assert_eq!(listener.recv().await.unwrap().payload(), "the end");
        }
        first == "laws"
    };
    assert!(is_notified(&mut connection).await);
    let many = "select postrider.enqueue('laws', 'ann', 'https://a.example', '{\"n\": 1}', delay => '1 microsecond')
                  from generate_series(1, 99)";
    sqlx::query(many).execute(&mut connection).await.unwrap();
    // A channel is busy with 100 deliveries in a second, so one claim takes all. The next one makes the promise.
    assert_eq!(postgres.claim("laws").await.len(), 100);
    assert!(claimed(&postgres).await.is_empty());
    assert!(!is_notified(&mut connection).await);
    let soon = Duration::from_millis(20);
    assert!(postgres.queue.next_look(&name("laws")).is_some_and(|wait| wait <= soon));
    assert_eq!(claimed(&postgres).await.len(), 1);

    postgres.let_pass(Duration::from_secs(9)).await;
    assert!(is_notified(&mut connection).await, "the promise has ended");

    // A transaction that notifies cannot be prepared.
    sqlx::query("set postrider.notify = off").execute(&mut connection).await.unwrap();
    assert!(!is_notified(&mut connection).await);
    sqlx::query("reset postrider.notify").execute(&mut connection).await.unwrap();
    assert!(is_notified(&mut connection).await);
}

/// Earlier releases accepted any metadata from SQL.
#[tokio::test]
async fn metadata_that_rust_cannot_parse_is_listed_as_text() {
    let postgres = declared().await;
    let connection = &mut postgres.connect().await;
    let id = DeliveryId::from_uuid(enqueue(connection, "").await.unwrap());
    for stored in [r#"{"n": 1e400}"#.to_owned(), "[".repeat(200) + &"]".repeat(200)] {
        let store = sqlx::query("update postrider.deliveries set metadata = $1::jsonb").bind(&stored);
        store.execute(&mut *connection).await.unwrap();
        let listed = queue::list(connection, &queue::Listing { status: None, channel: None, limit: 1 }).await.unwrap();
        assert!(listed[0].metadata.as_ref().unwrap()["unreadable"].as_str().unwrap().starts_with(&stored[..7]));
        assert_eq!(queue::get(connection, id).await.unwrap().as_ref(), listed.first());
    }
}

#[tokio::test]
async fn every_endpoint_of_many_gets_its_delivery_and_none_is_left_out_silently() {
    let postgres = postgres().await;
    let connection = &mut postgres.connect().await;
    let add = "insert into postrider.webhook_endpoints (id, owner, url, event_types, is_ordered)
               select gen_random_uuid(), 'acme', 'https://acme.example/', '{*}', n % 2 = 0 from generate_series(1, 201) n";
    sqlx::query(add).execute(&mut *connection).await.unwrap();
    let send = || sqlx::query_scalar::<_, i64>("select postrider.send_webhook('acme', 'a', '1')");
    assert_eq!(send().fetch_one(&mut *connection).await.unwrap(), 201);
    // This fails if an endpoint has two.
    sqlx::query("create unique index on postrider.deliveries (owner)").execute(&mut *connection).await.unwrap();
    let refused = send().fetch_one(&mut *connection).await.unwrap_err();
    assert!(refused.to_string().contains("unique index"), "{refused}");
}
