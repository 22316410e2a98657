//! Manages the data folder of a private PostgreSQL. It contains a lock, a log, the cluster and the socket's folder.

use std::fs::{self, DirBuilder, File, OpenOptions, TryLockError};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, symlink};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use super::account::{Account, is_root};
use super::error::Error;

/// The file that marks a folder as Postrider's. The process that owns the folder keeps it locked.
const LOCK: &str = "postrider.lock";
const LOCK_HEADING: &str = "Postrider's data folder; locked while in use\n";
/// The entries that a folder can have before its first use.
const ALLOWED_BEFOREHAND: [&str; 2] = ["lost+found", "pgbin"];
/// The port in the name of the socket. The server does not listen on a network.
pub(super) const PORT: u16 = 5432;
/// The size of `sockaddr_un.sun_path` in bytes, including the final NUL.
const SUN_PATH: usize = 108;
/// The log size in bytes above which the next start renames the log.
const LOG_LIMIT: u64 = 16 << 20;

/// A data folder that this process has locked. Dropping this value releases the lock.
#[derive(Debug)]
pub(super) struct Folder {
    root: PathBuf,
    lock: File,
}

impl Folder {
    /// Locks a data folder and creates it if it does not exist.
    pub(super) fn open(path: &Path) -> Result<Self, Error> {
        // If the caller is root, the server runs as another user, who must be able to enter the folder.
        let mode = if is_root() { 0o755 } else { 0o700 };
        DirBuilder::new().recursive(true).mode(mode).create(path).map_err(Error::io("create", path))?;
        let root = fs::canonicalize(path).map_err(Error::io("find", path))?;
        let mut lock = open_lock(&root)?;
        refuse_foreign(&mut lock, &root)?;
        match try_lock(&lock) {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                return Err(Error::InUse { pid: owner_of(&mut lock), folder: root });
            }
            Err(TryLockError::Error(source)) => return Err(Error::io("lock", &root.join(LOCK))(source)),
        }
        write_lock(&mut lock).map_err(Error::io("write", &root.join(LOCK)))?;
        Ok(Self { root, lock })
    }

    pub(super) fn root(&self) -> &Path {
        &self.root
    }

    /// Returns PostgreSQL's own data folder.
    pub(super) fn cluster(&self) -> PathBuf {
        self.root.join("pg")
    }

    pub(super) fn log_path(&self) -> PathBuf {
        self.root.join("postgres.log")
    }

    /// Opens the log for appending. A log that is too long is renamed to `postgres.log.1` first.
    pub(super) fn open_log(&self) -> Result<File, Error> {
        let path = self.log_path();
        if fs::metadata(&path).is_ok_and(|found| found.len() > LOG_LIMIT) {
            fs::rename(&path, path.with_extension("log.1")).map_err(Error::io("rename", &path))?;
        }
        OpenOptions::new().append(true).create(true).mode(0o600).open(&path).map_err(Error::io("open", &path))
    }

    /// Creates an empty folder for a new cluster, owned by the account. [`Folder::accept_cluster`] renames it to
    /// [`Folder::cluster`] when it is complete, so the remains of an interrupted initdb are never taken for a cluster.
    /// This function removes such remains.
    pub(super) fn new_cluster(&self, account: Account) -> Result<PathBuf, Error> {
        const PREFIX: &[u8] = b"pg.new-";
        for entry in fs::read_dir(&self.root).map_err(Error::io("list", &self.root))?.flatten() {
            if entry.file_name().as_bytes().starts_with(PREFIX) {
                fs::remove_dir_all(entry.path()).map_err(Error::io("remove", &entry.path()))?;
            }
        }
        let path = self.root.join(format!("pg.new-{}", std::process::id()));
        DirBuilder::new().mode(0o700).create(&path).map_err(Error::io("create", &path))?;
        account.give(&path)?;
        Ok(path)
    }

    pub(super) fn accept_cluster(&self, complete: &Path) -> Result<(), Error> {
        fs::rename(complete, self.cluster()).map_err(Error::io("rename", complete))?;
        File::open(&self.root).and_then(|root| root.sync_all()).map_err(Error::io("sync", &self.root))
    }

    /// Creates an empty folder for the socket, which only the account and root can enter. This is `run`, or a temporary
    /// folder with `run` as a link to it if the path of `run` does not suit a socket. Removes the folder of an earlier
    /// run.
    pub(super) fn new_run_folder(&self, account: Account) -> Result<PathBuf, Error> {
        let run = self.root.join("run");
        self.remove_run_folder()?;
        if fits_a_socket(&run) {
            DirBuilder::new().mode(0o700).create(&run).map_err(Error::io("create", &run))?;
            account.give(&run)?;
            return Ok(run);
        }
        let name = format!("postrider-{}", uuid::Uuid::new_v4().simple());
        let short = Some(std::env::temp_dir().join(&name)).filter(|short| fits_a_socket(short));
        let short = short.unwrap_or_else(|| Path::new("/tmp").join(&name));
        DirBuilder::new().mode(0o700).create(&short).map_err(Error::io("create", &short))?;
        symlink(&short, &run).map_err(Error::io("create", &run))?;
        account.give(&short)?;
        Ok(short)
    }

    /// Removes `run`. If it is a link, the temporary folder behind it is removed too.
    pub(super) fn remove_run_folder(&self) -> Result<(), Error> {
        let run = self.root.join("run");
        if let Ok(target) = fs::read_link(&run) {
            let ours = target.file_name().is_some_and(|name| name.as_bytes().starts_with(b"postrider-"));
            if ours {
                absent_is_fine(fs::remove_dir_all(&target)).map_err(Error::io("remove", &target))?;
            }
            return fs::remove_file(&run).map_err(Error::io("remove", &run));
        }
        absent_is_fine(fs::remove_dir_all(&run)).map_err(Error::io("remove", &run))
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        // Closing the file alone would leave the lock with a child process that another thread is just starting. An
        // error here has no other effect than that.
        _ = self.lock.unlock();
    }
}

/// Checks whether a folder can hold the socket. The kernel limits the length of a socket's path, and PostgreSQL and
/// libpq treat a comma as the start of another folder.
fn fits_a_socket(run: &Path) -> bool {
    let path = run.join(format!(".s.PGSQL.{PORT}"));
    path.as_os_str().len() < SUN_PATH && path.to_str().is_some_and(|path| !path.contains(','))
}

/// Returns the last lines that were written to the log after its first `from` bytes.
pub(super) fn log_tail(log: &Path, from: u64) -> String {
    const LINES: usize = 12;
    const BYTES: u64 = 16 << 10;
    let read = || -> io::Result<String> {
        let mut file = File::open(log)?;
        let length = file.metadata()?.len();
        file.seek(SeekFrom::Start(from.max(length.saturating_sub(BYTES))))?;
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes)?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    };
    let text = read().unwrap_or_default();
    let lines: Vec<_> = text.lines().collect();
    lines[lines.len().saturating_sub(LINES)..].join("\n")
}

/// The owner of a data folder, found without changing the folder.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Holder {
    /// Postrider has not created anything in the folder.
    Nobody,
    /// The folder is Postrider's, and no process owns it.
    Free,
    /// A live process owns the folder.
    Owned,
}

/// Finds out who owns the folder. This takes a shared lock for a moment; an owner that starts at the same time waits
/// for it.
pub(super) fn holder(root: &Path) -> Result<Holder, Error> {
    let path = root.join(LOCK);
    let mut lock = match OpenOptions::new().read(true).custom_flags(libc::O_NOFOLLOW).open(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Holder::Nobody),
        result => result.map_err(Error::io("open", &path))?,
    };
    refuse_foreign(&mut lock, root)?;
    match lock.try_lock_shared() {
        Ok(()) => {
            // If this fails, closing the file releases the lock.
            _ = lock.unlock();
            Ok(Holder::Free)
        }
        Err(TryLockError::WouldBlock) => Ok(Holder::Owned),
        Err(TryLockError::Error(source)) => Err(Error::io("lock", &path)(source)),
    }
}

/// Returns the folder of the socket: `run`, or the folder that it links to.
pub(super) fn run_folder(root: &Path) -> PathBuf {
    let run = root.join("run");
    fs::read_link(&run).unwrap_or(run)
}

fn open_lock(root: &Path) -> Result<File, Error> {
    let path = root.join(LOCK);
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
        if entries.any(|entry| entry.file_name() != LOCK && !ALLOWED_BEFOREHAND.iter().any(|a| entry.file_name() == *a))
        {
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
    const ATTEMPTS: u32 = 20;
    for _ in 1..ATTEMPTS {
        match lock.try_lock() {
            Err(TryLockError::WouldBlock) => thread::sleep(Duration::from_millis(10)),
            result => return result,
        }
    }
    lock.try_lock()
}

/// Fails if another program has written the lock file.
fn refuse_foreign(lock: &mut File, root: &Path) -> Result<(), Error> {
    let content = read_lock(lock).map_err(Error::io("read", &root.join(LOCK)))?;
    // Accept an empty file: the process that created it either died before writing, or is about to lock and write.
    if !content.is_empty() && !content.starts_with(LOCK_HEADING) {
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
    let content = format!("{LOCK_HEADING}pid {}\n", std::process::id());
    lock.rewind()?;
    lock.write_all(content.as_bytes())?;
    lock.set_len(content.len() as u64)
}

/// Returns the pid of the lock's owner. A new owner may not have written its pid yet. The file then holds the former
/// owner's pid, so the pid of a dead process is not returned.
fn owner_of(lock: &mut File) -> Option<u32> {
    let content = read_lock(lock).ok()?;
    let pid = content.strip_prefix(LOCK_HEADING)?.strip_prefix("pid ")?.trim().parse().ok()?;
    super::leftover::is_alive(pid).then_some(pid)
}

pub(super) fn absent_is_fine(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

/// Returns true if the folder holds a complete cluster, and false if it does not exist.
pub(super) fn holds_cluster(cluster: &Path) -> Result<bool, Error> {
    match fs::symlink_metadata(cluster) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(Error::io("read", cluster)(error)),
        Ok(found) if found.is_dir() && found.size() > 0 && cluster.join("global/pg_control").is_file() => Ok(true),
        Ok(_) => Err(Error::NotACluster { cluster: cluster.to_owned() }),
    }
}
