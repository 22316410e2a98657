//! Deadlocks and serialization failures. Postrider's own statements cause none, and those that others cause cost no
//! attempt.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use postrider::queue::{self, OperateError, PgQueue, Relocation};
use postrider_actors::laws::{Harness, channel, channel_named, wishes};
use postrider_actors::{
    DeliveryId, Outcome, Queue, QueueError, Reason, RecordOptions, Retention, Search, Settled, Status, Verdict,
};
use sqlx::{AssertSqlSafe, PgPool};

use crate::queue::harness::{Postgres, Wished, operator, pool, postgres, recorder};
use crate::queue::scripted::{Script, patient, subsystem};
use crate::queue::upkeep::audit::nothing_is_found;
use support::{SeededRng, sized};

const SOON: Duration = Duration::from_secs(60);
const LEASE: Duration = Duration::from_secs(60);
/// A session that changes fewer deliveries proves nothing.
const ENOUGH: usize = 10;
const ROWS: usize = 200;

async fn deadlocks(pool: &PgPool) -> i64 {
    let count = "select deadlocks from pg_stat_database where datname = current_database()";
    sqlx::query_scalar(count).fetch_one(pool).await.unwrap()
}

/// One session of the stress test.
struct Session {
    queue: PgQueue,
    pool: PgPool,
    rng: SeededRng,
    until: Instant,
    /// The deliveries that each session has changed.
    done: Arc<[AtomicUsize; 10]>,
    number: usize,
}

impl Session {
    /// All sessions go on past their time until each has done enough.
    fn goes_on(&self, done: usize) -> bool {
        self.done[self.number].store(done, Ordering::Relaxed);
        let is_enough = self.done.iter().all(|done| done.load(Ordering::Relaxed) >= ENOUGH);
        Instant::now() < if is_enough { self.until } else { self.until + SOON }
    }

    async fn some_ids(&mut self, most: i64) -> Vec<DeliveryId> {
        let ids: Vec<uuid::Uuid> = sqlx::query_scalar("select id from postrider.deliveries order by random() limit $1")
            .bind(most)
            .fetch_all(&self.pool)
            .await
            .unwrap();
        let mut ids: Vec<_> = ids.into_iter().map(DeliveryId::from_uuid).collect();
        self.rng.shuffle(&mut ids);
        ids
    }

    /// Claims under leases that often end before the outcomes are recorded, and records them in batches of random
    /// order.
    async fn work(mut self) -> usize {
        let mut done = 0;
        while self.goes_on(done) {
            let slots = (1 + self.rng.index(40)).try_into().unwrap();
            let lease = Duration::from_millis(1 + self.rng.below(40));
            let mut leases = self.queue.claim(&channel().name, slots, lease, Search::All).await.unwrap();
            self.rng.shuffle(&mut leases);
            let back = leases.split_off(leases.len() - leases.len() / 5);
            if self.rng.index(3) == 0 {
                tokio::time::sleep(lease).await;
            }
            let verdicts = [
                Verdict::Succeeded,
                Verdict::Succeeded,
                Verdict::Failed { reason: Reason::Connection },
                Verdict::Retry { reason: Reason::Connection, wait: Duration::from_millis(5), owner_waits: None },
                Verdict::Defer { reason: Reason::Connection, wait: Duration::from_millis(5) },
            ];
            let ends: Vec<_> =
                leases.iter().map(|lease| lease.ended(verdicts[self.rng.index(verdicts.len())])).collect();
            // The leases of successors run out.
            let options = RecordOptions { hand_over: Some(lease), instead_of_claim: false };
            let recorded = self.queue.record(&channel(), &ends, options).await.unwrap();
            done += recorded.settled.iter().filter(|settled| matches!(settled, Settled::Recorded(_))).count();
            let back: Vec<_> = back.iter().map(|lease| (lease.delivery.id, lease.token)).collect();
            self.queue.give_back(&channel().name, &back).await.unwrap();
        }
        done
    }

    /// Cancels and retries deliveries one by one in random order, as operators do.
    async fn operate(mut self) -> usize {
        let mut done = 0;
        while self.goes_on(done) {
            let mut connection = self.pool.acquire().await.unwrap();
            for id in self.some_ids(8).await {
                let wish = match self.rng.index(5) < 2 {
                    true => queue::cancel(&mut connection, id, &operator()).await,
                    false => queue::retry(&mut connection, id, &operator()).await,
                };
                match wish {
                    Ok(()) => done += 1,
                    Err(OperateError::NotFound(_) | OperateError::NotAllowed { .. }) => {}
                    Err(error) => panic!("{error:?}"),
                }
            }
        }
        done
    }

    /// Cancels and retries many deliveries in one call.
    async fn operate_on_many(mut self) -> usize {
        let mut done = 0;
        while self.goes_on(done) {
            let ids = self.some_ids(40).await;
            let mut connection = self.pool.acquire().await.unwrap();
            let now = "select statement_timestamp()";
            let at = sqlx::query_scalar(now).fetch_one(&mut *connection).await.unwrap();
            let operated = match self.rng.index(5) < 2 {
                true => queue::cancel_all(&mut connection, &ids, at, &operator()).await,
                false => queue::retry_all(&mut connection, &ids, at, &operator()).await,
            };
            done += operated.unwrap().done.len();
        }
        done
    }

    /// Moves everything to another channel and back.
    async fn relocate(self) -> usize {
        let (mut from, mut to) = (channel().name, channel_named("other").name);
        let (mut connection, mut done) = (self.pool.acquire().await.unwrap(), 0);
        while self.goes_on(done) {
            let mut so_far = Relocation::default();
            while !so_far.done {
                so_far = queue::relocate(&mut connection, (&from, &to), so_far, &operator()).await.unwrap();
            }
            done += usize::try_from(so_far.moved).unwrap();
            std::mem::swap(&mut from, &mut to);
        }
        done
    }

    /// Deletes finished deliveries at once, and abandons keys 20 ms after their failure.
    async fn clean(self) -> usize {
        let mut done = 0;
        while self.goes_on(done) {
            let retention = Retention { succeeded: Duration::ZERO, failed: Duration::from_millis(20) };
            let cleaned = self.queue.clean_up(&retention).await.unwrap();
            done += usize::try_from(cleaned.deleted + cleaned.abandoned_keys).unwrap();
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        done
    }

    /// Records ordered and unordered deliveries, several keys in one transaction, and keeps about 200 pending.
    async fn host(mut self) -> usize {
        let mut done = 0;
        while self.goes_on(done) {
            let there: i64 = sqlx::query_scalar("select count(*) from postrider.deliveries where status = 'pending'")
                .fetch_one(&self.pool)
                .await
                .unwrap();
            if usize::try_from(there).unwrap() >= ROWS {
                tokio::time::sleep(Duration::from_millis(5)).await;
                continue;
            }
            let mut wanted = wishes(10, None);
            for _ in 0..5 {
                wanted.extend(wishes(2, Some(&format!("key-{}", self.rng.index(12)))));
            }
            self.rng.shuffle(&mut wanted);
            let mut transaction = self.pool.begin().await.unwrap();
            done += recorder().record(&mut transaction, &Wished(wanted)).await.unwrap().deliveries.len();
            transaction.commit().await.unwrap();
        }
        done
    }
}

/// C37: multi-row writers that lock the same rows in different orders.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn c37_claims_outcomes_operators_and_cleanup_over_the_same_rows_never_deadlock() {
    let postgres = postgres().await;
    let options = postgres.database.options().options([("deadlock_timeout", "50ms")]);
    let before = deadlocks(postgres.database.pool()).await;
    let shared = pool(options.clone());
    let until = Instant::now() + Duration::from_secs(sized(1, 8));
    let done = Arc::default();
    let session = |seed: u64| Session {
        // Each session is a replica of its own, which looks for postponed releases by itself.
        queue: PgQueue::new(shared.clone()),
        pool: postgres.database.pool().clone(),
        rng: SeededRng::new(seed, 0),
        until,
        done: Arc::clone(&done),
        number: usize::try_from(seed).unwrap() - 1,
    };
    let sessions = [
        tokio::spawn(session(1).work()),
        tokio::spawn(session(2).work()),
        tokio::spawn(session(3).work()),
        tokio::spawn(session(4).operate()),
        tokio::spawn(session(5).operate()),
        tokio::spawn(session(6).clean()),
        tokio::spawn(session(9).operate_on_many()),
        tokio::spawn(session(10).relocate()),
        tokio::spawn(session(7).host()),
        tokio::spawn(session(8).host()),
    ];
    for (number, session) in sessions.into_iter().enumerate() {
        let done = session.await.unwrap();
        assert!(done >= ENOUGH, "session {number} did {done}: too few to prove anything");
    }
    nothing_is_found(&postgres, "after all that").await;
    // A session reports what it counted when it ends.
    shared.close().await;
    tokio::time::timeout(SOON, postgres.database.pool().close()).await.unwrap();
    let counter = pool(postgres.database.options());
    assert_eq!(deadlocks(&counter).await - before, 0);
}

/// A host locks two of Postrider's rows in the opposite order. The recording waits for neither.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn c37_an_outcome_is_recorded_while_a_host_locks_the_same_rows_in_another_order() {
    let postgres = postgres().await;
    let ids = postgres.record(wishes(2, Some("key"))).await;
    let lease = postgres.claim("laws").await.remove(0);
    let mut host = postgres.database.pool().begin().await.unwrap();
    let lock = "select from postrider.deliveries where id = $1 for update";
    sqlx::query(lock).bind(ids[1].as_uuid()).execute(&mut *host).await.unwrap();
    let recorded =
        postgres.queue.record(&channel(), &[lease.ended(Verdict::Succeeded)], RecordOptions::default()).await.unwrap();
    assert_eq!((recorded.settled, recorded.released), (vec![Settled::Recorded(Status::Succeeded)], 0));
    sqlx::query(lock).bind(ids[0].as_uuid()).execute(&mut *host).await.unwrap();
    host.rollback().await.unwrap();
    assert_eq!(postgres.claim("laws").await[0].delivery.id, ids[1]);
    assert_eq!(deadlocks(postgres.database.pool()).await, 0);
}

/// Makes the database refuse the next `times` changes of deliveries with the SQLSTATE `code`.
async fn refuse(postgres: &Postgres, code: &str, times: u32) {
    let refuse = format!(
        "drop sequence if exists refusals cascade;
         create sequence refusals;
         create or replace function refuse() returns trigger language plpgsql as $$
         begin
             if nextval('refusals') <= {times} then raise exception 'refused' using errcode = '{code}'; end if;
             return null;
         end $$;
         create or replace trigger refuse after update or delete on postrider.deliveries execute function refuse()"
    );
    sqlx::raw_sql(AssertSqlSafe(refuse)).execute(postgres.database.pool()).await.unwrap();
}

async fn refused(postgres: &Postgres) -> i64 {
    sqlx::query_scalar("select last_value from refusals").fetch_one(postgres.database.pool()).await.unwrap()
}

/// Until it has registered, a replica does not know which channels to leave to others.
#[tokio::test]
async fn a_replica_whose_registration_is_cut_off_registers_before_it_starts() {
    let (postgres, script) = (postgres().await, Script::new(|_| async { Outcome::Succeeded }));
    refuse(&postgres, "25P03", 1).await;
    let moved = "drop trigger refuse on postrider.deliveries;
                 create trigger refuse after insert on postrider.replicas execute function refuse()";
    sqlx::raw_sql(moved).execute(postgres.database.pool()).await.unwrap();
    let subsystem = subsystem(&postgres, &script, patient()).await;
    let ids = sqlx::query_scalar::<_, String>("select id from postrider.replicas").fetch_all(postgres.database.pool());
    assert_eq!(ids.await.unwrap(), [subsystem.replica()]);
    assert!(refused(&postgres).await > 1, "the first try was refused");
    subsystem.shut_down().await;
}

#[tokio::test]
async fn c37_a_victim_is_made_again_a_bounded_number_of_times_and_charged_nothing() {
    let postgres = postgres().await;
    let queue = &postgres.queue;
    let id = postgres.record(wishes(1, None)).await[0];
    let attempts = async || postgres.look(id).await.unwrap().attempts;
    let claim = async || queue.claim(&channel().name, 1.try_into().unwrap(), LEASE, Search::All).await;
    for code in ["40P01", "40001"] {
        refuse(&postgres, code, 2).await;
        let lease = claim().await.unwrap().remove(0);
        assert_eq!((lease.attempt, attempts().await), (1, 1));
        refuse(&postgres, code, 2).await;
        queue.give_back(&channel().name, &[(id, lease.token)]).await.unwrap();
        assert_eq!(attempts().await, 0);
    }
    // If every try fails, the claim returns the error and has changed nothing.
    refuse(&postgres, "40P01", u32::MAX).await;
    assert!(matches!(claim().await.unwrap_err(), QueueError::Refused { .. }));
    assert_eq!((refused(&postgres).await, attempts().await), (4, 0));
    // Other errors are not retried.
    refuse(&postgres, "23514", u32::MAX).await;
    claim().await.unwrap_err();
    assert_eq!(refused(&postgres).await, 1);

    refuse(&postgres, "40001", 2).await;
    let lease = claim().await.unwrap().remove(0);
    refuse(&postgres, "40001", 2).await;
    let recorded =
        queue.record(&channel(), &[lease.ended(Verdict::Succeeded)], RecordOptions::default()).await.unwrap();
    assert_eq!(recorded.settled, [Settled::Recorded(Status::Succeeded)]);
    assert_eq!(attempts().await, 1);
    refuse(&postgres, "40001", 2).await;
    let at_once = Retention { succeeded: Duration::ZERO, failed: Duration::ZERO };
    assert_eq!(queue.clean_up(&at_once).await.unwrap().deleted, 1);
}
