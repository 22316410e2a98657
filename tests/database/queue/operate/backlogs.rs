//! Work in batches reads each delivery a fixed number of times, however large the backlog is.

use postrider::channels::webhook::{EndpointId, replay_refused};
use postrider::queue::{self, Filter, Period, Relocation, Waiting};
use postrider_actors::Status;
use sqlx::{Connection, PgConnection};
use support::sql::{execute, scalar};
use uuid::Uuid;

use crate::queue::by_hand::name;
use crate::queue::harness::operator;

const ENDPOINT: Uuid = Uuid::from_u128(7);
const ENTRIES_READ: &str = "
    select sum(pg_stat_get_xact_tuples_returned(c.oid))::bigint from pg_class c
     where c.oid = 'postrider.deliveries'::regclass
        or c.oid in (select indexrelid from pg_index where indrelid = 'postrider.deliveries'::regclass)";

fn insert_backlog(status: &str, count: u64) -> String {
    format!(
        "insert into postrider.deliveries (id, event_id, channel, owner, destination, payload, status, attempt,
                                           last_error, due_at, ready_at)
         select gen_random_uuid(), gen_random_uuid(), 'webhook', '{ENDPOINT}', 'https://acme.example/', '{{}}',
                '{status}', 1, '503', now() + interval '1 hour', now() + interval '1 hour'
           from generate_series(1, {count});
         analyze postrider.deliveries"
    )
}

/// Does `work` on a small and on a larger backlog with this status. It returns how many deliveries it has changed.
async fn assert_linear(status: &str, work: impl AsyncFn(&mut PgConnection) -> u64) {
    let mut reads_per_delivery = Vec::new();
    for count in [2_000, 8_000] {
        let database = support::database().await;
        database.execute(&insert_backlog(status, count)).await;

        let connection = &mut database.connect().await;
        let connection = &mut *connection.begin().await.unwrap();
        // A batch is a large part of this table, so the planner would join it with a scan of all rows.
        execute(connection, "set enable_seqscan = off; set enable_hashjoin = off; set enable_mergejoin = off").await;
        assert_eq!(work(connection).await, count);
        reads_per_delivery.push(scalar::<i64>(connection, ENTRIES_READ).await as f64 / count as f64);
    }
    assert!(reads_per_delivery[1] < reads_per_delivery[0] + 1.0, "{reads_per_delivery:?}");
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn making_a_backlog_due_is_linear() {
    assert_linear("pending", async |connection| {
        queue::make_all_due(connection, &name("webhook"), None, Waiting::All, &operator()).await.unwrap()
    })
    .await;
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn replaying_the_failures_of_an_endpoint_is_linear() {
    assert_linear("failed", async |connection| {
        replay_refused(connection, EndpointId(ENDPOINT), Period::default(), &operator()).await.unwrap() as u64
    })
    .await;
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn cancelling_a_backlog_is_linear() {
    assert_linear("pending", async |connection| {
        let selected = queue::select(connection, &Filter::default(), &[Status::Pending], 10_000).await.unwrap();
        let mut cancelled = 0;
        for batch in selected.ids.chunks(1_000) {
            cancelled += queue::cancel_all(connection, batch, selected.at, &operator()).await.unwrap().done.len();
        }
        cancelled as u64
    })
    .await;
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn moving_a_backlog_is_linear() {
    assert_linear("pending", async |connection| {
        let channels = (&name("webhook"), &name("other"));
        let mut so_far = Relocation::default();
        while !so_far.done {
            so_far = queue::relocate(connection, channels, so_far, &operator()).await.unwrap();
        }
        so_far.moved
    })
    .await;
}

#[tokio::test]
async fn a_long_move_also_takes_the_deliveries_that_are_recorded_meanwhile() {
    let database = support::database().await;
    let connection = &mut database.connect().await;
    let channels = (&name("webhook"), &name("other"));
    database.execute(&insert_backlog("pending", 1_500)).await;

    let mut so_far = queue::relocate(connection, channels, Relocation::default(), &operator()).await.unwrap();
    database.execute(&insert_backlog("pending", 7)).await;
    while !so_far.done {
        so_far = queue::relocate(connection, channels, so_far, &operator()).await.unwrap();
    }
    assert_eq!(so_far.moved, 1_507);
}
