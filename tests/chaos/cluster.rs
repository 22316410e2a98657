//! A private PostgreSQL that can be killed and comes back with every commit that it had acknowledged.

use std::path::{Path, PathBuf};

use postrider::private_postgres::{Binaries, Options, PrivatePostgres};
use sqlx::postgres::PgConnectOptions;
use sqlx::{ConnectOptions, PgConnection};

use crate::processes::{Signal, send};

pub const DATABASE: &str = "chaos";

pub struct Cluster {
    options: Options,
    folder: PathBuf,
    server: Option<PrivatePostgres>,
}

impl Cluster {
    pub async fn start(folder: &Path, settings: &[(&str, &str)]) -> Self {
        let mut options = Options::new(Binaries::find(None).unwrap(), folder).throw_away();
        // An acknowledged commit has reached the kernel, so it outlives the server, though not the machine.
        for (name, value) in [("synchronous_commit", "on"), ("max_connections", "100")].iter().chain(settings) {
            options = options.setting(name, value);
        }
        let server = PrivatePostgres::start(options.clone()).await.unwrap();
        Self { options, folder: folder.to_owned(), server: Some(server) }
    }

    pub async fn create_database(&self) {
        self.server().ensure_database(DATABASE).await.unwrap();
    }

    fn server(&self) -> &PrivatePostgres {
        self.server.as_ref().unwrap()
    }

    pub fn options(&self) -> PgConnectOptions {
        self.server().connect_options(DATABASE).disable_statement_logging()
    }

    /// Connects directly, not through a proxy.
    pub async fn connect(&self) -> PgConnection {
        self.options().connect().await.unwrap()
    }

    /// The socket that the proxies connect to. It is the same after a restart.
    pub fn socket(&self) -> PathBuf {
        self.options().get_socket().unwrap().join(format!(".s.PGSQL.{}", self.options().get_port()))
    }

    /// The data folder.
    pub fn data(&self) -> PathBuf {
        self.folder.join("pg")
    }

    /// Kills the postmaster with SIGKILL. Its backends notice and end, at once or after their statement.
    pub async fn kill(&mut self) {
        let server = self.server.take().unwrap();
        send(server.pid(), Signal::Kill);
        server.ended().await;
        server.stop().await.unwrap();
    }

    /// Stops the server in order: it ends its sessions and writes a checkpoint.
    pub async fn stop(&mut self) {
        self.server.take().unwrap().stop().await.unwrap();
    }

    /// Tries twice. A start fails while backends of a killed server are left, and their last log lines can hide that
    /// cause from [`PrivatePostgres::start`].
    pub async fn start_again(&mut self) {
        let start = || PrivatePostgres::start(self.options.clone());
        self.server = Some(match start().await {
            Ok(server) => server,
            Err(_) => start().await.unwrap(),
        });
    }
}
