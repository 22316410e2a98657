//! Starts the programs that `scripts/install/patroni.sh` installs.

use std::fs::File;
use std::os::unix::fs::{MetadataExt, chown};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use crate::processes::{Signal, send};

const NOBODY: u32 = 65534;

pub const PYTHON: &str = "python/bin/python";
pub const ETCD: &str = "debian/usr/bin/etcd";
pub const HAPROXY: &str = "debian/usr/sbin/haproxy";

fn installed(path: &str) -> PathBuf {
    support::peer::needed();
    let path = support::repository("target/patroni").join(path);
    assert!(path.exists(), "{} is missing: run scripts/install/patroni.sh", path.display());
    path
}

/// PostgreSQL refuses to run as root.
#[derive(Clone, Copy)]
enum User {
    Own,
    Nobody,
    /// Root, shown as another user in a namespace, because no other user may read the programs.
    Disguised,
}

/// The folder that the programs work and log in.
pub struct Programs {
    pub folder: PathBuf,
    user: User,
}

impl Programs {
    pub fn new(folder: &Path, postgres: &Path) -> Self {
        std::fs::create_dir(folder).unwrap();
        let nobody_may_run =
            |path: &Path| Command::new("test").arg("-x").arg(path).uid(NOBODY).gid(NOBODY).status().unwrap().success();
        let user = if folder.metadata().unwrap().uid() != 0 {
            User::Own
        } else if nobody_may_run(&installed(PYTHON)) && nobody_may_run(&postgres.join("postgres")) {
            chown(folder, Some(NOBODY), Some(NOBODY)).unwrap();
            User::Nobody
        } else {
            User::Disguised
        };
        Self { folder: folder.to_owned(), user }
    }

    /// Starts a program that gets SIGTERM if the test's thread ends.
    pub fn start(&self, program: &str, arguments: &[&str], log: &str) -> Process {
        let mut command = Command::new(installed(program));
        match self.user {
            User::Own => {}
            User::Nobody => _ = command.uid(NOBODY).gid(NOBODY),
            User::Disguised => {
                command = Command::new("unshare");
                command.args(["--user", "--map-user=65534", "--map-group=65534"]).arg(installed(program));
            }
        }
        let libraries =
            support::repository(&format!("target/patroni/debian/usr/lib/{}-linux-gnu", std::env::consts::ARCH));
        command.args(arguments).current_dir(&self.folder).env_clear().env("LD_LIBRARY_PATH", libraries);
        command.env("PATH", "/usr/bin:/bin").env("LC_ALL", "C").env("HOME", &self.folder);
        let log = File::options().create(true).append(true).open(self.folder.join(log)).unwrap();
        command.stdin(Stdio::null()).stdout(log.try_clone().unwrap()).stderr(log);
        support::end_with_parent(&mut command, libc::SIGTERM);
        Process(command.spawn().unwrap())
    }
}

/// It is killed when dropped.
pub struct Process(Child);

impl Process {
    pub fn id(&self) -> u32 {
        self.0.id()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        _ = self.0.kill();
        _ = self.0.wait();
    }
}

/// Sends `signal` to the PostgreSQL of a data folder, if one runs there, and to all its processes.
pub fn signal_postgres(data: &Path, signal: Signal) {
    let file = std::fs::read_to_string(data.join("postmaster.pid")).unwrap_or_default();
    let Some(postmaster) = file.lines().next().and_then(|line| line.parse::<u32>().ok()) else { return };
    // The file outlives a killed server, and the id may mean another process by now.
    if std::fs::read_link(format!("/proc/{postmaster}/cwd")).ok() != data.canonicalize().ok() {
        return;
    }
    // A stopped postmaster starts no process that the list would miss.
    send(postmaster, Signal::Stop);
    let children = std::fs::read_to_string(format!("/proc/{postmaster}/task/{postmaster}/children")).unwrap();
    children.split_whitespace().for_each(|child| send(child.parse().unwrap(), signal));
    send(postmaster, signal);
}
