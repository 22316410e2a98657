//! The nemeses: tasks that break things, each by a script of its own from the seed.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::clock::Clock;
use crate::cluster::Cluster;
use crate::fault::{Fault, FaultKind, Nemesis, Scope};
use crate::fleet::Fleet;
use crate::locks::{lock_deliveries, lock_keys, lock_lanes};
use crate::logins::LoginHost;
use crate::names::{Failure, Names};
use crate::processes::Signal;
use crate::proxy::{CommitCut, Proxy};
use crate::receiver::Receiver;
use crate::record::Log;
use crate::replica::ENDED;
use crate::settings::{Size, lease, slowed};
use crate::silence::{self, outlast_a_call};
use crate::silent_operator::silence_an_operator;
use crate::standby::lose_the_standby;
use support::SeededRng;
use support::logins::Excuse;

/// Time for a busy machine to carry out an order, and for the fault to show.
const SETTLING: Duration = Duration::from_millis(500);
/// Long enough for sends to begin, and shorter than their timeout for connecting.
const UNREAD: Duration = Duration::from_millis(250);

/// Everything that can be broken.
pub struct ChaosFixture {
    pub size: Size,
    pub clock: Clock,
    pub log: Arc<Log>,
    pub cluster: Mutex<Cluster>,
    pub fleet: Fleet,
    pub hosts: Proxy,
    /// Only faults of the server itself reach this host.
    pub host: LoginHost,
    pub receiver: Receiver,
    pub names: Names,
    /// Replicas whose supervisor was killed. Their processes end by themselves.
    pub to_end: std::sync::Mutex<HashSet<u32>>,
    /// The place that a long silence hits. Kills, freezes and cuts go elsewhere, or they would end most silences early.
    pub spared: std::sync::Mutex<Option<usize>>,
}

impl ChaosFixture {
    pub fn fault(&self, kind: FaultKind, scope: Scope, from: Duration) {
        self.log.fault(Fault { kind, scope, from, until: self.clock.now() + SETTLING });
    }

    fn place(&self, rng: &mut SeededRng) -> usize {
        self.unless_spared(rng.index(self.fleet.len()))
    }

    fn unless_spared(&self, place: usize) -> usize {
        if *self.spared.lock().unwrap() == Some(place) { (place + 1) % self.fleet.len() } else { place }
    }
}

/// Runs every nemesis until the storm is over, and leaves nothing broken.
pub async fn storm(world: &Arc<ChaosFixture>, over: &CancellationToken) {
    let mut nemeses = JoinSet::new();
    let size = world.size.clone();
    macro_rules! every {
        ($part:literal, $nemesis:ident, $pause:expr, $act:expr) => {
            if size.nemeses.contains(&Nemesis::$nemesis) {
                let (world, over) = (Arc::clone(world), over.clone());
                let mut rng = SeededRng::new(world.size.seed, $part);
                nemeses.spawn(async move {
                    loop {
                        tokio::select! {
                            () = over.cancelled() => return,
                            () = tokio::time::sleep(slowed($pause)) => {}
                        }
                        $act(&world, &mut rng).await;
                    }
                });
            }
        };
    }
    every!(10, Actors, size.kill_actor_every, kill_an_actor);
    every!(11, Replicas, size.kill_replica_every, kill_a_replica);
    every!(12, Freezes, size.freeze_every, freeze_a_replica);
    every!(13, Database, size.database_fault_every, break_the_database);
    every!(14, Connections, size.cut_every, cut_a_connection);
    every!(15, Receiver, Duration::from_millis(8500), silence_the_receiver);
    every!(16, Locks, size.lock_every, lock_deliveries);
    every!(17, Locks, size.lock_every, lock_keys);
    every!(18, Locks, size.lock_every, lock_lanes);
    every!(19, Standby, size.standby_away_every, lose_the_standby);
    every!(20, Names, size.names_fail_every, break_the_name_server);
    every!(21, Silence, size.silence_every, outlast_a_call);
    every!(23, Operators, Duration::from_secs(3), silence_an_operator);
    while let Some(ended) = nemeses.join_next().await {
        ended.unwrap();
    }
    if size.nemeses.contains(&Nemesis::Silence) {
        silence::catch_up(world, &mut SeededRng::new(size.seed, 22)).await;
    }
}

/// Restarts replicas that have ended, as a host's process manager would, until it is told to stop.
pub async fn keep_replicas_running(world: Arc<ChaosFixture>, over: CancellationToken) {
    while !over.is_cancelled() {
        let from = world.clock.now();
        for (replica, status) in world.fleet.mend().await {
            let expected = world.to_end.lock().unwrap().contains(&replica) && status.code() == Some(ENDED);
            assert!(expected, "replica {replica} ended by itself: {status}");
            world.log.fault(Fault {
                kind: FaultKind::SupervisorKilled,
                scope: Scope::Replica { replica },
                from: from.saturating_sub(SETTLING),
                until: world.clock.now() + SETTLING,
            });
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

async fn kill_an_actor(world: &ChaosFixture, rng: &mut SeededRng) {
    let (place, from) = (world.place(rng), world.clock.now());
    let channel = rng.index(2);
    let (kind, child) = match rng.below(100) {
        0..50 => (FaultKind::SenderKilled, format!("sender {channel} {}", rng.below(2))),
        50..92 => (FaultKind::ClaimerKilled, format!("claimer {channel}")),
        92..98 => (FaultKind::CleanupOrGaugeKilled, ["cleanup", "gauge"][channel].to_owned()),
        // `keep_replicas_running` notes this fault once the process has ended.
        _ => {
            let replica = world.fleet.kill_actor(place, "supervisor").await;
            world.to_end.lock().unwrap().extend(replica);
            return;
        }
    };
    let Some(replica) = world.fleet.kill_actor(place, &child).await else { return };
    let scope = match kind {
        FaultKind::SenderKilled => Scope::Senders { replica, channel },
        FaultKind::ClaimerKilled => Scope::Claimer { replica },
        _ => Scope::Harmless,
    };
    world.fault(kind, scope, from);
}

async fn kill_a_replica(world: &ChaosFixture, rng: &mut SeededRng) {
    let (place, from) = (world.place(rng), world.clock.now());
    // Every second time, make sure that the receiver has unread requests. Otherwise only luck would hit that gap.
    let unread = rng.next_serial().is_multiple_of(2);
    if unread {
        world.receiver.set_deaf(true);
        tokio::time::sleep(UNREAD).await;
    }
    let replica = world.fleet.kill(place).await;
    if unread {
        world.receiver.set_deaf(false);
        world.fault(FaultKind::ReceiverOut, Scope::Receiver, from);
    }
    world.fault(FaultKind::ReplicaKilled, Scope::Replica { replica }, from);
}

async fn freeze_a_replica(world: &ChaosFixture, rng: &mut SeededRng) {
    let (place, from) = (world.place(rng), world.clock.now());
    let replica = world.fleet.replica(place).await;
    world.fleet.signal(place, replica, Signal::Stop).await;
    let lease = u64::try_from(lease().as_millis()).unwrap();
    tokio::time::sleep(rng.millis_between(lease / 2, lease * 3)).await;
    world.fleet.signal(place, replica, Signal::Continue).await;
    world.fault(FaultKind::ReplicaFrozen, Scope::Replica { replica }, from);
}

async fn break_the_database(world: &ChaosFixture, rng: &mut SeededRng) {
    let mut cluster = world.cluster.lock().await;
    let (from, since) = (world.clock.now(), Instant::now());
    // In turn, so that each kind comes even in a short run.
    let kind = match rng.next_serial() % 4 {
        0 | 2 => {
            cluster.kill().await;
            cluster.start_again().await;
            FaultKind::PostmasterKilled
        }
        1 => {
            cluster.stop().await;
            cluster.start_again().await;
            FaultKind::DatabaseRestarted
        }
        _ => {
            let mut connection = cluster.connect().await;
            sqlx::query("select pg_terminate_backend(pid) from pg_stat_activity where datname = current_database() and pid <> pg_backend_pid()")
                .fetch_all(&mut connection)
                .await
                .unwrap();
            FaultKind::SessionsTerminated
        }
    };
    let excuse = if kind == FaultKind::SessionsTerminated { Excuse::SessionsTerminated } else { Excuse::ServerDown };
    world.host.logins.excuse(excuse(since..Instant::now()));
    world.fault(kind, Scope::Database, from);
}

async fn cut_a_connection(world: &ChaosFixture, rng: &mut SeededRng) {
    // The hosts' proxy counts as one more place.
    let place = world.unless_spared(rng.index(world.fleet.len() + 1));
    let (proxy, scope) = match world.fleet.proxies.get(place) {
        Some(proxy) => (proxy, Scope::Replica { replica: world.fleet.replica(place).await }),
        None => (&world.hosts, Scope::Harmless),
    };
    let from = world.clock.now();
    match rng.below(100) {
        0..25 => {
            proxy.cut_all();
            world.fault(FaultKind::ConnectionsCut, scope, from);
        }
        25..75 => {
            // A cut needs a COMMIT to come by, so a short run has few. The rarer kind comes next, so that both occur.
            let done =
                |cut| world.fleet.proxies.iter().chain([&world.hosts]).map(|one| one.commits_cut(cut)).sum::<u64>();
            let cut =
                if done(CommitCut::Before) <= done(CommitCut::After) { CommitCut::Before } else { CommitCut::After };
            let before = proxy.commits_cut(cut);
            proxy.arm(cut);
            let deadline = from + Duration::from_secs(1);
            while proxy.commits_cut(cut) == before && world.clock.now() < deadline {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
            proxy.disarm();
            let kind = if cut == CommitCut::Before { FaultKind::CommitCutBefore } else { FaultKind::CommitCutAfter };
            if proxy.commits_cut(cut) > before {
                world.fault(kind, scope, from);
            }
        }
        _ => {
            let direction = rng.index(2);
            proxy.stall(direction, true);
            tokio::time::sleep(rng.millis_between(300, 2500)).await;
            proxy.stall(direction, false);
            world.fault(FaultKind::Stalled, scope, from);
            // A replica that was started meanwhile was stalled too.
            if let Scope::Replica { replica: before } = scope {
                let replica = world.fleet.replica(place).await;
                if replica != before {
                    world.fault(FaultKind::Stalled, Scope::Replica { replica }, from);
                }
            }
        }
    }
}

async fn silence_the_receiver(world: &ChaosFixture, _: &mut SeededRng) {
    let from = world.clock.now();
    world.receiver.set_out(true);
    tokio::time::sleep(Duration::from_secs(1)).await;
    world.receiver.set_out(false);
    world.fault(FaultKind::ReceiverOut, Scope::Receiver, from);
}

async fn break_the_name_server(world: &ChaosFixture, rng: &mut SeededRng) {
    let (failure, kind) = match rng.next_serial() % 3 {
        0 => (Failure::ServFail, FaultKind::NamesServFail),
        1 => (Failure::Silent, FaultKind::NamesSilent),
        _ => (Failure::SilentOnAaaa, FaultKind::NamesSilentOnAaaa),
    };
    let (from, before) = (world.clock.now(), world.names.failed());
    world.names.fail(Some(failure));
    tokio::time::sleep(rng.millis_between(1000, 3000)).await;
    world.names.fail(None);
    // An attempt without an address reaches no receiver, so it explains no repeat.
    if world.names.failed() > before {
        world.fault(kind, Scope::Harmless, from);
    }
}
