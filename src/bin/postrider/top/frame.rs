//! Draws the tree of actors as lines of text that fit the screen.

use std::time::Duration;

use postrider::internal::diagnosis::describe_error;

use super::seen::{Actor, Channel, Look, Trouble};
use crate::commands::deliveries::table::cut;
use crate::shell::visible;

/// The positions at which the second and the third column begin.
const STATE: usize = 28;
const REST: usize = 48;
/// The supervisor and the claimers have work every second. After this many seconds without progress they are shown as
/// silent.
const SILENT: f64 = 10.0;

/// The size of a screen, in characters.
#[derive(Debug, Clone, Copy)]
pub(super) struct Size {
    pub(super) columns: usize,
    pub(super) rows: usize,
}

/// A line, and whether it shows a problem.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Line {
    pub(super) text: String,
    pub(super) bad: bool,
}

/// Draws `look`, with the rates of attempts since `before`. If the tree is larger than the screen, the healthy actors
/// of channels are left out first.
pub(super) fn draw(address: &str, look: &Look, before: Option<&Look>, size: Size) -> Vec<Line> {
    let mut lines = head(address, look);
    let channels = &look.tree.channels;
    let of_channels = || look.tree.actors.iter().filter(|actor| actor.channel.is_some());
    let alone = look.tree.actors.len() - of_channels().count();
    let full = lines.len() + channels.len() + look.tree.actors.len();
    let troubled = of_channels().filter(|actor| !is_well(actor)).count();
    let shows: fn(&Actor) -> bool = match size.rows {
        rows if full <= rows => |_| true,
        rows if lines.len() + channels.len() + alone + troubled <= rows => |actor| !is_well(actor),
        _ => |_| false,
    };
    let (root, others): (Vec<&Actor>, Vec<&Actor>) =
        look.tree.actors.iter().filter(|actor| actor.channel.is_none()).partition(|actor| actor.kind == "supervisor");
    lines.extend(root.into_iter().map(|actor| of_actor("", actor)));
    for (nth, channel) in channels.iter().enumerate() {
        let is_last = nth + 1 == channels.len() && others.is_empty();
        lines.push(of_channel(if is_last { "└── " } else { "├── " }, channel, look, before));
        let children: Vec<&Actor> =
            of_channels().filter(|actor| actor.channel.as_ref() == Some(&channel.name) && shows(actor)).collect();
        for (nth, actor) in children.iter().enumerate() {
            let trunk = if is_last { "    " } else { "│   " };
            let branch = if nth + 1 == children.len() { "└── " } else { "├── " };
            lines.push(of_actor(&format!("{trunk}{branch}"), actor));
        }
    }
    for (nth, actor) in others.iter().enumerate() {
        lines.push(of_actor(if nth + 1 == others.len() { "└── " } else { "├── " }, actor));
    }
    if lines.len() > size.rows {
        let more = lines.len() + 1 - size.rows.max(1);
        lines.truncate(size.rows.saturating_sub(1));
        lines.push(Line { text: format!("… {more} more"), bad: false });
    }
    lines.iter_mut().for_each(|line| line.text = cut(line.text.trim_end(), size.columns));
    lines
}

fn head(address: &str, look: &Look) -> Vec<Line> {
    let tree = &look.tree;
    let up = time(tree.uptime_seconds as f64);
    let state = if tree.ready { "ready" } else { "NOT READY" };
    let hears = if tree.hears_other_processes { "start at once" } else { "start up to a second later" };
    let connections = &tree.connections;
    let second = format!(
        "{} of {} database connections in use; deliveries of other processes {hears}",
        connections.in_use, connections.most
    );
    let headings = format!("{:REST$}{:>8}{:>8}{:>7}{:>9}", "", "PENDING", "OLDEST", "SENT/S", "ERRORS/S");
    let plain = |text: String| Line { text, bad: false };
    let first = format!("postrider {} on {address}, up {up}: {state}", tree.version);
    let mut lines = vec![Line { text: visible(&first), bad: !tree.ready }];
    // Each reason has a line of its own, because it is too long for the first one.
    lines.extend(tree.reasons.iter().map(|reason| Line { text: format!("  {}", visible(reason)), bad: true }));
    lines.extend(troubles(&look.troubles));
    lines.extend([plain(second), plain(headings)]);
    lines
}

/// The most lines about what is wrong now.
const TROUBLES: usize = 5;

/// Says what is wrong now, without the receivers' names, which metrics do not have.
fn troubles(troubles: &[Trouble]) -> Vec<Line> {
    let line = |trouble: &Trouble| {
        let Trouble { channel, state, error, deliveries, age_seconds } = trouble;
        let cause = if error.is_empty() { String::new() } else { format!(": {}", describe_error(channel, error)) };
        let text = format!("  {channel}: {deliveries} {} for {}{cause}", state.replace('_', " "), time(*age_seconds));
        Line { text: visible(&text), bad: true }
    };
    let mut lines: Vec<Line> = troubles.iter().take(TROUBLES).map(line).collect();
    if !lines.is_empty() {
        lines.insert(
            0,
            Line { text: "WRONG NOW (`postrider deliveries summary` names the receivers)".to_owned(), bad: true },
        );
    }
    lines
}

fn of_channel(branch: &str, channel: &Channel, look: &Look, before: Option<&Look>) -> Line {
    let rates = before.and_then(|before| look.rates(before, &channel.name));
    let rate = |rate: Option<f64>| rate.map_or_else(|| "-".to_owned(), |rate| format!("{rate:.1}"));
    let pending = channel.pending.map_or_else(|| "-".to_owned(), |pending| pending.to_string());
    let oldest = channel.oldest_pending_age_seconds.map_or_else(|| "-".to_owned(), time);
    let text = format!(
        "{}{pending:>8}{oldest:>8}{:>7}{:>9}",
        named(branch, &channel.name, &channel.state),
        rate(rates.map(|rates| rates.succeeded)),
        rate(rates.map(|rates| rates.unsuccessful)),
    );
    Line { text, bad: channel.state != "running" }
}

fn of_actor(branch: &str, actor: &Actor) -> Line {
    let name = actor.name.rsplit('/').next().unwrap_or_default();
    let mut notes = Vec::new();
    if actor.in_flight > 0 {
        notes.push(format!("{} in flight", actor.in_flight));
    }
    if actor.mailbox_depth > 1 {
        notes.push(format!("{} messages queued", actor.mailbox_depth));
    }
    if is_silent(actor) {
        notes.push(format!("no progress for {}", time(actor.since_progress_seconds)));
    }
    if actor.restarts > 0 {
        let (why, ago) = (actor.last_restart.as_deref(), actor.since_restart_seconds.map(time));
        let last = [why.map(str::to_owned), ago.map(|ago| format!("{ago} ago"))];
        let last: Vec<String> = last.into_iter().flatten().collect();
        notes.push(format!("restarts: {} ({})", actor.restarts, last.join(" ")));
    }
    let text = format!("{}  {}", named(branch, name, &actor.state), visible(&notes.join(", ")));
    Line { text, bad: actor.state != "running" || is_silent(actor) }
}

fn named(branch: &str, name: &str, state: &str) -> String {
    let name = cut(&format!("{branch}{}", visible(name)), STATE - 1);
    format!("{name:STATE$}{:width$}", cut(&visible(state), REST - STATE), width = REST - STATE)
}

fn is_silent(actor: &Actor) -> bool {
    matches!(actor.kind.as_str(), "supervisor" | "claimer") && actor.since_progress_seconds > SILENT
}

fn is_well(actor: &Actor) -> bool {
    actor.state == "running" && actor.restarts == 0 && !is_silent(actor)
}

/// Formats a time in its largest unit and the next smaller one.
fn time(seconds: f64) -> String {
    let whole = Duration::from_secs_f64(seconds.clamp(0.0, 1e9)).as_secs();
    match whole {
        0..60 => format!("{whole}s"),
        60..3600 => format!("{}m{:02}s", whole / 60, whole % 60),
        3600..86_400 => format!("{}h{:02}m", whole / 3600, whole / 60 % 60),
        _ => format!("{}d{:02}h", whole / 86_400, whole / 3600 % 24),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::time::{Duration, Instant};

    use super::super::seen::{Attempts, Tree};
    use super::*;

    fn actor(name: &str, kind: &str, channel: Option<&str>) -> Actor {
        let (name, kind) = (name.to_owned(), kind.to_owned());
        Actor { name, kind, channel: channel.map(str::to_owned), state: "running".to_owned(), ..Actor::default() }
    }

    /// A tree with this many channels.
    fn look(channels: usize) -> Look {
        let names: Vec<String> = (0..channels).map(|nth| format!("channel_{nth}")).collect();
        let mut actors = vec![actor("supervisor", "supervisor", None)];
        for name in &names {
            actors.push(actor(&format!("{name}/claimer"), "claimer", Some(name)));
            actors.extend((0..2).map(|nth| actor(&format!("{name}/sender {nth}"), "sender", Some(name))));
        }
        actors.extend([actor("cleanup", "cleanup", None), actor("gauge", "gauge", None)]);
        let channel = |name: &String| Channel {
            name: name.clone(),
            state: "running".to_owned(),
            pending: Some(12),
            oldest_pending_age_seconds: Some(3661.0),
        };
        let tree = Tree { ready: true, actors, channels: names.iter().map(channel).collect(), ..Tree::default() };
        let attempts = names.iter().map(|name| (name.clone(), Attempts { succeeded: 10.0, unsuccessful: 5.0 }));
        Look { at: Instant::now(), tree, attempts: attempts.collect(), troubles: Vec::new() }
    }

    fn drawn(look: &Look, before: Option<&Look>, rows: usize) -> Vec<String> {
        let lines = draw("127.0.0.1:8642", look, before, Size { columns: 80, rows });
        assert!(lines.len() <= rows && lines.iter().all(|line| line.text.chars().count() <= 80), "{lines:#?}");
        lines.into_iter().map(|line| line.text).collect()
    }

    #[test]
    fn the_whole_tree_is_shown_where_it_fits() {
        let now = look(2);
        let before = Look { at: now.at - Duration::from_secs(2), attempts: BTreeMap::new(), ..now.clone() };
        let lines = drawn(&now, Some(&before), 24);
        assert_eq!(
            lines[3..],
            [
                "supervisor                  running",
                "├── channel_0               running                   12   1h01m    5.0      2.5",
                "│   ├── claimer             running",
                "│   ├── sender 0            running",
                "│   └── sender 1            running",
                "├── channel_1               running                   12   1h01m    5.0      2.5",
                "│   ├── claimer             running",
                "│   ├── sender 0            running",
                "│   └── sender 1            running",
                "├── cleanup                 running",
                "└── gauge                   running",
            ]
        );
    }

    #[test]
    fn on_a_small_screen_the_actors_of_channels_that_are_well_go_first() {
        let mut many = look(5);
        let troubled = &mut many.tree.actors[5];
        (troubled.state, troubled.restarts) = ("down".to_owned(), 6);
        (troubled.last_restart, troubled.since_restart_seconds) = (Some("failed".to_owned()), Some(7.0));
        let lines = drawn(&many, None, 24);
        assert_eq!(lines.len(), 3 + 1 + 5 + 1 + 2);
        assert_eq!(lines[6], "│   └── sender 0            down                  restarts: 6 (failed 7s ago)");
        let lines = drawn(&many, None, 8);
        assert_eq!(lines[7], "… 4 more");
    }
}
