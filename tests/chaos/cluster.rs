//! A private PostgreSQL that can be killed and comes back with every commit that it had acknowledged.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::Instant;

use postrider::local::postgres::{Binaries, Options, PrivatePostgres};
use sqlx::postgres::PgConnectOptions;
use sqlx::{ConnectOptions, PgConnection};
use tokio::process::Command;

use crate::processes::{Signal, send};
use crate::settings::TIMEOUT;

pub const DATABASE: &str = "chaos";

pub struct Cluster {
    options: Options,
    folder: PathBuf,
    server: Option<PrivatePostgres>,
}

impl Cluster {
    /// Starts a server whose database is migrated.
    pub async fn start(folder: &Path, settings: &[(&str, &str)]) -> Self {
        fill(folder).await;
        Self::start_in(folder, settings).await
    }

    async fn start_in(folder: &Path, settings: &[(&str, &str)]) -> Self {
        let mut options = Options::new(Binaries::find(None).unwrap(), folder).throw_away();
        // An acknowledged commit has reached the kernel, so it outlives the server, though not the machine.
        for (name, value) in [("synchronous_commit", "on"), ("max_connections", "100")].iter().chain(settings) {
            options = options.setting(name, value);
        }
        let server = PrivatePostgres::start(options.clone()).await.unwrap();
        Self { options, folder: folder.to_owned(), server: Some(server) }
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

    /// Keeps trying. A start fails while backends of a killed server are left, and their log lines can hide that
    /// cause from [`PrivatePostgres::start`].
    pub async fn start_again(&mut self) {
        let begun = Instant::now();
        while self.server.is_none() {
            match PrivatePostgres::start(self.options.clone()).await {
                Ok(server) => self.server = Some(server),
                Err(error) => assert!(begun.elapsed() < TIMEOUT, "{error}"),
            }
        }
    }
}

/// Puts a stopped, migrated cluster into `folder`. initdb and the migrations cost more than most tests, so the first
/// test of each build leaves an archive for the others.
async fn fill(folder: &Path) {
    // SAFETY: geteuid has no memory effects.
    let user = unsafe { libc::geteuid() };
    let file = |extension| Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("chaos-cluster-{user}.{extension}"));
    fs::create_dir_all(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let lock = File::create(file("lock")).unwrap();
    let _locked = tokio::task::spawn_blocking(|| lock.lock().map(|()| lock)).await.unwrap().unwrap();
    let built = fs::metadata("/proc/self/exe").unwrap().modified().unwrap();
    let origin = format!("{built:?} {:?}", Binaries::find(None).unwrap());
    if file("tar").exists() && fs::read_to_string(file("origin")).is_ok_and(|found| found == origin) {
        fs::create_dir(folder).unwrap();
        return tar("-xpf", &file("tar"), folder).await;
    }
    let mut cluster = Cluster::start_in(folder, &[]).await;
    cluster.server().ensure_database(DATABASE).await.unwrap();
    postrider::migrate(&mut cluster.connect().await).await.unwrap();
    cluster.stop().await;
    // An archive that is only half written must match no build.
    fs::write(file("origin"), "").unwrap();
    tar("-cf", &file("tar"), folder).await;
    fs::write(file("origin"), origin).unwrap();
}

async fn tar(action: &str, archive: &Path, folder: &Path) {
    let status = Command::new("tar").arg(action).arg(archive).arg("-C").arg(folder).arg(".").status().await.unwrap();
    assert!(status.success(), "tar {action} {} failed", archive.display());
}
