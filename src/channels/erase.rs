//! Erases a person for an operator. `postrider.erase` does the work.

use serde::Serialize;
use serde_json::json;
use sqlx::{Connection, PgConnection};

use crate::queue::{Operator, note_event};

/// The arguments of `postrider.erase`.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Person {
    /// The host's id of her account.
    pub account: Option<String>,
    /// Her address.
    pub address: Option<String>,
    /// The host's own channels whose subjects are accounts.
    pub channels: Vec<String>,
}

/// The result of `postrider.erase`.
#[derive(Debug, Clone, Copy, Serialize, sqlx::FromRow)]
#[non_exhaustive]
pub struct Erasure {
    /// How many deliveries are gone.
    pub erased: i64,
    /// How many deliveries must still be sent, and how many rows were in use.
    pub remaining: i64,
}

impl Person {
    /// Erases her, and records the act without her name.
    ///
    /// # Errors
    /// The function refused an argument, one of her rows is in use, or the database failed. Nothing was erased.
    pub async fn erase(&self, connection: &mut PgConnection, by: &Operator) -> Result<Erasure, sqlx::Error> {
        let mut transaction = connection.begin().await?;
        let erasure = self.call(&mut transaction).await?;
        let act = json!({ "count": erasure.erased, "remaining": erasure.remaining, "by": by.name() });
        note_event(&mut transaction, "person_erased", &act).await?;
        transaction.commit().await?;
        Ok(erasure)
    }

    /// Returns the result that [`erase`](Self::erase) would have now, and changes nothing.
    ///
    /// # Errors
    /// Those of [`erase`](Self::erase).
    pub async fn preview(&self, connection: &mut PgConnection) -> Result<Erasure, sqlx::Error> {
        let mut transaction = connection.begin().await?;
        let erasure = self.call(&mut transaction).await?;
        transaction.rollback().await?;
        Ok(erasure)
    }

    async fn call(&self, transaction: &mut PgConnection) -> Result<Erasure, sqlx::Error> {
        // The call locks her account and her ordering keys first. A login that needs those must not wait for a third session.
        sqlx::query("set local lock_timeout = '250ms'").execute(&mut *transaction).await?;
        let call = "select e.erased, e.remaining from postrider.erase(account => $1, address => $2, channels => $3) e";
        sqlx::query_as(call).bind(&self.account).bind(&self.address).bind(&self.channels).fetch_one(transaction).await
    }
}
