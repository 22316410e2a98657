//! Retries or cancels many deliveries: one request makes a plan, and another carries it out.

use std::time::{Duration, Instant};

use axum::Json;
use axum::extract::{Path, Query, RawQuery};
use axum::http::StatusCode;
use postrider_actors::DeliveryId;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa::openapi::HttpMethod::{Get, Post};
use utoipa_axum::router::UtoipaMethodRouter;
use uuid::Uuid;

use super::context::ApiContext;
use super::deliveries::{DeliveryFilters, DeliveryStatus, ScopeFilters, build_criteria};
use super::inputs::empty_period_warning;
use super::openapi::RouteBuilder;
use super::problem::ApiError;
use crate::queue::{self, BulkAction, PlanState, Remark, StoredPlan};
use crate::status::search::{PlanRequest, RetryRisk};

/// The time that one request spends on a plan. It leaves room for a last statement within the limit of a request.
const REQUEST_TIME_BUDGET: Duration = Duration::from_secs(15);

pub(super) fn routes() -> Vec<UtoipaMethodRouter> {
    vec![
        RouteBuilder::new(Post, "/plans", "add_plan", "Plan to retry or cancel many deliveries")
            .description(
                "Changes no delivery. It takes the filters of a search, or ids. Without `status`, a retry takes failed \
                 deliveries, and a cancel pending and failed ones. The plan lasts an hour. Not for a customer's token.",
            )
            .query::<ScopeFilters>()
            .query::<DeliveryFilters>()
            .body::<NewPlan>()
            .response::<Plan>(201)
            .handler(add),
        RouteBuilder::new(Post, "/plans/{id}/run", "run_plan", "Carry out a plan")
            .description(
                "Changes only deliveries of the plan, and each only once. It answers after about 15 s at the latest, so \
                 repeat it while the state is `running`. Not for a customer's token.",
            )
            .response::<PlanResult>(200)
            .handler(run),
        RouteBuilder::new(Get, "/plans/{id}", "get_plan_result", "Read what a plan has changed")
            .description("Not for a customer's token.")
            .response::<PlanResult>(200)
            .handler(get),
    ]
}

#[derive(Clone, Copy, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum PlanAction {
    Retry,
    Cancel,
}

/// `replaced`: a newer message has replaced them. `ended`: Postrider itself has cancelled them for another reason.
/// `expired`: deliveries past their own maximum age. `bounced`: mail that was refused for good.
#[derive(Clone, Copy, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum DoubtfulDeliveries {
    Expired,
    Bounced,
    Replaced,
    Ended,
}

impl From<DoubtfulDeliveries> for RetryRisk {
    fn from(kind: DoubtfulDeliveries) -> Self {
        match kind {
            DoubtfulDeliveries::Expired => Self::Expired,
            DoubtfulDeliveries::Bounced => Self::Bounced,
            DoubtfulDeliveries::Replaced => Self::Replaced,
            DoubtfulDeliveries::Ended => Self::Ended,
        }
    }
}

/// Two of the kinds of `DoubtfulDeliveries`.
#[derive(Clone, Copy, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum ObsoleteDeliveries {
    Replaced,
    Ended,
}

impl From<ObsoleteDeliveries> for RetryRisk {
    fn from(kind: ObsoleteDeliveries) -> Self {
        match kind {
            ObsoleteDeliveries::Replaced => Self::Replaced,
            ObsoleteDeliveries::Ended => Self::Ended,
        }
    }
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NewPlan {
    action: PlanAction,
    /// Only these deliveries, instead of filters.
    ids: Option<Vec<Uuid>>,
    /// A retry leaves out these kinds unless they are named here.
    include: Option<Vec<DoubtfulDeliveries>>,
    /// A retry leaves out these kinds even if `include` names them.
    leave_out: Option<Vec<ObsoleteDeliveries>>,
}

/// The deliveries that an action would change.
#[derive(Serialize, ToSchema)]
struct Plan {
    id: Uuid,
    action: PlanAction,
    /// The most deliveries that it changes.
    deliveries: usize,
    /// The plan stopped at a million deliveries or after 15 s, so more may match. Make another plan after this one has
    /// run.
    more: bool,
    parts: Vec<PlanPart>,
    /// The deliveries of the plan for which the action does harm or is final. One can count in several.
    warnings: Vec<PlanRemark>,
    /// The matches that are not in the plan.
    left_out: Vec<PlanRemark>,
}

/// The deliveries of a plan that have the same channel and status.
#[derive(Serialize, ToSchema)]
struct PlanPart {
    channel: String,
    #[schema(value_type = DeliveryStatus)]
    status: &'static str,
    deliveries: usize,
}

#[derive(Serialize, ToSchema)]
struct PlanRemark {
    /// `replaced`, `ended`, `expired`, `bounced`, `erased`, `out_of_order`, `former_customer`, `status`,
    /// `held`, `ordered` or `access`.
    reason: &'static str,
    deliveries: usize,
    /// The reason in words.
    meaning: &'static str,
}

impl From<&Remark> for PlanRemark {
    fn from(Remark { rule, count }: &Remark) -> Self {
        Self { reason: rule.name, deliveries: *count, meaning: rule.why }
    }
}

/// The changes that a plan has made so far.
#[derive(Serialize, ToSchema)]
struct PlanResult {
    state: PlanState,
    /// The deliveries of the plan.
    deliveries: usize,
    /// Those that were retried or cancelled.
    changed: usize,
    /// Those whose status had changed since the plan was made, or that another session had locked.
    skipped: usize,
    /// Those of the changed ones that were being sent, and may still arrive.
    under_way: usize,
}

impl From<StoredPlan> for PlanResult {
    fn from(StoredPlan { state, planned, result, .. }: StoredPlan) -> Self {
        Self {
            state,
            deliveries: planned,
            changed: result.done,
            skipped: result.skipped(),
            under_way: result.under_way,
        }
    }
}

async fn add(
    context: ApiContext,
    RawQuery(query): RawQuery,
    Query(scope): Query<ScopeFilters>,
    Query(filters): Query<DeliveryFilters>,
    Json(new): Json<NewPlan>,
) -> Result<(StatusCode, Json<Plan>), ApiError> {
    context.deny_customer_token("use plans")?;

    let action = match new.action {
        PlanAction::Retry => BulkAction::Retry,
        PlanAction::Cancel => BulkAction::Cancel,
    };

    let left_out: Vec<RetryRisk> = new.leave_out.into_iter().flatten().map(RetryRisk::from).collect();
    let mut include: Vec<RetryRisk> = new.include.into_iter().flatten().map(RetryRisk::from).collect();
    include.retain(|kind| !left_out.contains(kind));

    let plan_request = PlanRequest { action, include: &include, time_budget: REQUEST_TIME_BUDGET };
    let mut connection = context.connect().await?;
    let plan = match new.ids {
        Some(_) if query.is_some_and(|query| !query.is_empty()) => {
            return Err(ApiError::invalid("both ids and filters were given; pass one of them"));
        }
        Some(ids) => {
            let ids: Vec<DeliveryId> = ids.into_iter().map(DeliveryId::from_uuid).collect();
            plan_request.plan_ids(&mut connection, &ids).await?
        }
        None => {
            let criteria = build_criteria(&context, &mut connection, scope, filters).await?;
            action.check(criteria.filter.status).map_err(ApiError::invalid)?;
            if let Some(warning) = empty_period_warning(&mut connection, criteria.period).await? {
                return Err(ApiError::new(StatusCode::BAD_REQUEST, warning));
            }
            plan_request.plan_matches(&mut connection, &criteria).await?
        }
    };

    let to_response_part = |part: &queue::PlanPart| PlanPart {
        channel: part.channel.clone(),
        status: part.status.as_str(),
        deliveries: part.count,
    };
    let response = Plan {
        id: plan.store(&mut connection).await?,
        action: new.action,
        deliveries: plan.ids.len(),
        more: plan.more,
        parts: plan.parts.iter().map(to_response_part).collect(),
        warnings: plan.warnings.iter().map(PlanRemark::from).collect(),
        left_out: plan.left_out.iter().map(PlanRemark::from).collect(),
    };
    Ok((StatusCode::CREATED, Json(response)))
}

fn authorize_and_parse_id(context: &ApiContext, id: &str) -> Result<Uuid, ApiError> {
    context.deny_customer_token("use plans")?;
    id.parse().map_err(|_| plan_not_found())
}

fn plan_not_found() -> ApiError {
    ApiError::new(StatusCode::NOT_FOUND, "there is no such plan, or it has expired; make a new one")
}

async fn run(context: ApiContext, Path(id): Path<String>) -> Result<Json<PlanResult>, ApiError> {
    let id = authorize_and_parse_id(&context, &id)?;
    let by = context.operator();
    let began = Instant::now();
    StoredPlan::confirm(&mut *context.connect().await?, id, &by).await?;
    loop {
        let mut transaction = context.begin().await?;
        let plan = StoredPlan::run_next_batch(&mut transaction, id, &by).await?.ok_or_else(plan_not_found)?;
        transaction.commit().await?;
        if plan.state != PlanState::Running || began.elapsed() >= REQUEST_TIME_BUDGET {
            return Ok(Json(plan.into()));
        }
    }
}

async fn get(context: ApiContext, Path(id): Path<String>) -> Result<Json<PlanResult>, ApiError> {
    let id = authorize_and_parse_id(&context, &id)?;
    Ok(Json(StoredPlan::find(&mut *context.connect().await?, id).await?.ok_or_else(plan_not_found)?.into()))
}
