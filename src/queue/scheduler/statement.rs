//! The statements that a scheduler can plan, and their results.

use std::sync::Arc;
use std::time::Duration;

use chrono::{DateTime, Utc};
use postrider_actors::{ClaimToken, DeliveryId, Lease};
use uuid::Uuid;

use super::lane::{Lane, Turn};

/// A position in a line, which is a delivery's `ready_at`. `None` is the front.
pub(in crate::queue) type Position = Option<DateTime<Utc>>;

/// The deliveries or owners that one search reads.
pub(in crate::queue) const ROWS: usize = 256;

/// The deliveries that one comparison of destinations reads.
pub(in crate::queue) const COMPARED: usize = 64;

/// A claim runs them in this order. Most claims need only `Take`, or `Find` and `Take`.
#[derive(Debug)]
pub(in crate::queue) enum Statement {
    /// Reads the newest due deliveries, back to `from`, and skips those whose body has more bytes than `largest`.
    Find {
        from: Position,
        rows: usize,
        largest: Option<i32>,
    },
    /// Reads the first waiting delivery of the owners that follow `after`.
    Sweep {
        after: String,
        largest: Option<i32>,
    },
    /// Looks for deliveries to other destinations than those that are down.
    Compare(Vec<Comparison>),
    /// Reads and locks lanes. The rest of the claim is one transaction.
    AskLanes(Vec<Arc<str>>),
    /// Fails the expired deliveries of owners that are held automatically.
    Expire(Vec<Arc<str>>),
    /// Chooses the probes of paused owners.
    Probe(Vec<Arc<str>>),
    /// Lists the deliveries that a pause of retries or a dead destination does not concern.
    Choose(Vec<Choice>),
    /// Leases deliveries.
    Take(Take),
    WriteLanes(Vec<(Arc<str>, Turn)>),
}

#[derive(Debug)]
pub(in crate::queue) enum Report {
    Found(Newest),
    /// The owners with a due delivery, and the last of all owners that were read, if more may follow.
    Swept(Vec<Found>, Option<String>),
    /// In the order of the comparisons.
    Compared(Vec<Compared>),
    /// A lane is left out if another session has locked it.
    Lanes(Vec<Lane>),
    Expired(Vec<DeliveryId>),
    Probes(Vec<Probe>),
    Chosen(Vec<Chosen>),
    Taken(Taken),
    Written,
}

#[derive(Debug, Clone, Copy, Default)]
pub(in crate::queue) struct ChannelFacts {
    /// Some owners may have to wait, so claims must go by owner.
    pub(in crate::queue) has_lanes: bool,
    /// An ordering key is still to be unblocked, or a replaced delivery to be cancelled.
    pub(in crate::queue) has_postponed: bool,
}

/// The owners of the newest due deliveries.
#[derive(Debug)]
pub(in crate::queue) struct Newest {
    pub(in crate::queue) found: Vec<Found>,
    pub(in crate::queue) at: DateTime<Utc>,
    pub(in crate::queue) facts: ChannelFacts,
}

/// An owner with due deliveries.
#[derive(Debug)]
pub(in crate::queue) struct Found {
    pub(in crate::queue) owner: String,
    /// When the first of those that were seen became ready.
    pub(in crate::queue) first: DateTime<Utc>,
    /// When the last of them was recorded. A deferral makes a delivery ready anew, but not late.
    pub(in crate::queue) last: DateTime<Utc>,
    pub(in crate::queue) seen: u32,
    pub(in crate::queue) is_paced: bool,
}

/// Asks whether an owner has a delivery to another destination, among the last [`COMPARED`] that were ready `before` a time or now.
#[derive(Debug)]
pub(in crate::queue) struct Comparison {
    pub(in crate::queue) owner: Arc<str>,
    pub(in crate::queue) destination: Arc<str>,
    pub(in crate::queue) before: Option<DateTime<Utc>>,
}

#[derive(Debug)]
pub(in crate::queue) struct Compared {
    pub(in crate::queue) owner: String,
    pub(in crate::queue) has_other: bool,
    /// The position of the earliest delivery that was read. `None` if fewer than [`COMPARED`] were read.
    pub(in crate::queue) reached: Position,
}

#[derive(Debug)]
pub(in crate::queue) struct Probe {
    pub(in crate::queue) owner: String,
    pub(in crate::queue) from: Position,
    /// Deliveries past their maximum age. They need no turn: a sender fails them without a send, and tells the observers.
    pub(in crate::queue) expired: Vec<Uuid>,
}

/// Asks for the first `most` deliveries that may go, among [`ROWS`] of an owner's line.
#[derive(Debug)]
pub(in crate::queue) struct Choice {
    pub(in crate::queue) owner: Arc<str>,
    pub(in crate::queue) from: Position,
    pub(in crate::queue) most: u32,
    /// A retry may go only when it has waited for half of the time that it had left.
    pub(in crate::queue) retries_wait: bool,
    /// Deliveries to this destination may go only to expire.
    pub(in crate::queue) dead: Option<Arc<str>>,
}

#[derive(Debug)]
pub(in crate::queue) struct Chosen {
    pub(in crate::queue) owner: String,
    pub(in crate::queue) ids: Vec<Uuid>,
    /// The position of the first of them.
    pub(in crate::queue) first: Option<DateTime<Utc>>,
    /// The position of the last delivery that was read, unless the line ends there.
    pub(in crate::queue) last_read: Option<DateTime<Utc>>,
    pub(in crate::queue) at: DateTime<Utc>,
}

#[derive(Debug, Default)]
pub(in crate::queue) struct Take {
    /// So many of the channel's longest due, `from` there on. None are taken if the channel has lanes.
    pub(in crate::queue) longest_due: usize,
    pub(in crate::queue) from: Position,
    /// The longest due of each of these owners, in this order, and no more than `of_all` together.
    pub(in crate::queue) shares: Vec<Share>,
    pub(in crate::queue) of_all: Option<usize>,
    /// Deliveries that were chosen one by one.
    pub(in crate::queue) listed: Vec<Uuid>,
    /// Other replicas count these attempts.
    pub(in crate::queue) is_counted: bool,
    pub(in crate::queue) suspect: Option<(DeliveryId, ClaimToken)>,
    /// `None` unless the owners are people.
    pub(in crate::queue) room_for_large: Option<bool>,
}

/// The slots that an owner gets in one claim.
#[derive(Debug, Clone)]
pub(in crate::queue) struct Share {
    pub(in crate::queue) owner: Arc<str>,
    pub(in crate::queue) most: u32,
    pub(in crate::queue) from: Position,
    /// The owner's lane was asked, and allows these attempts.
    pub(in crate::queue) is_allowed: bool,
}

#[derive(Debug)]
pub(in crate::queue) struct Taken {
    pub(in crate::queue) claimed: Vec<Claimed>,
    pub(in crate::queue) facts: ChannelFacts,
    /// More suspects or large bodies were due. They were left out, but took up slots of other deliveries.
    pub(in crate::queue) singles_left: bool,
    /// The time of the claim; `None` if a hold or a lane kept it from reading the longest due.
    pub(in crate::queue) searched_at: Option<DateTime<Utc>>,
}

#[derive(Debug)]
pub(in crate::queue) struct Claimed {
    pub(in crate::queue) lease: Lease,
    pub(in crate::queue) facts: RowFacts,
    /// The settings of its receiver, if the channel asks for them.
    pub(in crate::queue) receiver: Option<String>,
}

/// The facts about a claimed delivery that its lease does not carry.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct RowFacts {
    pub(in crate::queue) ready_at: DateTime<Utc>,
    pub(in crate::queue) claimed_at: DateTime<Utc>,
    /// The delivery's last two leases ran out.
    pub(in crate::queue) is_suspect: bool,
    /// The remaining facts are read only if the owners are people.
    pub(in crate::queue) body_bytes: i32,
    /// The time from the claim until it expires.
    pub(in crate::queue) left: Option<Duration>,
    /// An earlier attempt may have reached the receiver.
    pub(crate) was_unanswered: bool,
    /// An earlier attempt has failed or was deferred.
    pub(crate) has_error: bool,
    pub(crate) event: Option<Uuid>,
}
