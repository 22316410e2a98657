//! Judges what the end of an attempt says about its receiver. The window, the pause, `--hold-after` and the hold of a dead
//! endpoint all read this one judgement.

use postrider_actors::{ErrorKind, Outcome, Reason, Verdict};

pub(crate) const WEBHOOK_KEY: ErrorKind = ErrorKind::new(
    "webhook_key",
    "no webhook key of this replica opens the endpoint's secret or headers; add the --webhook-key that sealed them",
);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Answer {
    Accepted,
    /// The receiver refused this message for good.
    Refused,
    /// The receiver works and said no, perhaps only to this message.
    Declined,
    /// The receiver had no capacity for any message.
    Overloaded,
    /// The receiver could not be found or trusted, or did not trust this sender.
    Down,
    /// The attempt failed, and only its channel knows whose fault that was.
    Unclear,
    /// The attempt says nothing about the receiver. It was never asked, or the fault is this process's own.
    NotAsked,
}

impl Answer {
    pub(crate) fn of(verdict: &Verdict) -> Self {
        match *verdict {
            Verdict::Succeeded => Self::Accepted,
            Verdict::Retry { reason, .. } => Self::of_outcome(&Outcome::retry(reason)),
            Verdict::Failed { reason } => Self::of_outcome(&Outcome::failed(reason)),
            Verdict::Defer { .. } | Verdict::Cancelled { .. } => Self::NotAsked,
        }
    }

    pub(crate) fn of_outcome(outcome: &Outcome) -> Self {
        match *outcome {
            Outcome::Succeeded => Self::Accepted,
            Outcome::Deferred { .. } | Outcome::Cancelled { .. } => Self::NotAsked,
            Outcome::Retry { reason, .. } | Outcome::Failed { reason } if is_our_own(reason) => Self::NotAsked,
            Outcome::Failed { .. } => Self::Refused,
            Outcome::Retry { reason: Reason::Code(code), .. } => match code.get() {
                0 => Self::Unclear, // a kind that a channel declares
                429 | 502..=504 => Self::Overloaded,
                _ => Self::Declined,
            },
            Outcome::Retry { reason, .. } => match reason {
                Reason::Protocol => Self::Declined,
                Reason::Timeout | Reason::Connection => Self::Overloaded,
                Reason::Dns | Reason::Tls | Reason::AuthenticationFailed | Reason::InvalidKey => Self::Down,
                _ => Self::Unclear,
            },
        }
    }

    /// Whether the receiver has dealt with the message, one way or the other.
    pub(crate) const fn is_final(self) -> bool {
        matches!(self, Self::Accepted | Self::Refused)
    }

    /// Whether any other message would have met the same.
    pub(crate) const fn is_about_all(self) -> bool {
        matches!(self, Self::Overloaded | Self::Down)
    }
}

fn is_our_own(reason: Reason) -> bool {
    use Reason::{Database, Expired, LinkKey, Panicked, Secret, SigningKey, UnreadablePayload};
    matches!(reason, Database | Expired | LinkKey | Panicked | Secret | SigningKey | UnreadablePayload)
        || [Reason::SENDER_DIED, Reason::declared(&WEBHOOK_KEY)].contains(&reason)
}
