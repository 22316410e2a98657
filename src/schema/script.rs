//! Writes the work of `migrate` as one text of SQL, for a host's own migration tool.
//!
//! The text does not deadlock with logins. It waits for a busy table for up to five minutes, and changes nothing if it
//! fails. It fails at once in these cases:
//!
//! - A login that uses these tables waits for a lock that the tool's transaction took earlier.
//! - `postrider migrate` is building an index and waits for that transaction.
//! - `postrider migrate` was interrupted while it built an index.

use serde_json::Value;

use super::apply::{TABLE_LOCK_TIMEOUT, name_dependents_sql};
use super::plan::{IndexBuildMode, MigrationPlan};
use super::settings::MIGRATION_SESSION_SETTINGS;
use super::{
    IDENTITY_SCHEMA, MIN_SERVER_VERSION, MissingMigrationHistoryError, QUEUE_SCHEMA, functions, lock,
    newest_known_version, oldest_supported_server, ownership, table_locks,
};

/// Returns SQL that does the same as [`migrate`](crate::migrate) if `adds_identity` is true, and otherwise as
/// [`migrate_without_identity`](crate::migrate_without_identity). Run it as one string inside one transaction. It
/// applies only what the database lacks, and restores the settings that it changes.
///
/// It first locks the tables that it changes, and gives way to hosts until it has all of them. From then on hosts wait
/// until the transaction ends, also while indexes are built. So upgrade large tables with `migrate`.
pub fn migration_sql(adds_identity: bool) -> String {
    let mut migrations = Vec::new();
    let adds_queue = true;
    let parts = [(&QUEUE_SCHEMA, adds_queue), (&IDENTITY_SCHEMA, adds_identity)];
    for (nth, (part, is_added)) in parts.into_iter().enumerate() {
        migrations.extend(part.migrator.iter().map(|migration| {
            let plan = MigrationPlan::parse(migration.sql.as_str());
            let locks = table_locks::text_array_sql(&plan.tables_to_lock(IndexBuildMode::InTransaction));
            let description = dollar_quote(&migration.description);
            let changes = dollar_quote(&plan.changes_sql(IndexBuildMode::InTransaction));
            let table = part.migrations_table;
            let version = part.stored_version(migration);
            let checksum = hex::encode(&migration.checksum);
            format!("({nth}, '{table}', {is_added}, {version}, {description},\n'{checksum}',\n{locks},\n{changes})")
        }));
    }

    format!(
        include_str!("script.sql"),
        release = env!("CARGO_PKG_VERSION"),
        // Without the space, Flyway would read `${` as a placeholder.
        settings = dollar_quote(&format!(" {}", Value::from_iter(MIGRATION_SESSION_SETTINGS))),
        oldest_server = MIN_SERVER_VERSION,
        oldest_major = oldest_supported_server(),
        lock = lock::MIGRATION_LOCK_KEY,
        longest_wait = lock::MIGRATION_LOCK_TIMEOUT.as_secs(),
        migrations = migrations.join(",\n\n"),
        queue_list = QUEUE_SCHEMA.migrations_table,
        newest_of_queue = newest_known_version(&QUEUE_SCHEMA),
        unlisted = dollar_quote(&MissingMigrationHistoryError.to_string()),
        refuse_other_owner = ownership::check_privileges_sql(),
        tables_to_transfer = ownership::tables_to_transfer_sql(),
        lock_tables = table_locks::lock_block_sql("to_lock", TABLE_LOCK_TIMEOUT),
        apply = name_dependents_sql(include_str!("apply_missing.sql")),
        functions = functions::install_sql(),
    )
}

/// One of Postrider's own texts as a string constant.
pub(super) fn dollar_quote(text: &str) -> String {
    format!("$text${text}$text$")
}
