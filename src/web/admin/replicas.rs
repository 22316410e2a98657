//! The page of the replicas: the actor tree of each, as of its last heartbeat.

use axum::response::Response;
use chrono::{DateTime, TimeDelta, Utc};
use postrider_actors::{ActorHealth, ActorState, ChildId};
use serde_json::{Value, json};

use super::problem::Problem;
use super::view::time;
use super::visit::Visit;
use crate::queue::inspect::messages::format_duration;
use crate::queue::{self, ActorReport, MAX_SILENT_REPLICAS, ReplicaReport, ReplicaState};

/// The most trees that are unfolded at first. Among more replicas than this, only those with problems are.
const UNFOLDED: usize = 4;

pub(super) async fn show(visit: Visit) -> Response {
    let page = page(&visit).await;
    visit.answer("replicas", "Replicas", page)
}

async fn page(visit: &Visit) -> Result<Value, Problem> {
    let mut connection = visit.connection().await?;
    let replicas = queue::replica_reports(&mut connection).await?;
    let now = queue::database_now(&mut connection).await?;
    let subsystem = visit.admin.0.subsystem.as_ref();
    let silent = count(&replicas, ReplicaState::Silent);
    let running = replicas.len() - silent;
    let cards = replicas.iter().enumerate().map(|(nth, one)| {
        let is_one_of_few = running <= UNFOLDED && one.state != ReplicaState::Silent;
        let mut card = card(one, now);
        card["open"] = (nth < UNFOLDED && (is_one_of_few || !one.problems.is_empty())).into();
        card["is_own"] = subsystem.is_some_and(|own| own.replica() == one.id).into();
        card
    });
    Ok(json!({
        "now": time(now, now),
        "tally": tally(&replicas),
        "running": running,
        "replicas": cards.collect::<Value>(),
        "silent_cut_at": (silent >= usize::from(MAX_SILENT_REPLICAS)).then_some(MAX_SILENT_REPLICAS),
        "actors": subsystem.map(|own| own.health().tree.actors.iter().map(own_actor).collect::<Value>()),
    }))
}

fn count(replicas: &[ReplicaReport], state: ReplicaState) -> usize {
    replicas.iter().filter(|one| one.state == state).count()
}

/// Such as "3 running (1 in trouble), 1 silent".
pub(super) fn tally(replicas: &[ReplicaReport]) -> String {
    let (troubled, silent) = (count(replicas, ReplicaState::InTrouble), count(replicas, ReplicaState::Silent));
    let mut words = format!("{} running", replicas.len() - silent);
    if troubled > 0 {
        words += &format!(" ({troubled} in trouble)");
    }
    if silent > 0 {
        words +=
            &format!(", {silent}{} silent", if silent >= usize::from(MAX_SILENT_REPLICAS) { " or more" } else { "" });
    }
    words
}

fn card(replica: &ReplicaReport, now: DateTime<Utc>) -> Value {
    let (word, mark) = match replica.state {
        ReplicaState::Starting => ("starting", "pending"),
        ReplicaState::Running => ("running", "succeeded"),
        ReplicaState::InTrouble if replica.has_only_restarts() => ("in trouble", "retrying"),
        ReplicaState::InTrouble => ("in trouble", "failed"),
        ReplicaState::Draining => ("draining", "pending"),
        ReplicaState::Silent if replica.problems.is_empty() => ("silent", "cancelled"),
        ReplicaState::Silent => ("silent", "failed"),
    };
    let is_silent = replica.state == ReplicaState::Silent;
    let (roots, children): (Vec<_>, Vec<_>) =
        replica.actors.iter().partition(|actor| actor.name == ChildId::Supervisor.kind());
    let branch = |channel: Option<&str>, idle: Option<&str>| {
        let actors = children.iter().filter(|actor| actor.channel_and_name().0 == channel);
        let actors: Value = actors.map(|actor| node(actor, is_silent, now)).collect();
        json!({ "channel": channel, "idle": idle, "actors": actors })
    };
    let channels = replica.channels.iter().map(|(name, idle)| branch(Some(name), idle.as_deref()));
    let upkeep = (!children.is_empty()).then(|| branch(None, None));
    json!({
        "id": replica.id,
        "host": replica.host,
        "program": replica.program,
        "pid": replica.pid,
        "release": replica.release,
        "word": word,
        "mark": mark,
        "started": time(replica.started_at, now),
        "seen": time(replica.seen_at, now),
        "root": roots.first().map(|root| node(root, is_silent, now)),
        "branches": channels.chain(upkeep).collect::<Value>(),
    })
}

fn node(actor: &ActorReport, is_stale: bool, now: DateTime<Utc>) -> Value {
    let mark = if is_stale {
        "cancelled"
    } else if actor.is_broken() {
        "failed"
    } else if actor.in_trouble {
        "retrying"
    } else if actor.has_state(ActorState::Draining) {
        "pending"
    } else {
        "succeeded"
    };
    json!({
        "name": actor.channel_and_name().1,
        "mark": mark,
        "state": actor.state.replace('_', " "),
        "in_flight": actor.in_flight,
        "note": (actor.in_trouble || actor.restarts > 0).then(|| actor.describe(now)),
    })
}

fn actor_state(state: ActorState) -> Value {
    let mark = if state == ActorState::Running { "succeeded" } else { "failed" };
    json!({ "word": state.as_str().replace('_', " "), "mark": mark })
}

fn own_actor(actor: &ActorHealth) -> Value {
    json!({
        "name": actor.child.to_string(),
        "state": actor_state(actor.state),
        "restarts": actor.restarts,
        "last_restart": actor.last_restart.map(|reason| reason.as_str()),
        "in_flight": actor.in_flight,
        "mailbox": actor.mailbox_depth,
        "progress": format_duration(TimeDelta::from_std(actor.since_progress).unwrap_or_default()),
    })
}
