//! Diesel on libpq. Each sign-up has a thread outside the runtime.

use std::sync::{Arc, Mutex};

use diesel::connection::{AnsiTransactionManager, TransactionManager};
use diesel::prelude::*;
use diesel::sql_types::Text;

use super::{Answers, Driver, SignUp};
use crate::Any;

include!(concat!(env!("OUT_DIR"), "/Diesel.rs"));

pub struct Connections(Arc<[Mutex<PgConnection>; 2]>);

impl Driver for Connections {
    const NAME: &str = "Diesel";

    async fn connect(url: &str) -> Any<Self> {
        Ok(Self(Arc::new([PgConnection::establish(url)?, PgConnection::establish(url)?].map(Mutex::new))))
    }

    async fn sign_up(&self, sign_up: SignUp) -> Any<Answers> {
        let (connections, (answer, answered)) = (self.0.clone(), tokio::sync::oneshot::channel());
        std::thread::spawn(move || {
            let mut connection = connections[sign_up.user % 2].lock().unwrap();
            answer.send(in_transaction(&mut connection, &sign_up))
        });
        answered.await?
    }
}

fn in_transaction(tx: &mut PgConnection, sign_up: &SignUp) -> Any<Answers> {
    AnsiTransactionManager::begin_transaction(&mut *tx)?;
    diesel::sql_query(sign_up.insert()).execute(&mut *tx)?;
    let answers = sign_up.statements()?.into_iter().map(|statement| send(tx, statement)).collect();
    if sign_up.commits {
        AnsiTransactionManager::commit_transaction(tx)?;
    } else {
        AnsiTransactionManager::rollback_transaction(tx)?;
    }
    Ok(answers)
}
