//! Connects to the database and does a command's work there, both within a bounded time.

use std::error::Error;
use std::ops::{Deref, DerefMut};
use std::time::Duration;

pub(super) use postrider::internal::database::{COMMAND_TIMEOUT, ConnectAttempts, ResponseTimeoutError, connect};
use postrider::internal::database::{
    DEFAULT_IDLE_IN_TRANSACTION_TIMEOUT, Limits, check_schema, connect_with_timeouts, missing_identity_schema_failure,
    schema_failure,
};
use postrider::queue::{LONGEST_SILENCE, has_identity_schema, was_cut_off};
use sqlx::{Connection, PgConnection};

use super::arguments::Global;
use super::database::Database;
use super::failure::{Failure, exit_code_for};
use super::tell::tell;

/// How often a transaction is repeated after the server has ended its session.
const REPEATS: u32 = 4;

/// The time limit of a command that changes many rows, or waits for a confirmation.
pub(super) const BULK_TIMEOUT: Duration = Duration::from_secs(3600);

/// A command's connection, which it can replace.
pub(super) struct Session<'a> {
    connection: PgConnection,
    database: &'a Database,
    limits: Limits,
}

impl Session<'_> {
    /// Does `act`, and repeats it on a new connection if the server rolled it back because this process or its network
    /// stalled. So `act` must be one transaction, or safe to repeat.
    pub(super) async fn transact<T, E: Error + 'static>(
        &mut self,
        mut act: impl AsyncFnMut(&mut PgConnection) -> Result<T, E>,
    ) -> Result<T, E> {
        let mut repeats = 0;
        loop {
            let error = match act(&mut self.connection).await {
                Err(error) if is_cut_off(&error) => error,
                done => return done,
            };
            if repeats == REPEATS {
                tell(format!(
                    "the database ends a transaction that stalls for {:?}, because logins may wait for it; run the \
                     command on a machine that is less busy or nearer to the database",
                    self.limits.idle_in_transaction
                ));
                return Err(error);
            }
            // A second stall means a slow link and not a lost one. With the same limit, the command would never finish.
            if repeats > 0 {
                self.limits.idle_in_transaction =
                    (self.limits.idle_in_transaction * 2).min(DEFAULT_IDLE_IN_TRANSACTION_TIMEOUT);
            }
            let Ok(next) = connect_with_timeouts(self.database, ConnectAttempts::Once, self.limits).await else {
                return Err(error);
            };
            tell("the database ended the session and rolled back its last transaction; repeating that");
            self.connection = next;
            repeats += 1;
        }
    }
}

fn is_cut_off(error: &(dyn Error + 'static)) -> bool {
    error.downcast_ref::<sqlx::Error>().is_some_and(was_cut_off) || error.source().is_some_and(is_cut_off)
}

impl Deref for Session<'_> {
    type Target = PgConnection;

    fn deref(&self) -> &PgConnection {
        &self.connection
    }
}

impl DerefMut for Session<'_> {
    fn deref_mut(&mut self) -> &mut PgConnection {
        &mut self.connection
    }
}

/// Connects to the existing database, checks its schema and does `work`, within `COMMAND_TIMEOUT`. If the time runs
/// out, the failure gives `hint` as the next step.
pub(super) async fn ask<T>(
    global: &Global,
    hint: &str,
    work: impl AsyncFnOnce(&mut PgConnection) -> Result<T, Failure>,
) -> Result<T, Failure> {
    ask_for(COMMAND_TIMEOUT, global, hint, work).await
}

/// Like [`ask`], but with the time limit `patience`.
pub(super) async fn ask_for<T>(
    patience: Duration,
    global: &Global,
    hint: &str,
    work: impl AsyncFnOnce(&mut PgConnection) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let limits = Limits { command: patience, idle_in_transaction: DEFAULT_IDLE_IN_TRANSACTION_TIMEOUT };
    in_session(limits, global, hint, async move |session| work(&mut session.connection).await).await
}

/// Like [`ask_for`], for work that locks deliveries or receivers, which a login may need. The server ends its transactions
/// after [`LONGEST_SILENCE`], so each belongs in [`Session::transact`].
pub(super) async fn change_for<T>(
    patience: Duration,
    global: &Global,
    hint: &str,
    work: impl AsyncFnOnce(&mut Session<'_>) -> Result<T, Failure>,
) -> Result<T, Failure> {
    in_session(Limits { command: patience, idle_in_transaction: LONGEST_SILENCE }, global, hint, work).await
}

async fn in_session<T>(
    limits: Limits,
    global: &Global,
    hint: &str,
    work: impl AsyncFnOnce(&mut Session<'_>) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let database = Database::existing(global).await?;
    let done = match connect_with_timeouts(&database, ConnectAttempts::Once, limits).await {
        Ok(connection) => {
            let mut session = Session { connection, database: &database, limits };
            let work = async {
                let fits = check_schema(&mut session.connection).await;
                fits.map_err(|error| schema_failure(&database, &error))?;
                match work(&mut session).await {
                    Err(failure)
                        if needs_identity(&failure)
                            && matches!(has_identity_schema(&mut session.connection).await, Ok(false)) =>
                    {
                        Err(missing_identity_schema_failure(&database, "this command"))
                    }
                    done => done,
                }
            };
            let unfinished = || database.timeout_failure(limits.command).advise(hint);
            let done = tokio::time::timeout(limits.command, work).await.unwrap_or_else(|_| Err(unfinished()));
            // The work is done, so an error while closing does not matter.
            let _ = tokio::time::timeout(Duration::from_secs(1), session.connection.close()).await;
            done
        }
        Err(failure) => Err(failure),
    };
    database.close().await?;
    done
}

/// Whether the database's error names a table or function of the identity schema. Names are the same in every language of
/// the server.
fn needs_identity(failure: &Failure) -> bool {
    let (told, _) = failure.told();
    ["postrider_identity", "postrider.log_out", "postrider.send_email", "postrider.tell_streams"]
        .iter()
        .any(|name| told.contains(name))
}

/// For `map_err`. `doing` names the step that failed, as in "**listing deliveries** failed".
pub(super) fn failed(doing: &'static str) -> impl Fn(sqlx::Error) -> Failure {
    move |error| Failure::new(exit_code_for(&error), format!("{doing} failed")).because(&error)
}
