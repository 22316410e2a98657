//! The one rule for an attempt that waits for its own process or database.
//!
//! Under overload, an attempt waits for a connection, for rows, for a thread or for the processor. If that counted
//! towards the send timeout, healthy receivers would be blamed, and would get messages twice. So the attempt's clock
//! stops during a local wait. A wait that takes too long ends with an error, and the transport defers the delivery.
//!
//! A local wait must not run beside a request to the receiver, or inside another local wait. Outside an attempt, it
//! has no limit.

use std::time::Duration;

use tokio::time::{Instant, timeout_at};

use crate::current::current_attempt;
use crate::running::RunningAttempt;

/// A local wait has taken too long.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the attempt waited {waited:?} for its own process or database")]
pub struct LocalWaitError {
    /// The duration of this wait.
    pub waited: Duration,
}

/// Waits for a turn or for the database, for up to the send timeout.
///
/// Make the turn and the work two waits. Otherwise each attempt in a long line gets its turn just before its time
/// ends, and none finishes.
///
/// # Errors
/// The wait took longer, or the lease has no room for it.
pub async fn wait_locally<T>(wait: impl Future<Output = T>) -> Result<T, LocalWaitError> {
    with_stopped_clock(wait, RunningAttempt::send_timeout).await
}

/// Waits for a computation, for as long as the lease allows. Another attempt would only have to begin it again.
///
/// # Errors
/// The lease has no room for the wait.
pub async fn finish_locally<T>(computation: impl Future<Output = T>) -> Result<T, LocalWaitError> {
    with_stopped_clock(computation, |_| Duration::MAX).await
}

async fn with_stopped_clock<T>(
    wait: impl Future<Output = T>,
    max_wait: fn(&RunningAttempt) -> Duration,
) -> Result<T, LocalWaitError> {
    let Some(running) = current_attempt() else { return Ok(wait.await) };
    let began = Instant::now();
    let stopped = running.stop_clock(began);
    let time = max_wait(&running).min(stopped.resume_by - began);
    match timeout_at(began + time, wait).await {
        // A process that stood still meanwhile must not send after its lease.
        Ok(done) if Instant::now() <= stopped.resume_by => Ok(done),
        _ => Err(LocalWaitError { waited: began.elapsed() }),
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use tokio::time::{advance, sleep};

    use super::*;
    use crate::config::EngineConfig;
    use crate::current::in_attempt;
    use crate::running::begin_test_attempt;

    #[derive(Debug, PartialEq)]
    enum End {
        DeferredAfter(u64),
        TimedOutAfter(u64),
    }

    /// Runs an attempt whose receiver is silent.
    async fn attempt(prepare: impl Future<Output = Result<(), LocalWaitError>>) -> End {
        let began = Instant::now();
        let running = begin_test_attempt(&EngineConfig::default());
        let send = async {
            if prepare.await.is_ok() {
                pending::<()>().await;
            }
        };
        match running.run_until_deadline(in_attempt(&running, send), || ()).await {
            Some(()) => End::DeferredAfter(began.elapsed().as_secs()),
            None => End::TimedOutAfter(began.elapsed().as_secs()),
        }
    }

    async fn waits(seconds: &[u64]) -> Result<(), LocalWaitError> {
        for wait in seconds {
            wait_locally(sleep(Duration::from_secs(*wait))).await?;
        }
        Ok(())
    }

    #[tokio::test(start_paused = true)]
    async fn the_receiver_keeps_its_whole_time_after_local_waits() {
        assert_eq!(attempt(waits(&[])).await, End::TimedOutAfter(10));
        assert_eq!(attempt(waits(&[9, 9, 3])).await, End::TimedOutAfter(31));
        assert_eq!(attempt(finish_locally(sleep(Duration::from_secs(35)))).await, End::TimedOutAfter(45));
    }

    #[tokio::test(start_paused = true)]
    async fn a_wait_that_takes_too_long_is_no_timeout() {
        assert_eq!(attempt(waits(&[3, 600])).await, End::DeferredAfter(13));
    }

    #[tokio::test(start_paused = true)]
    async fn an_attempt_ends_before_the_recording_margin_however_it_waits() {
        assert_eq!(attempt(waits(&[7; 6])).await, End::TimedOutAfter(50));
        assert_eq!(attempt(waits(&[7; 100])).await, End::DeferredAfter(45));
        assert_eq!(attempt(finish_locally(pending())).await, End::DeferredAfter(45));
    }

    #[tokio::test(start_paused = true)]
    async fn a_process_that_stood_still_during_a_wait_does_not_send() {
        assert_eq!(attempt(wait_locally(advance(Duration::from_secs(70)))).await, End::DeferredAfter(70));
    }
}
