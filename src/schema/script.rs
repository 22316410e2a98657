//! Writes the work of `migrate` as one text of SQL, for a host's own migration tool.

use serde_json::Value;

use super::apply::LONGEST_WAIT_FOR_TABLES;
use super::plan::{Indexes, Plan};
use super::settings::WHILE_MIGRATING;
use super::{
    IDENTITY, OLDEST_SERVER, QUEUE, Unlisted, functions, lock, newest, oldest_supported_server, ownership, retired,
    table_locks,
};
use crate::keys::hex;

/// The SQL that does the same as [`migrate`](crate::migrate), or, unless it `adds_identity`, as
/// [`migrate_without_identity`](crate::migrate_without_identity). Run it as one string inside one transaction. It applies only
/// what the database lacks, and restores the settings that it changes.
///
/// It first locks the tables that it changes, and gives way to hosts until it has all of them. From then on hosts wait until
/// the transaction ends, also while indexes are built. So upgrade large tables with `migrate`.
pub fn migration_sql(adds_identity: bool) -> String {
    let mut migrations = Vec::new();
    for (nth, (part, is_added)) in [(&QUEUE, true), (&IDENTITY, adds_identity)].into_iter().enumerate() {
        migrations.extend(part.migrator.iter().map(|migration| {
            let plan = Plan::of(migration.sql.as_str());
            let locks = table_locks::text_array(&plan.locks(Indexes::InTransaction));
            let (description, text) = (quoted(&migration.description), quoted(&plan.changes(Indexes::InTransaction)));
            let (list, version, checksum) = (part.table, part.listed_as(migration), hex(&migration.checksum));
            format!("({nth}, '{list}', {is_added}, {version}, {description},\n'{checksum}',\n{locks},\n{text})")
        }));
    }
    format!(
        include_str!("script.sql"),
        release = env!("CARGO_PKG_VERSION"),
        // Without the space, Flyway would read `${` as a placeholder.
        settings = quoted(&format!(" {}", Value::from_iter(WHILE_MIGRATING))),
        oldest_server = OLDEST_SERVER,
        oldest_major = oldest_supported_server(),
        lock = lock::OWN,
        longest_wait = lock::LONGEST_WAIT.as_secs(),
        factor_of_sqlx = lock::FACTOR_OF_SQLX,
        longest_wait_for_older = lock::LONGEST_WAIT_FOR_OLDER.as_secs(),
        migrations = migrations.join(",\n\n"),
        queue_list = QUEUE.table,
        newest_of_queue = newest(&QUEUE),
        unlisted = quoted(&Unlisted.to_string()),
        refuse_other_owner = ownership::refusal(),
        tables_to_transfer = ownership::tables(),
        lock_tables = table_locks::block("to_lock", LONGEST_WAIT_FOR_TABLES),
        functions = functions::block(),
        drop_retired_indexes = retired::block(),
    )
}

/// One of Postrider's own texts as a string constant.
pub(super) fn quoted(text: &str) -> String {
    format!("$text${text}$text$")
}
