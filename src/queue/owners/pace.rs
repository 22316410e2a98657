//! Decides how much an owner's lane may send now, and when to look at it again. This uses no clock and no SQL: times
//! are seconds before the database's now.

use std::num::NonZeroU32;
use std::time::Duration;

use crate::queue::owners::failing::BETWEEN_PROBES;

/// Attempts that a lane may begin at once after a pause. The total doubles with each second that follows.
const FIRST_SECOND: f64 = 10.0;
/// After this many seconds, the pause limits a lane no longer. `is_paced` in sql.rs has the same number.
const RISES_FOR: f64 = 20.0;
/// The time from the start of an automatic hold to its first probe. It doubles after each probe that fails.
pub(super) const FIRST_PROBE: Duration = Duration::from_secs(60);
const LONGEST_PROBE: Duration = Duration::from_secs(3600);

/// A lane whose turn has come, as a claim finds it.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Lane {
    /// The owner has a hold that is probed.
    pub(super) is_probed: bool,
    /// The owner is paused because its receiver fails every attempt.
    pub(super) is_failing: bool,
    pub(super) stands: bool,
    /// Seconds since it started again after a pause; `None` if there was no pause, or long ago.
    pub(super) resumed: Option<f64>,
    /// Attempts begun since then.
    pub(super) begun: u32,
    pub(super) tokens: f64,
    /// Seconds since its tokens were counted.
    pub(super) counted: f64,
    pub(super) probes: u32,
}

/// The most that a claim may take from a lane, and the state to write down for it.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Turn {
    pub(super) most: u32,
    /// How long until the next look if the lane gives nothing, or no more.
    pub(super) wait: Duration,
    pub(super) stands: bool,
    pub(super) resumes: bool,
    pub(super) begun: u32,
    pub(super) tokens: f64,
    pub(super) probes: u32,
}

impl Lane {
    pub(super) fn turn(&self, per_second: Option<NonZeroU32>) -> Turn {
        if self.is_probed {
            let wait = FIRST_PROBE.saturating_mul(2 << self.probes.min(6)).min(LONGEST_PROBE);
            let probes = self.probes.saturating_add(1).min(100);
            return Turn { most: 1, wait, stands: true, resumes: false, begun: 0, tokens: self.tokens, probes };
        }
        if self.is_failing {
            let (wait, tokens) = (BETWEEN_PROBES, self.tokens);
            return Turn { most: 1, wait, stands: true, resumes: false, begun: 0, tokens, probes: 0 };
        }
        let (resumed, begun) = if self.stands { (Some(0.0), 0) } else { (self.resumed, self.begun) };
        let rising = resumed.filter(|since| *since < RISES_FOR).map(|since| risen(since) - f64::from(begun));
        let bucket = per_second.map(|rate| (Bucket { tokens: self.tokens, rate }).after(self.counted));
        let allowed = rising.unwrap_or(f64::MAX).min(bucket.unwrap_or(f64::MAX));
        let most = if allowed < 1.0 { 0 } else { allowed.min(f64::from(u32::MAX)) as u32 };
        let wait = if most > 0 {
            Duration::ZERO
        } else {
            let next = resumed.filter(|_| rising.is_some_and(|left| left < 1.0)).map(|since| until(since, begun));
            let refilled = per_second.zip(bucket).map(|(rate, tokens)| (1.0 - tokens) / f64::from(rate.get()));
            Duration::from_secs_f64(next.unwrap_or(0.0).max(refilled.unwrap_or(0.0)).clamp(0.001, RISES_FOR))
        };
        let tokens = bucket.unwrap_or(self.tokens);
        Turn { most, wait, stands: false, resumes: self.stands, begun, tokens, probes: 0 }
    }
}

/// The total of attempts that may have begun `since` seconds after a pause.
fn risen(since: f64) -> f64 {
    FIRST_SECOND * since.exp2()
}

/// Seconds until one more attempt may begin.
fn until(since: f64, begun: u32) -> f64 {
    ((f64::from(begun) + 1.0) / FIRST_SECOND).log2() - since
}

/// The tokens that a rate allows: a tenth of a second's worth at once, and at least one.
pub(super) struct Bucket {
    pub(super) tokens: f64,
    pub(super) rate: NonZeroU32,
}

impl Bucket {
    pub(super) fn after(&self, seconds: f64) -> f64 {
        let rate = f64::from(self.rate.get());
        (self.tokens + seconds.max(0.0) * rate).min((rate / 10.0).max(1.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lane() -> Lane {
        Lane {
            is_probed: false,
            is_failing: false,
            stands: false,
            resumed: None,
            begun: 0,
            tokens: 1.0,
            counted: 0.0,
            probes: 0,
        }
    }

    #[test]
    fn a_lane_that_was_never_stopped_is_not_held_back() {
        assert_eq!(lane().turn(None).most, u32::MAX);
    }

    /// Simulates a lane that always has work and is looked at whenever it asks to be.
    fn begun_in_each_second(mut lane: Lane, rate: Option<NonZeroU32>, seconds: usize) -> Vec<u32> {
        let (mut now, mut begun) = (0.0, vec![0; seconds]);
        while now < seconds as f64 {
            let turn = lane.turn(rate);
            let taken = turn.most.min(100);
            begun[now as usize] += taken;
            let wait = turn.wait.as_secs_f64().max(0.001);
            let resumed = if turn.resumes { Some(0.0) } else { lane.resumed };
            lane = Lane {
                stands: turn.stands,
                resumed: resumed.map(|since| since + wait),
                begun: turn.begun + taken,
                tokens: turn.tokens - f64::from(taken),
                counted: wait,
                ..lane
            };
            now += wait;
        }
        begun
    }

    #[test]
    fn a_lane_that_stood_still_starts_again_slowly_and_doubles() {
        let begun = begun_in_each_second(Lane { stands: true, ..lane() }, None, 6);
        for (second, begun) in begun.iter().enumerate().skip(1) {
            let most = 10 * (1 << second);
            assert!((most / 2 - 2..=most + 2).contains(begun), "second {second}: {begun} of at most {most}");
        }
    }

    #[test]
    fn a_rate_is_kept_from_second_to_second() {
        for rate in [1, 7, 50, 2000] {
            let begun = begun_in_each_second(lane(), NonZeroU32::new(rate), 5);
            let most = rate + (rate / 10).max(1);
            assert!(begun[1..].iter().all(|begun| (rate * 9 / 10..=most).contains(begun)), "{rate}: {begun:?}");
        }
    }

    #[test]
    fn an_owner_that_holds_itself_is_tried_half_as_often_each_time_and_once_an_hour_at_last() {
        let mut lane = Lane { is_probed: true, ..lane() };
        let mut waits = Vec::new();
        for _ in 0..7 {
            let turn = lane.turn(None);
            assert_eq!(turn.most, 1);
            waits.push(turn.wait.as_secs());
            lane.probes = turn.probes;
        }
        assert_eq!(waits, [120, 240, 480, 960, 1920, 3600, 3600]);
    }
}
