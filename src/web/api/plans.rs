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

use super::call::Call;
use super::deliveries::{Among, DeliveryStatus, Filters, matching};
use super::inputs::why_empty;
use super::openapi::Route;
use super::problem::Refusal;
use crate::queue::{self, BulkAction, PlanState, Remark, StoredPlan};
use crate::status::search::{Doubtful, Planning};

/// The time that one request spends on a plan. It leaves room for a last statement within the limit of a request.
const WORKING: Duration = Duration::from_secs(15);

pub(super) fn routes() -> Vec<UtoipaMethodRouter> {
    vec![
        Route::new(Post, "/plans", "add_plan", "Plan to retry or cancel many deliveries")
            .described(
                "Changes no delivery. It takes the filters of a search, or ids. Without `status`, a retry takes failed \
                 deliveries, and a cancel pending and failed ones. The plan lasts an hour. Not for a customer's token.",
            )
            .query::<Among>()
            .query::<Filters>()
            .body::<NewPlan>()
            .answers::<Plan>(201)
            .to(add),
        Route::new(Post, "/plans/{id}/run", "run_plan", "Carry out a plan")
            .described(
                "Changes only deliveries of the plan, and each only once. It answers after about 15 s at the latest, so \
                 repeat it while the state is `running`. Not for a customer's token.",
            )
            .answers::<PlanResult>(200)
            .to(run),
        Route::new(Get, "/plans/{id}", "get_plan_result", "Read what a plan has changed")
            .described("Not for a customer's token.")
            .answers::<PlanResult>(200)
            .to(get),
    ]
}

#[derive(Clone, Copy, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum PlanAction {
    Retry,
    Cancel,
}

/// `expired`: deliveries past their own maximum age. `bounced`: mail that was refused for good.
#[derive(Clone, Copy, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum DoubtfulDeliveries {
    Expired,
    Bounced,
}

/// `replaced`: a newer message has replaced them. `ended`: Postrider itself has cancelled them for another reason.
#[derive(Clone, Copy, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum ObsoleteDeliveries {
    Replaced,
    Ended,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NewPlan {
    action: PlanAction,
    /// Only these deliveries, instead of filters.
    ids: Option<Vec<Uuid>>,
    /// A retry leaves out these kinds unless they are named here.
    include: Option<Vec<DoubtfulDeliveries>>,
    /// A retry includes these kinds, with a warning, unless they are named here.
    leave_out: Option<Vec<ObsoleteDeliveries>>,
}

/// The deliveries that an action would change.
#[derive(Serialize, ToSchema)]
struct Plan {
    id: Uuid,
    action: PlanAction,
    /// The most deliveries that it changes.
    deliveries: usize,
    /// The plan stopped at a million deliveries or after 15 s, so more may match. Make another plan after this one has run.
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
    /// `replaced`, `ended`, `expired`, `bounced`, `erased`, `out_of_order`, `status`, `large_mail`, `sealed` or `ordered`.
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
    call: Call,
    RawQuery(query): RawQuery,
    Query(among): Query<Among>,
    Query(filters): Query<Filters>,
    Json(new): Json<NewPlan>,
) -> Result<(StatusCode, Json<Plan>), Refusal> {
    call.refuse_customer("use plans")?;
    let action = match new.action {
        PlanAction::Retry => BulkAction::Retry,
        PlanAction::Cancel => BulkAction::Cancel,
    };
    let doubtful = |kind| match kind {
        DoubtfulDeliveries::Expired => Doubtful::Expired,
        DoubtfulDeliveries::Bounced => Doubtful::Bounced,
    };
    let obsolete = |kind| match kind {
        ObsoleteDeliveries::Replaced => Doubtful::Replaced,
        ObsoleteDeliveries::Ended => Doubtful::Ended,
    };
    let left_out: Vec<Doubtful> = new.leave_out.into_iter().flatten().map(obsolete).collect();
    // Clients of earlier releases retry these two kinds without naming them.
    let include = [Doubtful::Replaced, Doubtful::Ended].into_iter().filter(|kind| !left_out.contains(kind));
    let include: Vec<Doubtful> = include.chain(new.include.into_iter().flatten().map(doubtful)).collect();
    let planning = Planning { action, include: &include, within: WORKING };
    let mut connection = call.connect().await?;
    let plan = match new.ids {
        Some(_) if query.is_some_and(|query| !query.is_empty()) => {
            return Err(Refusal::invalid("both ids and filters were given; pass one of them"));
        }
        Some(ids) => {
            let ids: Vec<DeliveryId> = ids.into_iter().map(DeliveryId::from_uuid).collect();
            planning.of_ids(&mut connection, &ids).await?
        }
        None => {
            let criteria = matching(&call, &mut connection, among, filters).await?;
            action.check(criteria.filter.status).map_err(Refusal::invalid)?;
            if let Some(empty) = why_empty(&mut connection, criteria.period).await? {
                return Err(Refusal::new(StatusCode::BAD_REQUEST, empty));
            }
            planning.of_matches(&mut connection, &criteria).await?
        }
    };
    let part = |part: &queue::PlanPart| PlanPart {
        channel: part.channel.clone(),
        status: part.status.as_str(),
        deliveries: part.count,
    };
    let shown = Plan {
        id: plan.store(&mut connection).await?,
        action: new.action,
        deliveries: plan.ids.len(),
        more: plan.more,
        parts: plan.parts.iter().map(part).collect(),
        warnings: plan.warnings.iter().map(PlanRemark::from).collect(),
        left_out: plan.left_out.iter().map(PlanRemark::from).collect(),
    };
    Ok((StatusCode::CREATED, Json(shown)))
}

fn admit(call: &Call, id: &str) -> Result<Uuid, Refusal> {
    call.refuse_customer("use plans")?;
    id.parse().map_err(|_| missing())
}

fn missing() -> Refusal {
    Refusal::new(StatusCode::NOT_FOUND, "there is no such plan, or it has expired; make a new one")
}

async fn run(call: Call, Path(id): Path<String>) -> Result<Json<PlanResult>, Refusal> {
    let (id, by, began) = (admit(&call, &id)?, call.by(), Instant::now());
    StoredPlan::confirm(&mut *call.connect().await?, id, &by).await?;
    loop {
        let mut transaction = call.begin().await?;
        let plan = StoredPlan::run_next_batch(&mut transaction, id, &by).await?.ok_or_else(missing)?;
        transaction.commit().await?;
        if plan.state != PlanState::Running || began.elapsed() >= WORKING {
            return Ok(Json(plan.into()));
        }
    }
}

async fn get(call: Call, Path(id): Path<String>) -> Result<Json<PlanResult>, Refusal> {
    let id = admit(&call, &id)?;
    Ok(Json(StoredPlan::find(&mut *call.connect().await?, id).await?.ok_or_else(missing)?.into()))
}
