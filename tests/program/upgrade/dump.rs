//! Databases as text: written with `pg_dump`, and restored as if they had been left ten minutes ago.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use chrono::{DateTime, SecondsFormat, Utc};
use postrider::local::postgres::Binaries;
use postrider::queue::{Operator, release_restored};
use serde_json::Value;
use sqlx::AssertSqlSafe;

use support::TestDatabase;

/// The time from the dump to its restore. By then leases have ended and retries are due.
pub const DOWN_FOR: Duration = Duration::from_secs(600);

/// The receivers' address in a dump.
const RECEIVERS: &str = "127.0.0.1:44300";
const TAKEN_AT: &str = "-- Taken at ";
const TOKEN: &str = "-- Token of the tests, ";

/// The texts of API tokens by their names. The database has only their digests, so a dump has them in its head.
pub type Tokens = BTreeMap<String, String>;

/// Dumps both schemas and their rows, in statements that every supported PostgreSQL accepts.
pub async fn write(database: &TestDatabase, receivers: u16, tokens: &Tokens) -> String {
    let taken_at: DateTime<Utc> = sqlx::query_scalar("select now()").fetch_one(database.pool()).await.unwrap();
    let dump = Command::new(Binaries::find(None).unwrap().folder().join("pg_dump"))
        .args(["--no-owner", "--no-privileges", "--inserts", "--rows-per-insert=1000"])
        .args(["--schema=postrider", "--schema=postrider_identity", "--dbname", &database.url()])
        .output()
        .unwrap();
    assert!(dump.status.success(), "{}", String::from_utf8_lossy(&dump.stderr));
    let text = String::from_utf8(dump.stdout).unwrap().replace(&format!("127.0.0.1:{receivers}"), RECEIVERS);
    // Some servers are built without lz4.
    let text = ["deliveries ALTER COLUMN payload", "bodies ALTER COLUMN content"].iter().fold(text, |text, column| {
        let lz4 = format!("ALTER TABLE ONLY postrider.{column} SET COMPRESSION lz4;");
        text.replace(&lz4, &format!("DO $$ BEGIN {lz4} EXCEPTION WHEN feature_not_supported THEN NULL; END $$;"))
    });
    // Comments name the server, and lines with a backslash are psql's own.
    let lines = text.lines().filter(|line| !line.is_empty() && !line.starts_with("--") && !line.starts_with('\\'));
    let taken_at = taken_at.to_rfc3339_opts(SecondsFormat::Micros, true);
    let mut head = vec![format!("{TAKEN_AT}{taken_at}")];
    head.extend(tokens.iter().map(|(name, text)| format!("{TOKEN}{name}: {text}")));
    let lines = head.iter().map(String::as_str).chain(lines);
    lines.flat_map(|line| [line, "\n"]).collect()
}

/// The tokens of a dump. A release without the API has none.
pub fn tokens(file: &Path) -> Tokens {
    let text = support::releases::unpack(file);
    let tokens = text.lines().filter_map(|line| line.strip_prefix(TOKEN)?.split_once(": "));
    tokens.map(|(name, text)| (name.to_owned(), text.to_owned())).collect()
}

/// Restores `file` into a new database, for receivers on this port.
pub async fn restore(file: &Path, receivers: u16) -> TestDatabase {
    let text = support::releases::unpack(file);
    let taken_at = text.lines().next().unwrap().strip_prefix(TAKEN_AT).unwrap().parse().unwrap();
    let database = support::empty_database().await;
    let text = text.replace(RECEIVERS, &format!("127.0.0.1:{receivers}"));
    let mut connection = database.connect().await;
    sqlx::raw_sql(AssertSqlSafe(text)).execute(&mut connection).await.unwrap();
    bring_forward(&database, taken_at).await;
    database
}

/// Like [`restore`], and then migrates and releases the database, as an operator does who wants it to send.
pub async fn recover(file: &Path, receivers: u16) -> TestDatabase {
    let database = restore(file, receivers).await;
    let connection = &mut database.connect().await;
    support::migrate(connection).await;
    release_restored(connection, &Operator::new("olga").unwrap()).await.unwrap();
    database
}

/// Moves every time forward, as if the dump had been taken [`DOWN_FOR`] ago.
async fn bring_forward(database: &TestDatabase, taken_at: DateTime<Utc>) {
    let columns: Vec<(String, String)> = sqlx::query_as(
        "select format('%I.%I', c.table_schema, c.table_name), c.column_name::text
           from information_schema.columns c
          where c.table_schema in ('postrider', 'postrider_identity') and c.data_type = 'timestamp with time zone'",
    )
    .fetch_all(database.pool())
    .await
    .unwrap();
    let mut by_table: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (table, column) in columns {
        by_table.entry(table).or_default().push(format!("{column} = {column} + age"));
    }
    let updates = by_table.iter().map(|(table, columns)| format!("update {table} set {};", columns.join(", ")));
    let statement = format!(
        "do $$ declare age interval := now() - interval '{} s' - timestamptz '{taken_at}';
         begin set local session_replication_role = replica; {} end $$",
        DOWN_FOR.as_secs(),
        updates.collect::<String>()
    );
    sqlx::raw_sql(AssertSqlSafe(statement)).execute(database.pool()).await.unwrap();
}

/// The rows of each table, as objects.
pub async fn rows(database: &TestDatabase) -> BTreeMap<String, Vec<Value>> {
    let tables = "select format('%I.%I', schemaname, tablename) from pg_tables
                   where schemaname in ('postrider', 'postrider_identity')";
    let tables: Vec<String> = sqlx::query_scalar(tables).fetch_all(database.pool()).await.unwrap();
    let mut rows = BTreeMap::new();
    for table in tables {
        let all = AssertSqlSafe(format!("select to_jsonb(t) from {table} t"));
        rows.insert(table, sqlx::query_scalar(all).fetch_all(database.pool()).await.unwrap());
    }
    rows
}
