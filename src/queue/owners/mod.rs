//! Lanes: each is a waiting line for one owner's deliveries. With a lane, an owner can be held, paused, limited, and
//! served in turn with other owners.
//!
//! Most channels have no lanes, and their claims never come here. An owner gets a lane when it is held or when its
//! receiver asks for a pause. In a channel with limits for each owner, every owner with due deliveries gets one. A lane
//! ends when it is empty. A claim does two things with lanes. It moves due deliveries from the common index into them
//! ([`sort`]), a bounded number at a time, and it claims from them in turn ([`serve`]). Deliveries in a lane are in no
//! index that other claims walk. [`backlog`] keeps other owners from waiting while many deliveries are moved.
//!
//! Operators write only to `delivery_holds`, and claims only read that table, so no claim ever waits for an operator.

mod answers;
mod backlog;
mod budget;
pub(super) mod channel_holds;
pub(super) mod counts;
mod expire;
pub(super) mod holds;
mod pace;
mod restore;
mod scout;
mod serve;
mod sort;

use std::collections::HashMap;
use std::num::NonZeroUsize;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use chrono::{DateTime, Utc};
use postrider_actors::{ChannelName, ChannelPolicy, Lease};
use sqlx::PgConnection;
use uuid::Uuid;

use crate::limits::Limits;
use crate::queue::claim::suspects::Suspect;
pub(super) use crate::queue::owners::answers::{Heard, note_answers};
use crate::queue::owners::backlog::{Backlog, Shortcut};
pub(super) use crate::queue::owners::budget::take as take_budget;
pub(super) use crate::queue::owners::restore::mend;

/// The pause before the next look if the lanes gave nothing but there are more of them.
const RECHECK_DELAY: Duration = Duration::from_millis(50);

/// The pause before the next look if other sessions are serving all lanes. They need no longer than this.
const BUSY_RECHECK_DELAY: Duration = Duration::from_millis(10);

/// This process's knowledge about the lanes of each channel.
#[derive(Debug, Default)]
pub(super) struct OwnerLimits {
    channels: Vec<(ChannelPolicy, Limits)>,
    known: Mutex<HashMap<ChannelName, Known>>,
}

#[derive(Debug, Default)]
struct Known {
    in_use: bool,
    look_at: Option<Instant>,
    backlog: Backlog,
}

/// The result of a claim from the lanes of a channel.
pub(super) struct OwnersClaim {
    pub(super) leases: Vec<Lease>,
    /// If owners are served in turn: `at` and `more_from` as in [`Claimed`](super::claim::due::Claimed).
    pub(super) sorted_to: Option<(DateTime<Utc>, Option<DateTime<Utc>>)>,
    pub(super) releases: bool,
    /// The suspect that was taken; there is at most one.
    pub(super) suspect: Option<Suspect>,
    /// The server that made the claim; set only if commits must wait for a standby.
    pub(super) server: Option<DateTime<Utc>>,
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

    fn of(&self, channel: &ChannelName) -> Option<&(ChannelPolicy, Limits)> {
        self.channels.iter().find(|(policy, _)| policy.name == *channel)
    }

    fn known(&self) -> MutexGuard<'_, HashMap<ChannelName, Known>> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether claims must look into lanes. They must if an owner has one. With a rate for each owner they always must,
    /// because lanes count it.
    pub(super) fn in_use(&self, channel: &ChannelName) -> bool {
        self.limits(channel).owner_per_second.is_some() || self.known().get(channel).is_some_and(|known| known.in_use)
    }

    /// Notes whether a claim saw any lanes. If they are new, the next claim looks into them at once.
    pub(super) fn seen(&self, channel: &ChannelName, lanes: bool) {
        let mut known = self.known();
        let known = known.entry(channel.clone()).or_default();
        if lanes && !known.in_use {
            known.look_at = Some(Instant::now());
        }
        known.in_use = lanes;
    }

    /// Notes that an attempt ended, which may let its owner's next one begin.
    pub(super) fn attempts_ended(&self, channel: &ChannelName) {
        if self.in_use(channel) {
            self.look_in(channel, Duration::ZERO);
        }
    }

    pub(super) fn look_in(&self, channel: &ChannelName, wait: Duration) {
        let at = Instant::now() + wait;
        let mut known = self.known();
        let known = known.entry(channel.clone()).or_default();
        known.look_at = Some(known.look_at.map_or(at, |sooner| sooner.min(at)));
    }

    /// How long until another claim is worthwhile.
    pub(super) fn next_look(&self, channel: &ChannelName) -> Option<Duration> {
        let look_at = self.known().get(channel)?.look_at?;
        Some(look_at.saturating_duration_since(Instant::now()))
    }

    /// Notes that a claim begins, which will decide when to look again.
    pub(super) fn looking(&self, channel: &ChannelName) {
        if let Some(known) = self.known().get_mut(channel) {
            known.look_at = None;
        }
    }

    fn backlog<T>(&self, channel: &ChannelName, with: impl FnOnce(&mut Backlog) -> T) -> T {
        with(&mut self.known().entry(channel.clone()).or_default().backlog)
    }

    /// Whether this claim may serve owners without a lane first. A rate for each owner needs a lane for each.
    pub(super) fn take_shortcut(&self, channel: &ChannelName) -> Option<Shortcut> {
        self.backlog(channel, Backlog::take_shortcut).filter(|_| self.limits(channel).owner_per_second.is_none())
    }

    /// Notes that a claim took deliveries of owners without a lane.
    pub(super) fn others_claimed(&self, channel: &ChannelName) {
        if self.limits(channel).in_turn() {
            self.backlog(channel, Backlog::others_claimed);
        }
    }

    /// Deliveries in the middle of a backlog whose owners have no turn yet.
    async fn scout(&self, connection: &mut PgConnection, channel: &ChannelName) -> Result<Vec<Uuid>, sqlx::Error> {
        let Some(after) = self.backlog(channel, |backlog| backlog.scout_after()) else { return Ok(Vec::new()) };
        let began = Instant::now();
        let scouted = scout::scout(connection, channel, &after).await?;
        self.backlog(channel, |backlog| backlog.scouted(scouted.last_owner, began.elapsed()));
        Ok(scouted.deliveries)
    }

    /// Makes a pass, unless the last claim has left one to be served. Also returns whether this one is left in turn.
    async fn sort(
        &self,
        connection: &mut PgConnection,
        channel: &ChannelName,
        begin: Option<DateTime<Utc>>,
    ) -> Result<(sort::Sorted, bool), sqlx::Error> {
        let (unserved, pass) = self.backlog(channel, |backlog| (backlog.take_unserved(), backlog.pass()));
        // A search of everything needs a pass of its own.
        if let Some(sorted) = unserved.filter(|_| begin.is_some()) {
            return Ok((sorted, false));
        }
        let scouted = self.scout(&mut *connection, channel).await?;
        let sorted = sort::sort(connection, channel, begin, self.limits(channel).in_turn(), pass, &scouted).await?;
        Ok((sorted, unserved.is_none() && self.backlog(channel, |backlog| backlog.serves_later(sorted))))
    }

    /// Moves deliveries that are due from `begin` on into lanes, and claims from the lanes whose turn has come.
    pub(super) async fn claim(
        &self,
        connection: &mut PgConnection,
        channel: &ChannelName,
        slots: NonZeroUsize,
        lease: Duration,
        begin: Option<DateTime<Utc>>,
        last_suspect: Option<Suspect>,
    ) -> Result<OwnersClaim, sqlx::Error> {
        let limits = self.limits(channel);
        let (sorted, serves_later) = self.sort(&mut *connection, channel, begin).await?;
        self.seen(channel, sorted.lanes);
        let (mut leases, mut suspect, mut server) = (Vec::new(), None, None);
        if sorted.lanes && !serves_later {
            let max_age = self.of(channel).map(|(policy, _)| policy.max_age);
            let served = serve::serve(connection, channel, slots.get(), lease, &limits, max_age, last_suspect).await?;
            let next = served.next_turn.into_iter().chain(sorted.next_turn).min();
            if served.more {
                self.look_in(channel, if served.leases.is_empty() { RECHECK_DELAY } else { Duration::ZERO });
            } else if let Some(next) = next {
                self.look_in(channel, next);
            } else if served.locked && sorted.lane_is_due {
                self.look_in(channel, BUSY_RECHECK_DELAY);
            }
            (leases, suspect, server) = (served.leases, served.suspect, served.server);
            self.seen(channel, served.left || sorted.more || sorted.next_turn.is_some());
        }
        if sorted.more {
            self.look_in(channel, Duration::ZERO);
        }
        if limits.in_turn() && !serves_later {
            self.backlog(channel, |backlog| backlog.claimed(&sorted, leases.len(), slots.get()));
        }
        let sorted_to = limits.in_turn().then_some((sorted.at, sorted.more_from));
        Ok(OwnersClaim { leases, sorted_to, releases: sorted.releases, suspect, server })
    }
}
