//! A delivery as `list` and `show` print it. docs/cli.md documents the fields of its JSON.

use std::collections::HashMap;

use postrider::channels::topics;
use postrider::queue::DeliveryRow;
use serde::ser::{Serialize, SerializeMap, Serializer};
use serde_json::Value;
use serde_json::value::{RawValue, to_raw_value};
use sqlx::PgConnection;
use uuid::Uuid;

pub(super) struct Listed {
    pub(super) row: DeliveryRow,
    pub(super) event_type: Option<String>,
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
        let texts = texts.bind(&ids).persistent(false).fetch_all(connection).await?;
        let mut texts: HashMap<Uuid, String> = texts.into_iter().collect();
        let listed = |row: DeliveryRow| {
            // The row has a substitute for metadata that would break a reader's parser.
            let text = texts.remove(&row.id).filter(|text| serde_json::from_str::<Value>(text).is_ok());
            let metadata = text.map(RawValue::from_string).or_else(|| row.metadata.as_ref().map(to_raw_value));
            let event_type = topics.remove(&row.id).and_then(|topic| topic.event_type);
            Ok(Self { row, event_type, metadata: metadata.transpose().map_err(sqlx::Error::decode)? })
        };
        rows.into_iter().map(listed).collect()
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
        map.end()
    }
}
