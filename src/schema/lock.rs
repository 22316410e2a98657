//! Lets only one process migrate at a time. The others ask for the lock again and again. A statement that waits for it
//! would hold a snapshot, and appear in the server's log of slow statements.

use std::time::Duration;

use sqlx::PgConnection;
use tokio::time::{Instant, sleep};

/// The key of Postrider's own lock. An advisory lock belongs to one database, so each database has its own.
pub(super) const MIGRATION_LOCK_KEY: i64 = 0x706f_7374_7269_6465;

const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// The pause between tries after the first ten seconds.
const SLOW_RETRY_INTERVAL: Duration = Duration::from_secs(1);
const LOG_INTERVAL: Duration = Duration::from_secs(30);
/// Longer than any migration takes that makes progress.
pub(super) const MIGRATION_LOCK_TIMEOUT: Duration = Duration::from_secs(30 * 60);

/// Another process has been migrating for too long.
#[derive(Debug, thiserror::Error)]
#[error(
    "another process{} has been migrating this database for {waited:?}: wait for it or end it, then migrate again",
    .holder.map(|pid| format!(" (backend {pid})")).unwrap_or_default()
)]
struct LockTimeoutError {
    holder: Option<i32>,
    waited: Duration,
}

/// The lock, while this session holds it.
#[derive(Debug)]
pub(super) struct MigrationLock(());

impl MigrationLock {
    /// Waits for the process that is migrating, if there is one.
    pub(super) async fn acquire(connection: &mut PgConnection) -> Result<Self, sqlx::Error> {
        let started = Instant::now();
        let mut log_at = started + RETRY_INTERVAL * 10;
        loop {
            let lock = sqlx::query_scalar("select pg_catalog.pg_try_advisory_lock($1)").bind(MIGRATION_LOCK_KEY);
            if lock.fetch_one(&mut *connection).await? {
                return Ok(Self(()));
            }

            let now = Instant::now();
            let waited = now - started;
            if waited >= MIGRATION_LOCK_TIMEOUT {
                let busy = LockTimeoutError { holder: holder_pid(connection).await?, waited: MIGRATION_LOCK_TIMEOUT };
                return Err(std::io::Error::new(std::io::ErrorKind::TimedOut, busy).into());
            }

            if now >= log_at {
                let holder = holder_pid(connection).await?;
                tracing::info!(holder, ?waited, "waiting for another process that is migrating this database");
                log_at = now + LOG_INTERVAL;
            }
            sleep(if waited < SLOW_RETRY_INTERVAL * 10 { RETRY_INTERVAL } else { SLOW_RETRY_INTERVAL }).await;
        }
    }

    /// Releases the lock. If that fails, the session has ended or ends soon, and the lock with it.
    pub(super) async fn release(self, connection: &mut PgConnection) {
        let unlock = sqlx::query("select pg_catalog.pg_advisory_unlock($1)").bind(MIGRATION_LOCK_KEY);
        if let Err(error) = unlock.execute(connection).await {
            tracing::debug!(error = %error, "cannot release the migration lock; it ends with the session");
        }
    }
}

/// The process id of the server's backend that holds the lock.
async fn holder_pid(connection: &mut PgConnection) -> Result<Option<i32>, sqlx::Error> {
    sqlx::query_scalar(
        "select l.pid
           from pg_catalog.pg_locks l
           join pg_catalog.pg_database d on d.oid = l.database and d.datname = pg_catalog.current_database()
          where l.locktype = 'advisory' and l.granted and l.objsubid = 1
            and l.classid = (($1::bigint >> 32) & 4294967295)::oid and l.objid = ($1 & 4294967295)::oid",
    )
    .bind(MIGRATION_LOCK_KEY)
    .fetch_optional(connection)
    .await
}
