//! Drafts, previews and sends announcements to all accounts.
//!
//! Statements that read all accounts are not prepared for reuse. A cached plan may date from a time when the tables
//! were empty or had no statistics, as after a restore.

use serde_json::json;
use sqlx::{AssertSqlSafe, PgConnection};

use super::action_result::{ActError, Acted, Missing};
use super::{AnnouncementId, AnnouncementSent};
use crate::host::recorder::Recorder;
use crate::queue::log_action;
use crate::queue::pooler::statement;
use crate::queue::record::savepoint::Savepoint;

const MAX_SUBJECT_CHARS: usize = 200;
const MAX_TEXT_BYTES: usize = 64 * 1024;

/// The content of a new announcement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AnnouncementDraft<'a> {
    /// The subject, on one line.
    pub subject: &'a str,
    /// The text, without markup.
    pub text: &'a str,
    /// Essential announcements also go to accounts that opted out. They carry no unsubscribe link.
    pub essential: bool,
    /// The author, for example a login name.
    pub created_by: &'a str,
}

impl AnnouncementDraft<'_> {
    /// Returns the first character of the subject that no subject may contain: a control character, or U+202D or
    /// U+202E, which can make the text after it read backwards.
    pub fn refused_in_subject(&self) -> Option<char> {
        self.subject.chars().find(|c| c.is_control() || matches!(c, '\u{202d}' | '\u{202e}'))
    }

    /// Returns the first control character of the text that no text may contain, and its line.
    pub fn refused_in_text(&self) -> Option<(usize, char)> {
        let refused = |line: &str| line.chars().find(|c| c.is_control() && !matches!(c, '\r' | '\t'));
        self.text.split('\n').enumerate().find_map(|(index, line)| Some((index + 1, refused(line)?)))
    }

    fn validate(&self) -> Result<(), ActError> {
        let subject = !self.subject.trim().is_empty()
            && self.subject.chars().count() <= MAX_SUBJECT_CHARS
            && self.refused_in_subject().is_none();
        let text =
            !self.text.trim().is_empty() && self.text.len() <= MAX_TEXT_BYTES && self.refused_in_text().is_none();
        let by = !self.created_by.is_empty() && !self.created_by.contains(char::is_control);
        if subject && text && by { Ok(()) } else { Err(ActError::Unfit) }
    }
}

/// Stores an announcement without sending it.
///
/// # Errors
/// The subject or text is empty or too long, or has a character that it may not contain, or the database failed.
pub async fn draft_announcement(
    connection: &mut PgConnection,
    draft: &AnnouncementDraft<'_>,
) -> Result<AnnouncementId, ActError> {
    draft.validate()?;
    let announcement = AnnouncementId::generate();
    statement::query(
        "insert into postrider_identity.announcements (id, subject, text, essential, created_by)
         values ($1, $2, $3, $4, $5)",
    )
    .bind(announcement)
    .bind(draft.subject)
    .bind(draft.text)
    .bind(draft.essential)
    .bind(draft.created_by)
    .execute(connection)
    .await?;
    Ok(announcement)
}

/// The number of accounts that an announcement reaches or would reach.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Reach {
    /// Accounts that get the announcement in their inbox: every active one.
    pub recipients: u64,
    /// Recipients without a primary address. They see the announcement only in their inbox.
    pub without_address: u64,
    /// Recipients with an address who opted out. Zero for an essential announcement.
    pub opted_out: u64,
}

impl Reach {
    /// Returns the number of recipients who also get an e-mail.
    pub const fn mailed(&self) -> u64 {
        self.recipients - self.without_address - self.opted_out
    }
}

/// Counts the accounts that the announcement would reach now. Writes nothing.
///
/// # Errors
/// The announcement does not exist or was already sent, or the database failed.
pub async fn preview_announcement(
    connection: &mut PgConnection,
    announcement: AnnouncementId,
) -> Result<Reach, ActError> {
    let find = "select an.essential, an.sent_at is not null from postrider_identity.announcements an where an.id = $1";
    let essential =
        essential_flag_if_unsent(statement::query_as(find).bind(announcement).fetch_optional(&mut *connection).await?)?;
    let active = "select a.id from postrider_identity.accounts a where a.state = 'active'";
    Ok(count_recipients(connection, active, announcement, essential).await?)
}

/// Sends an announcement. This is possible once.
///
/// The function writes the announcement to the inbox of each active account and records [`AnnouncementSent`]. It calls
/// `progress` with the number of e-mail deliveries written so far. The history of actions names the draft's author.
///
/// Until the caller's transaction ends, these accounts cannot be deleted or get another handle. Logins and other
/// changes go on. An account that is disabled meanwhile has the announcement in its inbox, and gets no e-mail.
/// Outside a transaction, the function uses one of its own.
///
/// # Errors
/// The announcement does not exist or was already sent, or the database failed.
pub async fn send_announcement(
    connection: &mut PgConnection,
    recorder: &Recorder,
    announcement: AnnouncementId,
    progress: &mut (dyn FnMut(u64) + Send),
) -> Result<Acted<Reach>, ActError> {
    // Without a transaction, an error would leave the announcement marked as sent, and without its e-mails.
    let mut savepoint = Savepoint::begin(connection).await?;
    let sent = mark_and_record(savepoint.connection(), recorder, announcement, progress).await?;
    Ok(savepoint.finish(Ok(sent)).await?)
}

async fn mark_and_record(
    connection: &mut PgConnection,
    recorder: &Recorder,
    announcement: AnnouncementId,
    progress: &mut (dyn FnMut(u64) + Send),
) -> Result<Acted<Reach>, ActError> {
    let lock_sql = "select an.essential, an.sent_at is not null from postrider_identity.announcements an
                 where an.id = $1 for update";
    let locked_row = statement::query_as(lock_sql).bind(announcement).fetch_optional(&mut *connection).await?;
    let essential = essential_flag_if_unsent(locked_row)?;

    write_to_inboxes(connection, announcement).await?;
    let (subject, author): (String, String) = statement::query_as(
        "update postrider_identity.announcements set sent_at = pg_catalog.statement_timestamp() where id = $1
         returning subject, created_by",
    )
    .bind(announcement)
    .fetch_one(&mut *connection)
    .await?;

    let recipients_sql = "select n.account_id from postrider_identity.notifications n where n.announcement_id = $1";
    let reach = count_recipients(connection, recipients_sql, announcement, essential).await?;
    let action = json!({
        "announcement": announcement, "subject": subject, "recipients": reach.recipients, "by": author,
        "changes": { "e-mails": { "to": reach.mailed() }, "essential": { "to": essential } },
    });
    log_action(connection, "announced", &action).await?;

    let recorded = recorder
        .for_reference_domain()
        .record_reporting(connection, &AnnouncementSent { announcement }, progress)
        .await?;
    Ok(Acted::new(reach, vec![recorded]))
}

/// Writes the announcement to all inboxes in one statement. The SQL builds UUIDs of version 7 itself, which saves a
/// call of `postrider.new_id` for each account.
async fn write_to_inboxes(connection: &mut PgConnection, announcement: AnnouncementId) -> Result<(), sqlx::Error> {
    statement::query(
        "with recipients as materialized (
             select a.id from postrider_identity.accounts a where a.state = 'active' order by a.id for key share)
         insert into postrider_identity.notifications (id, account_id, kind, announcement_id)
         select pg_catalog.encode(pg_catalog.set_bit(pg_catalog.set_bit(
                    overlay(pg_catalog.uuid_send(pg_catalog.gen_random_uuid())
                            placing substring(pg_catalog.int8send(
                                pg_catalog.floor(extract(epoch from pg_catalog.clock_timestamp()) * 1000)::bigint) from 3)
                            from 1 for 6),
                    52, 1), 53, 1), 'hex')::uuid,
                r.id, 'announcement', $1
           from recipients r",
    )
    .bind(announcement)
    .persistent(false)
    .execute(connection)
    .await?;
    Ok(())
}

/// Counts the accounts whose ids the statement `accounts` selects. That statement may use the announcement as `$1`.
async fn count_recipients(
    connection: &mut PgConnection,
    accounts: &'static str,
    announcement: AnnouncementId,
    essential: bool,
) -> Result<Reach, sqlx::Error> {
    let count = statement::query_as(AssertSqlSafe(format!(
        "select pg_catalog.count(*), pg_catalog.count(*) filter (where e.id is null),
                pg_catalog.count(*) filter (where e.id is not null and not p.announcements)
           from ({accounts}) as r (id)
           left join postrider_identity.email_addresses e on e.account_id = r.id and e.is_primary
           left join postrider_identity.email_preferences p on p.account_id = r.id"
    )));
    let (recipients, without_address, opted_out): (i64, i64, i64) =
        count.bind(announcement).persistent(false).fetch_one(connection).await?;
    Ok(Reach {
        recipients: recipients.unsigned_abs(),
        without_address: without_address.unsigned_abs(),
        opted_out: if essential { 0 } else { opted_out.unsigned_abs() },
    })
}

/// Returns whether the announcement is essential, or an error if it does not exist or was already sent.
fn essential_flag_if_unsent(found: Option<(bool, bool)>) -> Result<bool, ActError> {
    match found {
        None => Err(ActError::NoSuch(Missing::Announcement)),
        Some((_, true)) => Err(ActError::AlreadySent),
        Some((essential, false)) => Ok(essential),
    }
}
