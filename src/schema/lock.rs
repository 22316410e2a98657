//! Lets only one process migrate at a time. The others ask for the lock again and again. A statement that waits for it
//! would hold a snapshot, and appear in the server's log of slow statements.

use std::time::Duration;

use sqlx::PgConnection;
use tokio::time::{Instant, sleep};

/// The key of Postrider's own lock. An advisory lock belongs to one database, so each database has its own.
pub(super) const MIGRATION_LOCK_KEY: i64 = 0x706f_7374_7269_6465;
/// sqlx multiplies the checksum of the database's name by this.
pub(super) const SQLX_LOCK_KEY_FACTOR: i64 = 0x3d32_ad9e;

const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// The pause between tries after the first ten seconds.
const SLOW_RETRY_INTERVAL: Duration = Duration::from_secs(1);
const LOG_INTERVAL: Duration = Duration::from_secs(30);
/// Longer than any migration takes that makes progress.
pub(super) const MIGRATION_LOCK_TIMEOUT: Duration = Duration::from_secs(30 * 60);
/// For the lock of older releases. A host that migrates with sqlx uses the same lock, and may hold it until this call
/// returns.
pub(super) const LEGACY_LOCK_TIMEOUT: Duration = Duration::from_secs(5);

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

/// Locks that this session holds.
#[derive(Debug)]
pub(super) struct MigrationLocks(Vec<i64>);

impl MigrationLocks {
    /// Waits for the other processes of this release. If the installation `is_new`, it also waits a short time for
    /// those of an older one. An upgrade leaves their lock alone, because it can take minutes and a host's own
    /// migrations would wait. If an older release migrates at the same time, it does no harm: only one of the two can
    /// list a migration.
    pub(super) async fn acquire(connection: &mut PgConnection, is_new: bool) -> Result<Self, sqlx::Error> {
        if !wait_for_lock(connection, MIGRATION_LOCK_KEY, MIGRATION_LOCK_TIMEOUT).await? {
            let busy = LockTimeoutError {
                holder: holder_pid(connection, MIGRATION_LOCK_KEY).await?,
                waited: MIGRATION_LOCK_TIMEOUT,
            };
            return Err(std::io::Error::new(std::io::ErrorKind::TimedOut, busy).into());
        }
        let mut locks = Self(vec![MIGRATION_LOCK_KEY]);
        if !is_new {
            return Ok(locks);
        }
        match locks.acquire_legacy_lock(connection).await {
            Ok(()) => Ok(locks),
            Err(error) => {
                locks.release(connection).await;
                Err(error)
            }
        }
    }

    async fn acquire_legacy_lock(&mut self, connection: &mut PgConnection) -> Result<(), sqlx::Error> {
        let name: String =
            sqlx::query_scalar("select pg_catalog.current_database()::text").fetch_one(&mut *connection).await?;
        let key = sqlx_lock_key(&name);
        if wait_for_lock(connection, key, LEGACY_LOCK_TIMEOUT).await? {
            self.0.push(key);
        }
        Ok(())
    }

    /// Releases the locks. If that fails, the session has ended or ends soon, and its locks with it.
    pub(super) async fn release(self, connection: &mut PgConnection) {
        for key in self.0 {
            let unlock = sqlx::query("select pg_catalog.pg_advisory_unlock($1)").bind(key);
            if let Err(error) = unlock.execute(&mut *connection).await {
                tracing::debug!(error = %error, "cannot release the migration lock; it ends with the session");
            }
        }
    }
}

/// Waits for a lock, for as long as `timeout`. Returns false if another session still has it.
async fn wait_for_lock(connection: &mut PgConnection, key: i64, timeout: Duration) -> Result<bool, sqlx::Error> {
    let started = Instant::now();
    let mut log_at = started + RETRY_INTERVAL * 10;
    loop {
        let lock = sqlx::query_scalar("select pg_catalog.pg_try_advisory_lock($1)").bind(key);
        if lock.fetch_one(&mut *connection).await? {
            return Ok(true);
        }
        let now = Instant::now();
        if now - started >= timeout {
            return Ok(false);
        }
        if now >= log_at {
            let holder = holder_pid(connection, key).await?;
            tracing::info!(
                holder,
                waited = ?now - started,
                "waiting for another process that is migrating this database"
            );
            log_at = now + LOG_INTERVAL;
        }
        sleep(if now - started < SLOW_RETRY_INTERVAL * 10 { RETRY_INTERVAL } else { SLOW_RETRY_INTERVAL }).await;
    }
}

/// The process id of the server's backend that holds the lock.
async fn holder_pid(connection: &mut PgConnection, key: i64) -> Result<Option<i32>, sqlx::Error> {
    sqlx::query_scalar(
        "select l.pid
           from pg_catalog.pg_locks l
           join pg_catalog.pg_database d on d.oid = l.database and d.datname = pg_catalog.current_database()
          where l.locktype = 'advisory' and l.granted and l.objsubid = 1
            and l.classid = (($1::bigint >> 32) & 4294967295)::oid and l.objid = ($1 & 4294967295)::oid",
    )
    .bind(key)
    .fetch_optional(connection)
    .await
}

/// The key that sqlx derives from a database's name. Releases up to 0.1.0 of Postrider migrate under it.
fn sqlx_lock_key(database: &str) -> i64 {
    SQLX_LOCK_KEY_FACTOR * i64::from(crc32(database.as_bytes()))
}

/// CRC-32 as in ISO 3309.
fn crc32(bytes: &[u8]) -> u32 {
    let step = |crc: u32, _| if crc & 1 == 1 { (crc >> 1) ^ 0xedb8_8320 } else { crc >> 1 };
    !bytes.iter().fold(u32::MAX, |crc, byte| (0..8).fold(crc ^ u32::from(*byte), step))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn crc32_matches_the_standard_check_value() {
        assert_eq!(crc32(b"123456789"), 0xcbf4_3926);
    }
}
