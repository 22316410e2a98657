//! Decides how many attempts an owner's lane allows now, and when to ask the lane again. Times are relative to the
//! database's clock.
//!
//! A *lane* is a row that all replicas share. It has the state of an owner that is held, paused or has a rate limit.

use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use uuid::Uuid;

use super::positions::MAX_COOLDOWN;
use super::statement::QueuePosition;
use crate::model::limits::Limits;

/// Attempts that a lane may begin at once after a stop. The total doubles with each second that follows.
const SLOW_START_BURST: f64 = 10.0;
/// The time between two probes of a pause. `was_asked_to_wait` in sql.rs has the same number.
pub(in crate::queue) const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// The time from the start of an automatic hold to its first probe. It doubles after each probe that fails.
pub(in crate::queue) const FIRST_PROBE_DELAY: Duration = Duration::from_secs(60);
/// An owner waits no longer than this, for a Retry-After or for such a probe.
pub(super) const MAX_OWNER_WAIT: Duration = Duration::from_secs(3600);

/// The kind of an owner's hold, or else the result of `postrider.lane_state`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(in crate::queue) enum LaneState {
    Held,
    /// It is held until a probe succeeds.
    Probed,
    Paused,
    /// It was held or paused, or its receiver asked for a wait. A slow start follows.
    Stopped,
    Starting,
    #[default]
    Free,
}

/// A lane as a claim finds it.
#[derive(Debug, Clone, Default)]
pub(in crate::queue) struct Lane {
    pub(in crate::queue) owner: Arc<str>,
    pub(in crate::queue) state: LaneState,
    pub(in crate::queue) until_turn: Duration,
    /// Seconds since its slow start began, and the attempts since then.
    pub(in crate::queue) seconds_since_resume: f64,
    pub(in crate::queue) begun: u32,
    /// The attempts that its rate allowed so many seconds ago.
    pub(in crate::queue) tokens: f64,
    pub(in crate::queue) seconds_since_refill: f64,
    pub(in crate::queue) probes: u32,
    /// The owner's own rate, which replaces that of the channel's limits unless it `only_lowers`.
    pub(in crate::queue) per_second: Option<NonZeroU32>,
    pub(in crate::queue) only_lowers: bool,
    /// The owner's attempts in all replicas, if they are counted.
    pub(in crate::queue) in_flight: u32,
    /// Due test messages, which pass a hold.
    pub(in crate::queue) tests: Vec<Uuid>,
}

/// The values that a claim writes to a lane.
#[derive(Debug, Clone, Default, PartialEq)]
pub(in crate::queue) struct LaneUpdate {
    /// The time until its next turn.
    pub(in crate::queue) wait: Duration,
    pub(in crate::queue) is_stopped: bool,
    /// The slow start begins now.
    pub(in crate::queue) resumes: bool,
    pub(in crate::queue) begun: u32,
    pub(in crate::queue) tokens: f64,
    pub(in crate::queue) probes: u32,
}

/// The deliveries that one claim may take from a paced owner.
#[derive(Debug, Default)]
pub(super) struct LaneAllowance {
    pub(super) max_attempts: u32,
    /// If it allows none, the time until it may allow some.
    pub(super) wait: Duration,
    /// `Free` before the lane's turn.
    pub(super) state: LaneState,
    /// If a probe goes, its position.
    pub(super) probe_from: Option<QueuePosition>,
    /// Deliveries that need no turn: test messages, and expired ones.
    pub(super) exempt: Vec<Uuid>,
    /// `None` before the lane's turn.
    update: Option<LaneUpdate>,
    /// Each attempt changes the lane.
    is_limited: bool,
}

impl LaneAllowance {
    pub(super) fn none(wait: Duration) -> Self {
        Self { wait, ..Self::default() }
    }

    /// The lane's values after a claim that `claimed` so many. `None` if it stays as it is, and so keeps its turn.
    pub(super) fn update_after_claim(&self, claimed: u32) -> Option<LaneUpdate> {
        let update = self.update.clone()?;
        let has_changed = if claimed > 0 { self.is_limited } else { !update.is_stopped && !update.wait.is_zero() };
        let begun = update.begun.saturating_add(claimed);
        let tokens = (update.tokens - f64::from(claimed)).max(0.0);
        has_changed.then_some(LaneUpdate { begun, tokens, ..update })
    }
}

impl Lane {
    pub(super) fn allowance(self, limits: &Limits) -> LaneAllowance {
        let state = self.state;
        // A test takes the place of a probe.
        let is_held = state == LaneState::Held || !self.tests.is_empty();
        if is_held || !self.until_turn.is_zero() {
            let wait = if is_held { MAX_COOLDOWN } else { self.until_turn };
            return LaneAllowance { exempt: self.tests, ..LaneAllowance::none(wait) };
        }
        let rate = match (self.per_second, limits.owner_per_second) {
            (Some(own), Some(limit)) if self.only_lowers => Some(own.min(limit)),
            (own, limit) => own.or(limit),
        };
        let (max_attempts, update) = self.limit_and_update(rate.map(|rate| f64::from(rate.get())));
        let room =
            limits.owner_in_flight.map_or(u32::MAX, |max_attempts| max_attempts.get().saturating_sub(self.in_flight));
        let wait = if max_attempts == 0 { update.wait } else { MAX_COOLDOWN };
        let is_limited = max_attempts < u32::MAX;
        LaneAllowance {
            max_attempts: max_attempts.min(room),
            wait,
            state,
            update: Some(update),
            is_limited,
            ..LaneAllowance::default()
        }
    }

    /// Returns how many attempts may begin now, and the lane's new values, which do not count those attempts yet.
    fn limit_and_update(&self, rate: Option<f64>) -> (u32, LaneUpdate) {
        match self.state {
            LaneState::Held | LaneState::Probed => {
                let until_next_probe = FIRST_PROBE_DELAY.saturating_mul(2 << self.probes.min(6)).min(MAX_OWNER_WAIT);
                self.allow_one_probe(until_next_probe, self.probes.saturating_add(1).min(100))
            }
            LaneState::Paused => self.allow_one_probe(PROBE_INTERVAL, 0),
            LaneState::Stopped => self.allow_attempts(SlowStart { seconds: 0.0, begun: 0 }, rate),
            LaneState::Starting => {
                self.allow_attempts(SlowStart { seconds: self.seconds_since_resume, begun: self.begun }, rate)
            }
            LaneState::Free => self.allow_attempts(SlowStart { seconds: f64::INFINITY, begun: self.begun }, rate),
        }
    }

    fn allow_one_probe(&self, until_next_probe: Duration, probes: u32) -> (u32, LaneUpdate) {
        let stopped = LaneUpdate { is_stopped: true, tokens: self.tokens, ..LaneUpdate::default() };
        (1, LaneUpdate { wait: until_next_probe, probes, ..stopped })
    }

    /// Allows as many attempts as both the slow start and the rate do.
    fn allow_attempts(&self, slow_start: SlowStart, rate: Option<f64>) -> (u32, LaneUpdate) {
        let tokens = rate.map(|rate| self.refilled_tokens(rate));
        let max_attempts = slow_start.allowed_attempts().min(tokens.unwrap_or(f64::MAX)) as u32;

        let seconds_until_token = rate.zip(tokens).map_or(0.0, |(rate, tokens)| (1.0 - tokens) / rate);
        let seconds_until_attempt = slow_start.seconds_until_next().max(seconds_until_token).clamp(0.001, 20.0);
        let wait = if max_attempts > 0 { Duration::ZERO } else { Duration::from_secs_f64(seconds_until_attempt) };

        let resumes = self.state == LaneState::Stopped;
        let tokens = tokens.unwrap_or(self.tokens);
        (max_attempts, LaneUpdate { wait, resumes, begun: slow_start.begun, tokens, ..LaneUpdate::default() })
    }

    /// Each attempt takes one token. A lane saves up a tenth of a second's worth, and at least one.
    fn refilled_tokens(&self, rate: f64) -> f64 {
        let capacity = (rate / 10.0).max(1.0);
        (self.tokens + self.seconds_since_refill.max(0.0) * rate).min(capacity)
    }
}

/// The time since a lane resumed, and its attempts since then. The total that is allowed doubles each second.
#[derive(Clone, Copy)]
struct SlowStart {
    seconds: f64,
    begun: u32,
}

impl SlowStart {
    fn allowed_attempts(self) -> f64 {
        SLOW_START_BURST * self.seconds.exp2() - f64::from(self.begun)
    }

    /// Negative if the next attempt is allowed already.
    fn seconds_until_next(self) -> f64 {
        ((f64::from(self.begun) + 1.0) / SLOW_START_BURST).log2() - self.seconds
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lane(state: LaneState) -> Lane {
        Lane { state, tokens: 1.0, ..Lane::default() }
    }

    #[test]
    fn a_lane_that_was_never_stopped_is_not_held_back_and_not_written() {
        let allowance = lane(LaneState::Free).allowance(&Limits::default());
        assert_eq!((allowance.max_attempts, allowance.update_after_claim(7)), (u32::MAX, None));
    }

    /// Simulates a lane that always has work and is looked at whenever it asks to be.
    fn simulate_attempts_per_second(mut lane: Lane, rate: Option<f64>, seconds: usize) -> Vec<u32> {
        let (mut now, mut begun) = (0.0, vec![0; seconds]);
        while now < seconds as f64 {
            let (max_attempts, update) = lane.limit_and_update(rate);
            let (taken, wait) = (max_attempts.min(100), update.wait.as_secs_f64().max(0.001));
            begun[now as usize] += taken;
            lane = Lane {
                state: if update.resumes { LaneState::Starting } else { lane.state },
                seconds_since_resume: lane.seconds_since_resume + wait,
                begun: update.begun + taken,
                tokens: update.tokens - f64::from(taken),
                seconds_since_refill: wait,
                ..lane
            };
            now += wait;
        }
        begun
    }

    #[test]
    fn a_stopped_lane_restarts_slowly_and_doubles() {
        let begun = simulate_attempts_per_second(lane(LaneState::Stopped), None, 6);
        for (second, begun) in begun.iter().enumerate().skip(1) {
            let max_attempts = 10 * (1 << second);
            assert!(
                (max_attempts / 2 - 2..=max_attempts + 2).contains(begun),
                "second {second}: {begun} of at most {max_attempts}"
            );
        }
    }

    #[test]
    fn a_rate_is_kept_from_second_to_second() {
        for rate in [1, 7, 50, 2000] {
            let begun = simulate_attempts_per_second(lane(LaneState::Free), Some(f64::from(rate)), 5);
            let max_attempts = rate + (rate / 10).max(1);
            assert!(begun[1..].iter().all(|begun| (rate * 9 / 10..=max_attempts).contains(begun)), "{rate}: {begun:?}");
        }
    }

    #[test]
    fn the_probe_interval_of_an_automatic_hold_doubles_up_to_an_hour() {
        let mut lane = lane(LaneState::Probed);
        let waits = [(); 7].map(|()| {
            let (max_attempts, update) = lane.limit_and_update(None);
            lane.probes = update.probes;
            (max_attempts, update.wait.as_secs())
        });
        assert_eq!(waits, [120, 240, 480, 960, 1920, 3600, 3600].map(|wait| (1, wait)));
    }

    #[test]
    fn a_lane_keeps_its_probe_until_a_claim_takes_a_delivery() {
        let allowance = lane(LaneState::Probed).allowance(&Limits::default());
        assert_eq!(allowance.update_after_claim(0), None);
        assert_eq!(allowance.update_after_claim(1).map(|update| update.probes), Some(1));
    }
}
