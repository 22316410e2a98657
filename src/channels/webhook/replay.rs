//! Sends the messages of a period again, for a receiver that missed or lost them.

use chrono::{DateTime, Utc};
use postrider_actors::{DeliveryId, Reason, Status};
use serde_json::json;
use sqlx::{Connection, PgConnection};
use uuid::Uuid;

use super::{EndpointId, Webhook};
use crate::queue::{
    BatchedAction, InFlightPolicy, Operator, Period, cancel_by_ids, log_action, refresh_destinations, retry_batch,
};

/// How many messages one statement sends again.
const BATCH_SIZE: usize = 1_000;

/// The messages of a period to send again. The failed ones always are.
///
/// This example shows a replay among an operator's other calls on an endpoint. Each step also works alone. If a
/// customer asks for one of them, use [`Postrider::customer`](crate::Postrider::customer) instead.
///
/// ```
/// use postrider::channels::webhook::{EndpointId, EndpointSettings, Endpoints, Replay, rotate_endpoint_secret};
/// use postrider::queue::{Operator, Period};
/// use postrider::{Postrider, receivers};
/// use sqlx::PgConnection;
/// use std::error::Error;
///
/// async fn manage(
///     post: &Postrider,
///     tx: &mut PgConnection,
///     id: EndpointId,
///     by: &Operator,
/// ) -> Result<String, Box<dyn Error>> {
///     let endpoint = receivers::get(&Endpoints, tx, &id.to_string()).await?.ok_or("no such endpoint")?;
///
///     // Pause it, record a test message, and resume it.
///     receivers::hold(tx, &endpoint, by).await?;
///     receivers::test(&Endpoints, tx, &endpoint).await?;
///     receivers::release(&Endpoints, tx, &endpoint, by).await?;
///
///     // Change its URL, also for the messages that wait.
///     let mut change = receivers::Change::<EndpointSettings>::default();
///     change.url = Some("https://hooks.acme.example/new".into());
///     receivers::change(&Endpoints, tx, &endpoint, &change, &post.address_policy(), by).await?;
///
///     // Send its failed messages again. Release it too if it is held, as it is after a 410.
///     Replay::of(Period::default()).send(tx, id, by).await?;
///
///     // Rotate its secret. For a day, each message is signed with the old one too.
///     let key = post.webhook_key().ok_or("set POSTRIDER_WEBHOOK_KEY")?;
///     let secret = rotate_endpoint_secret(tx, &key, id, by).await?.ok_or("no such endpoint")?;
///
///     // Remove it, which cancels its pending and failed messages.
///     receivers::remove(&Endpoints, tx, &endpoint, by).await?;
///     Ok(secret.to_text())
/// }
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Replay {
    /// Only messages that were recorded in this period.
    pub period: Period,
    /// Also the accepted ones, as [`replay_accepted`] describes.
    pub accepted: bool,
    /// Also the cancelled ones, as [`replay_cancelled`] describes.
    pub cancelled: bool,
}

impl Replay {
    /// The failed messages of `period`.
    pub const fn of(period: Period) -> Self {
        Self { period, accepted: false, cancelled: false }
    }

    /// Sends the messages again, records the action, and returns how many there are. They go to the endpoint's current
    /// URL, and so do the messages of the period that are still pending.
    ///
    /// This includes the messages of the endpoint's former customers, which keep their URL, unless the present customer
    /// has or had it. For a customer's request, use [`Customer::replay`](crate::Customer::replay).
    ///
    /// # Errors
    /// The database failed. Some may have been sent again.
    pub async fn send(
        self,
        connection: &mut PgConnection,
        endpoint: EndpointId,
        by: &Operator,
    ) -> Result<usize, sqlx::Error> {
        self.send_for_customer(connection, endpoint, None, by).await
    }

    /// Like [`send`](Self::send). If a `customer` asks, the messages of the endpoint's former customers stay as they
    /// are.
    pub(crate) async fn send_for_customer(
        self,
        connection: &mut PgConnection,
        endpoint: EndpointId,
        customer: Option<&str>,
        by: &Operator,
    ) -> Result<usize, sqlx::Error> {
        let by = &by.with_action(audit_action(self.period));
        let mut sent = 0;
        // The copies come first, so that no retried message overtakes them.
        if self.accepted {
            let mut transaction = connection.begin().await?;
            sent += replay_accepted(&mut transaction, endpoint, self.period).await?;
            let action = json!({ "receiver": "endpoint", "owner": endpoint, "count": sent, "by": by.name() });
            log_action(&mut transaction, "receiver_replayed", &action).await?;
            transaction.commit().await?;
        }
        sent += retry(connection, endpoint, customer, self.period, Status::Failed, by).await?;
        if self.cancelled {
            sent += retry(connection, endpoint, customer, self.period, Status::Cancelled, by).await?;
        }
        redirect_pending(connection, endpoint, self.period, by).await?;
        Ok(sent)
    }
}

fn audit_action(period: Period) -> BatchedAction {
    BatchedAction::new()
        .with_fields(json!({ "filter": { "recorded_since": period.since, "recorded_until": period.until } }))
}

/// A wrong URL is retried for a day, so its latest messages have not failed yet.
async fn redirect_pending(
    connection: &mut PgConnection,
    endpoint: EndpointId,
    period: Period,
    by: &Operator,
) -> Result<(), sqlx::Error> {
    let ids: Vec<Uuid> = sqlx::query_scalar(
        "select d.id
           from postrider.deliveries d
          -- Planner hint: `<> 'succeeded'` repeats the condition of the index deliveries_by_owner.
          where d.channel = 'webhook' and d.owner = $1 and d.status = 'pending' and d.status <> 'succeeded'
            and d.destination <> (select e.url from postrider.webhook_endpoints e where e.id = $1::uuid)
            and d.created_at >= coalesce($2, '-infinity'::timestamptz) and d.created_at < coalesce($3, 'infinity'::timestamptz)
          order by d.id",
    )
    .bind(endpoint.to_string())
    .bind(period.since)
    .bind(period.until)
    .fetch_all(&mut *connection)
    .await?;
    for batch in ids.chunks(BATCH_SIZE) {
        let mut transaction = connection.begin().await?;
        refresh_destinations(&mut transaction, batch, by).await?;
        transaction.commit().await?;
    }
    Ok(())
}

/// Sends the messages of a period again that have failed. They keep their ids, and go to the endpoint's current URL
/// unless another customer had it then. Returns how many there are.
///
/// # Errors
/// The database failed. Some may have been sent again; call it again for the others.
pub async fn replay_refused(
    connection: &mut PgConnection,
    endpoint: EndpointId,
    period: Period,
    by: &Operator,
) -> Result<usize, sqlx::Error> {
    retry(connection, endpoint, None, period, Status::Failed, by).await
}

/// Like [`replay_refused`], for the messages that were cancelled. Ordered ones have lost their place, and are left out.
///
/// # Errors
/// Those of [`replay_refused`].
pub async fn replay_cancelled(
    connection: &mut PgConnection,
    endpoint: EndpointId,
    period: Period,
    by: &Operator,
) -> Result<usize, sqlx::Error> {
    retry(connection, endpoint, None, period, Status::Cancelled, by).await
}

/// Retries an endpoint's deliveries of the period that have `status`, in batches. Returns how many are retried.
async fn retry(
    connection: &mut PgConnection,
    endpoint: EndpointId,
    customer: Option<&str>,
    period: Period,
    status: Status,
    by: &Operator,
) -> Result<usize, sqlx::Error> {
    // No index has these in the order of their ids, so they are listed once. `$2` and `$3` bound the period, `$4` is
    // the status and `$5` the customer.
    let (ids, selected_at): (Vec<Uuid>, DateTime<Utc>) = sqlx::query_as(
        "select array(
                    select d.id
                      from postrider.deliveries d
                     where d.channel = 'webhook' and d.owner = $1 and (d.subject <> $5) is not true
                       and d.status = $4 and (d.status = 'failed' or (d.status = 'cancelled' and d.ordering_key is null))
                       and d.created_at >= coalesce($2, '-infinity'::timestamptz)
                       and d.created_at < coalesce($3, pg_catalog.statement_timestamp())
                     order by d.id),
                pg_catalog.statement_timestamp()",
    )
    .bind(endpoint.to_string())
    .bind(period.since)
    .bind(period.until)
    .bind(status.as_str())
    .bind(customer)
    .fetch_one(&mut *connection)
    .await?;
    let ids: Vec<DeliveryId> = ids.into_iter().map(DeliveryId::from_uuid).collect();

    let by = &by.with_action(audit_action(period));
    let mut retried = 0;
    for batch in ids.chunks(BATCH_SIZE) {
        retried += retry_batch(&mut *connection, batch, selected_at, by).await?.done.len();
    }
    Ok(retried)
}

/// Sends the messages of a period again that an endpoint accepted, for a receiver that lost its data. The copies get
/// new ids, so that it does not ignore them, and go to its current URL. A copy names the original in the metadata field
/// `copy_of`, and is never copied again. Messages of the endpoint's former customers are left out. Returns how many
/// messages are recorded.
///
/// The newest ordered message must arrive last. So all ordered messages after the period are copied too, and the
/// unfinished ones are replaced by new ones behind the copies.
///
/// # Errors
/// The database failed. Nothing is sent again.
pub async fn replay_accepted(
    connection: &mut PgConnection,
    endpoint: EndpointId,
    period: Period,
) -> Result<usize, sqlx::Error> {
    let mut transaction = connection.begin().await?;
    // No host may record between the last message that is read and the first copy.
    sqlx::query("select from postrider.delivery_orderings where channel = 'webhook' and ordering_key = $1 for update")
        .bind(endpoint.to_string())
        .execute(&mut *transaction)
        .await?;

    // `$1` is the endpoint, and `$2` and `$3` bound the period. Each row is `(id, is_replaced, is_recorded)`.
    let messages: Vec<(Uuid, bool, bool)> = sqlx::query_as(
        "with endpoint as materialized (select e.owner, e.url from postrider.webhook_endpoints e where e.id = $1::uuid),
         originals as materialized (
             select d.id, d.ordering_key is not null as is_ordered, d.created_at < coalesce($3, 'infinity'::timestamptz) as in_period
               from postrider.deliveries d
              -- Planner hint: in a subquery, the function runs only once.
              where d.id = any ((select postrider.deliveries_of(channels => '{webhook}', owners => array[$1]))::uuid[])
                -- Planner hint: `is true` rules out the index deliveries_by_status.
                and (d.status = 'succeeded') is true and d.metadata -> 'copy_of' is null
                and d.created_at >= coalesce($2, '-infinity'::timestamptz)
                and (d.subject <> (select e.owner from endpoint e)) is not true),
         reordered as (select exists (select from originals o where o.is_ordered and o.in_period) as is_needed),
         copied as materialized (
             select o.id from originals o where o.in_period or (o.is_ordered and (select is_needed from reordered))),
         unfinished as (
             select d.id, d.ordinal
               from postrider.deliveries d
              -- Planner hint: `<> 'succeeded'` repeats the condition of the index deliveries_by_owner.
              where d.channel = 'webhook' and d.owner = $1 and d.status in ('pending', 'failed') and d.status <> 'succeeded'
                and d.ordering_key is not null and (select is_needed from reordered)
                and (d.subject <> (select e.owner from endpoint e)) is not true),
         messages as materialized (
             select d.id, d.payload, d.subject, d.ordering_key, m.ordinal is not null as is_replaced,
                    case when m.ordinal is not null then d.metadata
                         else pg_catalog.jsonb_strip_nulls(pg_catalog.jsonb_build_object(
                                  'copy_of', d.id, 'reference', d.metadata -> 'reference')) end as metadata,
                    case when d.attempt = 0 then d.due_at - pg_catalog.statement_timestamp() end as delay
               from (select c.id, null::bigint as ordinal from copied c union all select u.id, u.ordinal from unfinished u) m
               join postrider.deliveries d on d.id = m.id
              order by m.ordinal nulls first, d.id)
         select m.id, m.is_replaced,
                -- An unfinished copy needs no replacement if its original is copied again.
                case when m.is_replaced and m.metadata ->> 'copy_of' in (select c.id::text from copied c) then false
                     else postrider.enqueue(
                              channel => 'webhook', owner => $1, destination => (select e.url from endpoint e), payload => m.payload,
                              subject => m.subject, ordering_key => m.ordering_key, metadata => m.metadata,
                              delay => greatest(m.delay, interval '0')) is not null end
           from messages m
          where exists (select from endpoint)",
    )
    .bind(endpoint.to_string())
    .bind(period.since)
    .bind(period.until)
    .fetch_all(&mut *transaction)
    .await?;

    // Cancel the unfinished ordered messages, because new ones behind the copies take their place.
    let replaced: Vec<Uuid> = messages.iter().filter(|(_, is_replaced, _)| *is_replaced).map(|(id, ..)| *id).collect();
    cancel_by_ids(&mut transaction, &Webhook::channel_name(), &replaced, InFlightPolicy::Cancel, Reason::Superseded)
        .await?;
    transaction.commit().await?;
    Ok(messages.iter().filter(|(.., is_recorded)| *is_recorded).count())
}
