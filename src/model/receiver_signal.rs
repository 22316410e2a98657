//! Judges what the end of an attempt says about its receiver. The window, the pause, `--hold-after` and the hold of a
//! dead endpoint all read this one judgement.

use postrider_actors::{Outcome, Reason, Verdict};

use crate::model::error_kinds::WEBHOOK_KEY_ERROR;
use crate::model::http_statuses::is_gateway_error;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReceiverSignal {
    Accepted,
    /// The receiver refused this message for good.
    Refused,
    /// The receiver works and said no, perhaps only to this message.
    Declined,
    /// The receiver got the request and did not finish it. It may be overloaded, or only this message takes it too
    /// long.
    Strained,
    /// The receiver could not be reached, or asked for less. Any other message would have met the same.
    Unavailable,
    /// The attempt failed, and only its channel knows whose fault that was.
    Unclear,
    /// The attempt says nothing about the receiver. It was never contacted, the fault is this process's own, or a kept
    /// connection was dead.
    NotContacted,
}

impl ReceiverSignal {
    /// `was_sent`: the last request of the attempt is known to have gone out. `was_connection_stale`: it got no
    /// response on a kept connection. The next attempt has a new connection, and shows the receiver's state.
    pub(crate) fn from_verdict(verdict: &Verdict, was_sent: bool, was_connection_stale: bool) -> Self {
        match *verdict {
            Verdict::Succeeded => Self::Accepted,
            Verdict::Retry { reason: Reason::Connection | Reason::Tls | Reason::Timeout, .. }
                if was_connection_stale =>
            {
                Self::NotContacted
            }
            Verdict::Retry { reason, .. } => Self::from_outcome(&Outcome::retry(reason), was_sent),
            Verdict::Failed { reason } => Self::from_outcome(&Outcome::failed(reason), was_sent),
            Verdict::Defer { .. } | Verdict::Cancelled { .. } => Self::NotContacted,
        }
    }

    pub(crate) fn from_outcome(outcome: &Outcome, was_sent: bool) -> Self {
        match *outcome {
            Outcome::Succeeded => Self::Accepted,
            Outcome::Deferred { .. } | Outcome::Cancelled { .. } => Self::NotContacted,
            Outcome::Retry { reason, .. } | Outcome::Failed { reason } if is_local_error(reason) => Self::NotContacted,
            Outcome::Failed { .. } => Self::Refused,
            Outcome::Retry { reason: Reason::Code(code), .. } => match code.get() {
                429 | 503 => Self::Unavailable,
                status if is_gateway_error(status) => Self::Strained,
                _ => Self::Declined,
            },
            Outcome::Retry { reason, .. } => match reason {
                Reason::Protocol | Reason::AuthenticationFailed | Reason::InvalidKey => Self::Declined,
                Reason::Dns | Reason::Connection | Reason::Tls | Reason::Timeout => {
                    if was_sent {
                        Self::Strained
                    } else {
                        Self::Unavailable
                    }
                }
                _ => Self::Unclear,
            },
        }
    }

    /// Whether the receiver has dealt with the message, one way or the other.
    pub(crate) const fn is_final(self) -> bool {
        matches!(self, Self::Accepted | Self::Refused)
    }
}

fn is_local_error(reason: Reason) -> bool {
    use Reason::{Database, Expired, LinkKey, Panicked, Secret, SigningKey, UnreadablePayload};
    matches!(reason, Database | Expired | LinkKey | Panicked | Secret | SigningKey | UnreadablePayload)
        || [Reason::SENDER_DIED, Reason::declared(&WEBHOOK_KEY_ERROR)].contains(&reason)
}
