//! The named worlds of `tests/scorecard.md`. Each has one receiver, a backlog, and urgent messages that come one by one. Messages live
//! for an hour, as logouts do.

use std::ops::Range;
use std::time::Duration;

use super::world::{
    ConcurrencyLimit, ExcessHandling, FailureMode, REQUEST_TIMEOUT, RateLimit, ReceiverWorkers, SERVICE_UNAVAILABLE,
    SimulatedReceiver, World,
};
use super::{SECOND, arrival_time, plain, replicas};
use crate::model::scorecard::{MessageTimeline, ScorecardRow, check_rows};
use crate::model::seeded_rng::SeededRng;

const NEVER_DECLINED: (u32, FailureMode) = (0, SERVICE_UNAVAILABLE);
/// Outages begin then, and the backlog is recorded.
const SCENARIO_START: Duration = Duration::from_secs(30);

/// A kind of world.
struct Scenario {
    receiver: SimulatedReceiver,
    backlog: usize,
    /// The fault that the messages of the backlog meet, and in how many attempts.
    declined: (u32, FailureMode),
    /// Only one in this many meets it.
    one_in: u32,
    /// An urgent message comes every 20 s in these seconds.
    urgent: Range<u32>,
    /// The urgent messages share an ordering key.
    is_ordered: bool,
}

impl Scenario {
    fn healthy(millis: u64, backlog: usize) -> Self {
        let receiver = SimulatedReceiver { latency: Duration::from_millis(millis), ..SimulatedReceiver::default() };
        Self { receiver, backlog, declined: NEVER_DECLINED, one_in: 1, urgent: 0..200, is_ordered: false }
    }

    fn overloaded(count: usize, millis: u64, gateway: Option<Duration>) -> Self {
        let mut scenario = Self::healthy(millis, 300);
        scenario.receiver.workers =
            Some(ReceiverWorkers { count, gateway_timeout: gateway, ..ReceiverWorkers::default() });
        scenario
    }

    /// Each replica has seen the receiver answer quickly before it becomes slow.
    fn quick_at_first(mut self) -> Self {
        self.receiver.workers.as_mut().unwrap().slow_from = SCENARIO_START + SECOND * 2;
        self
    }

    fn with_outage(mut self, fault: FailureMode, seconds: u32) -> Self {
        self.receiver.fault = Some((fault, SCENARIO_START..SCENARIO_START + SECOND * seconds));
        Self { urgent: 0..seconds + 60, ..self }
    }

    fn with_declined_backlog(self, times: u32, fault: FailureMode) -> Self {
        Self { declined: (times, fault), ..self }
    }

    /// The worlds with one, two and three replicas.
    fn worlds(&self) -> impl Iterator<Item = World> {
        (1..=3).map(|replicas| {
            let mut world = World {
                seed: replicas as u64,
                replicas,
                slots: 768,
                extra_slots: 1280,
                max_age: SECOND * 3600,
                receivers: vec![self.receiver.clone()],
                messages: Vec::new(),
                deaths: Vec::new(),
            };
            let mut dice = SeededRng::from_seed(world.seed);
            for _ in 0..self.backlog {
                world.record_backlog(
                    0,
                    SCENARIO_START,
                    1,
                    if dice.one_in(self.one_in) { self.declined } else { NEVER_DECLINED },
                );
            }
            for second in self.urgent.clone().step_by(20) {
                world.record_message(0, SECOND * second, Duration::ZERO, NEVER_DECLINED, self.is_ordered);
            }
            world
        })
    }
}

/// Receivers with few workers, which also finish the requests that their sender has given up.
fn overload_scenarios() -> [(&'static str, Scenario); 6] {
    [
        ("one worker, 0.5 s a request", Scenario::overloaded(1, 500, None)),
        ("one worker, 1.5 s a request", Scenario::overloaded(1, 1500, None)),
        ("one worker, 2 s a request", Scenario::overloaded(1, 2000, None)),
        ("one worker, 3 s a request", Scenario::overloaded(1, 3000, None)),
        ("four workers, 4 s a request", Scenario::overloaded(4, 4000, None)),
        ("two workers, 1.5 s a request, 504 after 5 s", Scenario::overloaded(2, 1500, Some(SECOND * 5))),
    ]
}

/// Backlogs that are long enough for the largest window, also with three replicas.
fn long_backlog_scenarios() -> [(&'static str, Scenario); 3] {
    let long = |backlog, scenario| Scenario { backlog, urgent: 0..41, ..scenario };
    let mut collapsing = long(14_000, Scenario::overloaded(4, 500, None));
    collapsing.receiver.workers.as_mut().unwrap().collapses_after = 12_000;
    [
        ("a long backlog, 0.1 s a request", long(20_000, Scenario::healthy(100, 0))),
        ("a long backlog, four workers, 0.2 s a request", long(2000, Scenario::overloaded(4, 200, None))),
        ("a long backlog, 0.1 s and then four workers, 0.5 s a request", collapsing),
    ]
}

/// Receivers whose limit lies a little above one plain window.
fn hard_limit_rows() -> Vec<ScorecardRow> {
    let row = |name, requests, excess, millis, replicas: usize| {
        let mut scenario = Scenario { urgent: 0..121, ..Scenario::healthy(millis, 2500) };
        scenario.receiver.concurrency_limit = Some(ConcurrencyLimit { requests, excess });
        build_row(name, scenario.worlds().skip(replicas - 1).take(1))
    };
    let ban = ExcessHandling::Ban(SECOND * 90);
    vec![
        row("75 workers that keep their connections, 0.75 s a request", 75, ExcessHandling::NeverAccepted, 750, 1),
        row("75 workers that keep their connections, 0.1 s a request", 75, ExcessHandling::NeverAccepted, 100, 1),
        row("90 s of 403 beyond 70 requests at once; one replica", 70, ban, 750, 1),
        row("90 s of 403 beyond 70 requests at once; two replicas", 70, ban, 750, 2),
        row("90 s of 403 beyond 140 requests at once; two replicas", 140, ban, 750, 2),
    ]
}

fn ten_minute_outage_scenarios() -> [(&'static str, Scenario); 7] {
    let down = |fault| Scenario::healthy(100, 1000).with_outage(fault, 600);
    [
        ("10 min of 500", down(FailureMode::Status(500))),
        ("10 min of 502", down(FailureMode::Status(502))),
        ("10 min of 503", down(SERVICE_UNAVAILABLE)),
        ("10 min of 504", down(FailureMode::Status(504))),
        ("10 min of silence", down(FailureMode::Silent)),
        ("10 min without a connection", down(FailureMode::Unreachable)),
        ("10 min of 429 with Retry-After: 20", down(FailureMode::RetryAfter(SECOND * 20))),
    ]
}

/// Receivers that cannot take the whole backlog of an outage at once.
fn recovery_scenarios() -> [(&'static str, Scenario); 4] {
    let bad_gateway = FailureMode::Status(502);
    let mut limited = Scenario::healthy(100, 100).with_outage(bad_gateway, 600);
    limited.receiver.rate_limit = Some(RateLimit { requests: 20, period: SECOND * 10 });
    let mut crashing = Scenario::healthy(1000, 300).with_outage(bad_gateway, 720);
    crashing.receiver.respite = SCENARIO_START + SECOND * 600..SCENARIO_START + SECOND * 605;
    let small = Scenario::overloaded(2, 1500, Some(SECOND * 5)).with_outage(bad_gateway, 600);
    let ordered = Scenario { is_ordered: true, ..Scenario::healthy(100, 0).with_outage(bad_gateway, 600) };
    [
        ("10 min of 502, then 20 requests in 10 s", limited),
        ("10 min of 502, then two workers", small),
        ("10 min of 502, 5 s of health, 2 min of 502", crashing),
        ("10 min of 502 at an ordered endpoint", ordered),
    ]
}

fn other_scenarios() -> [(&'static str, Scenario); 19] {
    let quick = |backlog| Scenario::healthy(100, backlog);
    let slow = |backlog| Scenario::healthy(2000, backlog);
    [
        ("30 min of 502", quick(200).with_outage(FailureMode::Status(502), 1800)),
        ("30 min of 504", quick(200).with_outage(FailureMode::Status(504), 1800)),
        ("30 min of silence", quick(200).with_outage(FailureMode::Silent, 1800)),
        (
            "30 min of 502, three messages",
            Scenario { urgent: 40..41, ..quick(2).with_outage(FailureMode::Status(502), 1800) },
        ),
        (
            "502 for longer than the messages live",
            Scenario { urgent: 40..41, ..quick(100).with_outage(FailureMode::Status(502), 7200) },
        ),
        ("healthy, 0.1 s a request", quick(1000)),
        ("healthy, 6 s a request", Scenario::healthy(6000, 1000)),
        ("2 s a request, 1 min of silence", slow(1000).with_outage(FailureMode::Silent, 60)),
        ("6 s a request, 1 min of silence", Scenario::healthy(6000, 1000).with_outage(FailureMode::Silent, 60)),
        (
            "3 s a request, a tenth times out once",
            Scenario { one_in: 10, ..Scenario::healthy(3000, 500).with_declined_backlog(1, FailureMode::Silent) },
        ),
        ("one worker, 0.1 s and then 2 s a request", Scenario::overloaded(1, 2000, None).quick_at_first()),
        ("an import fails once with 500", quick(200).with_declined_backlog(1, FailureMode::Status(500))),
        ("an import always gets 502", quick(100).with_declined_backlog(u32::MAX, FailureMode::Status(502))),
        ("an import always gets 503", quick(100).with_declined_backlog(u32::MAX, SERVICE_UNAVAILABLE)),
        ("an import of 20 always times out", quick(20).with_declined_backlog(u32::MAX, FailureMode::Silent)),
        ("an import of 200 always times out", quick(200).with_declined_backlog(u32::MAX, FailureMode::Silent)),
        ("2 s a request, an import always times out", slow(20).with_declined_backlog(u32::MAX, FailureMode::Silent)),
        (
            "3 s a request, a third times out once",
            Scenario { one_in: 3, ..Scenario::healthy(3000, 500).with_declined_backlog(1, FailureMode::Silent) },
        ),
        (
            "3 s a request, an import of 200 always times out",
            Scenario::healthy(3000, 200).with_declined_backlog(u32::MAX, FailureMode::Silent),
        ),
    ]
}

fn message_timelines(world: &World, arrivals: impl Iterator<Item = Option<Duration>>) -> Vec<MessageTimeline> {
    let wanted = world.messages.iter().zip(arrivals).filter(|(message, _)| message.declined.0 < u32::MAX);
    wanted
        .map(|(message, arrived)| MessageTimeline {
            recorded_at: message.recorded,
            expires_at: message.recorded + world.max_age,
            arrived_at: arrived,
            is_urgent: message.is_urgent,
        })
        .collect()
}

fn build_row(name: &str, worlds: impl Iterator<Item = World>) -> ScorecardRow {
    let mut row = ScorecardRow { world: name.to_owned(), ..ScorecardRow::default() };
    for world in worlds {
        let sent = replicas::simulate(&world, None).sent;
        let arrivals = sent.iter().map(|attempts| arrival_time(attempts));
        row.ours.add_run(&message_timelines(&world, arrivals), sent.iter().map(Vec::len).sum(), 0);
        let plain = plain::simulate_baseline(&world, |_| Duration::ZERO);
        row.baseline.add_run(&message_timelines(&world, plain.arrivals.into_iter()), plain.tries.iter().sum(), 0);
    }
    row
}

#[test]
#[ignore = "slow: make test-long"]
fn the_scorecard_is_up_to_date() {
    let scenarios = overload_scenarios()
        .into_iter()
        .chain(ten_minute_outage_scenarios())
        .chain(recovery_scenarios())
        .chain(other_scenarios());
    let mut rows: Vec<_> = scenarios.map(|(name, scenario)| build_row(name, scenario.worlds())).collect();
    for (name, scenario) in long_backlog_scenarios() {
        // Each replica has a window of its own, so a sum would hide what their number costs.
        rows.push(build_row(&format!("{name}; one replica"), scenario.worlds().take(1)));
        rows.push(build_row(&format!("{name}; three replicas"), scenario.worlds().skip(2)));
    }
    rows.extend(hard_limit_rows());
    rows.push(build_row("30 random worlds, messages live for 5 min", (0..30).map(World::from_seed)));
    check_rows("HTTPS receivers", &rows);
}

/// The times at which the messages of a world arrive after its backlog is recorded, in their order. None may be lost.
fn simulate_arrival_times(world: &World) -> Vec<Duration> {
    let sent = replicas::simulate(world, None).sent;
    let all = sent.iter().map(|attempts| arrival_time(attempts).expect("no message is lost"));
    let mut times = Vec::from_iter(all.filter(|at| *at > SCENARIO_START));
    times.sort();
    times
}

#[test]
#[ignore = "slow: make test-long"]
fn an_overloaded_receiver_delivers_at_least_half_of_its_capacity() {
    for (name, scenario) in overload_scenarios() {
        let each = scenario.receiver.latency / scenario.receiver.workers.unwrap().count as u32;
        // Beyond this, one request from each replica nearly fills the timeout. docs/waiting.md states that limit.
        for world in scenario.worlds().filter(|world| each * world.replicas as u32 <= REQUEST_TIMEOUT * 2 / 3) {
            let times = simulate_arrival_times(&world);
            let took = *times.last().unwrap() - SCENARIO_START;
            assert!(took <= each * 2 * times.len() as u32, "{name}, {} replicas: {took:?}", world.replicas);
        }
    }
}

#[test]
#[ignore = "slow: make test-long"]
fn the_backlog_of_an_outage_arrives_within_30_seconds_of_the_first_success() {
    for (name, scenario) in ten_minute_outage_scenarios() {
        for world in scenario.worlds() {
            let times = simulate_arrival_times(&world);
            let took = *times.last().unwrap() - times[0];
            assert!(took <= SECOND * 30, "{name}, {} replicas: {took:?}", world.replicas);
        }
    }
}
