//! Retries or cancels many deliveries. The operator reads a plan and confirms it, and the work runs in the background.

use std::time::Duration;

use axum::extract::Path;
use axum::response::{IntoResponse, Response};
use chrono::{DateTime, Utc};
use serde_json::{Value, json};
use uuid::Uuid;

use super::fields::{Fields, query};
use super::problem::{Problem, despite_locks};
use super::visit::{Acting, Visit};
use crate::model::time::EmptyRangeError;
use crate::queue::{self, BulkAction, Plan, PlanState, Remark, StoredPlan};
use crate::status::search::{Doubtful, Planning};

/// The number of deliveries from which on the operator must type the number to confirm.
const TYPED: usize = 100;
/// Leaves a request the time to store the plan.
const PLANNING: Duration = Duration::from_secs(10);
/// An operation that ends within this time is answered with its result instead of its progress.
const AT_ONCE: Duration = Duration::from_secs(2);

/// The selected deliveries, or all that match the filter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Scope {
    Selected,
    All,
}

fn asked(fields: &Fields) -> Result<(BulkAction, Scope), Problem> {
    let unreadable = Problem::Unreadable("action");
    let Some((act, scope)) = fields.get("act").and_then(|act| act.split_once('-')) else { return Err(unreadable) };
    let scope = match scope {
        "selected" => Scope::Selected,
        "all" => Scope::All,
        _ => return Err(unreadable),
    };
    Ok((act.parse().map_err(|()| Problem::Unreadable("action"))?, scope))
}

/// Shows the plan of the action. Changes no delivery.
pub(super) async fn confirm(visit: Visit) -> Response {
    let page = question(&visit).await;
    visit.answer("confirm", "Confirm", page)
}

async fn question(visit: &Visit) -> Result<Value, Problem> {
    let (act, scope) = asked(&visit.query)?;
    let plan = plan(visit, act, scope).await?;
    let (count, fields) = (plan.ids.len(), visit.query.of_filter());
    let mut connection = visit.connection().await?;
    let stored = if count > 0 && visit.acts() { Some(plan.store(&mut connection).await?) } else { None };
    let channels = visit.channels(&mut connection).await?;
    let same = [fields.clone(), visit.query.only(&["act", "id", "include"])].concat();
    let remark = |remark: &Remark, may_include: bool| {
        let Remark { rule, count } = remark;
        let include = may_include && rule.name.parse::<Doubtful>().is_ok();
        let include = include.then(|| query(&same, &[("include", rule.name)]));
        json!({ "title": rule.title, "count": count, "why": rule.why, "include": include })
    };
    Ok(json!({
        "plan": stored,
        "word": act.word(),
        "done": act.done(),
        "count": count,
        "one": count == 1,
        "none": count == 0,
        "parts": plan.parts.iter().map(ToString::to_string).collect::<Value>(),
        "warnings": plan.warnings.iter().map(|one| remark(one, false)).collect::<Value>(),
        "left_out": plan.left_out.iter().map(|one| remark(one, true)).collect::<Value>(),
        "effect": act.effect(),
        "more": plan.more,
        "all": scope == Scope::All,
        "typed": count >= TYPED,
        "retry": act == BulkAction::Retry,
        "receiver": visit.filtered_receiver(&mut connection, &channels).await,
        "announcement": super::announcements::filtered(visit, &mut connection).await?,
        "back": query(&fields, &[]),
        "fields": fields,
    }))
}

async fn plan(visit: &Visit, action: BulkAction, scope: Scope) -> Result<Plan, Problem> {
    let include: Result<Vec<Doubtful>, _> = visit.query.all("include").map(str::parse).collect();
    let include = include.map_err(|_| Problem::Unreadable("include"))?;
    let planning = Planning { action, include: &include, within: PLANNING };
    let mut connection = visit.connection().await?;
    if scope == Scope::Selected {
        return Ok(planning.of_ids(&mut connection, &visit.query.ids()?).await?);
    }
    let now = queue::database_now(&mut connection).await?;
    let criteria = visit.query.with_fixed_times(now).criteria()?;
    EmptyRangeError::check_start(criteria.period.since, criteria.filter.older_than, now)?;
    action.check(criteria.filter.status).map_err(Problem::NotAllowed)?;
    Ok(planning.of_matches(&mut connection, &criteria).await?)
}

/// Stores a plan for the form of an earlier release, which has only the filters, their time and the confirmed number. A script
/// may send it, and so does a browser during an upgrade.
async fn plan_of_filters(Acting { visit, form, .. }: &Acting) -> Result<Uuid, Problem> {
    let (action, scope) = asked(form)?;
    let at: DateTime<Utc> = form.read("at")?.ok_or(Problem::Unreadable("at"))?;
    let count: usize = form.read("count")?.ok_or(Problem::Unreadable("count"))?;
    if count >= TYPED && form.read("typed")? != Some(count) {
        return Err(Problem::NotConfirmed);
    }
    let planning = Planning { action, include: &Doubtful::ALL, within: PLANNING };
    let mut connection = visit.connection().await?;
    let elapsed = (queue::database_now(&mut connection).await? - at).to_std().map_err(|_| Problem::Unreadable("at"))?;
    let mut plan = if scope == Scope::Selected {
        planning.of_ids(&mut connection, &form.ids()?).await?
    } else {
        let mut criteria = form.criteria()?;
        action.check(criteria.filter.status).map_err(Problem::NotAllowed)?;
        criteria.filter.older_than = criteria.filter.older_than.map(|age| age.saturating_add(elapsed));
        criteria.period.until = Some(criteria.period.until.map_or(at, |until| until.min(at)));
        planning.of_matches(&mut connection, &criteria).await?
    };
    if plan.ids.len() > count {
        return Err(Problem::NotAllowed(format!("{} deliveries match now, and you confirmed {count}", plan.ids.len())));
    }
    plan.at = at;
    Ok(plan.store(&mut connection).await?)
}

pub(super) async fn begin(acting: Acting) -> Response {
    start(&acting).await.unwrap_or_else(|problem| acting.visit.problem(&problem))
}

async fn start(acting: &Acting) -> Result<Response, Problem> {
    let (visit, admin, by) = (&acting.visit, &acting.visit.admin.0, acting.by());
    let id = match acting.form.get("plan") {
        Some(id) => {
            let StoredPlan { id, planned, state, .. } = find(visit, id).await?;
            if state == PlanState::Planned && planned >= TYPED && acting.form.read("typed")? != Some(planned) {
                return Err(Problem::NotConfirmed);
            }
            id
        }
        None => plan_of_filters(acting).await?,
    };
    let place = admin.operations.place()?;
    despite_locks(|| async { Ok(StoredPlan::confirm(&mut *visit.connection().await?, id, by).await?) }).await?;
    let running = admin.operations.run(place, admin.pool.clone(), id, by.clone());
    let Ok(Ok(problem)) = tokio::time::timeout(AT_ONCE, running).await else {
        return Ok(visit.redirect(Ok(format!("/operations/{id}"))));
    };
    let plan = find(visit, &id.to_string()).await?;
    Ok(visit.answer("operation", "Operation", Ok(shown(visit, &plan, problem.as_ref()))))
}

async fn find(visit: &Visit, id: &str) -> Result<StoredPlan, Problem> {
    let id: Uuid = id.parse().map_err(|_| Problem::NoOperation)?;
    StoredPlan::find(&mut *visit.connection().await?, id).await?.ok_or(Problem::NoOperation)
}

pub(super) async fn progress(visit: Visit, Path(id): Path<String>) -> Response {
    let plan = find(&visit, &id).await;
    let runs = plan.as_ref().is_ok_and(|plan| plan.state == PlanState::Running && !plan.is_stalled);
    let page = visit.answer("operation", "Operation", plan.map(|plan| shown(&visit, &plan, None)));
    // This reloads the page without JavaScript too.
    if runs { ([("refresh", "1")], page).into_response() } else { page }
}

pub(super) async fn stop(Path(id): Path<String>, acting: Acting) -> Response {
    let stop = || async {
        let id = find(&acting.visit, &id).await?.id;
        StoredPlan::stop(&mut *acting.visit.connection().await?, id).await?;
        Ok(format!("/operations/{id}"))
    };
    acting.visit.redirect(despite_locks(stop).await)
}

/// `problem` has just interrupted the plan.
fn shown(visit: &Visit, plan: &StoredPlan, problem: Option<&Problem>) -> Value {
    let end = match (plan.state, problem) {
        (PlanState::Planned, _) => Some("Not confirmed.".to_owned()),
        (PlanState::Done, _) => Some("Done.".to_owned()),
        (PlanState::Stopped, _) => Some("Stopped. The finished part stays; start it again for the rest.".to_owned()),
        (PlanState::Running, Some(problem)) => Some(format!("Interrupted. {}.", problem.in_short())),
        (PlanState::Running, None) => plan
            .is_stalled
            .then(|| "Interrupted: its process has ended or lost the database. The finished part stays.".to_owned()),
    };
    json!({
        "id": plan.id,
        "done_word": plan.action.done(),
        "by": plan.run_by.as_deref().map(|by| visit.shown(by)),
        "total": plan.planned,
        "seen": plan.result.seen,
        "done": plan.result.done,
        "notes": plan.result.notes(),
        "can_continue": plan.state == PlanState::Running && end.is_some(),
        "end": end,
    })
}
