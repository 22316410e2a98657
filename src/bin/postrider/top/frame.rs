//! Draws the tree of actors as lines of text that fit the screen.

use chrono::TimeDelta;
use postrider::internal::diagnosis::describe_error;
use postrider::internal::messages::format_duration;

use super::snapshot::{ActorJson, ChannelJson, ChannelProblem, ServeSnapshot};
use crate::commands::deliveries::table::truncate;
use crate::shell::escape_controls;

/// The positions at which the second and the third column begin.
const STATE_COLUMN_START: usize = 28;
const DETAILS_COLUMN_START: usize = 48;
/// The supervisor and the claimers have work every second. After this many seconds without progress they are shown as
/// silent.
const SILENCE_THRESHOLD_SECONDS: f64 = 10.0;

/// The size of a screen, in characters.
#[derive(Debug, Clone, Copy)]
pub(super) struct ScreenSize {
    pub(super) columns: usize,
    pub(super) rows: usize,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ScreenLine {
    pub(super) text: String,
    pub(super) is_problem: bool,
}

/// Draws `snapshot`, with the rates of attempts since `before`. If the tree is larger than the screen, the healthy
/// actors of channels are left out first.
pub(super) fn draw(
    address: &str,
    snapshot: &ServeSnapshot,
    before: Option<&ServeSnapshot>,
    size: ScreenSize,
) -> Vec<ScreenLine> {
    let mut lines = render_header(address, snapshot);
    let channels = &snapshot.tree.channels;
    let is_shown = choose_actor_filter(snapshot, lines.len(), size.rows);

    let (root, global_actors): (Vec<&ActorJson>, Vec<&ActorJson>) = snapshot
        .tree
        .actors
        .iter()
        .filter(|actor| actor.channel.is_none())
        .partition(|actor| actor.kind == "supervisor");
    lines.extend(root.into_iter().map(|actor| render_actor("", actor)));
    for (nth, channel) in channels.iter().enumerate() {
        let is_last = nth + 1 == channels.len() && global_actors.is_empty();
        lines.push(render_channel(if is_last { "└── " } else { "├── " }, channel, snapshot, before));
        let children: Vec<&ActorJson> = snapshot
            .tree
            .actors
            .iter()
            .filter(|actor| actor.channel.as_ref() == Some(&channel.name) && is_shown(actor))
            .collect();
        for (nth, actor) in children.iter().enumerate() {
            let trunk = if is_last { "    " } else { "│   " };
            let branch = if nth + 1 == children.len() { "└── " } else { "├── " };
            lines.push(render_actor(&format!("{trunk}{branch}"), actor));
        }
    }
    for (nth, actor) in global_actors.iter().enumerate() {
        lines.push(render_actor(if nth + 1 == global_actors.len() { "└── " } else { "├── " }, actor));
    }

    if lines.len() > size.rows {
        let hidden_lines = lines.len() + 1 - size.rows.max(1);
        lines.truncate(size.rows.saturating_sub(1));
        lines.push(ScreenLine { text: format!("… {hidden_lines} more"), is_problem: false });
    }
    lines.iter_mut().for_each(|line| line.text = truncate(line.text.trim_end(), size.columns));
    lines
}

/// Chooses the channels' actors for which the screen has room: all, only the unhealthy ones, or none.
fn choose_actor_filter(snapshot: &ServeSnapshot, header_rows: usize, screen_rows: usize) -> fn(&ActorJson) -> bool {
    let actors = &snapshot.tree.actors;
    let channel_actors = || actors.iter().filter(|actor| actor.channel.is_some());
    let rows_for_all = header_rows + snapshot.tree.channels.len() + actors.len();
    let healthy = channel_actors().filter(|actor| is_healthy(actor)).count();
    if rows_for_all <= screen_rows {
        |_| true
    } else if rows_for_all - healthy <= screen_rows {
        |actor| !is_healthy(actor)
    } else {
        |_| false
    }
}

fn render_header(address: &str, snapshot: &ServeSnapshot) -> Vec<ScreenLine> {
    let tree = &snapshot.tree;
    let up = format_seconds(tree.uptime_seconds as f64);
    let state = if tree.ready { "ready" } else { "NOT READY" };
    let latency = if tree.hears_other_processes { "start at once" } else { "start up to a second later" };
    let connections = &tree.connections;
    let second = format!(
        "{} of {} database connections in use; deliveries of other processes {latency}",
        connections.in_use, connections.most
    );
    let headings =
        format!("{:DETAILS_COLUMN_START$}{:>8}{:>8}{:>7}{:>9}", "", "PENDING", "OLDEST", "SENT/S", "ERRORS/S");
    let plain = |text: String| ScreenLine { text, is_problem: false };
    let first = format!("postrider {} on {address}, up {up}: {state}", tree.version);
    let mut lines = vec![ScreenLine { text: escape_controls(&first), is_problem: !tree.ready }];
    // Each reason has a line of its own, because it is too long for the first one.
    lines.extend(
        tree.reasons
            .iter()
            .map(|reason| ScreenLine { text: format!("  {}", escape_controls(reason)), is_problem: true }),
    );
    lines.extend(render_problems(&snapshot.problems));
    lines.extend([plain(second), plain(headings)]);
    lines
}

const MAX_PROBLEM_LINES: usize = 5;

/// Says what is wrong now, without the receivers' names, which metrics do not have.
fn render_problems(problems: &[ChannelProblem]) -> Vec<ScreenLine> {
    let line = |problem: &ChannelProblem| {
        let ChannelProblem { channel, state, error, deliveries, age_seconds } = problem;
        let cause = if error.is_empty() { String::new() } else { format!(": {}", describe_error(channel, error)) };
        let text = format!(
            "  {channel}: {deliveries} {} for {}{cause}",
            state.replace('_', " "),
            format_seconds(*age_seconds)
        );
        ScreenLine { text: escape_controls(&text), is_problem: true }
    };
    let mut lines: Vec<ScreenLine> = problems.iter().take(MAX_PROBLEM_LINES).map(line).collect();
    if !lines.is_empty() {
        lines.insert(
            0,
            ScreenLine {
                text: "WRONG NOW (`postrider deliveries summary` names the receivers)".to_owned(),
                is_problem: true,
            },
        );
    }
    lines
}

fn render_channel(
    branch: &str,
    channel: &ChannelJson,
    snapshot: &ServeSnapshot,
    before: Option<&ServeSnapshot>,
) -> ScreenLine {
    let rates = before.and_then(|before| snapshot.attempt_rates(before, &channel.name));
    let rate = |rate: Option<f64>| rate.map_or_else(|| "-".to_owned(), |rate| format!("{rate:.1}"));
    let pending = channel.pending.map_or_else(|| "-".to_owned(), |pending| pending.to_string());
    let oldest = channel.oldest_pending_age_seconds.map_or_else(|| "-".to_owned(), format_seconds);
    let text = format!(
        "{}{pending:>8}{oldest:>8}{:>7}{:>9}",
        format_name_and_state(branch, &channel.name, &channel.state),
        rate(rates.map(|rates| rates.succeeded)),
        rate(rates.map(|rates| rates.unsuccessful)),
    );
    ScreenLine { text, is_problem: channel.state != "running" }
}

fn render_actor(branch: &str, actor: &ActorJson) -> ScreenLine {
    let name = actor.name.rsplit('/').next().unwrap_or_default();
    let mut notes = Vec::new();
    if actor.in_flight > 0 {
        notes.push(format!("{} in flight", actor.in_flight));
    }
    if actor.mailbox_depth > 1 {
        notes.push(format!("{} messages queued", actor.mailbox_depth));
    }
    if is_silent(actor) {
        notes.push(format!("no progress for {}", format_seconds(actor.since_progress_seconds)));
    }
    if actor.restarts > 0 {
        let why = actor.last_restart.as_deref();
        let ago = actor.since_restart_seconds.map(format_seconds);
        let last = [why.map(str::to_owned), ago.map(|ago| format!("{ago} ago"))];
        let last: Vec<String> = last.into_iter().flatten().collect();
        notes.push(format!("restarts: {} ({})", actor.restarts, last.join(" ")));
    }
    let text = format!("{}  {}", format_name_and_state(branch, name, &actor.state), escape_controls(&notes.join(", ")));
    ScreenLine { text, is_problem: actor.state != "running" || is_silent(actor) }
}

fn format_name_and_state(branch: &str, name: &str, state: &str) -> String {
    let name = truncate(&format!("{branch}{}", escape_controls(name)), STATE_COLUMN_START - 1);
    format!(
        "{name:STATE_COLUMN_START$}{:width$}",
        truncate(&escape_controls(state), DETAILS_COLUMN_START - STATE_COLUMN_START),
        width = DETAILS_COLUMN_START - STATE_COLUMN_START
    )
}

fn is_silent(actor: &ActorJson) -> bool {
    matches!(actor.kind.as_str(), "supervisor" | "claimer") && actor.since_progress_seconds > SILENCE_THRESHOLD_SECONDS
}

fn is_healthy(actor: &ActorJson) -> bool {
    actor.state == "running" && actor.restarts == 0 && !is_silent(actor)
}

fn format_seconds(seconds: f64) -> String {
    format_duration(TimeDelta::try_seconds(seconds as i64).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::time::{Duration, Instant};

    use super::super::snapshot::{AttemptMetrics, HealthJson};
    use super::*;

    fn sample_actor(name: &str, kind: &str, channel: Option<&str>) -> ActorJson {
        let (name, kind) = (name.to_owned(), kind.to_owned());
        ActorJson {
            name,
            kind,
            channel: channel.map(str::to_owned),
            state: "running".to_owned(),
            ..ActorJson::default()
        }
    }

    /// A tree with this many channels.
    fn sample_snapshot(channels: usize) -> ServeSnapshot {
        let names: Vec<String> = (0..channels).map(|nth| format!("channel_{nth}")).collect();
        let mut actors = vec![sample_actor("supervisor", "supervisor", None)];
        for name in &names {
            actors.push(sample_actor(&format!("{name}/claimer"), "claimer", Some(name)));
            actors.extend((0..2).map(|nth| sample_actor(&format!("{name}/sender {nth}"), "sender", Some(name))));
        }
        actors.extend([sample_actor("cleanup", "cleanup", None), sample_actor("gauge", "gauge", None)]);
        let channel = |name: &String| ChannelJson {
            name: name.clone(),
            state: "running".to_owned(),
            pending: Some(12),
            oldest_pending_age_seconds: Some(3661.0),
        };
        let tree =
            HealthJson { ready: true, actors, channels: names.iter().map(channel).collect(), ..HealthJson::default() };
        let attempts = names.iter().map(|name| (name.clone(), AttemptMetrics { succeeded: 10.0, unsuccessful: 5.0 }));
        ServeSnapshot { at: Instant::now(), tree, attempts: attempts.collect(), problems: Vec::new() }
    }

    fn draw_text(snapshot: &ServeSnapshot, before: Option<&ServeSnapshot>, rows: usize) -> Vec<String> {
        let lines = draw("127.0.0.1:8642", snapshot, before, ScreenSize { columns: 80, rows });
        assert!(lines.len() <= rows && lines.iter().all(|line| line.text.chars().count() <= 80), "{lines:#?}");
        lines.into_iter().map(|line| line.text).collect()
    }

    #[test]
    fn the_whole_tree_is_shown_where_it_fits() {
        let now = sample_snapshot(2);
        let before = ServeSnapshot { at: now.at - Duration::from_secs(2), attempts: BTreeMap::new(), ..now.clone() };
        let lines = draw_text(&now, Some(&before), 24);
        assert_eq!(
            lines[3..],
            [
                "supervisor                  running",
                "├── channel_0               running                   12     61m    5.0      2.5",
                "│   ├── claimer             running",
                "│   ├── sender 0            running",
                "│   └── sender 1            running",
                "├── channel_1               running                   12     61m    5.0      2.5",
                "│   ├── claimer             running",
                "│   ├── sender 0            running",
                "│   └── sender 1            running",
                "├── cleanup                 running",
                "└── gauge                   running",
            ]
        );
    }

    #[test]
    fn a_small_screen_omits_healthy_actors_first() {
        let mut many = sample_snapshot(5);
        let unhealthy = &mut many.tree.actors[5];
        (unhealthy.state, unhealthy.restarts) = ("down".to_owned(), 6);
        (unhealthy.last_restart, unhealthy.since_restart_seconds) = (Some("failed".to_owned()), Some(7.0));
        let lines = draw_text(&many, None, 24);
        assert_eq!(lines.len(), 3 + 1 + 5 + 1 + 2);
        assert_eq!(lines[6], "│   └── sender 0            down                  restarts: 6 (failed 7s ago)");
        let lines = draw_text(&many, None, 8);
        assert_eq!(lines[7], "… 4 more");
    }
}
