//! Owners take turns, and can be held, paused and limited.
//!
//! A [`search`] finds the owners with due deliveries, and [`turns`] deals the free slots to them, within the [`window`]
//! of each. The claim then takes each owner's share from an index, so a backlog is in no other owner's way. Limits that
//! hold over all replicas are kept in the database, in [`lanes`].
//!
//! Claims only read `delivery_holds` and skip locked lanes, so no claim ever waits for an operator.

pub(super) mod abandon;
mod answers;
mod budget;
pub(super) mod channel_holds;
pub(super) mod counts;
mod expire;
pub(super) mod failing;
pub(super) mod holds;
pub(super) mod lanes;
mod pace;
pub(super) mod search;
pub(super) mod turns;
mod window;

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use postrider_actors::{ChannelName, ChannelPolicy, Ended, Successor};

use crate::model::limits::Limits;
pub(super) use crate::queue::owners::answers::{Heard, note_answers};
pub(super) use crate::queue::owners::budget::take as take_budget;
use crate::queue::owners::turns::Turns;

/// The limits of each channel, and this process's knowledge about its owners.
#[derive(Debug, Default)]
pub(super) struct OwnerLimits {
    channels: Vec<(ChannelPolicy, Limits)>,
    known: Mutex<HashMap<ChannelName, Known>>,
}

#[derive(Debug)]
struct Known {
    /// The last claim saw that some owners may have to wait.
    needs_turns: bool,
    look_at: Option<Instant>,
    turns: Turns,
}

impl OwnerLimits {
    pub(super) fn new(channels: Vec<(ChannelPolicy, Limits)>) -> Self {
        Self { channels, known: Mutex::default() }
    }

    /// The number of registered channels.
    pub(super) fn channels(&self) -> u32 {
        u32::try_from(self.channels.len()).unwrap_or(u32::MAX)
    }

    pub(super) fn limits(&self, channel: &ChannelName) -> Limits {
        self.of(channel).map(|(_, limits)| *limits).unwrap_or_default()
    }

    pub(super) fn max_age(&self, channel: &ChannelName) -> Option<Duration> {
        self.of(channel).map(|(policy, _)| policy.max_age)
    }

    fn of(&self, channel: &ChannelName) -> Option<&(ChannelPolicy, Limits)> {
        self.channels.iter().find(|(policy, _)| policy.name == *channel)
    }

    fn known<T>(&self, channel: &ChannelName, with: impl FnOnce(&mut Known) -> T) -> T {
        let new = || Known { needs_turns: false, look_at: None, turns: Turns::new(self.limits(channel)) };
        with(self.known.lock().unwrap_or_else(PoisonError::into_inner).entry(channel.clone()).or_insert_with(new))
    }

    pub(super) fn turns<T>(&self, channel: &ChannelName, with: impl FnOnce(&mut Turns) -> T) -> T {
        self.known(channel, |known| with(&mut known.turns))
    }

    /// Whether claims go by owner. If not, they take the longest due of the whole channel.
    pub(super) fn take_turns(&self, channel: &ChannelName) -> bool {
        self.known(channel, |known| known.needs_turns || known.turns.are_needed())
    }

    pub(super) fn seen(&self, channel: &ChannelName, needs_turns: bool) {
        self.known(channel, |known| known.needs_turns = needs_turns);
    }

    /// Notes that attempts ended, which may let others begin, and that `successors` with this `lease` replace some.
    pub(super) fn attempts_ended<E>(
        &self,
        channel: &ChannelName,
        ended: &[Ended<E>],
        successors: &[Successor],
        lease: Option<Duration>,
    ) {
        let (now, lease) = (Instant::now(), lease.filter(|_| self.take_turns(channel)));
        self.turns(channel, |turns| {
            ended.iter().for_each(|one| turns.end(one));
            if let Some(lease) = lease {
                turns.begin(successors.iter().map(|successor| &successor.lease), now + lease);
            }
        });
        self.look_at_next_turn(channel);
    }

    pub(super) fn look_at_next_turn(&self, channel: &ChannelName) {
        if self.take_turns(channel)
            && let Some(wait) = self.turns(channel, |turns| turns.next_turn(Instant::now()))
        {
            self.look_in(channel, wait);
        }
    }

    pub(super) fn look_in(&self, channel: &ChannelName, wait: Duration) {
        let at = Instant::now() + wait;
        self.known(channel, |known| known.look_at = Some(known.look_at.map_or(at, |sooner| sooner.min(at))));
    }

    /// How long until another claim is worthwhile.
    pub(super) fn next_look(&self, channel: &ChannelName) -> Option<Duration> {
        Some(self.known(channel, |known| known.look_at)?.saturating_duration_since(Instant::now()))
    }

    /// Notes that a claim begins, which will decide when to look again.
    pub(super) fn looking(&self, channel: &ChannelName) {
        self.known(channel, |known| known.look_at = None);
    }
}
