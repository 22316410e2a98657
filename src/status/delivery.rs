//! Reads the columns of deliveries for the admin page, the API and the command line.
//!
//! `DeliveryRow` is public and exhaustive, so a new field would break hosts. [`DeliveryDetails`] has the other
//! columns. It leaves out the payload, which lists must not return, and the reason, which customers must not see.

use postrider_actors::DeliveryId;
use sqlx::{AssertSqlSafe, PgConnection};
use uuid::Uuid;

use crate::channels::about::TOPIC_COLUMNS_SQL;
use crate::channels::scim::done::describe_done;
use crate::model::names;
use crate::queue::inspect::receipt::StoredReceipt;
use crate::queue::{DELIVERY_ROW_COLUMNS_SQL, DeliveryRow};

/// A delivery as the views show it. It is not serializable, so that no view publishes a new field by accident.
#[derive(Debug, Clone, sqlx::FromRow)]
pub struct DeliveryDetails {
    /// The released columns.
    #[sqlx(flatten)]
    pub row: DeliveryRow,
    /// The [topic's](crate::channels::about::Topic) type of event or kind of mail.
    pub event_type: Option<String>,
    /// The topic's recipient. A link or an announcement has none, because its address is read at send time.
    pub address: Option<String>,
    /// Empty unless a relay has accepted the delivery.
    #[sqlx(flatten)]
    pub receipt: StoredReceipt,
    /// The stored JSON text, because the row's parsed metadata has rounded long numbers.
    pub metadata_text: Option<String>,
    /// The payload's secret part is gone, so the delivery cannot be retried.
    pub is_erased: bool,
}

impl DeliveryDetails {
    /// Says what a SCIM change has done at its destination so far, such as "disabled the user".
    pub fn done_in_words(&self) -> Option<String> {
        let metadata = self.row.metadata.as_ref().filter(|_| self.row.channel == names::SCIM)?;
        describe_done(metadata, self.event_type.as_deref()?)
    }

    /// Reads those of `ids` that exist, the newest first.
    ///
    /// # Errors
    /// The database failed.
    pub async fn read_all(connection: &mut PgConnection, ids: &[Uuid]) -> Result<Vec<Self>, sqlx::Error> {
        let statement = format!(
            "select {DELIVERY_ROW_COLUMNS_SQL},
                    {TOPIC_COLUMNS_SQL},
                    d.relay, d.provider_message_id,
                    d.metadata::text as metadata_text,
                    d.erased_at is not null as is_erased
               from postrider.deliveries d
              where d.id = any ($1)"
        );
        let read = sqlx::query_as(AssertSqlSafe(statement)).bind(ids).persistent(false);
        let mut deliveries: Vec<Self> = read.fetch_all(connection).await?;

        deliveries.sort_unstable_by_key(|delivery| std::cmp::Reverse(delivery.row.id));
        Ok(deliveries)
    }

    /// Reads one delivery; `None` if there is no such delivery.
    ///
    /// # Errors
    /// The database failed.
    pub async fn read(connection: &mut PgConnection, id: DeliveryId) -> Result<Option<Self>, sqlx::Error> {
        Ok(Self::read_all(connection, &[id.as_uuid()]).await?.pop())
    }
}
