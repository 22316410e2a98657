//! The two ports of the engine: [`Queue`], where the truth lives, and [`Transport`], which performs one attempt.

use std::future::Future;
use std::num::NonZeroUsize;
use std::sync::OnceLock;
use std::time::{Duration, SystemTime};

use async_trait::async_trait;
use uuid::Uuid;

use crate::audit::{AuditPolicy, FindingCount};
use crate::fault::{DatabaseFault, QueueError};
use crate::ids::{ChannelName, ClaimToken, DeliveryId};
use crate::outcome::{Attempted, Settled, Verdict};
use crate::policy::{ChannelPolicy, Retention};
use crate::report::Report;
use crate::running::{RunningAttempt, update_report};
use crate::trace::TraceParent;

/// A delivery with everything that an attempt needs, copied into the row when it was recorded.
#[derive(Clone, PartialEq, Eq)]
pub struct Delivery {
    /// The id that every attempt carries.
    pub id: DeliveryId,
    /// The channel that sends it.
    pub channel: ChannelName,
    /// The receiver or tenant that it belongs to: the unit of fairness and holds.
    pub owner: String,
    /// The thing that it is about, if newer deliveries about the same thing can supersede it.
    pub subject: Option<String>,
    /// Deliveries with the same key are sent one at a time, in commit order. `None` means unordered.
    pub ordering_key: Option<String>,
    /// The destination, in the channel's own form.
    pub destination: String,
    /// The channel's payload as JSON text.
    pub payload: String,
    /// The host's trace that recorded the delivery.
    pub traceparent: Option<TraceParent>,
}

/// Leaves out the destination and the payload, which can hold a phone number or a code.
impl std::fmt::Debug for Delivery {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Delivery")
            .field("id", &self.id)
            .field("channel", &self.channel)
            .field("owner", &self.owner)
            .field("subject", &self.subject)
            .field("ordering_key", &self.ordering_key)
            .finish_non_exhaustive()
    }
}

/// The right to send one delivery until the lease ends.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Lease {
    /// The delivery to send.
    pub delivery: Delivery,
    /// Proves, when the outcome is recorded, that no other worker has claimed the delivery since.
    pub token: ClaimToken,
    /// Number of this attempt, from 1, over the whole life of the delivery.
    pub attempt: u32,
    /// Number of this attempt since creation or the last operator retry, from 1. The backoff grows with it.
    pub attempt_since_retry: u32,
    /// Time since creation or the last operator retry, by the queue's clock, when it was claimed.
    pub age: Duration,
    /// How long the delivery was ready before it was claimed, by the queue's clock.
    pub waited: Duration,
    #[doc(hidden)]
    pub facts: ClaimFacts,
    /// The sender sets it when it begins the attempt.
    pub(crate) running: OnceLock<RunningAttempt>,
}

/// The facts that a claim has read from a delivery's row for the sender and the built-in channels.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ClaimFacts {
    /// The time of the claim by the queue's clock. Compare it only with other times of that clock.
    pub claimed_at: Option<SystemTime>,
    /// The time from the claim to the end of the delivery's own maximum age.
    pub own_time_left: Option<Duration>,
    /// The size of a body that is stored outside the row. This and the next facts are read only in a mail channel.
    pub body_bytes: i32,
    /// An earlier attempt may have reached the receiver.
    pub was_unanswered: bool,
    /// An earlier attempt has failed or was deferred.
    pub has_error: bool,
    /// The event that recorded the delivery.
    pub event: Option<Uuid>,
    /// The delay that the delivery was recorded with.
    pub delay_seconds: u32,
    /// False if the claim has seen that the channel has no hold, so that the attempt need not look for one.
    pub may_have_holds: bool,
    /// Changes whenever the receiver does. `None` if the channel has not asked for it.
    pub receiver_version: Option<i64>,
}

/// Compares the claims, whatever the attempts have done since.
impl PartialEq for Lease {
    fn eq(&self, other: &Self) -> bool {
        let Self { delivery, token, attempt, attempt_since_retry, age, waited, facts, running: _ } = self;
        (delivery, token, facts) == (&other.delivery, &other.token, &other.facts)
            && (attempt, attempt_since_retry) == (&other.attempt, &other.attempt_since_retry)
            && (age, waited) == (&other.age, &other.waited)
    }
}

impl Eq for Lease {}

impl Lease {
    /// The lease of a new delivery's first attempt, for a queue or for the test of a transport. Set the fields that
    /// differ. To pass a changed lease on, clone it instead: a new one is not tied to the running attempt.
    pub fn new(delivery: Delivery, token: ClaimToken) -> Self {
        Self {
            delivery,
            token,
            attempt: 1,
            attempt_since_retry: 1,
            age: Duration::ZERO,
            waited: Duration::ZERO,
            facts: ClaimFacts::default(),
            running: OnceLock::new(),
        }
    }

    /// The attempt under this lease, through which a transport can set the least wait before a retry. If a test calls
    /// the transport itself, nothing ends the attempt at a time limit.
    pub fn running(&self) -> &RunningAttempt {
        self.running.get_or_init(|| RunningAttempt::unwatched(self.delivery.id, self.time_left(Duration::MAX)))
    }

    /// The time from the claim until the delivery expires, in a channel with this maximum age.
    pub fn time_left(&self, max_age: Duration) -> Duration {
        max_age.saturating_sub(self.age).min(self.facts.own_time_left.unwrap_or(Duration::MAX))
    }

    /// Combines the lease with the attempt's verdict and all that the attempt has reported, without an effect.
    pub fn ended<E>(&self, verdict: Verdict) -> Ended<E> {
        let running = self.running.get();
        Ended {
            delivery: self.delivery.id,
            owner: self.delivery.owner.clone(),
            subject: self.delivery.subject.clone(),
            attempt: self.attempt,
            token: self.token,
            ordered: self.delivery.ordering_key.is_some(),
            verdict,
            effect: None,
            timing: Timing::default(),
            min_retry_wait: running.map(RunningAttempt::min_retry_wait).unwrap_or_default(),
            report: running.map(|running| update_report(running, |report| report.clone())).unwrap_or_default(),
        }
    }
}

/// The durations of one attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Timing {
    /// Time from when the delivery was ready until its sender began. It includes the waits of a built-in channel
    /// for its own process and database.
    pub picked_up_after: Duration,
    /// How long the transport took. `None` if it was not called.
    pub sent_in: Option<Duration>,
}

/// An ended attempt and the outcome to record. [`Lease::ended`] creates it.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Ended<E> {
    /// The delivery's id.
    pub delivery: DeliveryId,
    /// The delivery's owner.
    pub owner: String,
    /// The delivery's subject.
    pub subject: Option<String>,
    /// Number of the attempt.
    pub attempt: u32,
    /// The token that the attempt ran under.
    pub token: ClaimToken,
    /// Whether the delivery has an ordering key. If so, its success makes the next delivery of the key claimable.
    pub ordered: bool,
    /// The change to write.
    pub verdict: Verdict,
    /// Commits with the outcome or not at all.
    pub effect: Option<E>,
    /// The durations of the attempt.
    pub timing: Timing,
    /// The wait that the transport has set with [`RunningAttempt::retry_no_sooner_than`]. The verdict's wait is at
    /// least as long, and a queue that brings retries forward must keep it.
    pub min_retry_wait: Duration,
    #[doc(hidden)]
    pub report: Report,
}

/// The result of one recording.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Recorded {
    /// One entry for each ended attempt, in the same order.
    pub settled: Vec<Settled>,
    /// Deliveries that became claimable because the first one of their key ended. Successors do not count.
    pub released: usize,
    /// The deliveries that were [handed over](RecordOptions::hand_over).
    pub successors: Vec<Successor>,
}

/// The options of [`Queue::record`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct RecordOptions {
    /// If set, the queue may hand over: claim the next delivery of each key whose head ends, with a lease this long.
    pub hand_over: Option<Duration>,
    /// Another recording of the channel may be under way, and no claim is made during this one. So the queue can use
    /// the connection that it keeps for claims.
    pub instead_of_claim: bool,
}

/// The next delivery of an ordering key, claimed together with the outcome of the one before it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Successor {
    /// The token of the attempt that ended. The successor takes over its slot.
    pub after: ClaimToken,
    /// The lease of the next delivery.
    pub lease: Lease,
}

/// The result of one pass of cleanup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct CleanedUp {
    /// Succeeded, failed and cancelled deliveries that were deleted because of their age.
    pub deleted: u64,
    /// Ordering keys that were abandoned. Cleanup deletes the key's failed delivery and cancels those behind it.
    pub abandoned_keys: u64,
    /// Deliveries that were cancelled because their key, or their owner's backlog, was abandoned.
    pub cancelled: u64,
    /// Whether another pass would find more.
    pub more: bool,
}

/// The pending deliveries of one channel.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PendingCount {
    /// The channel's name.
    pub channel: ChannelName,
    /// Deliveries that wait or are being attempted.
    pub pending: u64,
    /// Time since the oldest of them was created, reached the end of its delay, or was last retried by an operator.
    /// Zero if none is pending, or if all are still delayed.
    pub oldest_age: Duration,
}

/// How far back a claim looks. `All` also finds everything that `Ahead` finds, so it is the greater value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Search {
    /// Looks ahead of the channel's last claim, for deliveries that have become ready since. It may miss a lease that
    /// ran out, and deliveries whose transaction stayed open for some seconds.
    Ahead,
    /// Looks at all deliveries of the channel.
    All,
}

/// The store of deliveries. All times in it are by its own clock, so durations cross this port and instants do not.
///
/// Every method can be cancelled. A dropped call may have taken effect or not, and it leaves no lock behind.
pub trait Queue: Send + Sync + 'static {
    /// An effect: a change that runs in the recording transaction.
    type Effect: Clone + Send + Sync + 'static;

    /// Claims up to `slots` of the channel's longest-due deliveries. Each gets a fresh token and a lease of `lease`,
    /// and the attempt is counted. After a lease that ran out, the next one is twice as long, up to an hour, so that a
    /// delivery that kills its worker every time backs off. A claim never returns two deliveries of one ordering key or
    /// one that is held, and it locks only the rows that it returns.
    fn claim(
        &self,
        channel: &ChannelName,
        slots: NonZeroUsize,
        lease: Duration,
        search: Search,
    ) -> impl Future<Output = Result<Vec<Lease>, QueueError>> + Send;

    /// The wait until another claim is worthwhile, if the queue knows better than the poll. For example, an owner at
    /// its limit may go on, or more deliveries were due than one claim looks at. Called after each claim and recording.
    fn next_look(&self, channel: &ChannelName) -> Option<Duration> {
        let _ = channel;
        None
    }

    /// Records each of `ended` whose token still holds the row. All outcomes without an effect are written in one
    /// statement.
    ///
    /// If `options` allow it, the queue may also claim the deliveries that the outcomes unblock, in the same commit and
    /// by the rules of [`claim`](Self::claim). A busy key then needs one call for each delivery instead of two.
    fn record(
        &self,
        channel: &ChannelPolicy,
        ended: &[Ended<Self::Effect>],
        options: RecordOptions,
    ) -> impl Future<Output = Result<Recorded, QueueError>> + Send;

    /// Whether the queue itself goes on recording an outcome that [`record`](Self::record) left unrecorded. If so, the
    /// sender's slot is free.
    fn keeps(&self, token: ClaimToken) -> bool {
        let _ = token;
        false
    }

    /// Whether an outcome may wait a moment to be recorded together with later ones. If so, its slot is free at once,
    /// and the queue has freed whatever else it counts for the attempt.
    #[doc(hidden)]
    fn lets_wait(&self, channel: &ChannelName, ended: &Ended<Self::Effect>) -> bool {
        let _ = (channel, ended);
        false
    }

    /// Notes attempts with an ordering key that died with their sender, so that limits which this process counts can be
    /// freed at once. The leases must stay. Each outcome follows at its attempt's deadline, as a retry with
    /// [`Reason::SENDER_DIED`](crate::Reason::SENDER_DIED).
    fn aborted(&self, channel: &ChannelName, tokens: &[ClaimToken]) {
        let _ = (channel, tokens);
    }

    /// Gives back leases whose attempts never began. The deliveries are due at once, and the attempts are not counted.
    fn give_back(
        &self,
        channel: &ChannelName,
        leases: &[(DeliveryId, ClaimToken)],
    ) -> impl Future<Output = Result<(), QueueError>> + Send;

    /// Makes one bounded pass of cleanup over deliveries and keys that are past their retention.
    fn clean_up(&self, retention: &Retention) -> impl Future<Output = Result<CleanedUp, QueueError>> + Send;

    /// Counts pending deliveries, with one entry for each of `channels`.
    fn count_pending(
        &self,
        channels: &[ChannelName],
    ) -> impl Future<Output = Result<Vec<PendingCount>, QueueError>> + Send;

    /// The cause of a failed call, in words for operators. By default it names only the kind of error, because the
    /// source's text could hold anything.
    fn fault(&self, error: &QueueError) -> DatabaseFault {
        error.into()
    }

    /// Checks the queue's rules. Reads no more than `policy` allows and locks nothing. The result is empty if there is
    /// no problem.
    fn audit(&self, policy: &AuditPolicy) -> impl Future<Output = Result<Vec<FindingCount>, QueueError>> + Send;
}

/// Performs the attempts of a channel. The engine limits each attempt to the send timeout, drops it if its sender dies,
/// and treats a panic as a retryable outcome. So an implementation needs no time limit of its own, but it must be
/// cancel-safe.
#[async_trait]
pub trait Transport<E>: Send + Sync + 'static {
    /// Attempts the delivery once. It must not retry, and must leave nothing running after it returns or is dropped.
    async fn attempt(&self, lease: &Lease) -> Attempted<E>;
}
