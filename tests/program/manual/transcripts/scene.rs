//! Sets up the database of a guide, and plays events such as a stopped server.

use postrider::local::postgres::{Binaries, Options, PrivatePostgres};
use sqlx::{AssertSqlSafe, Connection, PgConnection};
use tempfile::TempDir;

use support::releases::{self, LAST};
use support::{TempDirExt, TestDatabase, temp_dir};

pub struct Scene {
    /// The guide's `DATABASE_URL`.
    pub url: String,
    /// The program's words for this scene, and the guide's words for them.
    pub aliases: Vec<(String, String)>,
    servers: Servers,
}

enum Servers {
    Shared(TestDatabase),
    /// The first is the primary.
    Own {
        servers: Vec<PrivatePostgres>,
        _folder: TempDir,
    },
}

impl Scene {
    pub async fn empty() -> Self {
        let scene = Self::of(support::empty_granted_database().await);
        // An example creates its own table.
        scene.sql("grant create on schema public to public").await;
        scene
    }

    /// The schema and functions that the last release left, with one endpoint. A row among the replicas stands for its `serve`.
    pub async fn of_last_release(endpoint: &str) -> Self {
        let scene = Self::of(support::empty_database().await);
        scene.sql(&releases::dump(LAST)).await;
        scene
            .sql(&format!(
                "truncate postrider.deliveries, postrider.delivery_holds, postrider.delivery_lanes,
                          postrider.delivery_orderings, postrider.delivery_releases, postrider.replicas,
                          postrider.webhook_endpoints, postrider.bodies, postrider.channel_activity,
                          postrider.operator_plans, postrider.postponed_cancels, postrider.relay_budgets,
                          postrider.delivery_wakes cascade;
                 -- The scene shows the original database, and no copy of it.
                 update postrider.channels set served_in = null, marked_by = null;
                 insert into postrider.webhook_endpoints (id, owner, url, event_types)
                      values (gen_random_uuid(), 'acme', '{endpoint}', '{{*}}');
                 insert into postrider.replicas (id, release, channels, started_at, seen_at)
                      values ('fa1b6854', '{LAST}', '{{}}', now() - interval '1 hour', now() + interval '1 hour')"
            ))
            .await;
        scene
    }

    fn of(database: TestDatabase) -> Self {
        let (url, options) = (database.url(), database.url().parse::<sqlx::postgres::PgConnectOptions>().unwrap());
        let host = options.get_socket().map_or(options.get_host().to_owned(), |folder| folder.display().to_string());
        let real = format!("{} on {host}:{} as {}", database.name(), options.get_port(), options.get_username());
        let aliases = vec![(real, "shop on db.internal:5432 as shop".to_owned())];
        Self { url, aliases, servers: Servers::Shared(database) }
    }

    /// A primary `db1` and its synchronous standby `db2`.
    pub async fn with_a_standby() -> Self {
        let folder = temp_dir();
        let options = |name: &str| Options::new(Binaries::find(None).unwrap(), folder.join(name));
        let new = PrivatePostgres::start(options("db1").throw_away()).await.unwrap();
        new.ensure_database("shop").await.unwrap();
        new.stop().await.unwrap();
        let copy = tokio::process::Command::new("cp").args(["-a", &folder.arg("db1"), &folder.arg("db2")]).status();
        assert!(copy.await.unwrap().success());
        std::fs::write(folder.join("db2/pg/standby.signal"), "").unwrap();

        let socket =
            |server: &PrivatePostgres| server.connect_options("shop").get_socket().unwrap().display().to_string();
        let db1 = PrivatePostgres::start(options("db1").setting("synchronous_standby_names", "*")).await.unwrap();
        let source = format!("host={} port=5432 user=postgres", socket(&db1));
        let db2 = PrivatePostgres::start(options("db2").setting("primary_conninfo", source)).await.unwrap();
        let (first, second) = (socket(&db1), socket(&db2));
        let url = format!("postgresql:///shop?host={first},{second}&user=postgres&target_session_attrs=read-write");
        // These servers listen on sockets, and the guide's on TCP.
        let aliases = [
            (&*first, "db1"),
            (&*second, "db2"),
            (" as postgres", " as shop"),
            ("no server listens there: its socket file does not exist", "connection refused: no server listens there"),
        ];
        let aliases = aliases.map(|(real, shown)| (real.to_owned(), shown.to_owned())).into();
        Self { url, aliases, servers: Servers::Own { servers: vec![db1, db2], _folder: folder } }
    }

    /// Runs statements as a superuser, on the first server that still runs.
    pub async fn sql(&self, statements: &str) {
        let mut connection = match &self.servers {
            Servers::Shared(database) => database.connect().await,
            Servers::Own { servers, .. } => PgConnection::connect(&servers[0].url("shop")).await.unwrap(),
        };
        sqlx::raw_sql(AssertSqlSafe(statements)).execute(&mut connection).await.unwrap();
        connection.close().await.unwrap();
    }

    /// Does what a comment in the guide says.
    pub async fn play(&mut self, direction: &str) {
        match (direction, &mut self.servers) {
            ("db1 stops", Servers::Own { servers, .. }) => servers.remove(0).stop().await.unwrap(),
            ("the old replica stops", _) => self.sql("delete from postrider.replicas where id = 'fa1b6854'").await,
            _ => panic!("this scene cannot play {direction:?}"),
        }
    }
}
