//! The verbs that all kinds of receivers share.

use std::time::Duration;

use axum::Json;
use axum::extract::{Path, Query};
use axum::http::StatusCode;
use postrider_actors::{DeliveryId, Reason};
use serde::{Deserialize, Serialize};
use serde_json::json;
use sqlx::PgConnection;
use tokio::time::{Instant, sleep};
use utoipa::openapi::HttpMethod::{Delete, Get, Patch, Post};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::UtoipaMethodRouter;
use uuid::Uuid;

use super::call::Call;
use super::customer;
use super::customer_rate;
use super::deliveries::{self, DeliveryPage, Filters};
use super::holds::{HeldChannel, held_channels};
use super::kinds::{Common, Resource, Wanted};
use super::openapi::Route;
use super::paging::{Page, Paging};
use super::problem::Refusal;
use crate::queue::messages::error_in_words;
use crate::queue::{self, AttemptOutcome, log_action};
use crate::receivers::{self, Change, Listed, Receiver, ReceiverError, Tested};

/// Longer than an attempt takes by default.
const TEST_TIMEOUT: Duration = Duration::from_secs(15);
const RECHECK_DELAY: Duration = Duration::from_millis(200);

pub(super) fn routes<K: Resource>() -> Vec<UtoipaMethodRouter> {
    let (noun, all) = (K::NOUN, format!("/{}s", K::NOUN));
    let one = |method, end: &str, verb: &str, summary: &str| {
        Route::new(method, &format!("{all}/{{id}}{end}"), &format!("{verb}_{noun}"), &summary.replace('%', noun))
    };
    vec![
        Route::new(Get, &all, &format!("list_{noun}s"), &format!("List {noun}s by id"))
            .query::<Named>()
            .answers_page_of::<K::Shown>()
            .to(list::<K>),
        Route::new(Post, &all, &format!("add_{noun}"), &format!("Add one {noun}"))
            .repeatable()
            .body_of_new::<K::Given, K::Shown>(K::REQUIRED)
            .answers::<K::Shown>(201)
            .to(add::<K>),
        one(Get, "", "get", "Read the %").answers::<K::Shown>(200).to(get::<K>),
        one(Patch, "", "change", "Change the %")
            .described("Fields that are missing or null stay as they are.")
            .query::<Redirect>()
            .body::<K::Given>()
            .answers::<K::Shown>(200)
            .to(change::<K>),
        one(Delete, "", "remove", "Remove the % and cancel its unfinished deliveries")
            .described("More than 1,000 are cancelled in steps. If the request fails meanwhile, repeat it.")
            .answers_nothing()
            .to(remove::<K>),
        one(Post, "/test", "test", "Send a test message to the %")
            .described(
                "Waits up to 15 s for the first attempt. A message that is not accepted is cancelled. It passes a hold, but a \
                 customer's token cannot pass an operator's.",
            )
            .answers::<TestResult>(200)
            .to(test::<K>),
        one(Post, "/hold", "hold", "Stop sending to the %")
            .described(
                "Deliveries wait until the release, and do not expire meanwhile. Under a customer's own hold, each is \
                 cancelled after 30 days, unless the operator has set another time.",
            )
            .answers::<K::Shown>(200)
            .to(hold::<K>),
        one(Post, "/release", "release", "Send to the held % again")
            .described("A customer's token cannot end an operator's hold.")
            .answers::<K::Shown>(200)
            .to(release::<K>),
        one(Get, "/deliveries", "list_deliveries_of", "List the deliveries of the %")
            .described(deliveries::ORDER)
            .query::<Filters>()
            .query::<Paging>()
            .answers::<DeliveryPage>(200)
            .to(log::<K>),
    ]
}

fn admit<K: Resource>(call: &Call) -> Result<(), Refusal> {
    if K::HAS_CUSTOMERS { Ok(()) } else { call.refuse_customer(&format!("use {}s", K::NOUN)) }
}

/// The receiver with this id, if the token may see it.
pub(super) async fn known<K: Resource>(
    call: &Call,
    connection: &mut PgConnection,
    id: &str,
) -> Result<Receiver, Refusal> {
    admit::<K>(call)?;
    match receivers::get(&K::default(), connection, id).await? {
        Some(found) if customer::owns(call, connection, found.channel.as_str(), &found.id).await? => Ok(found),
        _ => Err(Refusal::missing(K::NOUN)),
    }
}

fn show<K: Resource>(
    call: &Call,
    listed: Listed<K::Details>,
    held: &[HeldChannel],
    at_old_url: Option<u64>,
    warning: Option<&'static str>,
) -> K::Shown {
    let Listed { receiver, details, held_since, held_by, hold_kind } = listed;
    let url = receiver.url.map(|url| call.shown_url(url));
    let held_by = held_by.filter(|_| call.customer().is_none());
    let is_channel_held = held.iter().any(|held| held.channel == receiver.channel.as_str());
    K::show(
        Common { id: receiver.id, url, hold_kind, held_since, held_by, is_channel_held, at_old_url, warning },
        details,
    )
}

async fn shown<K: Resource>(
    call: &Call,
    connection: &mut PgConnection,
    id: &str,
    warning: Option<&'static str>,
) -> Result<Json<K::Shown>, Refusal> {
    let wanted = Wanted { id: Some(id), name: call.customer(), after: None, limit: 1 };
    let found = K::read(connection, &wanted).await?.pop().ok_or_else(|| Refusal::missing(K::NOUN))?;
    let at_old_url = receivers::at_old_url(connection, &found.receiver).await?;
    let held = held_channels(call, connection).await?;
    Ok(Json(show::<K>(call, found, &held, Some(at_old_url), warning)))
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
struct Named {
    /// Only the endpoints of this customer. A customer's token implies it. Other receivers have no customer, and take it for
    /// `name`.
    customer: Option<String>,
    /// Only those with this name. The name of an endpoint is its customer.
    name: Option<String>,
}

impl Named {
    fn name(self) -> Result<Option<String>, Refusal> {
        match self {
            Self { customer: Some(_), name: Some(_) } => {
                Err(Refusal::new(StatusCode::BAD_REQUEST, "customer and name are the same filter; pass one of them"))
            }
            Self { customer, name } => Ok(customer.or(name)),
        }
    }
}

async fn list<K: Resource>(
    call: Call,
    Query(named): Query<Named>,
    Query(paging): Query<Paging>,
) -> Result<Json<Page<K::Shown>>, Refusal> {
    admit::<K>(&call)?;
    let (name, after, limit) = (call.customer_meant(named.name()?)?, paging.after::<String>()?, paging.limit()?);
    let wanted = Wanted { id: None, name: name.as_deref(), after: after.as_deref(), limit: limit + 1 };
    let mut connection = call.connect().await?;
    let held = held_channels(&call, &mut connection).await?;
    let found = K::read(&mut connection, &wanted).await?;
    Ok(Json(Page::new(found, limit, |one| one.receiver.id.clone(), |one| show::<K>(&call, one, &held, None, None))))
}

async fn get<K: Resource>(call: Call, Path(id): Path<String>) -> Result<Json<K::Shown>, Refusal> {
    let mut connection = call.connect().await?;
    let receiver = known::<K>(&call, &mut connection, &id).await?;
    shown::<K>(&call, &mut connection, &receiver.id, None).await
}

async fn add<K: Resource>(call: Call, Json(given): Json<K::Given>) -> Result<(StatusCode, Json<K::Shown>), Refusal> {
    admit::<K>(&call)?;
    let mut transaction = call.begin().await?;
    let (id, warning) = match call.once.begin(&mut transaction).await? {
        Some(id) => (id, None),
        None => {
            let (url, mut settings) = K::settings(&call, given)?;
            let rate = K::restrict(&call, &mut transaction, None, url.as_deref(), &mut settings).await?;
            customer::check_room(&call, &mut transaction).await?;
            let (kind, policy, by) = (K::default(), call.policy(), call.by());
            let duplicate = kind.duplicate(&mut transaction, url.as_deref(), &settings).await?;
            let (id, act) =
                receivers::begin_adding(&kind, &mut transaction, url.as_deref(), &settings, &policy).await?;
            customer::note_url(&call, &mut transaction, &id, None).await?;
            customer_rate::inherit(&call, &mut transaction, &id).await?;
            if let Some(rate) = rate {
                customer_rate::choose(&call, &mut transaction, &id, rate).await?;
            }
            act.write::<K>(&mut transaction, &id, &by).await?;
            call.once.finish(&mut transaction, &id).await?;
            (id, duplicate.map(|(_, why)| why))
        }
    };
    let added = shown::<K>(&call, &mut transaction, &id, warning).await?;
    transaction.commit().await?;
    Ok((StatusCode::CREATED, added))
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
struct Redirect {
    /// Also sends the pending and failed deliveries to the new URL. Without this, each keeps the old one until it is
    /// retried or replayed.
    redirect_waiting: Option<bool>,
}

async fn change<K: Resource>(
    call: Call,
    Path(id): Path<String>,
    Query(Redirect { redirect_waiting }): Query<Redirect>,
    Json(given): Json<K::Given>,
) -> Result<Json<K::Shown>, Refusal> {
    let mut transaction = call.begin().await?;
    let receiver = known::<K>(&call, &mut transaction, &id).await?;
    let (url, mut settings) = K::settings(&call, given)?;
    let rate = K::restrict(&call, &mut transaction, Some(&receiver.id), url.as_deref(), &mut settings).await?;
    let change = Change { url, redirect_waiting: redirect_waiting.unwrap_or_default(), settings };
    if change.redirect_waiting {
        customer::check_redirect(&call, &mut transaction, &receiver).await?;
    }
    let (_, act) =
        receivers::begin_changing(&K::default(), &mut transaction, &receiver, &change, &call.policy(), &call.by())
            .await?;
    if change.url.is_some() {
        customer::note_url(&call, &mut transaction, &receiver.id, receiver.url.as_deref()).await?;
    }
    if let Some(rate) = rate {
        customer_rate::choose(&call, &mut transaction, &receiver.id, rate).await?;
    }
    act.write::<K>(&mut transaction, &receiver.id, &call.by()).await?;
    let changed = shown::<K>(&call, &mut transaction, &receiver.id, None).await?;
    transaction.commit().await?;
    Ok(changed)
}

async fn remove<K: Resource>(call: Call, Path(id): Path<String>) -> Result<StatusCode, Refusal> {
    let mut connection = call.connect().await?;
    let receiver = removable::<K>(&call, &mut connection, &id).await?;
    receivers::cancel_excess_backlog(&mut connection, &receiver, Reason::ReceiverRemoved).await?;
    drop(connection);
    // The removal holds ordering keys while it waits for the receiver's row, so it could deadlock with a host.
    let mut transaction = call.begin_giving_way().await?;
    let receiver = removable::<K>(&call, &mut transaction, &id).await?;
    let rate = customer_rate::of_operator(&call, &mut transaction, &receiver.id).await?;
    receivers::remove(&K::default(), &mut transaction, &receiver, &call.by()).await?;
    if let Some(rate) = rate {
        customer_rate::leave(&call, &mut transaction, &receiver.id, rate).await?;
    }
    transaction.commit().await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn removable<K: Resource>(call: &Call, connection: &mut PgConnection, id: &str) -> Result<Receiver, Refusal> {
    let receiver = known::<K>(call, connection, id).await?;
    // A removal ends the hold. The lock is given up again, because a removal locks deliveries before holds.
    let mut check = sqlx::Connection::begin(connection).await?;
    customer::refuse_operators_hold(call, &mut check, &receiver).await?;
    check.rollback().await?;
    Ok(receiver)
}

async fn hold<K: Resource>(call: Call, Path(id): Path<String>) -> Result<Json<K::Shown>, Refusal> {
    let mut transaction = call.begin().await?;
    let receiver = known::<K>(&call, &mut transaction, &id).await?;
    let kind = if call.customer().is_some() { queue::HoldKind::Customer } else { queue::HoldKind::Operator };
    queue::hold_with_kind(&mut transaction, &receiver.channel, &receiver.id, kind, &call.by()).await?;
    let held = shown::<K>(&call, &mut transaction, &receiver.id, None).await?;
    transaction.commit().await?;
    Ok(held)
}

async fn release<K: Resource>(call: Call, Path(id): Path<String>) -> Result<Json<K::Shown>, Refusal> {
    let mut transaction = call.begin().await?;
    let receiver = known::<K>(&call, &mut transaction, &id).await?;
    let may_end_hold = customer::refuse_operators_hold(&call, &mut transaction, &receiver).await?;
    if may_end_hold {
        receivers::release(&K::default(), &mut transaction, &receiver, &call.by()).await?;
    }
    let released = shown::<K>(&call, &mut transaction, &receiver.id, None).await?;
    transaction.commit().await?;
    Ok(released)
}

/// The result of a test message.
#[derive(Serialize, ToSchema)]
struct TestResult {
    /// The id of the message's delivery.
    delivery: Uuid,
    /// Whether the receiver accepted it. Null if it still waits: the receiver must fetch it, or no replica has sent it yet.
    #[schema(required)]
    accepted: Option<bool>,
    /// The status code or kind of error.
    #[schema(required)]
    error: Option<String>,
    /// The error in words.
    #[schema(required)]
    meaning: Option<String>,
}

async fn test<K: Resource>(call: Call, Path(id): Path<String>) -> Result<Json<TestResult>, Refusal> {
    let mut transaction = call.begin().await?;
    let receiver = known::<K>(&call, &mut transaction, &id).await?;
    // An operator may hold an endpoint to protect the server that its URL names.
    customer::refuse_operators_hold(&call, &mut transaction, &receiver).await?;
    let delivery = receivers::test(&K::default(), &mut transaction, &receiver).await.map_err(about_state)?;
    call.count_message()?;
    let act = json!({ "receiver": K::NOUN, "owner": receiver.id, "by": call.by().name() });
    log_action(&mut transaction, "receiver_tested", &act).await?;
    let is_served = queue::replicas(&mut transaction).await?.why_unserved(receiver.channel.as_str()).is_none();
    transaction.commit().await?;
    // The message is committed, so no error may make the guard repeat the request.
    let tested = if is_served && receiver.url.is_some() {
        first_attempt(&call, delivery)
            .await
            .map_err(|_| Refusal::unavailable("the test message was recorded, but its result could not be read"))?
    } else {
        Tested::NotSent
    };
    let (accepted, error, meaning) = match tested {
        Tested::Accepted => (Some(true), None, None),
        Tested::NotAccepted { error, meaning } => {
            let meaning = meaning.unwrap_or_else(|| error_in_words(&error));
            (Some(false), Some(error), Some(meaning))
        }
        Tested::NotSent => (None, None, None),
    };
    Ok(Json(TestResult { delivery: delivery.as_uuid(), accepted, error, meaning }))
}

/// The error of an act without input, which only the current state can refuse.
pub(super) fn about_state(error: ReceiverError) -> Refusal {
    let is_refusal = matches!(error, ReceiverError::Refused { .. });
    let refusal = Refusal::from(error);
    if is_refusal { refusal.with_status(StatusCode::CONFLICT) } else { refusal }
}

/// Waits without a connection, so that slow receivers cannot use up the pool.
async fn first_attempt(call: &Call, delivery: DeliveryId) -> Result<Tested, sqlx::Error> {
    let until = Instant::now() + TEST_TIMEOUT;
    loop {
        sleep(RECHECK_DELAY).await;
        let mut connection = call.connect().await?;
        let attempts = queue::attempt_log(&mut connection, delivery).await?;
        let has_result = attempts.iter().any(|one| one.ended_at.is_some() && one.outcome != AttemptOutcome::Deferred);
        if has_result || Instant::now() >= until {
            return receivers::first_attempt(&mut connection, delivery, Duration::ZERO).await;
        }
    }
}

async fn log<K: Resource>(
    call: Call,
    Path(id): Path<String>,
    Query(filters): Query<Filters>,
    Query(paging): Query<Paging>,
) -> Result<Json<DeliveryPage>, Refusal> {
    let mut connection = call.connect().await?;
    let receiver = known::<K>(&call, &mut connection, &id).await?;
    deliveries::log(&call, &mut connection, receiver, filters, &paging).await
}
