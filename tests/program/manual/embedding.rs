//! The code of docs/rust-host.md. It compiles here, and `database/service` runs the same calls.
#![allow(dead_code)]

use postrider::identity::directory::{Directory, SessionClient};
use postrider::identity::{AccountId, RevokedBy, SessionId, SessionRevoked};
use postrider::keys::signing::SigningAlgorithm;
use postrider::{Channel, Key, Postrider, Settings};
use sqlx::{PgConnection, PgPool};
use tokio::signal::unix::{SignalKind, signal};

type Anything<T> = Result<T, Box<dyn std::error::Error>>;

async fn from_code(pool: PgPool) -> Anything<Postrider> {
    let mut settings = Settings::default(); // or Settings::from_env()?, to change only some
    settings.smtp_urls = vec!["smtps://app@mail.example.com?password-file=smtp.password".into()];
    settings.mail_from = Some("Example <no-reply@example.com>".into());
    settings.seal_keys = vec![Key::file("seal.key")]; // or Key::text, for a key from a vault
    let post = Postrider::builder(settings).database_of(&pool).start().await?;
    Ok(post)
}

async fn reloading(post: Postrider, your_settings: fn() -> Anything<Settings>) -> Anything<()> {
    let mut hangups = signal(SignalKind::hangup())?;
    while hangups.recv().await.is_some() {
        let reloaded = match your_settings() {
            Ok(settings) => post.reload(settings).await.map_err(Into::into),
            Err(error) => Err(error),
        };
        if let Err(failure) = reloaded {
            tracing::error!(%failure, "the old settings stay");
        }
    }
    Ok(())
}

struct Tables;

#[async_trait::async_trait]
impl Directory for Tables {
    async fn session_clients(&self, db: &mut PgConnection, session: SessionId) -> sqlx::Result<Vec<SessionClient>> {
        let grants = sqlx::query_as("select client, logout_uri, sub, sid from grants where session = $1");
        let client = |(client_id, backchannel_logout_uri, sub, sid)| SessionClient {
            client_id,
            backchannel_logout_uri,
            sub,
            sid,
            algorithm: SigningAlgorithm::Es256,
        };
        Ok(grants.bind(session).fetch_all(db).await?.into_iter().map(client).collect())
    }
}

async fn with_events(pool: PgPool, own_channel: impl Channel, session: SessionId, account: AccountId) -> Anything<()> {
    let post = Postrider::from_env()?.directory(Tables).channel(own_channel).start().await?;

    let mut transaction = pool.begin().await?;
    let event = SessionRevoked { session, account, by: RevokedBy::SignOut };
    let recorded = post.recorder().record(&mut transaction, &event).await?;
    transaction.commit().await?;
    recorded.committed(); // wakes the actors; without it they find the deliveries within a second
    Ok(())
}
