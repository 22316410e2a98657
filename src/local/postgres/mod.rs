//! Runs a private PostgreSQL for the process that needs it, so that you can try Postrider without a server or an
//! administrator.
//!
//! A host needs it only for examples and tests that have no database server.
//!
//! Needs the feature `cli`.
//!
//! Guarantees:
//! - The server listens on a Unix socket in a folder that only its own user and root can enter. It does not listen on a
//!   network.
//! - The server ends when its owner ends, even by SIGKILL. If it ever outlives its owner, the next start stops it.
//! - The data survives restarts and crashes. An interrupted initdb is repeated.
//! - A data folder has one owner at a time. A folder that Postrider did not make is never changed.
//!
//! Do not use it in production. The data is on one machine without a backup, and other administrators of the machine
//! can read it.
//!
//! A data folder holds `postrider.lock` (locked by the owner, with its pid), `pg` (PostgreSQL's own data folder), `run`
//! (the socket) and `postgres.log`.

mod account;
mod attach;
mod binaries;
mod error;
mod folder;
mod leftover;
mod options;
mod server;

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::Signal;
use sqlx::postgres::PgConnectOptions;
use sqlx::{AssertSqlSafe, ConnectOptions, Connection};

use account::SystemAccount;
use folder::LockedDataFolder;
use server::ServerProcess;

use crate::model::mutex::IgnorePoison;

pub use attach::{Attached, Found, look};
pub use binaries::{Binaries, OLDEST_MAJOR};
pub use error::Error;
pub use options::{Options, default_data_folder};

/// The superuser's name in every private PostgreSQL.
const SUPERUSER: &str = "postgres";

/// A running private PostgreSQL.
///
/// Dropping this value stops the server and blocks until it has ended. This normally takes well under a second and
/// never more than 20 s.
#[derive(Debug)]
pub struct PrivatePostgres {
    running: Arc<RunningServer>,
}

#[derive(Debug)]
struct RunningServer {
    server: ServerProcess,
    run_folder: PathBuf,
    log: PathBuf,
    log_start: u64,
    /// `None` once the server was stopped.
    folder: Mutex<Option<LockedDataFolder>>,
}

impl PrivatePostgres {
    /// Starts the server and returns when it accepts connections. Creates a cluster if the folder has none, and stops a
    /// server that outlived its owner. If the future is dropped early, the server is stopped.
    ///
    /// # Errors
    /// [`Error::InUse`] if another process owns the folder, [`Error::Foreign`] if Postrider did not make it,
    /// [`Error::NoAccount`] if the caller is root and no other user can enter the folder. See [`Error`] for the others.
    pub async fn start(options: Options) -> Result<Self, Error> {
        let data = options.data.clone();
        run_blocking(&data, move || Self::start_blocking(options)).await
    }

    /// Starts the server like [`PrivatePostgres::start`], for callers without an async runtime.
    ///
    /// # Errors
    /// See [`PrivatePostgres::start`].
    pub fn start_blocking(options: Options) -> Result<Self, Error> {
        let folder = LockedDataFolder::open(&options.data)?;
        let cluster = folder.cluster_path();
        let is_initialized = folder::has_complete_cluster(&cluster)?;
        if is_initialized {
            check_major_version(&cluster, &options.binaries)?;
        }

        let account = SystemAccount::choose(&options.binaries, folder.root())?;
        if is_initialized {
            leftover::stop_orphaned_server(&cluster)?;
            account.chown_recursively(&cluster)?;
        } else {
            run_initdb(&options, &folder, account)?;
        }

        let run_folder = folder.create_socket_folder(account)?;
        let deadline = Instant::now() + options.start_timeout;
        loop {
            let log_start = log_length(&folder)?;
            let server = spawn_server(&options, &folder, account, &run_folder)?;
            let log = folder.log_path();
            let Err(reason) = wait_until_ready(&server, &cluster, deadline) else {
                let folder = Mutex::new(Some(folder));
                let running = Arc::new(RunningServer { server, run_folder, log, log_start, folder });
                return Ok(Self { running });
            };

            server.stop();
            let tail = folder::log_tail(&log, log_start);
            // Backends of a killed server end by themselves, but one with a long statement finishes it first. Wait for
            // them.
            if tail.contains("pre-existing shared memory block") && Instant::now() < deadline {
                thread::sleep(Duration::from_millis(100));
                continue;
            }
            return Err(Error::StartFailed { reason, log, tail });
        }
    }

    /// Creates the database if it does not exist yet.
    ///
    /// # Errors
    /// [`Error::Database`].
    pub async fn ensure_database(&self, name: &str) -> Result<(), Error> {
        let ensure = async {
            let mut connection = self.connect_options(SUPERUSER).connect().await?;
            let exists = sqlx::query("select from pg_database where datname = $1").bind(name);
            if exists.fetch_optional(&mut connection).await?.is_none() {
                let create = format!("create database \"{}\"", name.replace('"', "\"\""));
                sqlx::query(AssertSqlSafe(create)).execute(&mut connection).await?;
            }
            connection.close().await
        };
        ensure.await.map_err(|source| Error::Database { database: name.to_owned(), source })
    }

    /// Returns the options to connect to `database` as its superuser.
    #[must_use]
    pub fn connect_options(&self, database: &str) -> PgConnectOptions {
        attach::connect_options(&self.running.run_folder, database)
    }

    /// Returns the same options as a URL for sqlx, psql and every other program that uses libpq:
    /// `postgresql:///postrider?host=/var/lib/postrider/run&user=postgres`.
    #[must_use]
    pub fn url(&self, database: &str) -> String {
        let encode = |text: &str| -> String {
            let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"/-._~".contains(&byte);
            text.bytes().map(|b| if plain(b) { char::from(b).into() } else { format!("%{b:02X}") }).collect()
        };
        let database = encode(database);
        let host = encode(&self.running.run_folder.to_string_lossy());
        format!("postgresql:///{database}?host={host}&port={}&user={SUPERUSER}&sslmode=disable", folder::PORT)
    }

    /// Returns a shell command that opens psql on `database`. Only root and the server's own user can reach the socket.
    #[must_use]
    pub fn psql_command(&self, database: &str) -> String {
        let quote = |text: &str| format!("'{}'", text.replace('\'', r"'\''"));
        let host = quote(&self.running.run_folder.to_string_lossy());
        format!("psql -h {host} -U {SUPERUSER} -d {}", quote(database))
    }

    /// Returns the server's process id, for display. The process may have ended.
    #[must_use]
    pub fn pid(&self) -> u32 {
        self.running.server.pid()
    }

    /// Returns the path of the server's log. The log is kept when the server restarts. A start renames it if it is over
    /// 16 MiB.
    #[must_use]
    pub fn log(&self) -> &Path {
        &self.running.log
    }

    /// Waits until the server has ended and returns [`Error::Ended`] with its exit status. Use it in a `select!` beside
    /// work that needs the server. It also completes after [`PrivatePostgres::stop`].
    pub async fn ended(&self) -> Error {
        let status = self.running.server.wait_for_exit().await.to_string();
        let log = self.running.log.clone();
        let tail = folder::log_tail(&log, self.running.log_start);
        Error::Ended { status, log, tail }
    }

    /// Stops the server, ends its sessions and releases the folder. Calling it again does nothing.
    ///
    /// The server has 10 s to shut down. After that it is stopped without a checkpoint, which loses no data but makes
    /// the next start run a recovery.
    ///
    /// # Errors
    /// [`Error::DoesNotStop`]. The folder then stays locked.
    pub async fn stop(&self) -> Result<(), Error> {
        let running = Arc::clone(&self.running);
        run_blocking(&self.running.log, move || running.stop()).await
    }
}

impl Drop for PrivatePostgres {
    fn drop(&mut self) {
        if let Err(error) = self.running.stop() {
            tracing::error!(%error, "cannot stop the private PostgreSQL; it still runs");
        }
    }
}

impl RunningServer {
    fn stop(&self) -> Result<(), Error> {
        let mut folder = self.folder.locked();
        if !self.server.stop() {
            return Err(Error::DoesNotStop { pid: self.server.pid() });
        }
        match folder.take() {
            Some(folder) => folder.remove_socket_folder(),
            None => Ok(()),
        }
    }
}

async fn run_blocking<T: Send + 'static>(
    path: &Path,
    work: impl FnOnce() -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    match tokio::task::spawn_blocking(work).await {
        Ok(result) => result,
        Err(error) => match error.try_into_panic() {
            Ok(panic) => std::panic::resume_unwind(panic),
            // The runtime is shutting down.
            Err(error) => Err(Error::io("set up", path)(error.into())),
        },
    }
}

fn check_major_version(cluster: &Path, binaries: &Binaries) -> Result<(), Error> {
    let path = cluster.join("PG_VERSION");
    let made_by = std::fs::read_to_string(&path).map_err(Error::io("read", &path))?.trim().to_owned();
    if made_by == binaries.major().to_string() {
        return Ok(());
    }
    Err(Error::OtherRelease { cluster: cluster.to_owned(), made_by, binaries: binaries.major() })
}

fn run_initdb(options: &Options, folder: &LockedDataFolder, account: SystemAccount) -> Result<(), Error> {
    let unfinished = folder.create_staging_cluster(account)?;
    let log_start = log_length(folder)?;
    let program = options.binaries.program_path("initdb");
    let mut command = Command::new(&program);
    command.args(["--encoding=UTF8", "--locale=C", "--auth=trust", "--no-instructions"]);
    command.arg(format!("--username={SUPERUSER}")).arg("--pgdata").arg(&unfinished);
    if options.throw_away {
        command.arg("--no-sync");
    }
    prepare_command(&mut command, folder, account, Signal::TERM)?;
    let status = command.status().map_err(Error::io("run", &program))?;
    if !status.success() {
        let log = folder.log_path();
        let tail = folder::log_tail(&log, log_start);
        return Err(Error::InitFailed { status: status.to_string(), log, tail });
    }
    folder.promote_staging_cluster(&unfinished)
}

fn spawn_server(
    options: &Options,
    folder: &LockedDataFolder,
    account: SystemAccount,
    run_folder: &Path,
) -> Result<ServerProcess, Error> {
    let program = options.binaries.program_path("postgres");
    let mut command = Command::new(&program);
    command.arg("-D").arg(folder.cluster_path());
    for (name, value) in &options.settings {
        command.arg("-c").arg(format!("{name}={value}"));
    }
    // These come last, because PostgreSQL uses the last value of a setting.
    command.args(["-c", "listen_addresses=", "-c", &format!("port={}", folder::PORT), "-k"]).arg(run_folder);
    prepare_command(&mut command, folder, account, Signal::INT)?;
    ServerProcess::spawn(command).map_err(Error::io("run", &program))
}

/// Makes the command run as `account` in the data folder, without input and with all output in the log.
fn prepare_command(
    command: &mut Command,
    folder: &LockedDataFolder,
    account: SystemAccount,
    death_signal: Signal,
) -> Result<(), Error> {
    let log = folder.open_log()?;
    let again = log.try_clone().map_err(Error::io("open", &folder.log_path()))?;
    command.stdin(Stdio::null()).stdout(log).stderr(again).current_dir(folder.root());
    account.configure_command(command, death_signal);
    Ok(())
}

fn log_length(folder: &LockedDataFolder) -> Result<u64, Error> {
    let log = folder.open_log()?;
    Ok(log.metadata().map_err(Error::io("read", &folder.log_path()))?.len())
}

/// Waits until the last line of the server's pid file says that it accepts connections, as pg_ctl does. A standby
/// counts too.
fn wait_until_ready(server: &ServerProcess, cluster: &Path, deadline: Instant) -> Result<(), String> {
    let path = cluster.join("postmaster.pid");
    loop {
        if let Some(status) = server.exit_status() {
            return Err(format!("it ended ({status})"));
        }
        let content = std::fs::read_to_string(&path).unwrap_or_default();
        let mut lines = content.lines();
        if lines.next().and_then(|pid| pid.trim().parse().ok()) == Some(server.pid())
            && lines.nth(6).is_some_and(|state| matches!(state.trim(), "ready" | "standby"))
        {
            return Ok(());
        }
        if Instant::now() > deadline {
            return Err("it was not ready in time".to_owned());
        }
        thread::sleep(Duration::from_millis(10));
    }
}
