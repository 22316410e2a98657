//! The named worlds of `tests/scorecard.md`. Each has one receiver, a backlog, and urgent messages that come one by one. Messages live
//! for an hour, as logouts do.

use std::ops::Range;
use std::time::Duration;

use super::world::{DEAD, Fault, RateLimit, Receiver, TIMEOUT, Workers, World};
use super::{SECOND, arrival, plain, replicas};
use crate::model::scorecard::{MessageTimeline, ScorecardRow, check_rows};
use crate::model::seeded_rng::SeededRng;

const WELCOME: (u32, Fault) = (0, DEAD);
/// Outages begin then, and the backlog is recorded.
const BEGINS: Duration = Duration::from_secs(30);

/// A kind of world.
struct Kind {
    receiver: Receiver,
    backlog: usize,
    /// The fault that the messages of the backlog meet, and in how many attempts.
    declined: (u32, Fault),
    /// Only one in this many meets it.
    one_in: u32,
    /// An urgent message comes every 20 s in these seconds.
    urgent: Range<u32>,
    /// The urgent messages share an ordering key.
    is_ordered: bool,
}

impl Kind {
    fn healthy(millis: u64, backlog: usize) -> Self {
        let receiver = Receiver { takes: Duration::from_millis(millis), ..Receiver::default() };
        Self { receiver, backlog, declined: WELCOME, one_in: 1, urgent: 0..200, is_ordered: false }
    }

    fn overloaded(count: usize, millis: u64, gateway: Option<Duration>) -> Self {
        let mut kind = Self::healthy(millis, 300);
        kind.receiver.workers = Some(Workers { count, gateway, slow_from: Duration::ZERO });
        kind
    }

    /// Each replica has seen the receiver answer quickly before it becomes slow.
    fn quick_at_first(mut self) -> Self {
        self.receiver.workers.as_mut().unwrap().slow_from = BEGINS + SECOND * 2;
        self
    }

    fn down(mut self, fault: Fault, seconds: u32) -> Self {
        self.receiver.fault = Some((fault, BEGINS..BEGINS + SECOND * seconds));
        Self { urgent: 0..seconds + 60, ..self }
    }

    fn declining(self, times: u32, fault: Fault) -> Self {
        Self { declined: (times, fault), ..self }
    }

    /// The worlds with one, two and three replicas.
    fn worlds(&self) -> impl Iterator<Item = World> {
        (1..=3).map(|replicas| {
            let mut world = World {
                seed: replicas as u64,
                replicas,
                slots: 768,
                max_age: SECOND * 3600,
                receivers: vec![self.receiver.clone()],
                messages: Vec::new(),
                deaths: Vec::new(),
            };
            let mut dice = SeededRng::from_seed(world.seed);
            for _ in 0..self.backlog {
                world.record_backlog(0, BEGINS, 1, if dice.one_in(self.one_in) { self.declined } else { WELCOME });
            }
            for second in self.urgent.clone().step_by(20) {
                world.record(0, SECOND * second, Duration::ZERO, WELCOME, self.is_ordered);
            }
            world
        })
    }
}

/// Receivers with few workers, which also finish the requests that their sender has given up.
fn overloads() -> [(&'static str, Kind); 6] {
    [
        ("one worker, 0.5 s a request", Kind::overloaded(1, 500, None)),
        ("one worker, 1.5 s a request", Kind::overloaded(1, 1500, None)),
        ("one worker, 2 s a request", Kind::overloaded(1, 2000, None)),
        ("one worker, 3 s a request", Kind::overloaded(1, 3000, None)),
        ("four workers, 4 s a request", Kind::overloaded(4, 4000, None)),
        ("two workers, 1.5 s a request, 504 after 5 s", Kind::overloaded(2, 1500, Some(SECOND * 5))),
    ]
}

fn outages_of_ten_minutes() -> [(&'static str, Kind); 7] {
    let down = |fault| Kind::healthy(100, 1000).down(fault, 600);
    [
        ("10 min of 500", down(Fault::Status(500))),
        ("10 min of 502", down(Fault::Status(502))),
        ("10 min of 503", down(DEAD)),
        ("10 min of 504", down(Fault::Status(504))),
        ("10 min of silence", down(Fault::Silent)),
        ("10 min without a connection", down(Fault::Unreachable)),
        ("10 min of 429 with Retry-After: 20", down(Fault::Asking(SECOND * 20))),
    ]
}

/// Receivers that cannot take the whole backlog of an outage at once.
fn recoveries() -> [(&'static str, Kind); 4] {
    let bad_gateway = Fault::Status(502);
    let mut limited = Kind::healthy(100, 100).down(bad_gateway, 600);
    limited.receiver.rate_limit = Some(RateLimit { requests: 20, period: SECOND * 10 });
    let mut crashing = Kind::healthy(1000, 300).down(bad_gateway, 720);
    crashing.receiver.respite = BEGINS + SECOND * 600..BEGINS + SECOND * 605;
    let small = Kind::overloaded(2, 1500, Some(SECOND * 5)).down(bad_gateway, 600);
    let ordered = Kind { is_ordered: true, ..Kind::healthy(100, 0).down(bad_gateway, 600) };
    [
        ("10 min of 502, then 20 requests in 10 s", limited),
        ("10 min of 502, then two workers", small),
        ("10 min of 502, 5 s of health, 2 min of 502", crashing),
        ("10 min of 502 at an ordered endpoint", ordered),
    ]
}

fn others() -> [(&'static str, Kind); 19] {
    let quick = |backlog| Kind::healthy(100, backlog);
    let slow = |backlog| Kind::healthy(2000, backlog);
    [
        ("30 min of 502", quick(200).down(Fault::Status(502), 1800)),
        ("30 min of 504", quick(200).down(Fault::Status(504), 1800)),
        ("30 min of silence", quick(200).down(Fault::Silent, 1800)),
        ("30 min of 502, three messages", Kind { urgent: 40..41, ..quick(2).down(Fault::Status(502), 1800) }),
        ("502 for longer than the messages live", Kind { urgent: 40..41, ..quick(100).down(Fault::Status(502), 7200) }),
        ("healthy, 0.1 s a request", quick(1000)),
        ("healthy, 6 s a request", Kind::healthy(6000, 1000)),
        ("2 s a request, 1 min of silence", slow(1000).down(Fault::Silent, 60)),
        ("6 s a request, 1 min of silence", Kind::healthy(6000, 1000).down(Fault::Silent, 60)),
        (
            "3 s a request, a tenth times out once",
            Kind { one_in: 10, ..Kind::healthy(3000, 500).declining(1, Fault::Silent) },
        ),
        ("one worker, 0.1 s and then 2 s a request", Kind::overloaded(1, 2000, None).quick_at_first()),
        ("an import fails once with 500", quick(200).declining(1, Fault::Status(500))),
        ("an import always gets 502", quick(100).declining(u32::MAX, Fault::Status(502))),
        ("an import always gets 503", quick(100).declining(u32::MAX, DEAD)),
        ("an import of 20 always times out", quick(20).declining(u32::MAX, Fault::Silent)),
        ("an import of 200 always times out", quick(200).declining(u32::MAX, Fault::Silent)),
        ("2 s a request, an import always times out", slow(20).declining(u32::MAX, Fault::Silent)),
        (
            "3 s a request, a third times out once",
            Kind { one_in: 3, ..Kind::healthy(3000, 500).declining(1, Fault::Silent) },
        ),
        (
            "3 s a request, an import of 200 always times out",
            Kind::healthy(3000, 200).declining(u32::MAX, Fault::Silent),
        ),
    ]
}

fn journeys(world: &World, arrivals: impl Iterator<Item = Option<Duration>>) -> Vec<MessageTimeline> {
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

fn row(name: &str, worlds: impl Iterator<Item = World>) -> ScorecardRow {
    let mut row = ScorecardRow { world: name.to_owned(), ..ScorecardRow::default() };
    for world in worlds {
        let sent = replicas::run(&world, None).sent;
        let arrivals = sent.iter().map(|attempts| arrival(attempts));
        row.ours.add_run(&journeys(&world, arrivals), sent.iter().map(Vec::len).sum(), 0);
        let plain = plain::run(&world, |_| Duration::ZERO);
        row.baseline.add_run(&journeys(&world, plain.arrivals.into_iter()), plain.tries.iter().sum(), 0);
    }
    row
}

#[test]
#[ignore = "slow: make test-long"]
fn the_scorecard_is_up_to_date() {
    let kinds = overloads().into_iter().chain(outages_of_ten_minutes()).chain(recoveries()).chain(others());
    let mut rows: Vec<_> = kinds.map(|(name, kind)| row(name, kind.worlds())).collect();
    rows.push(row("30 random worlds, messages live for 5 min", (0..30).map(World::of)));
    check_rows("HTTPS receivers", &rows);
}

/// The times at which the messages of a world arrive after its backlog is recorded, in their order. None may be lost.
fn arrivals(world: &World) -> Vec<Duration> {
    let sent = replicas::run(world, None).sent;
    let all = sent.iter().map(|attempts| arrival(attempts).expect("no message is lost"));
    let mut times = Vec::from_iter(all.filter(|at| *at > BEGINS));
    times.sort();
    times
}

#[test]
#[ignore = "slow: make test-long"]
fn an_overloaded_receiver_delivers_at_least_half_of_its_capacity() {
    for (name, kind) in overloads() {
        let each = kind.receiver.takes / kind.receiver.workers.unwrap().count as u32;
        // Beyond this, one request from each replica nearly fills the timeout. docs/waiting.md states that limit.
        for world in kind.worlds().filter(|world| each * world.replicas as u32 <= TIMEOUT * 2 / 3) {
            let times = arrivals(&world);
            let took = *times.last().unwrap() - BEGINS;
            assert!(took <= each * 2 * times.len() as u32, "{name}, {} replicas: {took:?}", world.replicas);
        }
    }
}

#[test]
#[ignore = "slow: make test-long"]
fn the_backlog_of_an_outage_arrives_within_30_seconds_of_the_first_success() {
    for (name, kind) in outages_of_ten_minutes() {
        for world in kind.worlds() {
            let times = arrivals(&world);
            let took = *times.last().unwrap() - times[0];
            assert!(took <= SECOND * 30, "{name}, {} replicas: {took:?}", world.replicas);
        }
    }
}
