//! A database that is far away, or a process that is slow to reach it. Exchanges are counted, because times depend on the machine.

use std::num::NonZeroU32;
use std::pin::pin;

use postrider::queue::PgQueue;
use postrider::{Subsystem, SubsystemConfig};
use postrider_actors::{AuditPolicy, Queue};
use sqlx::PgPool;

use crate::surroundings::job::{Letters, TIMEOUT};
use support::eventually;
use support::program::run;
use support::relay::Relay;

/// At 80 ms, 2 s are 25 round trips. TCP and the question for TLS take two for each connection.
#[tokio::test]
async fn a_command_takes_few_exchanges() {
    let database = support::database().await;
    let relay = Relay::start(&database.options()).await;
    run(&["webhooks", "list", "--database-url", &relay.url()]).await.ok();
    assert!((1..=18).contains(&relay.exchanges()), "{} exchanges", relay.exchanges());
    assert_eq!(relay.connections(), 2);
}

/// The start has 35 s, which are 233 round trips at 150 ms.
#[tokio::test]
async fn the_actors_start_in_few_exchanges() {
    let database = support::database().await;
    let relay = Relay::start(&database.options()).await;
    let spawned = Subsystem::spawn(relay.options(), Letters::default().channels(), SubsystemConfig::default()).await;
    assert!((1..=70).contains(&relay.exchanges()), "{} exchanges", relay.exchanges());
    spawned.unwrap().shut_down().await;
}

#[tokio::test]
async fn an_audit_of_the_actors_outlasts_a_stall_of_their_process() {
    let database = support::database().await;
    let options =
        database.options().application_name("audit").options([("idle_in_transaction_session_timeout", "700")]);
    let queue = PgQueue::new(PgPool::connect_lazy_with(options));
    let has_session = async |condition: &str| -> bool {
        let ask = format!(
            "select exists (select from pg_stat_activity
                             where datname = current_database() and application_name = 'audit' and {condition})"
        );
        sqlx::query_scalar(sqlx::AssertSqlSafe(ask)).fetch_one(database.pool()).await.unwrap()
    };

    // The lock keeps the audit inside its transaction until the test has stopped polling it.
    let lock = database.pool().begin_with("begin; lock table postrider.deliveries").await.unwrap();
    let policy = AuditPolicy { channels: Vec::new(), older_than: TIMEOUT, rows: NonZeroU32::MIN };
    let mut auditing = pin!(queue.audit(&policy));
    tokio::select! {
        early = &mut auditing => panic!("{early:?}"),
        () = eventually(TIMEOUT, "the audit waits", async || has_session("wait_event_type = 'Lock'").await) => {}
    }
    lock.rollback().await.unwrap();
    let is_recent = "(state = 'active' or clock_timestamp() - state_change < interval '1 s')";
    eventually(TIMEOUT, "it has stalled for a second, or was ended", async || !has_session(is_recent).await).await;
    auditing.await.unwrap();
}
