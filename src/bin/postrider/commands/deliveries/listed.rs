//! A delivery as `list` and `show` print it. docs/cli.md documents the fields of its JSON.

use std::collections::HashMap;

use postrider::channels::{receiver_names, topics};
use postrider::queue::DeliveryRow;
use serde::ser::{Serialize, SerializeMap, Serializer};
use serde_json::Value;
use serde_json::value::{RawValue, to_raw_value};
use sqlx::PgConnection;
use uuid::Uuid;

use super::known::is_mail;

pub(super) struct Listed {
    pub(super) row: DeliveryRow,
    pub(super) event_type: Option<String>,
    /// The address of a mail. A link or an announcement has none, because its address is read at send time.
    pub(super) address: Option<String>,
    /// The handle of the account that a mail is for.
    pub(super) handle: Option<String>,
    /// The stored text, because the row's parsed metadata has rounded long numbers.
    pub(super) metadata: Option<Box<RawValue>>,
}

impl Listed {
    pub(super) async fn read(connection: &mut PgConnection, rows: Vec<DeliveryRow>) -> Result<Vec<Self>, sqlx::Error> {
        let ids: Vec<Uuid> = rows.iter().map(|row| row.id).collect();
        let mut topics = topics(connection, &ids).await?;
        let texts = sqlx::query_as(
            "select d.id, d.metadata::text from postrider.deliveries d where d.id = any ($1) and d.metadata is not null",
        );
        let texts = texts.bind(&ids).persistent(false).fetch_all(&mut *connection).await?;
        let mut texts: HashMap<Uuid, String> = texts.into_iter().collect();
        let mail = rows.iter().filter(|row| row.channel.parse().is_ok_and(|channel| is_mail(&channel)));
        let owners: Vec<(&str, &str)> = mail.map(|row| (row.channel.as_str(), row.owner.as_str())).collect();
        // A role that may only use the queue sees ids instead.
        let handles = receiver_names(connection, &owners).await.unwrap_or_default();
        let listed = |row: DeliveryRow| {
            // The row has a substitute for metadata that would break a reader's parser.
            let text = texts.remove(&row.id).filter(|text| serde_json::from_str::<Value>(text).is_ok());
            let metadata = text.map(RawValue::from_string).or_else(|| row.metadata.as_ref().map(to_raw_value));
            let topic = topics.remove(&row.id).unwrap_or_default();
            let (event_type, address) = (topic.event_type, topic.address);
            let handle = handles.get(&(row.channel.clone(), row.owner.clone())).cloned();
            Ok(Self { row, event_type, address, handle, metadata: metadata.transpose().map_err(sqlx::Error::decode)? })
        };
        rows.into_iter().map(listed).collect()
    }

    /// The owner, by a name that `--owner` takes. That of a mail is stored as an id that says nothing to people.
    pub(super) fn owner(&self) -> &str {
        // With an address, the subject is the host's id of the account, or else the owner.
        let account =
            self.address.as_ref().and(self.row.subject.as_ref()).filter(|subject| **subject != self.row.owner);
        self.handle.as_ref().or(account).or(self.address.as_ref()).unwrap_or(&self.row.owner)
    }

    /// The destination, or the recipient of a mail.
    pub(super) fn destination(&self) -> String {
        let account = self.handle.as_ref().map(|handle| format!("account {handle}"));
        self.address.clone().or(account).unwrap_or_else(|| self.row.destination.clone())
    }

    /// The event type and the reference.
    pub(super) fn message(&self) -> String {
        let parts: Vec<&str> = self.event_type.as_deref().into_iter().chain(self.row.reference()).collect();
        parts.join(": ")
    }
}

impl Serialize for Listed {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        macro_rules! of_row {
            ($($field:ident)+) => {
                let DeliveryRow { $($field,)+ metadata: _ } = &self.row;
                $(map.serialize_entry(stringify!($field), $field)?;)+
            };
        }
        of_row!(id channel status status_since owner subject ordering_key ordinal destination claimable in_lane due_at
                leased_until attempts last_error created_at dedup_key);
        map.serialize_entry("metadata", &self.metadata)?;
        map.serialize_entry("event_type", &self.event_type)?;
        map.serialize_entry("not_sent", &self.row.not_sent())?;
        map.end()
    }
}
