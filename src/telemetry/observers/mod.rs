//! Observers: the host's code that is called with the outcome of each attempt, after the outcome is committed.
//!
//! A host needs this module only to hear of outcomes in its own code, for example to count bounces.
//!
//! Observers run apart from delivery. Each one has its own queue and task, so an observer that is slow, hangs, fails or
//! panics delays no delivery and undoes nothing. It misses outcomes while its queue is full.

mod observer_queue;

use std::error::Error;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use postrider_actors::{ChannelName, DeliveryId, Reason, Status};

pub(crate) use self::observer_queue::{ObserverQueues, ObserverTask};

/// The number of transitions that can wait for one observer. Further ones are dropped and counted.
pub const WAITING: usize = 1024;
/// The longest time that an observer can take for one transition.
pub const PATIENCE: Duration = Duration::from_secs(10);

/// The outcome of an attempt, recorded and committed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Transition {
    /// The id of the delivery.
    pub delivery: DeliveryId,
    /// The delivery's channel.
    pub channel: ChannelName,
    /// The delivery's owner.
    pub owner: String,
    /// The delivery's subject, if it has one.
    pub subject: Option<String>,
    /// The delivery's new status. `Pending` means that it is tried again later.
    pub status: Status,
    /// The reason, if the attempt did not succeed, or succeeded without a send.
    pub reason: Option<Reason>,
    /// The number of the attempt, from 1. A deferral costs no attempt, so the next attempt has the same number.
    pub attempt: u32,
}

/// Receives the outcome of every attempt that this process records.
///
/// An observer is not called for changes by operators or for deliveries by other replicas. It can also miss outcomes.
/// Do not use it for work that must happen; use an [`Effect`](crate::queue::Effect) instead.
#[async_trait]
pub trait Observer: Send + Sync + 'static {
    /// The observer's name in logs and metrics. Use a short constant name.
    fn name(&self) -> &'static str;

    /// Receives one transition. The next call comes after this one has returned, or after 10 s. Use `spawn_blocking`
    /// for code that blocks its thread.
    ///
    /// # Errors
    /// Any failure. It is counted and logged, and the observer is not called again for this transition.
    async fn settled(&self, transition: &Transition) -> Result<(), Box<dyn Error + Send + Sync>>;
}

/// The observers of a subsystem. The default is none.
#[derive(Clone, Default)]
pub struct Observers(Vec<Arc<dyn Observer>>);

impl Observers {
    /// Registers observers.
    pub fn new(observers: Vec<Arc<dyn Observer>>) -> Self {
        Self(observers)
    }
}

impl fmt::Debug for Observers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.0.iter().map(|observer| observer.name())).finish()
    }
}
