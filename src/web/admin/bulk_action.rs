//! Retries or cancels many deliveries. The operator reads a plan and confirms it, and the work runs in the background.

use std::time::Duration;

use axum::extract::Path;
use axum::response::{IntoResponse, Response};
use postrider_actors::Status;
use serde_json::{Value, json};
use sqlx::PgConnection;
use uuid::Uuid;

use super::context::{ActionRequest, RequestContext};
use super::fields::{FormFields, build_query};
use super::problem::{PageError, retry_on_lock_timeout};
use crate::model::time::EmptyRangeError;
use crate::queue::operate::retry_risk::HELD;
use crate::queue::{self, BulkAction, Counted, Plan, PlanState, Remark, StoredPlan};
use crate::status::search::{PlanRequest, RetryRisk};

/// The number of deliveries from which on the operator must type the number to confirm.
const TYPED_CONFIRMATION_THRESHOLD: usize = 100;
/// Leaves a request the time to store the plan.
const PLANNING_TIME_BUDGET: Duration = Duration::from_secs(10);
/// An operation that ends within this time leads to its result instead of its progress.
const INLINE_RESULT_TIMEOUT: Duration = Duration::from_secs(2);
/// The count of the cancelled deliveries that a retry leaves out stops here.
const MAX_CANCELLED_COUNT: u32 = 1_000;

/// The selected deliveries, or all that match the filter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SelectionScope {
    Selected,
    All,
}

fn parse_action(fields: &FormFields) -> Result<(BulkAction, SelectionScope), PageError> {
    let unreadable = PageError::MalformedField("action");
    let Some((action, scope)) = fields.get("act").and_then(|action| action.split_once('-')) else {
        return Err(unreadable);
    };
    let scope = match scope {
        "selected" => SelectionScope::Selected,
        "all" => SelectionScope::All,
        _ => return Err(unreadable),
    };
    Ok((action.parse().map_err(|()| PageError::MalformedField("action"))?, scope))
}

/// Shows the plan of the action. Changes no delivery.
pub(super) async fn show_confirmation(context: RequestContext) -> Response {
    let page = build_confirmation_page(&context).await;
    context.respond("confirm", "Confirm", page)
}

async fn build_confirmation_page(context: &RequestContext) -> Result<Value, PageError> {
    let (action, scope) = parse_action(&context.query)?;
    let plan = build_plan(context, action, scope).await?;
    let count = plan.ids.len();
    let fields = context.query.filter_fields();

    let mut connection = context.connection().await?;
    let stored = if count > 0 && context.can_write() { Some(plan.store(&mut connection).await?) } else { None };
    let channels = context.channels(&mut connection).await?;

    let request_fields = [fields.clone(), context.query.only(&["act", "id", "include"])].concat();
    let remark_view = |remark: &Remark, may_include: bool| {
        let Remark { rule, count } = remark;
        let can_include = may_include && rule.name.parse::<RetryRisk>().is_ok();
        let include_query = can_include.then(|| build_query(&request_fields, &[("include", rule.name)]));
        json!({ "title": rule.title, "count": count, "why": rule.why, "include": include_query })
    };
    let may_include = false;
    let warnings: Value = plan.warnings.iter().map(|warning| remark_view(warning, may_include)).collect();
    let may_include = true;
    let left_out: Value = plan.left_out.iter().map(|omission| remark_view(omission, may_include)).collect();
    let held = plan.warnings.iter().find(|warning| warning.rule == HELD).map(|warning| warning.count);

    // Without a status, a retry takes only failures, although the list shows cancelled deliveries too.
    let skips_cancelled =
        (action, scope) == (BulkAction::Retry, SelectionScope::All) && context.query.get("status").is_none();
    let cancelled = if skips_cancelled { count_cancelled(context, &mut connection).await? } else { Counted::default() };
    let cancelled = (cancelled.least > 0).then(
        || json!({ "count": cancelled.to_string(), "query": build_query(&request_fields, &[("status", "cancelled")]) }),
    );

    Ok(json!({
        "plan": stored,
        "held": held,
        "cancelled": cancelled,
        "word": action.word(),
        "done": action.done(),
        "count": count,
        "one": count == 1,
        "none": count == 0,
        "parts": plan.parts.iter().map(ToString::to_string).collect::<Value>(),
        "warnings": warnings,
        "left_out": left_out,
        "effect": action.effect(),
        "more": plan.more,
        "all": scope == SelectionScope::All,
        "typed": count >= TYPED_CONFIRMATION_THRESHOLD,
        "retry": action == BulkAction::Retry,
        "receiver": context.filtered_receiver_name(&mut connection, &channels).await,
        "announcement": super::announcements::subject_for_filter(context, &mut connection).await?,
        "back": build_query(&fields, &[]),
        "fields": fields,
    }))
}

async fn count_cancelled(context: &RequestContext, connection: &mut PgConnection) -> Result<Counted, PageError> {
    let now = queue::database_now(connection).await?;
    let search = context.query.with_absolute_times(now).parse_criteria()?.build_search(connection).await?;
    Ok(search.with_status(Status::Cancelled).count(connection, MAX_CANCELLED_COUNT).await?)
}

async fn build_plan(context: &RequestContext, action: BulkAction, scope: SelectionScope) -> Result<Plan, PageError> {
    let include: Result<Vec<RetryRisk>, _> = context.query.get_all("include").map(str::parse).collect();
    let include = include.map_err(|_| PageError::MalformedField("include"))?;
    let plan_request = PlanRequest { action, include: &include, time_budget: PLANNING_TIME_BUDGET };
    let mut connection = context.connection().await?;
    if scope == SelectionScope::Selected {
        return Ok(plan_request.plan_ids(&mut connection, &context.query.parse_delivery_ids()?).await?);
    }
    let now = queue::database_now(&mut connection).await?;
    let criteria = context.query.with_absolute_times(now).parse_criteria()?;
    EmptyRangeError::check_start(criteria.period.since, criteria.filter.older_than, now)?;
    action.check(criteria.filter.status).map_err(PageError::NotAllowed)?;
    Ok(plan_request.plan_matches(&mut connection, &criteria).await?)
}

pub(super) async fn handle_start(request: ActionRequest) -> Response {
    start_operation(&request).await.unwrap_or_else(|error| request.context.error_page(&error))
}

async fn start_operation(request: &ActionRequest) -> Result<Response, PageError> {
    let context = &request.context;
    let admin = &request.context.admin.0;
    let by = request.operator();
    let id = request.form.get("plan").ok_or(PageError::MalformedField("plan"))?;
    let StoredPlan { id, planned, state, .. } = find_plan(context, id).await?;
    if state == PlanState::Planned
        && planned >= TYPED_CONFIRMATION_THRESHOLD
        && request.form.parse_value("typed")? != Some(planned)
    {
        return Err(PageError::NotConfirmed);
    }

    let permit = admin.operations.try_acquire()?;
    retry_on_lock_timeout(|| async { Ok(StoredPlan::confirm(&mut *context.connection().await?, id, by).await?) })
        .await?;
    let running = admin.operations.spawn(permit, admin.pool.clone(), id, by.clone());
    let Ok(Ok(Some(error))) = tokio::time::timeout(INLINE_RESULT_TIMEOUT, running).await else {
        let held: Option<usize> = request.form.parse_value("held").unwrap_or_default();
        let query = held.map(|held| format!("?held={held}")).unwrap_or_default();
        return Ok(request.finish(Ok(format!("/operations/{id}{query}"))));
    };

    // An interrupted plan has no result yet, so a repeat of the form continues it.
    let plan = find_plan(context, &id.to_string()).await?;
    Ok(context.respond("operation", "Operation", Ok(build_progress_page(context, &plan, Some(&error)))))
}

async fn find_plan(context: &RequestContext, id: &str) -> Result<StoredPlan, PageError> {
    let id: Uuid = id.parse().map_err(|_| PageError::NoOperation)?;
    StoredPlan::find(&mut *context.connection().await?, id).await?.ok_or(PageError::NoOperation)
}

pub(super) async fn show_progress(context: RequestContext, Path(id): Path<String>) -> Response {
    let plan = find_plan(&context, &id).await;
    let is_running = plan.as_ref().is_ok_and(|plan| plan.state == PlanState::Running && !plan.is_stalled);
    let page = context.respond("operation", "Operation", plan.map(|plan| build_progress_page(&context, &plan, None)));
    // This reloads the page without JavaScript too.
    if is_running { ([("refresh", "1")], page).into_response() } else { page }
}

pub(super) async fn handle_stop(Path(id): Path<String>, request: ActionRequest) -> Response {
    let stop = || async {
        let id = find_plan(&request.context, &id).await?.id;
        StoredPlan::stop(&mut *request.context.connection().await?, id).await?;
        Ok(format!("/operations/{id}"))
    };
    request.finish(retry_on_lock_timeout(stop).await)
}

/// `error` has just interrupted the plan.
fn build_progress_page(context: &RequestContext, plan: &StoredPlan, error: Option<&PageError>) -> Value {
    let end = match (plan.state, error) {
        (PlanState::Planned, _) => Some("Not confirmed.".to_owned()),
        (PlanState::Done, _) => Some("Done.".to_owned()),
        (PlanState::Stopped, _) => Some("Stopped. The finished part stays; start it again for the rest.".to_owned()),
        (PlanState::Running, Some(error)) => Some(format!("Interrupted. {}.", error.summary())),
        (PlanState::Running, None) => plan
            .is_stalled
            .then(|| "Interrupted: its process has ended or lost the database. The finished part stays.".to_owned()),
    };
    json!({
        "id": plan.id,
        "done_word": plan.action.done(),
        "by": plan.run_by.as_deref().map(|by| context.mask(by)),
        "total": plan.planned,
        "seen": plan.result.seen,
        "done": plan.result.done,
        "held": context.query.parse_value::<usize>("held").unwrap_or_default(),
        "notes": plan.result.notes(),
        "can_continue": plan.state == PlanState::Running && end.is_some(),
        "end": end,
    })
}
