//! Lets the channels for mail and logout read the service's tables.

use postrider::identity::directory::{AnnouncementMail, Directory, LinkRecipient, SessionClient, TokenDigest};
use postrider::identity::{AccountId, AddressId, AnnouncementId, SessionId};
use postrider::keys::signing::SigningAlgorithm;
use sqlx::PgConnection;
use uuid::Uuid;

pub fn uuid_of(id: i64) -> Uuid {
    Uuid::from_u64_pair(0, id.cast_unsigned())
}

fn integer_of(id: Uuid) -> Option<i64> {
    id.as_u128().try_into().ok()
}

pub struct Tables;

#[async_trait::async_trait]
impl Directory for Tables {
    async fn verification(
        &self,
        db: &mut PgConnection,
        account: AccountId,
        address: AddressId,
    ) -> sqlx::Result<Option<LinkRecipient>> {
        let select =
            "select address, name, link_digest from users where id = $1 and address_id = $2 and not is_verified";
        let row = sqlx::query_as(select).bind(integer_of(account.0)).bind(address).fetch_optional(db).await?;
        Ok(row.map(|(address, handle, digest)| LinkRecipient { address, handle, token_digest: TokenDigest(digest) }))
    }

    async fn session_clients(&self, db: &mut PgConnection, session: SessionId) -> sqlx::Result<Vec<SessionClient>> {
        let select = "select g.client, g.logout_uri, s.user_id::text, s.id::text
                        from grants g join sessions s on s.id = g.session_id where s.id = $1";
        let rows = sqlx::query_as(select).bind(integer_of(session.0)).fetch_all(db).await?;
        let client = |(client_id, backchannel_logout_uri, sub, sid)| SessionClient {
            client_id,
            backchannel_logout_uri,
            sub,
            sid,
            algorithm: SigningAlgorithm::Es256,
        };
        Ok(rows.into_iter().map(client).collect())
    }

    async fn announcement_recipients(
        &self,
        db: &mut PgConnection,
        _: AnnouncementId,
        after: Option<AccountId>,
        limit: u32,
    ) -> sqlx::Result<Vec<AccountId>> {
        let select = "select id from users where id > $1 and is_verified and wants_news order by id limit $2";
        let after = after.and_then(|account| integer_of(account.0)).unwrap_or(0);
        let ids = sqlx::query_scalar(select).bind(after).bind(i64::from(limit)).fetch_all(db).await?;
        Ok(ids.into_iter().map(uuid_of).map(AccountId).collect())
    }

    async fn announcement(
        &self,
        db: &mut PgConnection,
        news: AnnouncementId,
        account: AccountId,
    ) -> sqlx::Result<Option<AnnouncementMail>> {
        let select = "select u.address, u.name, n.subject, n.body from news n, users u
                       where n.id = $1 and u.id = $2 and u.is_verified and u.wants_news";
        let row: Option<(String, String, String, String)> =
            sqlx::query_as(select).bind(integer_of(news.0)).bind(integer_of(account.0)).fetch_optional(db).await?;
        Ok(row.map(|(address, name, subject, body)| AnnouncementMail::new(address, name, subject, body)))
    }

    async fn unsubscribe(&self, db: &mut PgConnection, account: AccountId) -> sqlx::Result<()> {
        sqlx::query("update users set wants_news = false where id = $1")
            .bind(integer_of(account.0))
            .execute(db)
            .await?;
        Ok(())
    }
}
