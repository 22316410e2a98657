//! Lists what operators did, the latest first.

use chrono::{DateTime, Utc};
use serde_json::Value;
use sqlx::PgConnection;

/// Something that an operator did.
#[derive(Debug, Clone, PartialEq, Eq, sqlx::FromRow)]
pub struct OperatorAct {
    /// When.
    pub recorded_at: DateTime<Utc>,
    /// The kind of the event, such as `owner_held`.
    pub kind: String,
    payload: Value,
}

/// Lists the latest acts.
///
/// # Errors
/// The database failed.
pub async fn operator_acts(connection: &mut PgConnection, limit: u32) -> Result<Vec<OperatorAct>, sqlx::Error> {
    // The kinds are those of the index.
    sqlx::query_as(
        "select e.recorded_at, e.kind, e.payload
           from postrider.events e
          where e.kind in ('delivery_retried', 'delivery_cancelled', 'deliveries_retried', 'deliveries_cancelled', 'deliveries_made_due',
                           'deliveries_moved', 'owner_held', 'owner_released', 'channel_held', 'channel_released')
          order by e.recorded_at desc, e.id desc
          limit $1",
    )
    .bind(i64::from(limit))
    .fetch_all(connection)
    .await
}

impl OperatorAct {
    /// The operator's name.
    pub fn by(&self) -> &str {
        self.text("by")
    }

    /// The act in words, without the operator's name: `held wiki in backchannel_logout`.
    pub fn words(&self) -> String {
        let (channel, owner) = (self.text("channel"), self.text("owner"));
        let number = |field: &str| self.payload[field].as_array().map_or(0, Vec::len);
        let of_owner = if owner.is_empty() { String::new() } else { format!(" of {owner}") };
        match self.kind.as_str() {
            "delivery_retried" => format!("retried delivery {}", self.text("delivery")),
            "delivery_cancelled" => format!("cancelled delivery {}", self.text("delivery")),
            "deliveries_retried" => format!("retried {} deliveries", number("deliveries")),
            "deliveries_cancelled" => format!("cancelled {} deliveries", number("deliveries")),
            "deliveries_made_due" => {
                format!("sent {} deliveries{of_owner} in {channel} at once", self.payload["count"])
            }
            "deliveries_moved" if !owner.is_empty() => {
                format!("redirected {} deliveries{of_owner} in {channel} to its new URL", self.payload["count"])
            }
            "deliveries_moved" => format!("moved deliveries from {} to {}", self.text("from"), self.text("to")),
            "owner_held" => format!("held {owner} in {channel}"),
            "owner_released" => format!("released {owner} in {channel}"),
            "channel_held" => format!("held the channel {channel}"),
            "channel_released" => format!("released the channel {channel}"),
            kind => kind.replace('_', " "),
        }
    }

    fn text(&self, field: &str) -> &str {
        self.payload[field].as_str().unwrap_or_default()
    }
}
