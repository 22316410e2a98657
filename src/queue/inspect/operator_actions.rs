//! Describes the recorded actions of operators in words.

use std::collections::BTreeSet;

use chrono::{DateTime, Utc};
use serde_json::Value;
use sqlx::PgConnection;
use uuid::Uuid;

use crate::queue::operate::action_log::last_event_id;

/// The condition of the index `events_of_operators`, for the events `e`.
pub(crate) const IS_OPERATOR_ACTION_SQL: &str = "
    e.is_act or e.kind in ('delivery_retried', 'delivery_cancelled', 'deliveries_retried', 'deliveries_cancelled', 'deliveries_made_due',
                           'deliveries_moved', 'owner_held', 'owner_released', 'channel_held', 'channel_released')";

/// The fields that some actions have in place of `changes`.
const SETTING_FIELDS: [&str; 8] =
    ["customer", "is_read_only", "is_send_only", "permissions", "expires_at", "status", "remaining", "under_way"];

const MAX_NAMED_RECEIVERS: usize = 5;

/// Something that an operator did.
#[derive(Debug, Clone, PartialEq, Eq, sqlx::FromRow)]
pub struct OperatorAct {
    /// When.
    pub recorded_at: DateTime<Utc>,
    /// The kind of the event, such as `owner_held`.
    pub kind: String,
    payload: Value,
}

/// For each of `actions` that was logged in batches, replaces its payload with the merged payloads of all its batches.
/// The ids of the deliveries can take megabytes, so they are read only if `with_deliveries` is set.
pub(crate) async fn merge_action_batches(
    connection: &mut PgConnection,
    actions: impl IntoIterator<Item = &mut OperatorAct>,
    with_deliveries: bool,
) -> Result<(), sqlx::Error> {
    // Only an action that was logged in batches has the field `act`, which is the id of its first event.
    let batched_actions =
        actions.into_iter().filter_map(|action| Some((Uuid::try_parse(action.text_field("act")).ok()?, action)));
    let (first_event_ids, mut actions): (Vec<Uuid>, Vec<&mut OperatorAct>) = batched_actions.unzip();

    let rows = sqlx::query_as(
        "select a.nth - 1, b.payload
           from rows from (pg_catalog.unnest($1::uuid[]), pg_catalog.unnest($2::uuid[])) with ordinality as a (first, last, nth)
          cross join lateral (
                select e.id, case when $3 then e.payload else e.payload - 'deliveries' end as payload
                  from postrider.events e
                 where e.id between a.first and a.last
                 order by e.id) b
          order by a.nth, b.id",
    );
    let last_event_ids: Vec<Uuid> = first_event_ids.iter().copied().map(last_event_id).collect();
    let rows = rows.bind(&first_event_ids).bind(last_event_ids).bind(with_deliveries).persistent(false);
    let rows: Vec<(i64, Value)> = rows.fetch_all(connection).await?;

    let mut previous_nth = None;
    for (nth, batch) in rows {
        let Some(action) = usize::try_from(nth).ok().and_then(|nth| actions.get_mut(nth)) else { continue };
        let is_same_action = previous_nth.replace(nth) == Some(nth);
        if is_same_action {
            action.merge_batch(batch);
        } else {
            action.payload = batch;
        }
    }
    Ok(())
}

impl OperatorAct {
    fn merge_batch(&mut self, batch: Value) {
        let Value::Object(batch) = batch else { return };
        for (field, value) in batch {
            match (field.as_str(), &mut self.payload[&field], value) {
                ("count" | "under_way", sum, value) => {
                    *sum = (sum.as_u64().unwrap_or_default() + value.as_u64().unwrap_or_default()).into();
                }
                ("deliveries", Value::Array(ids), Value::Array(more)) => ids.extend(more),
                ("receivers", Value::Object(names), Value::Object(more)) => names.extend(more),
                (_, missing @ Value::Null, value) => *missing = value,
                _ => {}
            }
        }
    }

    /// The operator's name.
    pub fn by(&self) -> &str {
        self.text_field("by")
    }

    /// The action in words, without the operator's name: `held wiki in backchannel_logout`.
    pub fn words(&self) -> String {
        let channel = self.text_field("channel");
        let owner = self.text_field("owner");
        let listed = self.payload["deliveries"].as_array().map(|ids| ids.len() as u64);
        // A retry may redirect a part of its deliveries, and its plan says nothing about that part.
        let planned = self.payload["planned"].as_u64().filter(|_| self.kind != "deliveries_moved");
        let deliveries = match (listed.or(self.payload["count"].as_u64()), planned) {
            (None, _) => "deliveries".to_owned(),
            (Some(number), Some(planned)) if number < planned => format!("{number} of {planned} planned deliveries"),
            (Some(1), _) => "1 delivery".to_owned(),
            (Some(number), _) => format!("{number} deliveries"),
        };
        let of_owner = if owner.is_empty() { String::new() } else { format!(" of {owner}") };

        match self.kind.as_str() {
            "delivery_retried" => format!("retried delivery {}", self.text_field("delivery")),
            "delivery_cancelled" => format!("cancelled delivery {}", self.text_field("delivery")),
            "delivery_made_due" => format!("made delivery {} due", self.text_field("delivery")),
            "delivery_sent_again" => format!("sent delivery {} again", self.text_field("delivery")),
            "deliveries_retried" => format!("retried {deliveries}"),
            "deliveries_cancelled" => format!("cancelled {deliveries}"),
            "deliveries_made_due" => format!("made {deliveries}{of_owner} in {channel} due"),
            "deliveries_moved" if !owner.is_empty() => {
                format!("redirected {deliveries}{of_owner} in {channel} to its new URL")
            }
            "deliveries_moved" => {
                format!("moved {deliveries} from {} to {}", self.text_field("from"), self.text_field("to"))
            }
            "owner_held" => format!("held {owner} in {channel}"),
            "owner_released" => format!("released {owner} in {channel}"),
            "channel_held" => format!("held the channel {channel}"),
            "channel_released" => format!("released the channel {channel}"),
            "announced" => {
                format!("announced “{}” to {} accounts", self.text_field("subject"), self.payload["recipients"])
            }
            "receiver_taken_over" => {
                let count = &self.payload["count"];
                let noun = if count == 1 { "user or group" } else { "users and groups" };
                format!("took over {count} {noun} at {}", self.text_field("name"))
            }
            "person_erased" => format!("erased a person with {deliveries}"),
            // Other kinds are a thing and a participle, such as `receiver_added`.
            kind => {
                let (thing, verb) = kind.rsplit_once('_').unwrap_or(("", kind));
                let thing = if thing == "receiver" { self.text_field("receiver") } else { thing }.replace('_', " ");
                let name =
                    [self.text_field("name"), owner].into_iter().find(|name| !name.is_empty()).unwrap_or_default();
                [verb, &thing, name].join(" ").trim_end().to_owned()
            }
        }
    }

    /// Lines for the action's filter and receivers, and for each setting that it has set or changed:
    /// `is_ordered: no → yes`.
    pub(crate) fn describe_changes(&self) -> Vec<String> {
        let changed = |(name, change): (&String, &Value)| match (change.get("from"), change.get("to")) {
            (_, None) => format!("{name}: a new value, which is not logged"),
            (None, Some(to)) => format!("{name}: {}", format_value(to)),
            (Some(from), Some(to)) if from == to => {
                format!("{name}: {} changed in a part that is not logged", format_value(to))
            }
            (Some(from), Some(to)) => format!("{name}: {} → {}", format_value(from), format_value(to)),
        };
        let set = |name: &str| {
            let value = format_value(&self.payload[name]);
            (!["none", "no", "0"].contains(&value.as_str())).then(|| format!("{name}: {value}"))
        };
        let listed = |name: &str| {
            let parts =
                self.payload[name].as_object()?.iter().map(|(name, value)| format!("{name} {}", format_value(value)));
            Some(format!("{name}: {}", parts.collect::<Vec<_>>().join(", ")))
        };
        let changes = self.payload["changes"].as_object().into_iter().flatten().map(changed);
        let choice = ["filter", "left_out"].into_iter().filter_map(listed).chain(self.describe_receivers());
        choice.chain(changes).chain(SETTING_FIELDS.into_iter().filter_map(set)).collect()
    }

    /// The line that names the receivers of the action's deliveries.
    fn describe_receivers(&self) -> Option<String> {
        let names: BTreeSet<String> = self.payload["receivers"].as_object()?.values().map(format_value).collect();
        let first = names.iter().take(MAX_NAMED_RECEIVERS).map(String::as_str).collect::<Vec<_>>().join(", ");
        Some(match names.len().saturating_sub(MAX_NAMED_RECEIVERS) {
            0 => format!("receivers: {first}"),
            more => format!("receivers: {first} and {more} more"),
        })
    }

    pub(crate) const fn payload(&self) -> &Value {
        &self.payload
    }

    /// A text in the action's payload, such as its `owner`. It is empty if there is none.
    pub(crate) fn text_field(&self, field: &str) -> &str {
        self.payload[field].as_str().unwrap_or_default()
    }
}

fn format_value(value: &Value) -> String {
    let text = match value {
        Value::Null => String::new(),
        Value::Bool(is_set) => if *is_set { "yes" } else { "no" }.to_owned(),
        Value::String(text) => text.clone(),
        Value::Array(values) => values.iter().map(format_value).collect::<Vec<_>>().join(", "),
        other => other.to_string(),
    };
    if text.is_empty() { "none".to_owned() } else { text }
}
