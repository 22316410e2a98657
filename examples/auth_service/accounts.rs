//! The service's transactions. Each commits a change together with its messages.

use postrider::Postrider;
use postrider::identity::directory::TokenDigest;
use postrider::identity::{AccountId, AddressId, AnnouncementId, SessionId};
use postrider::identity::{AnnouncementSent, RevokedBy, SessionRevoked, VerificationRequested};
use sqlx::PgPool;
use uuid::Uuid;

use super::directory::uuid_of;
use super::sms::Sms;

pub type Fallible<T = ()> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

#[derive(Clone)]
pub struct Accounts {
    pub pool: PgPool,
    pub post: Postrider,
}

fn digest(secret: &str) -> [u8; 32] {
    TokenDigest::of_text(secret).0
}

#[derive(Clone, sqlx::FromRow)]
pub struct User {
    pub id: i64,
    pub address: String,
    pub is_staff: bool,
}

impl Accounts {
    pub async fn sign_up(&self, name: &str, address: &str, phone: &str) -> Fallible {
        let keys = self.post.link_keys().ok_or("set POSTRIDER_LINK_KEY")?;
        let address_id = AddressId(Uuid::new_v4());
        let link_digest = keys.verification_token(address_id).digest().0;

        let mut transaction = self.pool.begin().await?;
        let insert = "insert into users (name, address, phone, address_id, link_digest) values ($1, $2, $3, $4, $5)
                      on conflict (address) do nothing returning id";
        let insert = sqlx::query_scalar(insert).bind(name).bind(address).bind(phone).bind(address_id).bind(link_digest);
        let Some(user) = insert.fetch_optional(&mut *transaction).await? else { return Ok(()) };
        let event = VerificationRequested { account: AccountId(uuid_of(user)), address: address_id };
        let recorded = self.post.recorder().record(&mut transaction, &event).await?;
        transaction.commit().await?;
        recorded.committed(); // wakes the actors; without it they find the delivery within a second
        Ok(())
    }

    pub async fn verify(&self, token: &str) -> Fallible<bool> {
        let update = sqlx::query("update users set is_verified = true, link_digest = null where link_digest = $1");
        Ok(update.bind(digest(token)).execute(&self.pool).await?.rows_affected() == 1)
    }

    /// Returns a challenge, which the browser sends back with the code.
    pub async fn send_code(&self, address: &str) -> Fallible<String> {
        let challenge = Uuid::new_v4().to_string();
        let code = format!("{:06}", Uuid::new_v4().as_u128() % 1_000_000);

        let mut transaction = self.pool.begin().await?;
        let select = sqlx::query_as("select id, phone from users where address = $1").bind(address);
        let Some((user, phone)) = select.fetch_optional(&mut *transaction).await? else { return Ok(challenge) };
        let account = AccountId(uuid_of(user)).to_string();
        // Without the challenge, a reader of the table could try all million codes.
        sqlx::query("insert into codes values ($1, $2, $3, now() + interval '10 minutes')")
            .bind(digest(&challenge))
            .bind(user)
            .bind(digest(&format!("{challenge} {code}")))
            .execute(&mut *transaction)
            .await?;
        self.post.send(&mut transaction, Sms { account, to: phone, text: format!("Your code is {code}") }).await?;
        transaction.commit().await?;
        Ok(challenge)
    }

    /// Returns the token of a new session. A wrong code uses up the challenge too.
    pub async fn sign_in(&self, challenge: &str, code: &str) -> Fallible<Option<String>> {
        let token = Uuid::new_v4().to_string();
        let insert = "with used as (delete from codes where challenge_digest = $1 returning *)
                      insert into sessions (user_id, token_digest)
                      select user_id, $3 from used where code_digest = $2 and ends_at > now()";
        let inserted = sqlx::query(insert)
            .bind(digest(challenge))
            .bind(digest(&format!("{challenge} {code}")))
            .bind(digest(&token))
            .execute(&self.pool)
            .await?;
        Ok((inserted.rows_affected() == 1).then_some(token))
    }

    pub async fn user_of_session(&self, token: &str) -> Fallible<Option<User>> {
        let select = "select u.id, u.address, u.is_staff from sessions s join users u on u.id = s.user_id where s.token_digest = $1";
        Ok(sqlx::query_as(select).bind(digest(token)).fetch_optional(&self.pool).await?)
    }

    pub async fn revoke_sessions(&self, user: i64) -> Fallible {
        let account = AccountId(uuid_of(user));
        let mut transaction = self.pool.begin().await?;
        let select = sqlx::query_scalar("select id from sessions where user_id = $1 order by id for update");
        let sessions: Vec<i64> = select.bind(user).fetch_all(&mut *transaction).await?;
        let mut all_recorded = Vec::new();
        // Record first: `record` reads the grants, which the delete removes.
        for &session in &sessions {
            let event = SessionRevoked { session: SessionId(uuid_of(session)), account, by: RevokedBy::SignOut };
            all_recorded.push(self.post.recorder().record(&mut transaction, &event).await?);
        }
        sqlx::query("delete from sessions where id = any ($1)").bind(sessions).execute(&mut *transaction).await?;
        transaction.commit().await?;
        for recorded in all_recorded {
            recorded.committed();
        }
        Ok(())
    }

    /// Returns the number of recipients.
    pub async fn announce(&self, subject: &str, body: &str) -> Fallible<u64> {
        let mut transaction = self.pool.begin().await?;
        let insert = sqlx::query_scalar("insert into news (subject, body) values ($1, $2) returning id");
        let news = insert.bind(subject).bind(body).fetch_one(&mut *transaction).await?;
        let event = AnnouncementSent { announcement: AnnouncementId(uuid_of(news)) };
        let recorded = self.post.recorder().record(&mut transaction, &event).await?;
        transaction.commit().await?;
        let recipients = recorded.paged;
        recorded.committed();
        Ok(recipients)
    }
}
