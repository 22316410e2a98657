//! Keeps each channel's scheduler, and passes the current time to it, because a scheduler reads no clock.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use postrider_actors::{ChannelName, ClaimToken, DeliveryId};
use tokio::sync::Semaphore;

use crate::model::mutex::IgnorePoison;
use crate::queue::claim::due::ClaimSqlCache;
use crate::queue::claim::give_back::{PendingReturns, TokenMark};
use crate::queue::connection::purpose::ConnectionUse;
use crate::queue::scheduler::{Scheduler, SchedulerPolicy};

/// The state of one channel in this process.
#[derive(Debug)]
pub(super) struct ChannelState {
    pub(super) policy: SchedulerPolicy,
    /// With the time that a test has skipped.
    scheduler: Mutex<(Scheduler, Duration)>,
    pub(super) claim_sql: ClaimSqlCache,
    pub(super) leases_to_return: PendingReturns<(DeliveryId, ClaimToken)>,
    pub(super) marks_to_return: PendingReturns<TokenMark>,
    /// One permit for claims, and one for writing outcomes.
    connection_permits: [Arc<Semaphore>; 2],
}

impl ChannelState {
    fn new(policy: SchedulerPolicy) -> Arc<Self> {
        let scheduler = Mutex::new((Scheduler::new(policy), Duration::ZERO));
        Arc::new(Self {
            policy,
            scheduler,
            claim_sql: ClaimSqlCache::default(),
            leases_to_return: PendingReturns::new(),
            marks_to_return: PendingReturns::new(),
            connection_permits: [(); 2].map(|()| Arc::new(Semaphore::new(1))),
        })
    }

    pub(super) fn with_scheduler<T>(&self, with: impl FnOnce(&mut Scheduler, Instant) -> T) -> T {
        let (scheduler, skipped) = &mut *self.scheduler.locked();
        with(scheduler, Instant::now() + *skipped)
    }

    pub(super) fn connection_permit(&self, usage: ConnectionUse) -> &Arc<Semaphore> {
        &self.connection_permits[usize::from(usage == ConnectionUse::Outcomes)]
    }

    pub(super) fn poll_after(&self, wait: Duration) {
        self.with_scheduler(|scheduler, now| scheduler.poll_after(wait, now));
    }
}

#[derive(Debug, Default)]
pub(super) struct ChannelStates {
    by_name: Mutex<BTreeMap<ChannelName, Arc<ChannelState>>>,
}

impl ChannelStates {
    pub(super) fn new(policies: impl Iterator<Item = (ChannelName, SchedulerPolicy)>) -> Self {
        let all: BTreeMap<_, _> = policies.map(|(name, policy)| (name, ChannelState::new(policy))).collect();
        Self { by_name: Mutex::new(all) }
    }

    pub(super) fn get_or_create(&self, channel: &ChannelName) -> Arc<ChannelState> {
        let mut all = self.by_name.locked();
        Arc::clone(all.entry(channel.clone()).or_insert_with(|| ChannelState::new(SchedulerPolicy::default())))
    }

    pub(super) fn advance_clock(&self, time: Duration) {
        for state in self.by_name.locked().values() {
            state.scheduler.locked().1 += time;
        }
    }
}
