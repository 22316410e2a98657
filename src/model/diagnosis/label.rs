//! The state of a delivery, as lists show it.

use serde::{Serialize, Serializer};

/// The state of a delivery in one or two words.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum StateLabel {
    Succeeded,
    NotSent,
    Cancelled,
    Failed,
    Bounced,
    BeingSent,
    Delayed,
    Due,
    Behind,
    Deferred,
    Retrying,
    Blocked,
    Held,
    Paused,
    Waiting,
    Late,
    NotServed,
    Mismatch,
}

impl StateLabel {
    /// The text for people and for JSON.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Succeeded => "succeeded",
            Self::NotSent => "not sent",
            Self::Cancelled => "cancelled",
            Self::Failed => "failed",
            Self::Bounced => "bounced",
            Self::BeingSent => "being sent",
            Self::Delayed => "delayed",
            Self::Due => "due",
            Self::Behind => "behind",
            Self::Deferred => "deferred",
            Self::Retrying => "retrying",
            Self::Blocked => "blocked",
            Self::Held => "held",
            Self::Paused => "paused",
            Self::Waiting => "waiting",
            Self::Late => "late",
            Self::NotServed => "not served",
            Self::Mismatch => "mismatch",
        }
    }
}

impl Serialize for StateLabel {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}
