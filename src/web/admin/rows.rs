//! Deliveries as the rows of a table, each with its topic and the name of its receiver.

use chrono::{DateTime, Utc};
use postrider_actors::Status;
use serde_json::{Value, json};
use sqlx::PgConnection;
use uuid::Uuid;

use super::names::Names;
use super::problem::Problem;
use super::view::time;
use super::visit::Visit;
use crate::channels::{receivers_of, topics};
use crate::queue::inspect::messages::{error_in_words, when};
use crate::queue::{DeliveryRow, ShortId};

pub(super) async fn rows(
    visit: &Visit,
    connection: &mut PgConnection,
    rows: &[DeliveryRow],
    now: DateTime<Utc>,
) -> Result<Value, Problem> {
    let ids: Vec<Uuid> = rows.iter().map(|row| row.id).collect();
    let owners: Vec<(&str, &str)> = rows.iter().map(|row| (row.channel.as_str(), row.owner.as_str())).collect();
    let mut topics = topics(connection, &ids).await?;
    let names = Names::read(connection, &owners).await;
    let shown = |row: &DeliveryRow| {
        let (id, topic) = (row.id.to_string(), topics.remove(&row.id).unwrap_or_default());
        let (name, address) = (names.get(&row.channel, &row.owner), topic.address.as_deref());
        // The destination of a mail is only the id of an account.
        let is_mail = receivers_of(&row.channel).is_some_and(|receivers| receivers.tests_addresses());
        let destination = if is_mail { name.and(address) } else { Some(row.destination.as_str()) };
        let (since, is_pending) = (time(row.status_since, now), row.status == Status::Pending.as_str());
        json!({
            "id": id,
            "short": ShortId::shown(row.id),
            "reference": row.reference().map(|reference| visit.shown(reference)),
            "topic": visit.shown(topic.event_type.as_deref().unwrap_or(&row.channel)),
            "channel": row.channel,
            "mark": match row.last_error {
                Some(_) if is_pending && row.attempts > 0 => "retrying",
                _ if row.not_sent().is_some() => "not sent",
                _ => row.status.as_str(),
            },
            "when": if is_pending { when(row, now).into() } else { since["ago"].clone() },
            "since": since,
            "attempts": row.attempts,
            "error": row.last_error,
            "meaning": row.last_error.as_deref().map(error_in_words),
            "receiver": visit.shown(name.or(address).unwrap_or(&row.owner)),
            "of_receiver": visit.of_receiver(&row.owner),
            "destination": destination.map(|destination| visit.shown(destination)),
        })
    };
    Ok(rows.iter().map(shown).collect())
}
