//! Reads from a migration's text which tables it locks, and which indexes can be built after its transaction.
//!
//! A released text cannot change, because databases store its checksum. And `migrate --print-sql` has one transaction. So a
//! migration says plainly `create index`, and this module decides how. `rules.rs` proves that it misses no lock.

use super::statements::{Statement, statements};
use super::table_locks::lock_tables;

/// How the indexes on existing tables are built.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Indexes {
    /// Under the lock of their table.
    InTransaction,
    /// After the transaction, while hosts write.
    Concurrently,
}

/// An index that a migration adds to a table that it did not create.
#[derive(Debug)]
pub(super) struct Index<'a> {
    /// With its schema.
    pub(super) name: String,
    pub(super) table: &'a str,
    /// The statement that builds it concurrently.
    pub(super) build: String,
}

/// The statements of one migration.
#[derive(Debug)]
pub(super) struct Plan<'a>(Vec<(&'a str, Step<'a>)>);

#[derive(Debug)]
enum Step<'a> {
    Build(Index<'a>),
    DropIndex(&'a str),
    CreateSchema(&'a str),
    /// Any other statement, with the tables that it locks against hosts.
    Change(Vec<&'a str>),
}

/// A dropped index has this suffix while it serves on, until the new ones are built.
const REPLACED: &str = "_replaced";

/// `create schema if not exists` needs `create` on the database even if an administrator has prepared the schema.
pub(super) fn create_schema(name: &str) -> String {
    format!("do $$ begin if to_regnamespace('{name}') is null then create schema {name}; end if; end $$;\n")
}

impl<'a> Plan<'a> {
    pub(super) fn of(text: &'a str) -> Self {
        let (mut steps, mut created) = (Vec::new(), Vec::new());
        for Statement { text, words } in statements(text) {
            let after = |keyword: &'static str| words.windows(2).filter(move |two| two[0] == keyword).map(|two| two[1]);
            let mut locked: Vec<&str> = after("references").collect();
            match words[..] {
                // Released migrations would let logins wait for 5 s.
                ["set", "local", "lock_timeout"] => continue,
                ["create", "index", name, "on", table, ..] | ["create", "unique", "index", name, "on", table, ..]
                    if !created.contains(&table) =>
                {
                    let schema = table.split('.').next().unwrap_or_default();
                    let build = text.replacen("index", "index concurrently", 1);
                    steps.push((text, Step::Build(Index { name: format!("{schema}.{name}"), table, build })));
                    continue;
                }
                ["drop", "index", name] => {
                    steps.push((text, Step::DropIndex(name)));
                    continue;
                }
                ["create", "schema", "if", "not", "exists", name] => {
                    steps.push((text, Step::CreateSchema(name)));
                    continue;
                }
                ["create", "table", table, ..] => created.push(table),
                ["alter", "table", _, "validate", "constraint", _] => {}
                ["alter", "table", table, ..] => locked.push(table),
                ["create" | "drop", "trigger", ..] | ["create", "constraint", "trigger", ..] => {
                    locked.extend(after("on").next());
                }
                _ => {}
            }
            steps.push((text, Step::Change(locked)));
        }
        Self(steps)
    }

    pub(super) fn indexes(&self) -> impl Iterator<Item = &Index<'a>> {
        self.0.iter().filter_map(|(_, step)| if let Step::Build(index) = step { Some(index) } else { None })
    }

    /// The indexes that the migration drops.
    pub(super) fn dropped(&self) -> impl Iterator<Item = &'a str> {
        self.0.iter().filter_map(|(_, step)| if let Step::DropIndex(name) = step { Some(*name) } else { None })
    }

    /// The statements that end a concurrent build.
    pub(super) fn late_drops(&self) -> impl Iterator<Item = String> {
        self.dropped().map(|name| format!("drop index concurrently if exists {name}{REPLACED}"))
    }

    /// The tables that the transaction locks against hosts. An index stands for its table.
    pub(super) fn locks(&self, indexes: Indexes) -> Vec<&'a str> {
        let of_step = |(_, step): &(_, Step<'a>)| match (step, indexes) {
            (Step::Change(tables), _) => tables.clone(),
            (Step::CreateSchema(_), _) | (_, Indexes::Concurrently) => Vec::new(),
            (Step::Build(index), _) => vec![index.table],
            (Step::DropIndex(name), _) => vec![*name],
        };
        self.0.iter().flat_map(of_step).collect()
    }

    /// The statements that take all of these locks.
    pub(super) fn locking(&self, indexes: Indexes) -> String {
        match self.locks(indexes).as_slice() {
            [] => String::new(),
            // Logins wait from here on, so the transaction waits for nothing else.
            tables => format!("{};\nset local lock_timeout = '100ms';\n", lock_tables(tables)),
        }
    }

    /// The statements that follow the locks.
    pub(super) fn changes(&self, indexes: Indexes) -> String {
        let of_step = |(text, step): &(&str, Step<'a>)| match (step, indexes) {
            (Step::Build(_), Indexes::Concurrently) => String::new(),
            (Step::DropIndex(name), Indexes::Concurrently) => {
                format!("alter index {name} rename to {}{REPLACED};\n", name.rsplit('.').next().unwrap_or_default())
            }
            (Step::CreateSchema(name), _) => create_schema(name),
            _ => format!("{text};\n"),
        };
        self.0.iter().map(of_step).collect()
    }
}
