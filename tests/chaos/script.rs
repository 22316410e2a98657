//! The faults of the small run. They come one after another, and each waits for the event that it must hit. So a slow
//! machine takes longer, but has the same faults.

use std::time::{Duration, Instant};

use crate::channel::CHANNELS;
use crate::fault::{Fault, FaultKind, Scope};
use crate::nemesis::ChaosFixture;
use crate::processes::Signal;
use crate::proxy::CommitCut;
use crate::receiver::Received;
use crate::settings::{TIMEOUT, send_timeout};
use crate::silent_operator::cancel_reminder;
use crate::worker_log::{self, Line};
use support::eventually;
use support::logins::Excuse;

pub async fn play(world: &ChaosFixture) {
    for channel in 0..CHANNELS.len() {
        eventually(TIMEOUT, "senders die in mid-send", async || kill_senders(world, channel).await).await;
    }
    kill_the_other_actors(world).await;
    eventually(TIMEOUT, "a replica dies in mid-send", async || kill_a_replica(world).await).await;
    kill_a_supervisor(world).await;
    freeze_a_replica_and_cut_connections(world).await;
    eventually(TIMEOUT, "an operator goes silent", async || cancel_reminder(world).await).await;
    kill_the_postmaster(world).await;
}

/// A request that the receiver has read and does not answer.
struct Unanswered {
    request: Received,
    /// The place of the replica that sent it.
    place: usize,
}

impl Unanswered {
    async fn next(world: &ChaosFixture, channel: usize) -> Self {
        loop {
            let request = tokio::time::timeout(TIMEOUT, world.receiver.leave_unanswered(channel)).await;
            let request = request.expect("no replica sends").unwrap();
            // The request can be the last one of a replica that was killed.
            for place in 0..world.fleet.len() {
                if world.fleet.replica(place).await == request.replica {
                    return Self { request, place };
                }
            }
        }
    }

    /// The line of the replica's log that tells how the attempt ended.
    fn end(&self, world: &ChaosFixture) -> Option<Line> {
        let lines = worker_log::read(&world.fleet.log(self.request.replica));
        let own = lines.iter().find_map(|line| match line {
            Line::Began { delivery, token, .. } if *delivery == self.request.delivery => Some(*token),
            _ => None,
        });
        let own = own.unwrap();
        lines
            .into_iter()
            .find(|line| matches!(line, Line::Ended { token, .. } | Line::Dropped { token, .. } if *token == own))
    }
}

/// Returns false if the send timeout may have ended the attempt first.
async fn kill_senders(world: &ChaosFixture, channel: usize) -> bool {
    let send = Unanswered::next(world, channel).await;
    let Received { replica, at, .. } = send.request;
    for index in 0..2 {
        world.fleet.kill_actor(send.place, &format!("sender {channel} {index}")).await.unwrap();
    }
    eventually(TIMEOUT, "the attempt ends", async || send.end(world).is_some()).await;
    world.fault(FaultKind::SenderKilled, Scope::Senders { replica, channel }, at);
    matches!(send.end(world), Some(Line::Dropped { after, .. }) if after < send_timeout() * 3 / 4)
}

async fn kill_the_other_actors(world: &ChaosFixture) {
    let Unanswered { request, place } = Unanswered::next(world, 0).await;
    for child in ["claimer 0", "claimer 1", "cleanup", "gauge"] {
        world.fleet.kill_actor(place, child).await.unwrap();
    }
    world.fault(FaultKind::ClaimerKilled, Scope::Claimer { replica: request.replica }, request.at);
    world.fault(FaultKind::CleanupOrGaugeKilled, Scope::Harmless, request.at);
}

/// Returns false if the send timeout ended the attempt first.
async fn kill_a_replica(world: &ChaosFixture) -> bool {
    let send = Unanswered::next(world, 0).await;
    let replica = world.fleet.kill(send.place).await;
    world.fault(FaultKind::ReplicaKilled, Scope::Replica { replica }, send.request.at);
    until_replaced(world, &send).await;
    send.end(world).is_none()
}

/// `keep_replicas_running` notes this fault once the process has ended.
async fn kill_a_supervisor(world: &ChaosFixture) {
    let send = Unanswered::next(world, 1).await;
    world.to_end.lock().unwrap().insert(send.request.replica);
    world.fleet.kill_actor(send.place, "supervisor").await.unwrap();
    until_replaced(world, &send).await;
}

async fn until_replaced(world: &ChaosFixture, send: &Unanswered) {
    let is_replaced = async || world.fleet.replica(send.place).await != send.request.replica;
    eventually(TIMEOUT, "another replica starts", is_replaced).await;
}

/// The replica stands still until two commits of hosts have been cut, and wakes up without its connections.
async fn freeze_a_replica_and_cut_connections(world: &ChaosFixture) {
    let Unanswered { request: Received { replica, at, .. }, place } = Unanswered::next(world, 1).await;
    world.fleet.signal(place, replica, Signal::Stop).await;
    world.fleet.proxies[place].cut_all();
    for (cut, kind) in [(CommitCut::Before, FaultKind::CommitCutBefore), (CommitCut::After, FaultKind::CommitCutAfter)]
    {
        world.hosts.arm(cut);
        eventually(TIMEOUT, "a commit is cut", async || world.hosts.commits_cut(cut) > 0).await;
        world.fault(kind, Scope::Harmless, at);
    }
    world.fleet.signal(place, replica, Signal::Continue).await;
    for kind in [FaultKind::ReplicaFrozen, FaultKind::ConnectionsCut] {
        world.fault(kind, Scope::Replica { replica }, at);
    }
}

/// A crash can undo the claims of unordered deliveries. On a slow machine, no time limits when those were made and
/// when they are sent. So this fault comes last, and counts from a checkpoint to the end of the run.
async fn kill_the_postmaster(world: &ChaosFixture) {
    let (mut cluster, from) = (world.cluster.lock().await, world.clock.now());
    sqlx::raw_sql("checkpoint").execute(&mut cluster.connect().await).await.unwrap();
    Unanswered::next(world, 0).await;
    let since = Instant::now();
    cluster.kill().await;
    cluster.start_again().await;
    world.host.logins.excuse(Excuse::ServerDown(since..Instant::now()));
    let until = from + Duration::from_secs(3600);
    world.log.fault(Fault { kind: FaultKind::PostmasterKilled, scope: Scope::Database, from, until });
    world.host.logins.until_all_sessions_work().await;
}
