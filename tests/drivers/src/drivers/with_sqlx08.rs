//! sqlx 0.8 with its own pool.

use sqlx08 as sqlx;

use super::{Answers, Driver, SignUp};
use crate::Any;

include!(concat!(env!("OUT_DIR"), "/sqlx-0.8.rs"));

pub struct Connections(sqlx::PgPool);

impl Driver for Connections {
    const NAME: &str = "sqlx 0.8";

    async fn connect(url: &str) -> Any<Self> {
        Ok(Self(sqlx::postgres::PgPoolOptions::new().max_connections(2).connect(url).await?))
    }

    async fn sign_up(&self, sign_up: SignUp) -> Any<Answers> {
        let mut tx = self.0.begin().await?;
        sqlx::query(&sign_up.insert()).execute(&mut *tx).await?;
        let mut answers = Vec::new();
        for statement in sign_up.statements()? {
            answers.push(send(&mut tx, statement).await);
        }
        if sign_up.commits {
            tx.commit().await?;
        } else {
            tx.rollback().await?;
        }
        Ok(answers)
    }
}
