//! A database with roles of its own, and the two ways to migrate it.

use postrider::queue::migration_sql;
use sqlx::{AssertSqlSafe, PgConnection};
use support::TestDatabase;

#[derive(Debug, Clone, Copy)]
pub enum Way {
    /// As the command, the chart and a host in Rust do it.
    Migrate,
    /// As Django does it.
    PrintedSql,
}

pub const WAYS: [Way; 2] = [Way::Migrate, Way::PrintedSql];

/// In statements, `:owner`, `:app`, `:member` (of the owner) and `:database` stand for their names. `none` is the superuser.
pub struct SchemaFixture {
    pub database: TestDatabase,
    pub connection: PgConnection,
}

impl SchemaFixture {
    pub async fn of(database: TestDatabase) -> Self {
        let mut site = Self { connection: database.connect().await, database };
        let roles = "create role :owner; create role :app; create role :member in role :owner;
                     grant create on schema public to public";
        site.run("none", roles).await;
        site
    }

    /// The dump of a release, which belongs to `:owner`.
    pub async fn restored(release: &str) -> Self {
        let mut site = Self::of(support::empty_database().await).await;
        site.run("none", "grant create on database :database to :owner").await;
        site.run(":owner", &support::releases::dump(release)).await;
        site.run("none", "reset all").await;
        site
    }

    fn named(&self, text: &str) -> AssertSqlSafe<String> {
        let name = self.database.name();
        let with = |text: String, role: &&str| text.replace(&format!(":{role}"), &format!("{name}_{role}"));
        AssertSqlSafe(["owner", "app", "member"].iter().fold(text.replace(":database", name), with))
    }

    pub async fn try_run(&mut self, role: &str, statements: &str) -> Result<(), String> {
        sqlx::raw_sql(self.named(&format!("set role {role}"))).execute(&mut self.connection).await.unwrap();
        let done = sqlx::raw_sql(self.named(statements)).execute(&mut self.connection).await;
        done.map(drop).map_err(|error| error.to_string())
    }

    pub async fn run(&mut self, role: &str, statements: &str) {
        self.try_run(role, statements).await.unwrap_or_else(|error| panic!("{error}, as {role} in: {statements:.300}"));
    }

    pub async fn texts(&mut self, query: &str) -> Vec<String> {
        self.run("none", "").await;
        sqlx::query_scalar(self.named(query)).fetch_all(&mut self.connection).await.unwrap()
    }

    pub async fn migrate(&mut self, role: &str, way: Way) -> Result<(), String> {
        self.run(role, "").await;
        match way {
            Way::Migrate => postrider::migrate(&mut self.connection).await.map_err(|error| format!("{error:?}")),
            Way::PrintedSql => self.try_run(role, &migration_sql(true)).await,
        }
    }

    /// Roles belong to the server, so they would outlive the database.
    pub async fn close(mut self) {
        self.run("none", "drop schema postrider, postrider_identity cascade").await;
        for role in [":app", ":member", ":owner"] {
            self.run("none", &format!("drop owned by {role} cascade; drop role {role}")).await;
        }
    }
}
