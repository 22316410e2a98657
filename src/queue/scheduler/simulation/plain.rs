//! Runs a world under the plain rule. It attempts whatever is due and not held, with any number of slots, and retries after the
//! backoff, whatever the receiver asks for.

use std::collections::BTreeSet;
use std::time::Duration;

use postrider_actors::{Backoff, Outcome};

use super::world::{LoadByServer, World};

pub(super) struct BaselineResult {
    /// For each message.
    pub(super) arrivals: Vec<Option<Duration>>,
    /// For each receiver.
    pub(super) tries: Vec<usize>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct PlannedAttempt {
    at: Duration,
    id: usize,
    number: u32,
    expires: Duration,
}

/// No message goes before it `begins`.
pub(super) fn simulate_baseline(world: &World, begins: impl Fn(usize) -> Duration) -> BaselineResult {
    let plan = |id: usize, number, due: Duration, expires| {
        let message = &world.messages[id];
        let held = world.receivers[message.owner].held.clone().unwrap_or_default();
        let ready = due.max(message.committed);
        let at = ready.max(begins(id));
        if ready < held.end && held.start <= at {
            PlannedAttempt { at: at.max(held.end), id, number, expires: held.end + world.max_age }
        } else {
            PlannedAttempt { at, id, number, expires }
        }
    };
    let first = |id: usize, due| plan(id, 1, due, world.messages[id].recorded + world.max_age);

    let mut plain =
        BaselineResult { arrivals: vec![None; world.messages.len()], tries: vec![0; world.receivers.len()] };
    let mut workload = LoadByServer::default();
    let heads = (0..world.messages.len()).filter(|id| world.messages[*id].after.is_none());
    let mut planned: BTreeSet<_> = heads.map(|id| first(id, Duration::ZERO)).collect();
    while let Some(PlannedAttempt { at, id, number, expires }) = planned.pop_first() {
        if at >= expires {
            continue;
        }
        let (outcome, took) = world.simulate_attempt(&world.messages[id], number, at, &mut workload);
        plain.tries[world.messages[id].owner] += 1;
        if matches!(outcome, Outcome::Failed { .. }) {
            continue;
        }
        if outcome != Outcome::Succeeded {
            let wait = Backoff::default().wait(number, world.jitter(id, number));
            planned.insert(plan(id, number + 1, at + took + wait, expires));
            continue;
        }
        plain.arrivals[id] = Some(at + took);
        if world.messages.get(id + 1).is_some_and(|next| next.after == Some(id)) {
            planned.insert(first(id + 1, at + took));
        }
    }
    plain
}
