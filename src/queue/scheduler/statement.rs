//! The statements that a scheduler can plan, and their results.

use std::sync::Arc;
use std::time::Duration;

use chrono::{DateTime, Utc};
use postrider_actors::{ClaimToken, DeliveryId, Lease};
use uuid::Uuid;

use super::lane::{Lane, LaneUpdate};

/// A position in a line, which is a delivery's `ready_at`. `None` is the front.
pub(in crate::queue) type QueuePosition = Option<DateTime<Utc>>;

/// The deliveries or owners that one search reads.
pub(in crate::queue) const SEARCH_LIMIT: usize = 256;

/// A claim runs them in this order. Most claims need only `Lease`, or `Find` and `Lease`.
#[derive(Debug)]
pub(in crate::queue) enum ClaimStatement {
    /// Reads the newest due deliveries, back to `from`, and skips those whose body has more bytes than
    /// `max_body_bytes`.
    Find {
        from: QueuePosition,
        rows: usize,
        max_body_bytes: Option<i32>,
    },
    /// Reads the first waiting delivery of the owners that follow `after`.
    Sweep {
        after: String,
        max_body_bytes: Option<i32>,
    },
    /// Reads and locks lanes. The rest of the claim is one transaction.
    LockLanes(Vec<Arc<str>>),
    /// Fails the expired deliveries of owners that are held automatically.
    Expire(Vec<Arc<str>>),
    /// Chooses the probes of paused owners.
    Probe(Vec<Arc<str>>),
    /// Leases deliveries.
    Lease(LeaseRequest),
    WriteLanes(Vec<(Arc<str>, LaneUpdate)>),
}

impl ClaimStatement {
    pub(in crate::queue) fn locks_lanes(&self) -> bool {
        matches!(self, Self::LockLanes(_))
    }
}

#[derive(Debug)]
pub(in crate::queue) enum StatementResult {
    Found(NewestDueOwners),
    /// The owners with a due delivery, and the last of all owners that were read, if more may follow.
    Swept(Vec<DueOwner>, Option<String>),
    /// A lane is left out if another session has locked it.
    Lanes(Vec<Lane>),
    Expired(Vec<DeliveryId>),
    Probes(Vec<ProbeChoice>),
    Leased(LeaseResult),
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
pub(in crate::queue) struct NewestDueOwners {
    pub(in crate::queue) owners: Vec<DueOwner>,
    pub(in crate::queue) at: DateTime<Utc>,
    pub(in crate::queue) facts: ChannelFacts,
}

#[derive(Debug)]
pub(in crate::queue) struct DueOwner {
    pub(in crate::queue) owner: String,
    /// When the first of those that were seen became ready.
    pub(in crate::queue) first_ready_at: DateTime<Utc>,
    /// When the last of them was recorded. A deferral makes a delivery ready anew, but not late.
    pub(in crate::queue) last_recorded_at: DateTime<Utc>,
    pub(in crate::queue) seen: u32,
    pub(in crate::queue) is_paced: bool,
}

#[derive(Debug)]
pub(in crate::queue) struct ProbeChoice {
    pub(in crate::queue) owner: String,
    pub(in crate::queue) from: QueuePosition,
    /// Deliveries past their maximum age. They need no turn: a sender fails them without a send, and tells the
    /// observers.
    pub(in crate::queue) expired: Vec<Uuid>,
}

#[derive(Debug)]
pub(in crate::queue) struct LeaseRequest {
    /// The longest due of each share, in this order, and no more than `slots` together.
    pub(in crate::queue) shares: Vec<OwnerShare>,
    pub(in crate::queue) slots: usize,
    /// If not, the only share is of the whole channel. It takes nothing if the channel has lanes.
    pub(in crate::queue) is_by_owner: bool,
    /// Deliveries that need no turn.
    pub(in crate::queue) exempt: Vec<Uuid>,
    /// Other replicas count these attempts.
    pub(in crate::queue) is_counted: bool,
    pub(in crate::queue) suspect: Option<(DeliveryId, ClaimToken)>,
    /// The owners are people: each person's mail keeps its order, and large bodies are limited.
    pub(in crate::queue) is_mail: bool,
    /// A delivery with a larger body is skipped, and no other mail waits for it.
    pub(in crate::queue) max_body_bytes: Option<i32>,
}

/// The slots that an owner gets in one claim.
#[derive(Debug, Clone, Default)]
pub(in crate::queue) struct OwnerShare {
    pub(in crate::queue) owner: Arc<str>,
    pub(in crate::queue) slots: u32,
    pub(in crate::queue) from: QueuePosition,
    /// The owner's lane was asked, and allows these attempts.
    pub(in crate::queue) is_allowed: bool,
}

#[derive(Debug)]
pub(in crate::queue) struct LeaseResult {
    pub(in crate::queue) claimed: Vec<ClaimedDelivery>,
    pub(in crate::queue) facts: ChannelFacts,
    /// More suspects or large bodies were due. They were left out, but took up slots of other deliveries.
    pub(in crate::queue) singles_left: bool,
    /// The time of the claim; `None` if a hold or a lane kept it from reading the longest due.
    pub(in crate::queue) searched_at: Option<DateTime<Utc>>,
}

#[derive(Debug)]
pub(in crate::queue) struct ClaimedDelivery {
    pub(in crate::queue) lease: Lease,
    pub(in crate::queue) facts: ClaimedRowFacts,
}

/// The facts about a claimed delivery that the scheduler keeps until the attempt's outcome is stored.
#[derive(Debug, Clone, Copy, Default)]
pub(in crate::queue) struct ClaimedRowFacts {
    pub(in crate::queue) ready_at: DateTime<Utc>,
    pub(in crate::queue) claimed_at: DateTime<Utc>,
    /// The delivery's last two leases ran out.
    pub(in crate::queue) is_suspect: bool,
    pub(in crate::queue) age: Duration,
    /// It is read only in a mail channel.
    pub(in crate::queue) body_bytes: i32,
}
