//! All messages between the actors.

use ractor::ActorId;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::calls::Answer;
use crate::child::{ChildId, SenderIndex};
use crate::ids::{ChannelName, ClaimToken, DeliveryId};
use crate::ports::{Ended, Lease};
use crate::stats::{Call, Inbox};

/// A lease and the time just before its claim was requested. The lease ends no sooner than `claimed_at` plus its
/// duration.
#[derive(Debug, Clone)]
pub(crate) struct Granted {
    pub(crate) lease: Lease,
    pub(crate) claimed_at: Instant,
}

/// An ended attempt whose outcome is not recorded yet.
#[derive(Debug, Clone)]
pub(crate) struct Unrecorded<E> {
    pub(crate) ended: Ended<E>,
    pub(crate) claimed_at: Instant,
    pub(crate) sender: SenderIndex,
}

pub(crate) enum ClaimerMsg<E: Send + Sync + 'static> {
    /// A sender has started, or has heard of this claimer. Replaces everything that the claimer knew about it.
    Register { sender: SenderIndex, inbox: Inbox<SenderMsg<E>>, free_slots: usize },
    /// A sender has this many more free slots.
    Ask { sender: SenderIndex, actor: ActorId, free_slots: usize },
    /// A sender has ended, so no lease may be granted to it.
    SenderGone { sender: SenderIndex, actor: ActorId },
    /// Attempts ended; record their outcomes.
    Ended(Vec<Unrecorded<E>>),
    /// The attempt of this lease never began; give the lease back.
    GiveBack { sender: SenderIndex, delivery: DeliveryId, token: ClaimToken },
    /// A delivery may have become due.
    Hint,
    /// Look for due deliveries, even without a hint.
    Poll,
    /// A call to the queue has ended. `None` if it panicked.
    Answered(Call, Option<Answer<E>>),
    /// Start the calls that are needed: give leases back, record outcomes, claim for free slots.
    Step,
    /// Stop claiming, because the tree shuts down.
    Drain,
}

pub(crate) enum SenderMsg<E: Send + Sync + 'static> {
    /// Leases for the sender's free slots.
    Grant(Vec<Granted>),
    /// The time limit of this sender's attempt was moved.
    AttemptExtended(ClaimToken),
    /// Attempts of this sender ended, and left their outcomes with it.
    AttemptsEnded,
    /// The slots of these tokens are free: the outcomes are recorded, lost or given up, or the leases given back.
    /// `successors` take over some of the slots.
    Settled { tokens: Vec<ClaimToken>, successors: Vec<Granted> },
    /// The channel has a new claimer.
    NewClaimer(Inbox<ClaimerMsg<E>>),
    /// Begin no more attempts, and tell the supervisor when the last one is settled.
    Drain,
}

pub(crate) enum PeriodicMsg {
    /// Do the periodic work now.
    Tick,
}

pub(crate) enum SupervisorMsg {
    /// A delivery of this channel may have become due.
    Hint(ChannelName),
    /// Restart this child.
    Respawn(ChildId),
    /// Look for stuck children.
    Watch,
    /// A draining sender has settled its last attempt.
    Drained { child: ChildId, actor: ActorId },
    /// Shut the tree down, and answer when it has stopped.
    ShutDown(oneshot::Sender<ShutdownReport>),
    /// The shutdown deadline has passed.
    ShutdownDeadline,
    /// End one actor as a crash would. For tests of supervision and for chaos runs.
    Kill(ChildId),
}

/// The result of a shutdown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ShutdownReport {
    /// Attempts that were not finished and recorded by the deadline. Another worker makes them again when their leases
    /// have ended.
    pub aborted_attempts: usize,
}
