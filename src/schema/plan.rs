//! Reads from a migration's text which tables it locks, and which indexes can be built after its transaction.
//!
//! A released text cannot change, because databases store its checksum. And `migrate --print-sql` has one transaction.
//! So a migration says plainly `create index`, and this module decides how. `rules.rs` proves that it misses no lock.

use super::statements::{Statement, split_statements};
use super::table_locks::lock_tables_sql;

/// How the indexes on existing tables are built.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum IndexBuildMode {
    /// Under the lock of their table.
    InTransaction,
    /// After the transaction, while hosts write.
    Concurrently,
}

/// An index that a migration adds to a table that it did not create.
#[derive(Debug)]
pub(super) struct NewIndex<'a> {
    /// With its schema.
    pub(super) name: String,
    pub(super) table: &'a str,
    /// The statement that builds it concurrently.
    pub(super) create_sql: String,
}

/// The statements of one migration.
#[derive(Debug)]
pub(super) struct MigrationPlan<'a>(Vec<(&'a str, MigrationStep<'a>)>);

#[derive(Debug)]
enum MigrationStep<'a> {
    BuildIndex(NewIndex<'a>),
    DropIndex(&'a str),
    CreateSchema(&'a str),
    /// Any other statement, with the tables that it locks against hosts.
    Change(Vec<&'a str>),
}

/// A dropped index has this suffix while it serves on, until the new ones are built.
const REPLACED_INDEX_SUFFIX: &str = "_replaced";

/// `create schema if not exists` needs `create` on the database even if an administrator has prepared the schema.
pub(super) fn create_schema_sql(name: &str) -> String {
    format!("do $$ begin if to_regnamespace('{name}') is null then create schema {name}; end if; end $$;\n")
}

impl<'a> MigrationPlan<'a> {
    pub(super) fn parse(text: &'a str) -> Self {
        let mut steps = Vec::new();
        let mut created_tables = Vec::new();
        for Statement { text, words } in split_statements(text) {
            let words_after =
                |keyword: &'static str| words.windows(2).filter(move |pair| pair[0] == keyword).map(|pair| pair[1]);
            let mut locked_tables: Vec<&str> = words_after("references").collect();
            match words[..] {
                // Skip the lock timeout that released migrations set: it would let logins wait for 5 s.
                ["set", "local", "lock_timeout"] => continue,
                ["create", "index", name, "on", table, ..] | ["create", "unique", "index", name, "on", table, ..]
                    if !created_tables.contains(&table) =>
                {
                    let schema = table.split('.').next().unwrap_or_default();
                    let create_sql = text.replacen("index", "index concurrently", 1);
                    let index = NewIndex { name: format!("{schema}.{name}"), table, create_sql };
                    steps.push((text, MigrationStep::BuildIndex(index)));
                    continue;
                }
                ["drop", "index", name] => {
                    steps.push((text, MigrationStep::DropIndex(name)));
                    continue;
                }
                // It locks a table only if one of these indexes exists.
                ["drop", "index", "if", "exists", ref names @ ..] => locked_tables.extend(names),
                ["create", "schema", "if", "not", "exists", name] => {
                    steps.push((text, MigrationStep::CreateSchema(name)));
                    continue;
                }
                ["create", "table", table, ..] => created_tables.push(table),
                // Validation takes a lock that lets hosts read and write.
                ["alter", "table", _, "validate", "constraint", _] => {}
                ["alter", "table", table, ..] => locked_tables.push(table),
                ["create" | "drop", "trigger", ..] | ["create", "constraint", "trigger", ..] => {
                    locked_tables.extend(words_after("on").next());
                }
                _ => {}
            }
            steps.push((text, MigrationStep::Change(locked_tables)));
        }
        Self(steps)
    }

    pub(super) fn new_indexes(&self) -> impl Iterator<Item = &NewIndex<'a>> {
        self.0
            .iter()
            .filter_map(|(_, step)| if let MigrationStep::BuildIndex(index) = step { Some(index) } else { None })
    }

    pub(super) fn dropped_indexes(&self) -> impl Iterator<Item = &'a str> {
        self.0.iter().filter_map(|(_, step)| if let MigrationStep::DropIndex(name) = step { Some(*name) } else { None })
    }

    /// The statements that end a concurrent build.
    pub(super) fn drop_replaced_indexes_sql(&self) -> impl Iterator<Item = String> {
        self.dropped_indexes().map(|name| format!("drop index concurrently if exists {name}{REPLACED_INDEX_SUFFIX}"))
    }

    /// The tables that the transaction locks against hosts. An index stands for its table.
    pub(super) fn tables_to_lock(&self, mode: IndexBuildMode) -> Vec<&'a str> {
        let of_step = |(_, step): &(_, MigrationStep<'a>)| match (step, mode) {
            (MigrationStep::Change(tables), _) => tables.clone(),
            (MigrationStep::CreateSchema(_), _) | (_, IndexBuildMode::Concurrently) => Vec::new(),
            (MigrationStep::BuildIndex(index), _) => vec![index.table],
            (MigrationStep::DropIndex(name), _) => vec![*name],
        };
        self.0.iter().flat_map(of_step).collect()
    }

    /// The statements that take all of these locks.
    pub(super) fn lock_sql(&self, mode: IndexBuildMode) -> String {
        match self.tables_to_lock(mode).as_slice() {
            [] => String::new(),
            // Logins wait from here on, so the transaction waits for nothing else.
            tables => format!("{};\nset local lock_timeout = '100ms';\n", lock_tables_sql(tables)),
        }
    }

    /// The statements that follow the locks.
    pub(super) fn changes_sql(&self, mode: IndexBuildMode) -> String {
        let of_step = |(text, step): &(&str, MigrationStep<'a>)| match (step, mode) {
            (MigrationStep::BuildIndex(_), IndexBuildMode::Concurrently) => String::new(),
            (MigrationStep::DropIndex(name), IndexBuildMode::Concurrently) => {
                format!(
                    "alter index {name} rename to {}{REPLACED_INDEX_SUFFIX};\n",
                    name.rsplit('.').next().unwrap_or_default()
                )
            }
            (MigrationStep::CreateSchema(name), _) => create_schema_sql(name),
            _ => format!("{text};\n"),
        };
        self.0.iter().map(of_step).collect()
    }
}
