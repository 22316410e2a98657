//! Checks that a database connection has a session of its own, before anything else uses the connection.
//!
//! A host needs this module only behind a pooler such as PgBouncer: [`record_through_transaction_pool`] to record, and
//! [`connect_to_session`] to migrate by hand.
//!
//! PostgreSQL gives each connection one backend for its whole life, and a pooler in session mode does the same. A
//! pooler in transaction mode lends a backend for each transaction. Everything that belongs to a session then fails
//! silently; for example, a named prepared statement returns another statement's rows. Only a pooler's administrator
//! can ask for its mode, so this module observes how the pooler behaves. It sends only simple queries, which are
//! correct through any pooler.
//!
//! The check uses two connections. The first one marks its backend.
//! - A pool with one backend, or one that lends the last returned backend first, lends the marked backend to the second
//!   connection while it is idle. The second connection then sees the mark.
//! - A pool that lends its backends in turn gives the first connection another backend. Regular queries of other
//!   clients could hide this, so the check queries its two connections in a changing pattern.
//! - A pool under load also gives the first connection another backend, especially while the second connection holds a
//!   backend in a transaction.
//!
//! The whole check takes over 60 round trips. A pooler opens its backends with start-up parameters of its own, so a
//! backend that has those of the first connection gets one short round. That round still finds a single pooler that
//! passes the parameters on.
//!
//! Response times do not count, so load never makes a session look shared.

mod error;
pub(crate) mod statement;

use std::time::Duration;

use log::LevelFilter;
use sqlx::postgres::{PgConnectOptions, PgRow};
use sqlx::{AssertSqlSafe, ConnectOptions, Connection, PgConnection, Row};
use tokio::time::timeout;
use uuid::Uuid;

pub use self::error::{PoolerError, SessionError};
pub use self::statement::record_through_transaction_pool;

/// How thoroughly a session is checked.
struct CheckSchedule {
    /// Each round opens a new second connection, because several poolers may share an address and only one of them
    /// serves the first connection.
    rounds: usize,
    /// How often the first connection is queried after each query of the second. No other client's rhythm matches this.
    pattern: &'static [usize],
}

const POOLED_CHECK_SCHEDULE: CheckSchedule = CheckSchedule { rounds: 4, pattern: &[1, 2, 1, 2] };
const DIRECT_CHECK_SCHEDULE: CheckSchedule = CheckSchedule { rounds: 1, pattern: &[] };

/// sqlx's default.
const STATEMENT_CACHE_CAPACITY: usize = 100;
/// The time limit for the first connection. An address that drops packets never answers, and a suspended database takes
/// a while to start.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

const SESSION_IDENTITY_SQL: &str = "select pg_catalog.pg_backend_pid()::text, \
                    coalesce(pg_catalog.current_setting('postrider.session', true), '')";

/// Whether the backend was started with the parameters that sqlx sends. The search path is not safe yet, and the role
/// may have no privilege on the view `pg_settings`.
const IS_DIRECT_SQL: &str = "select pg_catalog.bool_and(s.source operator(pg_catalog.=) 'client')
       from pg_catalog.pg_show_all_settings() s
      where s.name operator(pg_catalog.=) any ('{application_name,DateStyle,TimeZone}')";

/// Makes a session writable, even if the role or the database is read-only by default. Postrider runs this in every
/// session of its own.
pub(crate) const ALLOW_WRITES_SQL: &str = "set default_transaction_read_only = off";

/// Puts `pg_catalog` first in the search path, so that a session calls only PostgreSQL's own functions. If the path
/// names `pg_catalog` after another schema, functions of that schema would take precedence. The rest of `path` stays,
/// because the host's `Directory` may use table names without a schema.
pub(crate) async fn put_pg_catalog_first(connection: &mut PgConnection, path: &str) -> Result<(), sqlx::Error> {
    if path.contains("pg_catalog") {
        let set = format!("set search_path = pg_catalog, {path}");
        sqlx::raw_sql(AssertSqlSafe(set)).execute(connection).await?;
    }
    Ok(())
}

/// Connects with `options` and checks that the connection has a lasting session of its own. Hosts that call
/// [`migrate`](crate::migrate()) pass it such a connection. The check opens a second connection for a moment.
///
/// # Errors
/// A pooler in transaction or statement mode is in between, or the database cannot be reached or does not answer within
/// 30 s.
pub async fn connect_to_session(options: &PgConnectOptions) -> Result<PgConnection, SessionError> {
    let mut session = DedicatedSession::connect(options).await?;
    with_response_timeout(set_up_session(&mut session.connection)).await?;
    Ok(session.connection)
}

/// Opens a connection whose session is not checked yet. Pass it to [`DedicatedSession::check`].
pub(crate) async fn connect_unchecked(options: &PgConnectOptions) -> Result<PgConnection, SessionError> {
    let options = with_startup_options(options.clone());
    let connecting = timeout(CONNECT_TIMEOUT, options.connect()).await;
    Ok(connecting.map_err(|_| timeout_error(CONNECT_TIMEOUT))??)
}

/// Gives a few short statements a deadline.
pub(super) async fn with_response_timeout<T>(
    request: impl Future<Output = Result<T, sqlx::Error>>,
) -> Result<T, SessionError> {
    Ok(timeout(RESPONSE_TIMEOUT, request).await.map_err(|_| timeout_error(RESPONSE_TIMEOUT))??)
}

async fn set_up_session(connection: &mut PgConnection) -> Result<(), sqlx::Error> {
    let set = format!("{ALLOW_WRITES_SQL}; show search_path");
    let path: String = sqlx::raw_sql(AssertSqlSafe(set)).fetch_one(&mut *connection).await?.try_get(0)?;
    put_pg_catalog_first(connection, &path).await
}

/// A connection whose session was found to be its own.
pub(crate) struct DedicatedSession {
    pub(crate) connection: PgConnection,
    identity: SessionIdentity,
}

impl DedicatedSession {
    /// Connects and checks the session.
    pub(crate) async fn connect(options: &PgConnectOptions) -> Result<Self, SessionError> {
        let first = connect_unchecked(options).await?;
        Self::check(first, options).await
    }

    /// Checks the session of `first`, which was opened with `options`. Each response has its own deadline, so a distant
    /// server passes. Sets only the mark, because in a shared session every setting would also apply to other clients.
    pub(crate) async fn check(mut first: PgConnection, options: &PgConnectOptions) -> Result<Self, SessionError> {
        let options = with_startup_options(options.clone());
        let mark = Uuid::new_v4().simple().to_string();
        let marking = format!("set postrider.session = '{mark}'; {IS_DIRECT_SQL}; {SESSION_IDENTITY_SQL}");
        let rows = with_response_timeout(sqlx::raw_sql(AssertSqlSafe(marking)).fetch_all(&mut first)).await?;
        let identity = identity_from_rows(&rows)?;
        let is_direct: bool = rows.first().ok_or(sqlx::Error::RowNotFound)?.try_get(0)?;
        let schedule = if is_direct { DIRECT_CHECK_SCHEDULE } else { POOLED_CHECK_SCHEDULE };
        for _ in 0..schedule.rounds {
            check_same_session(&mut first, &identity).await?;
            let mut second = with_second_connection_timeout(options.connect()).await?;
            for &queries in schedule.pattern {
                check_distinct_session(&mut second, SESSION_IDENTITY_SQL.to_owned(), &identity).await?;
                for _ in 0..queries {
                    check_same_session(&mut first, &identity).await?;
                }
            }
            // Check again while the second connection holds its backend in a transaction.
            check_distinct_session(&mut second, format!("begin read only; {SESSION_IDENTITY_SQL}"), &identity).await?;
            let asked = check_same_session_under_contention(&mut first, &mut second, &identity).await;
            // The transaction only reads, so closing the connection is enough to end it.
            let _ = timeout(RESPONSE_TIMEOUT, second.close()).await;
            asked?;
        }
        Ok(Self { connection: first, identity })
    }

    /// Checks that settings made on the session have the given values.
    pub(crate) async fn check_settings_persist(&mut self, settings: &[(&str, &str)]) -> Result<(), SessionError> {
        for (name, value) in settings {
            let show = format!("select pg_catalog.current_setting('{name}') = '{value}'; {SESSION_IDENTITY_SQL}");
            let rows =
                with_response_timeout(sqlx::raw_sql(AssertSqlSafe(show)).fetch_all(&mut self.connection)).await?;
            check_identity(identity_from_rows(&rows)?, &self.identity)?;
            let is_kept: bool = rows.first().ok_or(sqlx::Error::RowNotFound)?.try_get(0)?;
            if !is_kept {
                return Err(PoolerError::Settings.into());
            }
        }
        Ok(())
    }
}

/// Leaves out `extra_float_digits`, which sqlx sets by default. Poolers refuse it, and PostgreSQL 12 and newer return
/// exact floats without it.
///
/// Statements are logged at TRACE, whatever a host's pool does with its own. Idle actors would write 2 GB of SQL a day.
/// Slow ones are no exception, because the actors name a slow call in one line.
///
/// The statement cache is on, whatever the URL or a host's pool says. Without it, PostgreSQL would parse each statement
/// again for each call.
pub(crate) fn with_startup_options(options: PgConnectOptions) -> PgConnectOptions {
    options
        .application_name("postrider")
        .extra_float_digits(None)
        .statement_cache_capacity(STATEMENT_CACHE_CAPACITY)
        .log_statements(LevelFilter::Trace)
        .log_slow_statements(LevelFilter::Trace, Duration::MAX)
}

/// The identity of a session, as its connection sees it.
#[derive(Debug, PartialEq, Eq)]
struct SessionIdentity {
    backend: String,
    mark: String,
}

/// Sends `query` as one simple query, which prepares nothing, and reads the session from the last row.
async fn query_identity(connection: &mut PgConnection, query: String) -> Result<SessionIdentity, sqlx::Error> {
    identity_from_rows(&sqlx::raw_sql(AssertSqlSafe(query)).fetch_all(connection).await?)
}

fn identity_from_rows(rows: &[PgRow]) -> Result<SessionIdentity, sqlx::Error> {
    let row = rows.last().ok_or(sqlx::Error::RowNotFound)?;
    Ok(SessionIdentity { backend: row.try_get(0)?, mark: row.try_get(1)? })
}

fn timeout_error(within: Duration) -> SessionError {
    let silence = format!("no answer within {within:?}");
    SessionError::Unreachable(std::io::Error::new(std::io::ErrorKind::TimedOut, silence).into())
}

async fn check_same_session(first: &mut PgConnection, identity: &SessionIdentity) -> Result<(), SessionError> {
    check_identity(with_response_timeout(query_identity(first, SESSION_IDENTITY_SQL.to_owned())).await?, identity)
}

fn check_identity(seen: SessionIdentity, identity: &SessionIdentity) -> Result<(), SessionError> {
    if seen == *identity { Ok(()) } else { Err(PoolerError::SharedSessions.into()) }
}

/// Checks that the second connection has another backend than the first.
async fn check_distinct_session(
    second: &mut PgConnection,
    query: String,
    identity: &SessionIdentity,
) -> Result<(), SessionError> {
    let seen = with_second_connection_timeout(query_identity(second, query)).await?;
    let shared = seen.backend == identity.backend || seen.mark == identity.mark;
    if shared { Err(PoolerError::SharedSessions.into()) } else { Ok(()) }
}

/// Like [`with_response_timeout`], but silence means that the server has no room for the second connection.
async fn with_second_connection_timeout<T>(
    request: impl Future<Output = Result<T, sqlx::Error>>,
) -> Result<T, SessionError> {
    Ok(timeout(RESPONSE_TIMEOUT, request).await.map_err(|_| SessionError::NoSecondConnection(RESPONSE_TIMEOUT))??)
}

/// Queries the first connection while the second one holds a backend. A pool with no other backend answers only after
/// the second connection ends its transaction, and then with that connection's backend.
async fn check_same_session_under_contention(
    first: &mut PgConnection,
    second: &mut PgConnection,
    identity: &SessionIdentity,
) -> Result<(), SessionError> {
    let mut asked = std::pin::pin!(query_identity(first, SESSION_IDENTITY_SQL.to_owned()));
    let seen = match timeout(RESPONSE_TIMEOUT, &mut asked).await {
        Ok(seen) => seen?,
        Err(_) => {
            let _ = timeout(RESPONSE_TIMEOUT, sqlx::raw_sql("rollback").execute(&mut *second)).await;
            with_response_timeout(asked).await?
        }
    };
    check_identity(seen, identity)
}
