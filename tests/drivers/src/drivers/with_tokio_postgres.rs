//! tokio-postgres, with two clients that sign-ups take in turn.

use tokio::sync::Mutex;
use tokio_postgres::{Client, NoTls};

use super::{Answers, Driver, SignUp};
use crate::Any;

include!(concat!(env!("OUT_DIR"), "/tokio-postgres.rs"));

pub struct Connections([Mutex<Client>; 2]);

impl Driver for Connections {
    const NAME: &str = "tokio-postgres";

    async fn connect(url: &str) -> Any<Self> {
        let open = async || {
            let (client, connection) = tokio_postgres::connect(url, NoTls).await?;
            tokio::spawn(connection);
            Any::Ok(Mutex::new(client))
        };
        Ok(Self([open().await?, open().await?]))
    }

    async fn sign_up(&self, sign_up: SignUp) -> Any<Answers> {
        let mut client = self.0[sign_up.user % 2].lock().await;
        let tx = client.transaction().await?;
        tx.batch_execute(&sign_up.insert()).await?;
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
