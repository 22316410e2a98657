//! Connects to the database and does a command's work there, both within a bounded time.

use std::error::Error;
use std::ops::{Deref, DerefMut};
use std::time::Duration;

pub(super) use postrider::internal::database::{
    BULK_TIMEOUT, BULK_TIMEOUT_HINT, COMMAND_TIMEOUT, ConnectAttempts, ResponseTimeoutError, connect,
};
use postrider::internal::database::{
    DEFAULT_IDLE_IN_TRANSACTION_TIMEOUT, Limits, check_schema, connect_with_timeouts, missing_identity_schema_failure,
    schema_failure,
};
use postrider::internal::{LONGEST_SILENCE, was_cut_off};
use postrider::queue::has_identity_schema;
use sqlx::{Connection, PgConnection};

use super::arguments::GlobalArguments;
use super::database::CommandDatabase;
use super::failure::{Failure, exit_code_for};
use super::stderr::print_stderr;

/// How often a transaction is repeated after the server has ended its session.
const MAX_TRANSACTION_RETRIES: u32 = 4;

/// The advice after a timeout. It names no cause, because a lock, a slow link and a busy server all look the same.
pub(super) const TIMEOUT_HINT: &str = "a change that was committed stays, so check for it before you run the command \
                                       again; `postrider doctor` checks the database";
/// Like [`TIMEOUT_HINT`], for a command that only reads.
pub(super) const READ_TIMEOUT_HINT: &str =
    "nothing was changed; run the command again, or check the database with `postrider doctor`";

/// A command's connection, which it can replace.
pub(super) struct ReconnectingSession<'a> {
    connection: PgConnection,
    database: &'a CommandDatabase,
    timeouts: Limits,
}

impl ReconnectingSession<'_> {
    /// Runs `action`, and repeats it on a new connection if the server rolled it back because this process or its
    /// network stalled. So `action` must be one transaction, or safe to repeat.
    pub(super) async fn run_with_retry<T, E: Error + 'static>(
        &mut self,
        mut action: impl AsyncFnMut(&mut PgConnection) -> Result<T, E>,
    ) -> Result<T, E> {
        let mut retries = 0;
        loop {
            let error = match action(&mut self.connection).await {
                Err(error) if is_session_terminated(&error) => error,
                result => return result,
            };
            if retries == MAX_TRANSACTION_RETRIES {
                print_stderr(format!(
                    "the database ends a transaction that stalls for {:?}, because logins may wait for it; run the \
                     command on a machine that is less busy or nearer to the database",
                    self.timeouts.idle_in_transaction
                ));
                return Err(error);
            }

            // A second stall means a slow link and not a lost one. With the same limit, the command would never finish.
            if retries > 0 {
                self.timeouts.idle_in_transaction =
                    (self.timeouts.idle_in_transaction * 2).min(DEFAULT_IDLE_IN_TRANSACTION_TIMEOUT);
            }

            let Ok(new_connection) = connect_with_timeouts(self.database, ConnectAttempts::Once, self.timeouts).await
            else {
                return Err(error);
            };
            print_stderr("the database ended the session and rolled back its last transaction; repeating that");
            self.connection = new_connection;
            retries += 1;
        }
    }
}

fn is_session_terminated(error: &(dyn Error + 'static)) -> bool {
    error.downcast_ref::<sqlx::Error>().is_some_and(was_cut_off) || error.source().is_some_and(is_session_terminated)
}

impl Deref for ReconnectingSession<'_> {
    type Target = PgConnection;

    fn deref(&self) -> &PgConnection {
        &self.connection
    }
}

impl DerefMut for ReconnectingSession<'_> {
    fn deref_mut(&mut self) -> &mut PgConnection {
        &mut self.connection
    }
}

/// Connects to the existing database, checks its schema and does `work`, within `COMMAND_TIMEOUT`. If the time runs
/// out, the failure gives `hint` as the next step.
pub(super) async fn with_connection<T>(
    global: &GlobalArguments,
    hint: &str,
    work: impl AsyncFnOnce(&mut PgConnection) -> Result<T, Failure>,
) -> Result<T, Failure> {
    with_connection_within(COMMAND_TIMEOUT, global, hint, work).await
}

/// Like [`with_connection`], but with the time limit `timeout`.
pub(super) async fn with_connection_within<T>(
    timeout: Duration,
    global: &GlobalArguments,
    hint: &str,
    work: impl AsyncFnOnce(&mut PgConnection) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let timeouts = Limits { command: timeout, idle_in_transaction: DEFAULT_IDLE_IN_TRANSACTION_TIMEOUT };
    with_session(timeouts, global, hint, async move |session| work(&mut session.connection).await).await
}

/// Like [`with_connection_within`], for work that locks deliveries or receivers, which a login may need. The server
/// ends its transactions after [`LONGEST_SILENCE`], so each belongs in [`ReconnectingSession::run_with_retry`].
pub(super) async fn with_locking_session<T>(
    timeout: Duration,
    global: &GlobalArguments,
    hint: &str,
    work: impl AsyncFnOnce(&mut ReconnectingSession<'_>) -> Result<T, Failure>,
) -> Result<T, Failure> {
    with_session(Limits { command: timeout, idle_in_transaction: LONGEST_SILENCE }, global, hint, work).await
}

/// Connects, does `work` within the time limit, and closes everything. `hint` is the advice after a timeout.
async fn with_session<T>(
    timeouts: Limits,
    global: &GlobalArguments,
    hint: &str,
    work: impl AsyncFnOnce(&mut ReconnectingSession<'_>) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let database = CommandDatabase::open(global).await?;
    let result = match connect_with_timeouts(&database, ConnectAttempts::Once, timeouts).await {
        Ok(connection) => {
            let mut session = ReconnectingSession { connection, database: &database, timeouts };
            let checked_work = work_with_schema_checks(&database, &mut session, work);

            let timeout_failure = || database.timeout_failure(timeouts.command).advise(hint);
            let result =
                tokio::time::timeout(timeouts.command, checked_work).await.unwrap_or_else(|_| Err(timeout_failure()));
            // The work is done, so an error while closing does not matter.
            let _ = tokio::time::timeout(Duration::from_secs(1), session.connection.close()).await;
            result
        }
        Err(failure) => Err(failure),
    };
    database.close().await?;
    result
}

/// Checks the schema before `work`. If `work` fails for lack of the identity schema, the failure says so.
async fn work_with_schema_checks<T>(
    database: &CommandDatabase,
    session: &mut ReconnectingSession<'_>,
    work: impl AsyncFnOnce(&mut ReconnectingSession<'_>) -> Result<T, Failure>,
) -> Result<T, Failure> {
    check_schema(&mut session.connection).await.map_err(|error| schema_failure(database, &error))?;

    let result = work(&mut *session).await;
    if let Err(failure) = &result
        && mentions_identity_schema(failure)
        && matches!(has_identity_schema(&mut session.connection).await, Ok(false))
    {
        return Err(missing_identity_schema_failure(database, "this command"));
    }
    result
}

/// Whether the database's error names a table or function of the identity schema. Names are the same in every language
/// of the server. A refusal says only that a schema is missing, and that of the queue was checked before.
fn mentions_identity_schema(failure: &Failure) -> bool {
    let (message, _) = failure.told();
    ["postrider_identity", "postrider.log_out", "postrider.send_email", "postrider.tell_streams", "schema is missing"]
        .iter()
        .any(|name| message.contains(name))
}

/// For `map_err`. `doing` names the step that failed, as in "**listing deliveries** failed".
pub(super) fn query_failure(doing: &'static str) -> impl Fn(sqlx::Error) -> Failure {
    move |error| Failure::new(exit_code_for(&error), format!("{doing} failed")).because(&error)
}
