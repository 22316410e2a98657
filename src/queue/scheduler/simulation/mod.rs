//! Checks order and progress in seeded worlds with many owners, and compares the result with the *plain rule* (guarantees 4, 7 and
//! 10). The plain rule attempts every delivery that is due and not held, and retries after the backoff. The schedulers are real.
//! The tables are a model of the statements, which tests/database checks on PostgreSQL.
//!
//! `SCHEDULER_SEEDS=0..100000` chooses other seeds.
#![allow(clippy::unwrap_used, clippy::expect_used)]

mod replicas;
mod table;
mod world;

use std::collections::BTreeMap;
use std::time::Duration;

use postrider_actors::{Outcome, Verdict};

use self::replicas::{Defect, Run, Sent, verdict};
use self::table::LEASE;
pub(super) use self::table::lease;
use self::world::{Fault, MAX_AGE, RETRY_AFTER, TIMEOUT, World};
use crate::model::dice::Dice;

const SECOND: Duration = Duration::from_secs(1);
/// The time for polls, probes and the end of a hold to be noticed.
const NOTICED: Duration = Duration::from_secs(4);

fn arrival(attempts: &[Sent]) -> Option<Duration> {
    attempts.iter().find(|sent| sent.outcome == Some(Outcome::Succeeded)).map(|sent| sent.ended)
}

impl World {
    /// Whether the plain rule delivers each message: it attempts whatever is due and not held, and retries after the backoff.
    fn plain(&self) -> Vec<Option<Duration>> {
        let (dice, mut arrivals) = (&mut Dice::of(!self.seed), Vec::<Option<Duration>>::new());
        for message in &self.messages {
            let held = self.receivers[message.owner].held.clone().unwrap_or_default();
            let (mut due, mut since) =
                (message.after.map_or(Some(Duration::ZERO), |before| arrivals[before]), message.recorded);
            let attempts = (1..).map_while(|number| {
                let mut at = due?.max(message.committed);
                if held.contains(&at) {
                    (at, since) = (held.end, held.end);
                }
                let (outcome, took) = self.attempt(message, number, at);
                due = match verdict(outcome, number, dice) {
                    Verdict::Retry { wait, .. } => Some(at + took + wait),
                    _ => None,
                };
                (at < since + MAX_AGE).then_some((outcome == Outcome::Succeeded).then_some(at + took))
            });
            arrivals.push(attempts.flatten().next());
        }
        arrivals
    }

    /// The deadline for a message's first attempt. `None` if its receiver is never there for it.
    fn first_attempt_by(&self, id: usize, run: &Run) -> Option<Duration> {
        let message = &self.messages[id];
        let receiver = &self.receivers[message.owner];
        let mut from =
            message.after.map_or(Some(message.committed), |before| arrival(&run.sent[before]))?.max(message.committed);
        let siblings = receiver.messages;
        // The owner's other messages may come first, with a retry each, at the pace that the receiver has shown.
        let is_overloaded = receiver.fault.as_ref().is_some_and(|(fault, _)| *fault != Fault::Broken)
            || receiver.new_url_down.is_some();
        let each = (receiver.takes + Duration::from_millis(10)) / if is_overloaded { 3 } else { 4 };
        let each = each.max(receiver.per_second.map_or(Duration::ZERO, |rate| SECOND * 5 / 4 / rate));
        let mut wait = NOTICED + each * siblings * 2;
        if receiver.fault.is_some() || receiver.held.is_some() || receiver.new_url_down.is_some() || siblings > 32 {
            // A slow start, and a lap for a late commit.
            wait += SECOND * if message.committed > message.recorded + SECOND { 16 } else { 6 };
        }
        let mut stops = Vec::from_iter(receiver.held.clone().into_iter().chain(receiver.new_url_down.clone()));
        if let Some((fault, during)) = receiver.fault.clone().filter(|(fault, _)| *fault != Fault::Broken) {
            let last = match fault {
                Fault::Silent => TIMEOUT,
                Fault::Asking => RETRY_AFTER,
                _ => Duration::ZERO,
            };
            if message.has_new_url {
                // Three answers show that the old URL is down, to each replica and again after each death.
                wait += last * 3 * (1 + self.deaths.len() as u32);
            } else {
                stops.push(during.start..during.end.saturating_add(last));
            }
        }
        stops.sort_by_key(|stop| stop.start);
        for stop in stops {
            from = if stop.start <= from.saturating_add(wait) { from.max(stop.end) } else { from };
        }
        from.checked_add(wait).filter(|by| *by < message.recorded + MAX_AGE)
    }

    /// The promise that the run has broken for a message.
    fn violation(&self, id: usize, run: &Run, plain: Option<Duration>) -> Option<&'static str> {
        let (message, attempts) = (&self.messages[id], &run.sent[id]);
        let held = self.receivers[message.owner].held.clone().unwrap_or_default();
        // A claim that its process did not outlive is repeated when its lease ends.
        let leases = LEASE * self.deaths.iter().filter(|death| death.is_process).count() as u32;
        let began = attempts.first().map_or(Duration::MAX, |sent| sent.began);
        let has_died_in_claim = |by: Duration| {
            began <= by + leases && self.deaths.iter().any(|death| began.abs_diff(death.at + LEASE) < NOTICED * 4)
        };
        if message
            .after
            .is_some_and(|before| !attempts.is_empty() && arrival(&run.sent[before]).is_none_or(|at| began < at))
        {
            Some("a key is out of order")
        } else if attempts.iter().any(|sent| held.contains(&sent.began) && sent.began > held.start + SECOND / 100) {
            Some("a hold is ignored")
        } else if self.first_attempt_by(id, run).is_some_and(|by| began > by && !has_died_in_claim(by)) {
            Some("a first attempt is late")
        } else if run.expired[id] && plain.is_some() && self.was_left_waiting(id, run) {
            Some("a message is lost")
        } else {
            None
        }
    }

    /// Whether a message that expired was due in good time. Otherwise its last backoff was unlucky, as it can be under any rule.
    fn was_left_waiting(&self, id: usize, run: &Run) -> bool {
        let (message, attempts) = (&self.messages[id], &run.sent[id]);
        let longest = |last: &Sent| {
            if last.outcome.is_none() {
                LEASE
            } else {
                postrider_actors::Backoff::default().bound(attempts.len() as u32)
            }
        };
        let due = attempts.last().map_or(message.committed, |last| last.ended + longest(last));
        message.after.is_none()
            && due + MAX_AGE / 10 < message.recorded + MAX_AGE
            && self.first_attempt_by(id, run).is_some()
    }

    /// The promise that the run has broken for a receiver.
    fn excess(&self, owner: usize, run: &Run) -> Option<&'static str> {
        let receiver = &self.receivers[owner];
        let own = self.messages.iter().zip(&run.sent).filter(|(message, _)| message.owner == owner);
        let mut times: Vec<Duration> = own.flat_map(|(_, attempts)| attempts.iter().map(|sent| sent.began)).collect();
        times.sort();
        let most = receiver.per_second.map_or(usize::MAX, |rate| (rate + rate / 10 + 1) as usize);
        if times.iter().zip(times.iter().skip(most)).any(|(first, last)| *last - *first < SECOND * 99 / 100) {
            return Some("a rate is exceeded");
        }
        let is_dead =
            receiver.fault == Some((Fault::Dead, Duration::ZERO..Duration::MAX)) && receiver.moves_at.is_none();
        let unpaused = 100 * self.replicas * (1 + self.deaths.len());
        (is_dead && receiver.held.is_none() && times.len() > unpaused + run.ended.as_secs() as usize)
            .then_some("a dead receiver is not spared")
    }
}

/// Returns each broken promise, with its seeds and an example.
fn check(seeds: std::ops::Range<u64>, defect: Option<Defect>) -> BTreeMap<&'static str, (Vec<u64>, String)> {
    let mut broken = BTreeMap::<_, (Vec<u64>, String)>::new();
    let (mut messages, mut missed) = (0, [0, 0]);
    for world in seeds.map(World::of) {
        let (run, plain) = (replicas::run(&world, defect), world.plain());
        let mut note = |promise, example: &dyn Fn() -> String| {
            let (seeds, _) =
                broken.entry(promise).or_insert_with(|| (Vec::new(), format!("{:?} {}", world.deaths, example())));
            seeds.extend((seeds.last() != Some(&world.seed)).then_some(world.seed));
        };
        for (id, message) in world.messages.iter().enumerate() {
            if let Some(promise) = world.violation(id, &run, plain[id]) {
                let by = world.first_attempt_by(id, &run);
                note(promise, &|| {
                    format!("{:?}\n{message:?} by {by:?}: {:?}", world.receivers[message.owner], run.sent[id])
                });
            }
            if plain[id].or(arrival(&run.sent[id])).is_some() {
                missed = [
                    missed[0] + usize::from(plain[id].is_none()),
                    missed[1] + usize::from(arrival(&run.sent[id]).is_none()),
                ];
                messages += 1;
            }
        }
        for (owner, receiver) in world.receivers.iter().enumerate().take(12) {
            world.excess(owner, &run).into_iter().for_each(|promise| note(promise, &|| format!("{receiver:?}")));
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
    println!(
        "Of {messages} messages that either delivered, the plain rule missed {} and Postrider {}.",
        missed[0], missed[1]
    );
    // Chance decides whose last backoff overshoots.
    if missed[1] > missed[0] + 5 + messages / 5000 {
        broken.insert("more is missed than under the plain rule", (Vec::new(), String::new()));
    }
    broken
}

#[test]
fn no_world_starves_an_owner_or_loses_a_message() {
    let mut broken = check(Dice::seeds("SCHEDULER_SEEDS", 0..support::sized(10, 100)), None);
    // The next test finds its planted defects in the worlds 15, 20 and 38. In 67,915, retries to a dead URL hide the only
    // delivery to the new one.
    for seed in [15, 20, 38, 67_915] {
        broken.extend(check(seed..seed + 1, None));
    }
    let told = |(promise, (seeds, example)): (&&str, &(Vec<u64>, String))| {
        format!("{promise} in {} worlds: {:?}\n{example}\n", seeds.len(), &seeds[..seeds.len().min(12)])
    };
    assert!(broken.is_empty(), "{}", broken.iter().map(told).collect::<String>());
}

#[test]
fn the_checks_find_each_planted_defect() {
    // Each search starts at a seed that has found the defect. It goes on from there if the worlds have changed.
    for (defect, promise, first) in [
        (Defect::EveryPauseIsOfAll, "a first attempt is late", 0),
        (Defect::NoNewUrlIsSeen, "a first attempt is late", 15),
        (Defect::LapsNeverStartOver, "a message is lost", 38),
        (Defect::NoPause, "a dead receiver is not spared", 20),
    ] {
        let seed = (first..1000).find(|seed| check(*seed..seed + 1, Some(defect)).contains_key(promise));
        println!("{defect:?}: {seed:?}");
        assert!(seed.is_some(), "{defect:?}");
    }
}
