//! Stops a server that outlived its owner. The pid file names the process, and the process must prove to be ours.

use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use super::error::Error;
use super::folder::ignore_not_found;
use super::server::SHUTDOWN_STEPS;

/// Stops a server that still runs on `cluster`. The caller holds the lock of the data folder, so the server's owner is
/// dead. Blocks until the server has ended, for about 20 s at most.
///
/// If the pid file names a process that is no longer a server, for example after a reboot, the file is removed.
/// PostgreSQL would otherwise take that process for a server and refuse to start.
pub(super) fn stop_orphaned_server(cluster: &Path) -> Result<(), Error> {
    let Some(pid) = postmaster_pid(cluster) else { return Ok(()) };
    if !is_server_of_cluster(pid, cluster) {
        return remove_pid_file(cluster);
    }
    tracing::info!(pid, "stopping a private PostgreSQL whose program has ended");
    for (signal, timeout) in SHUTDOWN_STEPS {
        super::server::send_signal(pid, signal);
        let deadline = Instant::now() + timeout;
        while Instant::now() < deadline {
            if !is_server_of_cluster(pid, cluster) {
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
    ignore_not_found(fs::remove_file(&path)).map_err(Error::io("remove", &path))
}

/// Returns true if `pid` is a server on `cluster`, which means that it was started with that path or works in it. Both
/// are checked, because another user's working folder cannot always be read. A zombie does not count, because its
/// command line is empty.
fn is_server_of_cluster(pid: u32, cluster: &Path) -> bool {
    if !Path::new("/proc/self").exists() {
        return is_server_according_to_ps(pid, cluster).unwrap_or_else(|| is_alive(pid));
    }
    let process = Path::new("/proc").join(pid.to_string());
    let command_line = fs::read(process.join("cmdline")).unwrap_or_default();
    let mut arguments = command_line.split(|byte| *byte == 0);
    arguments.any(|argument| argument == cluster.as_os_str().as_bytes())
        || fs::read_link(process.join("cwd")).is_ok_and(|cwd| cwd == cluster)
}

/// Asks `ps` whether `pid` was started with the path `cluster`, because macOS has no /proc. `None` if `ps` does not
/// work.
fn is_server_according_to_ps(pid: u32, cluster: &Path) -> Option<bool> {
    // In another locale, `ps` would escape the characters of a path that are not ASCII.
    let mut ps = Command::new("ps");
    let listed =
        ps.args(["-ww", "-o", "command=", "-p", &pid.to_string()]).env("LC_ALL", "en_US.UTF-8").output().ok()?;
    let names_cluster = String::from_utf8_lossy(&listed.stdout).contains(&*cluster.to_string_lossy());
    listed.stderr.is_empty().then_some(names_cluster)
}

/// Returns true if a process with this id exists and is not a zombie.
pub(super) fn is_alive(pid: u32) -> bool {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat"));
    match stat {
        Ok(stat) => !stat.rsplit(')').next().is_some_and(|rest| rest.trim_start().starts_with('Z')),
        Err(_) => !Path::new("/proc/self").exists() && super::server::can_signal(pid),
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::process::Stdio;

    use super::*;

    #[test]
    #[ignore = "needs third-party programs: make test-peers"]
    fn ps_tells_a_server_from_another_process_with_its_id() {
        let cluster = Path::new("/Application Support/postrider/cluster");
        let mut shell = Command::new("sh");
        shell.args(["-c", "echo started; read line", "-D"]).arg(cluster).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut server = shell.spawn().unwrap();
        std::io::Read::read_exact(server.stdout.as_mut().unwrap(), &mut [0]).unwrap();
        assert_eq!(is_server_according_to_ps(server.id(), cluster), Some(true));
        assert_eq!(is_server_according_to_ps(std::process::id(), cluster), Some(false));
        server.wait().unwrap();
        assert_eq!(is_server_according_to_ps(server.id(), cluster), Some(false));
    }
}
