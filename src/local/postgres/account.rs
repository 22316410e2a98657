//! Chooses the system user that the private PostgreSQL runs as, and starts processes as that user.

use std::env;
use std::fs;
use std::io;
use std::os::unix::fs::{MetadataExt, chown, lchown};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use rustix::process::Signal;

use super::binaries::Binaries;
use super::error::Error;

/// The system user that PostgreSQL runs as. PostgreSQL refuses to run as root.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SystemAccount {
    /// The caller, if it is not root.
    Caller,
    /// Another user of the system, if the caller is root.
    User { uid: u32, gid: u32 },
    /// Root in a user namespace that shows it as this user. The process keeps root's access as the owner of files, so
    /// this works below folders that only root can enter.
    Namespace { uid: u32, gid: u32 },
}

impl SystemAccount {
    /// Returns the first account that can enter `folder` and run the binaries.
    pub(super) fn choose(binaries: &Binaries, folder: &Path) -> Result<Self, Error> {
        if !is_root() {
            return Ok(Self::Caller);
        }
        let users: Vec<_> = ["postgres", "nobody"].into_iter().filter_map(look_up_user_ids).collect();
        let plain = users.iter().map(|&(uid, gid)| Self::User { uid, gid });
        let namespaced = users.iter().map(|&(uid, gid)| Self::Namespace { uid, gid });
        plain
            .chain(namespaced)
            .find(|account| account.can_run(binaries, folder))
            .ok_or_else(|| Error::NoAccount { folder: folder.to_owned() })
    }

    fn can_run(self, binaries: &Binaries, folder: &Path) -> bool {
        let mut command = Command::new(binaries.program_path("postgres"));
        command.arg("--version").current_dir(folder);
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        self.configure_command(&mut command, Signal::KILL);
        command.status().is_ok_and(|status| status.success())
    }

    /// Makes `command` run as this account and without the caller's `PG*` variables.
    ///
    /// The command gets a process group of its own, so that Ctrl-C in a terminal reaches only the owner, which stops
    /// the server when it no longer needs it. The kernel sends the command `death_signal` when the thread that spawned
    /// it ends.
    pub(super) fn configure_command(self, command: &mut Command, death_signal: Signal) {
        // Postrider's variables may hold keys, which the database must not see.
        let is_withheld = |name: &[u8]| name.starts_with(b"PG") || name.starts_with(b"POSTRIDER_");
        for (name, _) in env::vars_os().filter(|(name, _)| is_withheld(name.as_encoded_bytes())) {
            command.env_remove(name);
        }
        command.env("LC_ALL", "C").process_group(0);
        let mut maps = None;
        match self {
            Self::Caller => {}
            Self::User { uid, gid } => _ = command.uid(uid).gid(gid),
            Self::Namespace { uid, gid } => maps = Some((format!("{uid} 0 1"), format!("{gid} 0 1"))),
        }
        let parent = std::process::id();
        let prepare = move || {
            if let Some((uid_map, gid_map)) = &maps {
                enter_user_namespace(uid_map.as_bytes(), gid_map.as_bytes())?;
            }
            die_with_parent(parent, death_signal)
        };
        // SAFETY: between fork and exec, `prepare` only makes system calls on memory that was allocated before the
        // fork.
        unsafe { command.pre_exec(prepare) };
    }

    /// Makes this account the owner of `path`, but not of the folder's contents.
    pub(super) fn chown(self, path: &Path) -> Result<(), Error> {
        match self.file_owner_ids() {
            Some((uid, gid)) => chown(path, Some(uid), Some(gid)).map_err(Error::io("change the owner of", path)),
            None => Ok(()),
        }
    }

    /// Makes this account the owner of the folder and everything in it, unless it already owns the folder. A cluster
    /// can change its account when it is moved or when the modes of its parent folders change.
    pub(super) fn chown_recursively(self, folder: &Path) -> Result<(), Error> {
        let Some((uid, gid)) = self.file_owner_ids() else { return Ok(()) };
        let found = fs::symlink_metadata(folder).map_err(Error::io("read", folder))?;
        if found.uid() == uid {
            return Ok(());
        }
        // Change the folder itself last, so that the next start repeats an interrupted run.
        chown_contents(folder, uid, gid)
            .and_then(|()| lchown(folder, Some(uid), Some(gid)))
            .map_err(Error::io("change the owner of", folder))
    }

    /// Returns the user and group that must own the files, as seen outside any namespace. Returns `None` if the caller
    /// owns them anyway.
    fn file_owner_ids(self) -> Option<(u32, u32)> {
        match self {
            Self::Caller => None,
            Self::User { uid, gid } => Some((uid, gid)),
            Self::Namespace { .. } => Some((0, 0)),
        }
    }
}

fn chown_contents(folder: &Path, uid: u32, gid: u32) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            chown_contents(&entry.path(), uid, gid)?;
        }
        lchown(entry.path(), Some(uid), Some(gid))?;
    }
    Ok(())
}

/// Returns whether the caller is root.
pub(super) fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}

/// Returns the XDG base directory that `variable` names, or `fallback` below the home folder.
pub(super) fn xdg_base_folder(variable: &str, fallback: &str) -> Option<PathBuf> {
    let absolute = |name: &str| env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    absolute(variable).or_else(|| Some(absolute("HOME")?.join(fallback)))
}

/// Reads the ids of a user and its group from /etc/passwd, which lists system users. initdb needs an entry there too.
fn look_up_user_ids(name: &str) -> Option<(u32, u32)> {
    let passwd = fs::read_to_string("/etc/passwd").ok()?;
    let mut fields = passwd.lines().map(|line| line.split(':')).find(|fields| fields.clone().next() == Some(name))?;
    Some((fields.nth(2)?.parse().ok()?, fields.next()?.parse().ok()?))
}

#[cfg(target_os = "linux")]
fn enter_user_namespace(uid_map: &[u8], gid_map: &[u8]) -> io::Result<()> {
    // SAFETY: unshare takes flags only.
    if unsafe { libc::unshare(libc::CLONE_NEWUSER) } != 0 {
        return Err(io::Error::last_os_error());
    }
    write_all(c"/proc/self/setgroups", b"deny")?;
    write_all(c"/proc/self/uid_map", uid_map)?;
    write_all(c"/proc/self/gid_map", gid_map)
}

#[cfg(not(target_os = "linux"))]
fn enter_user_namespace(_: &[u8], _: &[u8]) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

#[cfg(target_os = "linux")]
fn write_all(path: &std::ffi::CStr, content: &[u8]) -> io::Result<()> {
    use rustix::fs::{Mode, OFlags};

    // This runs between fork and exec, so it must not allocate. rustix passes a C string to the kernel as it is.
    let file = rustix::fs::open(path, OFlags::WRONLY | OFlags::CLOEXEC, Mode::empty())?;
    rustix::io::write(file, content)?;
    Ok(())
}

/// Asks the kernel to send `signal` when the spawning thread dies. Fails if the parent is already dead. Call this after
/// every change of user, because such a change clears the request.
#[cfg(target_os = "linux")]
fn die_with_parent(parent: u32, signal: Signal) -> io::Result<()> {
    rustix::process::set_parent_process_death_signal(Some(signal))?;
    if u32::try_from(rustix::process::Pid::as_raw(rustix::process::getppid())) != Ok(parent) {
        return Err(rustix::io::Errno::SRCH.into());
    }
    Ok(())
}

#[cfg(not(target_os = "linux"))]
fn die_with_parent(_: u32, _: Signal) -> io::Result<()> {
    Ok(())
}
