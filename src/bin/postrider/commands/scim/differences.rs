//! Prints what `postrider scim sync` has found at a destination.

use postrider::channels::scim::{Action, Comparison, Difference, Repaired};
use serde::Serialize;

use crate::shell::escape_controls;

/// The most members that a line names. `--json` has all.
const MAX_LISTED_MEMBERS: usize = 20;

#[derive(Serialize)]
pub(super) struct SyncReport {
    pub(super) name: String,
    #[serde(flatten)]
    pub(super) comparison: Comparison,
    /// `None` in a dry run.
    pub(super) repaired: Option<Repaired>,
}

impl SyncReport {
    pub(super) fn render(&self) -> String {
        let Comparison { compared, differences, gaps, .. } = &self.comparison;
        let unmanaged = self.comparison.count(Action::Unmanaged);
        let end = match self.repaired {
            Some(Repaired { recorded, superseded, taken_over, .. }) => {
                let taken_over = if taken_over > 0 { format!("; taken over: {taken_over}") } else { String::new() };
                format!("changes to send: {recorded}; older deliveries cancelled: {superseded}{taken_over}")
            }
            None => format!("differences: {}; nothing was changed", differences.len() - unmanaged),
        };
        let not_compared = if gaps.is_empty() { String::new() } else { format!("; not compared: {}", gaps.len()) };
        let summary = format!(
            "{}: compared {compared} accounts and groups; unmanaged: {unmanaged}{not_compared}; {end}",
            self.name
        );
        let lines =
            differences.iter().map(format_difference).chain(gaps.iter().map(|gap| format!("not compared: {gap}")));
        lines.chain([summary]).map(|line| escape_controls(&line) + "\n").collect()
    }

    /// The next steps for differences that a repair leaves.
    pub(super) fn advice(&self) -> impl Iterator<Item = String> {
        let next = [
            (
                Action::Foreign,
                "of another provider or administrator",
                "--take-over with the destination's name links them",
            ),
            (
                Action::Conflict,
                "in conflict",
                "at the destination, give each one that is yours its name and verified address, and rename the others",
            ),
        ];
        next.into_iter().filter_map(|(action, which, next)| {
            let count = self.comparison.count(action);
            (count > 0).then(|| format!("{}: users and groups {which}: {count}; {next}", escape_controls(&self.name)))
        })
    }
}

fn format_difference(difference: &Difference) -> String {
    let Difference { action, kind, name, remote_id, attributes, joining, leaving, .. } = difference;
    if matches!(action, Action::Conflict)
        && !attributes.is_empty()
        && let Some(id) = remote_id
    {
        return format!("conflict   {kind:<5}  {name}: its id {id} may be someone else's by now, so nothing is sent");
    }

    if matches!(action, Action::Foreign) && !(leaving.is_empty() && attributes.is_empty()) {
        let why = format_members("has members of its own; a takeover would remove", leaving);
        let why = why.as_deref().unwrap_or("may have members of its own, which the destination does not show");
        return format!("foreign    {kind:<5}  {name}: {why}");
    }

    let (verb, why) = match action {
        Action::Create => ("create", None),
        Action::Restore => ("restore", Some("deleted at the destination")),
        Action::Update if attributes.len() + joining.len() + leaving.len() == 0 => {
            ("update", Some("not yet sent in full"))
        }
        Action::Update => ("update", None),
        Action::Delete => ("delete", None),
        Action::Link => ("link", None),
        Action::TakeOver => ("take over", None),
        Action::Foreign => ("foreign", Some("has the externalId of another provider")),
        Action::Conflict => ("conflict", Some("another one has the name, and nothing proves that it is the same")),
        _ => ("unmanaged", None),
    };
    let attributes = (!attributes.is_empty()).then(|| attributes.join(", "));
    let details =
        [why.map(str::to_owned), attributes, format_members("add", joining), format_members("remove", leaving)];
    let details: Vec<String> = details.into_iter().flatten().collect();
    format!("{verb:<9}  {kind:<5}  {name}{}{}", if details.is_empty() { "" } else { ": " }, details.join("; "))
}

fn format_members(verb: &str, names: &[String]) -> Option<String> {
    let (named, others) = names.split_at(names.len().min(MAX_LISTED_MEMBERS));
    let others = if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
    (!named.is_empty()).then(|| format!("{verb} {}{others}", named.join(", ")))
}
