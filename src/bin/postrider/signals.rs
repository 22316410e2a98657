//! Waits for SIGTERM and SIGINT, so that commands can end in order.

use tokio::signal::unix::{Signal, SignalKind, signal};

use super::failure::Failure;
use super::or_fail::OrFail;

/// Listeners for both signals. From `install` on, the signals no longer end the process by themselves.
pub(super) struct ShutdownSignals {
    terminate: Signal,
    interrupt: Signal,
}

impl ShutdownSignals {
    pub(super) fn install() -> Result<Self, Failure> {
        Ok(Self { terminate: listen(SignalKind::terminate())?, interrupt: listen(SignalKind::interrupt())? })
    }

    /// Waits for the next signal of either kind.
    pub(super) async fn next(&mut self) {
        tokio::select! {
            _ = self.terminate.recv() => {}
            _ = self.interrupt.recv() => {}
        }
    }
}

pub(super) fn listen(kind: SignalKind) -> Result<Signal, Failure> {
    signal(kind).or_fail("cannot listen for signals")
}
