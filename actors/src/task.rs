//! Restarts a task that works beside the actors, such as the heartbeat.
//!
//! A task has no mailbox, and some tasks outlive a tree, so they are no children of the supervisor. They are restarted
//! by the same rule, and health shows them in the same states.

use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::Poll;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

use crate::config::RestartIntensity;
use crate::health::{ActorState, RestartReason};
use crate::mutex::lock;
use crate::restarts::{RestartDecision, RestartWindow};

/// One run of a task. It is boxed, so that the compiler checks and builds the supervision once for all tasks.
pub type TaskFuture<'a> = Pin<Box<dyn Future<Output = ()> + Send + 'a>>;

/// The health of a task that works beside the actors, when it was read.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct TaskHealth {
    /// The task's name, such as `heartbeat`.
    pub name: String,
    /// The task's state. One that waits for work counts as running.
    pub state: ActorState,
    /// How often the task ended unexpectedly.
    pub restarts: u64,
    /// Why it was last restarted.
    pub last_restart: Option<RestartReason>,
    /// Time since the task ended for that reason.
    pub since_restart: Option<Duration>,
}

/// The handle of a task, which stays the same over its restarts. Clones share it.
#[derive(Debug, Clone)]
pub struct SupervisedTask(Arc<Mutex<TaskState>>);

#[derive(Debug)]
struct TaskState {
    name: String,
    intensity: RestartIntensity,
    window: RestartWindow,
    state: ActorState,
    restarts: u64,
    last_restart: Option<(RestartReason, Instant)>,
    /// Ends the present run.
    kill: Option<oneshot::Sender<()>>,
}

impl SupervisedTask {
    /// Creates the handle. Nothing runs before [`keep_running`](Self::keep_running).
    pub fn new(name: impl Into<String>, intensity: RestartIntensity) -> Self {
        let name = name.into();
        let window = RestartWindow::default();
        let state = ActorState::Running;
        Self(Arc::new(Mutex::new(TaskState {
            name,
            intensity,
            window,
            state,
            restarts: 0,
            last_restart: None,
            kill: None,
        })))
    }

    fn lock_state(&self) -> MutexGuard<'_, TaskState> {
        lock(&self.0)
    }

    /// Runs `work` until it returns, and starts it again after a panic or a kill. After `end`, it is started once more
    /// at most, without a wait, so that it can do its last step.
    pub async fn keep_running<'a>(&self, mut end: TaskFuture<'_>, work: &(dyn Fn() -> TaskFuture<'a> + Sync)) {
        let mut unless_done = MarkStoppedOnDrop(Some(self));
        let mut is_last = false;
        while let Some(reason) = self.run_once(work).await {
            let wait = self.report_restart(reason);
            if is_last {
                return;
            }
            is_last = timeout(wait, &mut end).await.is_ok();
        }
        unless_done.0 = None;
    }

    /// Returns the reason if the work did not come to its end.
    async fn run_once<'a>(&self, work: &(dyn Fn() -> TaskFuture<'a> + Sync)) -> Option<RestartReason> {
        let (kill, killed) = oneshot::channel();
        {
            let mut inner = self.lock_state();
            (inner.state, inner.kill) = (ActorState::Running, Some(kill));
        }
        let mut running = pin!(async { work().await });
        let caught = poll_fn(|context| match catch_unwind(AssertUnwindSafe(|| running.as_mut().poll(context))) {
            Ok(polled) => polled.map(|()| None),
            Err(_panic) => Poll::Ready(Some(RestartReason::Failed)),
        });
        tokio::select! {
            ended = caught => ended,
            Ok(()) = killed => Some(RestartReason::Killed),
        }
    }

    /// Shows the death in health and in the log, and returns the wait before the restart.
    fn report_restart(&self, reason: RestartReason) -> Duration {
        let (task, RestartDecision { wait, past_limit }) = {
            let inner = &mut *self.lock_state();
            let restart = inner.window.on_exit(&inner.intensity);
            inner.state = if restart.past_limit { ActorState::Down } else { ActorState::Restarting };
            inner.restarts += 1;
            inner.last_restart = Some((reason, Instant::now()));
            (inner.name.clone(), restart)
        };
        let reason = reason.as_str();
        // A panic in the host's subscriber may be what ended the task.
        let _ = catch_unwind(AssertUnwindSafe(|| {
            if past_limit {
                tracing::error!(task, reason, ?wait, "a task keeps ending and is down until its next restart");
            } else {
                tracing::warn!(task, reason, ?wait, "a task ended unexpectedly; restarting it");
            }
        }));
        wait
    }

    /// Ends the present run as a crash would. False if there is none.
    pub fn crash(&self) -> bool {
        self.lock_state().kill.take().is_some_and(|kill| kill.send(()).is_ok())
    }

    /// The task's health now.
    pub fn health(&self) -> TaskHealth {
        let inner = self.lock_state();
        TaskHealth {
            name: inner.name.clone(),
            state: inner.state,
            restarts: inner.restarts,
            last_restart: inner.last_restart.map(|(reason, _)| reason),
            since_restart: inner.last_restart.map(|(_, at)| at.elapsed()),
        }
    }
}

/// Shows a task as stopped if its supervision is dropped, as at the end of a runtime.
struct MarkStoppedOnDrop<'a>(Option<&'a SupervisedTask>);

impl Drop for MarkStoppedOnDrop<'_> {
    fn drop(&mut self) {
        if let Some(task) = self.0 {
            task.lock_state().state = ActorState::Stopped;
        }
    }
}

#[cfg(test)]
#[allow(clippy::panic, clippy::unwrap_used)]
mod tests {
    use std::future::pending;
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::*;

    /// A task whose first `panics` runs panic, and whose next one ends.
    async fn run_with_panics(task: &SupervisedTask, panics: u64, end: TaskFuture<'_>) -> u64 {
        let runs = AtomicU64::new(0);
        let work = || -> TaskFuture<'_> { Box::pin(async { assert!(runs.fetch_add(1, Ordering::Relaxed) >= panics) }) };
        task.keep_running(end, &work).await;
        runs.into_inner()
    }

    #[tokio::test(start_paused = true)]
    async fn a_task_that_panics_is_restarted_and_is_down_past_the_limit() {
        let task = SupervisedTask::new("a", RestartIntensity::default());
        let mut running = pin!(run_with_panics(&task, 6, Box::pin(pending())));
        timeout(Duration::from_secs(5), &mut running).await.unwrap_err();
        assert_eq!((task.health().state, task.health().last_restart), (ActorState::Down, Some(RestartReason::Failed)));
        assert_eq!(running.await, 7);
        assert_eq!((task.health().state, task.health().restarts), (ActorState::Running, 6));
    }

    #[tokio::test(start_paused = true)]
    async fn after_the_end_a_task_gets_one_more_run_without_a_wait() {
        let task = SupervisedTask::new("a", RestartIntensity::default());
        let began = Instant::now();
        assert_eq!(run_with_panics(&task, u64::MAX, Box::pin(async {})).await, 2);
        assert_eq!((task.health().state, began.elapsed()), (ActorState::Stopped, Duration::ZERO));
    }

    #[tokio::test(start_paused = true)]
    async fn a_task_whose_supervision_is_dropped_is_shown_as_stopped() {
        let task = SupervisedTask::new("a", RestartIntensity::default());
        timeout(Duration::from_secs(1), task.keep_running(Box::pin(pending()), &|| Box::pin(pending())))
            .await
            .unwrap_err();
        assert_eq!(task.health().state, ActorState::Stopped);
    }
}
