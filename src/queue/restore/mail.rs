//! Sets aside the urgent mail that came with a copy, while its channel goes on sending new mail.
//!
//! No hold can do that, because an old and a new mail may have the same owner. So the old mail becomes due 2,000 years
//! later, and the release takes that time off again, which keeps its order and the caller's delay. Claims of every
//! release then pass it at no cost, it cannot expire, and no new mail to the same person waits behind it.

use chrono::{DateTime, Utc};
use sqlx::PgConnection;
use uuid::Uuid;

use crate::model::diagnosis::URGENT_MAIL_CHANNEL;

/// A batch takes a fraction of the actors' statement timeout.
const BATCH_SIZE: i64 = 2000;

/// The urgent mail that came with a copy: that of another table, and that which another database or server recorded
/// before a time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::queue) struct OldMail {
    recorded_before: DateTime<Utc>,
}

impl OldMail {
    pub(super) const OF_OTHER_TABLES: Self = Self::before(DateTime::UNIX_EPOCH);

    pub(super) const fn before(recorded_before: DateTime<Utc>) -> Self {
        Self { recorded_before }
    }

    pub(in crate::queue) const fn recorded_before(self) -> DateTime<Utc> {
        self.recorded_before
    }
}

/// Whether the delivery `$d` is [`OldMail`] with the time `$before`.
macro_rules! is_old {
    ($d:literal, $before:literal) => {
        concat! {
            "(", $d, ".recorded_in is distinct from ", $d, ".tableoid
              or ", $d, ".created_at < ", $before, " and ", $d, ".recorded_on is distinct from postrider.this_database())"
        }
    };
}
pub(in crate::queue) use is_old;

/// Whether the delivery `d` is set aside, or was when it was cancelled. `find_duplicate.sql` has a copy.
macro_rules! is_set_aside {
    () => {
        "d.ready_at > timestamptz '3000-01-01 00:00+00'"
    };
}
pub(in crate::queue) use is_set_aside;

/// Mail that is set aside is due this much later. A day's length would depend on the session's time zone.
macro_rules! shift {
    () => {
        "interval '17532000 hours'"
    };
}
pub(in crate::queue) use shift;

/// When the delivery `d` is due without the shift. The release finds only the pending mail of one channel, so a retry
/// and a move must take the shift off themselves.
macro_rules! own_due_at {
    () => {
        concat! {
            "case when ", $crate::queue::restore::mail::is_set_aside!(), "
then d.due_at - ", $crate::queue::restore::mail::shift!(), " else d.due_at end"
        }
    };
}
pub(in crate::queue) use own_due_at;

/// Applies `$changes` to the mail `d` that meets `$condition`, in the batch after the cursor `$2`, `$3`. Returns the
/// next cursor if the batch is full.
///
/// It fails at a locked mail. A wait could end in a deadlock with a host, and a skip would leave the mail behind.
macro_rules! change_batch {
    ($condition:expr, $changes:literal) => {
        concat! {
            "with batch as materialized (
                 select d.id, d.status_since
                   from postrider.deliveries d
                  where d.channel = $1 and d.status = 'pending'
                    and (d.status_since, d.id) > (coalesce($2, '-infinity'::timestamptz), $3)
                  order by d.status_since, d.id
                  limit $4),
             chosen as materialized (
                 select d.id, ", shift!(), " as shift
                   from postrider.deliveries d
                  -- Planner hint: `is true` hides a condition from the indexes, so that rows are looked up by id.
                  where d.id = any (array(select batch.id from batch)) and (d.status = 'pending' and ", $condition, ") is true
                    for no key update nowait),
             changed as (update postrider.deliveries d set ", $changes, " from chosen where d.id = chosen.id)
             select batch.status_since, batch.id from batch order by batch.status_since, batch.id offset $4 - 1"
        }
    };
}

/// The last mail of a batch, in the order of the index `deliveries_by_status`.
#[derive(Debug, Clone, Copy, Default, sqlx::FromRow)]
pub(super) struct MailCursor {
    status_since: Option<DateTime<Utc>>,
    id: Uuid,
}

/// Whether a load has added old mail that is not set aside.
pub(super) async fn has_due_old_mail(connection: &mut PgConnection, old_mail: OldMail) -> Result<bool, sqlx::Error> {
    // Planner hint: the `order by` chooses the index deliveries_due, which skips the mail that is set aside.
    let find = sqlx::query(concat! {
        "select from postrider.deliveries d
          where d.channel = $1 and d.status = 'pending' and d.claimable and not ", is_set_aside!(), " and ", is_old!("d", "$2"), "
          order by d.ready_at
          limit 1"
    });
    Ok(find.bind(URGENT_MAIL_CHANNEL).bind(old_mail.recorded_before).fetch_optional(connection).await?.is_some())
}

/// Sets one batch aside.
///
/// A lease is that of the original database, so it ends. Without `earliest_retry_at`, the end of an outage does not
/// bring a retry forward.
pub(super) async fn set_aside(
    transaction: &mut PgConnection,
    after: MailCursor,
    old_mail: OldMail,
) -> Result<Option<MailCursor>, sqlx::Error> {
    let batch = sqlx::query_as(change_batch!(
        concat!("not ", is_set_aside!(), " and ", is_old!("d", "$5")),
        "due_at = case when d.claim_token is null then d.due_at else d.ready_at end + chosen.shift,
         ready_at = d.ready_at + chosen.shift, claim_token = null, parked = d.parked and d.claim_token is null,
         earliest_retry_at = null"
    ));
    let batch = batch.bind(URGENT_MAIL_CHANNEL).bind(after.status_since).bind(after.id).bind(BATCH_SIZE);
    batch.bind(old_mail.recorded_before).fetch_optional(transaction).await
}

/// Gives one batch its own times again.
pub(super) async fn bring_back(
    transaction: &mut PgConnection,
    after: MailCursor,
) -> Result<Option<MailCursor>, sqlx::Error> {
    let batch = sqlx::query_as(change_batch!(
        is_set_aside!(),
        "due_at = d.due_at - chosen.shift, ready_at = d.ready_at - chosen.shift"
    ));
    let batch = batch.bind(URGENT_MAIL_CHANNEL).bind(after.status_since).bind(after.id).bind(BATCH_SIZE);
    batch.fetch_optional(transaction).await
}
