//! The code of docs/embedding.md, auth-service.md and monitoring.md that no example contains. It compiles here, and
//! the tests in `database` run the same calls.
#![allow(dead_code)]

use postrider::identity::{AccountId, RevokedBy, SessionId, SessionRevoked};
use postrider::{Channel, Key, Postrider, Settings};
use sqlx::PgPool;
use tokio::signal::unix::{SignalKind, signal};

use super::examples::auth_service::directory::Tables;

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

async fn with_events(pool: PgPool, own_channel: impl Channel, session: SessionId, account: AccountId) -> Anything<()> {
    let post = Postrider::from_env()?.directory(Tables).channel(own_channel).start().await?;

    let mut transaction = pool.begin().await?;
    let event = SessionRevoked { session, account, by: RevokedBy::SignOut };
    let recorded = post.recorder().record(&mut transaction, &event).await?;
    transaction.commit().await?;
    recorded.committed(); // wakes the actors; without it they find the deliveries within a second
    Ok(())
}

use postrider::actors::Status;
use postrider::telemetry::observers::{Observer, Transition};

struct ReportFailures;

#[async_trait::async_trait]
impl Observer for ReportFailures {
    fn name(&self) -> &'static str {
        "report_failures"
    }

    async fn settled(&self, transition: &Transition) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
        if transition.status == Status::Failed {
            tracing::error!(id = %transition.delivery, reason = ?transition.reason, "a delivery has failed");
        }
        Ok(())
    }
}

async fn with_an_observer() -> Anything<Postrider> {
    let post = Postrider::from_env()?.observer(ReportFailures).start().await?;
    Ok(post)
}
