//! Starts the server process, waits for its end and stops it.

use std::io;
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, Command, ExitStatus};
use std::sync::mpsc;
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, test_kill_process, waitid};
use tokio::sync::watch;

use crate::model::mutex::IgnorePoison;

/// The time limit for a fast shutdown (SIGINT), which ends sessions and writes a checkpoint.
const FAST_SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);
/// The time limit for an immediate shutdown (SIGQUIT), which makes the next start run a recovery. The server itself
/// kills its remaining child processes after 5 s.
const IMMEDIATE_SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(7);
/// The signals that stop a server, each with the time to wait for its effect.
pub(super) const SHUTDOWN_STEPS: [(Signal, Duration); 3] = [
    (Signal::INT, FAST_SHUTDOWN_TIMEOUT),
    (Signal::QUIT, IMMEDIATE_SHUTDOWN_TIMEOUT),
    (Signal::KILL, Duration::from_secs(2)),
];

/// A child process and the thread that spawned it and waits for it.
///
/// The thread lives until the child has ended. The kernel's signal for the death of a parent follows the thread that
/// spawned the child, and a runtime's worker thread may end long before the process.
#[derive(Debug)]
pub(super) struct ServerProcess {
    pid: u32,
    exit: Arc<ExitState>,
}

#[derive(Debug)]
struct ExitState {
    /// Set when the child was reaped. From then on, its pid may belong to another process.
    status: Mutex<Option<ExitStatus>>,
    reaped: Condvar,
    status_sender: watch::Sender<Option<ExitStatus>>,
}

impl ServerProcess {
    pub(super) fn spawn(mut command: Command) -> io::Result<Self> {
        let exit = Arc::new(ExitState {
            status: Mutex::new(None),
            reaped: Condvar::new(),
            status_sender: watch::Sender::new(None),
        });
        let (started, starting) = mpsc::channel();
        let shared = Arc::clone(&exit);
        thread::Builder::new().name("private-postgres".into()).spawn(move || match command.spawn() {
            Ok(child) => {
                // This cannot fail, because the receiver waits below.
                _ = started.send(Ok(child.id()));
                reap(child, &shared);
            }
            Err(error) => _ = started.send(Err(error)),
        })?;
        let pid = starting.recv().map_err(io::Error::other)??;
        Ok(Self { pid, exit })
    }

    pub(super) fn pid(&self) -> u32 {
        self.pid
    }

    /// Returns the exit status, or `None` while the server runs.
    pub(super) fn exit_status(&self) -> Option<ExitStatus> {
        *self.exit.status.locked()
    }

    /// Waits until the server has ended and returns its exit status.
    pub(super) async fn wait_for_exit(&self) -> ExitStatus {
        let mut status_receiver = self.exit.status_sender.subscribe();
        match status_receiver.wait_for(Option::is_some).await {
            Ok(status) => status.unwrap_or_default(),
            // This cannot happen, because the sender lives in `self`.
            Err(_) => ExitStatus::default(),
        }
    }

    /// Stops the server and waits for its end. Tries a fast shutdown, then an immediate one, then SIGKILL. Returns
    /// false if the process still runs, which only happens if the kernel cannot kill it. Calling it again does nothing.
    pub(super) fn stop(&self) -> bool {
        SHUTDOWN_STEPS.into_iter().any(|(signal, timeout)| {
            let status = self.exit.status.locked();
            if status.is_none() {
                send_signal(self.pid, signal);
            }
            let waited = self.exit.reaped.wait_timeout_while(status, timeout, |status| status.is_none());
            waited.unwrap_or_else(PoisonError::into_inner).0.is_some()
        })
    }
}

/// Waits for the child's end and reaps it under the lock, so that no signal goes to a pid that was reused.
fn reap(mut child: Child, exit: &ExitState) {
    let pid = Pid::from_child(&child);
    // NOWAIT leaves the child to be reaped below.
    _ = rustix::io::retry_on_intr(|| waitid(WaitId::Pid(pid), WaitIdOptions::EXITED | WaitIdOptions::NOWAIT));
    let mut status = exit.status.locked();
    let ended = child.wait().unwrap_or_else(|_| ExitStatus::from_raw(libc::SIGKILL));
    *status = Some(ended);
    drop(status);
    exit.reaped.notify_all();
    exit.status_sender.send_replace(Some(ended));
}

/// Sends a signal, unless the process does not exist or may not be signalled.
pub(super) fn send_signal(pid: u32, signal: Signal) {
    if let Some(pid) = to_pid(pid) {
        _ = kill_process(pid, signal);
    }
}

/// Returns whether the process exists and may be signalled.
pub(super) fn can_signal(pid: u32) -> bool {
    to_pid(pid).is_some_and(|pid| test_kill_process(pid).is_ok())
}

/// Accepts only a positive id, which names one process and never a group.
fn to_pid(pid: u32) -> Option<Pid> {
    Pid::from_raw(i32::try_from(pid).ok()?)
}
