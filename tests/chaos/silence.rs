//! Silence that lasts until a replica acts on it. The replica gives up its call, waits for two more seconds, and then
//! asks the server over another connection to end the session. Short stalls end before that.

use std::time::Duration;

use crate::fault::{FaultKind, Scope};
use crate::nemesis::ChaosFixture;
use crate::proxy::Proxy;
use support::SeededRng;

/// The longest wait for a call. The replica may be frozen, or the server down.
const UNTIL_A_CALL: Duration = Duration::from_secs(1);
/// Longer than the poll interval, so that claims are among the calls that are caught.
const CATCHING: Duration = Duration::from_millis(500);
/// The longest wait for a replica's request: a call's timeout, its two seconds, and time for a busy machine.
const UNTIL_ASKED: Duration = Duration::from_millis(4500);
/// The longest wait if the server is silent. The first request can take a silent connection; the next comes 7 s later.
const UNTIL_ASKED_AGAIN: Duration = Duration::from_secs(12);
/// How long faults are tried after the storm, if other faults have spoilt every try during it. A try fails at once while
/// its replica is still starting, so a number of tries would not do.
const LATE_TRIES: Duration = Duration::from_secs(90);

/// Each is noted only if the replica's request reached the server.
pub const KINDS: [FaultKind; 4] = [
    FaultKind::LongStallAsSuperuser,
    FaultKind::LongStallAsPlainRole,
    FaultKind::SilentServerAsSuperuser,
    FaultKind::SilentServerAsPlainRole,
];

fn count(world: &ChaosFixture, kind: FaultKind) -> usize {
    world.log.faults().iter().filter(|fault| fault.kind == kind).count()
}

/// Tries the missing kinds in turn. Once every kind has happened, only a long run goes on, and skips most turns,
/// because each silence takes a replica out for seconds.
pub async fn outlast_a_call(world: &ChaosFixture, rng: &mut SeededRng) {
    let (turn, mut kinds) = (usize::try_from(rng.next_serial()).unwrap(), KINDS);
    kinds.rotate_left(turn % KINDS.len());
    let rarest =
        kinds.into_iter().filter(|kind| world.size.can_have(*kind)).min_by_key(|kind| count(world, *kind)).unwrap();
    if count(world, rarest) == 0 || (world.size.long && turn % 6 == 5) {
        cause(world, rng, rarest).await;
    }
}

/// Causes the kinds that have not happened yet.
pub async fn catch_up(world: &ChaosFixture, rng: &mut SeededRng) {
    let begun = std::time::Instant::now();
    for kind in KINDS.into_iter().filter(|kind| world.size.can_have(*kind)) {
        while count(world, kind) == 0 && begun.elapsed() < LATE_TRIES {
            cause(world, rng, kind).await;
        }
    }
}

async fn cause(world: &ChaosFixture, rng: &mut SeededRng, kind: FaultKind) {
    let fits = |place: &usize| world.size.hosting.is_superuser(*place) == kind.needs_superuser();
    let places: Vec<_> = (0..world.fleet.len()).filter(fits).collect();
    let place = places[rng.index(places.len())];
    let (direction, away) = (rng.index(2), rng.millis_between(300, 1000));
    *world.spared.lock().unwrap() = Some(place);
    let (proxy, from, first) = (&world.fleet.proxies[place], world.clock.now(), world.fleet.replica(place).await);

    let mut has_asked = false;
    if catch_calls(proxy, direction).await {
        let is_silent = matches!(kind, FaultKind::SilentServerAsSuperuser | FaultKind::SilentServerAsPlainRole);
        if is_silent {
            proxy.go_silent();
            tokio::time::sleep(away).await;
            proxy.answer_new_connections();
        }
        // No request follows if a restart of the server has closed the stalled connections.
        let before = proxy.askings();
        let deadline = if is_silent { UNTIL_ASKED_AGAIN } else { UNTIL_ASKED };
        within(deadline, || proxy.askings() > before || proxy.calls_caught() == 0).await;
        has_asked = proxy.askings() > before;
    }
    proxy.release_calls();
    proxy.cut_silent();

    *world.spared.lock().unwrap() = None;
    world.fault(if has_asked { kind } else { FaultKind::Stalled }, Scope::Replica { replica: first }, from);
    // A replica that was started meanwhile was hit too.
    let replica = world.fleet.replica(place).await;
    if replica != first {
        world.fault(FaultKind::Stalled, Scope::Replica { replica }, from);
    }
}

/// Stalls connections in the middle of a call, and returns whether there were any. A stall at a random moment mostly
/// hits the test of an idle connection, which a replica closes without asking the server.
pub async fn catch_calls(proxy: &Proxy, direction: usize) -> bool {
    proxy.catch_calls(Some(direction));
    within(UNTIL_A_CALL, || proxy.calls_caught() > 0).await;
    tokio::time::sleep(CATCHING).await;
    proxy.catch_calls(None);
    proxy.calls_caught() > 0
}

async fn within(deadline: Duration, condition: impl Fn() -> bool) {
    let begun = std::time::Instant::now();
    while !condition() && begun.elapsed() < deadline {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}
