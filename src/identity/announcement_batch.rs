//! Reads the announcements of several recipients from the reference tables in one statement.

use std::collections::HashMap;

use sqlx::PgConnection;

use super::directory::{AnnouncementMail, NO_INBOX};
use super::{AccountId, AnnouncementId, NotificationId};

pub(crate) type RecipientKey = (AnnouncementId, AccountId);

/// The results of [`Directory::announcement`](super::directory::Directory::announcement) and
/// [`Directory::language`](super::directory::Directory::language).
#[derive(Clone)]
pub(crate) struct RecipientMail {
    pub(crate) mail: AnnouncementMail,
    pub(crate) language: Option<String>,
}

#[derive(sqlx::FromRow)]
struct RecipientRow {
    announcement: AnnouncementId,
    account: AccountId,
    address: String,
    handle: String,
    language: Option<String>,
    subject: String,
    text: String,
    essential: bool,
    /// `None` for a copy of a host's account, which has no page for an inbox.
    notification: Option<NotificationId>,
}

/// Leaves out each recipient for whom there is nothing to send.
pub(crate) async fn read_announcements(
    connection: &mut PgConnection,
    wanted: &[RecipientKey],
) -> Result<HashMap<RecipientKey, RecipientMail>, sqlx::Error> {
    let (announcements, accounts): (Vec<_>, Vec<_>) = wanted.iter().copied().unzip();
    // `offset 0` is a planner hint. It makes each row a look-up by its keys, so a kept plan suits tables of every size.
    let rows: Vec<RecipientRow> = sqlx::query_as(
        "select wanted.announcement, wanted.account, found.*
           from rows from (pg_catalog.unnest($1::uuid[]), pg_catalog.unnest($2::uuid[])) wanted (announcement, account)
          cross join lateral (
                select e.address, a.handle, a.language, an.subject, an.text, an.essential,
                       case when a.external_id is null then n.id end as notification
                  from postrider_identity.notifications n
                  join postrider_identity.announcements an on an.id = n.announcement_id
                  join postrider_identity.accounts a on a.id = n.account_id
                  join postrider_identity.email_addresses e on e.account_id = a.id and e.is_primary
                  left join postrider_identity.email_preferences p on p.account_id = a.id
                 where n.announcement_id = wanted.announcement and n.account_id = wanted.account and a.state = 'active'
                   and (an.essential or coalesce(p.announcements, true))
                offset 0) found",
    )
    .bind(announcements)
    .bind(accounts)
    .fetch_all(connection)
    .await?;

    let entries = rows.into_iter().map(|row| {
        let RecipientRow { announcement, account, address, handle, language, subject, text, essential, notification } =
            row;
        let notification = notification.unwrap_or(NO_INBOX);
        let mail = AnnouncementMail { address, handle, subject, text, essential, notification };
        ((announcement, account), RecipientMail { mail, language })
    });
    Ok(entries.collect())
}
