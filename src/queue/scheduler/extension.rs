//! Extends a full window while its receiver responds as quickly as under little load.
//!
//! A window alone reacts only to timeouts and errors, which is too late for hundreds of attempts: a receiver with few
//! workers would queue them until they time out. A queue shows earlier in the latency, as in TCP Vegas. So each *round*
//! of responses is compared with a *baseline*, and the extension grows only while the two are alike.
//!
//! A round shows only the attempts that got a response. If a server keeps its workers for its first connections, those
//! stay quick while all others wait. So an extension does not grow while one of its attempts is slow.
//!
//! A receiver that collapses must work off the requests of all replicas, so they divide the largest size among them.

use std::time::{Duration, Instant};

use super::window::{DEFAULT_MAX_WINDOW_SIZE, INITIAL_WINDOW_SIZE, OVERLOAD_RETENTION};
use crate::model::receiver_signal::ReceiverSignal;

/// The most attempts of extended windows, in all replicas together. Each replica still has its plain window.
const MAX_EXTENDED_SIZE: u32 = 384;
/// An extended window holds no more payload than a plain one with the largest webhooks. The sizes are known only after
/// a claim, so one claim can exceed this.
const MAX_PAYLOAD_BYTES: usize = DEFAULT_MAX_WINDOW_SIZE as usize * (256 << 10);
/// The responses of a round under little load. Other rounds have as many as attempts were in flight.
const MIN_ROUND_RESPONSES: u32 = 32;
/// A round with no more attempts in flight shows the baseline. A new window cannot outgrow this in its first round.
const LITTLE_LOAD: u32 = INITIAL_WINDOW_SIZE as u32 + MIN_ROUND_RESPONSES;
/// A queue delays the quick responses too. Handshakes and stalls of this process delay only some of a round.
const MAX_QUARTILE_RISE: f64 = 1.25;
/// The mean shows a queue that only some kinds of messages enter. It needs more room, because it has all the jitter.
const MAX_MEAN_RISE: f64 = 1.5;
/// A receiver that takes this long gets no extension, because other owners may need the slots back soon.
pub(super) const SLOW_RESPONSE: Duration = Duration::from_secs(1);
/// So many slow responses in a row end the extension. The round of a collapsed receiver would end much later.
const MAX_SLOW_IN_A_ROW: u32 = 8;
/// If more than one response in this many is an error, the load may be the cause, whatever the status.
const RESPONSES_PER_ERROR: u32 = 16;

#[derive(Debug, Default)]
pub(super) struct WindowExtension {
    /// The attempts beyond a full window.
    extra: u32,
    /// The last round under little load, lowered by each quicker round since. A receiver that becomes slower for good
    /// gets no extension until its load has been low again, or it is forgotten.
    baseline: Option<Latency>,
    round: Round,
    slow_in_a_row: u32,
    /// It does not grow before this time.
    suspended_until: Option<Instant>,
}

#[derive(Debug, Default)]
struct Round {
    /// Of the successes.
    latencies: Vec<Duration>,
    errors: u32,
    /// The most attempts that were in flight when one of the round's began.
    peak_in_flight: u32,
    largest_payload_bytes: usize,
}

#[derive(Debug, Clone, Copy)]
struct Latency {
    lower_quartile: Duration,
    mean: Duration,
}

impl WindowExtension {
    /// The size of a full window with this extension.
    pub(super) const fn size(&self) -> u32 {
        DEFAULT_MAX_WINDOW_SIZE + self.extra
    }

    /// The part of that size that this process may use, beside so many other replicas.
    pub(super) fn usable_size(&self, other_replicas: u32) -> u32 {
        self.size().min(MAX_EXTENDED_SIZE / other_replicas.saturating_add(1))
    }

    /// Notes the payload of an attempt that begins.
    pub(super) fn observe_payload(&mut self, bytes: usize) {
        self.round.largest_payload_bytes = self.round.largest_payload_bytes.max(bytes);
        self.resize(self.size());
    }

    /// Learns from an attempt that began as one of `in_flight`. `has_slow_attempt` looks at the attempts that are still
    /// in flight, and runs only before a growth.
    pub(super) fn observe_attempt(
        &mut self,
        in_flight: u32,
        signal: ReceiverSignal,
        took: Duration,
        has_slow_attempt: impl FnOnce() -> bool,
        now: Instant,
    ) {
        match signal {
            ReceiverSignal::NotContacted => return,
            ReceiverSignal::Strained | ReceiverSignal::Unavailable => return self.suspend(now),
            ReceiverSignal::Accepted => self.round.latencies.push(took),
            ReceiverSignal::Refused | ReceiverSignal::Declined | ReceiverSignal::Unclear => self.round.errors += 1,
        }
        self.round.peak_in_flight = self.round.peak_in_flight.max(in_flight);
        self.slow_in_a_row = if took >= SLOW_RESPONSE { self.slow_in_a_row.saturating_add(1) } else { 0 };

        if self.slow_in_a_row >= MAX_SLOW_IN_A_ROW {
            self.end();
        } else if self.round.is_complete() {
            self.finish_round(has_slow_attempt, now);
        }
    }

    /// Takes the extension away until it is earned again. A round under little load goes on, so that single messages
    /// renew the baseline.
    pub(super) fn end(&mut self) {
        self.extra = 0;
        if !self.round.has_little_load() || self.slow_in_a_row >= MAX_SLOW_IN_A_ROW {
            self.round = Round::default();
        }
    }

    /// Ends the extension for a long time, or a receiver with a limit would be driven into it again and again.
    pub(super) fn suspend(&mut self, now: Instant) {
        self.end();
        self.suspended_until = Some(now + OVERLOAD_RETENTION);
    }

    /// Grows by a quarter of the size in use if the latency is flat, and shrinks by a fifth if not.
    fn finish_round(&mut self, has_slow_attempt: impl FnOnce() -> bool, now: Instant) {
        let has_many_errors = self.round.errors * RESPONSES_PER_ERROR > self.round.responses();
        let Some(latency) = Latency::of(&mut self.round.latencies).filter(|_| !has_many_errors) else {
            self.round = Round::default();
            return self.suspend(now);
        };

        self.baseline = if self.round.has_little_load() {
            Some(latency)
        } else {
            self.baseline.map(|baseline| baseline.min(latency))
        };
        let is_flat = self.baseline.is_some_and(|baseline| latency.is_flat(baseline));
        let may_grow = is_flat && latency.mean < SLOW_RESPONSE && self.suspended_until <= Some(now);

        let shrunk = self.size() * 4 / 5;
        let grown = self.size().min(self.round.peak_in_flight) * 5 / 4;
        let size = if may_grow { grown.max(shrunk) } else { shrunk };
        let must_wait = size > self.size() && has_slow_attempt();
        self.resize(if must_wait { self.size() } else { size });
        self.round = Round::default();
    }

    fn resize(&mut self, size: u32) {
        let payloads = MAX_PAYLOAD_BYTES / self.round.largest_payload_bytes.max(1);
        let max_size = MAX_EXTENDED_SIZE.min(payloads.try_into().unwrap_or(u32::MAX));
        self.extra = size.min(max_size).saturating_sub(DEFAULT_MAX_WINDOW_SIZE);
    }
}

impl Round {
    fn responses(&self) -> u32 {
        self.latencies.len() as u32 + self.errors
    }

    const fn has_little_load(&self) -> bool {
        self.peak_in_flight <= LITTLE_LOAD
    }

    fn is_complete(&self) -> bool {
        self.responses() >= if self.has_little_load() { MIN_ROUND_RESPONSES } else { self.peak_in_flight }
    }
}

impl Latency {
    /// `None` without samples.
    fn of(samples: &mut [Duration]) -> Option<Self> {
        let mean = samples.iter().sum::<Duration>().checked_div(samples.len() as u32)?;
        let (_, lower_quartile, _) = samples.select_nth_unstable(samples.len() / 4);
        Some(Self { lower_quartile: *lower_quartile, mean })
    }

    fn min(self, other: Self) -> Self {
        Self { lower_quartile: self.lower_quartile.min(other.lower_quartile), mean: self.mean.min(other.mean) }
    }

    fn is_flat(self, baseline: Self) -> bool {
        self.lower_quartile <= baseline.lower_quartile.mul_f64(MAX_QUARTILE_RISE)
            && self.mean <= baseline.mean.mul_f64(MAX_MEAN_RISE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::seeded_rng::SeededRng;

    const QUICK: Duration = Duration::from_millis(100);

    /// Ends so many attempts that began together, each with the response for its number. Returns the new size.
    fn run_round(
        extension: &mut WindowExtension,
        attempts: u32,
        now: Instant,
        mut respond: impl FnMut(u32) -> (ReceiverSignal, Duration),
    ) -> u32 {
        for nth in 0..attempts {
            let (signal, took) = respond(nth);
            extension.observe_attempt(attempts, signal, took, || false, now);
        }
        extension.size()
    }

    fn run_full_round(extension: &mut WindowExtension, now: Instant, mut latency: impl FnMut(u32) -> Duration) -> u32 {
        run_round(extension, extension.size(), now, |nth| (ReceiverSignal::Accepted, latency(nth)))
    }

    fn with_baseline(latency: Duration, now: Instant) -> WindowExtension {
        let mut extension = WindowExtension::default();
        run_round(&mut extension, MIN_ROUND_RESPONSES, now, |_| (ReceiverSignal::Accepted, latency));
        extension
    }

    fn largest(now: Instant) -> WindowExtension {
        WindowExtension { extra: MAX_EXTENDED_SIZE - DEFAULT_MAX_WINDOW_SIZE, ..with_baseline(QUICK, now) }
    }

    #[test]
    fn an_extension_grows_by_a_quarter_while_the_latency_is_flat_and_shrinks_when_it_rises() {
        let now = Instant::now();
        let extension = &mut with_baseline(QUICK, now);
        let mut size_after = |millis| run_full_round(extension, now, |_| Duration::from_millis(millis));
        assert_eq!([120; 10].map(&mut size_after), [80, 100, 125, 156, 195, 243, 303, 378, 384, 384]);
        assert_eq!([130; 9].map(&mut size_after), [307, 245, 196, 156, 124, 99, 79, 64, 64]);
    }

    #[test]
    fn an_extension_needs_a_baseline_below_a_second() {
        let now = Instant::now();
        assert_eq!(run_full_round(&mut WindowExtension::default(), now, |_| QUICK), 64);

        let extension = &mut with_baseline(QUICK * 9, now);
        assert_eq!(run_full_round(extension, now, |nth| QUICK * if nth % 2 == 0 { 9 } else { 12 }), 64);
    }

    #[test]
    fn handshakes_and_jitter_do_not_keep_an_extension_small() {
        let now = Instant::now();
        for seed in 0..20 {
            let rng = &mut SeededRng::from_seed(seed);
            let extension = &mut with_baseline(QUICK, now);
            let mut connections = MIN_ROUND_RESPONSES;
            let is_largest = (0..20).any(|round| {
                let stall = if round % 7 == 6 { QUICK } else { Duration::ZERO };
                let opened = extension.size().saturating_sub(connections);
                connections += opened;
                let handshake = |nth| if nth < opened { QUICK } else { Duration::ZERO };
                run_full_round(extension, now, |nth| QUICK + stall + handshake(nth) + rng.duration_up_to(0.04)) == 384
            });
            assert!(is_largest, "seed {seed}");
        }
    }

    #[test]
    fn handshakes_in_the_baseline_hide_no_queue() {
        let now = Instant::now();
        let extension = &mut WindowExtension::default();
        run_round(extension, MIN_ROUND_RESPONSES, now, |nth| (ReceiverSignal::Accepted, QUICK * (1 + nth % 2 * 3)));
        assert_eq!(run_full_round(extension, now, |_| QUICK * 2), 64);
    }

    #[test]
    fn messages_that_pass_the_queue_do_not_hide_it() {
        let now = Instant::now();
        assert_eq!(run_full_round(&mut with_baseline(QUICK, now), now, |nth| QUICK * (1 + nth % 2 * 2)), 64);
    }

    #[test]
    fn a_receiver_that_has_become_slower_gets_a_new_baseline_from_single_messages() {
        let now = Instant::now();
        let extension = &mut with_baseline(QUICK, now);
        assert_eq!(run_full_round(extension, now, |_| QUICK * 2), 64);
        for _ in 0..MIN_ROUND_RESPONSES {
            extension.observe_attempt(1, ReceiverSignal::Accepted, QUICK * 2, || false, now);
            extension.end();
        }
        assert_eq!(run_full_round(extension, now, |_| QUICK * 2), 80);
    }

    #[test]
    fn eight_slow_responses_in_a_row_end_an_extension() {
        let now = Instant::now();
        let extension = &mut largest(now);
        let sizes = [(); 8].map(|()| {
            extension.observe_attempt(384, ReceiverSignal::Accepted, SLOW_RESPONSE, || false, now);
            extension.size()
        });
        assert_eq!(sizes[6..], [384, 64]);
        assert_eq!(run_round(extension, 384, now, |_| (ReceiverSignal::Accepted, QUICK)), 80);
    }

    #[test]
    fn an_overload_or_many_errors_end_an_extension_for_ten_minutes() {
        let now = Instant::now();
        for (error, count) in
            [(ReceiverSignal::Strained, 1), (ReceiverSignal::Unavailable, 1), (ReceiverSignal::Declined, 25)]
        {
            let extension = &mut largest(now);
            let respond = |nth| (if nth < 384 - count { ReceiverSignal::Accepted } else { error }, QUICK);
            assert_eq!(run_round(extension, 384, now, respond), 64, "{error:?}");

            let size_after = |seconds| run_full_round(extension, now + Duration::from_secs(seconds), |_| QUICK);
            assert_eq!([599, 600].map(size_after), [64, 80], "{error:?}");
        }
    }

    #[test]
    fn an_extension_keeps_its_size_while_one_of_its_attempts_is_slow() {
        let now = Instant::now();
        let extension = &mut with_baseline(QUICK, now);
        let sizes = [false, true, true, false].map(|has_slow_attempt| {
            let attempts = extension.size();
            for _ in 0..attempts {
                extension.observe_attempt(attempts, ReceiverSignal::Accepted, QUICK, || has_slow_attempt, now);
            }
            extension.size()
        });
        assert_eq!(sizes, [80, 80, 80, 100]);
    }

    #[test]
    fn a_few_declined_messages_leave_an_extension() {
        let now = Instant::now();
        let respond = |nth| (if nth < 24 { ReceiverSignal::Declined } else { ReceiverSignal::Accepted }, QUICK);
        assert_eq!(run_round(&mut largest(now), 384, now, respond), 384);
    }

    #[test]
    fn an_extension_that_is_not_used_shrinks() {
        let now = Instant::now();
        let extension = &mut largest(now);
        let sizes = [100; 6].map(|attempts| run_round(extension, attempts, now, |_| (ReceiverSignal::Accepted, QUICK)));
        assert_eq!(sizes, [307, 245, 196, 156, 125, 125]);
    }

    #[test]
    fn large_payloads_get_a_smaller_extension_or_none() {
        let now = Instant::now();
        for (kibibytes, size) in [(32, 384), (128, 128), (256, 64)] {
            let extension = &mut largest(now);
            extension.observe_payload(kibibytes << 10);
            assert_eq!(extension.size(), size);
            assert_eq!(run_full_round(extension, now, |_| QUICK), size);
        }
    }
}
