//! Applies one migration while hosts record.
//!
//! One transaction makes all changes and lists the migration. Indexes on large tables are built afterwards, and until
//! they are valid the migration's row has `success = false`. So a later run finds what an interrupted one left to do.

use std::time::Duration;

use sqlx::migrate::Migration;
use sqlx::{AssertSqlSafe, Connection, PgConnection};
use tokio::time::{Instant, sleep};

use super::lock::MIGRATION_LOCK_TIMEOUT;
use super::plan::{IndexBuildMode, MigrationPlan, NewIndex};
use super::script::dollar_quote;
use super::settings::LOCK_TIMEOUT;
use super::{SchemaPart, ownership};

/// How long a migration tries to lock its tables.
pub(super) const TABLE_LOCK_TIMEOUT: Duration = Duration::from_secs(5 * 60);
const LOCK_RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// A table of this many bytes is indexed in milliseconds. A concurrent build would wait for every older transaction of
/// the database instead, also in a new installation.
const MAX_SMALL_TABLE_BYTES: i64 = 256 * 1024;

/// Applies a migration that the database does not list yet.
pub(super) async fn apply_migration(
    connection: &mut PgConnection,
    part: &SchemaPart,
    migration: &Migration,
) -> Result<(), sqlx::Error> {
    let plan = MigrationPlan::parse(migration.sql.as_str());
    let mode = choose_index_build_mode(connection, &plan).await?;
    let changes = name_dependents_sql(&format!("execute {};", dollar_quote(&plan.changes_sql(mode))));

    // All of it is one message, so the server commits without us. A process that stalls cannot keep the tables locked.
    let transaction = format!(
        "{}do $changes$ {changes} $changes$;
         do $owner$ {} $owner$;
         insert into {} (version, description, success, checksum, execution_time)
         values ({}, {}, {}, decode('{}', 'hex'), extract(epoch from clock_timestamp() - now()) * 1e9)",
        plan.lock_sql(mode),
        ownership::transfer_sql(),
        part.migrations_table,
        part.stored_version(migration),
        dollar_quote(&migration.description),
        mode == IndexBuildMode::InTransaction,
        hex::encode(&migration.checksum),
    );
    commit_with_retries(connection, &transaction).await?;
    match mode {
        IndexBuildMode::InTransaction => Ok(()),
        IndexBuildMode::Concurrently => finish_index_builds(connection, part, migration).await,
    }
}

/// The block of PL/pgSQL that runs `changes`. If a host's own objects prevent a drop, its error names them.
pub(super) fn name_dependents_sql(changes: &str) -> String {
    format!(include_str!("dependents.sql"), changes = changes)
}

async fn choose_index_build_mode(
    connection: &mut PgConnection,
    plan: &MigrationPlan<'_>,
) -> Result<IndexBuildMode, sqlx::Error> {
    let tables: Vec<&str> = plan.new_indexes().map(|index| index.table).collect();
    if tables.is_empty() || connection.is_in_transaction() {
        return Ok(IndexBuildMode::InTransaction);
    }
    // An operator may have built an index ahead of the upgrade, or tried to.
    let new = plan
        .new_indexes()
        .map(|index| index.name.as_str())
        .filter(|name| plan.dropped_indexes().all(|old| old != *name));
    let new: Vec<&str> = new.collect();
    let is_concurrent = sqlx::query_scalar(
        "select exists (select from unnest($1::text[]) as t (name) where pg_relation_size(to_regclass(t.name)) > $2)
             or exists (select from unnest($3::text[]) as i (name) where to_regclass(i.name) is not null)",
    );
    let is_concurrent = is_concurrent.bind(tables).bind(MAX_SMALL_TABLE_BYTES).bind(new).fetch_one(connection).await?;
    Ok(if is_concurrent { IndexBuildMode::Concurrently } else { IndexBuildMode::InTransaction })
}

/// Runs the transaction, and again while its tables are in use.
pub(super) async fn commit_with_retries(connection: &mut PgConnection, transaction: &str) -> Result<(), sqlx::Error> {
    let started = Instant::now();
    loop {
        match execute_sql(connection, transaction).await {
            Err(sqlx::Error::Database(error))
                if matches!(error.code().as_deref(), Some("55P03" | "40P01"))
                    && started.elapsed() < TABLE_LOCK_TIMEOUT =>
            {
                let cause = error.message().trim_start_matches("postrider: ");
                let waited = started.elapsed().as_secs();
                tracing::info!("{cause}; still trying after {waited} s");
                sleep(LOCK_RETRY_INTERVAL).await;
            }
            done => return done,
        }
    }
}

/// Builds the indexes that a listed migration still lacks.
pub(super) async fn finish_index_builds(
    connection: &mut PgConnection,
    part: &SchemaPart,
    migration: &Migration,
) -> Result<(), sqlx::Error> {
    let plan = MigrationPlan::parse(migration.sql.as_str());
    let started = Instant::now();
    // The timeout also limits the wait for older transactions. No login queues behind that wait.
    execute_sql(connection, &format!("set lock_timeout = {}", MIGRATION_LOCK_TIMEOUT.as_millis())).await?;
    let indexes: Vec<&NewIndex<'_>> = plan.new_indexes().collect();
    for index in indexes {
        build_index_concurrently(connection, index).await?;
    }
    for drop in plan.drop_replaced_indexes_sql().collect::<Vec<_>>() {
        execute_sql(connection, &drop).await?;
    }
    let took = started.elapsed().as_nanos();
    let list = part.migrations_table;
    let version = part.stored_version(migration);
    let done = format!(
        "update {list} set success = true, execution_time = execution_time + {took} where version = {version};
         set lock_timeout = '{LOCK_TIMEOUT}'"
    );
    execute_sql(connection, &done).await
}

async fn build_index_concurrently(
    connection: &mut PgConnection,
    NewIndex { name, table, create_sql }: &NewIndex<'_>,
) -> Result<(), sqlx::Error> {
    let is_valid = sqlx::query_scalar("select i.indisvalid from pg_index i where i.indexrelid = to_regclass($1)");
    match is_valid.bind(name).fetch_optional(&mut *connection).await? {
        Some(true) => return Ok(()),
        Some(false) => {
            tracing::info!("dropping index {name}, which an interrupted build left invalid");
            execute_sql(connection, &format!("drop index concurrently {name}")).await?;
        }
        None => {}
    }
    tracing::info!("building index {name}; {table} can be written meanwhile");
    execute_sql(connection, create_sql).await
}

pub(super) async fn execute_sql(connection: &mut PgConnection, statements: &str) -> Result<(), sqlx::Error> {
    sqlx::raw_sql(AssertSqlSafe(statements)).execute(connection).await.map(drop)
}
