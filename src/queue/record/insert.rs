//! Inserts an event and its deliveries in the caller's transaction. The rules are in `postrider.record_deliveries`,
//! which the SQL functions call too.

use postrider_actors::{ChannelName, DeliveryId};
use serde::Serialize;
use serde_json::value::RawValue;
use sqlx::PgConnection;
use uuid::Uuid;

use crate::model::delivery::NewDelivery;
use crate::queue::pooler::statement;
use crate::queue::rows::interval_text;

/// The most deliveries of one call. A larger fan-out takes several, so that no statement grows without bound.
const BATCH_SIZE: usize = 1000;

pub(crate) struct NewEvent<'a> {
    pub(crate) kind: &'a str,
    /// JSON text.
    pub(crate) payload: &'a str,
}

/// The row that stands for a delivery: a new one, or one with the same dedup key that was already waiting.
#[derive(Debug, Clone, Copy)]
pub(crate) struct InsertedDelivery {
    pub(crate) id: DeliveryId,
    pub(crate) is_new: bool,
}

/// The fields of `postrider.new_delivery`. They travel as JSON, which needs one plan for any number of deliveries.
#[derive(Serialize)]
struct DeliveryFields<'a> {
    id: Uuid,
    channel: &'a str,
    owner: &'a str,
    subject: Option<&'a str>,
    ordering_key: Option<&'a str>,
    dedup_key: Option<&'a str>,
    destination: &'a str,
    payload: &'a RawValue,
    delay: String,
    ages_from_due: bool,
    max_age: Option<String>,
    metadata: Option<&'a RawValue>,
    traceparent: Option<String>,
}

/// Inserts `deliveries` of an `event`, and the event itself if it is `new`. Returns the row of each, in their order.
pub(crate) async fn insert(
    connection: &mut PgConnection,
    event: Uuid,
    mut new: Option<&NewEvent<'_>>,
    deliveries: &[(ChannelName, NewDelivery)],
) -> Result<Vec<InsertedDelivery>, sqlx::Error> {
    let mut inserted =
        Vec::from_iter(deliveries.iter().map(|_| InsertedDelivery { id: DeliveryId::generate(), is_new: true }));
    let mut order: Vec<usize> = (0..deliveries.len()).collect();
    if deliveries.len() > BATCH_SIZE {
        // Several calls must lock the keys in the same order as a single call.
        order.sort_by_key(|index| {
            let (channel, delivery) = &deliveries[*index];
            (delivery.dedup_key.is_some(), channel.as_str(), &delivery.ordering_key, &delivery.dedup_key)
        });
    }

    let mut calls = order.chunks(BATCH_SIZE);
    // There is always a first call, because an event without deliveries is recorded too.
    for call in [calls.next().unwrap_or_default()].into_iter().chain(calls) {
        let fields = call
            .iter()
            .map(|index| delivery_fields(inserted[*index].id, &deliveries[*index]))
            .collect::<Result<Vec<_>, _>>();
        let fields =
            fields.and_then(|rows| serde_json::to_string(&rows)).map_err(|error| sqlx::Error::Encode(error.into()))?;

        let ids: Vec<Uuid> = statement::query_scalar(
            "with event as (
                 insert into postrider.events (id, kind, payload) select $1, $2, $3::jsonb where $2 is not null)
             select postrider.record_deliveries(event => $1, wanted => array(
                 select n from pg_catalog.json_populate_recordset(null::postrider.new_delivery, $4::json) n))",
        )
        .bind(event)
        .bind(new.map(|event| event.kind))
        .bind(new.take().map(|event| event.payload))
        .bind(fields)
        .fetch_one(&mut *connection)
        .await?;

        for (index, id) in call.iter().zip(ids.into_iter().map(DeliveryId::from_uuid)) {
            // A duplicate returns the id of the delivery that exists already.
            inserted[*index] = InsertedDelivery { id, is_new: id == inserted[*index].id };
        }
    }
    Ok(inserted)
}

fn delivery_fields(
    id: DeliveryId,
    (channel, delivery): &(ChannelName, NewDelivery),
) -> serde_json::Result<DeliveryFields<'_>> {
    Ok(DeliveryFields {
        id: id.as_uuid(),
        channel: channel.as_str(),
        owner: &delivery.owner,
        subject: delivery.subject.as_deref(),
        ordering_key: delivery.ordering_key.as_deref(),
        dedup_key: delivery.dedup_key.as_deref(),
        destination: &delivery.destination,
        payload: serde_json::from_str(delivery.payload())?,
        delay: interval_text(delivery.delay),
        ages_from_due: !delivery.waits_to_be_fetched,
        max_age: delivery.max_age.map(interval_text),
        metadata: delivery.metadata.as_ref().map(|metadata| serde_json::from_str(metadata.as_json())).transpose()?,
        traceparent: delivery.traceparent.map(|parent| parent.to_string()),
    })
}
