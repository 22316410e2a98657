//! Checks order and progress in seeded worlds with many owners, and compares the result with the *plain rule* (guarantees 4, 7 and
//! 10). The plain rule attempts every delivery that is due and not held, and retries after the backoff. The schedulers are real.
//! The tables are a model of the statements, which tests/database checks on PostgreSQL.
//!
//! `SCHEDULER_SEEDS=0..400` chooses other seeds.
#![allow(clippy::unwrap_used, clippy::expect_used)]

mod large_windows;
mod many_servers;
mod plain;
mod replicas;
mod scorecard;
mod table;
mod world;

use std::collections::BTreeMap;
use std::time::Duration;

use postrider_actors::Outcome;

use self::replicas::{InjectedDefect, SentAttempt, SimulationResult};
use self::table::LEASE_DURATION;
pub(super) use self::table::fake_lease;
use self::world::{FailureMode, MAX_AGE, REQUEST_TIMEOUT, SERVICE_UNAVAILABLE, World};
use crate::model::seeded_rng::SeededRng;

const SECOND: Duration = Duration::from_secs(1);
/// The time for polls, probes and the end of a hold to be noticed.
const DETECTION_DELAY: Duration = Duration::from_secs(4);
/// The worlds below 400 that break guarantee 10. In each, a backlog that always gets 429 or 503 pauses a receiver that works, and a
/// message behind it expires. docs/waiting.md states that limit.
const SEEDS_WITH_KNOWN_LOSSES: [u64; 4] = [6, 199, 373, 377];

fn arrival_time(attempts: &[SentAttempt]) -> Option<Duration> {
    attempts.iter().find(|sent| sent.outcome == Some(Outcome::Succeeded)).map(|sent| sent.ended)
}

fn retry_after(sent: &SentAttempt) -> Duration {
    if let Some(Outcome::Retry { not_before: Some(wait), .. }) = sent.outcome { wait } else { Duration::ZERO }
}

impl World {
    /// The longest time that an owner's messages take from each other, with a retry each, at the pace that the receiver has shown.
    fn max_queueing_time(&self, owner: usize) -> Duration {
        let receiver = &self.receivers[owner];
        let faults = || self.messages[receiver.messages.clone()].iter().map(|message| message.declined);
        let is_spared = receiver.fault.as_ref().is_some_and(|(fault, _)| fault.allows_throttling())
            || faults().any(|(times, fault)| times > 0 && fault.allows_throttling());
        let usual = (receiver.latency + Duration::from_millis(10)) / if is_spared { 3 } else { 4 };
        let usual = usual.max(receiver.per_second.map_or(Duration::ZERO, |rate| SECOND * 5 / 4 / rate));
        let each = |(times, fault): (u32, FailureMode)| match fault {
            // Attempts that time out use up the window, and a receiver that asks for less gets less.
            FailureMode::Silent if times > 0 => REQUEST_TIMEOUT,
            _ if times > 0 && fault.allows_throttling() => SECOND * 2,
            _ => usual * 2,
        };
        let has_slow_start = receiver.fault.is_some() || receiver.held.is_some();
        DETECTION_DELAY
            + faults().map(each).sum::<Duration>()
            + if has_slow_start { SECOND * 6 } else { Duration::ZERO }
    }

    /// The deadline for a message's first attempt. `None` if its receiver is never there for it.
    fn first_attempt_deadline(&self, id: usize, run: &SimulationResult, wait: Duration) -> Option<Duration> {
        let message = &self.messages[id];
        let receiver = &self.receivers[message.owner];
        let mut from = message
            .after
            .map_or(Some(message.committed), |before| arrival_time(&run.sent[before]))?
            .max(message.committed);
        let mut stops = Vec::from_iter(receiver.held.clone());
        if let Some((fault, during)) =
            receiver.fault.clone().filter(|(fault, _)| fault.allows_throttling() || *fault == FailureMode::Silent)
        {
            let last = match fault {
                FailureMode::Status(_) | FailureMode::Refusal(_) => Duration::ZERO,
                FailureMode::RetryAfter(wait) => {
                    if wait < MAX_AGE {
                        wait
                    } else {
                        MAX_AGE / 2
                    }
                }
                FailureMode::Silent | FailureMode::Unreachable => REQUEST_TIMEOUT,
            };
            stops.push(during.start..during.end.saturating_add(last));
        }
        stops.sort_by_key(|stop| stop.start);
        for stop in stops {
            from = if stop.start <= from.saturating_add(wait) { from.max(stop.end) } else { from };
        }
        from.checked_add(wait).filter(|by| *by < message.recorded + MAX_AGE)
    }

    /// The promise that the run has broken for a message.
    fn message_violation(
        &self,
        id: usize,
        run: &SimulationResult,
        plain: Option<Duration>,
        by: Option<Duration>,
    ) -> Option<&'static str> {
        let (message, attempts) = (&self.messages[id], &run.sent[id]);
        let held = self.receivers[message.owner].held.clone().unwrap_or_default();
        // A claim that its process did not outlive is repeated when its lease ends.
        let leases = LEASE_DURATION * self.deaths.iter().filter(|death| death.is_process).count() as u32;
        let began = attempts.first().map_or(Duration::MAX, |sent| sent.began);
        let left = |sent: &SentAttempt| (message.recorded + MAX_AGE).saturating_sub(sent.ended);
        // The release of a hold starts the maximum age again.
        let aged_from =
            |sent: &SentAttempt| if sent.began >= held.end { message.recorded.max(held.end) } else { message.recorded };
        let outlasts = |sent: &SentAttempt| sent.ended + retry_after(sent) > aged_from(sent) + MAX_AGE + SECOND;
        let has_died_in_claim = |by: Duration| {
            began <= by + leases
                && self.deaths.iter().any(|death| began.abs_diff(death.at + LEASE_DURATION) < DETECTION_DELAY * 4)
        };
        if message
            .after
            .is_some_and(|before| !attempts.is_empty() && arrival_time(&run.sent[before]).is_none_or(|at| began < at))
        {
            Some("a key is out of order")
        } else if attempts.iter().any(|sent| held.contains(&sent.began) && sent.began > held.start + SECOND / 100) {
            Some("a hold is ignored")
        } else if by.is_some_and(|by| began > by && !has_died_in_claim(by)) {
            Some("a first attempt is late")
        } else if plain.is_some() && arrival_time(attempts).is_none() && !self.is_documented_loss(message.owner) {
            Some("a message is lost")
        } else if !run.expired[id] && attempts.last().is_some_and(|last| outlasts(last) && left(last) > DETECTION_DELAY)
        {
            Some("a wait outlasts its message")
        } else if attempts.windows(2).any(|pair| {
            retry_after(&pair[0]) + SECOND < left(&pair[0]) && pair[1].began < pair[0].ended + retry_after(&pair[0])
        }) {
            Some("a Retry-After that fits is ignored")
        } else {
            None
        }
    }

    /// Guarantee 10 accepts that a backlog expires behind attempts that time out, or during a Retry-After.
    fn is_documented_loss(&self, owner: usize) -> bool {
        let receiver = &self.receivers[owner];
        let messages = &self.messages[receiver.messages.clone()];
        let has_silent_backlog = messages.iter().any(|message| message.declined == (u32::MAX, FailureMode::Silent));
        let has_long_backlog = messages.iter().any(|message| !message.is_urgent);
        has_silent_backlog || (has_long_backlog && matches!(receiver.fault, Some((FailureMode::RetryAfter(_), _))))
    }

    /// The promise that the run has broken for a receiver.
    fn receiver_violation(&self, owner: usize, run: &SimulationResult, plain_tries: usize) -> Option<&'static str> {
        let receiver = &self.receivers[owner];
        let own = self.messages.iter().zip(&run.sent).filter(|(message, _)| message.owner == owner);
        let mut times: Vec<Duration> = own.flat_map(|(_, attempts)| attempts.iter().map(|sent| sent.began)).collect();
        times.sort();
        let limit = receiver.per_second.map_or(usize::MAX, |rate| (rate + rate / 10 + 1) as usize);
        if times.iter().zip(times.iter().skip(limit)).any(|(first, last)| *last - *first < SECOND * 99 / 100) {
            return Some("a rate is exceeded");
        }
        // A death repeats the attempts in flight, and chance decides how many backoffs fit into a fault.
        let repeats = receiver.messages.len() * self.deaths.len();
        if times.len() > 2 * plain_tries + repeats + 20 {
            return Some("a receiver gets more than twice the plain rule's tries");
        }
        let is_dead = receiver.fault == Some((SERVICE_UNAVAILABLE, Duration::ZERO..Duration::MAX));
        let unpaused = 100 * self.replicas * (1 + self.deaths.len());
        (is_dead && receiver.held.is_none() && times.len() > unpaused + run.ended.as_secs() as usize)
            .then_some("a dead receiver is not spared")
    }
}

/// Returns each broken promise, with its seeds and an example.
fn find_violations(
    seeds: std::ops::Range<u64>,
    defect: Option<InjectedDefect>,
) -> BTreeMap<&'static str, (Vec<u64>, String)> {
    let mut broken = BTreeMap::<_, (Vec<u64>, String)>::new();
    for world in seeds.map(World::from_seed) {
        let run = replicas::simulate(&world, defect);
        let plain = plain::simulate_baseline(&world, |_| Duration::ZERO).arrivals;
        // With its unlimited slots, the plain rule would get a backlog through before a fault begins.
        let tries =
            plain::simulate_baseline(&world, |id| run.sent[id].first().map_or(Duration::ZERO, |sent| sent.began)).tries;
        let in_line: Vec<_> = (0..world.receivers.len()).map(|owner| world.max_queueing_time(owner)).collect();
        let mut note = |promise, example: &dyn Fn() -> String| {
            let (seeds, _) =
                broken.entry(promise).or_insert_with(|| (Vec::new(), format!("{:?} {}", world.deaths, example())));
            seeds.extend((seeds.last() != Some(&world.seed)).then_some(world.seed));
        };
        for (id, message) in world.messages.iter().enumerate() {
            let by = world.first_attempt_deadline(id, &run, in_line[message.owner]);
            if let Some(promise) = world.message_violation(id, &run, plain[id], by) {
                note(promise, &|| {
                    format!("{:?}\n{message:?} by {by:?}: {:?}", world.receivers[message.owner], run.sent[id])
                });
            }
        }
        for (owner, receiver) in world.receivers.iter().enumerate().take(12) {
            world
                .receiver_violation(owner, &run, tries[owner])
                .into_iter()
                .for_each(|promise| note(promise, &|| format!("{receiver:?}")));
        }
        if !run.has_ended {
            note("a delivery never ends", &|| format!("{:?}", world.receivers));
        }
        let attempts: usize = run.sent.iter().map(Vec::len).sum::<usize>() + world.messages.len();
        if run.statements > world.replicas * (12 * attempts + 30 * run.ended.as_secs() as usize) {
            note("claims spin", &|| {
                format!("{} statements for {attempts} attempts in {:?}", run.statements, run.ended)
            });
        }
    }
    broken
}

#[test]
fn no_world_starves_an_owner_or_loses_a_message() {
    let seeds = SeededRng::seeds_from_env("SCHEDULER_SEEDS", 0..support::sized(10, 100));
    let mut broken = find_violations(seeds.clone(), None);
    let (with_losses, example) = broken.remove("a message is lost").unwrap_or_default();
    let known = Vec::from_iter(SEEDS_WITH_KNOWN_LOSSES.into_iter().filter(|seed| seeds.contains(seed)));
    assert_eq!(with_losses, known, "the worlds that lose a message; the first: {example}");
    // Here the second replica has locked the lane whenever a probe succeeds.
    broken.extend(find_violations(223..224, None));
    let describe = |(promise, (seeds, example)): (&&str, &(Vec<u64>, String))| {
        format!("{promise} in {} worlds: {:?}\n{example}\n", seeds.len(), &seeds[..seeds.len().min(40)])
    };
    assert!(broken.is_empty(), "{}", broken.iter().map(describe).collect::<String>());
}

#[test]
fn a_lone_message_takes_one_statement_and_a_burst_keeps_to_the_window() {
    let receiver = world::SimulatedReceiver { latency: SECOND / 10, ..world::SimulatedReceiver::default() };
    let mut world = World { replicas: 1, slots: 768, receivers: vec![receiver], ..World::from_seed(0) };
    world.messages.clear();
    world.deaths.clear();
    world.record_message(0, SECOND * 3 / 2, Duration::ZERO, (0, SERVICE_UNAVAILABLE), false);
    world.record_backlog(0, SECOND * 5 / 2, 10, (0, SERVICE_UNAVAILABLE));

    let sent = replicas::simulate(&world, None).sent;
    let statements_before = |id: usize| (sent[id][0].began - world.messages[id].committed).as_millis() - 1;
    assert_eq!(statements_before(0), 1);
    assert_eq!((1..=10).filter(|id| statements_before(*id) <= 2).count(), 4);
}

#[test]
fn the_checks_find_each_planted_defect() {
    // Each search starts at a seed that has found the defect. It goes on from there if the worlds have changed.
    for (defect, promise, first) in [
        (InjectedDefect::EveryFailureIsTheReceivers, "a first attempt is late", 3),
        (InjectedDefect::NoWaitIsCut, "a wait outlasts its message", 3),
        (InjectedDefect::NoBackoff, "a receiver gets more than twice the plain rule's tries", 2),
        (InjectedDefect::NoPause, "a dead receiver is not spared", 93),
    ] {
        let seed = (first..1000).find(|seed| find_violations(*seed..seed + 1, Some(defect)).contains_key(promise));
        println!("{defect:?}: {seed:?}");
        assert!(seed.is_some(), "{defect:?}");
    }
}
