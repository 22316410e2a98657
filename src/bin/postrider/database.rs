//! Finds the database of a command: the one of `--database-url`, or else the private PostgreSQL in `--data`.

use std::ops::Deref;
use std::path::PathBuf;

use postrider::internal::database as service;
use postrider::local::postgres::{self, Binaries, Error, Found, Options, PrivatePostgres, default_data_folder};
use sqlx::postgres::PgConnectOptions;

use super::arguments::GlobalArguments;
use super::failure::{Exit, Failure};

const PRIVATE_DATABASE_NAME: &str = "postrider";

/// A database, and its server if this process runs it.
pub(super) struct CommandDatabase {
    inner: service::Database,
    /// A private PostgreSQL, which stops when this value is dropped.
    pub(super) server: Option<PrivatePostgres>,
}

impl Deref for CommandDatabase {
    type Target = service::Database;

    fn deref(&self) -> &Self::Target {
        &self.inner
    }
}

impl CommandDatabase {
    /// The named database, or else the existing private PostgreSQL, started if it does not run. Never creates one.
    pub(super) async fn open(global: &GlobalArguments) -> Result<Self, Failure> {
        if let Some(url) = configured_url(global) {
            return Self::from_url(url, global).await;
        }
        let data = data_folder(global)?;
        match postgres::look(&data).map_err(to_failure)? {
            Found::Running(attached) => {
                Ok(Self::from_private_server(global, attached.connect_options(PRIVATE_DATABASE_NAME), None))
            }
            Found::Stopped => Self::start_private_server(global, data).await,
            Found::Nothing => Err(Failure::new(
                Exit::Usage,
                format!("no database: DATABASE_URL is not set, and {} contains no private PostgreSQL", data.display()),
            )
            .advise("set --database-url or DATABASE_URL")
            .advise("or pass the same --data as to `postrider serve`, which creates a private PostgreSQL")),
        }
    }

    /// The named database, or else the private PostgreSQL, created if there is none.
    pub(super) async fn open_or_create(global: &GlobalArguments) -> Result<Self, Failure> {
        match configured_url(global) {
            Some(url) => Self::from_url(url, global).await,
            None => Self::start_private_server(global, data_folder(global)?).await,
        }
    }

    pub(super) async fn from_url(url: &str, global: &GlobalArguments) -> Result<Self, Failure> {
        Ok(Self { inner: service::Database::from_url(url, global.database_timeout).await?, server: None })
    }

    fn from_private_server(
        global: &GlobalArguments,
        options: PgConnectOptions,
        server: Option<PrivatePostgres>,
    ) -> Self {
        Self { inner: service::Database::from_private_server(options, global.database_timeout), server }
    }

    async fn start_private_server(global: &GlobalArguments, data: PathBuf) -> Result<Self, Failure> {
        let binaries = Binaries::find(global.pg_bin.as_deref()).map_err(to_failure)?;
        let server = PrivatePostgres::start(Options::new(binaries, data)).await.map_err(to_failure)?;
        server.ensure_database(PRIVATE_DATABASE_NAME).await.map_err(to_failure)?;
        Ok(Self::from_private_server(global, server.connect_options(PRIVATE_DATABASE_NAME), Some(server)))
    }

    /// The command line that opens psql on the database, if this process runs the server.
    pub(super) fn psql_command(&self) -> Option<String> {
        self.server.as_ref().map(|server| server.psql_command(PRIVATE_DATABASE_NAME))
    }

    /// The URL for applications, if this process runs the server.
    pub(super) fn private_url(&self) -> Option<String> {
        self.server.as_ref().map(|server| server.url(PRIVATE_DATABASE_NAME))
    }

    /// Stops the server, if this process runs it.
    pub(super) async fn close(self) -> Result<(), Failure> {
        match &self.server {
            Some(server) => server.stop().await.map_err(to_failure),
            None => Ok(()),
        }
    }
}

fn configured_url(global: &GlobalArguments) -> Option<&str> {
    global.database_url.as_deref().filter(|url| !url.is_empty())
}

/// Whether a URL was given and is empty. Call it only without a [`configured_url`]: the settings leave out a variable
/// that has only quotes or white space.
fn has_empty_url(global: &GlobalArguments) -> bool {
    global.database_url.is_some() || std::env::var_os("DATABASE_URL").is_some()
}

/// `dev` and the demo fill in a folder of their own. No other command gets a default: if a deployment lacked its URL, a
/// private database would be ready, and the application's messages would expire in the real one.
fn data_folder(global: &GlobalArguments) -> Result<PathBuf, Failure> {
    global.data.clone().ok_or_else(|| {
        let problem = if has_empty_url(global) { "is empty" } else { "is not set" };
        Failure::new(Exit::Usage, format!("no database: DATABASE_URL {problem}"))
            .advise("set DATABASE_URL or --database-url to your application's database")
            .advise("for the database of `postrider dev`, set POSTRIDER_SETTINGS as it prints")
            .advise(private_database_advice())
    })
}

/// Names the folder that 0.12.0 used without `--data`, if it has a database.
fn private_database_advice() -> String {
    let has_database = |folder: &PathBuf| matches!(postgres::look(folder), Ok(Found::Running(_) | Found::Stopped));
    match default_data_folder().ok().filter(has_database) {
        Some(folder) => format!("for the private PostgreSQL in {}, pass that folder as --data", folder.display()),
        None => "for a private PostgreSQL, name its folder with --data (POSTRIDER_DATA)".to_owned(),
    }
}

/// The failure for an error of the private PostgreSQL, with an exit code that tells a wrong setting from an unreachable
/// server.
fn to_failure(error: Error) -> Failure {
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
        _ => failure.advise("to use another PostgreSQL instead, set DATABASE_URL"),
    }
}
