//! Finds a private PostgreSQL that another process owns, and connects to it.

use std::fs;
use std::path::{Path, PathBuf};

use sqlx::postgres::{PgConnectOptions, PgSslMode};

use super::error::Error;
use super::folder::{self, FolderLockState};
use super::{SUPERUSER, folder::PORT};

/// The content of a data folder.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Found {
    /// No private PostgreSQL. None was created here, or its creation did not finish.
    Nothing,
    /// A server that is not running.
    Stopped,
    /// A server that another process owns and that is running or about to run.
    Running(Attached),
}

/// Access to a server that another process owns. That server may end at any time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Attached {
    run_folder: PathBuf,
}

impl Attached {
    /// Returns the options to connect to `database` as its superuser.
    #[must_use]
    pub fn connect_options(&self, database: &str) -> PgConnectOptions {
        connect_options(&self.run_folder, database)
    }
}

/// Finds out what a data folder contains. Changes nothing and creates no folder.
///
/// # Errors
/// [`Error::Foreign`], [`Error::NotACluster`], or [`Error::Io`] if the folder cannot be read.
pub fn look(data: &Path) -> Result<Found, Error> {
    let root = match fs::canonicalize(data) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Found::Nothing),
        result => result.map_err(Error::io("find", data))?,
    };
    match folder::read_lock_state(&root)? {
        FolderLockState::Uninitialized => Ok(Found::Nothing),
        FolderLockState::Unlocked if folder::has_complete_cluster(&root.join("pg"))? => Ok(Found::Stopped),
        FolderLockState::Unlocked => Ok(Found::Nothing),
        FolderLockState::Locked => Ok(Found::Running(Attached { run_folder: folder::socket_folder(&root) })),
    }
}

pub(super) fn connect_options(run_folder: &Path, database: &str) -> PgConnectOptions {
    let options = PgConnectOptions::new_without_pgpass().socket(run_folder).port(PORT);
    options.username(SUPERUSER).database(database).ssl_mode(PgSslMode::Disable)
}
