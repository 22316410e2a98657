//! Opens a connection for the actors, or finds out why there is none.

use std::io;
use std::time::Duration;

use sqlx::pool::PoolConnection;
use sqlx::{ConnectOptions, Connection, PgPool, Postgres};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::primary::{NotPrimaryError, check_is_primary};
use crate::queue::connection::pool::Pool;
use crate::queue::connection::session::ServerIsStandbyError;

/// While a server refuses connections, sqlx tries again until the pool's timeout and then reports only the timeout. So
/// after a fifth of that time, this function asks the server over a connection outside the pool. It ends before the
/// pool's timeout, because the engine gives up the call at that moment and would learn no cause. Only one call asks at
/// a time, so the process has at most one connection more than its pool.
pub(super) async fn acquire(pool: &Pool) -> Result<PoolConnection<Postgres>, sqlx::Error> {
    if let Some(none) = pool.server().and_then(|server| server.demotion_error()) {
        return Err(io::Error::other(none).into());
    }
    let acquired = tokio::select! {
        biased;
        acquired = pool.opener.acquire() => acquired,
        late = diagnose_slow_acquire(&pool.opener) => late,
    };
    let is_full = matches!(acquired, Err(sqlx::Error::PoolTimedOut));
    acquired.map_err(|error| match pool.server().and_then(|server| server.no_primary_error()) {
        Some(none) if !is_full => io::Error::other(none).into(),
        _ => error,
    })
}

async fn diagnose_slow_acquire(pool: &PgPool) -> Result<PoolConnection<Postgres>, sqlx::Error> {
    let began = Instant::now();
    let acquire_timeout = pool.options().get_acquire_timeout().min(Duration::from_secs(3600));
    let end = began + acquire_timeout * 9 / 10;
    sleep_until(began + acquire_timeout / 5).await;
    static DIAGNOSIS_PERMIT: Semaphore = Semaphore::const_new(1);
    let asking = async {
        let _turn = DIAGNOSIS_PERMIT.acquire().await;
        let mut connection = pool.connect_options().connect().await?;
        let is_standby = matches!(check_is_primary(&mut connection, false).await, Err(NotPrimaryError::Standby));
        connection.close().await?;
        if is_standby { Err(io::Error::other(ServerIsStandbyError).into()) } else { Ok::<_, sqlx::Error>(()) }
    };
    timeout_at(end, asking).await.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))??;
    // The first attempt may still wait for the server that the address led to before.
    timeout_at(end, pool.acquire()).await.unwrap_or(Err(sqlx::Error::PoolTimedOut))
}
