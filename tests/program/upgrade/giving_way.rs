//! Migrations beside long transactions, and after an interruption.

use std::process::Stdio;
use std::time::Duration;

use postrider::queue::{MigrateError, SchemaError, migration_sql};
use sqlx::PgConnection;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::fixtures::leave_deadlocks_unresolved;
use crate::upgrade::under_load::{indexes, large_database, many_rows};
use crate::upgrade::{DUMP, released};
use support::program::{TIMEOUT, command};
use support::sql::try_execute;
use support::{TestDatabase, eventually, sized};

/// A transaction that keeps a table in use, as `pg_dump` does.
const READER: &str = "begin; select from postrider.deliveries limit 1";
/// A transaction that uses none of Postrider's tables. A concurrent build still waits for it.
const OLD_SNAPSHOT: &str = "begin isolation level repeatable read; select 1";

/// Only the full size allows no more than the promised second.
fn log_in() -> String {
    format!("set lock_timeout = '{}'; select postrider.log_out('ada')", sized("60s", "1s"))
}

/// The upgrade of this release builds indexes, replaces one, and changes tables that logins use.
async fn older() -> TestDatabase {
    let (_, file) = released(DUMP).into_iter().find(|(release, _)| release == "0.1.0-schema18").unwrap();
    large_database(&file, many_rows()).await
}

/// A new session that has run `statements`, with its process id.
async fn session(database: &TestDatabase, statements: &str) -> (PgConnection, i32) {
    let mut connection = database.connect().await;
    let pid = sqlx::query_scalar("select pg_backend_pid()").fetch_one(&mut connection).await.unwrap();
    try_execute(&mut connection, statements).await.unwrap();
    (connection, pid)
}

/// Starts to migrate, and returns when the session waits for this event.
async fn migrate_until(database: &TestDatabase, event: &str) -> (JoinHandle<Result<(), MigrateError>>, i32) {
    let (mut connection, pid) = session(database, "").await;
    let migrating = tokio::spawn(async move { postrider::migrate(&mut connection).await });
    until_it_waits(database, pid, event).await;
    (migrating, pid)
}

async fn until_it_waits(database: &TestDatabase, pid: i32, event: &str) {
    let waits = "select exists (select from pg_stat_activity where pid = $1 and wait_event = $2)";
    eventually(TIMEOUT, event, async || {
        sqlx::query_scalar(waits).bind(pid).bind(event).fetch_one(database.pool()).await.unwrap()
    })
    .await;
}

async fn is_upgraded(database: &TestDatabase) {
    postrider::check_schema(&mut database.connect().await).await.unwrap();
    assert_eq!(indexes(database).await, indexes(&support::database().await).await);
}

#[tokio::test]
async fn no_login_queues_behind_a_migration_that_waits_for_a_long_transaction() {
    let database = older().await;
    let (mut reader, _) = session(&database, READER).await;
    let (migrating, _) = migrate_until(&database, "PgSleep").await;
    let (mut login, _) = session(&database, "").await;
    for _ in 0..sized(50, 200) {
        try_execute(&mut login, "begin; lock table postrider.deliveries in row exclusive mode nowait; commit")
            .await
            .unwrap();
    }
    try_execute(&mut reader, "commit").await.unwrap();
    timeout(TIMEOUT, migrating).await.expect("it goes on").unwrap().unwrap();
    is_upgraded(&database).await;
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_migration_gives_up_in_the_end_and_names_the_transaction() {
    let database = older().await;
    let (_reader, pid) = session(&database, READER).await;
    let (migrating, _) = migrate_until(&database, "PgSleep").await;
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(5 * 60)).await;
    tokio::time::resume();
    let error = timeout(TIMEOUT, migrating).await.expect("it gives up").unwrap().unwrap_err();
    let why = std::error::Error::source(&error).unwrap().to_string();
    assert!(
        why.contains("cannot lock postrider.deliveries") && why.contains(&format!("in use by backend {pid}")),
        "{why}"
    );
}

/// The migration has its first table when the login, which has the second, asks for the first.
#[tokio::test]
async fn a_login_that_uses_the_tables_in_the_opposite_order_does_not_deadlock() {
    let database = older().await;
    leave_deadlocks_unresolved(&database).await;
    let (mut login, _) = session(&database, "begin; select from postrider.webhook_endpoints").await;
    let (mut tool, pid) = session(&database, "").await;
    let printed = tokio::spawn(async move { try_execute(&mut tool, &migration_sql(true)).await });
    until_it_waits(&database, pid, "PgSleep").await;
    // The migration tries once after each login that it has outlasted. A try is short, so the test may miss it.
    eventually(TIMEOUT, "the migration is seen to wait for a login's table", async || {
        let (next, _) = session(&database, READER).await;
        try_execute(&mut std::mem::replace(&mut login, next), "commit").await.unwrap();
        timeout(Duration::from_secs(2), until_it_waits(&database, pid, "relation")).await.is_ok()
    })
    .await;
    let limit = sized("60s", "1s");
    let other_table = format!("set local lock_timeout = '{limit}'; select from postrider.webhook_endpoints; commit");
    try_execute(&mut login, &other_table).await.unwrap();
    timeout(TIMEOUT, printed).await.expect("it goes on").unwrap().unwrap();
    is_upgraded(&database).await;
}

#[tokio::test]
async fn an_interrupted_build_is_finished_by_the_next_run() {
    let database = older().await;
    let (mut old, _) = session(&database, OLD_SNAPSHOT).await;
    let (migrating, pid) = migrate_until(&database, "virtualxid").await;
    let (mut other, _) = session(&database, &log_in()).await;
    sqlx::query("select pg_cancel_backend($1)").bind(pid).execute(database.pool()).await.unwrap();
    migrating.await.unwrap().unwrap_err();
    try_execute(&mut old, "commit").await.unwrap();
    assert!(indexes(&database).await.iter().any(|index| index.contains("deliveries_ready") && index.ends_with(" f")));
    let refused = postrider::check_schema(&mut other).await.unwrap_err();
    assert!(matches!(refused, SchemaError::Older { found: 18, .. }), "{refused}");
    let printed = try_execute(&mut other, &migration_sql(true)).await.unwrap_err().to_string();
    assert!(printed.contains("was interrupted"), "{printed}");
    postrider::migrate(&mut other).await.unwrap();
    is_upgraded(&database).await;
}

#[tokio::test]
async fn the_printed_sql_gives_way_to_a_build_that_waits_for_its_transaction() {
    let database = older().await;
    let (mut tool, _) = session(&database, OLD_SNAPSHOT).await;
    let (migrating, _) = migrate_until(&database, "virtualxid").await;
    let refused = try_execute(&mut tool, &migration_sql(true)).await.unwrap_err().to_string();
    assert!(refused.contains("another process is migrating"), "{refused}");
    timeout(TIMEOUT, migrating).await.expect("it goes on").unwrap().unwrap();
}

#[tokio::test]
async fn an_index_that_an_operator_built_ahead_is_kept() {
    let database = older().await;
    let ahead = "delete from postrider.deliveries where status = 'succeeded';
                 create index deliveries_log on postrider.deliveries (owner, status_since, id)
                  where channel = 'webhook' and status = 'succeeded'";
    let (mut connection, _) = session(&database, ahead).await;
    try_execute(&mut connection, "vacuum full postrider.deliveries").await.unwrap();
    postrider::migrate(&mut connection).await.unwrap();
    is_upgraded(&database).await;
}

#[tokio::test]
async fn the_printed_sql_gives_up_if_a_login_waits_for_an_earlier_lock_of_its_transaction() {
    let database = older().await;
    session(&database, "create table users ()").await;
    let (mut tool, _) = session(&database, "begin; alter table users add column name text").await;
    let (mut login, pid) = session(&database, READER).await;
    let login = tokio::spawn(async move { try_execute(&mut login, "select from users; commit").await });
    until_it_waits(&database, pid, "relation").await;
    let refused = try_execute(&mut tool, &migration_sql(true)).await.unwrap_err().to_string();
    assert!(refused.contains("Run this in a transaction of its own"), "{refused}");
    timeout(TIMEOUT, login).await.expect("the login goes on").unwrap().unwrap();
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn the_program_says_what_a_build_waits_for() {
    let database = older().await;
    let (mut old, pid) = session(&database, OLD_SNAPSHOT).await;
    let mut program = command(&["migrate", "--database-url", &database.url()]).stderr(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(program.stderr.take().unwrap()).lines();
    let waits = format!("index postrider.deliveries_ready: waiting for the transaction of backend {pid} to end");
    for expected in ["queue migration 19 of ", "building index postrider.deliveries_ready", &waits] {
        while !timeout(TIMEOUT, lines.next_line()).await.expect(expected).unwrap().expect(expected).contains(expected) {
        }
    }
    try_execute(&mut old, "commit").await.unwrap();
    assert!(timeout(TIMEOUT, program.wait()).await.unwrap().unwrap().success());
    is_upgraded(&database).await;
}
