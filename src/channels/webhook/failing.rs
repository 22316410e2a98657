//! Notes since when an endpoint has been failing, and holds one that is gone or keeps failing.
//!
//! One effect also stores the new URL of a redirected delivery, because outcomes with different effects cannot share a
//! transaction.

use std::collections::HashMap;
use std::time::Duration;

use postrider_actors::internal::expiry_within;
use postrider_actors::{DeliveryId, Lease, Outcome, Reason};
use sqlx::PgConnection;
use tokio::time::Instant;

use super::channel::HTTP_GONE;
use super::effect_batcher::EffectBatcher;
use super::{EndpointCache, EndpointId, TargetEndpoint};
use crate::model::names;
use crate::model::receiver_signal::ReceiverSignal;
use crate::queue::{Effect, HoldKind, Operator, UsedDestination, hold_owners, store_used_destinations};

/// An endpoint is held only when a message has been tried for this long. One failure after a quiet week is not enough.
const MIN_DELIVERY_AGE_FOR_HOLD: Duration = Duration::from_secs(3600);
/// The name that a hold shows, and the customer of the endpoints that are told of it.
pub(crate) const SYSTEM_CUSTOMER: &str = "postrider";

/// One statement records a message for each new hold, and has 2 s for all of them. If another session locks one of
/// these endpoints or deliveries, all of the holds wait for it.
const HOLD_BATCH_SIZE: usize = 100;

/// The effects of outcomes on their endpoints.
pub(crate) struct FailureTracker {
    changes: EffectBatcher<Change>,
    /// Apart from the changes, because a hold needs more locks and may have to wait for them.
    holds: EffectBatcher<HoldRequest>,
}

/// The writes that go with an outcome.
#[derive(Clone)]
struct Change {
    endpoint: EndpointId,
    /// Set if the endpoint begins to fail, or recovers.
    is_failing: Option<bool>,
    redirect: Option<UsedDestination>,
}

/// The outcome of a delivery asks for a hold of its endpoint.
#[derive(Clone)]
struct HoldRequest {
    endpoint: EndpointId,
    delivery: DeliveryId,
    /// Hold the endpoint only if the delivery now blocks its ordering key.
    only_if_blocked: bool,
    redirect: Option<UsedDestination>,
}

impl Default for FailureTracker {
    fn default() -> Self {
        Self {
            changes: EffectBatcher::new(usize::MAX, |connection, changes| Box::pin(store_changes(connection, changes))),
            holds: EffectBatcher::new(HOLD_BATCH_SIZE, |connection, requests| {
                Box::pin(hold_failing(connection, requests))
            }),
        }
    }
}

impl FailureTracker {
    /// The change that an outcome makes to the endpoint, and to the URL of its delivery. Most outcomes make none.
    pub(crate) fn effect_for_outcome(
        &self,
        targets: &EndpointCache,
        target: &TargetEndpoint,
        lease: &Lease,
        outcome: &Outcome,
        hold_after: Option<Duration>,
    ) -> Option<Effect> {
        let id = target.credentials.id;
        let failing_for = target.failing_for.map(|seconds| Duration::from_secs(seconds.unsigned_abs()));
        let delivery = lease.delivery.id;
        let redirect = || {
            let claimed = &lease.delivery.destination;
            let used = target.redirected_url(&lease.delivery)?;
            Some(UsedDestination { delivery, claimed: claimed.clone(), used: used.to_owned() })
        };
        let change = |is_failing: Option<bool>| {
            let redirect = redirect();
            let is_needed = is_failing.is_some() || redirect.is_some();
            is_needed.then(|| self.changes.add(Change { endpoint: id, is_failing, redirect }))
        };
        let hold = |only_if_blocked| {
            Some(self.holds.add(HoldRequest { endpoint: id, delivery, only_if_blocked, redirect: redirect() }))
        };

        let was_sent = true;
        match ReceiverSignal::from_outcome(outcome, was_sent) {
            // A recovery must not be lost, or a later failure would seem to have lasted since this one.
            ReceiverSignal::Accepted if failing_for.is_some() => {
                targets.invalidate(id);
                return change(Some(false));
            }
            ReceiverSignal::Accepted | ReceiverSignal::NotContacted => return change(None),
            _ => {}
        }

        let is_gone = matches!(outcome, Outcome::Failed { reason: Reason::Code(status) } if status.get() == HTTP_GONE);
        let begins_to_fail = failing_for.is_none();
        if begins_to_fail {
            targets.invalidate(id);
        }

        let is_dead =
            |threshold| failing_for >= Some(threshold) && lease.age >= MIN_DELIVERY_AGE_FOR_HOLD.min(threshold / 2);
        match hold_after {
            Some(threshold) if is_gone || is_dead(threshold) => hold(false),
            // An ordered delivery that fails for good blocks the later ones of its key.
            Some(_) if lease.delivery.ordering_key.is_some() && may_be_last_attempt(lease, outcome) => hold(true),
            _ => change(begins_to_fail.then_some(true)),
        }
    }
}

/// Whether a failed attempt may be the last of its delivery. [`endpoints_to_hold`] finds out.
fn may_be_last_attempt(lease: &Lease, outcome: &Outcome) -> bool {
    let running = lease.running();
    let Outcome::Retry { not_before, .. } = outcome else { return true };
    let Some(expires_at) = expiry_within(running, None) else { return true };

    (expires_at - Instant::now()).saturating_sub(Duration::from_secs(120))
        <= running.longest_backoff().max(not_before.unwrap_or_default())
}

/// The last change of each endpoint counts.
async fn store_changes(connection: &mut PgConnection, changes: Vec<Change>) -> Result<(), sqlx::Error> {
    let is_failing: HashMap<uuid::Uuid, bool> =
        changes.iter().filter_map(|change| Some((change.endpoint.0, change.is_failing?))).collect();
    let redirects: Vec<UsedDestination> = changes.into_iter().filter_map(|change| change.redirect).collect();
    store_used_destinations(connection, &redirects).await?;
    if is_failing.is_empty() {
        return Ok(());
    }

    let (failing, recovered) = is_failing.keys().partition(|id| is_failing[id]);
    mark_recovered(connection, recovered).await?;
    mark_failing(connection, failing).await
}

async fn mark_recovered(connection: &mut PgConnection, ids: Vec<uuid::Uuid>) -> Result<(), sqlx::Error> {
    let note =
        "update postrider.webhook_endpoints set failing_since = null where id = any ($1) and failing_since is not null";
    sqlx::query(note).bind(ids).execute(connection).await.map(drop)
}

/// Skips locked endpoints, so that two replicas cannot deadlock.
async fn mark_failing(connection: &mut PgConnection, ids: Vec<uuid::Uuid>) -> Result<(), sqlx::Error> {
    sqlx::query(
        "update postrider.webhook_endpoints e
            set failing_since = coalesce(e.failing_since, pg_catalog.statement_timestamp())
          where e.id = any (array(
                select f.id from postrider.webhook_endpoints f where f.id = any ($1) for no key update skip locked))",
    )
    .bind(ids)
    .execute(connection)
    .await
    .map(drop)
}

/// The requests whose outcomes this transaction has written. The others belong to another recording, or have lost their
/// lease, for example because an operator has moved the delivery to a new URL.
async fn retain_if_outcome_was_written(
    transaction: &mut PgConnection,
    mut requests: Vec<HoldRequest>,
) -> Result<Vec<HoldRequest>, sqlx::Error> {
    let deliveries: Vec<uuid::Uuid> = requests.iter().map(|request| request.delivery.as_uuid()).collect();
    let written: Vec<uuid::Uuid> = sqlx::query_scalar(
        "select d.id from postrider.deliveries d where d.id = any ($1) and d.xmin = pg_catalog.pg_current_xact_id()::xid",
    )
    .bind(deliveries)
    .fetch_all(transaction)
    .await?;
    requests.retain(|request| written.contains(&request.delivery.as_uuid()));
    Ok(requests)
}

/// Selects the endpoints to hold, and locks them against removal. Nothing would end the hold of a removed endpoint.
///
/// An ordered endpoint is held when its oldest message has failed, because no later attempt could do it: the key is
/// blocked. A retry that is due just before the maximum age counts too, because it may expire without an attempt.
async fn endpoints_to_hold(
    transaction: &mut PgConnection,
    requests: &[HoldRequest],
) -> Result<Vec<String>, sqlx::Error> {
    let endpoints: Vec<uuid::Uuid> = requests.iter().map(|request| request.endpoint.0).collect();
    let deliveries: Vec<uuid::Uuid> = requests.iter().map(|request| request.delivery.as_uuid()).collect();
    let only_if_blocked: Vec<bool> = requests.iter().map(|request| request.only_if_blocked).collect();
    sqlx::query_scalar(
        "select e.id::text
           from postrider.webhook_endpoints e
          where e.id = any (array(
                select r.endpoint
                  from unnest($1::uuid[], $2::uuid[], $3::boolean[]) as r (endpoint, delivery, only_if_blocked)
                  join postrider.deliveries d on d.id = r.delivery
                  left join postrider.channels c on c.name = d.channel
                 where not r.only_if_blocked
                    or d.status = 'failed'
                    or d.due_at + least(c.max_age / 2, interval '1 minute') > d.status_since + c.max_age))
            for key share",
    )
    .bind(endpoints)
    .bind(deliveries)
    .bind(only_if_blocked)
    .fetch_all(transaction)
    .await
}

/// Marks the endpoints as failing, holds those that qualify, and sends the host an `endpoint.held` webhook for each.
/// That webhook leaves out the URL's query, which can be a secret.
async fn hold_failing(connection: &mut PgConnection, requests: Vec<HoldRequest>) -> Result<(), sqlx::Error> {
    let requests = retain_if_outcome_was_written(connection, requests).await?;
    let redirects: Vec<UsedDestination> = requests.iter().filter_map(|request| request.redirect.clone()).collect();
    store_used_destinations(connection, &redirects).await?;
    let failing = requests.iter().map(|request| request.endpoint.0).collect();
    mark_failing(connection, failing).await?;

    let endpoints = endpoints_to_hold(connection, &requests).await?;
    if endpoints.is_empty() {
        return Ok(());
    }

    let channel = names::parse_channel_name(names::WEBHOOK);
    let held =
        hold_owners(connection, &channel, &endpoints, HoldKind::Automatic, &Operator::from_static(SYSTEM_CUSTOMER))
            .await?;
    if held.is_empty() {
        return Ok(());
    }

    for id in &held {
        tracing::warn!(
            endpoint = %id,
            "the endpoint is gone or keeps failing, and is held; `postrider webhooks release {id}` sends again"
        );
    }

    sqlx::query(
        "select postrider.send_webhook(owner => $2, type => 'endpoint.held', data => pg_catalog.jsonb_build_object(
                    'endpoint', e.id, 'owner', e.owner, 'url', pg_catalog.split_part(e.url, '?', 1),
                    'failing_since', e.failing_since))
           from postrider.webhook_endpoints e where e.id = any ($1::uuid[])",
    )
    .bind(held)
    .bind(SYSTEM_CUSTOMER)
    .execute(connection)
    .await
    .map(drop)
}
