//! Learns from a receiver's answers when to send less to that receiver.
//!
//! After many failures in a row, the owner is paused and gets one *probe* a second: an attempt that tests the receiver. If the
//! failures may be the fault of the individual messages, only the owner's retries are paused. Each process counts failures in
//! memory, so a healthy receiver costs no statement. The pause is stored in the owner's lane, so it applies to all replicas. The
//! pause lasts until the receiver accepts a message or refuses one for good, or until an operator makes the owner's deliveries due.
//!
//! Each answer comes from one destination, and an owner may also have deliveries to another, such as a corrected URL. In that case
//! a destination that is down counts as *dead*. A dead destination gets one probe at a time, and its failures do not count against
//! the owner.

use std::sync::Arc;
use std::time::{Duration, Instant};

use postrider_actors::Verdict;

use super::lane::{Allowance, BETWEEN_PROBES, Lane, LaneState};
use super::positions::Lap;
use super::statement::{Choice, Chosen, Position};
use super::window::{Began, Condition, Window};
use crate::model::answer::Answer;

/// So many attempts in a row must fail. `postrider.lane_state` has the same number.
pub(in crate::queue) const FAILURES: u32 = 32;
/// They must fail within this time. A pause would save nothing if they are slower.
const WITHIN: Duration = Duration::from_secs(30);
/// A receiver that has dealt with a message within this time is not paused.
const TRUSTED_FOR: Duration = Duration::from_secs(10);
/// A destination is down after so many failures in a row that any message would have met.
const UNTIL_DOWN: u32 = 3;
/// An owner has one dead destination at most. Another may take its place if it has had no attempt for this long.
const UNUSED_AFTER: Duration = Duration::from_secs(60);
/// How long the window of a receiver is kept after its last attempt. A failure must outlast the longest usual backoff.
const KEPT_FOR: Duration = Duration::from_secs(300);
const FAILURES_KEPT_FOR: Duration = Duration::from_secs(2 * 3600);

/// One answer cannot make an owner wait for longer than this.
pub(in crate::queue) const LONGEST_WAIT: Duration = Duration::from_secs(3600);

/// A change of a receiver that its lane must learn.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::queue) enum Change {
    PauseAll,
    PauseRetries,
    Recover,
}

/// The answers of one owner's receiver in one recording.
#[derive(Debug, Clone, Copy, Default)]
pub(in crate::queue) struct Heard {
    /// The longest Retry-After.
    pub(in crate::queue) asked: Option<Duration>,
    /// The failures in a row at the end.
    pub(in crate::queue) failures: u32,
    /// It dealt with a message before those failures.
    pub(in crate::queue) has_answered: bool,
    pub(in crate::queue) change: Option<Change>,
}

impl Heard {
    pub(super) fn add(&mut self, answer: Answer, asked: Option<Duration>, change: Option<Change>) {
        (self.asked, self.change) = (self.asked.max(asked), change.or(self.change));
        if answer.is_final() {
            (self.failures, self.has_answered) = (0, true);
        } else if answer != Answer::NotAsked {
            self.failures = self.failures.saturating_add(1);
        }
    }
}

/// The latest attempts of one receiver in this process.
#[derive(Debug, Default)]
struct Streak {
    /// The failures in a row, those at their end that were about all messages, and the time of the first.
    failures: Option<(u32, u32, Instant)>,
    answered_at: Option<Instant>,
    /// The pause that its lane may have.
    pause: Option<Change>,
    /// The last claim that asked its lane found all deliveries paused.
    is_down: bool,
}

impl Streak {
    /// If the lane is not told, or refuses the pause during a slow start, a later answer says the same again.
    fn add(&mut self, answer: Answer, now: Instant) -> Option<Change> {
        if answer.is_final() {
            (self.failures, self.answered_at, self.is_down) = (None, Some(now), false);
            return self.pause.take().map(|_| Change::Recover);
        }
        if answer != Answer::Declined && !answer.is_about_all() {
            return None;
        }
        let is_trusted = self.answered_at.is_some_and(|at| now <= at + TRUSTED_FOR);
        if is_trusted
            && answer == Answer::Declined
            && self.pause.take_if(|pause| *pause == Change::PauseRetries).is_some()
        {
            // The lane was locked when the receiver recovered.
            return Some(Change::Recover);
        }
        let (all, down, since) = self.failures.filter(|(.., since)| now <= *since + WITHIN).unwrap_or((0, 0, now));
        let (all, down) = (all + 1, if answer.is_about_all() { down + 1 } else { 0 });
        self.failures = Some((all, down, since));
        let is_back = answer == Answer::Declined && std::mem::take(&mut self.is_down);
        if !is_back && (all < FAILURES || is_trusted) {
            return None;
        }
        (self.failures, self.pause) =
            (None, Some(if down >= FAILURES { Change::PauseAll } else { Change::PauseRetries }));
        self.pause
    }
}

/// The knowledge that this process has of one owner's receiver.
#[derive(Debug, Default)]
pub(super) struct Receiver {
    pub(super) window: Window,
    streak: Streak,
    /// The last destination that was down, and how often in a row.
    doubted: Option<(Arc<str>, u32)>,
    /// When a claim last looked for deliveries to another one, and how far back in the line it came.
    pub(super) compared: Option<(Instant, Position)>,
    dead: Option<Dead>,
    pub(super) lap: Lap,
    /// The owner's last turn went to a probe.
    was_probed: bool,
}

#[derive(Debug)]
struct Dead {
    destination: Arc<str>,
    tried_at: Instant,
    probe_at: Instant,
    /// The end of the wait after its last real answer.
    rests_until: Instant,
    under_way: u32,
}

impl Receiver {
    pub(super) fn has_dead_destination(&self) -> bool {
        self.dead.is_some()
    }

    /// Whether only some of its deliveries may go, so that they leave the order of its line.
    pub(super) fn is_spared(&self) -> bool {
        self.streak.pause.is_some() || self.dead.is_some()
    }

    pub(super) fn kept_for(&self) -> Duration {
        if self.window.condition == Condition::Well && self.dead.is_none() { KEPT_FOR } else { FAILURES_KEPT_FOR }
    }

    fn dead(&mut self, destination: &str) -> Option<&mut Dead> {
        self.dead.as_mut().filter(|dead| *dead.destination == *destination)
    }

    /// `under_way` includes the attempt that begins.
    pub(super) fn begin(&mut self, destination: &str, under_way: u32) -> Began {
        let mut began = self.window.begin(under_way);
        if let Some(dead) = self.dead(destination) {
            (began.condition, began.is_probe, dead.under_way) = (Condition::Silent, true, dead.under_way + 1);
        }
        began
    }

    /// Returns the change that an answer makes to the owner's pause, if any. `None` if it came from a dead destination.
    pub(super) fn hear(&mut self, destination: &str, answer: Answer, now: Instant) -> Option<Option<Change>> {
        self.dead.take_if(|dead| dead.tried_at + FAILURES_KEPT_FOR < now);
        if answer.is_about_all() {
            if self.dead(destination).is_some() {
                return None;
            }
            let same = self.doubted.take().filter(|(doubted, _)| **doubted == *destination);
            self.doubted = Some(same.map_or_else(|| (destination.into(), 1), |(doubted, times)| (doubted, times + 1)));
        } else if answer != Answer::NotAsked {
            self.dead.take_if(|dead| *dead.destination == *destination);
            self.doubted.take_if(|(doubted, _)| **doubted == *destination);
        }
        let change = self.streak.add(answer, now);
        if change == Some(Change::Recover) {
            self.window.recover();
        }
        Some(change)
    }

    /// Ends an attempt, with its verdict and duration if it has any.
    pub(super) fn end(
        &mut self,
        destination: &str,
        began: Began,
        end: Option<(Verdict, Duration)>,
        largest: u32,
        now: Instant,
    ) {
        if let Some(dead) = self.dead(destination) {
            // An expired delivery has tested nothing, so the next probe need not wait for it.
            if let Some((verdict, _)) = end.filter(|(verdict, _)| Answer::of(verdict) != Answer::NotAsked) {
                let asked = if let Verdict::Retry { owner_waits, .. } = verdict { owner_waits } else { None };
                dead.rests_until = now + asked.unwrap_or_default().clamp(BETWEEN_PROBES, LONGEST_WAIT);
            }
            (dead.tried_at, dead.probe_at) = (now, dead.rests_until);
            dead.under_way = dead.under_way.saturating_sub(began.is_probe.into());
        } else if let Some((verdict, took)) = end {
            self.window.end(began, &verdict, took, largest);
        }
    }

    /// The destination that is down, if it could count as dead.
    pub(super) fn down(&self, now: Instant) -> Option<&Arc<str>> {
        let has_room = self.dead.as_ref().is_none_or(|dead| dead.probe_at.max(dead.tried_at + UNUSED_AFTER) < now);
        self.doubted.as_ref().filter(|(_, times)| *times >= UNTIL_DOWN && has_room).map(|(destination, _)| destination)
    }

    /// Starts afresh without the destination that is down, unless that has answered meanwhile.
    pub(super) fn set_aside(&mut self, now: Instant) {
        if let Some(destination) = self.down(now).cloned() {
            self.dead = Some(Dead {
                destination,
                tried_at: now,
                probe_at: now + BETWEEN_PROBES,
                rests_until: now,
                under_way: 0,
            });
            (self.doubted, self.streak.failures) = (None, None);
            self.window.start_afresh();
        }
    }

    /// Notes the pause that its lane has, perhaps from another replica.
    pub(super) fn note_lane(&mut self, lane: &Lane) {
        self.streak.is_down = lane.state == LaneState::Paused;
        let retries = lane.until_retry.map(|_| Change::PauseRetries);
        self.streak.pause = self.streak.is_down.then_some(Change::PauseAll).or(retries).or(self.streak.pause);
    }

    /// If only some of its deliveries may go, either allows a probe or asks for those, `room` at most. Probes take every second
    /// turn at most, so that a low rate leaves some to the others. `may_hang`: silent receivers have a slot free.
    pub(super) fn choice(
        &mut self,
        owner: &Arc<str>,
        allowance: &mut Allowance,
        room: u32,
        may_hang: bool,
        now: Instant,
    ) -> Option<Choice> {
        let until_dead = self
            .dead
            .as_ref()
            .map(|dead| if may_hang && dead.under_way == 0 { dead.probe_at - now } else { BETWEEN_PROBES });
        // The probes would go to the dead destination, and say nothing about the other. So its retries go as usual.
        allowance.until_retry.take_if(|_| until_dead.is_some());
        allowance.wait = until_dead.or(allowance.until_retry)?;
        allowance.dead = self.dead.as_ref().map(|dead| Arc::clone(&dead.destination));
        if allowance.wait.is_zero() && !std::mem::take(&mut self.was_probed) {
            self.probe(allowance, now);
            return None;
        }
        let (from, most, retries_wait) =
            (self.lap.step(now), allowance.most.min(room), allowance.until_retry.is_some());
        Some(Choice { owner: Arc::clone(owner), from, most, retries_wait, dead: allowance.dead.clone() })
    }

    /// Narrows an allowance to the deliveries that may go. If there are none, it allows a probe when that is due.
    pub(super) fn chosen(&mut self, chosen: Chosen, allowance: &mut Allowance, now: Instant) {
        self.lap.stepped(&chosen, now);
        if chosen.ids.is_empty() && allowance.wait.is_zero() {
            return self.probe(allowance, now);
        }
        allowance.wait = if chosen.last_read.is_some() { Duration::ZERO } else { allowance.wait };
        (allowance.most, allowance.chosen) = (u32::try_from(chosen.ids.len()).unwrap_or(u32::MAX), chosen.ids);
    }

    fn probe(&mut self, allowance: &mut Allowance, now: Instant) {
        (allowance.most, allowance.probe_from, self.was_probed) = (1, allowance.probe_from.or(Some(None)), true);
        self.dead.iter_mut().for_each(|dead| dead.probe_at = now + BETWEEN_PROBES);
    }
}

#[cfg(test)]
mod tests {
    use postrider_actors::{Outcome, Reason};

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// The attempt that begins a pause, among 100 with this answer, one in each `step`.
    fn paused_by(streak: &mut Streak, answer: Answer, from: Instant, step: Duration) -> Option<(u32, Change)> {
        (1..=100).find_map(|nth| Some((nth, streak.add(answer, from + step * nth)?)))
    }

    #[test]
    fn only_quick_failures_of_the_receiver_begin_a_pause() {
        let of_new = |reason, step| {
            paused_by(&mut Streak::default(), Answer::of_outcome(&Outcome::retry(reason)), Instant::now(), step)
        };
        assert_eq!(of_new(Reason::Connection, SECOND / 2), Some((FAILURES, Change::PauseAll)));
        assert_eq!(of_new(Reason::AuthenticationFailed, Duration::ZERO), Some((FAILURES, Change::PauseAll)));
        assert_eq!(of_new(Reason::Protocol, Duration::ZERO), Some((FAILURES, Change::PauseRetries)));
        assert_eq!(of_new(Reason::Connection, SECOND * 2), None);
        assert_eq!(of_new(Reason::SigningKey, Duration::ZERO), None);
        assert_eq!(of_new(Reason::SENDER_DIED, Duration::ZERO), None);
    }

    #[test]
    fn a_receiver_that_has_just_answered_is_not_paused() {
        let (streak, now) = (&mut Streak::default(), Instant::now());
        assert_eq!(streak.add(Answer::Accepted, now), None);
        assert_eq!(paused_by(streak, Answer::Overloaded, now, Duration::ZERO), None);
        assert_eq!(paused_by(streak, Answer::Overloaded, now + TRUSTED_FOR, SECOND), Some((1, Change::PauseAll)));
        assert_eq!(streak.add(Answer::NotAsked, now), None);
        streak.is_down = true;
        assert_eq!(streak.add(Answer::Declined, now), Some(Change::PauseRetries));
        assert_eq!(streak.add(Answer::Accepted, now), Some(Change::Recover));
        streak.pause = Some(Change::PauseRetries); // as a claim finds it, if the lane was not told
        assert_eq!(streak.add(Answer::Declined, now), Some(Change::Recover));
    }

    #[test]
    fn a_fault_of_our_own_neither_counts_towards_a_hold_nor_ends_one() {
        let (mut heard, key) = (Heard::default(), Reason::declared(&crate::model::answer::WEBHOOK_KEY));
        let retries = [Reason::Timeout, Reason::SENDER_DIED, Reason::Secret, key].map(Outcome::retry);
        for outcome in retries.iter().chain([&Outcome::failed(Reason::Expired)]) {
            heard.add(Answer::of_outcome(outcome), None, None);
        }
        assert_eq!((heard.failures, heard.has_answered), (1, false));
    }
}
