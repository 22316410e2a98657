//! The page of the replicas: the actor tree of each, as of its last heartbeat.

use axum::response::Response;
use chrono::{DateTime, TimeDelta, Utc};
use postrider_actors::{ActorHealth, ActorState, ChildId};
use serde_json::{Value, json};

use super::context::RequestContext;
use super::problem::PageError;
use super::view::time_view;
use crate::queue::inspect::messages::{ago, format_duration};
use crate::queue::{self, ActorReport, MAX_SILENT_REPLICAS, ReplicaReport, ReplicaState};

/// Among more replicas than this, only those with problems are expanded at first.
const MAX_EXPANDED_CARDS: usize = 4;

pub(super) async fn show(context: RequestContext) -> Response {
    let page = build_page(&context).await;
    context.respond("replicas", "Replicas", page)
}

async fn build_page(context: &RequestContext) -> Result<Value, PageError> {
    let mut connection = context.connection().await?;
    let replicas = queue::replica_reports(&mut connection).await?;
    let now = queue::database_now(&mut connection).await?;
    let subsystem = context.admin.0.subsystem.as_ref();
    let silent = count_in_state(&replicas, ReplicaState::Silent);
    let running = replicas.len() - silent;
    let cards = replicas.iter().enumerate().map(|(nth, replica)| {
        let is_one_of_few = running <= MAX_EXPANDED_CARDS && replica.state != ReplicaState::Silent;
        let mut card = replica_card(replica, now);
        card["open"] = (nth < MAX_EXPANDED_CARDS && (is_one_of_few || !replica.problems.is_empty())).into();
        card["is_own"] = subsystem.is_some_and(|own| own.replica() == replica.id).into();
        card
    });
    Ok(json!({
        "now": time_view(now, now),
        "tally": summarize_states(&replicas),
        "running": running,
        "replicas": cards.collect::<Value>(),
        "silent_cut_at": (silent >= usize::from(MAX_SILENT_REPLICAS)).then_some(MAX_SILENT_REPLICAS),
        "actors": subsystem.map(|own| own.health().tree.actors.iter().map(local_actor_view).collect::<Value>()),
    }))
}

fn count_in_state(replicas: &[ReplicaReport], state: ReplicaState) -> usize {
    replicas.iter().filter(|replica| replica.state == state).count()
}

/// Such as "3 running (1 in trouble), 1 silent".
pub(super) fn summarize_states(replicas: &[ReplicaReport]) -> String {
    let troubled = count_in_state(replicas, ReplicaState::InTrouble);
    let silent = count_in_state(replicas, ReplicaState::Silent);
    let mut summary = format!("{} running", replicas.len() - silent);
    if troubled > 0 {
        summary += &format!(" ({troubled} in trouble)");
    }
    if silent > 0 {
        summary +=
            &format!(", {silent}{} silent", if silent >= usize::from(MAX_SILENT_REPLICAS) { " or more" } else { "" });
    }
    summary
}

/// Says when an actor of the channel was last restarted, if all of its actors are running again.
pub(super) fn describe_recovery(replicas: &[ReplicaReport], channel: &str, now: DateTime<Utc>) -> Option<String> {
    let troubled: Vec<&ActorReport> = replicas
        .iter()
        .filter(|replica| replica.state != ReplicaState::Silent)
        .flat_map(|replica| &replica.actors)
        .filter(|actor| actor.in_trouble && actor.channel_and_name().0 == Some(channel))
        .collect();
    if !troubled.iter().all(|actor| actor.has_state(ActorState::Running)) {
        return None;
    }
    let latest = troubled.iter().filter_map(|actor| actor.last_restart_at).max()?;
    Some(format!("Its actors are running. The supervisor restarted one {}.", ago(latest.min(now), now)))
}

fn replica_card(replica: &ReplicaReport, now: DateTime<Utc>) -> Value {
    // `mark` is the style of the badge. The styles are named after the states of deliveries.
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
        let actors: Value = actors.map(|actor| actor_tree_node(actor, is_silent, now)).collect();
        json!({ "channel": channel, "idle": idle, "actors": actors })
    };
    let channels = replica.channels.iter().map(|(name, idle)| branch(Some(name), idle.as_deref()));
    // The upkeep actors belong to no channel.
    let no_channel = None;
    let not_idle = None;
    let upkeep = (!children.is_empty()).then(|| branch(no_channel, not_idle));

    json!({
        "id": replica.id,
        "host": replica.host,
        "program": replica.program,
        "pid": replica.pid,
        "release": replica.release,
        "word": word,
        "mark": mark,
        "started": time_view(replica.started_at, now),
        "seen": time_view(replica.seen_at, now),
        "root": roots.first().map(|root| actor_tree_node(root, is_silent, now)),
        "branches": channels.chain(upkeep).collect::<Value>(),
    })
}

fn actor_tree_node(actor: &ActorReport, is_stale: bool, now: DateTime<Utc>) -> Value {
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

fn actor_state_badge(state: ActorState) -> Value {
    let mark = if state == ActorState::Running { "succeeded" } else { "failed" };
    json!({ "word": state.as_str().replace('_', " "), "mark": mark })
}

fn local_actor_view(actor: &ActorHealth) -> Value {
    json!({
        "name": actor.child.to_string(),
        "state": actor_state_badge(actor.state),
        "restarts": actor.restarts,
        "last_restart": actor.last_restart.map(|reason| reason.as_str()),
        "in_flight": actor.in_flight,
        "mailbox": actor.mailbox_depth,
        "progress": format_duration(TimeDelta::from_std(actor.since_progress).unwrap_or_default()),
    })
}
