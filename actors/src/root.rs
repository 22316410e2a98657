//! Restarts the supervisor when it dies, and with it the whole tree.
//!
//! A plain task does this, because another actor would need a supervisor too. Health and the channels' leases outlive
//! each supervisor, so the next tree goes on where the dead one stopped.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use ractor::{Actor, ActorCell, ActorStatus, SpawnErr};
use tokio::sync::{oneshot, watch};
use tokio::time::timeout;

use crate::child::ChildId;
use crate::health::{ActorState, RestartReason};
use crate::messages::{ShutdownReport, SupervisorMsg};
use crate::ports::Queue;
use crate::restarts::{RestartDecision, RestartWindow};
use crate::supervisor::Supervisor;

/// How long a dead supervisor's children have to end. One that takes longer is blocking its thread.
const ORPHAN_EXIT_TIMEOUT: Duration = Duration::from_secs(1);
const NOTHING_ABORTED: ShutdownReport = ShutdownReport { aborted_attempts: 0 };

/// The host's request to the tree. A later variant overrides an earlier one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum LifecycleRequest {
    Run,
    /// A shutdown without a deadline.
    Drain,
    ShutDown,
    Kill,
}

/// The life of a tree, over all of its supervisors.
#[derive(Clone)]
pub(crate) struct TreeHandle {
    request: watch::Sender<LifecycleRequest>,
    /// Closed when the tree has ended for good.
    report: watch::Receiver<ShutdownReport>,
    /// Under a parent, the first supervisor is the only one.
    pub(crate) linked: Option<ActorCell>,
}

impl TreeHandle {
    pub(crate) async fn start<Q: Queue>(tree: Supervisor<Q>, parent: Option<ActorCell>) -> Result<Self, SpawnErr> {
        let request = watch::Sender::new(LifecycleRequest::Run);
        let (ended, report) = watch::channel(NOTHING_ABORTED);
        let restarter = SupervisorRestarter { tree, parent, request: request.clone() };
        let first = restarter.spawn().await?;
        let linked = restarter.parent.as_ref().map(|_| first.clone());
        tokio::spawn(async move {
            let report = restarter.keep_running(first).await;
            restarter.tree.channels.iter().for_each(|channel| channel.calls.abort());
            drop(restarter);
            ended.send_replace(report);
        });
        Ok(Self { request, report, linked })
    }

    fn send_request(&self, request: LifecycleRequest) {
        self.request.send_modify(|earlier| *earlier = request.max(*earlier));
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.report.has_changed().is_err()
    }

    pub(crate) async fn wait_until_ended(&self) {
        let mut report = self.report.clone();
        while report.changed().await.is_ok() {}
    }

    pub(crate) async fn shut_down(&self) -> ShutdownReport {
        if self.has_ended() {
            return NOTHING_ABORTED;
        }
        self.send_request(LifecycleRequest::ShutDown);
        self.wait_until_ended().await;
        *self.report.borrow()
    }

    pub(crate) fn begin_drain(&self) {
        self.send_request(LifecycleRequest::Drain);
    }

    pub(crate) fn kill(&self) {
        self.send_request(LifecycleRequest::Kill);
    }
}

struct SupervisorRestarter<Q: Queue> {
    tree: Supervisor<Q>,
    parent: Option<ActorCell>,
    request: watch::Sender<LifecycleRequest>,
}

impl<Q: Queue> SupervisorRestarter<Q> {
    async fn spawn(&self) -> Result<ActorCell, SpawnErr> {
        let (actor, _) = match &self.parent {
            Some(parent) => Actor::spawn_linked(None, self.tree.clone_for_restart(), (), parent.clone()).await?,
            None => Actor::spawn(None, self.tree.clone_for_restart(), ()).await?,
        };
        Ok(actor.get_cell())
    }

    fn is_requested(&self, request: LifecycleRequest) -> bool {
        *self.request.borrow() >= request
    }

    async fn wait_for_request(&self, request: LifecycleRequest) {
        let _ = self.request.subscribe().wait_for(|asked| *asked >= request).await;
    }

    async fn keep_running(&self, first: ActorCell) -> ShutdownReport {
        let mut supervisor = Some(first);
        let mut window = RestartWindow::default();
        loop {
            if let Some(supervisor) = supervisor.take()
                && let Some(report) = self.forward_requests_until_exit(&supervisor).await
            {
                return report;
            }
            let (reason, orphans) = self.tree.registry.take_exit_reason_and_orphans();
            if let Some(report) = self.report_if_final_exit(reason) {
                return report;
            }
            let wait = self.report_restart(reason, window.on_exit(&self.tree.config.restart_intensity));
            // Two claimers of one channel must not work at the same time.
            let all_ended = async {
                for orphan in orphans {
                    let _ = orphan.wait(None).await;
                }
            };
            let _ = timeout(ORPHAN_EXIT_TIMEOUT, all_ended).await;
            // A shutdown skips the wait. It still needs a tree, to record the outcomes that the dead one left.
            let _ = timeout(wait, self.wait_for_request(LifecycleRequest::Drain)).await;
            if !self.is_requested(LifecycleRequest::Kill) {
                supervisor = self.spawn().await.ok();
            }
        }
    }

    /// Passes the host's requests on until the supervisor ends. Returns a report if it ended in order.
    async fn forward_requests_until_exit(&self, supervisor: &ActorCell) -> Option<ShutdownReport> {
        let (reply, mut report) = oneshot::channel();
        let requests = async {
            self.wait_for_request(LifecycleRequest::Drain).await;
            if !self.is_requested(LifecycleRequest::Kill) {
                self.tree.registry.send_to_supervisor(SupervisorMsg::ShutDown(reply));
            }
            self.wait_for_request(LifecycleRequest::ShutDown).await;
            if timeout(self.tree.config.shutdown_deadline, self.wait_for_request(LifecycleRequest::Kill)).await.is_err()
            {
                self.tree.registry.send_to_supervisor(SupervisorMsg::ShutdownDeadline);
            }
            self.wait_for_request(LifecycleRequest::Kill).await;
            supervisor.kill();
            std::future::pending::<()>().await;
        };
        tokio::select! {
            biased;
            _ = supervisor.wait(None) => {}
            () = requests => {}
        }
        report.try_recv().ok()
    }

    /// Logs a death that ends the tree for good. `None` for any other.
    fn report_if_final_exit(&self, reason: RestartReason) -> Option<ShutdownReport> {
        let reason = reason.as_str();
        if self.is_requested(LifecycleRequest::Kill) {
            tracing::error!("the host killed the supervisor; nothing is sent here until the host starts new actors");
        } else if self.is_requested(LifecycleRequest::Drain) {
            let aborted_attempts = self.tree.open_leases();
            tracing::error!(
                reason,
                aborted_attempts,
                "the supervisor ended during the shutdown; its attempts are repeated when their leases expire"
            );
            return Some(ShutdownReport { aborted_attempts });
        } else if self.parent.as_ref()?.get_status() < ActorStatus::Stopping {
            tracing::error!("the supervisor has ended; nothing is sent here until its parent starts new actors");
        }
        Some(NOTHING_ABORTED)
    }

    /// Shows the death in health and in the log, and returns the wait before the restart.
    fn report_restart(&self, reason: RestartReason, RestartDecision { wait, past_limit }: RestartDecision) -> Duration {
        let state = if past_limit { ActorState::Down } else { ActorState::Restarting };
        self.tree.board.set_all_states(state);
        self.tree.board.mark_exited(&ChildId::Supervisor, reason, state);
        let reason = reason.as_str();
        // A panic in the host's subscriber may be what ended the supervisor.
        let _ = catch_unwind(AssertUnwindSafe(|| {
            if past_limit {
                tracing::error!(reason, ?wait, "the supervisor keeps ending; all actors are down until its restart");
            } else {
                tracing::error!(reason, ?wait, "the supervisor ended unexpectedly; restarting all actors");
            }
        }));
        wait
    }
}
