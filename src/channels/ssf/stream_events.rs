//! Keeps security events about a stream in their place among the events about accounts.
//!
//! Events about one account share an ordering key, and those about different accounts go out side by side. An event
//! about the stream itself has no key, and the same owner and subject. It waits for the owner's earlier deliveries, and
//! later ones wait for it. Earlier means recorded earlier by the database's clock. Neither waits for long, so that one
//! delivery that its receiver never accepts cannot stop the stream.
//!
//! Each attempt asks here first, and defers its delivery if it is too early. The end of a stream event wakes the
//! deliveries that waited for it.

use std::collections::HashSet;
use std::time::Duration;

use postrider_actors::{DeliveryId, Reason};
use sqlx::PgConnection;
use uuid::Uuid;

use crate::identity::directory::ids::StreamId;
use crate::model::names;
use crate::queue::{Effect, interval, make_deferred_due};

/// The most deliveries that one call wakes. The others look at the stream again by themselves.
const MAX_DELIVERIES_PER_WAKE: i64 = 2000;

/// How long a status event holds up later events, counted from its recording. It waits half as long for earlier events.
/// It should be in its place even if the receiver was away for some minutes.
pub(super) const STATUS_EVENT_BLOCKING_WINDOW: Duration = Duration::from_secs(600);
/// How long any other event about the stream holds up later events. A verification only shows that the stream works.
pub(super) const OTHER_EVENT_BLOCKING_WINDOW: Duration = Duration::from_secs(10);

/// The earlier deliveries that a stream event waits for. It waits for earlier news of the stream's status in any case.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PredecessorFilter {
    /// All that can be sent.
    Sendable,
    /// Those in flight. The stream holds all others back.
    InFlight,
    /// No others.
    StatusOnly,
}

/// Those of `deliveries` that must wait, because an earlier event about their `stream` is pending.
pub(super) async fn find_behind_stream_event(
    connection: &mut PgConnection,
    stream: StreamId,
    deliveries: &[DeliveryId],
) -> Result<HashSet<Uuid>, sqlx::Error> {
    // Planner hint: `offset 0` starts with the stream's events. Usually there is none, and no delivery is read.
    let behind: Vec<Uuid> = sqlx::query_scalar(
        "select behind.id
           from (select s.created_at, s.id from postrider.deliveries s
                  where s.channel = 'ssf_push' and s.owner = $1 and s.subject = $1 and s.status = 'pending'
                    and s.created_at > pg_catalog.statement_timestamp()
                                       - case when s.payload -> 'event' ? 'stream_updated' then $3 else $4 end
                  order by s.created_at, s.id
                  limit 1) earliest
          cross join lateral (select d.id from postrider.deliveries d
                               where d.id = any ($2) and (d.created_at, d.id) > (earliest.created_at, earliest.id)
                              offset 0) behind",
    )
    .bind(stream.to_string())
    .bind(deliveries.iter().map(|delivery| delivery.as_uuid()).collect::<Vec<_>>())
    .bind(interval(STATUS_EVENT_BLOCKING_WINDOW))
    .bind(interval(OTHER_EVENT_BLOCKING_WINDOW))
    .fetch_all(connection)
    .await?;
    Ok(behind.into_iter().collect())
}

/// Whether a delivery of the stream `owner` that is earlier than the stream event `delivery` must go first.
///
/// An earlier status event always counts. With `Sendable` (`$3`), each earlier delivery that can be sent counts too,
/// and with `InFlight` (`$4`) each one in flight.
///
/// A delivery can be sent if it is the first of its ordering key, and then it is `claimable` or claimed. It
/// can also be sent if the first has ended while a host had locked the key, which `delivery_releases` notes. Each row
/// there has `due_at = '-infinity'`, and the condition only allows the indexes.
pub(crate) async fn has_pending_predecessor(
    connection: &mut PgConnection,
    owner: &str,
    delivery: DeliveryId,
    earlier: PredecessorFilter,
) -> Result<bool, sqlx::Error> {
    sqlx::query_scalar(
        "with earlier as materialized ( -- read only as far as the answer needs
             select e.ordering_key, e.claimable or e.claim_token is not null as is_first,
                    e.claim_token is not null and e.due_at > pg_catalog.statement_timestamp() as under_way
               from postrider.deliveries e
              -- Planner hint: `<> 'succeeded'` allows the index deliveries_by_owner.
              where e.channel = 'ssf_push' and e.owner = $1 and e.status = 'pending' and e.status <> 'succeeded'
                and (e.created_at, e.id) < (select d.created_at, d.id from postrider.deliveries d where d.id = $2))
         select exists (
                    select from postrider.deliveries s
                     where s.channel = 'ssf_push' and s.owner = $1 and s.subject = $1 and s.status = 'pending'
                       and (s.created_at, s.id) < (select d.created_at, d.id from postrider.deliveries d where d.id = $2)
                       and s.payload -> 'event' ? 'stream_updated')
             or ($3 and exists (
                    select from earlier e
                     where e.is_first or e.ordering_key in (select r.ordering_key from postrider.delivery_releases r
                                                             where r.channel = 'ssf_push' and r.due_at = '-infinity')))
             or ($4 and exists (select from earlier e where e.under_way))",
    )
    .bind(owner)
    .bind(delivery.as_uuid())
    .bind(earlier == PredecessorFilter::Sendable)
    .bind(earlier == PredecessorFilter::InFlight)
    .fetch_one(connection)
    .await
}

/// Makes deliveries of the stream `owner` due that were deferred for one of `reasons`.
pub(crate) async fn wake_deferred(
    connection: &mut PgConnection,
    owner: &str,
    reasons: &[Reason],
) -> Result<(), sqlx::Error> {
    make_deferred_due(connection, &names::parse_channel_name(names::SSF_PUSH), owner, reasons, MAX_DELIVERIES_PER_WAKE)
        .await
}

/// Wakes the deferred deliveries when the outcome is stored.
pub(crate) fn wake_effect(owner: &str, reasons: &'static [Reason]) -> Effect {
    let owner = owner.to_owned();
    Effect::built_in(move |connection| {
        let owner = owner.clone();
        Box::pin(async move { Ok(wake_deferred(connection, &owner, reasons).await?) })
    })
}
