//! Reads an account's inbox and marks notifications as read.

use chrono::{DateTime, Utc};
use serde_json::Value;
use sqlx::PgConnection;
use uuid::Uuid;

use super::notice::decode_notice;
use super::{AccountId, AnnouncementId, NotificationId, RecoveryId};
use crate::identity::directory::Notice;
use crate::queue::pooler::statement;

/// A notification in an inbox.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InboxEntry {
    /// The id of the notification.
    pub id: NotificationId,
    /// The message.
    pub says: InboxText,
    /// When the notification was written.
    pub at: DateTime<Utc>,
    /// When the notification was read, if it was.
    pub read_at: Option<DateTime<Utc>>,
}

/// The message of a notification.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum InboxText {
    /// A notice about the account.
    Notice(Notice),
    /// An administrator's announcement.
    Announcement {
        /// The announcement's id.
        announcement: AnnouncementId,
        /// The announcement's subject.
        subject: String,
        /// The announcement's text, without markup.
        text: String,
    },
    /// A newer release wrote the notification, and this release cannot read it.
    OfANewerRelease,
}

#[derive(sqlx::FromRow)]
struct EntryRow {
    id: NotificationId,
    kind: String,
    facts: Value,
    created_at: DateTime<Utc>,
    read_at: Option<DateTime<Utc>>,
    undoable: Option<RecoveryId>,
    announcement: Option<AnnouncementId>,
    subject: Option<String>,
    text: Option<String>,
}

impl EntryRow {
    fn into_entry(self) -> InboxEntry {
        let says = match (self.announcement, self.subject, self.text) {
            (Some(announcement), Some(subject), Some(text)) => InboxText::Announcement { announcement, subject, text },
            _ => decode_notice(&self.kind, &self.facts, self.undoable)
                .map_or(InboxText::OfANewerRelease, InboxText::Notice),
        };
        InboxEntry { id: self.id, says, at: self.created_at, read_at: self.read_at }
    }
}

/// Returns up to `limit` notifications of the account, the newest first, starting after `before`.
///
/// # Errors
/// The database failed.
pub async fn inbox(
    connection: &mut PgConnection,
    account: AccountId,
    before: Option<NotificationId>,
    limit: u32,
) -> Result<Vec<InboxEntry>, sqlx::Error> {
    let rows: Vec<EntryRow> = statement::query_as(
        "select n.id, n.kind, n.facts, n.created_at, n.read_at, r.id as undoable,
                an.id as announcement, an.subject, an.text
           from postrider_identity.notifications n
           left join postrider_identity.announcements an on an.id = n.announcement_id
           left join postrider_identity.recoveries r
             on n.kind = 'account_recovered' and r.id = (n.facts->>'recovery')::uuid
            and r.undo_until > pg_catalog.statement_timestamp()
          where n.account_id = $1 and n.id < $2
          order by n.id desc
          limit $3",
    )
    .bind(account)
    .bind(before.map_or(Uuid::max(), |before| before.0))
    .bind(i64::from(limit))
    .fetch_all(connection)
    .await?;
    Ok(rows.into_iter().map(EntryRow::into_entry).collect())
}

/// Marks a notification of the account as read. Returns true if it was unread.
///
/// # Errors
/// The database failed.
pub async fn mark_read(
    connection: &mut PgConnection,
    account: AccountId,
    notification: NotificationId,
) -> Result<bool, sqlx::Error> {
    let marked = statement::query(
        "update postrider_identity.notifications set read_at = pg_catalog.statement_timestamp()
          where id = $1 and account_id = $2 and read_at is null",
    )
    .bind(notification)
    .bind(account)
    .execute(connection)
    .await?;
    Ok(marked.rows_affected() == 1)
}
