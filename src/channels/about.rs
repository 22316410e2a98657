//! Says what a delivery is about, for people. It never returns a secret.

use std::collections::HashMap;

use postrider_actors::DeliveryId;
use serde::Serialize;
use serde_json::Value;
use sqlx::{AssertSqlSafe, PgConnection};
use uuid::Uuid;

use crate::model::names;

/// The members of an e-mail's `message` that say nothing of its content. A subject can hold a one-time code.
const ENVELOPE_FIELDS: [&str; 8] =
    ["kind", "address", "notification", "recovery", "template", "language", "sender", "body"];

/// A delivery in a few words.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Topic {
    /// The type of the event or the kind of mail, such as `invoice.paid` or `verification_link`. In a host's channel,
    /// it is the payload's member `type`.
    pub event_type: Option<String>,
    /// The recipient of an e-mail, if the delivery holds the address.
    pub address: Option<String>,
}

/// The reason that a part of a payload is left out.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Withheld {
    /// The content is sealed, or has been erased.
    Sealed,
    /// The content of an e-mail or a simple message can hold a link or a code that signs its reader in.
    Secret,
}

/// A delivery's topic and payload.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct About {
    /// The event type and the recipient.
    #[serde(flatten)]
    pub topic: Topic,
    /// The payload without the part that is withheld. Long numbers are rounded. If its numbers or its depth exceed what
    /// `serde_json` reads, it is a string with the JSON text.
    pub payload: Value,
    /// The payload as JSON text, with every number as it is sent.
    #[serde(skip)]
    pub payload_text: String,
    /// The delivery's metadata as JSON text.
    #[serde(skip)]
    pub metadata_text: Option<String>,
    /// Set if a part of the payload is left out.
    pub withheld: Option<Withheld>,
}

/// A payload as people may see it. [`About`] describes the fields.
pub(crate) struct RedactedPayload {
    pub(crate) value: Value,
    pub(crate) text: String,
    pub(crate) withheld: Option<Withheld>,
}

impl RedactedPayload {
    fn new(channel: &str, stored: String, is_erased: bool) -> Self {
        let (value, withheld) = redact_payload(channel, &stored, is_erased);
        let text = if withheld.is_some() { value.to_string() } else { stored };
        Self { value, text, withheld }
    }

    /// Reads the payload of a delivery; `None` if there is no such delivery.
    #[cfg(any(feature = "embed", feature = "http"))]
    pub(crate) async fn read(connection: &mut PgConnection, id: DeliveryId) -> Result<Option<Self>, sqlx::Error> {
        let read = sqlx::query_as(
            "select d.channel, d.payload::text, d.erased_at is not null from postrider.deliveries d where d.id = $1",
        );
        let stored: Option<(String, String, bool)> = read.bind(id.as_uuid()).fetch_optional(connection).await?;
        Ok(stored.map(|(channel, text, is_erased)| Self::new(&channel, text, is_erased)))
    }
}

/// The SQL for [`Topic::event_type`] of a delivery `d`.
macro_rules! event_type_sql {
    () => {
        "pg_catalog.left(case
             when d.channel = 'backchannel_logout' then 'logout'
             -- The subquery unpacks a large payload once.
             when d.channel in ('email', 'announcement')
             then (select coalesce(m.message #>> '{notice,content}', m.message ->> 'template', m.message ->> 'kind', d.channel)
                     from (select d.payload -> 'message' offset 0) as m (message))
             when d.channel = 'scim' then d.payload #>> '{subject,kind}'
             when d.channel not in ('ssf_push', 'ssf_poll') then d.payload ->> 'type'
             when pg_catalog.jsonb_typeof(d.payload -> 'event') = 'object'
             then (select pg_catalog.min(k.name) from pg_catalog.jsonb_object_keys(d.payload -> 'event') as k (name))
             else d.payload ->> 'event' end, 200)"
    };
}
pub(crate) use event_type_sql;

/// The columns of a [`Topic`], from a delivery `d`.
pub(crate) const TOPIC_COLUMNS_SQL: &str = concat!(
    event_type_sql!(),
    " as event_type,
     -- A link names its address by an id.
     case when d.channel in ('email', 'announcement') and d.payload #>> '{message,address}' like '%@%'
          then d.payload #>> '{message,address}' end as address"
);

/// The topics of those `ids` that exist.
///
/// # Errors
/// The database failed.
pub async fn topics(connection: &mut PgConnection, ids: &[Uuid]) -> Result<HashMap<Uuid, Topic>, sqlx::Error> {
    let statement = format!("select d.id, {TOPIC_COLUMNS_SQL} from postrider.deliveries d where d.id = any ($1)");
    let rows: Vec<(Uuid, Option<String>, Option<String>)> =
        sqlx::query_as(AssertSqlSafe(statement)).bind(ids).persistent(false).fetch_all(connection).await?;
    Ok(rows.into_iter().map(|(id, event_type, address)| (id, Topic { event_type, address })).collect())
}

/// Reads the topic and the payload of a delivery; `None` if there is no such delivery. The content of an e-mail or a
/// simple message is always left out.
///
/// # Errors
/// The database failed.
pub async fn about(connection: &mut PgConnection, id: DeliveryId) -> Result<Option<About>, sqlx::Error> {
    let id = id.as_uuid();
    let read = "select d.channel, d.payload::text, d.metadata::text, d.erased_at is not null from postrider.deliveries d where d.id = $1";
    let read = sqlx::query_as::<_, (String, String, Option<String>, bool)>(read).bind(id);
    let Some((channel, text, metadata_text, is_erased)) = read.fetch_optional(&mut *connection).await? else {
        return Ok(None);
    };
    let topic = topics(connection, &[id]).await?.remove(&id).unwrap_or_default();
    let RedactedPayload { value, text, withheld } = RedactedPayload::new(&channel, text, is_erased);
    Ok(Some(About { topic, payload: value, payload_text: text, metadata_text, withheld }))
}

/// Returns the part of a payload that an operator may see, and the reason if something is left out.
fn redact_payload(channel: &str, text: &str, is_erased: bool) -> (Value, Option<Withheld>) {
    let is_email = channel == names::EMAIL;
    let mut payload: Value = match serde_json::from_str(text) {
        Ok(payload) => payload,
        Err(_) if is_email || channel == names::ANNOUNCEMENT => return (Value::Null, Some(Withheld::Secret)),
        Err(_) => return (text.into(), None),
    };

    if payload.get(super::simple::payload::MARKER_FIELD).is_some() {
        let reason = if is_erased { Withheld::Sealed } else { Withheld::Secret };
        return (Value::Object(serde_json::Map::new()), Some(reason));
    }

    // An operator may have moved an e-mail to a channel with another name.
    let is_email = is_email || (payload["message"]["kind"].is_string() && payload["message"]["address"].is_string());
    if !is_email {
        return (payload, None);
    }
    let Some(message) = payload.get_mut("message").and_then(Value::as_object_mut) else {
        return (Value::Null, Some(Withheld::Secret));
    };

    let original_field_count = message.len();
    let reason = if is_erased || message.contains_key("sealed") { Withheld::Sealed } else { Withheld::Secret };
    // `body` is the id of content stored outside the payload. It tells an operator something only for a large mail.
    if message.contains_key("small") {
        message.remove("body");
    }
    message.retain(|name, _| ENVELOPE_FIELDS.contains(&name.as_str()));

    // A link never has content. If any other mail has none left, its content was erased.
    let had_content = is_erased || message.get("kind").is_some_and(|kind| kind == "mail");
    let withheld = if message.len() < original_field_count || message.contains_key("body") {
        Some(reason)
    } else {
        had_content.then_some(Withheld::Sealed)
    };
    (payload, withheld)
}
