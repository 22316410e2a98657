//! Writes the work of `migrate` as one text of SQL, for a host's own migration tool.

use serde_json::Value;

use super::settings::WHILE_MIGRATING;
use super::{IDENTITY, OLDEST_SERVER, QUEUE, Unlisted, functions, lock, oldest_supported_server};

/// The SQL that does the same as [`migrate`](crate::migrate), or, unless it `adds_identity`, as
/// [`migrate_without_identity`](crate::migrate_without_identity). Run it as one string inside one transaction. It applies only
/// what the database lacks, and restores the settings that it changes.
///
/// All locks last until that transaction ends. So `migrate` delays hosts less when it upgrades large tables.
pub fn migration_sql(adds_identity: bool) -> String {
    let mut migrations = Vec::new();
    for (nth, (part, is_added)) in [(&QUEUE, true), (&IDENTITY, adds_identity)].into_iter().enumerate() {
        migrations.extend(part.migrator.iter().map(|migration| {
            let checksum: Vec<String> = migration.checksum.iter().map(|byte| format!("{byte:02x}")).collect();
            let (description, text) = (quoted(&migration.description), quoted(migration.sql.as_str()));
            let (list, version, checksum) = (part.table, migration.version, checksum.concat());
            format!("({nth}, '{list}', {is_added}, {version}, {description},\n'{checksum}',\n{text})")
        }));
    }
    format!(
        include_str!("script.sql"),
        release = env!("CARGO_PKG_VERSION"),
        settings = quoted(&Value::from_iter(WHILE_MIGRATING).to_string()),
        oldest_server = OLDEST_SERVER,
        oldest_major = oldest_supported_server(),
        lock = lock::OWN,
        longest_wait = lock::LONGEST_WAIT.as_secs(),
        factor_of_sqlx = lock::FACTOR_OF_SQLX,
        longest_wait_for_older = lock::LONGEST_WAIT_FOR_OLDER.as_secs(),
        migrations = migrations.join(",\n\n"),
        queue_list = QUEUE.table,
        unlisted = quoted(&Unlisted.to_string()),
        functions = functions::block(),
    )
}

/// One of Postrider's own texts as a string constant.
pub(super) fn quoted(text: &str) -> String {
    format!("$text${text}$text$")
}
