//! Watches a migration from another connection, which can see how far an index is built, and whether the session still
//! exists.

use std::time::Duration;

use sqlx::postgres::PgConnectOptions;
use sqlx::{ConnectOptions, Connection};
use tokio::time::{sleep, timeout};

use crate::primary::Primary;

const POLL_INTERVAL: Duration = Duration::from_secs(3);

/// Logs the progress of the session `backend`, and returns when the primary no longer has it. A statement of a
/// migration may take hours, so its own connection cannot tell a long one from a network that has lost the server's
/// last message.
pub(super) async fn watch_migration(primary: &Primary, backend: i32) {
    loop {
        sleep(POLL_INTERVAL).await;
        match timeout(POLL_INTERVAL, poll_migration(primary.options(), backend)).await {
            Ok(Ok((true, _))) => return,
            Ok(Ok((_, Some(line)))) => tracing::info!("{line}"),
            // The migration goes on unwatched, for example if the role has no second connection.
            _ => {}
        }
    }
}

/// Whether the session is gone, and a line about its index.
async fn poll_migration(options: PgConnectOptions, backend: i32) -> Result<(bool, Option<String>), sqlx::Error> {
    let mut connection = crate::queue::connect_options(options).connect().await?;
    let progress = sqlx::query_as(
        "select not pg_is_in_recovery() and not exists (select from pg_stat_activity a where a.pid = $1),
                (select format('index %s: %s', p.index_relid::regclass,
                               case when p.phase like 'waiting%' and p.current_locker_pid <> 0
                                    then format('waiting for the transaction of backend %s to end', p.current_locker_pid)
                                    when p.blocks_total > 0 then format('%s, %s %%', p.phase, 100 * p.blocks_done / p.blocks_total)
                                    else p.phase end)
                   from pg_stat_progress_create_index p
                  where p.pid = $1)",
    );
    let progress = progress.bind(backend).fetch_one(&mut connection).await?;
    connection.close().await?;
    Ok(progress)
}
