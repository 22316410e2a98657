//! Lists the present problems, for the overview and the pages of channels and receivers. Each receiver has one row, what is
//! failing now comes first, and old failures are folded away.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use chrono::{DateTime, SubsecRound, TimeDelta, Timelike, Utc};
use serde_json::{Value, json};
use sqlx::PgConnection;

use super::fields::{Field, query};
use super::names::Names;
use super::problem::Problem;
use super::receiver::{edit_path, kind_of};
use super::view::{time, upcoming};
use super::visit::Visit;
use crate::channels::next_step;
use crate::queue::inspect::itemized::{Age, Item, itemize};
use crate::queue::messages::at;
use crate::queue::{self, Counted, ProblemState};

/// Failures before this time are old.
const RECENT: TimeDelta = TimeDelta::days(1);
/// A receiver counts as failing now if a delivery failed within this time.
const NOW: TimeDelta = TimeDelta::hours(1);
/// The rows that fit a screen of 1,280 by 800 pixels below the chart. Further ones are folded.
const VISIBLE: usize = 6;
/// The most rows of a fold.
const FOLDED: usize = 100;
/// If more registered receivers share an error, they are one row, because the cause is most likely on this side.
const RECEIVERS: usize = 25;
/// Other owners that share an error are always one row. The recipients of e-mail, for example, share a relay.
const OWNERS: usize = 1;

/// The problems of all channels, or of one channel, or of one of its owners.
pub(super) async fn wrong_now(
    visit: &Visit,
    connection: &mut PgConnection,
    now: DateTime<Utc>,
    channel: Option<&str>,
    owner: Option<&str>,
) -> Result<Value, Problem> {
    let mut problems = match channel.zip(owner) {
        Some((channel, owner)) => queue::problems_of_owner(&mut *connection, channel, owner).await?,
        None => queue::problems(&mut *connection).await?,
    };
    problems.retain(|problem| channel.is_none_or(|channel| problem.channel == channel));
    let most_owners = |channel: &str| if kind_of(channel).is_some() { RECEIVERS } else { OWNERS };
    // A whole minute, so that links do not change with each update of the page.
    let recent = (now - RECENT - TimeDelta::seconds(now.second().into())).trunc_subsecs(0);
    let items = itemize(connection, problems, recent, most_owners).await?;
    let owners = items.iter().filter_map(|item| Some((item.problem.channel.as_str(), item.problem.owner.as_deref()?)));
    let names = Names::read(connection, &owners.collect::<Vec<_>>()).await;
    // An old failure still does harm while deliveries wait behind it.
    let (old, current): (Vec<&Item>, Vec<&Item>) =
        items.iter().partition(|item| item.age == Age::Old && item.problem.blocked == 0);
    let table = Table { visit, names, now, recent: at(recent), of_one_owner: owner.is_some() };
    let (current, old_rows) = (table.rows(&current), table.rows(&old));
    let (first, further) = current.split_at(current.len().min(VISIBLE));
    let failed = |is_old| total(items.iter().filter(|item| has_failed(item) && (item.age == Age::Old) == is_old));
    Ok(json!({
        // Only the overview names replicas.
        "replicas": [],
        "first": table.shown(first),
        "further": table.shown(further),
        "further_count": further.len(),
        "old": table.shown(&old_rows),
        "old_count": total(old.into_iter()).to_string(),
        "cut": further.len().max(old_rows.len()) > FOLDED,
        "failed_lately": failed(false).to_string(),
        "any_failed_lately": failed(false).least > 0,
        "lately": query(&[], &[("status", "failed"), ("since", &table.recent)]),
    }))
}

fn has_failed(item: &Item) -> bool {
    item.problem.state == ProblemState::Failed
}

fn is_hold(item: &Item) -> bool {
    matches!(item.problem.state, ProblemState::Held | ProblemState::HeldByCustomer | ProblemState::HeldAutomatically)
}

fn total<'a>(items: impl Iterator<Item = &'a Item>) -> Counted {
    let add =
        |sum: Counted, item: &Item| Counted { least: sum.least + item.count.least, more: sum.more || item.count.more };
    items.fold(Counted::default(), add)
}

/// Lower is more urgent.
fn urgency(item: &Item, now: DateTime<Utc>) -> u8 {
    match (item.problem.state, item.age) {
        (ProblemState::Unserved | ProblemState::Disagreeing, _) => 0,
        (ProblemState::Failed, Age::Recent(latest)) if latest < now - NOW && item.problem.blocked == 0 => 3,
        (ProblemState::Retrying | ProblemState::Failed, _) => 1,
        (ProblemState::HeldAutomatically, _) if item.problem.since > now - RECENT => 1,
        // A hold of a whole channel stops every receiver, so it must not be folded away.
        (ProblemState::Held, _) if item.problem.owner.is_none() => 0,
        (ProblemState::Late, _) => 2,
        (
            ProblemState::Held | ProblemState::HeldByCustomer | ProblemState::HeldAutomatically | ProblemState::Paused,
            _,
        ) => 4,
    }
}

/// The problems of one receiver.
struct Row<'a> {
    /// The problem that decides the row's state, place and button.
    lead: &'a Item,
    others: Vec<&'a Item>,
}

impl<'a> Row<'a> {
    fn items(&self) -> impl Iterator<Item = &'a Item> {
        std::iter::once(self.lead).chain(self.others.iter().copied())
    }

    fn failures(&self) -> impl Iterator<Item = &'a Item> {
        self.items().filter(|item| has_failed(item))
    }

    /// A hold counts all pending deliveries of its receiver, also those that have an error.
    fn waiting(&self) -> Counted {
        if is_hold(self.lead) { self.lead.count } else { total(self.items().filter(|item| !has_failed(item))) }
    }
}

struct Table<'a> {
    visit: &'a Visit,
    names: Names,
    now: DateTime<Utc>,
    /// The time between old and recent failures, for a filter.
    recent: String,
    /// On the page of a receiver, each of its problems has a row.
    of_one_owner: bool,
}

impl Table<'_> {
    fn rows<'a>(&self, items: &[&'a Item]) -> Vec<Row<'a>> {
        let mut items = items.to_vec();
        // Nothing is sent to a held receiver, whatever else is wrong with it.
        items.sort_by_key(|item| (!is_hold(item), urgency(item, self.now), Reverse(item.count.least)));
        // A button takes one error or all. So beside failures that a row counts for many owners, each error needs its own row.
        let shared = items.iter().filter(|item| has_failed(item) && item.problem.owner.is_none());
        let by_error: Vec<&String> = shared.map(|&item| &item.problem.channel).collect();
        let mut rows = BTreeMap::new();
        for (nth, item) in items.into_iter().enumerate() {
            let problem = &item.problem;
            let stands_alone = self.of_one_owner || (problem.owner.is_none() && problem.error.is_none());
            let error = problem.error.as_ref().filter(|_| has_failed(item) && by_error.contains(&&problem.channel));
            rows.entry((&problem.channel, &problem.owner, error, stands_alone.then_some(nth)))
                .and_modify(|row: &mut Row<'a>| row.others.push(item))
                .or_insert(Row { lead: item, others: Vec::new() });
        }
        let mut rows: Vec<Row<'a>> = rows.into_values().collect();
        rows.sort_by_key(|row| {
            (urgency(row.lead, self.now), Reverse(row.waiting().least + total(row.failures()).least))
        });
        rows
    }

    fn shown(&self, rows: &[Row<'_>]) -> Value {
        rows.iter().take(FOLDED).map(|row| self.row(row)).collect()
    }

    fn row(&self, row: &Row<'_>) -> Value {
        let (visit, now, problem) = (self.visit, self.now, &row.lead.problem);
        let (channel, owner) = (problem.channel.as_str(), problem.owner.as_deref());
        let name = owner.and_then(|owner| self.names.get(channel, owner));
        // A link contains the text itself, so a masked owner gets none.
        let linked = owner.filter(|owner| visit.shown(owner) == *owner);
        let field = |name: &str, value: &str| Field { name: name.to_owned(), value: value.to_owned() };
        let mut fields = vec![field("channel", channel)];
        fields.extend(linked.map(|owner| field("owner", owner)));
        let error =
            problem.error.as_deref().filter(|_| row.others.iter().all(|item| item.problem.error == problem.error));
        fields.extend(error.map(|error| field("error", error)));
        let mut of_failures = vec![("status", "failed")];
        if row.failures().all(|item| matches!(item.age, Age::Recent(_))) {
            of_failures.push(("since", &self.recent));
        } else if row.failures().all(|item| item.age == Age::Old) {
            of_failures.push(("until", &self.recent));
        }
        let (state, mark) = state(problem.state);
        let count = |count: Counted| (count.least > 0 || count.more).then(|| count.to_string());
        let (when, then) = match row.lead.age {
            Age::Recent(latest) => ("latest", latest),
            Age::Old | Age::Unknown => ("began", problem.since),
        };
        let step = next_step(problem);
        // Without its owner, a button would act on the whole channel.
        let can_act = step.is_none() && linked == owner;
        json!({
            "state": state,
            "mark": mark,
            "channel": channel,
            "receiver": name.or(owner).map(|name| visit.shown(name)),
            "receivers": row.items().filter_map(|item| item.owners).max().filter(|_| row.others.is_empty()),
            "owner": linked,
            "of_receiver": owner.and_then(|owner| visit.of_receiver(owner)),
            "edit": name.and(linked).filter(|_| !self.of_one_owner).and_then(|owner| edit_path(channel, owner)),
            "error": problem.error.as_deref().filter(|_| owner.is_none() || self.of_one_owner),
            // Most causes contain a status code already.
            "code": problem.error.as_deref().filter(|error| !problem.cause.contains(*error)),
            "cause": visit.shown(&problem.cause),
            "others": others(row),
            "waiting": count(row.waiting()),
            "blocked": row.items().map(|item| item.problem.blocked).sum::<u64>(),
            "failed": count(total(row.failures())),
            "when": when,
            "at": time(then, now),
            "next": problem.next_attempt.map(|next| upcoming(next, now)),
            "pending_list": query(&fields, &[("status", "pending")]),
            "failed_list": query(&fields, &of_failures),
            "act": can_act.then_some(match problem.state {
                ProblemState::Failed => "retry",
                ProblemState::Retrying => "send",
                _ => "release",
            }),
            "step": step,
        })
    }
}

/// The word for a state, and the style of its mark.
const fn state(state: ProblemState) -> (&'static str, &'static str) {
    match state {
        ProblemState::Retrying => ("retrying", "retrying"),
        ProblemState::Failed => ("failed", "failed"),
        ProblemState::Held | ProblemState::HeldByCustomer | ProblemState::HeldAutomatically => ("held", "held"),
        ProblemState::Paused => ("paused", "held"),
        ProblemState::Late => ("late", "retrying"),
        ProblemState::Unserved => ("not served", "failed"),
        ProblemState::Disagreeing => ("mismatch", "failed"),
    }
}

/// The errors and states of a row besides the one that it explains.
fn others(row: &Row<'_>) -> Vec<String> {
    let word = |item: &Item| item.problem.error.clone().unwrap_or_else(|| state(item.problem.state).0.to_owned());
    let mut words: Vec<String> = row.others.iter().map(|item| word(item)).collect();
    words.retain(|other| *other != word(row.lead));
    words.sort_unstable();
    words.dedup();
    words
}
