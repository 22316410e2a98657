//! Learns from a relay's replies when the next message may begin. It reads no clock.
//!
//! A limit stops the relay: single messages probe it, ever more rarely, and urgent ones sooner than others. Once one is
//! accepted, mail goes on just below the rate that the relay has lately accepted. The rate then grows, slowly at first,
//! as in TCP CUBIC (RFC 9438). So replicas find their shares without knowing of each other.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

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
const FORGOTTEN_AFTER: Duration = Duration::from_secs(600);
/// A message that begins this late does not delay the next one. Timers and claims are not exact.
const SLACK: Duration = Duration::from_millis(20);

#[derive(Default)]
pub(super) struct Pacer {
    accepted: VecDeque<Instant>,
    stop: Option<Stop>,
    rate: Option<Rate>,
}

#[derive(Clone, Copy)]
struct Stop {
    limit: Limit,
    since: Instant,
    refused_at: Instant,
    /// The last refusal or probe.
    tried_at: Instant,
}

struct Rate {
    per_second: f64,
    measured_at: Instant,
    span: Duration,
    accepted_since: f64,
    is_confirmed: bool,
    next: Instant,
}

impl Stop {
    fn pause(&self, is_urgent: bool) -> Duration {
        let lasted = self.refused_at - self.since;
        let (pause, shortest, longest) = match (self.limit, is_urgent) {
            (Limit::Quota, true) => (lasted / 2, 2_000, 30_000),
            (Limit::Quota, false) => (lasted, 10_000, 300_000),
            (_, true) => (lasted / 4, 150, 2_000),
            (_, false) => (lasted / 2, 300, 8_000),
        };
        pause.clamp(Duration::from_millis(shortest), Duration::from_millis(longest))
    }
}

impl Rate {
    fn interval(&self, now: Instant) -> Duration {
        let spans = (now - self.measured_at).div_duration_f64(self.span);
        // A rate that was measured while there was little to send would take minutes to reach that many messages.
        let progress = (self.accepted_since / WITHIN_MARGIN).clamp(spans / 2.0, spans);
        Duration::from_secs_f64(1.0 / (self.per_second * (1.0 - MARGIN + MARGIN * progress.powi(3))))
    }
}

impl Pacer {
    /// The limit that has stopped the relay, and the time of the next probe.
    pub(super) fn stopped(&self, is_urgent: bool) -> Option<(Limit, Instant)> {
        self.stop.map(|stop| (stop.limit, stop.tried_at + stop.pause(is_urgent)))
    }

    /// The time of the next message, if the relay has shown a rate.
    pub(super) fn next(&self) -> Option<Instant> {
        self.rate.as_ref().map(|rate| rate.next)
    }

    /// Whether the relay has named a limit again. After only one, the rate may just show how little there was to send.
    pub(super) fn is_confirmed(&self) -> bool {
        self.rate.as_ref().is_some_and(|rate| rate.is_confirmed)
    }

    pub(super) fn begin(&mut self, now: Instant) {
        if let Some(stop) = &mut self.stop {
            stop.tried_at = now;
        }
        self.rate.take_if(|rate| now - rate.measured_at > FORGOTTEN_AFTER);
        if let Some(rate) = &mut self.rate {
            // Urgent mail goes ahead of its time, and other mail makes up for that.
            let interval = rate.interval(now);
            rate.next = ((rate.next + SLACK).clamp(now, now + rate.span) + interval) - SLACK;
        }
    }

    pub(super) fn refused(&mut self, limit: Limit, now: Instant) {
        let lasting = self.stop.filter(|stop| stop.limit == limit && now - stop.refused_at < FORGOTTEN_AFTER);
        let since = lasting.map_or(now, |stop| stop.since);
        self.stop = Some(Stop { limit, since, refused_at: now, tried_at: now });
    }

    /// Notes that a message met no limit. If it `began` before the relay was stopped, that says nothing about the stop.
    pub(super) fn accepted(&mut self, began: Instant, now: Instant) {
        if let Some(stop) = self.stop.take_if(|stop| began > stop.since)
            && stop.limit == Limit::Rate
        {
            self.measure(((began - stop.since) * STOPS_IN_SPAN).clamp(SPAN.0, SPAN.1), now);
        }
        if self.accepted.len() == REMEMBERED {
            self.accepted.pop_front();
        }
        self.accepted.push_back(now);
        if let Some(rate) = &mut self.rate {
            rate.accepted_since += 1.0;
        }
    }

    fn measure(&mut self, span: Duration, now: Instant) {
        let older_than = |age: Duration| self.accepted.partition_point(|at| now - *at > age);
        let is_confirmed = self.rate.is_some();
        // Before the first limit, earlier messages only show how little there was to send.
        let at_least = if is_confirmed { MEASURED_BY } else { 0 };
        let older = self.accepted.len().saturating_sub(at_least).clamp(older_than(SPAN.1), older_than(span));
        let Some(first) = self.accepted.get(older) else { return };
        let per_second = ((self.accepted.len() - older) as f64 / (now - *first).max(SLACK).as_secs_f64()).max(SLOWEST);
        self.rate = Some(Rate { per_second, measured_at: now, span, accepted_since: 0.0, is_confirmed, next: now });
    }
}
