//! Implements [`StreamDirectory`] on the tables of the reference domain.

use async_trait::async_trait;
use sqlx::PgConnection;

use super::{AccountId, ReferenceDirectory, StreamId, reference_lookups};
use crate::identity::directory::signals::{EventType, RiscEvent, SubjectClaim};
use crate::identity::directory::{EventStream, StreamDelivery, StreamDirectory, StreamRecipient};
use crate::queue::pooler::statement;

#[derive(sqlx::FromRow)]
struct StreamRow {
    id: StreamId,
    audience: String,
    endpoint: Option<String>,
    secret: Option<String>,
    algorithm: String,
    subject_format: String,
    status: String,
}

#[derive(sqlx::FromRow)]
struct RecipientRow {
    #[sqlx(flatten)]
    stream: StreamRow,
    email: Option<String>,
    external_id: Option<String>,
}

impl StreamRow {
    fn into_stream(self) -> Result<EventStream, sqlx::Error> {
        Ok(EventStream {
            id: self.id,
            audience: self.audience,
            delivery: self.endpoint.map_or(StreamDelivery::Poll, |endpoint| StreamDelivery::Push { endpoint }),
            authorization: self.secret.as_deref().map(parse_column).transpose()?,
            algorithm: parse_column(&self.algorithm)?,
            subject_format: parse_column(&self.subject_format)?,
            status: parse_column(&self.status)?,
        })
    }
}

pub(super) fn parse_column<T: std::str::FromStr<Err: std::error::Error + Send + Sync + 'static>>(
    text: &str,
) -> sqlx::Result<T> {
    text.parse().map_err(sqlx::Error::decode)
}

/// The streams whose receivers asked for events of the type `event`.
async fn find_recipients(
    connection: &mut PgConnection,
    event: &str,
    account: AccountId,
) -> Result<Vec<StreamRecipient>, sqlx::Error> {
    let rows: Vec<RecipientRow> = statement::query_as(
        "select s.id, s.audience, s.endpoint, s.secret, s.algorithm, s.subject_format, s.status, e.address as email,
                (select a.external_id from postrider_identity.accounts a where a.id = $2) as external_id
           from postrider_identity.event_streams s
           left join postrider_identity.email_addresses e
             on s.subject_format = 'email' and e.account_id = $2 and e.is_primary
          where s.status <> 'disabled' and $1 = any (s.events)
          order by s.id",
    )
    .bind(event)
    .bind(account)
    .fetch_all(connection)
    .await?;
    rows.into_iter()
        .map(|row| {
            // Receivers know an account from `put_account` by the host's id, and have never seen the UUID of its copy.
            let sub = row.external_id.unwrap_or_else(|| account.to_string());
            Ok(StreamRecipient { stream: row.stream.into_stream()?, sub, email: row.email })
        })
        .collect()
}

/// Fails for a user of the host's own tables, because the token would name her by a UUID that no receiver knows.
///
/// Only events that serve streams alone are checked. Refusing another would also undo its logouts or SCIM changes.
pub(crate) async fn check_account_exists(connection: &mut PgConnection, account: AccountId) -> Result<(), sqlx::Error> {
    let exists = statement::query_scalar("select exists (select from postrider_identity.accounts a where a.id = $1)");
    if exists.bind(account).fetch_one(connection).await? {
        return Ok(());
    }

    Err(sqlx::Error::InvalidArgument(format!(
        "no security event was recorded, because Postrider's tables have no account {account}; \
         for a user of your own tables, call postrider.tell_streams with the sub of your ID tokens"
    )))
}

#[async_trait]
impl StreamDirectory for ReferenceDirectory {
    fn reads_reference_tables(&self) -> bool {
        true
    }

    async fn streams_for(
        &self,
        connection: &mut PgConnection,
        event: EventType,
        account: AccountId,
    ) -> Result<Vec<StreamRecipient>, sqlx::Error> {
        if event == EventType::CredentialChange {
            check_account_exists(connection, account).await?;
        }
        find_recipients(connection, event.as_str(), account).await
    }

    async fn streams_for_risc(
        &self,
        connection: &mut PgConnection,
        event: RiscEvent,
        account: AccountId,
    ) -> Result<Vec<StreamRecipient>, sqlx::Error> {
        if matches!(event, RiscEvent::RecoveryInformationChanged | RiscEvent::AccountCredentialChangeRequired) {
            check_account_exists(connection, account).await?;
        }
        find_recipients(connection, event.as_str(), account).await
    }

    async fn subject_claim(
        &self,
        connection: &mut PgConnection,
        stream: StreamId,
    ) -> Result<SubjectClaim, sqlx::Error> {
        let claim: Option<String> =
            statement::query_scalar("select s.subject_claim from postrider_identity.event_streams s where s.id = $1")
                .bind(stream)
                .fetch_optional(connection)
                .await?;
        claim.as_deref().map_or(Ok(SubjectClaim::default()), parse_column)
    }

    async fn stream(
        &self,
        connection: &mut PgConnection,
        stream: StreamId,
    ) -> Result<Option<EventStream>, sqlx::Error> {
        reference_lookups::mark_lookup();
        let row: Option<StreamRow> = statement::query_as(
            "select s.id, s.audience, s.endpoint, s.secret, s.algorithm, s.subject_format, s.status
               from postrider_identity.event_streams s where s.id = $1",
        )
        .bind(stream)
        .fetch_optional(connection)
        .await?;
        row.map(StreamRow::into_stream).transpose()
    }
}
