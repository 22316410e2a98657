//! The reasons why an attempt has no message to send.

use postrider_actors::internal::LocalWaitError;
use postrider_actors::{ErrorKind, Reason};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum BuildMessageError {
    /// No replica can make it as things are.
    Failed(Reason),
    /// This replica lacks a setting. The text is for the log, so it holds nothing of the mail.
    MissingSetting(&'static ErrorKind, String),
    /// A newer release wrote the payload.
    UnreadablePayload,
    /// This replica was too busy.
    Overloaded(LocalWaitError),
}

impl From<Reason> for BuildMessageError {
    fn from(reason: Reason) -> Self {
        Self::Failed(reason)
    }
}

impl From<&'static ErrorKind> for BuildMessageError {
    fn from(kind: &'static ErrorKind) -> Self {
        Self::Failed(Reason::declared(kind))
    }
}
