//! Reads the announcements that were sent, for operators.

use chrono::{DateTime, Utc};
use sqlx::PgConnection;
use uuid::Uuid;

/// The number of latest announcements that may count as going out.
const LATEST: i64 = 10;
/// The most pending deliveries that are read for each of them.
const LOOKED_AT: i64 = 1_000;

#[derive(Debug, sqlx::FromRow)]
pub(crate) struct SentAnnouncement {
    pub(crate) id: Uuid,
    pub(crate) subject: String,
    pub(crate) text: String,
    pub(crate) created_by: String,
    pub(crate) sent_at: DateTime<Utc>,
}

/// `None` also if the host keeps its announcements in tables of its own.
pub(crate) async fn find(connection: &mut PgConnection, id: Uuid) -> Result<Option<SentAnnouncement>, sqlx::Error> {
    if !may_read(connection).await? {
        return Ok(None);
    }
    let find = "select an.id, an.subject, an.text, an.created_by, an.sent_at from postrider_identity.announcements an
                 where an.id = $1 and an.sent_at is not null";
    sqlx::query_as(find).bind(id).fetch_optional(connection).await
}

/// The latest announcements that have pending e-mails, the newest first.
pub(crate) async fn going_out(connection: &mut PgConnection) -> Result<Vec<SentAnnouncement>, sqlx::Error> {
    if !may_read(connection).await? {
        return Ok(Vec::new());
    }
    // No index has the announcement. But its e-mails were recorded right after it, so they are the next in this one.
    sqlx::query_as(
        "select an.id, an.subject, an.text, an.created_by, an.sent_at
           from (select l.id, l.subject, l.text, l.created_by, l.sent_at
                   from postrider_identity.announcements l
                  where l.sent_at is not null
                  order by l.sent_at desc
                  limit $1) an
          where exists (select
                          from (select d.subject, d.payload from postrider.deliveries d
                                 where d.channel = 'announcement' and d.status = 'pending' and d.status_since >= an.sent_at
                                 order by d.status_since
                                 limit $2) n
                         where n.subject = an.id::text and n.payload ? 'announcement')
          order by an.sent_at desc",
    )
    .bind(LATEST)
    .bind(LOOKED_AT)
    .persistent(false)
    .fetch_all(connection)
    .await
}

/// False without the identity schema, and for a role that may only use the queue.
async fn may_read(connection: &mut PgConnection) -> Result<bool, sqlx::Error> {
    sqlx::query_scalar(
        "select exists (select from pg_catalog.pg_class c join pg_catalog.pg_namespace n on n.oid = c.relnamespace
                         where n.nspname = 'postrider_identity' and c.relname = 'announcements'
                           and pg_catalog.has_schema_privilege(n.oid, 'usage') and pg_catalog.has_table_privilege(c.oid, 'select'))",
    )
    .fetch_one(connection)
    .await
}
