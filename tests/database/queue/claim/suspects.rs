//! A delivery that ends each process that sends it does not hold back harmless ones for ever.

use std::time::Duration;

use postrider::queue::PgQueue;
use postrider_actors::laws::{Harness, channel, wishes};
use postrider_actors::{Lease, Queue, RecordOptions, Search, Settled, Status, Verdict};

use crate::queue::harness::{Postgres, postgres};
use support::eventually;

const LEASE: Duration = Duration::from_secs(60);

async fn claim(queue: &PgQueue) -> Vec<Lease> {
    queue.claim(&channel().name, 10.try_into().unwrap(), LEASE, Search::All).await.unwrap()
}

/// Claims as a process that ends before it records anything, and lets the leases run out. Returns how many it claimed.
async fn claimed_in_vain(postgres: &Postgres) -> usize {
    let claimed = claim(&PgQueue::new(postgres.queue.pool().clone())).await.len();
    postgres.let_pass(2 * 60 * LEASE).await;
    claimed
}

#[tokio::test]
async fn after_two_crashes_in_a_row_suspects_are_sent_one_at_a_time() {
    let postgres = postgres().await;
    postgres.record(wishes(4, None)).await;
    assert_eq!(claimed_in_vain(&postgres).await, 4);
    assert_eq!(claimed_in_vain(&postgres).await, 4, "one crash makes no suspects");
    let queue = &postgres.queue;
    for left in (1..=4).rev() {
        let suspect = claim(queue).await;
        assert_eq!(suspect.len(), 1, "{left} left");
        assert_eq!(claim(queue).await, [], "while one is under way");
        let fresh = postgres.record(wishes(2, None)).await;
        let others = claim(queue).await;
        assert_eq!(others.iter().map(|lease| lease.delivery.id).collect::<Vec<_>>(), fresh);
        let ended: Vec<_> = suspect.iter().chain(&others).map(|lease| lease.ended(Verdict::Succeeded)).collect();
        let recorded = queue.record(&channel(), &ended, RecordOptions::default()).await.unwrap();
        assert_eq!(recorded.settled, [Settled::Recorded(Status::Succeeded); 3]);
        // The claimer looks again at once, and that search finds the next one.
        assert_eq!(queue.next_look(&channel().name), Some(Duration::ZERO));
    }
    assert_eq!(claim(queue).await, []);
}

#[tokio::test]
async fn the_next_suspect_waits_until_the_outcome_of_the_last_one_is_written() {
    let postgres = postgres().await;
    postgres.record(wishes(2, None)).await;
    claimed_in_vain(&postgres).await;
    claimed_in_vain(&postgres).await;
    let (queue, mut host) = (&postgres.queue, postgres.database.pool().begin().await.unwrap());
    let harmless = claim(queue).await.remove(0);
    let lock = sqlx::query("select from postrider.deliveries where id = $1 for update");
    lock.bind(harmless.delivery.id.as_uuid()).execute(&mut *host).await.unwrap();
    let recorded =
        queue.record(&channel(), &[harmless.ended(Verdict::Succeeded)], RecordOptions::default()).await.unwrap();
    assert_eq!(recorded.settled, [Settled::Unrecorded]);
    assert_eq!(claim(queue).await, []);
    host.rollback().await.unwrap();
    eventually(LEASE, "the next one follows", async || claim(queue).await.len() == 1).await;
}

/// A supervisor that backs off starts each process only when the guilty delivery is due again.
#[tokio::test]
async fn a_poison_delivery_is_not_claimed_first_after_every_crash() {
    for slots in [1, 11] {
        let postgres = postgres().await;
        let ids = postgres.record(wishes(11, None)).await;
        let lapsed = "update postrider.deliveries set claim_token = gen_random_uuid(), attempt = 2, lapsed_leases = 1,
                             ready_at = ready_at - random() * interval '1 s'";
        sqlx::query(lapsed).execute(postgres.database.pool()).await.unwrap();
        let next = async |process: &PgQueue| {
            process.claim(&channel().name, slots.try_into().unwrap(), LEASE, Search::All).await.unwrap().remove(0)
        };
        let guilty = next(&PgQueue::new(postgres.queue.pool().clone())).await.delivery.id;
        postgres.let_pass(5 * LEASE).await;
        for _ in 1..ids.len() {
            let lease = next(&postgres.queue).await;
            assert_ne!(lease.delivery.id, guilty, "with {slots} slots");
            postgres
                .queue
                .record(&channel(), &[lease.ended(Verdict::Succeeded)], RecordOptions::default())
                .await
                .unwrap();
        }
    }
}

/// One delivery ends each process that sends it. The others are still delivered.
#[tokio::test]
async fn only_the_poison_delivery_is_set_aside() {
    let postgres = postgres().await;
    let guilty = postgres.record(wishes(4, None)).await[0];
    let mut crashes = 0;
    for _ in 0..20 {
        let process = PgQueue::new(postgres.queue.pool().clone());
        loop {
            let leases = claim(&process).await;
            if leases.is_empty() {
                break;
            }
            if leases.iter().any(|lease| lease.delivery.id == guilty) {
                crashes += 1;
                break;
            }
            let ended: Vec<_> = leases.iter().map(|lease| lease.ended(Verdict::Succeeded)).collect();
            process.record(&channel(), &ended, RecordOptions::default()).await.unwrap();
        }
        postgres.let_pass(LEASE).await;
    }
    let left = "select array_agg(id) from postrider.deliveries where status = 'pending'";
    let left: Vec<uuid::Uuid> = sqlx::query_scalar(left).fetch_one(postgres.database.pool()).await.unwrap();
    assert_eq!(left, [guilty.as_uuid()]);
    assert!(crashes <= 6, "{crashes} crashes in 20 minutes");
}
