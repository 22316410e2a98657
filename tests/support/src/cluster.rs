//! The PostgreSQL cluster that the tests of this process share, and the template databases in it.

use std::env;
use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::PathBuf;
use std::sync::{LazyLock, Mutex, OnceLock};

use crate::sql::execute;
use crate::{TempDirExt, temp_dir};

use postrider::local::postgres::{Binaries, Options, PrivatePostgres};
use sqlx::postgres::PgConnectOptions;
use sqlx::{AssertSqlSafe, ConnectOptions, Connection, PgConnection};
use tempfile::TempDir;
use uuid::Uuid;

const CATALOGS: &str = "pg_attribute, pg_class, pg_constraint, pg_depend, pg_index, pg_proc, pg_trigger, pg_type";

/// Brings the database up to date.
pub async fn migrate(connection: &mut PgConnection) {
    postrider::migrate(connection).await.unwrap();
}

fn migrations() -> [PathBuf; 6] {
    ["queue", "identity", "functions/queue", "functions/channels", "functions/expressions", "functions/identity"]
        .map(|folder| crate::repository("migrations").join(folder))
}

/// The URL of one of the cluster's databases, as a superuser.
pub fn url(database: &str) -> String {
    static URL: OnceLock<String> = OnceLock::new();
    let any = URL.get_or_init(|| match env::var("POSTRIDER_TEST_DATABASE_URL") {
        Ok(url) if !url.is_empty() => url,
        _ => start(),
    });
    let mut url = url::Url::parse(any).unwrap();
    url.set_path(database);
    url.into()
}

/// How to connect to the cluster's `postgres` database, as a superuser.
pub fn administration() -> PgConnectOptions {
    url("postgres").parse::<PgConnectOptions>().unwrap().disable_statement_logging()
}

/// Creates a database from a template that has the migrations and then `preparation`. The first test that needs the
/// template makes it, once for each cluster and set of migrations.
pub async fn create_migrated(name: &str, preparation: &[&str]) {
    static MIGRATIONS: LazyLock<u64> = LazyLock::new(migrations_hash);
    let mut hasher = DefaultHasher::new();
    (*MIGRATIONS, preparation).hash(&mut hasher);
    let hash = hasher.finish();
    let template = format!("postrider_template_{hash:016x}");
    let mut connection = administration().connect().await.unwrap();
    if !exists(&mut connection, &template).await {
        sqlx::query("select pg_advisory_lock($1)").bind(hash.cast_signed()).execute(&mut connection).await.unwrap();
        if !exists(&mut connection, &template).await {
            make_template(&mut connection, &template, preparation).await;
        }
    }
    copy(&mut connection, &template, name).await;
    connection.close().await.unwrap();
}

/// Creates a database without Postrider's migrations.
pub async fn create_empty(name: &str) {
    let mut connection = administration().connect().await.unwrap();
    copy(&mut connection, "template0", name).await;
    connection.close().await.unwrap();
}

async fn exists(connection: &mut PgConnection, database: &str) -> bool {
    let found = sqlx::query("select from pg_database where datname = $1").bind(database);
    found.fetch_optional(connection).await.unwrap().is_some()
}

async fn make_template(connection: &mut PgConnection, name: &str, preparation: &[&str]) {
    // The template has another name until it is complete, so a test process that dies here leaves no half-made template.
    let unfinished = format!("unfinished_{}", Uuid::new_v4().simple());
    copy(connection, "template0", &unfinished).await;
    let mut inside = administration().database(&unfinished).connect().await.unwrap();
    migrate(&mut inside).await;
    for statements in preparation {
        sqlx::raw_sql(AssertSqlSafe(*statements)).execute(&mut inside).await.unwrap();
    }
    // Otherwise each copy prunes the rows that the migrations left dead. A vacuum of Postrider's own tables
    // would change their statistics, and so their plans.
    execute(&mut inside, &format!("vacuum (freeze) {CATALOGS}")).await;
    inside.close().await.unwrap();
    // The first session after a change of the catalogs writes their cache file. Open one now, so the copies get the file.
    administration().database(&unfinished).connect().await.unwrap().close().await.unwrap();
    execute(connection, &format!("alter database {unfinished} with allow_connections false")).await;
    execute(connection, &format!("alter database {unfinished} rename to {name}")).await;
}

async fn copy(connection: &mut PgConnection, template: &str, name: &str) {
    // Since PostgreSQL 15 the default is to copy each page through the WAL, which costs more than copying the files.
    let has_strategies = connection.server_version_num().is_some_and(|version| version >= 150_000);
    let strategy = if has_strategies { "strategy file_copy" } else { "" };
    execute(connection, &format!("create database {name} template {template} {strategy}")).await;
}

/// A hash of the migrations' names, sizes and times of change. Each test's process needs it, so it does not read the files.
fn migrations_hash() -> u64 {
    let mut files: Vec<_> = migrations()
        .iter()
        .flat_map(|folder| fs::read_dir(folder).unwrap())
        .map(|entry| entry.unwrap().path())
        .collect();
    files.sort();
    let mut hasher = DefaultHasher::new();
    for file in files {
        file.file_name().hash(&mut hasher);
        let about = fs::metadata(&file).unwrap();
        (about.len(), about.modified().unwrap()).hash(&mut hasher);
    }
    hasher.finish()
}

/// The private cluster, which `end` stops.
static CLUSTER: Mutex<Option<(PrivatePostgres, TempDir)>> = Mutex::new(None);

/// Starts a cluster that lasts as long as this process.
fn start() -> String {
    let folder = temp_dir();
    let binaries = Binaries::find(None).unwrap_or_else(|error| panic!("{error}"));
    let options = Options::new(binaries, folder.join("db")).throw_away().setting("max_connections", 400);
    let cluster = PrivatePostgres::start_blocking(options).unwrap_or_else(|error| panic!("{error}"));
    let url = cluster.url("postgres");
    *CLUSTER.lock().unwrap() = Some((cluster, folder));
    // SAFETY: `end` has the signature that atexit asks for, and does not unwind.
    unsafe { libc::atexit(end) };
    url
}

extern "C" fn end() {
    if let Ok(mut cluster) = CLUSTER.lock()
        && let Some((cluster, folder)) = cluster.take()
    {
        drop(cluster);
        drop(folder);
    }
}
