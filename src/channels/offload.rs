//! Runs long computations on tokio's blocking threads.
//!
//! The actors share their runtime with the host's routes. An RSA signature takes about a millisecond, and a mass logout
//! begins hundreds of attempts at once. On the runtime's own threads, a login would wait for all of them.

use std::collections::VecDeque;
use std::num::NonZeroUsize;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use postrider_actors::internal::{LocalWaitError, finish_locally, wait_locally};
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::Instant;

use crate::keys::signing::SigningAlgorithm;
use crate::model::mutex::IgnorePoison;

/// From this many bytes on, encoding a mail takes about a millisecond. A login's mail is smaller, so recording it needs
/// no thread.
pub(crate) const MIN_OFFLOAD_BYTES: usize = 256 * 1024;

/// While more signatures wait, a thread goes on for this long before it hands over its results. If attempts went on one
/// by one, each would need a claim and a recording of its own, and a mass logout would lose a third of its throughput.
const SIGNING_BATCH_TIME_BUDGET: Duration = Duration::from_millis(50);

/// Runs `work` beside the runtime's threads. A panic in it continues in the caller.
pub(crate) async fn offload<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    // A host that only records may run sqlx on another runtime.
    let Ok(runtime) = Handle::try_current() else { return work() };
    match runtime.spawn_blocking(work).await {
        Ok(done) => done,
        Err(ended) => match ended.try_into_panic() {
            Ok(panic) => resume_unwind(panic),
            // The runtime is shutting down, and drops the caller too.
            Err(_cancelled) => std::future::pending().await,
        },
    }
}

/// Makes a signature, and returns the function that hands it to its caller.
type SigningJob = Box<dyn FnOnce() -> Box<dyn FnOnce()> + Send>;

/// Signs on as many threads as the runtime has workers, and on at most one for each core. With more, the signed tokens
/// and their TLS handshakes would pile up on the runtime, in front of the host's routes.
///
/// Each channel has its own threads, so a reset does not queue behind a mass logout.
#[derive(Clone, Default)]
pub(super) struct SigningThreads {
    jobs: Arc<Mutex<VecDeque<SigningJob>>>,
    free_threads: Arc<OnceLock<Arc<Semaphore>>>,
}

impl std::fmt::Debug for SigningThreads {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SigningThreads").finish_non_exhaustive()
    }
}

impl SigningThreads {
    /// Counts the threads at the first signature, because a host may make its channels outside the runtime that runs
    /// them.
    fn free_threads(&self) -> &Arc<Semaphore> {
        self.free_threads.get_or_init(|| {
            let cores = std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
            let workers = Handle::current().metrics().num_workers();
            Arc::new(Semaphore::new(workers.min(cores)))
        })
    }

    /// Signs a token, on a thread if its algorithm is slow.
    pub(super) async fn sign_token<T: Send + 'static>(
        &self,
        algorithm: SigningAlgorithm,
        sign: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, LocalWaitError> {
        // A signature on a curve takes only some 50 microseconds.
        if algorithm == SigningAlgorithm::Rs256 { self.run(sign).await } else { Ok(sign()) }
    }

    /// Signs a token outside an attempt. `None` if no thread was free in time.
    #[cfg(feature = "http")]
    pub(super) async fn sign_polled_token<T: Send + 'static>(
        &self,
        algorithm: SigningAlgorithm,
        sign: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        const TIMEOUT: Duration = Duration::from_secs(5);
        tokio::time::timeout(TIMEOUT, self.sign_token(algorithm, sign)).await.ok()?.ok()
    }

    /// Runs `sign` when a thread is free. A panic in it continues in the caller.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        sign: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, LocalWaitError> {
        let (caller, mut result) = oneshot::channel();
        let has_begun = Arc::new(AtomicBool::new(false));
        let begun_by_thread = Arc::clone(&has_begun);
        self.jobs.locked().push_back(Box::new(move || {
            if caller.is_closed() {
                return Box::new(|| ());
            }
            begun_by_thread.store(true, Ordering::Relaxed);
            let signed = catch_unwind(AssertUnwindSafe(sign));
            Box::new(move || drop(caller.send(signed)))
        }));
        self.start_batch();
        let signed = match wait_locally(&mut result).await {
            // In an overload, the threads would otherwise make only signatures that come too late.
            Err(_) if has_begun.load(Ordering::Relaxed) && !result.is_terminated() => finish_locally(result).await?,
            signed => signed?,
        };
        match signed {
            Ok(Ok(signed)) => Ok(signed),
            Ok(Err(panic)) => resume_unwind(panic),
            Err(_) => unreachable!("a job is dropped only after it has run"),
        }
    }

    /// Does nothing if all threads are busy, because each of them calls this again when its batch ends.
    fn start_batch(&self) {
        if self.jobs.locked().is_empty() {
            return;
        }
        let Ok(thread) = Arc::clone(self.free_threads()).try_acquire_owned() else { return };
        let threads = self.clone();
        // Each batch is a task of its own, so that the host's blocking tasks get their turn in a small pool.
        tokio::task::spawn_blocking(move || {
            threads.sign_batch();
            drop(thread);
            threads.start_batch();
        });
    }

    fn sign_batch(&self) {
        let began = Instant::now();
        let mut results = Vec::new();
        while began.elapsed() < SIGNING_BATCH_TIME_BUDGET {
            let Some(job) = self.jobs.locked().pop_front() else { break };
            results.push(job());
        }
        for hand_over in results {
            hand_over();
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::thread::{self, ThreadId};

    use postrider_actors::EngineConfig;
    use postrider_actors::internal::{attempt_deadline, begin_test_attempt, in_attempt};
    use tokio::runtime::Builder;
    use tokio::time::timeout;

    use super::*;

    fn busy_threads() -> SigningThreads {
        let threads = SigningThreads::default();
        threads.free_threads().forget_permits(usize::MAX);
        threads
    }

    /// Signs while the only thread is busy for so many seconds. Returns the signing thread, and the time left for the
    /// receiver.
    async fn sign_after(busy_for: u64) -> (Result<ThreadId, LocalWaitError>, Duration) {
        let threads = busy_threads();
        let freed = threads.clone();
        tokio::spawn(async move {
            tokio::time::sleep(Duration::from_secs(busy_for)).await;
            freed.free_threads().add_permits(1);
            freed.start_batch();
        });
        let running = begin_test_attempt(&EngineConfig::default());
        let signed = in_attempt(&running, threads.sign_token(SigningAlgorithm::Rs256, || thread::current().id())).await;
        (signed, attempt_deadline(&running) - Instant::now())
    }

    #[tokio::test(start_paused = true)]
    async fn rsa_signs_on_another_thread_and_the_receiver_keeps_its_whole_time() {
        let (signed, left) = sign_after(4).await;
        assert_ne!(signed.unwrap(), thread::current().id());
        assert_eq!(left, EngineConfig::default().send_timeout);
    }

    #[tokio::test(start_paused = true)]
    async fn a_token_that_gets_no_thread_is_deferred_before_its_attempt_times_out() {
        let (signed, left) = sign_after(600).await;
        assert_eq!(signed, Err(LocalWaitError { waited: EngineConfig::default().send_timeout }));
        assert!(!left.is_zero());
    }

    #[tokio::test(start_paused = true)]
    async fn a_signature_that_has_begun_is_not_given_up() {
        let threads = busy_threads();
        let running = begin_test_attempt(&EngineConfig::default());
        let slow_batch = async {
            tokio::time::sleep(Duration::from_secs(9)).await;
            let hand_over = threads.jobs.locked().pop_front().unwrap()();
            tokio::time::sleep(Duration::from_secs(2)).await;
            hand_over();
        };
        let (signed, ()) = tokio::join!(in_attempt(&running, threads.run(|| ())), slow_batch);
        assert_eq!(signed, Ok(()));
    }

    #[cfg(feature = "http")]
    #[tokio::test(start_paused = true)]
    async fn a_token_outside_an_attempt_does_not_wait_for_ever() {
        let threads = busy_threads();
        let signing = threads.sign_polled_token(SigningAlgorithm::Rs256, || ());
        assert_eq!(timeout(Duration::from_secs(600), signing).await, Ok(None));
    }

    #[test]
    fn no_more_threads_sign_than_the_runtime_has_workers_or_the_machine_has_cores() {
        let cores = thread::available_parallelism().unwrap().get();
        let threads_in = |runtime: &mut Builder| {
            let threads = SigningThreads::default();
            runtime.build().unwrap().block_on(async { threads.free_threads().available_permits() })
        };
        assert_eq!(threads_in(&mut Builder::new_current_thread()), 1);
        assert_eq!(threads_in(Builder::new_multi_thread().worker_threads(cores + 1)), cores);
    }

    #[tokio::test]
    async fn a_panic_reaches_only_its_own_caller() {
        let threads = SigningThreads::default();
        let mut callers = Vec::new();
        for nth in 0..200 {
            let threads = threads.clone();
            callers.push(tokio::spawn(async move { threads.run(move || assert_ne!(nth, 7)).await }));
        }
        for (nth, caller) in callers.into_iter().enumerate() {
            let ended = timeout(Duration::from_secs(60), caller).await.unwrap();
            assert_eq!(ended.is_err(), nth == 7);
        }
    }
}
