//! Connects to the database and does a command's work there, both within a bounded time.

use std::error::Error;
use std::ops::{Deref, DerefMut};
use std::time::Duration;

use postrider::queue::pooler::{PoolerError, SessionError};
use postrider::queue::{
    LONGEST_SILENCE, MissingRights, SchemaError, connect_command, has_identity_schema, was_cut_off,
};
use sqlx::postgres::PgConnectOptions;
use sqlx::{ConnectOptions, Connection, PgConnection};
use tokio::time::{Instant, sleep_until, timeout_at};

use super::arguments::Global;
use super::database::{Database, check_schema};
use super::failure::{Exit, Failure, exit_of};
use super::tell::tell;

const BETWEEN_ATTEMPTS: Duration = Duration::from_millis(200);
/// The longest pause in a transaction that reads, or locks ordering keys. The actors have the same by default.
const ORDINARY_SILENCE: Duration = Duration::from_secs(5);
/// The server ends a statement this long after the command has given up, so that the command gives its own reason.
const GRACE: Duration = Duration::from_secs(1);
/// How often a transaction is repeated after the server has ended its session.
const REPEATS: u32 = 4;

/// The server's limits for a session.
#[derive(Debug, Clone, Copy)]
struct Limits {
    /// For the whole command, and so for each statement.
    work: Duration,
    /// For the pause between two statements of a transaction.
    silence: Duration,
}

/// A command's connection, which it can replace.
pub(super) struct Session<'a> {
    connection: PgConnection,
    database: &'a Database,
    global: &'a Global,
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
                    self.limits.silence
                ));
                return Err(error);
            }
            let Ok(next) = open(self.database, self.global, Patience::Once, self.limits).await else {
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

/// Whether to try again if the database cannot be reached at once.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Patience {
    /// Try once. A private PostgreSQL is tried again, because another process may just be starting it.
    Once,
    /// Try again until the timeout, because the server may just be starting.
    UntilTimeout,
}

/// Connects within `--database-timeout`, which covers all attempts. Refuses a pooler that does not keep sessions.
pub(super) async fn connect(database: &Database, global: &Global, patience: Patience) -> Result<PgConnection, Failure> {
    open(database, global, patience, Limits { work: ANSWER_TIMEOUT, silence: ORDINARY_SILENCE }).await
}

async fn open(
    database: &Database,
    global: &Global,
    patience: Patience,
    limits: Limits,
) -> Result<PgConnection, Failure> {
    let deadline = Instant::now() + global.database_timeout;
    // Do not log slow statements: users see that a command is slow, and its SQL does not help them.
    let options = || database.primary.options().disable_statement_logging();
    let again = patience == Patience::UntilTimeout || database.is_private();
    attempt_until(options, limits, deadline, again).await.map_err(|error| {
        if let Some(SessionError::Pooler(error)) = &error {
            return pooler_failure(database, error);
        }
        let failure = Failure::new(Exit::Unreachable, format!("cannot connect to the {}", database.shown()));
        let failure = match &error {
            Some(SessionError::Unreachable(source)) => failure.because(source),
            Some(error) => failure.because(error),
            None => failure.because(&NoAnswer(global.database_timeout)),
        };
        failure.advise(
            "check --database-url (DATABASE_URL), and that the server runs and accepts connections from this machine",
        )
    })
}

/// The failure for a pooler that does not keep sessions. `error` says which setting to change.
pub(super) fn pooler_failure(database: &Database, error: &PoolerError) -> Failure {
    Failure::new(Exit::Usage, format!("--database-url (DATABASE_URL): the {} cannot be used", database.shown()))
        .because(error)
}

/// There was no answer in time.
#[derive(Debug, thiserror::Error)]
#[error("no answer within {0:?}")]
pub(super) struct NoAnswer(pub(super) Duration);

/// The limit for all statements of one command together.
pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);

/// Connects to the existing database, checks its schema and does `work`, within `ANSWER_TIMEOUT`. If the database does
/// not answer, the failure gives `hint` as the next step.
pub(super) async fn ask<T>(
    global: &Global,
    hint: &str,
    work: impl AsyncFnOnce(&mut PgConnection) -> Result<T, Failure>,
) -> Result<T, Failure> {
    ask_for(ANSWER_TIMEOUT, global, hint, work).await
}

/// Like [`ask`], but with the time limit `patience`.
pub(super) async fn ask_for<T>(
    patience: Duration,
    global: &Global,
    hint: &str,
    work: impl AsyncFnOnce(&mut PgConnection) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let limits = Limits { work: patience, silence: ORDINARY_SILENCE };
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
    in_session(Limits { work: patience, silence: LONGEST_SILENCE }, global, hint, work).await
}

async fn in_session<T>(
    limits: Limits,
    global: &Global,
    hint: &str,
    work: impl AsyncFnOnce(&mut Session<'_>) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let database = Database::existing(global).await?;
    let done = match open(&database, global, Patience::Once, limits).await {
        Ok(connection) => {
            let mut session = Session { connection, database: &database, global, limits };
            let work = async {
                let fits = check_schema(&mut session.connection).await;
                fits.map_err(|error| schema_failure(&database, &error))?;
                match work(&mut session).await {
                    Err(failure)
                        if needs_identity(&failure)
                            && matches!(has_identity_schema(&mut session.connection).await, Ok(false)) =>
                    {
                        Err(no_identity_schema(&database, "this command"))
                    }
                    done => done,
                }
            };
            let no_answer = || {
                Failure::new(Exit::Unreachable, format!("the {} did not answer", database.shown()))
                    .because(&NoAnswer(limits.work))
                    .advise(hint)
            };
            let done = tokio::time::timeout(limits.work, work).await.unwrap_or_else(|_| Err(no_answer()));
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

/// The failure for a database that was migrated without the identity schema, which `what` needs.
pub(super) fn no_identity_schema(database: &Database, what: &str) -> Failure {
    Failure::new(Exit::Usage, format!("{what} needs the identity schema, and the {} has none", database.shown()))
        .advise("add it: run `postrider migrate` without --without-identity (POSTRIDER_WITHOUT_IDENTITY)")
}

/// For `map_err`. `doing` names the step that failed, as in "**listing deliveries** failed".
pub(super) fn failed(doing: &'static str) -> impl Fn(sqlx::Error) -> Failure {
    move |error| Failure::new(exit_of(&error), format!("{doing} failed")).because(&error)
}

/// Connects, and tries again until `deadline` if `again` is true and the server is unreachable. Returns the last error,
/// or `None` if there was no answer at all.
async fn attempt_until(
    options: impl Fn() -> PgConnectOptions,
    limits: Limits,
    deadline: Instant,
    again: bool,
) -> Result<PgConnection, Option<SessionError>> {
    let mut last = None;
    loop {
        match timeout_at(deadline, connect_command(&options(), limits.work + GRACE, limits.silence)).await {
            Err(_) => return Err(last),
            Ok(Ok(connection)) => return Ok(connection),
            Ok(Err(error)) => {
                let next = Instant::now() + BETWEEN_ATTEMPTS;
                if !again || exit_of_session(&error) != Exit::Unreachable || next > deadline {
                    return Err(Some(error));
                }
                last = Some(error);
                sleep_until(next).await;
            }
        }
    }
}

fn exit_of_session(error: &SessionError) -> Exit {
    match error {
        SessionError::Pooler(_) => Exit::Usage,
        SessionError::NoSecondConnection(_) => Exit::Unreachable,
        SessionError::Unreachable(error) => exit_of(error),
    }
}

/// The failure for a schema that does not fit this release or could not be checked.
pub(super) fn schema_failure(database: &Database, error: &SchemaError) -> Failure {
    match error {
        SchemaError::Database(source) => match MissingRights::of(source) {
            Some(missing) => {
                Failure::new(Exit::Usage, format!("the {} cannot be used: {}", database.shown(), missing.problem))
                    .advise(missing.fix.as_str())
            }
            None => Failure::new(exit_of(source), format!("cannot check the {}", database.shown())).because(source),
        },
        SchemaError::ServerTooOld { .. } | SchemaError::Newer { .. } => {
            Failure::new(Exit::Usage, format!("the {} does not fit this release of postrider", database.shown()))
                .because(error)
        }
        SchemaError::Older { .. } => {
            Failure::new(Exit::Usage, format!("the {} does not fit this release of postrider", database.shown()))
                .because(error)
                .advise("run `postrider migrate`, or start `postrider serve` with --migrate")
        }
    }
}
