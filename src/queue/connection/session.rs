//! Sets up the sessions of the actors, of pages and of commands, and reads the database's clock.

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use chrono::{DateTime, Utc};
use sqlx::postgres::{PgConnectOptions, PgPoolOptions};
use sqlx::{AssertSqlSafe, PgConnection, PgPool, Row};

use crate::primary::{Primary, is_outside_a_transaction, responds_to_ping};
use crate::queue::connection::idle_transaction::LONGEST_SILENCE;
use crate::queue::connection::pool::IDLE_TIMEOUT;
use crate::queue::pooler;
use crate::queue::pooler::{
    ALLOW_WRITES_SQL, DedicatedSession, SessionError, put_pg_catalog_first, with_response_timeout,
};

/// These are checked after a session is set up. If a pooler lost them, it lost all settings.
const VERIFIED_SETTINGS: [(&str, &str); 2] = [("plan_cache_mode", "force_custom_plan"), ("enable_seqscan", "off")];

/// How long the server tries to send a response to a command, whose statements may take an hour.
const COMMAND_TCP_TIMEOUT: Duration = Duration::from_secs(5);

/// The server is in recovery: it answers queries, but takes no writes.
#[derive(Debug, thiserror::Error)]
#[error("the server is a replica, where transaction_read_only stays on (SQLSTATE 25006): connect to the primary")]
pub(super) struct ServerIsStandbyError;

/// Connection options for the pool of a [`PgQueue`](crate::queue::PgQueue). They have no start-up parameter that
/// poolers refuse or may be told to ignore. The settings of the sessions come with [`pool_options`].
pub fn connect_options(options: PgConnectOptions) -> PgConnectOptions {
    pooler::with_startup_options(options)
}

/// Options for the pool of a [`PgQueue`](crate::queue::PgQueue) whose calls are given up after `queue_timeout`. Every
/// session is set up when its connection is made. If a server takes no writes, the connection is closed at once and
/// tried again, so after a failover the pool finds the new primary as soon as the address leads to it.
///
/// The sessions have these settings:
///
/// - The server ends what no process waits for any more: a statement, a connection to a process that is gone, and a
///   transaction whose process was stopped in the middle of it. The locks of such a transaction would otherwise hold up
///   hosts.
/// - Isolation is READ COMMITTED, whatever the default of the role or database is.
/// - Statements are planned for the actual values, and by index. A queue's table grows from nothing to millions of
///   rows and back, and a plan that was made for one size must not serve another.
/// - JIT is off. It takes longer than any of these statements, and the server would choose it if an unwanted scan is
///   the only way.
/// - No commit waits for a standby: one connection confirms them for the whole process.
///
/// Do not replace `after_release`, which closes a connection that comes back inside a transaction.
pub fn pool_options(queue_timeout: Duration) -> PgPoolOptions {
    let settings = SessionSettings::new(queue_timeout);
    let options = PgPoolOptions::new()
        .after_release(|connection, _| Box::pin(async { Ok(is_outside_a_transaction(connection).await) }));
    options.acquire_timeout(queue_timeout).after_connect(move |connection, _| {
        let settings = settings.clone();
        Box::pin(async move { settings.apply(connection).await })
    })
}

/// Creates a pool of `size` connections that follows `primary`, with the sessions of [`pool_options`]. It connects at
/// its first use, and replaces connections that have gone silent.
pub fn pool(primary: &Primary, queue_timeout: Duration, size: u32) -> PgPool {
    primary
        .create_tracked_pool(failover_pool_options(primary, SessionSettings::new(queue_timeout), size), connect_options)
}

/// Like [`pool`], for the actors, the admin page and the API. Their transactions lock what logins need, so one may be
/// silent only for [`LONGEST_SILENCE`].
pub(crate) fn pool_with_short_idle_transactions(primary: &Primary, timeout: Duration, size: u32) -> PgPool {
    let settings = SessionSettings { idle_transaction_timeout: LONGEST_SILENCE, ..SessionSettings::new(timeout) };
    primary.create_tracked_pool(failover_pool_options(primary, settings, size), connect_options)
}

fn failover_pool_options(primary: &Primary, settings: SessionSettings, size: u32) -> PgPoolOptions {
    let server = primary.tracker().clone();
    // Each call that waits for a failover would log a warning about its slow connection.
    let options =
        PgPoolOptions::new().acquire_timeout(settings.statement_timeout).acquire_slow_threshold(Duration::MAX);
    options.max_connections(size).idle_timeout(IDLE_TIMEOUT).after_connect(move |connection, _| {
        let settings = settings.clone();
        let server = server.clone();
        Box::pin(async move {
            loop {
                server.reconnect_until_primary(connection, connect_options).await;
                let set_up = settings.apply(connection).await;
                // A server that shuts down meanwhile is part of an outage, and needs no error of its own in the log.
                if set_up.is_ok() || responds_to_ping(connection).await {
                    return set_up;
                }
            }
        })
    })
}

/// Opens a connection that is set up like those of the pool, and checks that its session lasts.
///
/// # Errors
/// See [`pooler::connect_to_session`]. Also fails if the settings do not last, or if the server takes no writes.
pub async fn connect(options: &PgConnectOptions, queue_timeout: Duration) -> Result<PgConnection, SessionError> {
    let mut session = DedicatedSession::connect(options).await?;
    with_response_timeout(SessionSettings::new(queue_timeout).apply(&mut session.connection)).await?;
    session.check_settings_persist(&VERIFIED_SETTINGS).await?;
    Ok(session.connection)
}

/// Checks and sets up the session of a command. The server ends a statement after `timeout`, and the session if a
/// transaction waits for its next statement for longer than `idle_transaction_timeout`. Outside a transaction, it waits
/// for as long as a prompt takes.
///
/// # Errors
/// See [`pooler::connect_to_session`].
#[cfg(feature = "embed")]
pub(crate) async fn set_up_command_session(
    unchecked: PgConnection,
    options: &PgConnectOptions,
    timeout: Duration,
    idle_transaction_timeout: Duration,
) -> Result<PgConnection, SessionError> {
    let mut connection = DedicatedSession::check(unchecked, options).await?.connection;
    let settings = SessionSettings { idle_transaction_timeout, is_command: true, ..SessionSettings::new(timeout) };
    with_response_timeout(settings.apply(&mut connection)).await?;
    Ok(connection)
}

/// Reads the database's clock, which decides about ages and about what is selected.
pub(crate) async fn database_now(connection: &mut PgConnection) -> Result<DateTime<Utc>, sqlx::Error> {
    sqlx::query_scalar("select pg_catalog.statement_timestamp()").fetch_one(connection).await
}

/// Settings that statements make. In the start-up message, poolers refuse or silently ignore them.
#[derive(Debug, Clone)]
struct SessionSettings {
    statement_timeout: Duration,
    /// The limit for the pause between two statements of a transaction.
    idle_transaction_timeout: Duration,
    /// A command may read whole tables, also on a standby, and its commits wait for standbys if the database says so.
    is_command: bool,
    /// A bit for each of [`SessionSettings::optional_sql`] that the server refused. New connections leave these out,
    /// because the server logs each refusal.
    refused: Arc<AtomicU8>,
}

impl SessionSettings {
    fn new(queue_timeout: Duration) -> Self {
        Self {
            statement_timeout: queue_timeout,
            idle_transaction_timeout: queue_timeout,
            is_command: false,
            refused: Arc::default(),
        }
    }

    async fn apply(&self, connection: &mut PgConnection) -> Result<(), sqlx::Error> {
        let mut required = self.required_sql();
        if connection.server_version_num().is_some_and(|version| version >= 170_000) {
            required.push_str("; set transaction_timeout = 0");
        }
        required.push_str("; show in_hot_standby; show search_path; show synchronous_commit");
        let shown = sqlx::raw_sql(AssertSqlSafe(required)).fetch_all(&mut *connection).await?;
        let [is_replica, path, commit] = shown.as_slice() else { return Err(sqlx::Error::RowNotFound) };
        if !self.is_command && is_replica.try_get::<&str, _>(0)? == "on" {
            return Err(std::io::Error::other(ServerIsStandbyError).into());
        }
        put_pg_catalog_first(connection, path.try_get(0)?).await?;
        if !self.is_command && !matches!(commit.try_get(0)?, "off" | "local") {
            sqlx::raw_sql("set synchronous_commit = local").execute(&mut *connection).await?;
        }
        self.apply_optional(connection).await
    }

    /// A guarantee or the speed of a claim depends on these. They take one round trip.
    fn required_sql(&self) -> String {
        let timeout = self.statement_timeout.as_millis();
        let silence = self.idle_transaction_timeout.as_millis();
        let of_pools = match self.is_command {
            true => "",
            false => "set lock_timeout = 0; set plan_cache_mode = force_custom_plan; set enable_seqscan = off;",
        };
        format!(
            "set statement_timeout = {timeout};
             set idle_in_transaction_session_timeout = {silence};
             set idle_session_timeout = 0;
             set default_transaction_isolation = 'read committed';
             set standard_conforming_strings = on;
             {of_pools}
             {ALLOW_WRITES_SQL}"
        )
    }

    /// Some servers refuse one or another of these, because they are managed or do not run on Linux.
    fn optional_sql(&self) -> [String; 3] {
        let timeout = if self.is_command { COMMAND_TCP_TIMEOUT } else { self.statement_timeout }.as_millis();
        let silence = self.idle_transaction_timeout.as_millis();
        [
            format!("set tcp_user_timeout = {timeout}"),
            format!("set client_connection_check_interval = {silence}"),
            "set jit = off".to_owned(),
        ]
    }

    /// Makes all of these settings in one round trip. If the server refuses that, they are made one by one, and new
    /// connections leave out those that it refuses.
    async fn apply_optional(&self, connection: &mut PgConnection) -> Result<(), sqlx::Error> {
        let refused = self.refused.load(Ordering::Relaxed);
        let wanted: Vec<(u8, String)> =
            (0..).map(|nth| 1 << nth).zip(self.optional_sql()).filter(|(bit, _)| refused & bit == 0).collect();
        let all = wanted.iter().map(|(_, set)| set.as_str()).collect::<Vec<_>>().join("; ");
        match sqlx::raw_sql(AssertSqlSafe(all)).execute(&mut *connection).await {
            Err(sqlx::Error::Database(_)) => {}
            done => return done.map(drop),
        }
        for (bit, set) in wanted {
            match sqlx::raw_sql(AssertSqlSafe(set.clone())).execute(&mut *connection).await {
                Err(sqlx::Error::Database(error)) => {
                    tracing::debug!(
                        setting = %set,
                        error = %error,
                        "the server does not accept a setting; connections go without it"
                    );
                    self.refused.fetch_or(bit, Ordering::Relaxed);
                }
                done => {
                    done?;
                }
            }
        }
        Ok(())
    }
}
