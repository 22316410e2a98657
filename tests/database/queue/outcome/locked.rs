//! A host's lock on one of Postrider's rows delays only what depends on that row.

use std::time::{Duration, Instant};

use postrider::queue::{self, PgQueue};
use postrider_actors::laws::{Harness, channel, wishes};
use postrider_actors::{DeliveryId, Lease, Queue, Reason, RecordOptions, Retention, Search, Settled, Status, Verdict};
use sqlx::{Postgres as Database, Transaction};

use crate::queue::by_hand::delivery;
use crate::queue::harness::{Postgres, operator, postgres};
use crate::queue::upkeep::audit::nothing_is_found;
use support::{eventually, sized};

const SOON: Duration = Duration::from_secs(60);
const LEASE: Duration = Duration::from_secs(60);
const SUCCEEDED: Settled = Settled::Recorded(Status::Succeeded);

async fn claim(queue: &PgQueue, lease: Duration) -> Vec<Lease> {
    queue.claim(&channel().name, 10.try_into().unwrap(), lease, Search::All).await.unwrap()
}

async fn succeed(queue: &PgQueue, leases: &[Lease]) -> Vec<Settled> {
    let ended: Vec<_> = leases.iter().map(|lease| lease.ended(Verdict::Succeeded)).collect();
    queue.record(&channel(), &ended, RecordOptions::default()).await.unwrap().settled
}

/// A host's transaction that has locked the delivery.
async fn locks(postgres: &Postgres, id: DeliveryId) -> Transaction<'static, Database> {
    let mut host = postgres.database.pool().begin().await.unwrap();
    let lock = "select from postrider.deliveries where id = $1 for update";
    assert_eq!(sqlx::query(lock).bind(id.as_uuid()).execute(&mut *host).await.unwrap().rows_affected(), 1);
    host
}

async fn succeeded_at_once(postgres: &Postgres, id: DeliveryId) {
    eventually(SOON, "its outcome is recorded", async || postgres.look(id).await.unwrap().status == Status::Succeeded)
        .await;
    assert_eq!(postgres.look(id).await.unwrap().attempts, 1);
}

#[tokio::test]
async fn the_outcomes_of_a_batch_are_recorded_while_a_host_has_locked_one_delivery_of_it() {
    let postgres = postgres().await;
    let ids = postgres.record(wishes(5, None)).await;
    let leases = claim(&postgres.queue, LEASE).await;
    let host = locks(&postgres, ids[2]).await;
    let settled = succeed(&postgres.queue, &leases).await;
    for (lease, settled) in leases.iter().zip(&settled) {
        let locked = lease.delivery.id == ids[2];
        assert_eq!(*settled, if locked { Settled::Unrecorded } else { SUCCEEDED });
        assert_eq!(postgres.queue.keeps(lease.token), locked);
    }
    // The next batch does not meet the locked row again.
    postgres.record(wishes(5, None)).await;
    let began = Instant::now();
    assert_eq!(succeed(&postgres.queue, &claim(&postgres.queue, LEASE).await).await, [SUCCEEDED; 5]);
    assert!(!support::is_full() || began.elapsed() < Duration::from_secs(5));
    host.commit().await.unwrap();
    succeeded_at_once(&postgres, ids[2]).await;
    nothing_is_found(&postgres, "afterwards").await;
}

#[tokio::test]
async fn a_retry_that_is_written_late_does_not_begin_its_wait_anew() {
    let postgres = postgres().await;
    postgres.record(wishes(2, None)).await;
    let leases = claim(&postgres.queue, LEASE).await;

    // Only the wait that began half a minute ago still ends within the maximum age.
    let retry = Verdict::Retry { reason: Reason::Connection, wait: channel().max_age, owner_waits: None };
    let mut ended: Vec<_> = leases.iter().map(|lease| lease.ended(retry)).collect();
    ended[0].report.ended_at = Some(tokio::time::Instant::now() - Duration::from_secs(30));
    let settled = postgres.queue.record(&channel(), &ended, RecordOptions::default()).await.unwrap().settled;
    assert_eq!(settled, [Settled::Recorded(Status::Pending), Settled::Recorded(Status::Failed)]);
}

#[tokio::test]
async fn a_batch_that_is_refused_for_another_reason_than_a_lock_is_recorded_one_by_one() {
    let postgres = postgres().await;
    postgres.record(wishes(3, None)).await;
    let leases = claim(&postgres.queue, LEASE).await;
    let refuse_batches = "
        create function refuse_batches() returns trigger language plpgsql as $$
        begin
            if (select count(*) from changed) > 1 then
                raise check_violation;
            end if;
            return null;
        end $$;
        create trigger refuse_batches after update on postrider.deliveries
            referencing new table as changed for each statement execute function refuse_batches()";
    sqlx::raw_sql(refuse_batches).execute(postgres.database.pool()).await.unwrap();
    assert_eq!(succeed(&postgres.queue, &leases).await, [SUCCEEDED; 3]);
}

/// Another process would claim the delivery as soon as its lease has ended and its row is free.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_delivery_that_was_locked_past_its_lease_is_not_sent_again() {
    let postgres = postgres().await;
    let id = postgres.record(wishes(1, None)).await[0];
    let leases = claim(&postgres.queue, Duration::from_millis(300)).await;
    let host = locks(&postgres, id).await;
    assert_eq!(succeed(&postgres.queue, &leases).await, [Settled::Unrecorded]);
    eventually(SOON, "the queue has locked the token of the outcome that it keeps", async || {
        let locked = "select from pg_locks l join pg_database d on d.oid = l.database
                       where d.datname = current_database() and l.locktype = 'advisory'";
        sqlx::query(locked).fetch_optional(postgres.database.pool()).await.unwrap().is_some()
    })
    .await;
    let other = PgQueue::new(postgres.queue.pool().clone());
    let claiming = tokio::spawn(async move {
        loop {
            if let Some(lease) = claim(&other, LEASE).await.pop() {
                return lease;
            }
        }
    });
    eventually(SOON, "the lease has ended", async || {
        let ended = "select due_at < statement_timestamp() from postrider.deliveries";
        sqlx::query_scalar::<_, bool>(ended).fetch_one(postgres.database.pool()).await.unwrap()
    })
    .await;
    host.rollback().await.unwrap();
    succeeded_at_once(&postgres, id).await;
    assert!(!claiming.is_finished());
    claiming.abort();
}

#[tokio::test]
async fn a_kept_outcome_is_recorded_after_its_connection_was_lost() {
    let postgres = postgres().await;
    let id = postgres.record(wishes(1, None)).await[0];
    let leases = claim(&postgres.queue, LEASE).await;
    let host = locks(&postgres, id).await;
    assert_eq!(succeed(&postgres.queue, &leases).await, [Settled::Unrecorded]);
    eventually(SOON, "the session that has locked the outcome's token is ended", async || {
        let end = "select pg_terminate_backend(l.pid, 60000) from pg_locks l join pg_database d on d.oid = l.database
                    where d.datname = current_database() and l.locktype = 'advisory'";
        sqlx::query(end).fetch_optional(postgres.database.pool()).await.unwrap().is_some()
    })
    .await;
    host.rollback().await.unwrap();
    succeeded_at_once(&postgres, id).await;
}

#[tokio::test]
async fn an_outcome_is_discarded_if_the_host_that_had_locked_the_delivery_cancels_it() {
    let postgres = postgres().await;
    let id = postgres.record(wishes(1, None)).await[0];
    let leases = claim(&postgres.queue, LEASE).await;
    let mut host = postgres.database.pool().begin().await.unwrap();
    queue::cancel(&mut host, id, &operator()).await.unwrap();
    assert_eq!(succeed(&postgres.queue, &leases).await, [Settled::Unrecorded]);
    host.commit().await.unwrap();
    eventually(SOON, "it is forgotten", async || !postgres.queue.keeps(leases[0].token)).await;
    assert_eq!(postgres.look(id).await.unwrap().status, Status::Cancelled);
}

#[tokio::test]
async fn a_key_goes_on_after_a_host_that_had_locked_its_next_delivery() {
    let postgres = postgres().await;
    let ids = postgres.record(wishes(2, Some("key"))).await;
    postgres.record(wishes(1, Some("other"))).await;
    let leases = claim(&postgres.queue, LEASE).await;
    assert_eq!(leases.len(), 2);
    let host = locks(&postgres, ids[1]).await;
    assert_eq!(succeed(&postgres.queue, &leases).await, [SUCCEEDED; 2]);
    assert_eq!(claim(&postgres.queue, LEASE).await, []);
    nothing_is_found(&postgres, "while it is locked").await;
    host.rollback().await.unwrap();
    let next = claim(&postgres.queue, LEASE).await;
    assert_eq!(next[0].delivery.id, ids[1]);
    assert_eq!(succeed(&postgres.queue, &next).await, [SUCCEEDED]);
    nothing_is_found(&postgres, "afterwards").await;
}

#[tokio::test]
async fn an_owner_whose_lane_is_locked_holds_up_no_other_owner() {
    let postgres = postgres().await;
    let mut connection = postgres.connect().await;
    // An earlier hold leaves a lane.
    queue::hold(&mut connection, &channel().name, "held", &operator()).await.unwrap();
    queue::release(&mut connection, &channel().name, "held", &operator()).await.unwrap();
    queue::hold(&mut connection, &channel().name, "held", &operator()).await.unwrap();
    postgres.ask("laws", vec![delivery("held", "subject"); 2]).await;
    assert_eq!(claim(&postgres.queue, LEASE).await, []);
    let mut host = postgres.database.pool().begin().await.unwrap();
    let lanes = sqlx::query("select from postrider.delivery_lanes for update").execute(&mut *host).await.unwrap();
    assert_eq!(lanes.rows_affected(), 1);
    postgres.ask("laws", vec![delivery("held", "subject"), delivery("free", "subject")]).await;
    let claimed = tokio::time::timeout(sized(SOON, Duration::from_secs(4)), claim(&postgres.queue, LEASE)).await;
    let owners: Vec<String> = claimed.expect("does not wait").into_iter().map(|lease| lease.delivery.owner).collect();
    assert_eq!(owners, ["free"]);
    host.rollback().await.unwrap();
}

#[tokio::test]
async fn a_cleanup_leaves_out_a_key_of_which_a_host_has_locked_something() {
    let postgres = postgres().await;
    let mut waiting = Vec::new();
    for key in ["locked", "free"] {
        waiting.push(postgres.record(wishes(2, Some(key))).await[1]);
    }
    let leases = claim(&postgres.queue, LEASE).await;
    let failed = Verdict::Failed { reason: postrider_actors::Reason::Connection };
    let ended: Vec<_> = leases.iter().map(|lease| lease.ended(failed)).collect();
    postgres.queue.record(&channel(), &ended, RecordOptions::default()).await.unwrap();
    postgres.let_pass(Duration::from_secs(31 * 86_400)).await;
    let host = locks(&postgres, waiting[0]).await;
    let retention = Retention::default();
    let cleaned = tokio::time::timeout(sized(SOON, Duration::from_secs(4)), postgres.queue.clean_up(&retention)).await;
    assert_eq!(cleaned.expect("does not wait").unwrap().abandoned_keys, 1);
    host.rollback().await.unwrap();
    assert_eq!(postgres.queue.clean_up(&retention).await.unwrap().abandoned_keys, 1);
}
