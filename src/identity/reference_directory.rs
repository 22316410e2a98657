//! Implements [`Directory`] on the tables of the reference domain.

use async_trait::async_trait;
use chrono::{DateTime, Utc};
use sqlx::PgConnection;
use uuid::Uuid;

use super::notice::decode_notice;
use super::{
    AccountId, AddressId, AnnouncementId, NotificationId, RecoveryId, SessionId, clients, preferences,
    reference_lookups,
};
use crate::identity::directory::{
    Addressee, AnnouncementMail, Directory, LinkRecipient, LogoutOptions, NotificationMail, RecoveryRecipient,
    SessionClient,
};
use crate::identity::directory::{NO_INBOX, TokenDigest};
use crate::queue::pooler::statement;

/// The reference domain, for use as the directory of Postrider's own channels.
#[derive(Debug, Clone, Copy, Default)]
pub struct ReferenceDirectory;

#[async_trait]
impl Directory for ReferenceDirectory {
    fn reads_reference_tables(&self) -> bool {
        true
    }

    async fn session_clients(
        &self,
        connection: &mut PgConnection,
        session: SessionId,
    ) -> Result<Vec<SessionClient>, sqlx::Error> {
        let clients = clients::list_for_session(connection, session).await?;
        Ok(clients.into_iter().map(|(client, _)| client).collect())
    }

    async fn session_clients_with_options(
        &self,
        connection: &mut PgConnection,
        session: SessionId,
    ) -> Result<Vec<(SessionClient, LogoutOptions)>, sqlx::Error> {
        clients::list_for_session(connection, session).await
    }

    async fn verification(
        &self,
        connection: &mut PgConnection,
        account: AccountId,
        address: AddressId,
    ) -> Result<Option<LinkRecipient>, sqlx::Error> {
        reference_lookups::mark_lookup();
        let found: Option<LinkRow> = statement::query_as(
            "select e.address, a.handle, e.verification_digest as digest
               from postrider_identity.email_addresses e
               join postrider_identity.accounts a on a.id = e.account_id
              where e.id = $1 and e.account_id = $2 and a.state = 'active'
                and e.removed_at is null and e.verified_at is null and e.verification_digest is not null",
        )
        .bind(address)
        .bind(account)
        .fetch_optional(connection)
        .await?;
        Ok(found.map(LinkRow::into_recipient))
    }

    async fn recovery(
        &self,
        connection: &mut PgConnection,
        recovery: RecoveryId,
        address: AddressId,
    ) -> Result<Option<RecoveryRecipient>, sqlx::Error> {
        reference_lookups::mark_lookup();
        let found: Option<RecoveryRow> = statement::query_as(
            "select e.address, a.handle, r.token_digest as digest, r.expires_at
               from postrider_identity.recoveries r
               join postrider_identity.accounts a on a.id = r.account_id
               join postrider_identity.email_addresses e on e.id = r.address_id and e.account_id = r.account_id
              where r.id = $1 and r.address_id = $2 and a.state = 'active'
                and r.used_at is null and r.cancelled_at is null and r.expires_at > pg_catalog.statement_timestamp()
                and e.is_primary",
        )
        .bind(recovery)
        .bind(address)
        .fetch_optional(connection)
        .await?;
        Ok(found.map(|RecoveryRow { to, expires_at }| RecoveryRecipient { to: to.into_recipient(), expires_at }))
    }

    async fn notification(
        &self,
        connection: &mut PgConnection,
        notification: NotificationId,
    ) -> Result<Option<NotificationMail>, sqlx::Error> {
        let found: Option<NotificationRow> = statement::query_as(
            "select n.account_id, a.handle, n.created_at, n.kind, n.facts,
                    (select r.id from postrider_identity.recoveries r
                      where n.kind = 'account_recovered' and r.id = (n.facts->>'recovery')::uuid
                        and r.undo_until > pg_catalog.statement_timestamp()) as undoable
               from postrider_identity.notifications n
               join postrider_identity.accounts a on a.id = n.account_id
              where n.id = $1 and n.announcement_id is null",
        )
        .bind(notification)
        .fetch_optional(&mut *connection)
        .await?;
        let Some(found) = found else { return Ok(None) };

        let addressees: Vec<(AddressId, String)> = statement::query_as(
            "select e.id, e.address
               from postrider_identity.notification_addressees na
               join postrider_identity.email_addresses e on e.id = na.address_id
              where na.notification_id = $1
              order by e.id",
        )
        .bind(notification)
        .fetch_all(connection)
        .await?;
        let addressees =
            addressees.into_iter().map(|(address_id, address)| Addressee { address_id, address }).collect();

        let notice = decode_notice(&found.kind, &found.facts, found.undoable)?;
        Ok(Some(NotificationMail {
            account: found.account_id,
            handle: found.handle,
            at: found.created_at,
            notice,
            addressees,
        }))
    }

    async fn announcement_recipients(
        &self,
        connection: &mut PgConnection,
        announcement: AnnouncementId,
        after: Option<AccountId>,
        limit: u32,
    ) -> Result<Vec<AccountId>, sqlx::Error> {
        // Step from one account id to the next. The recipients were written in this same transaction, so the planner
        // has no statistics on them, and with a plain query it might sort all of them for each page. The search starts
        // at the nil UUID, which is below every id and belongs to no account.
        statement::query_scalar(
            "with recursive step (account_id) as (
                 (select n.account_id from postrider_identity.notifications n
                   where n.announcement_id = $1 and n.account_id > $2
                   order by n.account_id limit 1)
                 union all
                 select (select n.account_id from postrider_identity.notifications n
                          where n.announcement_id = $1 and n.account_id > step.account_id
                          order by n.account_id limit 1)
                   from step where step.account_id is not null)
             select step.account_id
               from step
              where step.account_id is not null
                and (select e.is_primary from postrider_identity.email_addresses e
                      where e.account_id = step.account_id and e.is_primary)
                and ((select an.essential from postrider_identity.announcements an where an.id = $1)
                     or coalesce((select p.announcements from postrider_identity.email_preferences p
                                   where p.account_id = step.account_id), true))
              limit $3",
        )
        .bind(announcement)
        .bind(after.map_or(Uuid::nil(), |account| account.0))
        .bind(i64::from(limit))
        // Plan the statement anew for each page. A cached plan would assume a table without statistics.
        .persistent(false)
        .fetch_all(connection)
        .await
    }

    async fn announcement(
        &self,
        connection: &mut PgConnection,
        announcement: AnnouncementId,
        account: AccountId,
    ) -> Result<Option<AnnouncementMail>, sqlx::Error> {
        reference_lookups::mark_lookup();
        // `announcement_batch` has the same conditions, for several recipients.
        let found: Option<(_, _, _, _, _, Option<NotificationId>)> = statement::query_as(
            "select e.address, a.handle, an.subject, an.text, an.essential,
                    case when a.external_id is null then n.id end as notification
               from postrider_identity.notifications n
               join postrider_identity.announcements an on an.id = n.announcement_id
               join postrider_identity.accounts a on a.id = n.account_id
               join postrider_identity.email_addresses e on e.account_id = a.id and e.is_primary
               left join postrider_identity.email_preferences p on p.account_id = a.id
              where n.announcement_id = $1 and n.account_id = $2 and a.state = 'active'
                and (an.essential or coalesce(p.announcements, true))",
        )
        .bind(announcement)
        .bind(account)
        .fetch_optional(connection)
        .await?;

        Ok(found.map(|(address, handle, subject, text, essential, notification)| AnnouncementMail {
            address,
            handle,
            subject,
            text,
            essential,
            notification: notification.unwrap_or(NO_INBOX),
        }))
    }

    async fn language(&self, connection: &mut PgConnection, account: AccountId) -> Result<Option<String>, sqlx::Error> {
        let select = "select (select a.language from postrider_identity.accounts a where a.id = $1)";
        statement::query_scalar(select).bind(account).fetch_one(connection).await
    }

    async fn unsubscribe(&self, connection: &mut PgConnection, account: AccountId) -> Result<(), sqlx::Error> {
        preferences::set_announcements(connection, account, false).await.map(|_| ())
    }
}

#[derive(sqlx::FromRow)]
struct LinkRow {
    address: String,
    handle: String,
    digest: [u8; 32],
}

impl LinkRow {
    fn into_recipient(self) -> LinkRecipient {
        LinkRecipient { address: self.address, handle: self.handle, token_digest: TokenDigest(self.digest) }
    }
}

#[derive(sqlx::FromRow)]
struct RecoveryRow {
    #[sqlx(flatten)]
    to: LinkRow,
    expires_at: DateTime<Utc>,
}

#[derive(sqlx::FromRow)]
struct NotificationRow {
    account_id: AccountId,
    handle: String,
    created_at: DateTime<Utc>,
    kind: String,
    facts: serde_json::Value,
    undoable: Option<RecoveryId>,
}
