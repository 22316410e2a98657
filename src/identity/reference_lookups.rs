//! Recognises a host's directory that wraps [`ReferenceDirectory`](super::ReferenceDirectory) without saying so.

use std::cell::Cell;

use sqlx::PgConnection;

use super::AccountId;
use crate::queue::pooler::statement;

tokio::task_local! {
    static HAS_LOOKED: Cell<bool>;
}

/// Runs the reads for one delivery, within which [`has_lookup`] can answer.
pub(crate) fn track<F: Future>(reads: F) -> tokio::task::futures::TaskLocalFuture<Cell<bool>, F> {
    HAS_LOOKED.scope(Cell::new(false), reads)
}

/// Notes a lookup of a delivery's subject in the reference tables. Does nothing outside [`track`].
pub(crate) fn mark_lookup() {
    let _ = HAS_LOOKED.try_with(|has_looked| has_looked.set(true));
}

/// Whether the reads for this delivery have looked for its subject in the reference tables.
pub(crate) fn has_lookup() -> bool {
    HAS_LOOKED.try_with(Cell::get).unwrap_or(false)
}

/// Whether the reference tables have `account`. Asks the catalog first, because a missing table or privilege would
/// abort the host's transaction.
pub(crate) async fn has_account(connection: &mut PgConnection, account: AccountId) -> Result<bool, sqlx::Error> {
    let can_read: bool = statement::query_scalar(
        "select exists (select from pg_catalog.pg_class c
                          join pg_catalog.pg_namespace n on n.oid = c.relnamespace
                         where n.nspname = 'postrider_identity' and c.relname = 'accounts'
                           and pg_catalog.has_schema_privilege(n.oid, 'usage')
                           and pg_catalog.has_table_privilege(c.oid, 'select'))",
    )
    .fetch_one(&mut *connection)
    .await?;
    if !can_read {
        return Ok(false);
    }
    statement::query_scalar("select exists (select from postrider_identity.accounts a where a.id = $1)")
        .bind(account)
        .fetch_one(connection)
        .await
}
