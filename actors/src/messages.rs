//! All messages between the actors.

use ractor::ActorId;
use tokio::sync::oneshot;

use crate::child::{ChildId, SenderIndex};
use crate::ids::{ChannelName, ClaimToken};
use crate::ledger::{LeaseGuard, OutcomeGuard, SenderSlots};
use crate::stats::ActorHandle;

pub(crate) enum ClaimerMsg<E: Send + Sync + 'static> {
    /// A sender has started, or has heard of this claimer. Replaces everything that the claimer knew about it.
    Register { sender: SenderIndex, inbox: ActorHandle<SenderMsg<E>>, free_slots: usize },
    /// A sender has this many more free slots.
    Ask { sender: SenderIndex, actor: ActorId, free_slots: usize },
    /// An attempt has ended. The sender gets [`SenderMsg::Settled`] when the attempt's slot is free again.
    Outcome(OutcomeGuard<E>),
    /// A sender has ended, so no lease may be granted to it.
    SenderGone { sender: SenderIndex, actor: ActorId },
    /// A delivery may have become due.
    Hint,
    /// Look for due deliveries, even without a hint.
    Poll,
    /// A call to the queue has ended, or the ledger has changed.
    Wake,
    /// Take results, and start the calls that are needed: release leases, write outcomes, claim for free slots.
    Step,
    /// Stop claiming, and tell the supervisor when the last lease has ended.
    Drain,
}

pub(crate) enum SenderMsg<E: Send + Sync + 'static> {
    /// Leases for the sender's free slots.
    Grant(Vec<LeaseGuard<E>>),
    /// The time limit of this sender's attempt was moved.
    AttemptExtended(ClaimToken),
    /// The slots of these tokens are free: the outcomes are written, lost or given up.
    /// `successors` take over some of the slots.
    Settled { tokens: Vec<ClaimToken>, successors: Vec<LeaseGuard<E>> },
    /// The channel has a new claimer.
    NewClaimer(ActorHandle<ClaimerMsg<E>>),
}

impl<E: Send + Sync + 'static> SenderSlots<E> for ActorHandle<SenderMsg<E>> {
    fn free(&self, tokens: Vec<ClaimToken>, successors: Vec<LeaseGuard<E>>) {
        self.send(SenderMsg::Settled { tokens, successors });
    }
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
    CheckStuck,
    /// A draining claimer has ended its channel's last lease.
    Drained { child: ChildId, actor: ActorId },
    /// Shut the tree down, and answer when it has stopped.
    ShutDown(oneshot::Sender<ShutdownReport>),
    /// The shutdown deadline has passed.
    ShutdownDeadline,
    /// End one actor as a crash would. For tests of supervision and for chaos runs.
    Kill(ChildId),
}

/// With its feature `cluster`, ractor no longer takes every type as a message. These never leave the process.
#[cfg(feature = "ractor-cluster")]
mod in_a_cluster {
    impl<E: Send + Sync + 'static> ractor::Message for super::ClaimerMsg<E> {}
    impl<E: Send + Sync + 'static> ractor::Message for super::SenderMsg<E> {}
    impl ractor::Message for super::PeriodicMsg {}
    impl ractor::Message for super::SupervisorMsg {}
}

/// The result of a shutdown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ShutdownReport {
    /// Attempts that were not finished and recorded by the deadline. Another worker makes them again when their leases
    /// have ended.
    pub aborted_attempts: usize,
}
