//! The delivery engine of Postrider. Supervised actors claim deliveries, attempt them and record the outcomes. The
//! crate uses ractor and tokio, and contains no SQL and no HTTP.
//!
//! A host does not start this engine: `Postrider::builder` of the crate `postrider` does, and that crate exports this
//! one as `postrider::actors`. A host needs only the values that describe deliveries, such as [`DeliveryId`] and
//! [`Status`], and for a channel of its own [`Transport`], [`Lease`], [`Outcome`] and [`Reason`].
//!
//! ```text
//! supervisor
//! ├── channel "backchannel_logout"     one claimer, two senders; for each registered channel
//! │   ├── claimer        claims leases and records outcomes; only it calls the queue for the channel
//! │   ├── sender 0       makes the attempts
//! │   └── sender 1
//! ├── cleanup            deletes old deliveries, abandons old keys
//! └── gauge              counts pending deliveries, audits the queue
//! ```
//!
//! The messages of one delivery:
//!
//! ```text
//! sender  ── Register, Ask(free slots) ─────▶ claimer ── claim ──▶ Queue
//! sender  ◀─ Grant(leases) ────────────────── claimer
//! sender  ── attempt ──▶ Transport
//! sender  ── Outcome ───────────────────────▶ claimer ── record ─▶ Queue
//! sender  ◀─ Settled ──────────────────────── claimer             the slot is free again
//! ```
//!
//! The engine promises:
//!
//! - A claimer never claims more deliveries than its senders have free slots for.
//! - An outcome is kept until it is settled, whichever actors die.
//! - An attempt is aborted when its sender ends. The delivery's lease is then ended early, and the delivery is sent
//!   again.
//! - A supervisor that dies is restarted with its whole tree, unless the host ended it or supervises it.
//! - A database that does not answer is a state and ends no actor.
//! - Shutdown takes a bounded time.
//!
//! It does not promise that nothing is sent twice. The process holds nothing that must not be lost. If it dies, its
//! leases run out, and another worker sends the deliveries again under the same ids.

#![forbid(unsafe_code)]
#![warn(unreachable_pub, missing_debug_implementations)]
#![cfg_attr(docsrs, feature(doc_cfg))]

mod attempt_span;
mod audit;
mod backoff;
mod batch_limit;
mod calls;
mod channel_timing;
#[cfg(feature = "model")]
pub mod checker;
mod child;
mod claimer;
mod config;
mod current;
mod deaths;
mod engine;
mod fault;
mod health;
mod ids;
#[cfg(feature = "model")]
pub mod laws;
mod ledger;
mod local_wait;
mod messages;
#[cfg(feature = "model")]
pub mod model;
mod mutex;
mod outcome;
mod periodic;
mod policy;
mod ports;
mod reason;
mod registry;
mod report;
mod restarts;
mod retry_wait;
mod root;
mod running;
mod sender;
mod stats;
mod store;
mod supervisor;
mod task;
mod trace;
mod unwinding;

pub use audit::{AuditPolicy, FindingCount, FindingKind};
pub use backoff::{Backoff, Jitter};
pub use channel_timing::{ChannelTiming, ChannelTimingError};
pub use child::{ChildId, SenderIndex};
pub use config::{ConfigError, EngineConfig, RestartIntensity};
pub use engine::{Engine, EngineChannel, StartError};
pub use fault::{DatabaseFault, QueueError};
pub use health::{ActorHealth, ActorState, ChannelHealth, RestartReason, TreeHealth};
pub use ids::{ChannelName, ClaimToken, DeliveryId, MalformedId};
pub use messages::ShutdownReport;
pub use outcome::{Attempted, Outcome, Settled, Status, UnknownStatus, Verdict};
pub use policy::{ChannelPolicy, Retention};
pub use ports::{
    CleanedUp, Delivery, Ended, Lease, PendingCount, Queue, RecordOptions, Recorded, Search, Successor, Timing,
    Transport,
};
pub use reason::{ErrorKind, Reason, ReplyCode, UnknownReason};
pub use running::RunningAttempt;
pub use task::TaskHealth;
pub use trace::{MalformedTraceParent, TraceParent};

/// The items that the crate `postrider` needs beyond the public ones. **No release promises them.**
#[doc(hidden)]
pub mod internal {
    pub use crate::attempt_span::continue_traces;
    pub use crate::current::{current_attempt, in_attempt, with_current_report, with_own_report};
    pub use crate::engine::begin_drain;
    pub use crate::fault::slow_call_fault;
    pub use crate::local_wait::{LocalWaitError, finish_locally, wait_locally};
    pub use crate::ports::ClaimFacts;
    pub use crate::reason::stored_reason_names;
    pub use crate::report::{EnhancedStatus, Receipt, Report};
    pub use crate::retry_wait::{MIN_TIME_LEFT_FOR_RETRY, WaitLimits};
    pub use crate::running::{
        Leftovers, attempt_deadline, attempt_start, attempted_delivery, begin_test_attempt, channel_backoff,
        channel_slots, expiry_within, leave_behind, release_slot, set_leftovers, set_max_backoff, set_message_expiry,
        update_report,
    };
    pub use crate::task::{SupervisedTask, TaskFuture};

    /// The single laws, which the macros `queue_laws!` and `tree_laws!` turn into tests.
    #[cfg(feature = "model")]
    pub mod laws {
        pub mod edges {
            pub use crate::laws::edges::*;
        }
        pub mod healing {
            pub use crate::laws::healing::*;
        }
        pub mod queue {
            pub use crate::laws::queue::*;
        }
        pub mod timing {
            pub use crate::laws::timing::*;
        }
        pub mod tree {
            pub use crate::laws::tree::*;
        }
    }
}
