//! Logs how far a migration has built an index. Only another connection can see that.

use std::convert::Infallible;
use std::time::Duration;

use sqlx::postgres::PgConnectOptions;
use sqlx::{ConnectOptions, Connection};
use tokio::time::{sleep, timeout};

const BETWEEN_LINES: Duration = Duration::from_secs(3);

/// Watches the session `backend` until the future is dropped.
pub(super) async fn log_index_builds(options: &PgConnectOptions, backend: Option<i32>) -> Infallible {
    loop {
        sleep(BETWEEN_LINES).await;
        // The migration goes on without these lines, for example if the role has no second connection.
        if let Ok(Ok(Some(line))) = timeout(BETWEEN_LINES, look(options, backend)).await {
            tracing::info!("{line}");
        }
    }
}

async fn look(options: &PgConnectOptions, backend: Option<i32>) -> Result<Option<String>, sqlx::Error> {
    let mut connection = crate::queue::connect_options(options.clone()).connect().await?;
    let line = sqlx::query_scalar(
        "select format('index %s: %s', p.index_relid::regclass,
                       case when p.phase like 'waiting%' and p.current_locker_pid <> 0
                            then format('waiting for the transaction of backend %s to end', p.current_locker_pid)
                            when p.blocks_total > 0 then format('%s, %s %%', p.phase, 100 * p.blocks_done / p.blocks_total)
                            else p.phase end)
           from pg_stat_progress_create_index p
          where p.pid = $1",
    );
    let line = line.bind(backend).fetch_optional(&mut connection).await?;
    connection.close().await?;
    Ok(line)
}
