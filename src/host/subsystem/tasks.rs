//! Runs the tasks that work beside the actors, and closes the connections when the actors have ended.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use postrider_actors::internal::{SupervisedTask, TaskFuture};
use postrider_actors::{Engine, RestartIntensity};
use tokio::sync::Mutex;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::CLOSE_TIMEOUT;
use super::gauges::GaugePublisher;
use crate::host::wake::Waker;
use crate::primary::PrimaryTracker;
use crate::queue::PgQueue;
use crate::telemetry::failures::FailureLog;
use crate::telemetry::observers::ObserverTask;

/// The values that every task can use.
struct TaskContext {
    engine: Engine,
    queue: Arc<PgQueue>,
    /// Cancelled when the actors have ended. Each task then ends within a few seconds.
    end: CancellationToken,
}

/// The tasks of one subsystem, while it starts.
pub(super) struct BackgroundTasks {
    shared: Arc<TaskContext>,
    intensity: RestartIntensity,
    running: TaskTracker,
    all: Vec<SupervisedTask>,
}

impl BackgroundTasks {
    /// Starts the tasks that every subsystem has.
    pub(super) fn start(
        engine: &Engine,
        queue: &Arc<PgQueue>,
        intensity: RestartIntensity,
        failures: Arc<FailureLog>,
    ) -> Self {
        let shared = TaskContext { engine: engine.clone(), queue: Arc::clone(queue), end: CancellationToken::new() };
        let mut tasks =
            Self { shared: Arc::new(shared), intensity, running: TaskTracker::new(), all: queue.background_tasks() };
        tasks.spawn("heartbeat", (), |(), TaskContext { engine, queue, end }| {
            Box::pin(queue.run_heartbeats(|| faults_by_channel(engine), || engine.health(), end.clone()))
        });
        let gauges = Mutex::new(GaugePublisher::new(engine.clone(), Arc::clone(queue)));
        tasks.spawn("metrics", gauges, |gauges, TaskContext { end, .. }| {
            Box::pin(async { gauges.lock().await.run(end.clone()).await })
        });
        tasks.spawn("failure log", failures, |failures, TaskContext { end, .. }| {
            Box::pin(failures.run_writer(end.clone()))
        });
        tasks
    }

    /// Starts the exchange of wake-ups with other processes.
    pub(super) fn spawn_notifier_and_listener(
        &mut self,
        waker: &Waker,
        server: &PrimaryTracker,
        check_interval: Duration,
    ) {
        self.spawn("notifier", waker.clone(), |waker, TaskContext { queue, end, .. }| {
            Box::pin(waker.run_notifier(queue, end))
        });
        let channels: Vec<_> = self.shared.engine.health().channels.into_iter().map(|health| health.channel).collect();
        let state = (waker.clone(), server.clone(), channels, check_interval);
        self.spawn("listener", state, |(waker, server, channels, check_interval), TaskContext { queue, end, .. }| {
            Box::pin(waker.listen(queue, server, channels, *check_interval, end))
        });
    }

    pub(super) fn spawn_observer(&mut self, observer: ObserverTask) {
        self.spawn(
            &format!("observer {}", observer.name()),
            Mutex::new(observer),
            |observer, TaskContext { end, .. }| Box::pin(async { observer.lock().await.run(end.clone()).await }),
        );
    }

    /// The task keeps `state` over its restarts.
    fn spawn<T: Send + Sync + 'static>(
        &mut self,
        name: &str,
        state: T,
        work: for<'a> fn(&'a T, &'a TaskContext) -> TaskFuture<'a>,
    ) {
        let task = SupervisedTask::new(name, self.intensity);
        let shared = Arc::clone(&self.shared);
        self.all.push(task.clone());
        let supervised: TaskFuture<'_> =
            Box::pin(
                async move { task.keep_running(Box::pin(shared.end.cancelled()), &|| work(&state, &shared)).await },
            );
        self.running.spawn(supervised);
    }

    /// Ends the tasks and closes the connections after the actors, however those end. Returns the tasks, and a tracker
    /// that waits for the closing.
    pub(super) fn end_with_actors(self) -> (Vec<SupervisedTask>, TaskTracker) {
        let guard = CloseConnectionsOnDrop(self.shared);
        let closing = TaskTracker::new();
        self.running.close();
        closing.spawn(async move {
            let CloseConnectionsOnDrop(shared) = &guard;
            shared.engine.ended().await;
            shared.end.cancel();
            self.running.wait().await;
            let _ = tokio::time::timeout(CLOSE_TIMEOUT, shared.queue.close()).await;
            drop(guard);
        });
        closing.close();
        (self.all, closing)
    }
}

/// A runtime that ends drops its tasks, while the host's handle may keep the queue alive. So the last step is a drop.
struct CloseConnectionsOnDrop(Arc<TaskContext>);

impl Drop for CloseConnectionsOnDrop {
    fn drop(&mut self) {
        self.0.queue.drop_idle_connections();
    }
}

fn faults_by_channel(engine: &Engine) -> HashMap<String, String> {
    let faults = engine.database_faults().into_iter();
    faults.filter_map(|(child, fault)| Some((child.channel()?.to_string(), fault.to_string()))).collect()
}
