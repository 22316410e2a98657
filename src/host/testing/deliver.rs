//! Runs deliveries to their end without sending anything.

use std::num::NonZeroUsize;
use std::time::Duration;

use postrider_actors::internal::WaitLimits;
use postrider_actors::{
    Backoff, ChannelPolicy, Delivery, Ended, Jitter, Lease, Outcome, Queue, QueueError, Reason, RecordOptions,
    ReplyCode, Search,
};
use sqlx::PgPool;

use super::let_pass;
use crate::host::channel::Channels;
use crate::host::subsystem::slots;
use crate::outbound::classify;
use crate::queue::other_senders::has_other_sender;
use crate::queue::{self, Effect, PgQueue};

const LEASE_DURATION: Duration = Duration::from_secs(60);
const DATABASE_TIMEOUT: Duration = Duration::from_secs(5);
const CLAIM_BATCH_SIZE: NonZeroUsize = NonZeroUsize::MIN.saturating_add(99);
/// The clock moves to the next delivery, and perhaps on to its probe.
const MAX_CLOCK_ADVANCES: u32 = 4;
/// Connections for one call of the queue and those that it keeps for channels.
const MAX_CONNECTIONS: u32 = 4;

/// An attempt that was made in a test.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TestAttempt {
    /// The delivery, with its owner, destination and payload.
    pub delivery: Delivery,
    /// The number of the attempt, from 1.
    pub number: u32,
    /// The answer of the test.
    pub outcome: Outcome,
}

/// The reason that deliveries did not run to their end.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum DeliverError {
    /// The database failed.
    #[error("database error")]
    Database(#[from] sqlx::Error),
    /// The queue could not claim or record.
    #[error(transparent)]
    Queue(#[from] QueueError),
    /// Another process sends in one of the channels, so the deliveries may be real. Nothing changed.
    #[error(
        "another process sends from this database, and `deliver_all` would take its messages: give the test a database \
         of its own, or stop that process"
    )]
    DatabaseInUse,
}

/// The outcome of an HTTP status as most channels judge it: 2xx succeeds, 408, 429 and 5xx are tried again, all others
/// fail.
///
/// It ignores a channel's own rules. Webhooks and [`judge_provider`](crate::channels::simple::judge_provider) retry a
/// 401, but `answer(401)` fails the delivery. Return the [`Outcome`] itself in such a case.
pub fn answer(status: u16) -> Outcome {
    ReplyCode::new(status).map_or(Outcome::failed(Reason::Protocol), |code| classify(code, None))
}

/// Lets the pending deliveries of `channels` run to their end. `receiver` answers each attempt, and nothing is sent.
/// Backoff, order, limits, pauses and maximum ages are those of the real thing. If all that is left is due later, the
/// clock moves there. Deliveries of owners that an operator holds stay pending.
///
/// Only for databases of tests, without another process that delivers. The deliveries must be committed. Returns the
/// attempts in their order.
///
/// ```no_run
/// # use postrider::{Channels, host::testing::{answer, deliver_all}};
/// # async fn test(pool: sqlx::PgPool, channels: Channels) -> Result<(), Box<dyn std::error::Error>> {
/// // The receiver is down at first.
/// let attempts = deliver_all(&pool, &channels, |_, attempt| answer(if attempt < 3 { 503 } else { 200 })).await?;
/// assert_eq!(attempts.len(), 3);
/// # Ok(())
/// # }
/// ```
///
/// # Errors
/// The database failed, or another process sends in one of the channels.
///
/// A service that has stopped is not recognised. After a `Postrider` that was dropped without `shut_down`, this first
/// waits for up to 15 s.
pub async fn deliver_all(
    pool: &PgPool,
    channels: &Channels,
    mut receiver: impl FnMut(&Delivery, u32) -> Outcome,
) -> Result<Vec<TestAttempt>, DeliverError> {
    let policies = channels.policies();
    if has_other_sender(&mut *pool.acquire().await?, &policies).await? {
        return Err(DeliverError::DatabaseInUse);
    }
    queue::lift_restore_holds(&mut *pool.acquire().await?).await?;

    let options = queue::connect_options(pool.connect_options().as_ref().clone());
    let own_pool = queue::pool_options(DATABASE_TIMEOUT).max_connections(MAX_CONNECTIONS).connect_lazy_with(options);
    let channels = &slots::allocate(channels, NonZeroUsize::MIN, usize::MAX);
    let queue = slots::attach_schedulers(PgQueue::new(own_pool), channels, NonZeroUsize::MIN);
    let done = drain_queue(pool, &queue, channels, &mut receiver).await;
    queue.close().await;
    done
}

async fn drain_queue(
    pool: &PgPool,
    queue: &PgQueue,
    channels: &Channels,
    receiver: &mut impl FnMut(&Delivery, u32) -> Outcome,
) -> Result<Vec<TestAttempt>, DeliverError> {
    let mut attempts = Vec::new();
    let mut clock_advances = 0;
    let policies = channels.policies();
    loop {
        let attempts_before = attempts.len();
        for policy in &policies {
            let backoff = policy.timing.backoff.unwrap_or_default();
            let mut leases = queue.claim(&policy.name, CLAIM_BATCH_SIZE, LEASE_DURATION, Search::All).await?;
            // One claim looks at a bounded number of owners.
            while leases.is_empty() && queue.next_look(&policy.name) == Some(Duration::ZERO) {
                leases = queue.claim(&policy.name, CLAIM_BATCH_SIZE, LEASE_DURATION, Search::Ahead).await?;
            }

            let ended: Vec<Ended<Effect>> =
                leases.iter().map(|lease| simulate_attempt(lease, policy, backoff, receiver, &mut attempts)).collect();
            if !ended.is_empty() {
                queue.record(policy, &ended, RecordOptions::default()).await?;
            }
        }
        if attempts.len() > attempts_before {
            clock_advances = 0;
            continue;
        }

        // If nothing is claimed although the clock was moved, an operator holds the rest.
        let channel_names: Vec<&str> = policies.iter().map(|policy| policy.name.as_str()).collect();
        match time_until_next_due(pool, &channel_names).await?.filter(|_| clock_advances < MAX_CLOCK_ADVANCES) {
            Some(due_in) => {
                // A delivery that is due already may wait for a probe, which comes each second.
                let wait = if due_in.is_zero() { Duration::from_secs(1) } else { due_in };
                let_pass(&mut *pool.acquire().await?, wait).await?;
                queue.advance_clock(wait);
            }
            None => return Ok(attempts),
        }
        clock_advances += 1;
    }
}

/// Asks the test for the outcome, and judges it as a sender does.
fn simulate_attempt(
    lease: &Lease,
    policy: &ChannelPolicy,
    backoff: Backoff,
    receiver: &mut impl FnMut(&Delivery, u32) -> Outcome,
    attempts: &mut Vec<TestAttempt>,
) -> Ended<Effect> {
    let outcome = if lease.age > policy.max_age {
        Outcome::failed(Reason::Expired)
    } else {
        receiver(&lease.delivery, lease.attempt)
    };
    attempts.push(TestAttempt { delivery: lease.delivery.clone(), number: lease.attempt, outcome });
    // Without chance, each wait is as long as it can be.
    let verdict = backoff.verdict(outcome, lease.attempt_since_retry, &Jitter::from_fn(|| 0.0));
    let limits = WaitLimits { time_left: Some(lease.time_left(policy.max_age)), ..WaitLimits::default() };
    lease.ended(limits.apply(verdict))
}

/// How long until the next delivery is due, or the next owner may go on. `None` if nothing is pending.
async fn time_until_next_due(pool: &PgPool, channels: &[&str]) -> Result<Option<Duration>, sqlx::Error> {
    let micros: Option<i64> = sqlx::query_scalar(
        "select (extract(epoch from min(greatest(d.due_at, d.ready_at, l.turn_at)) - pg_catalog.statement_timestamp())
                 * 1000000)::bigint
           from postrider.deliveries d
           left join postrider.delivery_lanes l on l.channel = d.channel and l.owner = d.owner
           left join postrider.delivery_holds h on h.channel = d.channel and h.owner = d.owner
          where d.channel = any ($1) and d.status = 'pending' and (d.claimable or d.parked) and h.is_probed is not false",
    )
    .bind(channels)
    .fetch_one(pool)
    .await?;
    Ok(micros.map(|micros| Duration::from_micros(u64::try_from(micros).unwrap_or_default())))
}
