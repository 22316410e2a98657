//! Lets an attempt wait for a slow relay, and says how urgent it is and how late the next one should come.

use std::time::Duration;

use async_trait::async_trait;
use tokio::time::Instant;

use crate::queue::Reads;

/// A message's rank at a relay with limits. The least goes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Priority {
    /// Mail that was recorded just now, so a person may be waiting for it.
    Fresh,
    /// Mail that may have waited for a slot, or for an earlier mail to its person.
    Recent,
    /// Older mail. It may be an unmarked batch.
    Backlog,
    /// Mail that keeps a connection busy for long.
    Large,
    Bulk,
    LargeBulk,
}

impl Priority {
    pub(super) fn is_urgent(self) -> bool {
        self <= Self::Backlog
    }

    pub(super) fn is_large(self) -> bool {
        matches!(self, Self::Large | Self::LargeBulk)
    }
}

/// How soon the next attempt may follow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Pace {
    /// After the usual backoff.
    Usual,
    /// Not soon, because the cause lasts for hours.
    Late,
    /// Late and seldom: the relay has the whole message and may have accepted it, so each attempt may be a repeat.
    Unanswered,
}

/// The reason why an attempt needs more time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Wait {
    /// The relay is still taking the message, block by block.
    Blocks,
    /// The relay has the whole message.
    Answer,
}

/// The attempt that sends a message, as the SMTP client needs it.
#[async_trait]
pub(crate) trait Patience: Send + Sync {
    /// Asks for time to wait for a relay. Returns when the wait must end; `None` if the old time limit stays.
    async fn more_time(&self, wait: Wait) -> Option<Instant>;

    /// Sets how soon the next attempt may follow, if this one ends now without success.
    fn set_pace(&self, pace: Pace);

    /// The place in line of a message with so many bytes.
    fn priority(&self, _bytes: usize) -> Priority {
        Priority::Fresh
    }

    /// How long the message is deferred after it has met a limit.
    fn wait_at_limit(&self) -> Duration {
        Duration::from_secs(60)
    }

    /// The database through which replicas share the relays.
    fn database(&self) -> Option<&Reads> {
        None
    }
}

/// An attempt with a fixed time limit, whose caller decides about the next one.
pub(super) struct FixedTime;

#[async_trait]
impl Patience for FixedTime {
    async fn more_time(&self, _: Wait) -> Option<Instant> {
        None
    }

    fn set_pace(&self, _: Pace) {}
}
