//! Drops the indexes that only 0.3.0 uses, once none of its replicas runs.
//!
//! A migration cannot do that, because old replicas run beside it. So each call of `migrate` looks again. The rules
//! stand in `retired.sql`, because `migrate --print-sql` needs them too.

use std::time::Duration;

use sqlx::PgConnection;

use super::apply::execute_sql;
use super::settings::SavedSessionSettings;
use super::table_locks;

const RETIRED_INDEXES: [&str; 12] = [
    "postrider.deliveries_about_streams",
    "postrider.deliveries_by_message_id",
    "postrider.deliveries_by_recipient",
    "postrider.deliveries_by_reference",
    "postrider.deliveries_in_stream_order",
    "postrider.deliveries_log",
    "postrider.deliveries_of_announcements",
    "postrider.deliveries_of_scim",
    "postrider.deliveries_pending_by_recipient",
    "postrider.deliveries_pending_by_reference",
    "postrider.deliveries_succeeded_by_owner",
    "postrider.deliveries_to_fetch_of_streams",
];

/// A host migrates at its start, which must not wait long for something that it does not need.
const TABLE_LOCK_TIMEOUT: Duration = Duration::from_secs(2);

/// Whether this role may drop the retired indexes. `None` if they are gone.
async fn can_drop_indexes(connection: &mut PgConnection) -> Result<Option<bool>, sqlx::Error> {
    sqlx::query_scalar(
        "select pg_catalog.bool_and(pg_catalog.pg_has_role(c.relowner, 'usage'))
           from pg_catalog.unnest($1::text[]) as i (name)
           join pg_catalog.pg_class c on c.oid = pg_catalog.to_regclass(i.name)",
    )
    .bind(RETIRED_INDEXES.as_slice())
    .fetch_one(connection)
    .await
}

/// Whether the database still has an index that only 0.3.0 uses.
#[cfg(feature = "embed")]
pub(crate) async fn has_retired_indexes(connection: &mut PgConnection) -> Result<bool, sqlx::Error> {
    Ok(can_drop_indexes(connection).await?.is_some())
}

/// Drops them if it can. The schema must be complete.
pub(super) async fn drop_indexes(connection: &mut PgConnection) -> Result<(), sqlx::Error> {
    if can_drop_indexes(connection).await? != Some(true) {
        return Ok(());
    }
    let saved_settings = SavedSessionSettings::save_and_override(connection).await?;
    let dropped = execute_sql(connection, &format!("do $retired$ {} $retired$", drop_indexes_sql())).await;
    saved_settings.restore(connection).await;
    dropped?;
    if can_drop_indexes(connection).await?.is_some() {
        tracing::info!(
            "the indexes of 0.3.0 stay, because a replica of 0.3.0 is running or the table is in use; migrate again \
             later to drop them"
        );
    }
    Ok(())
}

/// The block of PL/pgSQL that drops them.
pub(super) fn drop_indexes_sql() -> String {
    let indexes = table_locks::text_array_sql(&RETIRED_INDEXES);
    let lock = table_locks::lock_block_sql("retired", TABLE_LOCK_TIMEOUT);
    format!(include_str!("retired.sql"), indexes = indexes, lock = lock)
}
