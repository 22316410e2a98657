//! Handles a signal that comes during the start.

use std::cell::Cell;
use std::time::Duration;

use crate::failure::Failure;
use crate::signals::ShutdownSignals;

/// The longest wait for the last step of the start, which is a few short statements.
const LAST_STEP_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) enum StartResult<T> {
    Done(T),
    /// A signal came during the last step, so the caller must drain.
    MustDrain(T),
    /// A signal came, and no actor has started.
    Aborted,
}

/// Runs `start`. A signal ends it at once, because it may wait long for the database or a migration. Once it has set
/// `is_joining`, it may finish: only a drain takes this process off the list of replicas.
pub(super) async fn start_unless_interrupted<T>(
    signals: &mut ShutdownSignals,
    is_joining: &Cell<bool>,
    mut start: impl Future<Output = Result<T, Failure>> + Unpin,
) -> Result<StartResult<T>, Failure> {
    tokio::select! {
        started = &mut start => return started.map(StartResult::Done),
        () = signals.next() => tracing::info!("stopping during the start"),
    }
    if !is_joining.get() {
        return Ok(StartResult::Aborted);
    }
    tokio::select! {
        started = start => started.map(StartResult::MustDrain),
        () = tokio::time::sleep(LAST_STEP_TIMEOUT) => Ok(StartResult::Aborted),
        () = signals.next() => Err(Failure::interrupted()),
    }
}
