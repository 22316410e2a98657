//! Manages the data folder of a private PostgreSQL. It contains a lock, a log, the cluster and the socket's folder.

use std::fs::{self, DirBuilder, File, OpenOptions, TryLockError};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, symlink};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use super::account::{SystemAccount, is_root};
use super::error::Error;

/// The file that marks a folder as Postrider's. The process that owns the folder keeps it locked.
const LOCK_FILE: &str = "postrider.lock";
const LOCK_FILE_HEADER: &str = "Postrider's data folder; locked while in use\n";
/// The entries that a folder can have before its first use.
const ALLOWED_EXISTING_ENTRIES: [&str; 2] = ["lost+found", "pgbin"];
/// The port in the name of the socket. The server does not listen on a network.
pub(super) const PORT: u16 = 5432;
/// The size of `sockaddr_un.sun_path` in bytes, including the final NUL.
const MAX_SOCKET_PATH_BYTES: usize = 108;
/// The log size in bytes above which the next start renames the log.
const LOG_ROTATION_BYTES: u64 = 16 << 20;

/// A data folder that this process has locked. Dropping this value releases the lock.
#[derive(Debug)]
pub(super) struct LockedDataFolder {
    root: PathBuf,
    lock: File,
}

impl LockedDataFolder {
    /// Locks a data folder and creates it if it does not exist.
    pub(super) fn open(path: &Path) -> Result<Self, Error> {
        // If the caller is root, the server runs as another user, who must be able to enter the folder.
        let mode = if is_root() { 0o755 } else { 0o700 };
        DirBuilder::new().recursive(true).mode(mode).create(path).map_err(Error::io("create", path))?;
        let root = fs::canonicalize(path).map_err(Error::io("find", path))?;
        let mut lock = open_lock(&root)?;
        check_lock_header(&mut lock, &root)?;
        match try_lock(&lock) {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                return Err(Error::InUse { pid: lock_owner_pid(&mut lock), folder: root });
            }
            Err(TryLockError::Error(source)) => return Err(Error::io("lock", &root.join(LOCK_FILE))(source)),
        }
        write_lock(&mut lock).map_err(Error::io("write", &root.join(LOCK_FILE)))?;
        Ok(Self { root, lock })
    }

    pub(super) fn root(&self) -> &Path {
        &self.root
    }

    /// Returns PostgreSQL's own data folder.
    pub(super) fn cluster_path(&self) -> PathBuf {
        self.root.join("pg")
    }

    pub(super) fn log_path(&self) -> PathBuf {
        self.root.join("postgres.log")
    }

    /// Opens the log for appending. A log that is too long is renamed to `postgres.log.1` first.
    pub(super) fn open_log(&self) -> Result<File, Error> {
        let path = self.log_path();
        if fs::metadata(&path).is_ok_and(|found| found.len() > LOG_ROTATION_BYTES) {
            fs::rename(&path, path.with_extension("log.1")).map_err(Error::io("rename", &path))?;
        }
        OpenOptions::new().append(true).create(true).mode(0o600).open(&path).map_err(Error::io("open", &path))
    }

    /// Creates an empty folder for a new cluster, owned by the account. [`Self::promote_staging_cluster`] renames it to
    /// [`Self::cluster_path`] when it is complete, so the remains of an interrupted initdb are never taken for a
    /// cluster. This function removes such remains.
    pub(super) fn create_staging_cluster(&self, account: SystemAccount) -> Result<PathBuf, Error> {
        const STAGING_PREFIX: &[u8] = b"pg.new-";
        for entry in fs::read_dir(&self.root).map_err(Error::io("list", &self.root))?.flatten() {
            if entry.file_name().as_bytes().starts_with(STAGING_PREFIX) {
                fs::remove_dir_all(entry.path()).map_err(Error::io("remove", &entry.path()))?;
            }
        }
        let path = self.root.join(format!("pg.new-{}", std::process::id()));
        DirBuilder::new().mode(0o700).create(&path).map_err(Error::io("create", &path))?;
        account.chown(&path)?;
        Ok(path)
    }

    pub(super) fn promote_staging_cluster(&self, complete: &Path) -> Result<(), Error> {
        fs::rename(complete, self.cluster_path()).map_err(Error::io("rename", complete))?;
        File::open(&self.root).and_then(|root| root.sync_all()).map_err(Error::io("sync", &self.root))
    }

    /// Creates an empty folder for the socket, which only the account and root can enter. This is `run`, or a temporary
    /// folder with `run` as a link to it if the path of `run` does not suit a socket. Removes the folder of an earlier
    /// run.
    pub(super) fn create_socket_folder(&self, account: SystemAccount) -> Result<PathBuf, Error> {
        let run = self.root.join("run");
        self.remove_socket_folder()?;
        if can_hold_socket(&run) {
            DirBuilder::new().mode(0o700).create(&run).map_err(Error::io("create", &run))?;
            account.chown(&run)?;
            return Ok(run);
        }
        let name = format!("postrider-{}", uuid::Uuid::new_v4().simple());
        let short = Some(std::env::temp_dir().join(&name)).filter(|short| can_hold_socket(short));
        let short = short.unwrap_or_else(|| Path::new("/tmp").join(&name));
        DirBuilder::new().mode(0o700).create(&short).map_err(Error::io("create", &short))?;
        symlink(&short, &run).map_err(Error::io("create", &run))?;
        account.chown(&short)?;
        Ok(short)
    }

    /// Removes `run`. If it is a link, the temporary folder behind it is removed too.
    pub(super) fn remove_socket_folder(&self) -> Result<(), Error> {
        let run = self.root.join("run");
        if let Ok(target) = fs::read_link(&run) {
            let ours = target.file_name().is_some_and(|name| name.as_bytes().starts_with(b"postrider-"));
            if ours {
                ignore_not_found(fs::remove_dir_all(&target)).map_err(Error::io("remove", &target))?;
            }
            return fs::remove_file(&run).map_err(Error::io("remove", &run));
        }
        ignore_not_found(fs::remove_dir_all(&run)).map_err(Error::io("remove", &run))
    }
}

impl Drop for LockedDataFolder {
    fn drop(&mut self) {
        // Closing the file alone would leave the lock with a child process that another thread is just starting. An
        // error here has no other effect than that.
        _ = self.lock.unlock();
    }
}

/// Checks whether a folder can hold the socket. The kernel limits the length of a socket's path, and PostgreSQL and
/// libpq treat a comma as the start of another folder.
fn can_hold_socket(run: &Path) -> bool {
    let path = run.join(format!(".s.PGSQL.{PORT}"));
    path.as_os_str().len() < MAX_SOCKET_PATH_BYTES && path.to_str().is_some_and(|path| !path.contains(','))
}

/// Returns the last lines that were written to the log after its first `from` bytes.
pub(super) fn log_tail(log: &Path, from: u64) -> String {
    const MAX_LINES: usize = 12;
    const MAX_BYTES: u64 = 16 << 10;
    let read = || -> io::Result<String> {
        let mut file = File::open(log)?;
        let length = file.metadata()?.len();
        file.seek(SeekFrom::Start(from.max(length.saturating_sub(MAX_BYTES))))?;
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes)?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    };
    let text = read().unwrap_or_default();
    let lines: Vec<_> = text.lines().collect();
    lines[lines.len().saturating_sub(MAX_LINES)..].join("\n")
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FolderLockState {
    /// Postrider has not created anything in the folder.
    Uninitialized,
    /// The folder is Postrider's, and no process owns it.
    Unlocked,
    /// A live process owns the folder.
    Locked,
}

/// Finds out who owns the folder. This takes a shared lock for a moment; an owner that starts at the same time waits
/// for it.
pub(super) fn read_lock_state(root: &Path) -> Result<FolderLockState, Error> {
    let path = root.join(LOCK_FILE);
    let mut lock = match OpenOptions::new().read(true).custom_flags(libc::O_NOFOLLOW).open(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(FolderLockState::Uninitialized),
        result => result.map_err(Error::io("open", &path))?,
    };
    check_lock_header(&mut lock, root)?;
    match lock.try_lock_shared() {
        Ok(()) => {
            // If this fails, closing the file releases the lock.
            _ = lock.unlock();
            Ok(FolderLockState::Unlocked)
        }
        Err(TryLockError::WouldBlock) => Ok(FolderLockState::Locked),
        Err(TryLockError::Error(source)) => Err(Error::io("lock", &path)(source)),
    }
}

/// Returns the folder of the socket: `run`, or the folder that it links to.
pub(super) fn socket_folder(root: &Path) -> PathBuf {
    let run = root.join("run");
    fs::read_link(&run).unwrap_or(run)
}

fn open_lock(root: &Path) -> Result<File, Error> {
    let path = root.join(LOCK_FILE);
    let options = |create: bool| {
        let mut options = OpenOptions::new();
        options.read(true).write(true).create_new(create).mode(0o644).custom_flags(libc::O_NOFOLLOW);
        options
    };
    loop {
        match options(false).open(&path) {
            Ok(file) => return Ok(file),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(Error::io("open", &path)(error)),
        }
        let mut entries = fs::read_dir(root).map_err(Error::io("list", root))?.flatten();
        if entries.any(|entry| {
            entry.file_name() != LOCK_FILE && !ALLOWED_EXISTING_ENTRIES.iter().any(|a| entry.file_name() == *a)
        }) {
            return Err(Error::Foreign { folder: root.to_owned() });
        }
        match options(true).open(&path) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            result => return result.map_err(Error::io("create", &path)),
        }
    }
}

/// Tries to lock for about 0.2 s. If the former owner died while it was starting a process, that process shares the
/// lock until it runs its program.
fn try_lock(lock: &File) -> Result<(), TryLockError> {
    const MAX_ATTEMPTS: u32 = 20;
    for _ in 1..MAX_ATTEMPTS {
        match lock.try_lock() {
            Err(TryLockError::WouldBlock) => thread::sleep(Duration::from_millis(10)),
            result => return result,
        }
    }
    lock.try_lock()
}

/// Fails if another program has written the lock file.
fn check_lock_header(lock: &mut File, root: &Path) -> Result<(), Error> {
    let content = read_lock(lock).map_err(Error::io("read", &root.join(LOCK_FILE)))?;
    // Accept an empty file: the process that created it either died before writing, or is about to lock and write.
    if !content.is_empty() && !content.starts_with(LOCK_FILE_HEADER) {
        return Err(Error::Foreign { folder: root.to_owned() });
    }
    Ok(())
}

fn read_lock(lock: &mut File) -> io::Result<String> {
    lock.rewind()?;
    let mut bytes = Vec::new();
    lock.take(4096).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

fn write_lock(lock: &mut File) -> io::Result<()> {
    let content = format!("{LOCK_FILE_HEADER}pid {}\n", std::process::id());
    lock.rewind()?;
    lock.write_all(content.as_bytes())?;
    lock.set_len(content.len() as u64)
}

/// Returns the pid of the lock's owner. A new owner may not have written its pid yet. The file then holds the former
/// owner's pid, so the pid of a dead process is not returned.
fn lock_owner_pid(lock: &mut File) -> Option<u32> {
    let content = read_lock(lock).ok()?;
    let pid = content.strip_prefix(LOCK_FILE_HEADER)?.strip_prefix("pid ")?.trim().parse().ok()?;
    super::leftover::is_alive(pid).then_some(pid)
}

pub(super) fn ignore_not_found(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

/// Returns true if the folder holds a complete cluster, and false if it does not exist.
pub(super) fn has_complete_cluster(cluster: &Path) -> Result<bool, Error> {
    match fs::symlink_metadata(cluster) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(Error::io("read", cluster)(error)),
        Ok(found) if found.is_dir() && found.size() > 0 && cluster.join("global/pg_control").is_file() => Ok(true),
        Ok(_) => Err(Error::NotACluster { cluster: cluster.to_owned() }),
    }
}
