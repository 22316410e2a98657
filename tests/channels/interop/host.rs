//! Folders, ports, certificates and an unprivileged user for the servers, and whether their processes have ended.

use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::{PermissionsExt, chown};
use std::path::Path;
use std::process::Command;

use support::TempDirExt;
use tempfile::TempDir;

/// The user that the servers run as if the tests run as root. Every system has it.
pub const NOBODY: u32 = 65534;

pub fn is_root() -> bool {
    // SAFETY: geteuid has no preconditions and cannot fail.
    unsafe { libc::geteuid() == 0 }
}

/// The command that runs `program` as root. Other users need sudo without a password.
pub fn as_root(program: &str) -> Command {
    if is_root() {
        return Command::new(program);
    }
    let mut command = Command::new("sudo");
    command.args(["-n", program]);
    command
}

/// The user of this process, or `NOBODY` if that is root.
pub fn common_user() -> u32 {
    // SAFETY: geteuid has no preconditions and cannot fail.
    match unsafe { libc::geteuid() } {
        0 => NOBODY,
        user => user,
    }
}

/// The group of that user.
pub fn common_group() -> u32 {
    // SAFETY: getegid has no preconditions and cannot fail.
    if is_root() { NOBODY } else { unsafe { libc::getegid() } }
}

/// A folder that is deleted when the value is dropped.
pub struct Folder(TempDir);

impl Folder {
    /// Creates a folder whose files other users may read.
    pub fn new(what: &str) -> Self {
        let folder = TempDir::with_prefix(format!("postrider-{what}-")).unwrap();
        fs::set_permissions(&folder, fs::Permissions::from_mode(0o755)).unwrap();
        Self(folder)
    }

    pub fn path(&self) -> &Path {
        self.0.path()
    }

    pub fn write(&self, name: &str, content: &str) {
        fs::write(self.0.join(name), content).unwrap();
    }

    /// The content of a server's file so far, or nothing if the server has not written it yet.
    pub fn read(&self, name: &str) -> String {
        String::from_utf8_lossy(&fs::read(self.0.join(name)).unwrap_or_default()).into_owned()
    }

    /// Gives the folder itself to `user`, so that this user can create files in it.
    pub fn give_to(&self, user: u32) {
        chown(&self.0, Some(user), Some(user)).unwrap();
    }
}

/// A loopback port that was free a moment ago, and that no other test gets while this process runs. If another program
/// takes it before the server starts, the caller tries again with the next one.
///
/// Postfix listens with SO_REUSEPORT. Two tests with the same port would both start, and get each other's connections.
pub fn free_port() -> u16 {
    loop {
        let port = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
        if reserve(port) {
            return port;
        }
    }
}

/// Reserves `port` among the tests until this process ends. Returns false if another test has it.
#[cfg(target_os = "linux")]
fn reserve(port: u16) -> bool {
    use std::os::linux::net::SocketAddrExt;
    use std::os::unix::net::{SocketAddr, UnixDatagram};

    let name = SocketAddr::from_abstract_name(format!("postrider-test-port-{port}")).unwrap();
    let Ok(reservation) = UnixDatagram::bind_addr(&name) else { return false };
    std::mem::forget(reservation);
    true
}

/// Only Linux has abstract sockets, and the tests start Postfix only there.
#[cfg(not(target_os = "linux"))]
fn reserve(_: u16) -> bool {
    true
}

/// Whether a process has ended, even if its parent has not collected its status yet.
pub fn has_ended(process: i32) -> bool {
    state_and_group(&Path::new("/proc").join(process.to_string())).is_none_or(|(state, _)| state == "Z")
}

/// Whether every process of a group has ended.
pub fn group_has_ended(leader: i32) -> bool {
    let processes = fs::read_dir("/proc").unwrap().flatten();
    processes
        .filter_map(|process| state_and_group(&process.path()))
        .all(|(state, group)| group != leader.to_string() || state == "Z")
}

/// Reads state and group of a process. proc(5) has the name in parentheses, then state, parent and group.
fn state_and_group(process: &Path) -> Option<(String, String)> {
    let stat = fs::read_to_string(process.join("stat")).ok()?;
    let mut fields = stat.rsplit_once(')')?.1.split_whitespace();
    Some((fields.next()?.to_owned(), fields.nth(1)?.to_owned()))
}
