//! Learns from a relay's replies when the next message may begin. It reads no clock.
//!
//! When the relay reports a limit, bulk mail stops, and single messages probe the relay at growing intervals. Urgent mail stops too
//! if the relay named the limit before it knew the recipient.
//!
//! If the relay later accepts a message that it had refused, the limit is a rate. Mail then resumes just below the rate at which
//! the relay has lately accepted messages. The pacer raises that rate, slowly at first, as in TCP CUBIC (RFC 9438), so each replica
//! finds its share without knowing of the others. The pacer forgets the rate when no mail has to wait for it.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

use crate::channels::mail::smtp::judge::{Refused, Step};
use crate::channels::mail::smtp::limit::Limit;

/// The most accepted messages that a rate is measured by.
const REMEMBERED: usize = 4096;
/// The fewest, for a slow relay.
const MEASURED_BY: usize = 16;
/// A rate is measured over this many times the length of the stop, so that it also fits a limit for each minute.
const STOPS_IN_SPAN: u32 = 8;
const SPAN: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(120));
/// Messages a second.
const SLOWEST: f64 = 0.1;
/// The part of the measured rate that is left unused at first.
const MARGIN: f64 = 0.05;
/// The margin lasts for so many messages, within one or two spans, so that refusals are rare at a slow relay too.
const WITHIN_MARGIN: f64 = 20.0;
/// Urgent mail keeps to a rate for this long after its proof. It outgrows the rate sooner, so a real one is proved again.
const BINDS_URGENT_FOR: Duration = Duration::from_secs(4);
/// In seconds.
const URGENT_SPAN: f64 = 0.75;
/// The refused message has the relay to itself for this long, if a rate is known.
const AFTER_A_REFUSAL: Duration = Duration::from_millis(300);
const UNNEEDED_AFTER: Duration = Duration::from_secs(2);
const FORGOTTEN_AFTER: Duration = Duration::from_secs(600);
/// A message that begins this late does not delay the next one. Timers and claims are not exact.
const SLACK: Duration = Duration::from_millis(20);

#[derive(Default)]
pub(super) struct Pacer {
    accepted: VecDeque<Instant>,
    stop: Option<Stop>,
    /// The start of the last stop that may have been a rate.
    unproved: Option<Instant>,
    rate: Option<Rate>,
}

#[derive(Clone, Copy)]
pub(super) struct Stop {
    pub(super) why: Refused,
    since: Instant,
    refused_at: Instant,
    /// The last refusal or probe of mail that the stop binds.
    tried_at: Instant,
}

struct Rate {
    per_second: f64,
    measured_at: Instant,
    /// Mail has waited for this rate, or for those before it, since then.
    since: Instant,
    needed_at: Instant,
    span: Duration,
    accepted_since: f64,
    next: Instant,
}

impl Stop {
    fn binds(&self, is_urgent: bool) -> bool {
        self.why.is_limit_for_all() || !is_urgent
    }

    /// The time of the next probe.
    pub(super) fn until(&self, is_urgent: bool) -> Instant {
        let lasted = self.refused_at - self.since;
        let (pause, shortest, longest) = match (self.why.limit(), is_urgent) {
            (_, true) => (lasted / 4, 150, 2_000),
            (Some(Limit::Quota), false) if self.why.is_limit_for_all() => (lasted, 300, 300_000),
            (_, false) => (lasted / 2, 300, 8_000),
        };
        self.tried_at + pause.clamp(Duration::from_millis(shortest), Duration::from_millis(longest))
    }
}

impl Pacer {
    pub(super) fn stop(&self, is_urgent: bool) -> Option<Stop> {
        self.stop.filter(|stop| stop.binds(is_urgent))
    }

    /// The time of the next message, if the relay has shown a rate.
    pub(super) fn next(&self, is_urgent: bool, now: Instant) -> Option<Instant> {
        let rate = self.rate.as_ref().filter(|rate| now - rate.needed_at < UNNEEDED_AFTER)?;
        Some(if is_urgent { rate.next.min(rate.measured_at + BINDS_URGENT_FOR) } else { rate.next })
    }

    /// Notes that mail waits for its turn.
    pub(super) fn is_needed(&mut self, now: Instant) {
        self.rate.take_if(|rate| now - rate.needed_at >= UNNEEDED_AFTER);
        self.rate.iter_mut().for_each(|rate| rate.needed_at = now);
    }

    pub(super) fn begin(&mut self, is_urgent: bool, now: Instant) {
        self.stop.iter_mut().filter(|stop| stop.binds(is_urgent)).for_each(|stop| stop.tried_at = now);
        let Some(rate) = &mut self.rate else { return };
        let age = (now - rate.measured_at).as_secs_f64();
        let spans = age / rate.span.as_secs_f64();
        let progress =
            if is_urgent { age / URGENT_SPAN } else { (rate.accepted_since / WITHIN_MARGIN).clamp(spans / 2.0, spans) };
        let interval = Duration::from_secs_f64(1.0 / (rate.per_second * (1.0 - MARGIN + MARGIN * progress.powi(3))));
        // New mail goes ahead of its time, and other mail makes up for that.
        rate.next = ((rate.next + SLACK).clamp(now, now + rate.span) + interval) - SLACK;
    }

    pub(super) fn refused(&mut self, why: Refused, is_urgent: bool, now: Instant) {
        let limit = |why: Refused| why.limit().unwrap_or(Limit::Rate);
        let lasting = self.stop.filter(|stop| limit(stop.why) == limit(why) && now - stop.refused_at < FORGOTTEN_AFTER);
        let since = lasting.map_or(now, |stop| stop.since);
        let tried_at = lasting.filter(|_| is_urgent && !why.is_limit_for_all()).map_or(now, |stop| stop.tried_at);
        self.stop = Some(Stop { why, since, refused_at: now, tried_at });
        self.rate.iter_mut().for_each(|rate| rate.next = rate.next.max(now + AFTER_A_REFUSAL));
        self.unproved = (limit(why) == Limit::Rate).then_some(since);
    }

    /// Notes a refusal at `step`. A message that got past the limit ends the stop, and one that never reached it was no probe.
    pub(super) fn reached(&mut self, step: Step, began: Instant) {
        self.stop.take_if(|stop| step > stop.why.step && began > stop.since);
        self.stop
            .iter_mut()
            .filter(|stop| step < stop.why.step)
            .for_each(|stop| stop.tried_at = stop.refused_at.min(stop.tried_at));
    }

    /// Notes that a message met no limit. If it `began` before the relay was stopped, that says nothing about the stop.
    pub(super) fn accepted(&mut self, began: Instant, was_refused: bool, now: Instant) {
        let was_of_all = self.stop.take_if(|stop| began > stop.since).is_some_and(|stop| stop.why.is_limit_for_all());
        if let Some(since) = self.unproved.take_if(|since| began > *since && (was_refused || was_of_all)) {
            self.measure(((began - since) * STOPS_IN_SPAN).clamp(SPAN.0, SPAN.1), now);
        }
        if self.accepted.len() == REMEMBERED {
            self.accepted.pop_front();
        }
        self.accepted.push_back(now);
        self.rate.iter_mut().for_each(|rate| rate.accepted_since += 1.0);
    }

    fn measure(&mut self, span: Duration, now: Instant) {
        let older_than = |age: Duration| self.accepted.partition_point(|at| now - *at > age);
        // Unless mail has waited all that time, the messages may only show how little there was to send.
        let since = self.next(false, now).and(self.rate.as_ref()).map_or(now, |rate| rate.since);
        let is_confirmed = now - since >= span;
        let at_least = if is_confirmed { MEASURED_BY } else { 0 };
        let older = self.accepted.len().saturating_sub(at_least).clamp(older_than(SPAN.1), older_than(span));
        let Some(first) = self.accepted.get(older) else { return };
        let per_second = ((self.accepted.len() - older) as f64 / (now - *first).max(SLACK).as_secs_f64()).max(SLOWEST);
        let span = if is_confirmed { span } else { SPAN.0 };
        self.rate =
            Some(Rate { per_second, measured_at: now, since, needed_at: now, span, accepted_since: 0.0, next: now });
    }
}
