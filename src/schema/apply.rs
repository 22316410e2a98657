//! Applies one migration while hosts record.
//!
//! One transaction makes all changes and lists the migration. Indexes on large tables are built afterwards, and until they
//! are valid the migration's row has `success = false`. So a later run finds what an interrupted one left to do.

use std::time::Duration;

use sqlx::migrate::Migration;
use sqlx::{AssertSqlSafe, Connection, PgConnection};
use tokio::time::{Instant, sleep};

use super::lock::LONGEST_WAIT;
use super::plan::{Index, Indexes, Plan};
use super::script::quoted;
use super::settings::LOCK_TIMEOUT;
use super::{Part, ownership};
use crate::keys::hex;

/// How long a migration tries to lock its tables.
pub(super) const LONGEST_WAIT_FOR_TABLES: Duration = Duration::from_secs(5 * 60);
const BETWEEN_TRIES: Duration = Duration::from_millis(200);
/// A table of this many bytes is indexed in milliseconds. A concurrent build would wait for every older transaction of the
/// database instead, also in a new installation.
const SMALL_TABLE: i64 = 256 * 1024;

/// Applies a migration that the database does not list yet.
pub(super) async fn apply(
    connection: &mut PgConnection,
    part: &Part,
    migration: &Migration,
) -> Result<(), sqlx::Error> {
    let plan = Plan::of(migration.sql.as_str());
    let indexes = how_to_build(connection, &plan).await?;
    // All of it is one message, so the server commits without us. A process that stalls cannot keep the tables locked.
    let transaction = format!(
        "{}{}do $owner$ {} $owner$;
         insert into {} (version, description, success, checksum, execution_time)
         values ({}, {}, {}, decode('{}', 'hex'), extract(epoch from clock_timestamp() - now()) * 1e9)",
        plan.locking(indexes),
        plan.changes(indexes),
        ownership::transfer(),
        part.table,
        part.listed_as(migration),
        quoted(&migration.description),
        indexes == Indexes::InTransaction,
        hex(&migration.checksum),
    );
    commit(connection, &transaction).await?;
    match indexes {
        Indexes::InTransaction => Ok(()),
        Indexes::Concurrently => finish(connection, part, migration).await,
    }
}

async fn how_to_build(connection: &mut PgConnection, plan: &Plan<'_>) -> Result<Indexes, sqlx::Error> {
    let tables: Vec<&str> = plan.indexes().map(|index| index.table).collect();
    if tables.is_empty() || connection.is_in_transaction() {
        return Ok(Indexes::InTransaction);
    }
    // An operator may have built an index ahead of the upgrade, or tried to.
    let new = plan.indexes().map(|index| index.name.as_str()).filter(|name| plan.dropped().all(|old| old != *name));
    let new: Vec<&str> = new.collect();
    let is_concurrent = sqlx::query_scalar(
        "select exists (select from unnest($1::text[]) as t (name) where pg_relation_size(to_regclass(t.name)) > $2)
             or exists (select from unnest($3::text[]) as i (name) where to_regclass(i.name) is not null)",
    );
    let is_concurrent = is_concurrent.bind(tables).bind(SMALL_TABLE).bind(new).fetch_one(connection).await?;
    Ok(if is_concurrent { Indexes::Concurrently } else { Indexes::InTransaction })
}

/// Runs the transaction, and again while its tables are in use.
pub(super) async fn commit(connection: &mut PgConnection, transaction: &str) -> Result<(), sqlx::Error> {
    let started = Instant::now();
    loop {
        match run(connection, transaction).await {
            Err(sqlx::Error::Database(error))
                if matches!(error.code().as_deref(), Some("55P03" | "40P01"))
                    && started.elapsed() < LONGEST_WAIT_FOR_TABLES =>
            {
                let (cause, waited) = (error.message().trim_start_matches("postrider: "), started.elapsed().as_secs());
                tracing::info!("{cause}; still trying after {waited} s");
                sleep(BETWEEN_TRIES).await;
            }
            done => return done,
        }
    }
}

/// Builds the indexes that a listed migration still lacks.
pub(super) async fn finish(
    connection: &mut PgConnection,
    part: &Part,
    migration: &Migration,
) -> Result<(), sqlx::Error> {
    let (plan, started) = (Plan::of(migration.sql.as_str()), Instant::now());
    // The timeout also limits the wait for older transactions. No login queues behind that wait.
    run(connection, &format!("set lock_timeout = {}", LONGEST_WAIT.as_millis())).await?;
    let indexes: Vec<&Index<'_>> = plan.indexes().collect();
    for index in indexes {
        build(connection, index).await?;
    }
    for drop in plan.late_drops().collect::<Vec<_>>() {
        run(connection, &drop).await?;
    }
    let (took, list, version) = (started.elapsed().as_nanos(), part.table, part.listed_as(migration));
    let done = format!(
        "update {list} set success = true, execution_time = execution_time + {took} where version = {version};
         set lock_timeout = '{LOCK_TIMEOUT}'"
    );
    run(connection, &done).await
}

async fn build(connection: &mut PgConnection, Index { name, table, build }: &Index<'_>) -> Result<(), sqlx::Error> {
    let is_valid = sqlx::query_scalar("select i.indisvalid from pg_index i where i.indexrelid = to_regclass($1)");
    match is_valid.bind(name).fetch_optional(&mut *connection).await? {
        Some(true) => return Ok(()),
        Some(false) => {
            tracing::info!("dropping index {name}, which an interrupted build left invalid");
            run(connection, &format!("drop index concurrently {name}")).await?;
        }
        None => {}
    }
    tracing::info!("building index {name}; {table} can be written meanwhile");
    run(connection, build).await
}

pub(super) async fn run(connection: &mut PgConnection, statements: &str) -> Result<(), sqlx::Error> {
    sqlx::raw_sql(AssertSqlSafe(statements)).execute(connection).await.map(drop)
}
