//! Draws a world from a seed: receivers and their faults, an operator's limits, messages, and deaths.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use postrider_actors::{Outcome, Reason, ReplyCode};

use crate::model::seeded_rng::SeededRng;

/// The maximum age in a drawn world.
pub(super) const MAX_AGE: Duration = Duration::from_secs(300);
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The latency of a receiver before it becomes slow.
const QUICK_LATENCY: Duration = Duration::from_millis(100);

/// The way in which a receiver fails all messages for a time, or one message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FailureMode {
    Status(u16),
    /// A status that the channel takes as permanent.
    Refusal(u16),
    /// It gets the request, and does not answer.
    Silent,
    /// It takes no connection, and says nothing.
    Unreachable,
    /// It answers 429 with this Retry-After.
    RetryAfter(Duration),
}

pub(super) const SERVICE_UNAVAILABLE: FailureMode = FailureMode::Status(503);

impl FailureMode {
    /// Whether a receiver that fails so may get less than under the plain rule.
    pub(super) fn allows_throttling(self) -> bool {
        matches!(self, Self::Status(429 | 503) | Self::Unreachable | Self::RetryAfter(_))
    }

    fn random_for_message(rng: &mut SeededRng) -> Self {
        let any = 300 + (rng.next_f64() * 300.0) as u16;
        if rng.one_in(6) { Self::Silent } else { Self::Status(rng.pick(&[any, any, 422, 429, 500, 502, 503, 504])) }
    }
}

/// Requests wait in line for these workers, which also finish the requests that their sender has given up.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct ReceiverWorkers {
    pub(super) count: usize,
    /// A gateway answers 504 after this time.
    pub(super) gateway_timeout: Option<Duration>,
    /// Until then, a request takes them only 0.1 s.
    pub(super) slow_from: Duration,
    /// So many first requests need no worker, and take 0.1 s. Then the receiver collapses.
    pub(super) collapses_after: usize,
}

/// A receiver accepts this many requests in any `period`, and answers further ones with a bare 429.
#[derive(Debug, Clone, Copy)]
pub(super) struct RateLimit {
    pub(super) requests: usize,
    pub(super) period: Duration,
}

/// A receiver serves so many requests at once, and does this with further ones.
#[derive(Debug, Clone, Copy)]
pub(super) struct ConcurrencyLimit {
    pub(super) requests: usize,
    pub(super) excess: ExcessHandling,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum ExcessHandling {
    /// A worker stays with its connection, and newer requests reuse that. So a further connection is never accepted.
    NeverAccepted,
    /// A firewall answers all requests with a final 403 for this long.
    Ban(Duration),
}

#[derive(Debug, Default)]
pub(super) struct ServerLoad {
    /// The times at which its workers, or the requests of its limit, are free again.
    free_at: Vec<Duration>,
    requests: usize,
    banned_until: Duration,
}

pub(super) type LoadByServer = BTreeMap<usize, ServerLoad>;

#[derive(Debug, Clone, Default)]
pub(super) struct SimulatedReceiver {
    pub(super) latency: Duration,
    /// `None` if it handles any number of requests at once.
    pub(super) workers: Option<ReceiverWorkers>,
    /// It has the host name and the workers of this other receiver.
    pub(super) shares_server_with: Option<usize>,
    pub(super) rate_limit: Option<RateLimit>,
    pub(super) concurrency_limit: Option<ConcurrencyLimit>,
    pub(super) fault: Option<(FailureMode, Range<Duration>)>,
    /// The receiver works during this part of its fault.
    pub(super) respite: Range<Duration>,
    pub(super) held: Option<Range<Duration>>,
    pub(super) per_second: Option<u32>,
    /// The numbers of its messages.
    pub(super) messages: Range<usize>,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct SimulatedMessage {
    pub(super) owner: usize,
    pub(super) recorded: Duration,
    pub(super) committed: Duration,
    /// So many of its attempts meet this fault.
    pub(super) declined: (u32, FailureMode),
    /// The message before it in its ordering key.
    pub(super) after: Option<usize>,
    pub(super) is_ordered: bool,
    /// It is no part of a backlog.
    pub(super) is_urgent: bool,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct ReplicaCrash {
    pub(super) at: Duration,
    pub(super) replica: usize,
    /// The whole process dies, and not only its senders.
    pub(super) is_process: bool,
}

#[derive(Debug)]
pub(super) struct World {
    pub(super) seed: u64,
    pub(super) replicas: usize,
    pub(super) slots: u32,
    pub(super) extra_slots: u32,
    pub(super) max_age: Duration,
    pub(super) receivers: Vec<SimulatedReceiver>,
    pub(super) messages: Vec<SimulatedMessage>,
    pub(super) deaths: Vec<ReplicaCrash>,
}

impl World {
    pub(super) fn from_seed(seed: u64) -> Self {
        let rng = &mut SeededRng::from_seed(seed);
        let (replicas, slots) = (rng.pick(&[1, 2]), rng.pick(&[128, 768]));
        let receivers = (0..rng.pick(&[2, 4, 4, 12])).map(|_| SimulatedReceiver::random(rng)).collect();
        let death = |rng: &mut SeededRng| ReplicaCrash {
            at: rng.duration_up_to(80.0),
            replica: rng.pick(&[0, replicas - 1]),
            is_process: rng.one_in(2),
        };
        let deaths = (0..rng.pick(&[0, 0, 1, 3])).map(|_| death(rng)).collect();
        let extra_slots = if slots == 768 { 1280 } else { 0 };
        let mut world =
            Self { seed, replicas, slots, extra_slots, max_age: MAX_AGE, receivers, messages: Vec::new(), deaths };
        let with_backlog = rng.pick(&[0, 1, 1, 2]);
        for owner in 0..world.receivers.len() {
            let is_ordered = rng.one_in(6);
            if owner < with_backlog {
                let (at, declined) =
                    (rng.duration_up_to(30.0), (rng.pick(&[0, 0, u32::MAX]), FailureMode::random_for_message(rng)));
                world.record_backlog(owner, at, rng.pick(&[50, 300, 600]), declined);
            }
            let mut times: Vec<_> = (0..rng.pick(&[1, 3, 8])).map(|_| rng.duration_up_to(70.0)).collect();
            times.sort();
            for at in times {
                let late = if rng.one_in(6) && !is_ordered { rng.duration_up_to(20.0) } else { Duration::ZERO };
                world.record_message(
                    owner,
                    at,
                    late,
                    (rng.pick(&[0, 0, 0, 1]), FailureMode::random_for_message(rng)),
                    is_ordered,
                );
            }
        }
        // Many owners with one message each, so that a sweep takes several steps.
        for _ in 0..if rng.one_in(20) { 300 } else { 0 } {
            world
                .receivers
                .push(SimulatedReceiver { latency: Duration::from_millis(20), ..SimulatedReceiver::default() });
            world.record_message(
                world.receivers.len() - 1,
                Duration::from_secs(15),
                Duration::ZERO,
                (0, SERVICE_UNAVAILABLE),
                false,
            );
        }
        world
    }

    pub(super) fn record_backlog(&mut self, owner: usize, at: Duration, count: usize, declined: (u32, FailureMode)) {
        for _ in 0..count {
            self.record_message(owner, at, Duration::ZERO, declined, false);
            self.messages.last_mut().unwrap().is_urgent = false;
        }
    }

    pub(super) fn record_message(
        &mut self,
        owner: usize,
        at: Duration,
        late: Duration,
        declined: (u32, FailureMode),
        is_ordered: bool,
    ) {
        let after = self
            .messages
            .last()
            .filter(|last| is_ordered && last.is_ordered && last.owner == owner)
            .map(|_| self.messages.len() - 1);
        let (own, id) = (&mut self.receivers[owner].messages, self.messages.len());
        *own = id - own.len()..id + 1;
        let recorded = at + Duration::from_micros(self.messages.len() as u64);
        let committed = at + late + Duration::from_millis(5);
        self.messages.push(SimulatedMessage {
            owner,
            recorded,
            committed,
            declined,
            after,
            is_ordered,
            is_urgent: true,
        });
    }

    /// The jitter of a message's backoff after an attempt. Every rule draws the same, so chance favours none.
    pub(super) fn jitter(&self, id: usize, number: u32) -> f64 {
        SeededRng::from_seed(self.seed << 32 | (id as u64) << 16 | u64::from(number)).next_f64()
    }

    /// The fault that an attempt meets.
    pub(super) fn failure_at(&self, message: &SimulatedMessage, number: u32, at: Duration) -> Option<FailureMode> {
        let receiver = &self.receivers[message.owner];
        let of_all =
            receiver.fault.clone().filter(|(_, during)| during.contains(&at) && !receiver.respite.contains(&at));
        of_all.map(|(fault, _)| fault).or((number <= message.declined.0).then_some(message.declined.1))
    }

    /// Whether an attempt that began `at` this time got a connection.
    pub(super) fn was_sent(&self, message: &SimulatedMessage, number: u32, at: Duration, outcome: Outcome) -> bool {
        let has_limit = self.receivers[message.owner].concurrency_limit.is_some();
        let was_never_accepted = has_limit && outcome == Outcome::retry(Reason::Timeout);
        !was_never_accepted && self.failure_at(message, number, at) != Some(FailureMode::Unreachable)
    }

    /// The outcome of an attempt that begins `at` this time, and how long it takes.
    pub(super) fn simulate_attempt(
        &self,
        message: &SimulatedMessage,
        number: u32,
        at: Duration,
        workload: &mut LoadByServer,
    ) -> (Outcome, Duration) {
        let SimulatedReceiver { latency, workers, shares_server_with, rate_limit, concurrency_limit, .. } =
            self.receivers[message.owner];
        let server = workload.entry(shares_server_with.unwrap_or(message.owner)).or_default();
        match (self.failure_at(message, number, at), workers) {
            (Some(FailureMode::Silent | FailureMode::Unreachable), _) => {
                (Outcome::retry(Reason::Timeout), REQUEST_TIMEOUT)
            }
            (Some(FailureMode::Status(code)), _) => (Outcome::retry(status_reason(code)), latency),
            (Some(FailureMode::Refusal(code)), _) => (Outcome::failed(status_reason(code)), latency),
            (Some(FailureMode::RetryAfter(wait)), _) => {
                (Outcome::Retry { reason: status_reason(429), not_before: Some(wait) }, latency)
            }
            (None, None) => match (rate_limit, concurrency_limit) {
                (Some(limit), _) => (limit.serve(&mut server.free_at, at), latency),
                (None, Some(limit)) => limit.serve(server, at, latency),
                (None, None) => (Outcome::Succeeded, latency),
            },
            (None, Some(workers)) => workers.serve(server, at, latency),
        }
    }
}

fn status_reason(code: u16) -> Reason {
    Reason::Code(ReplyCode::new(code).unwrap())
}

impl RateLimit {
    fn serve(self, free_at: &mut Vec<Duration>, at: Duration) -> Outcome {
        free_at.retain(|free| *free > at);
        if free_at.len() >= self.requests {
            return Outcome::retry(status_reason(429));
        }
        free_at.push(at + self.period);
        Outcome::Succeeded
    }
}

impl ConcurrencyLimit {
    fn serve(self, server: &mut ServerLoad, at: Duration, latency: Duration) -> (Outcome, Duration) {
        let refusal = (Outcome::failed(status_reason(403)), QUICK_LATENCY / 5);
        if at < server.banned_until {
            return refusal;
        }

        server.free_at.retain(|free| *free > at);
        if server.free_at.len() < self.requests {
            server.free_at.push(at + latency);
            return (Outcome::Succeeded, latency);
        }

        match self.excess {
            ExcessHandling::NeverAccepted => (Outcome::retry(Reason::Timeout), CONNECT_TIMEOUT),
            ExcessHandling::Ban(duration) => {
                server.banned_until = at + duration;
                refusal
            }
        }
    }
}

impl ReceiverWorkers {
    fn serve(self, server: &mut ServerLoad, at: Duration, latency: Duration) -> (Outcome, Duration) {
        server.requests += 1;
        if server.requests <= self.collapses_after {
            return (Outcome::Succeeded, QUICK_LATENCY);
        }

        let latency = if at < self.slow_from { QUICK_LATENCY } else { latency };
        server.free_at.resize(self.count, Duration::ZERO);
        let next = server.free_at.iter_mut().min().unwrap();
        *next = at.max(*next) + latency;
        let took = *next - at;
        match self.gateway_timeout {
            Some(limit) if took > limit => (Outcome::retry(status_reason(504)), limit),
            None if took > REQUEST_TIMEOUT => (Outcome::retry(Reason::Timeout), REQUEST_TIMEOUT),
            _ => (Outcome::Succeeded, took),
        }
    }
}

impl SimulatedReceiver {
    fn random(rng: &mut SeededRng) -> Self {
        let during = |rng: &mut SeededRng, max_seconds| {
            let from = if rng.one_in(2) { Duration::ZERO } else { rng.duration_up_to(40.0) };
            from..from + rng.duration_up_to(max_seconds)
        };
        let max_seconds = rng.pick(&[10.0, 100.0, 400.0, 7200.0]);
        let (asking, any) =
            (FailureMode::RetryAfter(rng.duration_up_to(max_seconds)), FailureMode::random_for_message(rng));
        let kind = rng.pick(&[
            SERVICE_UNAVAILABLE,
            SERVICE_UNAVAILABLE,
            FailureMode::Silent,
            FailureMode::Unreachable,
            asking,
            asking,
            any,
        ]);
        // The plain rule has no limit on its slots, so it alone would get a backlog through before a fault that never ends.
        let lasts = if rng.one_in(4) { Duration::ZERO..Duration::MAX } else { during(rng, 80.0) };
        Self {
            latency: Duration::from_millis(rng.pick(&[5, 20, 20, 100, 800])),
            fault: rng.one_in(2).then_some((kind, lasts)),
            held: rng.one_in(8).then_some(during(rng, 40.0)),
            per_second: rng.one_in(8).then_some(rng.pick(&[10, 50])),
            ..Self::default()
        }
    }
}
