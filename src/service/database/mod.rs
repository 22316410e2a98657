//! Finds, opens and migrates the database, with failures that name the setting to change.

mod connection;
mod migration;
mod watch;

use std::error::Error as _;
use std::time::Duration;

use sqlx::PgConnection;
use sqlx::postgres::PgConnectOptions;

pub use self::connection::*;
pub use self::migration::{hold_if_restored, migrate};
use super::failure::{Exit, Failure, is_permission_denied};
use super::settings::Settings;
use super::settings::naming::SettingNameStyle;
use crate::model::time::duration;
use crate::primary::{DatabaseUrl, NotPrimaryError, Primary, TlsFiles, UrlError, dialled_host};
use crate::queue::{SchemaError, check_rights};

/// A database, and the time that connecting to it may take.
pub struct Database {
    /// The server that was the primary at first.
    pub options: PgConnectOptions,
    pub primary: Primary,
    pub(super) connect_timeout: Duration,
    is_private: bool,
    tls_files: TlsFiles,
    /// How the log names settings while it waits for the database.
    naming: SettingNameStyle,
    /// Replaces the URL setting in the log, if the host's code has given the database.
    source: Option<&'static str>,
}

impl std::fmt::Debug for Database {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Database").field("timeout", &self.connect_timeout).finish_non_exhaustive()
    }
}

impl Database {
    /// The one that the host has `given` in code, which `source` describes, or else the one that the settings name.
    pub(super) async fn from_settings(
        settings: &Settings,
        given: Option<Primary>,
        source: Option<&'static str>,
    ) -> Result<Self, Failure> {
        let database = match (given, settings.database_url.as_deref().filter(|url| !url.is_empty())) {
            (Some(primary), _) => Self::new(primary, settings.database_timeout),
            (None, Some(url)) => Self::from_url(url, settings.database_timeout).await?,
            (None, None) => {
                let next = "set it to the database of your own transactions, such as postgresql://app@db.internal/app";
                return Err(
                    Failure::new(Exit::Usage, "no database: --database-url (DATABASE_URL) is not set").advise(next)
                );
            }
        };
        Ok(Self { naming: settings.naming, source, ..database })
    }

    pub async fn from_url(url: &str, timeout: Duration) -> Result<Self, Failure> {
        let url: DatabaseUrl = url.parse().map_err(|error| url_failure(&error))?;
        let tls_files = url.tls_files.clone();
        let primary = Primary::find(url, timeout).await.map_err(|error| {
            let what = "cannot connect to a primary among the hosts of --database-url (DATABASE_URL)";
            let failure = Failure::new(Exit::Unreachable, what).because(&error);
            for reason in error.reasons() {
                if let NotPrimaryError::Failed(source) = reason
                    && let Some(advice) = tls_files.advice_for(source)
                {
                    return failure.advise(advice);
                }
            }
            failure.advise("check that the primary runs and is in the list").advise(connection::RAISE_TIMEOUT_HINT)
        })?;
        Ok(Self { tls_files, ..Self::new(primary, timeout) })
    }

    /// The program's private PostgreSQL.
    pub fn from_private_server(options: PgConnectOptions, timeout: Duration) -> Self {
        Self { is_private: true, ..Self::new(options.into(), timeout) }
    }

    fn new(primary: Primary, timeout: Duration) -> Self {
        Self {
            options: primary.options(),
            primary,
            connect_timeout: timeout.min(duration::MAX_DURATION),
            is_private: false,
            tls_files: TlsFiles::default(),
            naming: SettingNameStyle::Flags,
            source: None,
        }
    }

    /// True for a private PostgreSQL, also if another process runs it. The start always migrates it, because no
    /// operator does.
    pub const fn is_private(&self) -> bool {
        self.is_private
    }

    /// The failure for work that ran out of time. The server may have answered many of its statements.
    pub fn timeout_failure(&self, within: Duration) -> Failure {
        Failure::new(Exit::Unreachable, format!("the work in the {} did not finish within {within:?}", self.describe()))
    }

    /// Describes the database for people, without the password.
    pub fn describe(&self) -> String {
        let user = self.options.get_username();
        let port = self.options.get_port();
        let host = dialled_host(&self.options);
        let database = self.options.get_database().unwrap_or(user);
        format!("database {database} on {host}:{port} as {user}")
    }
}

/// Checks that the schema fits this release. If the role may not read it, the error says what to grant.
pub async fn check_schema(connection: &mut PgConnection) -> Result<(), SchemaError> {
    let checked = crate::schema::check_schema(&mut *connection).await;
    if matches!(&checked, Err(SchemaError::Database(error)) if is_permission_denied(error)) {
        check_table_privileges(connection).await?;
    }
    checked
}

/// Checks the role's privileges on the tables of the queue, and on those of the identity schema if the database has it.
pub async fn check_table_privileges(connection: &mut PgConnection) -> Result<(), sqlx::Error> {
    // Unlike `has_identity_schema`, this needs no privilege.
    let has_identity = sqlx::query_scalar("select pg_catalog.to_regnamespace('postrider_identity') is not null");
    let schemas: &[&str] = if has_identity.fetch_one(&mut *connection).await? {
        &["postrider", "postrider_identity"]
    } else {
        &["postrider"]
    };
    check_rights(connection, schemas).await
}

fn url_failure(error: &UrlError) -> Failure {
    let failure = Failure::new(Exit::Usage, format!("--database-url (DATABASE_URL) {}", error.problem()));
    let failure = error.source().into_iter().fold(failure, Failure::because);
    error.advice().iter().fold(failure, Failure::advise)
}
