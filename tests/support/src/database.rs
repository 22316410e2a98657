//! A database for one test.

use std::thread;
use std::time::{Duration, Instant};

use sqlx::postgres::{PgConnectOptions, PgPoolOptions};
use sqlx::{AssertSqlSafe, ConnectOptions, Connection, Decode, PgConnection, PgPool, Postgres, Type};
use uuid::Uuid;

use super::cluster::{administration, create_empty, create_migrated, url};
use super::program::TIMEOUT;
use super::{role, sql};

/// A migrated database for one test. It is dropped with this value, even if sessions are still connected.
pub async fn database() -> TestDatabase {
    prepared_database(&[]).await
}

/// Like [`database`], after these statements have run. They run only once for all tests that name the same ones.
pub async fn prepared_database(preparation: &[&str]) -> TestDatabase {
    let name = new_name();
    create_migrated(&name, preparation).await;
    TestDatabase::named(name)
}

/// A database without Postrider's migrations, for tests of the migrations themselves.
pub async fn empty_database() -> TestDatabase {
    let name = new_name();
    create_empty(&name).await;
    TestDatabase::named(name)
}

/// Like [`database`], for the program. The [URL](TestDatabase::url) has a role with only the [rights of the manual](role).
pub async fn granted_database() -> TestDatabase {
    let mut database = prepared_database(&[&role::creation(), &role::grants_of_the_manual(role::NAME)]).await;
    database.is_granted = true;
    database
}

/// Like [`empty_database`], with a role that has only what the manual asks from the role that migrates.
pub async fn empty_granted_database() -> TestDatabase {
    let mut database = empty_database().await;
    let mut connection = database.connect().await;
    role::create(&mut connection).await;
    let grant = format!("grant create on database {} to {}", database.name, role::NAME);
    sqlx::raw_sql(AssertSqlSafe(grant)).execute(&mut connection).await.unwrap();
    connection.close().await.unwrap();
    database.is_granted = true;
    database
}

fn new_name() -> String {
    format!("t_{}", Uuid::new_v4().simple())
}

/// See [`database`].
pub struct TestDatabase {
    name: String,
    pool: PgPool,
    is_granted: bool,
    dropped: bool,
}

impl TestDatabase {
    fn named(name: String) -> Self {
        let pool = PgPoolOptions::new().max_connections(10).connect_lazy_with(administration().database(&name));
        Self { name, pool, is_granted: false, dropped: false }
    }

    /// A pool of up to ten connections, made when they are first needed. Each call returns the same one.
    pub fn pool(&self) -> &PgPool {
        &self.pool
    }

    /// Calls [`sql::execute`] on a connection of the pool.
    pub async fn execute(&self, statements: &str) {
        sql::execute(&mut self.pool.acquire().await.unwrap(), statements).await;
    }

    /// Calls [`sql::scalar`] on a connection of the pool.
    pub async fn scalar<T>(&self, query: &str) -> T
    where
        T: for<'r> Decode<'r, Postgres> + Type<Postgres> + Send + Unpin,
    {
        sql::scalar(&mut self.pool.acquire().await.unwrap(), query).await
    }

    /// Opens a connection outside the pool.
    pub async fn connect(&self) -> PgConnection {
        self.options().connect().await.unwrap()
    }

    /// Options for a pool or a connection with settings of its own.
    pub fn options(&self) -> PgConnectOptions {
        administration().database(&self.name)
    }

    /// A URL for other processes. Both sqlx and libpq understand it.
    pub fn url(&self) -> String {
        if self.is_granted { role::log_in(&self.superuser_url()) } else { self.superuser_url() }
    }

    /// A superuser's URL, for tasks such as dumps, grants and schema changes.
    pub fn superuser_url(&self) -> String {
        url(&self.name)
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    /// Lets the database accept connections, or refuses new ones and ends its sessions.
    pub async fn set_reachable(&self, reachable: bool) {
        let mut elsewhere = administration().connect().await.unwrap();
        let allow = format!("alter database {} with allow_connections {reachable}", self.name);
        sqlx::query(AssertSqlSafe(allow)).execute(&mut elsewhere).await.unwrap();
        elsewhere.close().await.unwrap();
        if !reachable {
            self.end_sessions().await;
        }
    }

    /// Ends all sessions of the database, the test's own too, and waits until none is left.
    /// The caller must block new connections first.
    pub async fn end_sessions(&self) {
        let mut elsewhere = administration().connect().await.unwrap();
        // A session ends some time after its signal. A starting one shows only by its lock on the database.
        let end = "select pg_terminate_backend(pid)
                     from (select pid from pg_locks join pg_database d on classid = d.tableoid and objid = d.oid
                            where datname = $1
                            union all
                           select pid from pg_stat_activity where datname = $1) sessions";
        // The laws need a future that is `Send`, and the compiler cannot prove that of `eventually`.
        let began = Instant::now();
        while !sqlx::query(end).bind(&self.name).fetch_all(&mut elsewhere).await.unwrap().is_empty() {
            assert!(began.elapsed() < TIMEOUT, "the sessions did not end");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        elsewhere.close().await.unwrap();
    }

    /// Drops the database now, and panics if that fails. A value that is only dropped prints the failure instead.
    pub async fn close(mut self) {
        self.dropped = true;
        self.pool.close().await;
        drop_database(&self.name).await.unwrap();
    }
}

impl Drop for TestDatabase {
    fn drop(&mut self) {
        if self.dropped {
            return;
        }
        let name = self.name.clone();
        // This needs a thread and a runtime of its own, because the test's runtime may be busy with this very drop.
        let dropping = thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            runtime.block_on(drop_database(&name)).map_err(std::io::Error::other)
        });
        if !matches!(dropping.join(), Ok(Ok(()))) {
            eprintln!("test database {} was not dropped", self.name);
        }
    }
}

async fn drop_database(name: &str) -> sqlx::Result<()> {
    let mut connection = administration().connect().await?;
    let statement = AssertSqlSafe(format!("drop database if exists {name} with (force)"));
    sqlx::query(statement).execute(&mut connection).await?;
    connection.close().await
}
