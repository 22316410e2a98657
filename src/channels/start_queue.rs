//! Lets the attempts of a channel begin a few at a time.
//!
//! A claim brings hundreds of attempts at once. If all of them began, their handshakes would queue for the processor
//! while their receivers' clocks run, and their reads would queue for the two connections that all channels share.
//! A password reset and the host's routes would wait behind them. So they queue here instead, with stopped clocks.
//!
//! No attempt keeps its place while it waits for a receiver, so a silent receiver holds up no other.

use std::time::Duration;

use postrider_actors::internal::{LocalWaitError, wait_locally};
use postrider_actors::{Outcome, Reason};
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::model::error_kinds::REPLICA_OVERLOADED;
use crate::queue::MAX_READ_CONNECTIONS;

/// This many TLS handshakes fit into the 10 ms for which a tenth of a core runs at a time.
const DEFAULT_PLACES: usize = 8;
const OVERLOAD_RETRY_DELAY: Duration = Duration::from_secs(1);

/// The outcome of an attempt that could not begin in time.
pub(super) fn defer_for_overload(_: LocalWaitError) -> Outcome {
    Outcome::Deferred { reason: Reason::declared(&REPLICA_OVERLOADED), wait: OVERLOAD_RETRY_DELAY }
}

pub(super) struct StartQueue {
    places: Semaphore,
}

impl Default for StartQueue {
    fn default() -> Self {
        Self { places: Semaphore::new(DEFAULT_PLACES) }
    }
}

impl StartQueue {
    /// A queue for reads that take long. It lets only as many begin as there are connections.
    pub(super) fn for_long_reads() -> Self {
        Self { places: Semaphore::new(MAX_READ_CONNECTIONS) }
    }

    /// Runs an attempt's first read in its turn. Attempts that have begun then find a short line for their later reads.
    pub(super) async fn read_in_turn<T>(&self, read: impl Future<Output = T>) -> Result<T, LocalWaitError> {
        let _place = wait_locally(self.take_place()).await?;
        Ok(read.await)
    }

    /// Waits until the runtime has run its other tasks and polled its sockets. So attempts begin only as fast as the
    /// processor handles those that have begun, and no rate has to be guessed.
    pub(super) async fn wait_for_processor(&self) -> Result<(), LocalWaitError> {
        wait_locally(async {
            let _place = self.take_place().await;
            tokio::task::yield_now().await;
        })
        .await
    }

    /// Never `None`, because the semaphore is never closed.
    async fn take_place(&self) -> Option<SemaphorePermit<'_>> {
        self.places.acquire().await.ok()
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    #[tokio::test]
    async fn another_task_waits_for_only_a_few_attempts_of_a_burst() {
        let queue = Arc::new(StartQueue::default());
        let begun = Arc::new(AtomicUsize::new(0));
        for _ in 0..500 {
            let queue = Arc::clone(&queue);
            let begun = Arc::clone(&begun);
            tokio::spawn(async move {
                queue.wait_for_processor().await.unwrap();
                begun.fetch_add(1, Ordering::Relaxed);
            });
        }
        let mut seen = 0;
        while seen < 500 {
            tokio::spawn(async {}).await.unwrap();
            let now = begun.load(Ordering::Relaxed);
            assert!(now - seen <= 2 * DEFAULT_PLACES, "{} began at once", now - seen);
            seen = now;
        }
    }
}
