//! Reads the announcements that were sent, for operators.

use chrono::{DateTime, Utc};
use sqlx::PgConnection;
use uuid::Uuid;

use crate::queue::Counted;
use crate::receivers::can_read_tables;

/// The number of latest announcements that may count as in progress.
const MAX_RECENT_ANNOUNCEMENTS: i64 = 10;
/// At most this many rows are read to find a pending e-mail of an announcement, or its action.
const MAX_SCANNED_ROWS: i64 = 1_000;
/// Counts stop at this number, because the overview repeats them every few seconds.
const MAX_COUNTED_MAILS: i64 = 10_000;

/// An announcement that an operator has sent.
#[derive(Debug, sqlx::FromRow)]
pub struct SentAnnouncement {
    /// The id that `--announcement` takes.
    pub id: Uuid,
    /// Its subject line.
    pub subject: String,
    pub(crate) text: String,
    /// The operator who sent it.
    pub created_by: String,
    pub(crate) sent_at: DateTime<Utc>,
}

/// `None` also if the host keeps its announcements in tables of its own.
pub(crate) async fn find(connection: &mut PgConnection, id: Uuid) -> Result<Option<SentAnnouncement>, sqlx::Error> {
    if !can_read_announcements(connection).await? {
        return Ok(None);
    }
    let find = "select an.id, an.subject, an.text, an.created_by, an.sent_at from postrider_identity.announcements an
                 where an.id = $1 and an.sent_at is not null";
    sqlx::query_as(find).bind(id).fetch_optional(connection).await
}

/// The latest announcements that have pending e-mails, the newest first.
///
/// # Errors
/// The database failed.
pub async fn announcements_in_progress(connection: &mut PgConnection) -> Result<Vec<SentAnnouncement>, sqlx::Error> {
    if !can_read_announcements(connection).await? {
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
    .bind(MAX_RECENT_ANNOUNCEMENTS)
    .bind(MAX_SCANNED_ROWS)
    .persistent(false)
    .fetch_all(connection)
    .await
}

/// The numbers of an announcement's e-mails in each state.
#[derive(Debug, Default)]
pub(crate) struct AnnouncementProgress {
    /// The number that was recorded. `None` if the history no longer has the action.
    pub(crate) total: Option<u64>,
    pub(crate) sent: Counted,
    pub(crate) waiting: Counted,
    pub(crate) withdrawn: Counted,
    pub(crate) failed: Counted,
    /// Not sent, because the account has opted out or was disabled meanwhile.
    pub(crate) skipped: Counted,
}

impl AnnouncementProgress {
    /// The number of e-mails that are still stored, unless a count stopped early.
    pub(crate) fn stored_count(&self) -> Option<u64> {
        let all = [self.sent, self.waiting, self.withdrawn, self.failed, self.skipped];
        all.iter().map(|count| (!count.more).then_some(count.least)).sum()
    }
}

/// A status with three counts: the deliveries that were read, those of the announcement, and those of the announcement
/// that have a reason for not sending.
type StatusCountsRow = (String, i64, i64, i64);

/// Counts an announcement's e-mails. The counts are exact for up to [`MAX_COUNTED_MAILS`] e-mails. Of a larger
/// announcement, it reads that many deliveries in each status, so the count of a status with few e-mails is exact too.
pub(crate) async fn read_progress(
    connection: &mut PgConnection,
    id: Uuid,
    sent_at: Option<DateTime<Utc>>,
) -> Result<AnnouncementProgress, sqlx::Error> {
    let id = id.to_string();
    let row_limit = MAX_COUNTED_MAILS + 1;

    // The operator's action has the number of recipients, and is stored right after `sent_at`.
    let total = sqlx::query_scalar(
        "select (e.payload #>> '{changes,e-mails,to}')::bigint
           from (select a.kind, a.payload from postrider.events a where a.is_act and a.recorded_at >= $2 order by a.recorded_at limit $3) e
          where e.kind = 'announced' and e.payload ->> 'announcement' = $1
          limit 1",
    );
    let total = total.bind(&id).bind(sent_at).bind(MAX_SCANNED_ROWS).persistent(false);
    let total: Option<i64> = total.fetch_optional(&mut *connection).await?.flatten();

    // The conditions and the order are those of the index deliveries_period_subject.
    let of_announcement = sqlx::query_as(
        "select d.status, pg_catalog.count(*),
                pg_catalog.count(*) filter (where d.subject = $1 and d.payload ? 'announcement'),
                pg_catalog.count(*) filter (where d.subject = $1 and d.payload ? 'announcement' and d.last_error is not null)
           from (select d.status, d.subject, d.payload, d.last_error
                   from postrider.deliveries d
                  cross join lateral (
                        select postrider.index_key(id => d.id, key => case when d.channel = any ('{email,announcement}')
                                                                   and d.payload #> '{message,recipients,1}' is not null then ''
                                                              else d.subject end)) as k (key)
                  where case when d.channel = any ('{email,announcement}')
                             then d.subject <> d.owner or d.payload #> '{message,recipients,1}' is not null
                             else d.channel <> 'webhook' and d.subject is not null end
                    and k.key = any (array(select postrider.index_key(id => p.id, key => $1) from postrider.periods() as p (id)))
                  order by k.key, d.id
                  limit $2) d
          group by d.status",
    );
    let mut rows: Vec<StatusCountsRow> =
        of_announcement.bind(&id).bind(row_limit).persistent(false).fetch_all(&mut *connection).await?;

    let is_truncated = rows.iter().map(|(_, rows_read, ..)| rows_read).sum::<i64>() == row_limit;
    if is_truncated {
        let of_each_status = sqlx::query_as(
            "select d.status, pg_catalog.count(*),
                    pg_catalog.count(*) filter (where d.subject = $1 and d.payload ? 'announcement'),
                    pg_catalog.count(*) filter (where d.subject = $1 and d.payload ? 'announcement' and d.last_error is not null)
               from (select n.status, n.subject, n.payload, n.last_error
                       from pg_catalog.unnest(array['pending', 'succeeded', 'failed', 'cancelled']) as s (status)
                      cross join lateral (
                            select d.status, d.subject, d.payload, d.last_error
                              from postrider.deliveries d
                             where d.channel = 'announcement' and d.status = s.status and d.status_since >= coalesce($3, '-infinity'::timestamptz)
                             order by d.status_since
                             limit $2) n) d
              group by d.status",
        );
        rows = of_each_status.bind(&id).bind(row_limit).bind(sent_at).persistent(false).fetch_all(connection).await?;
    }

    let mut progress = AnnouncementProgress { total: total.map(i64::unsigned_abs), ..AnnouncementProgress::default() };
    for (status, rows_read, matching, with_error) in rows {
        let counted =
            |count: i64| Counted { least: count.min(MAX_COUNTED_MAILS).unsigned_abs(), more: rows_read == row_limit };
        match status.as_str() {
            "pending" => progress.waiting = counted(matching),
            "failed" => progress.failed = counted(matching),
            "cancelled" => progress.withdrawn = counted(matching),
            // An e-mail that was skipped has succeeded too, with the reason as its last error.
            _ => (progress.sent, progress.skipped) = (counted(matching - with_error), counted(with_error)),
        }
    }
    Ok(progress)
}

/// False without the identity schema, and for a role that may only use the queue.
async fn can_read_announcements(connection: &mut PgConnection) -> Result<bool, sqlx::Error> {
    Ok(can_read_tables(connection, "postrider_identity", &["announcements"]).await? == Some(true))
}
