//! A PgBouncer for one test, on a socket in a folder of its own.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use sqlx::postgres::PgConnectOptions;
use tempfile::TempDir;

use crate::{TempDirExt, TestDatabase, eventually, temp_dir};

const PORT: u16 = 6432;

/// How PgBouncer shares PostgreSQL's connections.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    Session,
    Transaction,
    Statement,
}

#[derive(Debug, Clone)]
pub struct Settings {
    pub mode: Mode,
    pub size: u32,
    /// More lines for the configuration file.
    pub more: &'static str,
    /// The start-up parameters of its backends, as in `timezone=UTC`.
    pub parameters: &'static str,
}

impl Settings {
    pub const fn new(mode: Mode, size: u32) -> Self {
        Self { mode, size, more: "", parameters: "" }
    }
}

/// A running PgBouncer. It ends when this value is dropped, or with the test's thread.
pub struct Bouncer {
    child: Child,
    folder: TempDir,
}

impl Bouncer {
    pub async fn start(database: &TestDatabase, settings: &Settings) -> Self {
        let program = program();
        let server = database.options();
        let (host, port) = (server.get_socket(), server.get_port());
        let host = host.map_or_else(|| server.get_host().to_owned(), |socket| socket.display().to_string());
        let mode = format!("{:?}", settings.mode).to_lowercase();
        let folder = temp_dir();
        let (path, size, more) = (folder.path().display(), settings.size, settings.more);
        let (user, password) = (server.get_username(), password(database));
        let parameters = settings.parameters;
        let configuration = format!(
            "[databases]\n* = host={host} port={port} user={user}{password} {parameters}\n\
             [pgbouncer]\nunix_socket_dir = {path}\nlisten_port = {PORT}\nlogfile = {path}/log\nauth_type = any\n\
             pool_mode = {mode}\ndefault_pool_size = {size}\nmax_client_conn = 100\n{more}\n"
        );
        fs::write(folder.join("pgbouncer.ini"), configuration).unwrap();
        let child = start(program, folder.path(), Path::new(&host));
        let mut bouncer = Self { child, folder };
        eventually(Duration::from_secs(20), "PgBouncer listens", async || {
            let ended = bouncer.child.try_wait().unwrap();
            assert!(ended.is_none(), "PgBouncer ended ({ended:?}): {}", bouncer.log());
            UnixStream::connect(bouncer.folder.join(&format!(".s.PGSQL.{PORT}"))).is_ok()
        })
        .await;
        bouncer
    }

    /// How to connect to `database` through PgBouncer.
    pub fn options(&self, database: &TestDatabase) -> PgConnectOptions {
        self.url(database).parse().unwrap()
    }

    pub fn url(&self, database: &TestDatabase) -> String {
        let folder = self.folder.path().display();
        format!("postgresql:///{}?host={folder}&port={PORT}&user=anybody&sslmode=disable", database.name())
    }

    pub fn log(&self) -> String {
        fs::read_to_string(self.folder.join("log")).unwrap_or_default()
    }
}

impl Drop for Bouncer {
    fn drop(&mut self) {
        _ = self.child.kill();
        _ = self.child.wait();
    }
}

fn password(database: &TestDatabase) -> String {
    let url = url::Url::parse(&database.url()).unwrap();
    url.password().map(|password| format!(" password={password}")).unwrap_or_default()
}

fn program() -> &'static str {
    crate::peer::needed();
    ["/usr/sbin/pgbouncer", "/usr/local/sbin/pgbouncer", "/usr/bin/pgbouncer", "/usr/local/bin/pgbouncer"]
        .into_iter()
        .find(|program| Path::new(program).exists())
        .expect("PgBouncer is not installed: run scripts/install/test-peers.sh")
}

/// PgBouncer refuses to run as root. If the test runs as root, PgBouncer runs as the owner of the server's socket,
/// because others may not reach the socket. If that owner is root too, PgBouncer runs in a user namespace that shows
/// root as another user.
fn start(program: &str, folder: &Path, socket: &Path) -> Child {
    let mut command = Command::new(program);
    if fs::metadata(folder).unwrap().uid() == 0 {
        const NOBODY: (u32, u32) = (65534, 65534);
        let owner = fs::metadata(socket).map_or(NOBODY, |owner| (owner.uid(), owner.gid()));
        if owner.0 == 0 {
            command = Command::new("unshare");
            command.args(["--user", "--map-user=65534", "--map-group=65534", program]);
        } else {
            fs::set_permissions(folder, fs::Permissions::from_mode(0o755)).unwrap();
            chown(folder, Some(owner.0), Some(owner.1)).unwrap();
            command.uid(owner.0).gid(owner.1);
        }
    }
    command.arg("-q").arg(folder.join("pgbouncer.ini")).current_dir("/").stdin(Stdio::null());
    command.stdout(Stdio::null()).stderr(fs::File::create(folder.join("stderr")).unwrap());
    crate::end_with_parent(&mut command, libc::SIGKILL);
    command.spawn().unwrap()
}
