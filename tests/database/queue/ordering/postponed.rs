//! Tests hosts that never leave a key's row free, and hosts that make many calls in one transaction.

use std::time::Duration;

use postrider::queue;
use postrider_actors::laws::{Harness, channel};
use postrider_actors::{DeliveryId, Queue, Retention, Verdict};
use sqlx::{AssertSqlSafe, Connection, PgConnection, Transaction};

use crate::queue::by_hand::{DOWN, LEASE, delivery, ordered, record_in};
use crate::queue::harness::{Postgres, operator, postgres};
use crate::queue::outcome::handover::hand_over;
use crate::queue::record::enqueue::{declared, enqueue};
use crate::queue::upkeep::audit::nothing_is_found;
use support::sql::scalar;
use support::{eventually, sized};

const UNFINISHED: &str = "select count(*) from postrider.deliveries where status in ('pending', 'failed')";

/// An open transaction that has recorded to the key.
async fn host(postgres: &Postgres) -> (Transaction<'static, sqlx::Postgres>, DeliveryId) {
    let mut host = postgres.database.pool().begin().await.unwrap();
    let id = record_in(&mut host, "laws", vec![ordered("key")]).await[0];
    (host, id)
}

#[tokio::test]
async fn a_key_advances_although_one_host_after_the_other_has_locked_it() {
    let postgres = postgres().await;
    let mut last = host(&postgres).await;
    for _ in 0..5 {
        last.0.commit().await.unwrap();
        let committed = last.1;
        last = host(&postgres).await;
        let leases = postgres.claim("laws").await;
        assert_eq!(leases.iter().map(|lease| lease.delivery.id).collect::<Vec<_>>(), [committed]);
        assert_eq!(hand_over(&postgres.queue, &leases[0]).await, None);
        nothing_is_found(&postgres, "while the key is locked").await;
    }
    let connection = &mut postgres.connect().await;
    assert_eq!(scalar::<i64>(connection, UNFINISHED).await, 0);
    let cleanup = eventually(Duration::from_secs(30), "cleanup has counted the ends", async || {
        postgres.queue.clean_up(&Retention::default()).await.unwrap();
        scalar::<i64>(connection, "select count(*) from postrider.delivery_releases").await == 0
    });
    tokio::join!(cleanup, async {
        eventually(Duration::from_secs(30), "cleanup queues for the key", async || postgres.somebody_waits().await)
            .await;
        last.0.commit().await.unwrap();
    });
    assert_eq!(postgres.claimed("laws").await, [last.1]);
    nothing_is_found(&postgres, "afterwards").await;
}

#[tokio::test]
async fn a_locked_key_hands_over_finds_a_lost_lease_and_stops_at_a_failure() {
    let postgres = postgres().await;
    let ids = postgres.ask("laws", vec![ordered("key"); 20]).await;
    hand_over(&postgres.queue, &postgres.claim("laws").await[0]).await.unwrap();
    let _host = host(&postgres).await;
    postgres.let_pass(LEASE).await;
    let again = postgres.claim("laws").await.remove(0);
    let third = hand_over(&postgres.queue, &again).await.unwrap();
    assert_eq!([again.delivery.id, third.delivery.id], ids[1..3]);
    assert_eq!(postgres.claimed("laws").await, [], "one at a time");
    let _ = postgres.end(&third, DOWN).await;
    postgres.let_pass(channel().max_age).await;
    assert_eq!(postgres.claimed("laws").await, []);
    assert!(postgres.cancel(ids[2]).await);
    let fourth = postgres.claim("laws").await.remove(0);
    let fifth = hand_over(&postgres.queue, &fourth).await.unwrap();
    assert!(fourth.age.max(fifth.age) < LEASE, "the ages count from the cancel");
}

#[tokio::test]
async fn a_locked_key_waits_for_the_lease_of_a_cancelled_attempt_even_if_it_is_made_due() {
    let postgres = postgres().await;
    let ids = postgres.ask("laws", vec![ordered("key"); 2]).await;
    postgres.claim("laws").await;
    let _host = host(&postgres).await;
    assert!(postgres.cancel(ids[0]).await);
    assert_eq!(postgres.claimed("laws").await, []);
    queue::make_all_due(&mut postgres.connect().await, &channel().name, None, queue::Waiting::All, &operator())
        .await
        .unwrap();
    assert_eq!(postgres.claimed("laws").await, []);
    postgres.let_pass(LEASE).await;
    assert_eq!(postgres.claimed("laws").await, [ids[1]]);
}

/// Each statement under the key's lock costs a login a round trip of the operator's network.
#[tokio::test]
async fn a_cancel_has_not_locked_the_key_while_it_writes_its_event() {
    for in_bulk in [false, true] {
        let postgres = postgres().await;
        let ids = postgres.ask("laws", vec![ordered("key"); 2]).await;
        let mut host = postgres.database.pool().begin().await.unwrap();
        // Only the host can write an event now.
        sqlx::raw_sql("lock table postrider.events in share mode").execute(&mut *host).await.unwrap();
        let now = sqlx::query_scalar("select clock_timestamp()").fetch_one(&mut *host).await.unwrap();
        let connection = &mut postgres.connect().await;
        let cancel = async {
            if in_bulk {
                assert_eq!(queue::cancel_all(connection, &ids[..1], now, &operator()).await.unwrap().done, ids[..1]);
            } else {
                queue::cancel(connection, ids[0], &operator()).await.unwrap();
            }
        };
        tokio::join!(cancel, async {
            eventually(Duration::from_secs(30), "the cancel waits", async || postgres.somebody_waits().await).await;
            record_in(&mut host, "laws", vec![ordered("key")]).await;
            host.commit().await.unwrap();
        });
        assert_eq!(postgres.claimed("laws").await, [ids[1]]);
        nothing_is_found(&postgres, "after the cancel").await;
    }
}

/// Records 60 deliveries of the key in 40 calls, from SQL and Rust in turns.
async fn many_calls(host: &mut PgConnection) -> Vec<DeliveryId> {
    let mut ids = Vec::new();
    for _ in 0..20 {
        ids.push(DeliveryId::from_uuid(enqueue(host, ", ordering_key => 'key'").await.unwrap()));
        ids.extend(record_in(host, "laws", vec![ordered("key"); 2]).await);
    }
    ids
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn many_calls_in_one_transaction_keep_their_order_beside_cancels_and_savepoints() {
    for setting in ["select", "set constraints all immediate", "set local session_replication_role = replica"] {
        let postgres = declared().await;
        let mut host = postgres.database.pool().begin().await.unwrap();
        sqlx::raw_sql(setting).execute(&mut *host).await.unwrap();
        let mut ids = many_calls(&mut host).await;
        assert_eq!(scalar::<i64>(&mut host, UNFINISHED).await, 60, "{setting}");
        queue::cancel(&mut host, ids.pop().unwrap(), &operator()).await.unwrap();
        for _ in 0..2 {
            let mut undone = host.begin().await.unwrap();
            many_calls(&mut undone).await;
            undone.rollback().await.unwrap();
            ids.extend(many_calls(&mut host).await);
        }
        host.commit().await.unwrap();
        assert_eq!(scalar::<i64>(&mut postgres.connect().await, UNFINISHED).await, 179, "{setting}");
        ids.extend(postgres.ask("laws", vec![ordered("key")]).await);
        nothing_is_found(&postgres, setting).await;
        let stored =
            sqlx::query_scalar("select id from postrider.deliveries where status = 'pending' order by ordinal");
        let stored = stored.fetch_all(postgres.database.pool()).await.unwrap();
        assert_eq!(Vec::from_iter(stored.into_iter().map(DeliveryId::from_uuid)), ids, "{setting}");
        // The small size sends until it has passed the cancel and the first savepoint.
        let most = sized(62, usize::MAX);
        ids.truncate(most);
        let (mut sent, mut next) = (Vec::new(), postgres.claim("laws").await.pop());
        while let Some(lease) = next.filter(|_| sent.len() < most) {
            sent.push(lease.delivery.id);
            next = hand_over(&postgres.queue, &lease).await;
        }
        assert_eq!(sent, ids, "{setting}");
    }
}

#[tokio::test]
async fn a_call_neither_reads_the_rows_of_earlier_calls_nor_rewrites_its_key() {
    let postgres = declared().await;
    postgres.ask("laws", vec![delivery("owner", "subject"); 100]).await;
    postgres.end_all("laws", Verdict::Succeeded).await;
    let role = format!("host_{}", postgres.database.name());
    let set_up = format!(
        "insert into postrider.webhook_endpoints (id, owner, url, event_types, is_ordered)
         values (gen_random_uuid(), 'owner', 'https://127.0.0.1', '{{*}}', true);
         create role {role}; grant usage on schema postrider to {role};
         grant execute on function postrider.enqueue, postrider.send_webhook to {role}"
    );
    sqlx::raw_sql(AssertSqlSafe(set_up)).execute(postgres.database.pool()).await.unwrap();
    sqlx::raw_sql("vacuum analyze").execute(postgres.database.pool()).await.unwrap();
    let host = &mut postgres.connect().await;
    sqlx::raw_sql("begin").execute(&mut *host).await.unwrap();
    for key in 0..sized(60, 200) {
        record_in(host, "laws", vec![delivery("owner", "subject").deduplicated_by(format!("r{key}")).unwrap()]).await;
    }
    let calls = format!(
        "set role {role};
         select postrider.enqueue('laws', 'owner', 'there', '1', dedup_key => n::text),
                postrider.send_webhook('owner', 'invoice.paid', '1')
           from generate_series(1, {}) n",
        sized(100, 500)
    );
    sqlx::raw_sql(AssertSqlSafe(calls)).execute(&mut *host).await.unwrap();
    let read = scalar::<i64>(
        host,
        "select seq_tup_read + idx_tup_fetch from pg_stat_xact_user_tables where relname = 'deliveries'",
    )
    .await;
    let rewritten =
        scalar::<i64>(host, "select n_tup_upd from pg_stat_xact_user_tables where relname = 'delivery_orderings'")
            .await;
    assert!(read <= 1_000 && rewritten <= 20, "{read} deliveries read, the key rewritten {rewritten} times");
    sqlx::raw_sql("commit").execute(host).await.unwrap();
    nothing_is_found(&postgres, "after the commit").await;
}
