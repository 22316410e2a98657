//! SeaORM with its own pool.

use sea_orm::{ConnectOptions, ConnectionTrait, Database, DatabaseConnection, DbBackend, TransactionTrait};

use super::{Answers, Driver, SignUp};
use crate::Any;

include!(concat!(env!("OUT_DIR"), "/SeaORM-1.rs"));

pub struct Connections(DatabaseConnection);

impl Driver for Connections {
    const NAME: &str = "SeaORM 1";

    async fn connect(url: &str) -> Any<Self> {
        let mut options = ConnectOptions::new(url);
        options.max_connections(2);
        Ok(Self(Database::connect(options).await?))
    }

    async fn sign_up(&self, sign_up: SignUp) -> Any<Answers> {
        let tx = self.0.begin().await?;
        tx.execute_unprepared(&sign_up.insert()).await?;
        let mut answers = Vec::new();
        for statement in sign_up.statements()? {
            answers.push(send(&tx, statement).await);
        }
        if sign_up.commits {
            tx.commit().await?;
        } else {
            tx.rollback().await?;
        }
        Ok(answers)
    }
}
