//! An Exim server for one test: a relay with a self-signed certificate, and one mailbox. No mail leaves it.

use std::os::fd::OwnedFd;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::process::{Child, Command};
use tokio::task::JoinHandle;

use crate::interop::host::{Folder, NOBODY, common_group, common_user, is_root};
use support::eventually;
use support::outbound::Ca;
use support::peer::installed;

const SOON: Duration = Duration::from_secs(20);

/// Accepts connections until it is dropped.
pub struct Exim {
    folder: Folder,
    port: u16,
    task: JoinHandle<()>,
}

impl Exim {
    /// Starts a relay that presents the own certificate of `ca`.
    pub async fn start(ca: &Ca) -> Self {
        let program = installed().join("mail-servers/exim/usr/sbin/exim4");
        assert!(program.exists(), "{} is missing: run scripts/install/test-peers.sh", program.display());
        let folder = Folder::new("exim");
        folder.write("server.pem", &ca.identity().to_pem());
        folder.write("exim.conf", &configuration(folder.path(), &program));
        folder.write("passwd", &format!("Debian-exim:x:{}:{}::/:/bin/false\n", common_user(), common_group()));
        folder.write("group", &format!("Debian-exim:x:{}:\n", common_group()));
        if is_root() {
            folder.give_to(NOBODY);
        }
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let path = folder.path().to_owned();
        let task = tokio::spawn(async move {
            let mut sessions = Vec::new(); // killed with this task
            loop {
                let connection = listener.accept().await.unwrap().0.into_std().unwrap();
                connection.set_nonblocking(false).unwrap();
                sessions.push(spawn(&program, &path, connection.into()));
            }
        });
        Self { folder, port, task }
    }

    pub const fn port(&self) -> u16 {
        self.port
    }

    pub fn log(&self) -> String {
        self.folder.read("mainlog")
    }

    /// The mailbox after the delivery of `count` messages.
    pub async fn mailbox(&self, count: usize) -> String {
        let delivered = async || self.folder.read("mainlog").matches(" Completed").count() == count;
        eventually(SOON, "Exim delivers", delivered).await;
        self.folder.read("mailbox")
    }
}

impl Drop for Exim {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("Exim said: {}{}", self.folder.read("mainlog"), self.folder.read("paniclog"));
        }
        self.task.abort();
    }
}

fn configuration(folder: &Path, program: &Path) -> String {
    let (folder, program) = (folder.display(), program.display());
    format!(
        "exim_path = {program}
keep_environment = LD_PRELOAD : NSS_WRAPPER_PASSWD : NSS_WRAPPER_GROUP
spool_directory = {folder}/spool
log_file_path = {folder}/%slog
primary_hostname = exim.test
host_lookup =
tls_advertise_hosts = *
tls_certificate = {folder}/server.pem
acl_smtp_rcpt = recipients
acl_smtp_data = accept logwrite = commands: $smtp_command_history
begin acl
recipients:
  deny !encrypted = *
  defer local_parts = later
  accept domains = mail.test
         local_parts = someone : ada..l
  deny
begin routers
all:
  driver = accept
  transport = mailbox
begin transports
mailbox:
  driver = appendfile
  file = {folder}/mailbox
  user = Debian-exim
"
    )
}

/// Handles one connection, as inetd would start Exim. Without the rights of root, Exim needs its own user to be that of
/// this process, which libnss-wrapper tells it.
fn spawn(program: &Path, folder: &Path, connection: OwnedFd) -> Child {
    let mut command = Command::new(program);
    command.arg("-C").arg(folder.join("exim.conf")).arg("-bs").env_clear().current_dir("/").kill_on_drop(true);
    command.env("LD_PRELOAD", "libnss_wrapper.so");
    command.env("NSS_WRAPPER_PASSWD", folder.join("passwd")).env("NSS_WRAPPER_GROUP", folder.join("group"));
    command.stdin(connection.try_clone().unwrap()).stdout(connection).stderr(Stdio::null());
    if is_root() {
        command.uid(NOBODY).gid(NOBODY);
    }
    command.spawn().unwrap()
}
