//! The places of actors in the tree.

use std::fmt;

use crate::ids::ChannelName;

/// The number of a sender within its channel.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct SenderIndex(pub(crate) u8);

impl SenderIndex {
    /// Both senders of a channel.
    pub const BOTH: [Self; 2] = [Self(0), Self(1)];
}

/// A position in the tree. It stays the same when its actor is replaced.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum ChildId {
    /// The root of the tree.
    Supervisor,
    /// A channel's claimer.
    Claimer(ChannelName),
    /// One of a channel's senders.
    Sender(ChannelName, SenderIndex),
    /// Deletes old deliveries and abandons old keys.
    Cleanup,
    /// Counts pending deliveries and audits the queue.
    Gauge,
}

impl ChildId {
    /// The channel that the actor works for, if it works for one.
    pub fn channel(&self) -> Option<&ChannelName> {
        match self {
            Self::Claimer(channel) | Self::Sender(channel, _) => Some(channel),
            Self::Supervisor | Self::Cleanup | Self::Gauge => None,
        }
    }
}

impl ChildId {
    /// Every kind of actor, as [`ChildId::kind`] names it.
    pub const KINDS: [&str; 5] = ["supervisor", "claimer", "sender", "cleanup", "gauge"];

    /// The kind of actor without its channel, used as a label of metrics.
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::Supervisor => Self::KINDS[0],
            Self::Claimer(_) => Self::KINDS[1],
            Self::Sender(..) => Self::KINDS[2],
            Self::Cleanup => Self::KINDS[3],
            Self::Gauge => Self::KINDS[4],
        }
    }
}

impl fmt::Display for ChildId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Claimer(channel) => write!(f, "{channel}/claimer"),
            Self::Sender(channel, index) => write!(f, "{channel}/sender {}", index.0),
            Self::Supervisor | Self::Cleanup | Self::Gauge => f.write_str(self.kind()),
        }
    }
}
