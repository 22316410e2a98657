//! Reports the health of this process for /health.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use postrider_actors::{
    ActorHealth, ActorState, ChannelHealth, ChildId, DatabaseFault, PendingCount, TaskHealth, TreeHealth,
};
use serde::Serialize;

use crate::host::subsystem::Subsystem;
use crate::queue::Connections;

/// The supervisor checks its children every second. After this long without progress, the supervisor or its runtime is
/// stuck, and only a restart of the process helps.
const SUPERVISOR_STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// The tasks without which deliveries can stop.
const REQUIRED_TASKS: [&str; 3] = ["heartbeat", "primary", "standby"];

/// The answer of a health route, for a host that serves it with another framework than axum.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct HealthAnswer {
    /// The HTTP status: 200, 503, or 404 for an unknown name.
    pub status: u16,
    /// The value of the header `Content-Type`.
    pub content_type: &'static str,
    /// Plain text, or JSON for `actors`.
    pub body: String,
}

impl HealthAnswer {
    const fn text(status: u16, body: String) -> Self {
        Self { status, content_type: "text/plain; charset=utf-8", body }
    }
}

/// Reports whether this process is alive and ready to deliver. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct HealthReporter {
    subsystem: Subsystem,
    draining: Arc<AtomicBool>,
    started: Instant,
}

impl HealthReporter {
    pub(crate) fn new(subsystem: Subsystem) -> Self {
        Self { subsystem, draining: Arc::default(), started: Instant::now() }
    }

    /// Reports this process as not ready from now on, because it is shutting down.
    pub(crate) fn set_draining(&self) {
        self.draining.store(true, Ordering::Relaxed);
    }

    /// The response to `/health/{name}?{query}`.
    pub(crate) fn respond(&self, name: &str, query: &str) -> HealthAnswer {
        match name {
            "live" => match self.liveness_problem() {
                None => HealthAnswer::text(200, "alive\n".to_owned()),
                Some(why) => HealthAnswer::text(503, format!("{why}\n")),
            },
            "ready" => self.readiness_response(query.split('&').any(|word| word == "verbose")),
            "actors" => {
                let body = serde_json::to_string(&self.report()).unwrap_or_default();
                HealthAnswer { status: 200, content_type: "application/json", body }
            }
            _ => HealthAnswer::text(404, "no such health route; use live, ready or actors\n".to_owned()),
        }
    }

    /// Why the process must be restarted, if it must. A database outage does not count, because a restart would lose
    /// the outcomes that wait for the database. Always `None` during a shutdown.
    fn liveness_problem(&self) -> Option<String> {
        let draining = self.draining.load(Ordering::Relaxed);
        if draining { None } else { find_liveness_problem(&self.subsystem.health().tree) }
    }

    /// The reasons why this process is not ready, one a line. If `verbose`, all conditions.
    fn readiness_response(&self, verbose: bool) -> HealthAnswer {
        let checks = self.readiness_checks(&self.subsystem.health().tree, &self.subsystem.database_faults());
        let line = |check: &ReadinessCheck| match &check.problem {
            Some(problem) if verbose => Some(format!("[-] {problem}\n")),
            Some(problem) => Some(format!("{problem}\n")),
            None => verbose.then(|| format!("[+] {}\n", check.condition)),
        };
        let text: String = checks.iter().filter_map(line).collect();
        match checks.iter().all(|check| check.problem.is_none()) {
            true => HealthAnswer::text(200, text + "ready\n"),
            false => HealthAnswer::text(503, text),
        }
    }

    fn readiness_checks(&self, tree: &TreeHealth, faults: &[ActorDatabaseFault]) -> Vec<ReadinessCheck> {
        let mut checks = vec![
            ReadinessCheck::new("not draining", self.draining.load(Ordering::Relaxed).then(|| "draining".to_owned())),
            ReadinessCheck::new("database reachable", describe_database_problem(tree, faults)),
        ];
        checks.extend(tree.channels.iter().map(|health| {
            let broken = matches!(health.state, ActorState::Down | ActorState::Stopped);
            let problem = broken.then(|| format!("channel {} {}", health.channel, health.state.as_str()));
            ReadinessCheck::new(format!("channel {} running", health.channel), problem)
        }));
        let is_missed =
            |task: &TaskHealth| task.state == ActorState::Down && REQUIRED_TASKS.contains(&task.name.as_str());
        let missed = self.subsystem.tasks().into_iter().filter(is_missed);
        checks.extend(missed.map(|task| ReadinessCheck::new("", Some(format!("task {} down", task.name)))));
        checks
    }

    fn report(&self) -> HealthReport {
        let health = self.subsystem.health();
        let faults = self.subsystem.database_faults();
        let checks = self.readiness_checks(&health.tree, &faults).into_iter();
        let reasons: Vec<String> = checks.filter_map(|check| check.problem).collect();
        let Connections { in_use, idle, most } = health.connections;
        HealthReport {
            version: env!("CARGO_PKG_VERSION"),
            uptime_seconds: self.started.elapsed().as_secs(),
            ready: reasons.is_empty(),
            reasons,
            connections: ConnectionsReport { in_use, idle, most },
            actors: health.tree.actors.iter().map(|actor| ActorReport::new(actor, &faults)).collect(),
            tasks: self.subsystem.tasks().into_iter().map(TaskReport::from).collect(),
            channels: health.tree.channels.iter().map(ChannelReport::from).collect(),
            channels_not_registered: health.not_registered.iter().map(UnregisteredChannelReport::from).collect(),
            hears_other_processes: health.hears_other_processes,
        }
    }
}

type ActorDatabaseFault = (ChildId, DatabaseFault);

/// One reason for all actors, because their faults are nearly always the same. /health/actors has the fault of each.
fn describe_database_problem(tree: &TreeHealth, faults: &[ActorDatabaseFault]) -> Option<String> {
    let is_unreachable = |actor: &&ActorHealth| actor.state == ActorState::DatabaseUnreachable;
    let first = tree.actors.iter().find(is_unreachable)?;
    let fault = faults.iter().find(|(child, _)| *child == first.child);
    // The actor may have recovered between the reading of `tree` and that of `faults`.
    Some(fault.map_or_else(|| "database unreachable".to_owned(), |(_, fault)| fault.to_string()))
}

fn find_liveness_problem(tree: &TreeHealth) -> Option<String> {
    if tree.actors.iter().any(|actor| actor.state == ActorState::Stopped) {
        return Some("the actors have ended".to_owned());
    }
    let supervisor = tree.actor(&ChildId::Supervisor);
    supervisor
        .is_some_and(|actor| actor.since_progress > SUPERVISOR_STALL_TIMEOUT)
        .then(|| "the supervisor is stuck".to_owned())
}

struct ReadinessCheck {
    /// A statement that is true if the check passes.
    condition: String,
    /// `None` if the condition is met.
    problem: Option<String>,
}

impl ReadinessCheck {
    fn new(condition: impl Into<String>, problem: Option<String>) -> Self {
        Self { condition: condition.into(), problem }
    }
}

/// The body of /health/actors.
#[derive(Debug, Serialize)]
struct HealthReport {
    version: &'static str,
    uptime_seconds: u64,
    ready: bool,
    reasons: Vec<String>,
    connections: ConnectionsReport,
    actors: Vec<ActorReport>,
    tasks: Vec<TaskReport>,
    channels: Vec<ChannelReport>,
    channels_not_registered: Vec<UnregisteredChannelReport>,
    hears_other_processes: bool,
}

#[derive(Debug, Serialize)]
struct ConnectionsReport {
    in_use: u32,
    idle: u32,
    most: u32,
}

#[derive(Debug, Serialize)]
struct ActorReport {
    name: String,
    kind: &'static str,
    channel: Option<String>,
    state: &'static str,
    restarts: u64,
    last_restart: Option<&'static str>,
    since_restart_seconds: Option<f64>,
    mailbox_depth: usize,
    in_flight: usize,
    since_progress_seconds: f64,
    /// The reason for the state `database_unreachable`.
    cause: Option<String>,
    sqlstate: Option<String>,
}

impl ActorReport {
    fn new(actor: &ActorHealth, faults: &[ActorDatabaseFault]) -> Self {
        let is_unreachable = actor.state == ActorState::DatabaseUnreachable;
        let fault = faults.iter().find(|(child, _)| is_unreachable && *child == actor.child).map(|(_, fault)| fault);
        Self {
            name: actor.child.to_string(),
            kind: actor.child.kind(),
            channel: actor.child.channel().map(ToString::to_string),
            state: actor.state.as_str(),
            restarts: actor.restarts,
            last_restart: actor.last_restart.map(|reason| reason.as_str()),
            since_restart_seconds: actor.since_restart.map(|since| since.as_secs_f64()),
            mailbox_depth: actor.mailbox_depth,
            in_flight: actor.in_flight,
            since_progress_seconds: actor.since_progress.as_secs_f64(),
            cause: fault.map(ToString::to_string),
            sqlstate: fault.and_then(DatabaseFault::sqlstate).map(str::to_owned),
        }
    }
}

#[derive(Debug, Serialize)]
struct TaskReport {
    name: String,
    state: &'static str,
    restarts: u64,
    last_restart: Option<&'static str>,
    since_restart_seconds: Option<f64>,
}

impl From<TaskHealth> for TaskReport {
    fn from(task: TaskHealth) -> Self {
        Self {
            name: task.name,
            state: task.state.as_str(),
            restarts: task.restarts,
            last_restart: task.last_restart.map(|reason| reason.as_str()),
            since_restart_seconds: task.since_restart.map(|since| since.as_secs_f64()),
        }
    }
}

#[derive(Debug, Serialize)]
struct ChannelReport {
    name: String,
    state: &'static str,
    pending: Option<u64>,
    oldest_pending_age_seconds: Option<f64>,
}

impl From<&ChannelHealth> for ChannelReport {
    fn from(channel: &ChannelHealth) -> Self {
        Self {
            name: channel.channel.to_string(),
            state: channel.state.as_str(),
            pending: channel.pending.as_ref().map(|count| count.pending),
            oldest_pending_age_seconds: channel.pending.as_ref().map(|count| count.oldest_age.as_secs_f64()),
        }
    }
}

#[derive(Debug, Serialize)]
struct UnregisteredChannelReport {
    name: String,
    pending: u64,
    oldest_pending_age_seconds: f64,
}

impl From<&PendingCount> for UnregisteredChannelReport {
    fn from(count: &PendingCount) -> Self {
        let name = count.channel.to_string();
        let oldest_pending_age_seconds = count.oldest_age.as_secs_f64();
        Self { name, pending: count.pending, oldest_pending_age_seconds }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn liveness_fails_only_if_a_restart_would_help() {
        let tree = |state, silent| {
            let actor = ActorHealth {
                child: ChildId::Supervisor,
                state,
                restarts: 9,
                last_restart: None,
                since_restart: None,
                mailbox_depth: 0,
                in_flight: 0,
                since_progress: Duration::from_secs(silent),
            };
            TreeHealth { actors: vec![actor], channels: Vec::new() }
        };
        for state in [ActorState::Running, ActorState::DatabaseUnreachable, ActorState::Down, ActorState::Draining] {
            assert_eq!(find_liveness_problem(&tree(state, 2)), None);
        }
        assert_eq!(find_liveness_problem(&tree(ActorState::Stopped, 2)).as_deref(), Some("the actors have ended"));
        assert_eq!(find_liveness_problem(&tree(ActorState::Running, 31)).as_deref(), Some("the supervisor is stuck"));
    }
}
