//! The queue of each observer and the task that calls it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use postrider_actors::{ChannelName, Ended, Reason, Settled, Verdict};
use tokio::sync::mpsc::{Receiver, Sender, channel};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::{Observer, Observers, PATIENCE, Transition, WAITING};
use crate::telemetry::failures::FailureLog;
use crate::telemetry::metrics::{ObserverCallResult, count_observer_call};

/// The time that an observer has for waiting transitions after the subsystem ends.
const SHUTDOWN_DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

/// The queues of all observers. The queue on PostgreSQL puts stored outcomes into them.
#[derive(Debug, Clone, Default)]
pub(crate) struct ObserverQueues {
    queues: Arc<[ObserverQueue]>,
    /// It is notified directly, because its counts must miss nothing.
    pub(crate) failures: Arc<FailureLog>,
}

#[derive(Debug)]
struct ObserverQueue {
    observer: &'static str,
    transitions: Sender<Arc<Transition>>,
    /// Set while the observer misses transitions, so that a series of misses is logged once.
    is_overflowing: AtomicBool,
}

impl ObserverQueues {
    /// Creates a queue and a task for each of `observers`.
    pub(crate) fn new(observers: &Observers) -> (Self, Vec<ObserverTask>) {
        let each = observers.0.iter().map(|observer| {
            let (transitions, waiting) = channel(WAITING);
            crate::telemetry::metrics::init_observer_counters(observer.name());
            let queue =
                ObserverQueue { observer: observer.name(), transitions, is_overflowing: AtomicBool::new(false) };
            (queue, ObserverTask { observer: Arc::clone(observer), waiting, is_failing: false })
        });
        let (queues, tasks): (Vec<ObserverQueue>, Vec<ObserverTask>) = each.unzip();
        (Self { queues: queues.into(), failures: Arc::default() }, tasks)
    }

    /// Notifies the observers of each outcome that was stored.
    pub(crate) fn notify_outcomes<E>(&self, channel: &ChannelName, ended: &[Ended<E>], settled: &[Settled]) {
        self.failures.count_outcomes(channel, ended, settled);
        if self.queues.is_empty() {
            return;
        }
        for (finished, settled) in ended.iter().zip(settled) {
            let Settled::Recorded(status) = *settled else { continue };
            let reason = match finished.verdict {
                Verdict::Succeeded => finished.report.not_sent.map(Reason::declared),
                Verdict::Retry { reason, .. }
                | Verdict::Defer { reason, .. }
                | Verdict::Failed { reason }
                | Verdict::Cancelled { reason } => Some(reason),
            };
            let Ended { delivery, attempt, .. } = *finished;
            let channel = channel.clone();
            let owner = finished.owner.clone();
            let subject = finished.subject.clone();
            self.broadcast(Transition { delivery, channel, owner, subject, status, reason, attempt });
        }
    }

    /// Puts the transition into every queue that has room. Never waits.
    fn broadcast(&self, transition: Transition) {
        let transition = Arc::new(transition);
        for queue in self.queues.iter() {
            let missed = queue.transitions.try_send(Arc::clone(&transition)).is_err();
            if missed {
                count_observer_call(queue.observer, ObserverCallResult::Missed);
            }
            if missed && !queue.is_overflowing.swap(missed, Ordering::Relaxed) {
                tracing::warn!(observer = queue.observer, "an observer is too slow and misses outcomes");
            } else if !missed {
                queue.is_overflowing.store(false, Ordering::Relaxed);
            }
        }
    }
}

/// An observer and the transitions that wait for it.
pub(crate) struct ObserverTask {
    observer: Arc<dyn Observer>,
    waiting: Receiver<Arc<Transition>>,
    is_failing: bool,
}

impl ObserverTask {
    pub(crate) fn name(&self) -> &'static str {
        self.observer.name()
    }

    /// Calls the observer with one transition after another until `end`. The observer then has two more seconds for the
    /// waiting ones; the rest counts as missed.
    pub(crate) async fn run(&mut self, end: CancellationToken) {
        let cut_off = async {
            end.cancelled().await;
            sleep(SHUTDOWN_DRAIN_TIMEOUT).await;
        };
        tokio::select! {
            () = self.process_queue(&end) => {}
            () = cut_off => {}
        }
        while self.waiting.try_recv().is_ok() {
            count_observer_call(self.observer.name(), ObserverCallResult::Missed);
        }
    }

    async fn process_queue(&mut self, end: &CancellationToken) {
        loop {
            let next = tokio::select! {
                biased;
                next = self.waiting.recv() => next,
                () = end.cancelled() => None,
            };
            let Some(transition) = next else { return };
            let result = self.call_observer(transition).await;
            count_observer_call(self.observer.name(), result);
            let is_failing = result != ObserverCallResult::Notified;
            if is_failing && !self.is_failing {
                tracing::warn!(observer = self.observer.name(), outcome = result.as_str(), "an observer failed");
            }
            self.is_failing = is_failing;
        }
    }

    /// Calls the observer in a task of its own, so that a panic does not end this one. That task ends with this call.
    async fn call_observer(&self, transition: Arc<Transition>) -> ObserverCallResult {
        let observer = Arc::clone(&self.observer);
        let mut call = JoinSet::new();
        call.spawn(async move {
            let result = observer.settled(&transition).await;
            result.map_err(|error| tracing::debug!(observer = observer.name(), error, "observer failed"))
        });
        match timeout(PATIENCE, call.join_next()).await {
            Ok(None | Some(Ok(Ok(())))) => ObserverCallResult::Notified,
            Ok(Some(Ok(Err(())))) => ObserverCallResult::Failed,
            Ok(Some(Err(_panic))) => ObserverCallResult::Panicked,
            Err(_elapsed) => {
                // This waits for an observer that blocks its thread, because such a task cannot be aborted. The
                // observer is therefore never called twice at the same time.
                call.shutdown().await;
                ObserverCallResult::TimedOut
            }
        }
    }
}
