//! The acts of operators, and their words.

use chrono::{DateTime, Utc};
use serde_json::Value;
use sqlx::{AssertSqlSafe, PgConnection};

/// The condition of the index `events_of_operators`, for the events `e`.
pub(crate) const IS_ACT: &str = "
    e.is_act or e.kind in ('delivery_retried', 'delivery_cancelled', 'deliveries_retried', 'deliveries_cancelled', 'deliveries_made_due',
                           'deliveries_moved', 'owner_held', 'owner_released', 'channel_held', 'channel_released')";

/// The fields that some acts have in place of `changes`.
const SETTINGS: [&str; 7] =
    ["customer", "is_read_only", "is_send_only", "permissions", "expires_at", "status", "remaining"];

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
    let latest = format!(
        "select e.recorded_at, e.kind, e.payload from postrider.events e where {IS_ACT} order by e.recorded_at desc, e.id desc limit $1"
    );
    sqlx::query_as(AssertSqlSafe(latest)).bind(i64::from(limit)).fetch_all(connection).await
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
            "announced" => format!("announced “{}” to {} accounts", self.text("subject"), self.payload["recipients"]),
            "receiver_taken_over" => {
                let count = &self.payload["count"];
                let what = if count == 1 { "user or group" } else { "users and groups" };
                format!("took over {count} {what} at {}", self.text("name"))
            }
            "person_erased" => format!("erased a person with {deliveries}"),
            // Other kinds are a thing and a participle, such as `receiver_added`.
            kind => {
                let (thing, verb) = kind.rsplit_once('_').unwrap_or(("", kind));
                let thing = if thing == "receiver" { self.text("receiver") } else { thing }.replace('_', " ");
                let name = [self.text("name"), owner].into_iter().find(|name| !name.is_empty()).unwrap_or_default();
                [verb, &thing, name].join(" ").trim_end().to_owned()
            }
        }
    }

    /// A line for each setting that the act has set or changed: `is_ordered: no → yes`.
    pub(crate) fn changes(&self) -> Vec<String> {
        let changed = |(name, change): (&String, &Value)| match (change.get("from"), change.get("to")) {
            (_, None) => format!("{name}: a new value, which is not recorded"),
            (None, Some(to)) => format!("{name}: {}", shown(to)),
            (Some(from), Some(to)) if from == to => {
                format!("{name}: {} changed in a part that is not recorded", shown(to))
            }
            (Some(from), Some(to)) => format!("{name}: {} → {}", shown(from), shown(to)),
        };
        let set = |name: &str| {
            let value = shown(&self.payload[name]);
            (!["none", "no", "0"].contains(&value.as_str())).then(|| format!("{name}: {value}"))
        };
        let changes = self.payload["changes"].as_object().into_iter().flatten().map(changed);
        changes.chain(SETTINGS.into_iter().filter_map(set)).collect()
    }

    pub(crate) const fn payload(&self) -> &Value {
        &self.payload
    }

    /// A text in the act's payload, such as its `owner`. It is empty if there is none.
    pub(crate) fn text(&self, field: &str) -> &str {
        self.payload[field].as_str().unwrap_or_default()
    }
}

fn shown(value: &Value) -> String {
    let text = match value {
        Value::Null => String::new(),
        Value::Bool(is_set) => if *is_set { "yes" } else { "no" }.to_owned(),
        Value::String(text) => text.clone(),
        Value::Array(values) => values.iter().map(shown).collect::<Vec<_>>().join(", "),
        other => other.to_string(),
    };
    if text.is_empty() { "none".to_owned() } else { text }
}
