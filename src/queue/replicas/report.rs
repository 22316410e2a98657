//! Reads the last heartbeat of every replica for operators, and judges which replicas and actors have problems.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use chrono::{DateTime, TimeDelta, Utc};
use postrider_actors::{ActorState, ChildId};
use serde::Serialize;
use sqlx::PgConnection;
use sqlx::types::Json;

use super::vitals::StoredActor;
use super::{HEARTBEAT_TIMEOUT, Replica, Replicas};
use crate::queue::inspect::messages::ago;
use crate::queue::rows::interval;

/// A restart or a silence counts as a problem for this long. Most restarts are over before the next heartbeat, and a
/// crashed process never comes back under its id.
const RECENT_PROBLEM_WINDOW: TimeDelta = TimeDelta::minutes(10);
/// Only the latest silent replicas are read, because a process that keeps crashing leaves a row each time.
pub(crate) const MAX_SILENT_REPLICAS: u8 = 20;
/// The most actors that the problems of one replica name.
const MAX_NAMED_ACTORS: usize = 5;

/// The state of a replica. It is `silent` after 15 s without a heartbeat.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub(crate) enum ReplicaState {
    Starting,
    Running,
    InTrouble,
    Draining,
    Silent,
}

/// A process that delivers, as of its last heartbeat.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema))]
pub(crate) struct ReplicaReport {
    /// The name that it has in its log and in the history of attempts.
    pub(crate) id: String,
    /// The name of its machine or pod.
    #[cfg_attr(feature = "http", schema(required))]
    pub(crate) host: Option<String>,
    /// The file name of its executable.
    #[cfg_attr(feature = "http", schema(required))]
    pub(crate) program: Option<String>,
    #[cfg_attr(feature = "http", schema(required))]
    pub(crate) pid: Option<i64>,
    /// The version of Postrider that it runs.
    pub(crate) release: String,
    pub(crate) state: ReplicaState,
    pub(crate) started_at: DateTime<Utc>,
    /// The time of its last heartbeat.
    pub(crate) seen_at: DateTime<Utc>,
    /// The replica's troubles in words, which may change.
    pub(crate) problems: Vec<String>,
    /// The supervisor comes first.
    pub(crate) actors: Vec<ActorReport>,
    /// Each channel, with the reason if the replica sends nothing there.
    #[serde(skip)]
    pub(crate) channels: BTreeMap<String, Option<String>>,
}

/// An actor, as of its replica's last heartbeat.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema))]
pub(crate) struct ActorReport {
    /// The position in the tree, such as `supervisor` or `email/sender 0`.
    pub(crate) name: String,
    /// Such as `running`, `restarting`, `down`, `database_unreachable` or `draining`.
    pub(crate) state: String,
    /// It is neither running nor draining, or it restarted within the last 10 minutes.
    pub(crate) in_trouble: bool,
    /// The attempts in progress.
    pub(crate) in_flight: u64,
    /// How often it ended unexpectedly since its replica started.
    pub(crate) restarts: u64,
    /// Why it last ended, such as `failed`, `stuck` or `killed`.
    #[cfg_attr(feature = "http", schema(required))]
    pub(crate) last_cause: Option<String>,
    /// When it last ended, to within a second.
    #[cfg_attr(feature = "http", schema(required))]
    pub(crate) last_restart_at: Option<DateTime<Utc>>,
}

/// A replica that has an actor in trouble, or that fell silent within the last 10 minutes. The words may change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct ReplicaTrouble {
    /// The replica's [id](Replica::id).
    pub id: String,
    /// The replica's id, machine and process in words.
    pub name: String,
    /// The problems in words, the worst first.
    pub problems: Vec<String>,
    /// The next step for an operator.
    pub next_step: &'static str,
}

#[derive(sqlx::FromRow)]
struct ReplicaRow {
    #[sqlx(flatten)]
    replica: Replica,
    host: Option<String>,
    program: Option<String>,
    pid: Option<i64>,
    actors: Option<Json<Vec<StoredActor>>>,
    seen_at: DateTime<Utc>,
    is_silent: bool,
    now: DateTime<Utc>,
}

/// Lists the replicas that an operator should look at.
///
/// # Errors
/// The database failed.
pub async fn replicas_in_trouble(connection: &mut PgConnection) -> Result<Vec<ReplicaTrouble>, sqlx::Error> {
    Ok(replica_reports(connection).await?.iter().filter_map(ReplicaReport::problem_report).collect())
}

/// Reads the running replicas and those that fell silent within a day. Those with problems come first.
///
/// `$1` is the heartbeat timeout, and `$2` limits the silent replicas.
pub(crate) async fn replica_reports(connection: &mut PgConnection) -> Result<Vec<ReplicaReport>, sqlx::Error> {
    let rows: Vec<ReplicaRow> = sqlx::query_as(
        "select r.id, r.release, r.started_at, r.channels, r.host, r.program, r.pid, r.actors,
                least(r.seen_at, t.now) as seen_at, r.seen_at <= t.now - $1 as is_silent, t.now
           from postrider.replicas r, pg_catalog.statement_timestamp() as t (now)
          where r.seen_at > t.now - $1
             or r.id in (select s.id from postrider.replicas s
                          where s.seen_at between pg_catalog.statement_timestamp() - interval '1 day'
                                              and pg_catalog.statement_timestamp() - $1
                          order by s.seen_at desc
                          limit $2)
          order by r.started_at, r.id",
    )
    .bind(interval(HEARTBEAT_TIMEOUT))
    .bind(i64::from(MAX_SILENT_REPLICAS))
    .fetch_all(connection)
    .await?;

    let running = Replicas(rows.iter().filter(|row| !row.is_silent).map(|row| row.replica.clone()).collect());
    let mut reports: Vec<_> = rows.into_iter().map(|row| ReplicaReport::new(row, &running)).collect();
    reports.sort_by_cached_key(|report| {
        let silent_since = (report.state == ReplicaState::Silent).then_some(Reverse(report.seen_at));
        (
            report.problems.is_empty(),
            report.has_only_restarts(),
            silent_since,
            report.host.is_none(),
            report.host.clone(),
        )
    });
    Ok(reports)
}

impl ReplicaReport {
    fn new(row: ReplicaRow, running: &Replicas) -> Self {
        let ReplicaRow { replica, host, program, pid, actors, seen_at, is_silent, now } = row;
        // The first heartbeat of a process has an empty list of actors.
        let is_starting = actors.as_ref().is_some_and(|actors| actors.is_empty());
        let stored = actors.into_iter().flat_map(|actors| actors.0);
        let actors: Vec<_> = stored.map(|actor| ActorReport::new(actor, seen_at)).collect();

        let problems = if is_silent {
            let message = format!("silent: its last heartbeat was {}", ago(seen_at, now));
            Vec::from_iter((now - seen_at < RECENT_PROBLEM_WINDOW).then_some(message))
        } else {
            describe_actor_problems(&actors, now)
        };

        let state = if is_silent {
            ReplicaState::Silent
        } else if !problems.is_empty() {
            ReplicaState::InTrouble
        } else if is_starting {
            ReplicaState::Starting
        } else if actors.iter().any(|actor| actor.has_state(ActorState::Draining)) {
            ReplicaState::Draining
        } else {
            ReplicaState::Running
        };

        let why_idle = |channel| running.why_idle(&replica, channel).or_else(|| replica.describe_fault(channel));
        let channels =
            replica.channels().map(|name| (name.to_owned(), why_idle(name).filter(|_| !is_silent))).collect();
        let Replica { id, release, started_at, .. } = replica;
        Self { id, host, program, pid, release, state, started_at, seen_at, problems, actors, channels }
    }

    /// Whether the only problem is restarts within the limit.
    pub(crate) fn has_only_restarts(&self) -> bool {
        self.state == ReplicaState::InTrouble
            && !self.actors.is_empty()
            && !self.actors.iter().any(ActorReport::is_broken)
    }

    /// Whether the supervisor has brought back every actor of the replica that died.
    pub(crate) fn has_recovered(&self) -> bool {
        // The supervisor does not restart itself.
        let is_back =
            |actor: &ActorReport| actor.has_state(ActorState::Running) && actor.name != ChildId::Supervisor.kind();
        self.has_only_restarts() && self.actors.iter().filter(|actor| actor.in_trouble).all(is_back)
    }

    pub(crate) fn problem_summary(&self) -> &'static str {
        let any = |is_so: fn(&ActorReport) -> bool| self.actors.iter().any(|actor| actor.in_trouble && is_so(actor));
        if self.state == ReplicaState::Silent {
            "The replica has stopped reporting."
        } else if self.actors.is_empty() || any(|actor| actor.has_state(ActorState::DatabaseUnreachable)) {
            "The replica cannot use the database."
        } else if any(|actor| actor.restarts > 1) {
            "An actor keeps dying."
        } else {
            "An actor has died."
        }
    }

    pub(crate) fn problem_report(&self) -> Option<ReplicaTrouble> {
        if self.problems.is_empty() {
            return None;
        }
        let host = self.host.as_ref().map(|host| format!(" on {host}")).unwrap_or_default();
        let process = match self.program.as_ref().zip(self.pid) {
            Some((program, pid)) => format!("{program}, pid {pid}"),
            None => format!("release {}", self.release),
        };
        let next_step = match self.state {
            ReplicaState::Silent => "check whether it has crashed, is frozen or cannot reach the database",
            _ => "read its log for the cause; its actors try again by themselves",
        };
        let name = format!("replica {}{host} ({process})", self.id);
        Some(ReplicaTrouble { id: self.id.clone(), name, problems: self.problems.clone(), next_step })
    }
}

/// The health of a channel's actors, over all replicas that send in it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ChannelActorHealth {
    /// No replica sends in the channel.
    Absent,
    Running,
    /// Some are down, or have restarted lately.
    Degraded,
    /// In every replica, the claimer or all senders are down. A restart within the limit is over too soon to count.
    Stopped,
}

impl ChannelActorHealth {
    pub(crate) fn from_reports(replicas: &[ReplicaReport], channel: &str) -> Self {
        let sends = |report: &&ReplicaReport| {
            report.state != ReplicaState::Silent && report.channels.get(channel) == Some(&None)
        };
        let health = |replica: &ReplicaReport| {
            let own = || replica.actors.iter().filter(|actor| actor.channel_and_name().0 == Some(channel));
            let (senders, claimers): (Vec<_>, Vec<_>) =
                own().partition(|actor| actor.channel_and_name().1.starts_with("sender"));
            let are_down = |actors: &[&ActorReport]| !actors.is_empty() && actors.iter().all(|actor| actor.is_broken());
            if are_down(&senders) || are_down(&claimers) {
                Self::Stopped
            } else if own().any(|actor| actor.in_trouble) {
                Self::Degraded
            } else {
                Self::Running
            }
        };
        let both = |one, other| if one == other { one } else { Self::Degraded };
        replicas.iter().filter(sends).map(health).reduce(both).unwrap_or(Self::Absent)
    }
}

fn describe_actor_problems(actors: &[ActorReport], now: DateTime<Utc>) -> Vec<String> {
    let mut troubled: Vec<_> = actors.iter().filter(|actor| actor.in_trouble).collect();
    troubled.sort_by_key(|actor| (actor.is_working(), Reverse(actor.restarts)));
    let mut problems: Vec<_> =
        troubled.iter().take(MAX_NAMED_ACTORS).map(|actor| format!("{} {}", actor.name, actor.describe(now))).collect();
    if troubled.len() > MAX_NAMED_ACTORS {
        problems.push(format!("and {} more of its actors", troubled.len() - MAX_NAMED_ACTORS));
    }
    problems
}

impl ActorReport {
    fn new(stored: StoredActor, seen_at: DateTime<Utc>) -> Self {
        let StoredActor { name, state, in_flight, restarts, cause: last_cause, seconds_since_restart } = stored;
        let state = state.unwrap_or_else(|| ActorState::Running.as_str().to_owned());
        let age = seconds_since_restart.map(|seconds| TimeDelta::seconds(seconds.into()));
        let last_restart_at = age.map(|age| seen_at - age);
        let actor = Self { name, state, in_trouble: false, in_flight, restarts, last_cause, last_restart_at };
        Self { in_trouble: !actor.is_working() || age.is_some_and(|age| age < RECENT_PROBLEM_WINDOW), ..actor }
    }

    /// The actor's channel, and its name within the channel.
    pub(crate) fn channel_and_name(&self) -> (Option<&str>, &str) {
        self.name.rsplit_once('/').map_or((None, self.name.as_str()), |(channel, name)| (Some(channel), name))
    }

    pub(crate) fn has_state(&self, state: ActorState) -> bool {
        self.state == state.as_str()
    }

    pub(crate) fn is_broken(&self) -> bool {
        !self.is_working() && !self.has_state(ActorState::Restarting)
    }

    fn is_working(&self) -> bool {
        self.has_state(ActorState::Running) || self.has_state(ActorState::Draining)
    }

    fn describe_restarts(&self, now: DateTime<Utc>) -> Option<String> {
        let cause = self.last_cause.as_ref()?;
        let when = ago(self.last_restart_at?.min(now), now);
        Some(match self.restarts {
            1 => format!("1 restart, {cause} {when}"),
            restarts => format!("{restarts} restarts, last {cause} {when}"),
        })
    }

    /// Such as "is down (3 restarts, last stuck 12s ago)".
    pub(crate) fn describe(&self, now: DateTime<Utc>) -> String {
        let state = if self.has_state(ActorState::DatabaseUnreachable) {
            "cannot use the database".to_owned()
        } else if self.has_state(ActorState::Running) {
            "is running again".to_owned()
        } else {
            format!("is {}", self.state)
        };
        let restarts = self.describe_restarts(now).map(|message| format!(" ({message})")).unwrap_or_default();
        state + &restarts
    }
}
