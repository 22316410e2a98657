//! Outcomes of attempts, and the statuses that are stored.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use crate::reason::Reason;

/// The result of one attempt, as the transport saw it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// The receiver accepted the delivery.
    Succeeded,
    /// Another attempt may succeed. It comes after the backoff, and no sooner than `not_before` from now.
    Retry {
        /// Why this attempt did not succeed.
        reason: Reason,
        /// The receiver's Retry-After. It can only lengthen the backoff. If it would outlast the delivery, the sender
        /// cuts it to half of the time that is left.
        not_before: Option<Duration>,
    },
    /// The delivery waits and is tried again after `wait`. This does not count as an attempt, but the maximum age still
    /// applies.
    Deferred {
        /// Why the delivery waits.
        reason: Reason,
        /// The wait, counted from now.
        wait: Duration,
    },
    /// No attempt can succeed.
    Failed {
        /// Why the delivery fails.
        reason: Reason,
    },
    /// The delivery no longer has a receiver. This is a normal end and does not block its ordering key.
    Cancelled {
        /// Why the delivery is cancelled.
        reason: Reason,
    },
}

impl Outcome {
    /// A retry after the backoff, without a Retry-After.
    pub const fn retry(reason: Reason) -> Self {
        Self::Retry { reason, not_before: None }
    }

    /// A final failure.
    pub const fn failed(reason: Reason) -> Self {
        Self::Failed { reason }
    }
}

/// An outcome, and optionally an effect that commits with it.
#[derive(Debug, Clone, PartialEq)]
pub struct Attempted<E> {
    /// The result of the attempt.
    pub outcome: Outcome,
    /// Commits with the outcome or not at all. It must be idempotent, because it may run more than once.
    pub effect: Option<E>,
}

impl<E> From<Outcome> for Attempted<E> {
    fn from(outcome: Outcome) -> Self {
        Self { outcome, effect: None }
    }
}

/// The change that the queue writes for one ended attempt: the outcome, with its wait decided.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// Sets the status `succeeded`.
    Succeeded,
    /// Sets `pending`, due after `wait`; or `failed`, if that is past the maximum age.
    Retry {
        /// Why this attempt did not succeed.
        reason: Reason,
        /// The wait, from the database's current time. A queue does not shorten it.
        wait: Duration,
        /// The receiver's Retry-After. It applies to all waiting deliveries of the owner.
        owner_waits: Option<Duration>,
    },
    /// Sets `pending`, due after `wait` or at the maximum age, whichever is sooner. The attempt does not count.
    Defer {
        /// Why the delivery waits.
        reason: Reason,
        /// The wait, from the database's current time.
        wait: Duration,
    },
    /// Sets the status `failed`.
    Failed {
        /// Why the delivery fails.
        reason: Reason,
    },
    /// Sets the status `cancelled`. The next delivery of the ordering key can follow.
    Cancelled {
        /// Why the delivery is cancelled.
        reason: Reason,
    },
}

/// The status of a delivery's row. A leased delivery is `Pending` and has a claim token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Status {
    /// The delivery waits or is being attempted.
    Pending,
    /// The receiver accepted the delivery.
    Succeeded,
    /// No attempt can succeed, or no time is left for one. An operator may retry the delivery.
    Failed,
    /// The delivery will not be sent: an operator cancelled it, or it lost its receiver, its purpose or its ordering
    /// key.
    Cancelled,
}

impl Status {
    /// Every status, in the order of a delivery's life.
    pub const ALL: [Self; 4] = [Self::Pending, Self::Succeeded, Self::Failed, Self::Cancelled];

    /// The word in the row, in the CLI and on the admin page.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Pending => "pending",
            Self::Succeeded => "succeeded",
            Self::Failed => "failed",
            Self::Cancelled => "cancelled",
        }
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

/// The error for a word that is not a status.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a status: expected pending, succeeded, failed or cancelled")]
pub struct UnknownStatus(pub String);

impl FromStr for Status {
    type Err = UnknownStatus;

    fn from_str(text: &str) -> Result<Self, UnknownStatus> {
        Self::ALL
            .into_iter()
            .find(|status| status.as_str() == text)
            .ok_or_else(|| UnknownStatus(text.chars().take(40).collect()))
    }
}

/// The result of recording one outcome.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[must_use = "LeaseLost: another claim or an operator owns this delivery now"]
pub enum Settled {
    /// The outcome is written, and the row now has this status.
    Recorded(Status),
    /// The claim token no longer held the row, so nothing was written.
    LeaseLost,
    /// The effect failed, so nothing was written. Another attempt follows when the lease has ended.
    EffectFailed,
    /// The queue failed before it reached this outcome, so nothing was written. It may be recorded again.
    Unrecorded,
}
