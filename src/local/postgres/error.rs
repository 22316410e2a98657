//! The errors of a private PostgreSQL.

use std::io;
use std::path::{Path, PathBuf};

use super::binaries::OLDEST_MAJOR;

/// The reason that a private PostgreSQL could not be found, started or stopped. Most messages say how to fix the
/// problem.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// None of the searched folders holds both `initdb` and `postgres`.
    #[error(
        "PostgreSQL {OLDEST_MAJOR} or newer is needed, but no initdb and postgres were found in {searched}; \
         install them with `apt-get install postgresql` or `dnf install postgresql-server`, or name their folder in \
         POSTRIDER_PG_BIN; without root, use `conda install -c conda-forge postgresql`, or scripts/get-postgres.sh of \
         Postrider's source"
    )]
    BinariesMissing {
        /// The places that were searched, for display.
        searched: String,
    },
    /// The binaries that were found belong to an unsupported old release.
    #[error(
        "PostgreSQL {OLDEST_MAJOR} or newer is needed, but {} holds {version}; \
         install a newer one with `apt-get install postgresql` or `conda install -c conda-forge postgresql`, or run \
         scripts/get-postgres.sh of Postrider's source",
        folder.display()
    )]
    BinariesTooOld {
        /// The folder that holds the binaries.
        folder: PathBuf,
        /// The release that the binaries print, for example `13.4`.
        version: String,
    },
    /// `postgres --version` did not run or did not print a version.
    #[error("cannot find out the version of {}: {reason}", program.display())]
    BinariesUnusable {
        /// The program that was run.
        program: PathBuf,
        /// The failure or the unexpected output.
        reason: String,
    },
    /// There is no default data folder, because neither `HOME` nor `XDG_STATE_HOME` is set.
    #[error("neither HOME nor XDG_STATE_HOME is set; name a data folder with --data")]
    NoHome,
    /// Another live process owns the data folder.
    #[error("data folder {} is in use by {}", folder.display(), describe_process(*pid))]
    InUse {
        /// The data folder.
        folder: PathBuf,
        /// The owner's process id, if it could be read.
        pid: Option<u32>,
    },
    /// The folder holds files but no mark of Postrider. Nothing in it was changed.
    #[error(
        "{} is not empty and was not made by Postrider; nothing in it was touched: \
         choose another folder with --data",
        folder.display()
    )]
    Foreign {
        /// The folder that was refused.
        folder: PathBuf,
    },
    /// Postrider made the folder, but the database cluster in it is incomplete.
    #[error("{} is not a complete database cluster; move it away to start with an empty one", cluster.display())]
    NotACluster {
        /// The cluster's folder.
        cluster: PathBuf,
    },
    /// The cluster belongs to another major release than the binaries.
    #[error(
        "{} was made by PostgreSQL {made_by}, but the binaries found are {binaries}; \
         name the folder of the right ones in POSTRIDER_PG_BIN, or choose another folder with --data",
        cluster.display()
    )]
    OtherRelease {
        /// The cluster's folder.
        cluster: PathBuf,
        /// The major release that made the cluster, from its `PG_VERSION`.
        made_by: String,
        /// The major release of the binaries.
        binaries: u32,
    },
    /// PostgreSQL refuses to run as root, and no other user can reach the folder or the binaries.
    #[error(
        "PostgreSQL does not run as root, and no other user can enter {}: \
         run as a normal user, or choose a folder that others may enter (such as /var/lib/postrider) with --data",
        folder.display()
    )]
    NoAccount {
        /// The data folder.
        folder: PathBuf,
    },
    /// `initdb` failed.
    #[error("initdb failed ({status}); the end of {}:\n{tail}", log.display())]
    InitFailed {
        /// The exit status.
        status: String,
        /// The log file.
        log: PathBuf,
        /// The log's last lines.
        tail: String,
    },
    /// The server ended during its start or was not ready in time.
    #[error("PostgreSQL did not start: {reason}; the end of {}:\n{tail}", log.display())]
    StartFailed {
        /// The reason.
        reason: String,
        /// The log file.
        log: PathBuf,
        /// The log's last lines.
        tail: String,
    },
    /// The server ended without a request to stop.
    #[error("PostgreSQL ended unexpectedly ({status}); the end of {}:\n{tail}", log.display())]
    Ended {
        /// The exit status.
        status: String,
        /// The log file.
        log: PathBuf,
        /// The log's last lines.
        tail: String,
    },
    /// The server did not end after any signal, not even SIGKILL.
    #[error("PostgreSQL (pid {pid}) does not stop; end it with `kill -INT {pid}`")]
    DoesNotStop {
        /// The server's process id.
        pid: u32,
    },
    /// A call to the operating system failed.
    #[error("cannot {doing} {}", path.display())]
    Io {
        /// The failed action, as a verb.
        doing: &'static str,
        /// The path that the action was for.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// The server runs, but a database in it could not be created or opened.
    #[error("cannot prepare the database {database:?}")]
    Database {
        /// The database's name.
        database: String,
        /// The cause.
        #[source]
        source: sqlx::Error,
    },
}

impl Error {
    /// Creates an error in `map_err`. `doing` is a verb, as in "could not **create** /var/lib/postrider".
    pub(super) fn io(doing: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        move |source| Self::Io { doing, path, source }
    }
}

fn describe_process(pid: Option<u32>) -> String {
    pid.map_or_else(|| "another process".to_owned(), |pid| format!("pid {pid}"))
}
