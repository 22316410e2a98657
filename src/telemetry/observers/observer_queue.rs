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
use crate::telemetry::metrics::{Heard, count_heard};

/// The time that an observer has for waiting transitions after the subsystem ends.
const AT_THE_END: Duration = Duration::from_secs(2);

/// The queues of all observers. The queue on PostgreSQL puts recorded outcomes into them.
#[derive(Debug, Clone, Default)]
pub(crate) struct ObserverQueues {
    queues: Arc<[ObserverQueue]>,
    /// It is told directly, because its counts must miss nothing.
    pub(crate) failures: Arc<FailureLog>,
}

#[derive(Debug)]
struct ObserverQueue {
    observer: &'static str,
    transitions: Sender<Arc<Transition>>,
    /// Set while the observer misses transitions, so that a series of misses is logged once.
    misses: AtomicBool,
}

impl ObserverQueues {
    /// Creates a queue and a task for each of `observers`.
    pub(crate) fn of(observers: &Observers) -> (Self, Vec<ObserverTask>) {
        let each = observers.0.iter().map(|observer| {
            let (transitions, waiting) = channel(WAITING);
            crate::telemetry::metrics::describe_observer(observer.name());
            let queue = ObserverQueue { observer: observer.name(), transitions, misses: AtomicBool::new(false) };
            (queue, ObserverTask { observer: Arc::clone(observer), waiting, fails: false })
        });
        let (queues, tasks): (Vec<ObserverQueue>, Vec<ObserverTask>) = each.unzip();
        (Self { queues: queues.into(), failures: Arc::default() }, tasks)
    }

    /// Tells the observers about each outcome that was recorded. `why_not_sent` reads the effect of a success.
    pub(crate) fn tell_of<E>(
        &self,
        channel: &ChannelName,
        ended: &[Ended<E>],
        settled: &[Settled],
        why_not_sent: fn(&E) -> Option<Reason>,
    ) {
        self.failures.note(channel, ended, settled);
        if self.queues.is_empty() {
            return;
        }
        for (one, settled) in ended.iter().zip(settled) {
            let Settled::Recorded(status) = *settled else { continue };
            let reason = match one.verdict {
                Verdict::Succeeded => one.effect.as_ref().and_then(why_not_sent),
                Verdict::Retry { reason, .. }
                | Verdict::Defer { reason, .. }
                | Verdict::Failed { reason }
                | Verdict::Cancelled { reason } => Some(reason),
            };
            let Ended { delivery, attempt, .. } = *one;
            let (channel, owner, subject) = (channel.clone(), one.owner.clone(), one.subject.clone());
            self.tell(Transition { delivery, channel, owner, subject, status, reason, attempt });
        }
    }

    /// Puts the transition into every queue that has room. Never waits.
    fn tell(&self, transition: Transition) {
        let transition = Arc::new(transition);
        for queue in self.queues.iter() {
            let missed = queue.transitions.try_send(Arc::clone(&transition)).is_err();
            if missed {
                count_heard(queue.observer, Heard::Missed);
            }
            if missed && !queue.misses.swap(missed, Ordering::Relaxed) {
                tracing::warn!(observer = queue.observer, "an observer is too slow and misses outcomes");
            } else if !missed {
                queue.misses.store(false, Ordering::Relaxed);
            }
        }
    }
}

/// An observer and the transitions that wait for it.
pub(crate) struct ObserverTask {
    observer: Arc<dyn Observer>,
    waiting: Receiver<Arc<Transition>>,
    fails: bool,
}

impl ObserverTask {
    pub(crate) fn name(&self) -> &'static str {
        self.observer.name()
    }

    /// Calls the observer with one transition after another until `end`. The observer then has two more seconds for the
    /// waiting ones; the rest counts as missed.
    pub(crate) async fn listen(&mut self, end: CancellationToken) {
        let cut_off = async {
            end.cancelled().await;
            sleep(AT_THE_END).await;
        };
        tokio::select! {
            () = self.tell_all(&end) => {}
            () = cut_off => {}
        }
        while self.waiting.try_recv().is_ok() {
            count_heard(self.observer.name(), Heard::Missed);
        }
    }

    async fn tell_all(&mut self, end: &CancellationToken) {
        loop {
            let next = tokio::select! {
                biased;
                next = self.waiting.recv() => next,
                () = end.cancelled() => None,
            };
            let Some(transition) = next else { return };
            let heard = self.tell(transition).await;
            count_heard(self.observer.name(), heard);
            let fails = heard != Heard::Told;
            if fails && !self.fails {
                tracing::warn!(observer = self.observer.name(), outcome = heard.as_str(), "an observer failed");
            }
            self.fails = fails;
        }
    }

    /// Calls the observer in a task of its own, so that a panic does not end this one. That task ends with this call.
    async fn tell(&self, transition: Arc<Transition>) -> Heard {
        let (observer, mut call) = (Arc::clone(&self.observer), JoinSet::new());
        call.spawn(async move {
            let heard = observer.settled(&transition).await;
            heard.map_err(|error| tracing::debug!(observer = observer.name(), error, "observer failed"))
        });
        match timeout(PATIENCE, call.join_next()).await {
            Ok(None | Some(Ok(Ok(())))) => Heard::Told,
            Ok(Some(Ok(Err(())))) => Heard::Failed,
            Ok(Some(Err(_panic))) => Heard::Panicked,
            Err(_elapsed) => {
                // This waits for an observer that blocks its thread, because such a task cannot be aborted. The
                // observer is therefore never called twice at the same time.
                call.shutdown().await;
                Heard::TimedOut
            }
        }
    }
}
