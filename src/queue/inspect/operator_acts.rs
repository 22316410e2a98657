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
    // The condition is that of the index.
    sqlx::query_as(
        "select e.recorded_at, e.kind, e.payload
           from postrider.events e
          where e.is_act
             or e.kind in ('delivery_retried', 'delivery_cancelled', 'deliveries_retried', 'deliveries_cancelled', 'deliveries_made_due',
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
        let listed = self.payload["deliveries"].as_array().map(|ids| ids.len() as u64);
        let deliveries = match listed.or(self.payload["count"].as_u64()).unwrap_or_default() {
            1 => "1 delivery".to_owned(),
            number => format!("{number} deliveries"),
        };
        let of_owner = if owner.is_empty() { String::new() } else { format!(" of {owner}") };
        match self.kind.as_str() {
            "delivery_retried" => format!("retried delivery {}", self.text("delivery")),
            "delivery_cancelled" => format!("cancelled delivery {}", self.text("delivery")),
            "delivery_made_due" => format!("sent delivery {} at once", self.text("delivery")),
            "delivery_sent_again" => format!("sent delivery {} again", self.text("delivery")),
            "deliveries_retried" => format!("retried {deliveries}"),
            "deliveries_cancelled" => format!("cancelled {deliveries}"),
            "deliveries_made_due" => {
                format!("sent {deliveries}{of_owner} in {channel} at once")
            }
            "deliveries_moved" if !owner.is_empty() => {
                format!("redirected {deliveries}{of_owner} in {channel} to its new URL")
            }
            "deliveries_moved" => format!("moved deliveries from {} to {}", self.text("from"), self.text("to")),
            "owner_held" => format!("held {owner} in {channel}"),
            "owner_released" => format!("released {owner} in {channel}"),
            "channel_held" => format!("held the channel {channel}"),
            "channel_released" => format!("released the channel {channel}"),
            // Other kinds are a thing and a participle, such as `receiver_added`.
            kind => {
                let (thing, verb) = kind.rsplit_once('_').unwrap_or(("", kind));
                let thing = if thing == "receiver" { self.text("receiver") } else { thing }.replace('_', " ");
                let name = [self.text("name"), owner].into_iter().find(|name| !name.is_empty()).unwrap_or_default();
                [verb, &thing, name].join(" ").trim_end().to_owned()
            }
        }
    }

    /// A text in the act's payload, such as its `owner`. It is empty if there is none.
    pub(crate) fn text(&self, field: &str) -> &str {
        self.payload[field].as_str().unwrap_or_default()
    }
}
