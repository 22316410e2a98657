//! sqlx 0.9, whose transaction `send` takes directly.

use postrider::SendError;

use super::{Answers, AnyMessage, Driver, SignUp};
use crate::Any;

pub struct Connections(sqlx::PgPool);

impl Driver for Connections {
    const NAME: &str = "sqlx 0.9";

    async fn connect(url: &str) -> Any<Self> {
        Ok(Self(sqlx::postgres::PgPoolOptions::new().max_connections(2).connect(url).await?))
    }

    async fn sign_up(&self, sign_up: SignUp) -> Any<Answers> {
        let mut tx = self.0.begin().await?;
        sqlx::query(sqlx::AssertSqlSafe(sign_up.insert())).execute(&mut *tx).await?;
        let mut answers = Answers::new();
        for message in sign_up.messages {
            let sent = match message {
                AnyMessage::Mail(mail) => sign_up.post.send(&mut tx, *mail).await,
                AnyMessage::Webhook(event) => sign_up.post.send(&mut tx, event).await,
                AnyMessage::Logout(logout) => sign_up.post.send(&mut tx, logout).await,
            };
            answers.push(match sent {
                Err(SendError::Refused(refusal)) => Err(refusal.into()),
                other => Ok(other?),
            });
        }
        if sign_up.commits {
            tx.commit().await?;
        } else {
            tx.rollback().await?;
        }
        Ok(answers)
    }
}
