//! Deliveries as the rows of a table, each with its topic and the name of its receiver.

use chrono::{DateTime, Utc};
use postrider_actors::Status;
use serde_json::{Value, json};
use sqlx::PgConnection;
use uuid::Uuid;

use super::context::RequestContext;
use super::names::ReceiverNames;
use super::view::time_view;
use crate::channels::receivers_of;
use crate::model::diagnosis::{Diagnosis, Severity, StateLabel};
use crate::queue::inspect::messages::when;
use crate::queue::inspect::problems::single::diagnose;
use crate::queue::{DeliveryRow, ShortId};
use crate::status::delivery::DeliveryDetails;
use crate::status::listed_event_type;

/// A delivery and the reason for its state, both from one snapshot.
pub(super) struct DiagnosedDelivery {
    pub(super) details: DeliveryDetails,
    pub(super) diagnosis: Option<Diagnosis>,
}

impl DiagnosedDelivery {
    /// Reads those of `ids` that exist, the newest first.
    pub(super) async fn read_all(snapshot: &mut PgConnection, ids: &[Uuid]) -> Result<Vec<Self>, sqlx::Error> {
        let deliveries = DeliveryDetails::read_all(snapshot, ids).await?;
        let mut diagnoses = diagnose(snapshot, ids).await?;
        Ok(deliveries
            .into_iter()
            .map(|details| Self { diagnosis: diagnoses.remove(&details.row.id), details })
            .collect())
    }
}

/// Call this after the snapshot has ended, because the page's role may be refused the names of receivers.
pub(super) async fn build_delivery_rows(
    context: &RequestContext,
    connection: &mut PgConnection,
    deliveries: &[DiagnosedDelivery],
    now: DateTime<Utc>,
) -> Value {
    let rows = deliveries.iter().map(|delivery| &delivery.details.row);
    let owners: Vec<(&str, &str)> = rows.map(|row| (row.channel.as_str(), row.owner.as_str())).collect();
    let names = ReceiverNames::read(connection, &owners).await;
    deliveries.iter().map(|delivery| row_view(context, delivery, &names, now)).collect()
}

fn row_view(
    context: &RequestContext,
    delivery: &DiagnosedDelivery,
    names: &ReceiverNames,
    now: DateTime<Utc>,
) -> Value {
    let DeliveryDetails { row, event_type, address, .. } = &delivery.details;
    let name = names.get(&row.channel, &row.owner);
    let address = address.as_deref();

    // The destination of a mail is only the id of an account.
    let is_mail = receivers_of(&row.channel).is_some_and(|receivers| receivers.tests_addresses());
    // The address takes its place, unless the row already shows the address as the receiver for lack of a name.
    let destination = if is_mail { name.and(address) } else { Some(row.destination.as_str()) };

    let since = time_view(row.status_since, now);
    let is_pending = row.status == Status::Pending.as_str();
    let diagnosis = delivery.diagnosis.as_ref();
    let has_reason = |diagnosis: &&Diagnosis| {
        diagnosis.is_problem() || row.last_error.is_some() || diagnosis.label == StateLabel::Cancelled
    };

    json!({
        "id": row.id.to_string(),
        "short": ShortId::shown(row.id),
        "reference": row.reference().map(|reference| context.mask(reference)),
        "topic": context.mask(listed_event_type(row, event_type.as_deref()).unwrap_or(&row.channel)),
        "channel": row.channel,
        "mark": diagnosis.map_or(row.status.as_str(), |diagnosis| badge_style(row, diagnosis)),
        "label": diagnosis.map_or(row.status.as_str(), |diagnosis| diagnosis.label.as_str()),
        "when": if is_pending { when(row, now).into() } else { since["ago"].clone() },
        "since": since,
        "attempts": row.attempts,
        "error": row.last_error,
        "why": diagnosis.filter(has_reason).map(|diagnosis| context.mask(&diagnosis.sentence)),
        "receiver": context.mask(name.or(address).unwrap_or(&row.owner)),
        "of_receiver": context.receiver_query(&row.owner),
        "destination": destination.map(|destination| context.mask(destination)),
    })
}

/// The style of a delivery's label. Only a problem has a warning colour, and a bounce has none.
fn badge_style<'a>(row: &'a DeliveryRow, diagnosis: &Diagnosis) -> &'a str {
    match row.status.as_str() {
        "pending" if matches!(diagnosis.label, StateLabel::Held | StateLabel::Paused) => "held",
        "pending" if diagnosis.severity < Severity::Notice => "retrying",
        "failed" if diagnosis.label == StateLabel::Bounced => "cancelled",
        _ if row.not_sent().is_some() => "cancelled",
        status => status,
    }
}
