//! A delivery as `list` and `show` print it. docs/cli.md documents the fields of its JSON.

use chrono::{DateTime, Utc};
use postrider::channels::webhook::Webhook;
use postrider::internal::diagnosis::{DeliveryDetails, Diagnosis, Remedy, StoredReceipt, diagnose, listed_event_type};
use postrider::internal::holds::is_mail;
use postrider::internal::{messages, receiver_names};
use postrider::queue::DeliveryRow;
use serde::ser::{Serialize, SerializeMap, Serializer};
use serde_json::Value;
use serde_json::value::{RawValue, to_raw_value};
use sqlx::PgConnection;
use uuid::Uuid;

pub(super) struct DeliveryView {
    pub(super) row: DeliveryRow,
    pub(super) reason: Diagnosis,
    pub(super) event_type: Option<String>,
    /// The address of a mail. A link or an announcement has none, because its address is read at send time.
    pub(super) address: Option<String>,
    /// The handle of the account that a mail is for.
    pub(super) handle: Option<String>,
    /// The name of the receiver in any other channel. That of an endpoint begins with its customer.
    pub(super) receiver: Option<String>,
    /// The stored text, because the row's parsed metadata has rounded long numbers.
    pub(super) metadata: Option<Box<RawValue>>,
    pub(super) receipt: StoredReceipt,
    /// What a SCIM change has done, in words.
    pub(super) done: Option<String>,
}

impl DeliveryView {
    /// Reads those of `ids` that exist, the newest first. They have no names yet.
    pub(super) async fn read(snapshot: &mut PgConnection, ids: &[Uuid]) -> Result<Vec<Self>, sqlx::Error> {
        let deliveries = DeliveryDetails::read_all(snapshot, ids).await?;
        let mut reasons = diagnose(snapshot, ids).await?;
        let with_reasons =
            deliveries.into_iter().filter_map(|details| Some((reasons.remove(&details.row.id)?, details)));
        with_reasons.map(|(reason, details)| Self::new(details, reason)).collect()
    }

    fn new(details: DeliveryDetails, reason: Diagnosis) -> Result<Self, sqlx::Error> {
        let done = details.done_in_words();
        let DeliveryDetails { row, event_type, address, receipt, metadata_text, .. } = details;

        // The row has a substitute for metadata that would break a reader's parser.
        let text = metadata_text.filter(|text| serde_json::from_str::<Value>(text).is_ok());
        let metadata = text.map(RawValue::from_string).or_else(|| row.metadata.as_ref().map(to_raw_value));
        let metadata = metadata.transpose().map_err(sqlx::Error::decode)?;

        Ok(Self { row, reason, event_type, address, handle: None, receiver: None, metadata, receipt, done })
    }

    /// Sets `handle` or `receiver`. A role that may only use the queue is refused the names, and sees ids instead. So
    /// call this after the snapshot has ended.
    pub(super) async fn add_names(connection: &mut PgConnection, views: &mut [Self]) {
        let owners: Vec<_> = views.iter().map(|view| (view.row.channel.as_str(), view.row.owner.as_str())).collect();
        let names = receiver_names(connection, &owners).await.unwrap_or_default();

        for Self { row, handle, receiver, .. } in views {
            let name = names.get(&(row.channel.clone(), row.owner.clone())).cloned();
            // The subject of a webhook is its customer, also after the endpoint's removal.
            let name = name.or_else(|| row.subject.clone().filter(|_| is_webhook(row)));
            if is_mail(&row.channel) {
                *handle = name;
            } else {
                *receiver = name;
            }
        }
    }

    /// The owner as scripts get it: a receiver's id, or a name of the person that `--owner` takes.
    pub(super) fn owner(&self) -> &str {
        // With an address, the subject is the host's id of the account, or else the owner.
        let account =
            self.address.as_ref().and(self.row.subject.as_ref()).filter(|subject| **subject != self.row.owner);
        self.handle.as_ref().or(account).or(self.address.as_ref()).unwrap_or(&self.row.owner)
    }

    /// The time of the next attempt if there is one, or else how long the delivery has had its status.
    pub(super) fn format_timing(&self, now: DateTime<Utc>) -> String {
        let DeliveryRow { status, due_at, leased_until, in_lane, status_since, .. } = &self.row;
        // A hold or a lane decides when the delivery goes out, whatever its due time says.
        let is_kept = *in_lane || matches!(self.reason.remedy, Some(Remedy::Release | Remedy::ReleaseRestored));
        match due_at.filter(|_| status == "pending" && leased_until.is_none() && !is_kept) {
            Some(due) => format!("due {}", messages::ago(due, now)),
            // "For 7s" would read as the time that the delivery took.
            None if matches!(status.as_str(), "succeeded" | "cancelled") => messages::ago(now.min(*status_since), now),
            None => format!("for {}", messages::format_duration(now - *status_since)),
        }
    }

    /// The destination, or the recipient of a mail.
    pub(super) fn destination(&self) -> String {
        let account = self.handle.as_ref().map(|handle| format!("account {handle}"));
        self.address.clone().or(account).unwrap_or_else(|| self.row.destination.clone())
    }

    /// The event type and the reference.
    pub(super) fn message_summary(&self) -> String {
        let event_type = listed_event_type(&self.row, self.event_type.as_deref());
        let parts: Vec<&str> = event_type.into_iter().chain(self.row.reference()).collect();
        parts.join(": ")
    }
}

pub(super) fn is_webhook(row: &DeliveryRow) -> bool {
    row.channel == Webhook::channel_name().as_str()
}

impl Serialize for DeliveryView {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        macro_rules! serialize_row_fields {
            ($($field:ident)+) => {
                let DeliveryRow { $($field,)+ metadata: _ } = &self.row;
                $(map.serialize_entry(stringify!($field), $field)?;)+
            };
        }
        serialize_row_fields!(id channel status status_since owner subject ordering_key ordinal destination claimable in_lane due_at
                leased_until attempts last_error created_at dedup_key);
        map.serialize_entry("metadata", &self.metadata)?;
        map.serialize_entry("event_type", &self.event_type)?;
        map.serialize_entry("not_sent", &self.row.not_sent())?;
        map.serialize_entry("reason", &self.reason)?;
        map.end()
    }
}
