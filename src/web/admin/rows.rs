//! Deliveries as the rows of a table, each with its topic and the name of its receiver.

use chrono::{DateTime, Utc};
use postrider_actors::Status;
use serde_json::{Value, json};
use sqlx::PgConnection;
use uuid::Uuid;

use super::context::RequestContext;
use super::names::ReceiverNames;
use super::problem::PageError;
use super::view::time_view;
use crate::channels::{receivers_of, topics};
use crate::model::diagnosis::{Diagnosis, Severity, StateLabel};
use crate::queue::inspect::messages::when;
use crate::queue::inspect::problems::single::diagnose;
use crate::queue::{DeliveryRow, ShortId};
use crate::status::listed_event_type;

pub(super) async fn build_delivery_rows(
    context: &RequestContext,
    connection: &mut PgConnection,
    rows: &[DeliveryRow],
    now: DateTime<Utc>,
) -> Result<Value, PageError> {
    let ids: Vec<Uuid> = rows.iter().map(|row| row.id).collect();
    let owners: Vec<(&str, &str)> = rows.iter().map(|row| (row.channel.as_str(), row.owner.as_str())).collect();
    let mut topics = topics(connection, &ids).await?;
    let diagnoses = diagnose(connection, &ids).await?;
    let names = ReceiverNames::read(connection, &owners).await;
    let to_view = |row: &DeliveryRow| {
        let id = row.id.to_string();
        let topic = topics.remove(&row.id).unwrap_or_default();
        let name = names.get(&row.channel, &row.owner);
        let address = topic.address.as_deref();
        // The destination of a mail is only the id of an account.
        let is_mail = receivers_of(&row.channel).is_some_and(|receivers| receivers.tests_addresses());
        let destination = if is_mail { name.and(address) } else { Some(row.destination.as_str()) };
        let since = time_view(row.status_since, now);
        let is_pending = row.status == Status::Pending.as_str();
        let diagnosis = diagnoses.get(&row.id);
        let has_reason = |diagnosis: &&Diagnosis| {
            diagnosis.is_problem() || row.last_error.is_some() || diagnosis.label == StateLabel::Cancelled
        };
        json!({
            "id": id,
            "short": ShortId::shown(row.id),
            "reference": row.reference().map(|reference| context.mask(reference)),
            "topic": context.mask(listed_event_type(row, topic.event_type.as_deref()).unwrap_or(&row.channel)),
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
    };
    Ok(rows.iter().map(to_view).collect())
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
