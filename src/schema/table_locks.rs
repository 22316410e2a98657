//! Locks whole tables, and gives way to logins meanwhile.
//!
//! A login queues behind a request for such a lock, not only behind the lock. So one try for all tables lasts half a
//! second at most, and no try is made while an older transaction would make it fail. The rules stand in
//! `table_locks.sql`, because `migrate --print-sql` needs them too.

use std::time::Duration;

use crate::model::tables::LOCK_ORDER;

/// How long [`lock_tables_sql`] tries.
pub(super) const DEFAULT_LOCK_TIMEOUT: Duration = Duration::from_secs(5);

/// The statement that locks tables in access exclusive mode until its transaction ends. An index stands for its table,
/// and a name that does not exist is skipped. If the tables stay in use, it fails with `lock_not_available` and names
/// the cause.
pub(crate) fn lock_tables_sql(relations: &[&str]) -> String {
    format!("do $locks$ {} $locks$", lock_block_sql(&text_array_sql(relations), DEFAULT_LOCK_TIMEOUT))
}

/// Like [`lock_tables_sql`], as a block of PL/pgSQL for the names in the expression `relations`.
pub(super) fn lock_block_sql(relations: &str, timeout: Duration) -> String {
    format!(
        include_str!("table_locks.sql"),
        relations = relations,
        order = LOCK_ORDER.join("', '"),
        patience = timeout.as_secs()
    )
}

/// Postrider's own names of relations as an expression of SQL.
pub(super) fn text_array_sql(names: &[&str]) -> String {
    format!("'{{{}}}'::text[]", names.join(","))
}
