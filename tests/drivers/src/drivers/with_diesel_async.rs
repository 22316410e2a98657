//! diesel-async, with two connections that sign-ups take in turn.

use diesel::sql_types::Text;
use diesel_async::{AnsiTransactionManager, AsyncConnection, AsyncPgConnection, RunQueryDsl, TransactionManager};
use tokio::sync::Mutex;

use super::{Answers, Driver, SignUp};
use crate::Any;

include!(concat!(env!("OUT_DIR"), "/diesel-async.rs"));

pub struct Connections([Mutex<AsyncPgConnection>; 2]);

impl Driver for Connections {
    const NAME: &str = "diesel-async";

    async fn connect(url: &str) -> Any<Self> {
        Ok(Self([AsyncPgConnection::establish(url).await?, AsyncPgConnection::establish(url).await?].map(Mutex::new)))
    }

    async fn sign_up(&self, sign_up: SignUp) -> Any<Answers> {
        let tx = &mut *self.0[sign_up.user % 2].lock().await;
        AnsiTransactionManager::begin_transaction(&mut *tx).await?;
        diesel::sql_query(sign_up.insert()).execute(&mut *tx).await?;
        let mut answers = Vec::new();
        for statement in sign_up.statements()? {
            answers.push(send(tx, statement).await);
        }
        if sign_up.commits {
            AnsiTransactionManager::commit_transaction(tx).await?;
        } else {
            AnsiTransactionManager::rollback_transaction(tx).await?;
        }
        Ok(answers)
    }
}
