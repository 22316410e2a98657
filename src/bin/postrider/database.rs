//! Finds the database of a command: the one that its settings name, or else the private PostgreSQL.

use std::ops::Deref;
use std::path::PathBuf;

use postrider::internal::database as service;
use postrider::local::postgres::{self, Binaries, Error, Found, Options, PrivatePostgres, default_data_folder};
use sqlx::postgres::PgConnectOptions;

use super::arguments::Global;
use super::failure::{Exit, Failure};

/// The name of the database in a private PostgreSQL.
const PRIVATE_DATABASE: &str = "postrider";

/// A database, and its server if this process runs it.
pub(super) struct Database {
    reached: service::Database,
    /// A private PostgreSQL, which stops when this value is dropped.
    pub(super) server: Option<PrivatePostgres>,
}

impl Deref for Database {
    type Target = service::Database;

    fn deref(&self) -> &Self::Target {
        &self.reached
    }
}

impl Database {
    /// The named database, or else the existing private PostgreSQL, started if it does not run. Never creates one.
    pub(super) async fn existing(global: &Global) -> Result<Self, Failure> {
        if let Some(url) = named(global) {
            return Self::at(url, global).await;
        }
        let data = data_folder(global)?;
        match postgres::look(&data).map_err(failure)? {
            Found::Running(attached) => Ok(Self::private(global, attached.connect_options(PRIVATE_DATABASE), None)),
            Found::Stopped => Self::start(global, data).await,
            Found::Nothing => Err(Failure::new(
                Exit::Usage,
                format!("no database: DATABASE_URL is not set, and {} contains no private PostgreSQL", data.display()),
            )
            .advise("set --database-url or DATABASE_URL")
            .advise("or pass the same --data as to `postrider serve`, which creates a private PostgreSQL")),
        }
    }

    /// The named database, or else the private PostgreSQL, created if there is none.
    pub(super) async fn existing_or_new(global: &Global) -> Result<Self, Failure> {
        match named(global) {
            Some(url) => Self::at(url, global).await,
            None => {
                let data = data_folder(global)?;
                if std::env::var_os("DATABASE_URL").is_some_and(|url| url.is_empty()) {
                    let data = data.display();
                    tracing::warn!(%data, "DATABASE_URL is empty, so the deliveries are in a private PostgreSQL here");
                }
                Self::start(global, data).await
            }
        }
    }

    pub(super) async fn at(url: &str, global: &Global) -> Result<Self, Failure> {
        Ok(Self { reached: service::Database::from_url(url, global.database_timeout).await?, server: None })
    }

    fn private(global: &Global, options: PgConnectOptions, server: Option<PrivatePostgres>) -> Self {
        Self { reached: service::Database::from_private_server(options, global.database_timeout), server }
    }

    async fn start(global: &Global, data: PathBuf) -> Result<Self, Failure> {
        let binaries = Binaries::find(global.pg_bin.as_deref()).map_err(failure)?;
        let server = PrivatePostgres::start(Options::new(binaries, data)).await.map_err(failure)?;
        server.ensure_database(PRIVATE_DATABASE).await.map_err(failure)?;
        Ok(Self::private(global, server.connect_options(PRIVATE_DATABASE), Some(server)))
    }

    /// The command line that opens psql on the database, if this process runs the server.
    pub(super) fn psql_command(&self) -> Option<String> {
        self.server.as_ref().map(|server| server.psql_command(PRIVATE_DATABASE))
    }

    /// The URL for applications, if this process runs the server.
    pub(super) fn private_url(&self) -> Option<String> {
        self.server.as_ref().map(|server| server.url(PRIVATE_DATABASE))
    }

    /// Stops the server, if this process runs it.
    pub(super) async fn close(self) -> Result<(), Failure> {
        match &self.server {
            Some(server) => server.stop().await.map_err(failure),
            None => Ok(()),
        }
    }
}

fn named(global: &Global) -> Option<&str> {
    global.database_url.as_deref().filter(|url| !url.is_empty())
}

fn data_folder(global: &Global) -> Result<PathBuf, Failure> {
    match &global.data {
        Some(data) => Ok(data.clone()),
        None => default_data_folder().map_err(failure),
    }
}

/// The failure for an error of the private PostgreSQL, with an exit code that tells a wrong setting from an unreachable
/// server.
fn failure(error: Error) -> Failure {
    let exit = match error {
        Error::BinariesMissing { .. }
        | Error::BinariesTooOld { .. }
        | Error::BinariesUnusable { .. }
        | Error::NoHome
        | Error::Foreign { .. }
        | Error::NotACluster { .. }
        | Error::OtherRelease { .. }
        | Error::NoAccount { .. } => Exit::Usage,
        Error::InitFailed { .. } | Error::StartFailed { .. } | Error::Database { .. } => Exit::Unreachable,
        _ => Exit::Failed,
    };
    let failure = Failure::new(exit, "cannot use the private PostgreSQL").because(&error);
    match error {
        Error::InUse { .. } => {
            failure.advise("stop that process, choose another folder with --data, or set DATABASE_URL")
        }
        Error::BinariesMissing { .. } | Error::BinariesTooOld { .. } => {
            failure.advise("or set DATABASE_URL to a PostgreSQL that runs already, for example in a container")
        }
        _ => failure,
    }
}
