//! Stops a server that outlived its owner. The pid file names the process, and the process must prove to be ours.

use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use super::error::Error;
use super::folder::absent_is_fine;
use super::server::SHUTDOWN_STEPS;

/// Stops a server that still runs on `cluster`. The caller holds the lock of the data folder, so the server's owner is
/// dead. Blocks until the server has ended, for about 20 s at most.
///
/// If the pid file names a process that is no longer a server, for example after a reboot, the file is removed.
/// PostgreSQL would otherwise take that process for a server and refuse to start.
pub(super) fn stop(cluster: &Path) -> Result<(), Error> {
    let Some(pid) = postmaster_pid(cluster) else { return Ok(()) };
    if !runs_on(pid, cluster) {
        return remove_pid_file(cluster);
    }
    tracing::info!(pid, "stopping a private PostgreSQL whose program has ended");
    for (signal, patience) in SHUTDOWN_STEPS {
        super::server::send(pid, signal);
        let deadline = Instant::now() + patience;
        while Instant::now() < deadline {
            if !runs_on(pid, cluster) {
                return remove_pid_file(cluster);
            }
            thread::sleep(Duration::from_millis(10));
        }
    }
    Err(Error::DoesNotStop { pid })
}

/// Reads the server's process id from the cluster's pid file.
fn postmaster_pid(cluster: &Path) -> Option<u32> {
    let content = fs::read_to_string(cluster.join("postmaster.pid")).ok()?;
    let pid: i64 = content.lines().next()?.trim().parse().ok()?;
    // A standalone backend writes its pid as a negative number.
    u32::try_from(pid.abs()).ok().filter(|pid| *pid > 1)
}

/// Removes the pid file. Call this only when no server runs on the cluster. Backends that outlived a killed server do
/// not harm the next one: it finds their shared memory by the folder, with or without this file, and does not start
/// before they have ended.
fn remove_pid_file(cluster: &Path) -> Result<(), Error> {
    let path = cluster.join("postmaster.pid");
    absent_is_fine(fs::remove_file(&path)).map_err(Error::io("remove", &path))
}

/// Returns true if `pid` is a server on `cluster`, which means that it was started with that path or works in it. Both
/// are checked, because another user's working folder cannot always be read. A zombie does not count, because its
/// command line is empty.
fn runs_on(pid: u32, cluster: &Path) -> bool {
    if !Path::new("/proc/self").exists() {
        return is_alive(pid);
    }
    let process = Path::new("/proc").join(pid.to_string());
    let command_line = fs::read(process.join("cmdline")).unwrap_or_default();
    let mut arguments = command_line.split(|byte| *byte == 0);
    arguments.any(|argument| argument == cluster.as_os_str().as_bytes())
        || fs::read_link(process.join("cwd")).is_ok_and(|cwd| cwd == cluster)
}

/// Returns true if a process with this id exists and is not a zombie.
pub(super) fn is_alive(pid: u32) -> bool {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat"));
    match stat {
        Ok(stat) => !stat.rsplit(')').next().is_some_and(|rest| rest.trim_start().starts_with('Z')),
        Err(_) => !Path::new("/proc/self").exists() && super::server::send(pid, 0),
    }
}
