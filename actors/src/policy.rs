//! The policy of a channel, and how long deliveries are kept.

use std::time::Duration;

use crate::channel_timing::ChannelTiming;
use crate::ids::ChannelName;

/// The part of a channel's policy that the engine and the queue need.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ChannelPolicy {
    /// The channel's name.
    pub name: ChannelName,
    /// The maximum age, counted from creation or the last operator retry. An older delivery fails without a send.
    pub max_age: Duration,
    /// The channel's own backoff, send timeout and slots.
    pub timing: ChannelTiming,
}

impl ChannelPolicy {
    /// A policy with the engine's timing.
    pub fn new(name: ChannelName, max_age: Duration) -> Self {
        Self { name, max_age, timing: ChannelTiming::default() }
    }
}

/// How long finished deliveries are kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Retention {
    /// `succeeded` deliveries are deleted after this time; 7 days by default.
    pub succeeded: Duration,
    /// `failed` and `cancelled` deliveries are deleted after this time, and keys that a failure blocks are abandoned;
    /// 30 days by default.
    pub failed: Duration,
}

impl Default for Retention {
    fn default() -> Self {
        const DAY: u64 = 86_400;
        Self { succeeded: Duration::from_secs(7 * DAY), failed: Duration::from_secs(30 * DAY) }
    }
}
