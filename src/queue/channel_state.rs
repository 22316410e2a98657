//! Keeps each channel's scheduler, and passes the current time to it, because a scheduler reads no clock.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use postrider_actors::{ChannelName, ClaimToken, DeliveryId};
use tokio::sync::Semaphore;

use crate::model::mutex::IgnorePoison;
use crate::queue::claim::due::Forms;
use crate::queue::claim::give_back::{Mark, Unreturned};
use crate::queue::connection::purpose::Use;
use crate::queue::scheduler::{Policy, Scheduler};

/// The state of one channel in this process.
#[derive(Debug)]
pub(super) struct ChannelState {
    pub(super) policy: Policy,
    /// With the time that a test has skipped.
    scheduler: Mutex<(Scheduler, Duration)>,
    pub(super) forms: Forms,
    pub(super) unreturned: Unreturned<(DeliveryId, ClaimToken)>,
    pub(super) unanswered: Unreturned<Mark>,
    /// The right to one connection for claims, and to one for recordings.
    places: [Arc<Semaphore>; 2],
}

impl ChannelState {
    fn new(policy: Policy) -> Arc<Self> {
        let scheduler = Mutex::new((Scheduler::new(policy), Duration::ZERO));
        Arc::new(Self {
            policy,
            scheduler,
            forms: Forms::default(),
            unreturned: Unreturned::new(),
            unanswered: Unreturned::new(),
            places: [(); 2].map(|()| Arc::new(Semaphore::new(1))),
        })
    }

    pub(super) fn scheduler<T>(&self, with: impl FnOnce(&mut Scheduler, Instant) -> T) -> T {
        let (scheduler, skipped) = &mut *self.scheduler.locked();
        with(scheduler, Instant::now() + *skipped)
    }

    pub(super) fn place(&self, of: Use) -> &Arc<Semaphore> {
        &self.places[usize::from(of == Use::Recordings)]
    }

    pub(super) fn look_in(&self, wait: Duration) {
        self.scheduler(|scheduler, now| scheduler.look_in(wait, now));
    }
}

#[derive(Debug, Default)]
pub(super) struct ChannelStates {
    all: Mutex<HashMap<ChannelName, Arc<ChannelState>>>,
}

impl ChannelStates {
    pub(super) fn new(policies: impl Iterator<Item = (ChannelName, Policy)>) -> Self {
        let all: HashMap<_, _> = policies.map(|(name, policy)| (name, ChannelState::new(policy))).collect();
        Self { all: Mutex::new(all) }
    }

    pub(super) fn of(&self, channel: &ChannelName) -> Arc<ChannelState> {
        let mut all = self.all.locked();
        Arc::clone(all.entry(channel.clone()).or_insert_with(|| ChannelState::new(Policy::default())))
    }

    pub(super) fn skip(&self, time: Duration) {
        for state in self.all.locked().values() {
            state.scheduler.locked().1 += time;
        }
    }
}
