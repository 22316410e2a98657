//! A call of a recording function that any driver can run, and whose refusal does not abort the transaction.
//!
//! The call runs inside `postrider.try_call`. Text is the only type that all drivers pass alike, and PostgreSQL copies
//! the whole parameter array of `try_call` each time a statement refers to the array. So all arguments are passed as
//! one JSON object.
//!
//! `try_call` plans its statement at each call. So the common calls give it only a short call of
//! `postrider.call_with_json`, which keeps its plans.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};

use postrider_actors::DeliveryId;
use serde::{Deserialize, Serialize};
use sqlx::PgConnection;
use uuid::Uuid;

use super::refusal::{Refusal, SqlDiagnostics, explain_missing_schema};
use crate::model::boxed::BoxFuture;
use crate::queue::pooler::statement::query_scalar;

/// Far above the limits of the functions, which say the exact size. PostgreSQL ends a session that sends a gigabyte.
const MAX_PARAMETER_BYTES: usize = 64 << 20;
/// SQLSTATE `protocol_violation`.
const UNREADABLE_RESULT_SQLSTATE: &str = "08P01";

/// A message as SQL for any driver. Run [`sql`](Self::sql) with its one [`parameter`](Self::parameter) in your
/// transaction, and pass the result to [`read`](Self::read). `docs/rust-tasks.md` has the lines for each driver.
///
/// Only `read` reports a refusal, so a statement that is dropped unread logs a warning. `Debug` shows no content.
///
/// ```no_run
/// # async fn host(post: postrider::send::Outbox, mail: postrider::Mail<'_>, transaction: &mut sqlx::PgConnection) -> Result<(), Box<dyn std::error::Error>> {
/// let statement = post.statement(mail)?;
/// // Only this line depends on the driver.
/// let result: String = sqlx::query_scalar(statement.sql()).bind(statement.parameter()).fetch_one(transaction).await?;
/// let ids = statement.read(&result)?;
/// # Ok(()) }
/// ```
///
/// A statement needs no session, so it works behind a transaction pooler if your driver does. An e-mail near the size
/// limit takes many times its size in PostgreSQL's memory during the call. A direct call of `postrider.send_mail` with
/// binary parameters takes less.
#[must_use = "nothing is recorded until you run the statement in your transaction"]
pub struct Statement {
    sql: &'static str,
    parameter: String,
    awaits_reading: AtomicBool,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum TryCallResult {
    Value(Vec<Uuid>),
    Error(SqlDiagnostics),
}

impl Statement {
    /// `sql` must return the result of `try_call`, with a list of ids as its value.
    pub(crate) fn new(sql: &'static str, arguments: &impl Serialize) -> Result<Self, Refusal> {
        let parameter = serde_json::to_string(arguments)
            .map_err(|_| Refusal::new(Refusal::INVALID_SQLSTATE, "the message cannot be written as JSON"))?;
        if parameter.len() > MAX_PARAMETER_BYTES {
            let rule = format!("the message has {} bytes: send a link to the content", parameter.len());
            return Err(Refusal::new(Refusal::TOO_LARGE_SQLSTATE, &rule));
        }
        Ok(Self { sql, parameter, awaits_reading: AtomicBool::new(false) })
    }

    /// A query that takes `$1` of the type `text`, and returns one row with the column `result` of the type `text`. It
    /// has no part of the message, so a driver can log it and keep it prepared. The query can change in any release.
    pub fn sql(&self) -> &'static str {
        self.sql
    }

    /// The value of `$1`. Do not log it: it has the recipients, and all content that is not sealed.
    pub fn parameter(&self) -> &str {
        self.awaits_reading.store(true, Ordering::Relaxed);
        &self.parameter
    }

    /// Reads the column `result`, and returns the ids of the deliveries.
    ///
    /// # Errors
    /// The database refused the message. The code `08P01` means instead that you passed some other text.
    pub fn read(&self, result: &str) -> Result<Vec<DeliveryId>, Refusal> {
        self.awaits_reading.store(false, Ordering::Relaxed);
        match serde_json::from_str(result) {
            Ok(TryCallResult::Value(ids)) => Ok(ids.into_iter().map(DeliveryId::from_uuid).collect()),
            Ok(TryCallResult::Error(diagnostics)) => Err(Refusal(diagnostics.explain_missing_schema())),
            Err(_) => Err(Refusal::new(
                UNREADABLE_RESULT_SQLSTATE,
                "this text is not the statement's result, so the message may be recorded: pass the column `result` unchanged",
            )),
        }
    }

    pub(crate) fn run(
        self,
        connection: &mut PgConnection,
    ) -> BoxFuture<'_, Result<Result<Vec<DeliveryId>, Refusal>, sqlx::Error>> {
        Box::pin(async move {
            let query = query_scalar(self.sql).bind(self.parameter.as_str());
            let result: String = query.fetch_one(connection).await.map_err(explain_missing_schema)?;
            Ok(self.read(&result))
        })
    }
}

impl Drop for Statement {
    fn drop(&mut self) {
        if *self.awaits_reading.get_mut() {
            tracing::warn!(
                "a message may not be recorded: its statement failed, or its result was not passed to `Statement::read`"
            );
        }
    }
}

impl fmt::Debug for Statement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Statement").finish_non_exhaustive()
    }
}
