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
use crate::restarts::{Restart, RestartWindow};
use crate::supervisor::Supervisor;

/// How long a dead supervisor's children have to end. One that takes longer is blocking its thread.
const ORPHANS_END: Duration = Duration::from_secs(1);
const NOTHING_ABORTED: ShutdownReport = ShutdownReport { aborted_attempts: 0 };

/// The host's request to the tree. A later variant overrides an earlier one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Request {
    Run,
    /// A shutdown without a deadline.
    Retire,
    ShutDown,
    EndAtOnce,
}

/// The life of a tree, over all of its supervisors.
#[derive(Clone)]
pub(crate) struct Root {
    request: watch::Sender<Request>,
    /// Closed when the tree has ended for good.
    report: watch::Receiver<ShutdownReport>,
    /// Under a parent, the first supervisor is the only one.
    pub(crate) linked: Option<ActorCell>,
}

impl Root {
    pub(crate) async fn start<Q: Queue>(tree: Supervisor<Q>, parent: Option<ActorCell>) -> Result<Self, SpawnErr> {
        let (request, (ended, report)) = (watch::Sender::new(Request::Run), watch::channel(NOTHING_ABORTED));
        let guard = Guard { tree, parent, request: request.clone() };
        let first = guard.spawn().await?;
        let linked = guard.parent.as_ref().map(|_| first.clone());
        tokio::spawn(async move {
            let report = guard.keep_running(first).await;
            guard.tree.channels.iter().for_each(|channel| channel.calls.abort());
            drop(guard);
            ended.send_replace(report);
        });
        Ok(Self { request, report, linked })
    }

    fn ask(&self, request: Request) {
        self.request.send_modify(|earlier| *earlier = request.max(*earlier));
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.report.has_changed().is_err()
    }

    pub(crate) async fn ended(&self) {
        let mut report = self.report.clone();
        while report.changed().await.is_ok() {}
    }

    pub(crate) async fn shut_down(&self) -> ShutdownReport {
        if self.has_ended() {
            return NOTHING_ABORTED;
        }
        self.ask(Request::ShutDown);
        self.ended().await;
        *self.report.borrow()
    }

    pub(crate) fn retire(&self) {
        self.ask(Request::Retire);
    }

    pub(crate) fn end_at_once(&self) {
        self.ask(Request::EndAtOnce);
    }
}

struct Guard<Q: Queue> {
    tree: Supervisor<Q>,
    parent: Option<ActorCell>,
    request: watch::Sender<Request>,
}

impl<Q: Queue> Guard<Q> {
    async fn spawn(&self) -> Result<ActorCell, SpawnErr> {
        let (actor, _) = match &self.parent {
            Some(parent) => Actor::spawn_linked(None, self.tree.renewed(), (), parent.clone()).await?,
            None => Actor::spawn(None, self.tree.renewed(), ()).await?,
        };
        Ok(actor.get_cell())
    }

    fn is_asked(&self, request: Request) -> bool {
        *self.request.borrow() >= request
    }

    async fn asked(&self, request: Request) {
        let _ = self.request.subscribe().wait_for(|asked| *asked >= request).await;
    }

    async fn keep_running(&self, first: ActorCell) -> ShutdownReport {
        let (mut supervisor, mut window) = (Some(first), RestartWindow::default());
        loop {
            if let Some(supervisor) = supervisor.take()
                && let Some(report) = self.watch(&supervisor).await
            {
                return report;
            }
            let (reason, orphans) = self.tree.current.take_remains();
            if let Some(report) = self.final_end(reason) {
                return report;
            }
            let wait = self.announce(reason, window.ended(&self.tree.config.restart_intensity));
            // Two claimers of one channel must not work at the same time.
            let all_ended = async {
                for orphan in orphans {
                    let _ = orphan.wait(None).await;
                }
            };
            let _ = timeout(ORPHANS_END, all_ended).await;
            // A shutdown skips the wait. It still needs a tree, to record the outcomes that the dead one left.
            let _ = timeout(wait, self.asked(Request::Retire)).await;
            if !self.is_asked(Request::EndAtOnce) {
                supervisor = self.spawn().await.ok();
            }
        }
    }

    /// Passes the host's requests on until the supervisor ends. Returns a report if it ended in order.
    async fn watch(&self, supervisor: &ActorCell) -> Option<ShutdownReport> {
        let (answer, mut report) = oneshot::channel();
        let requests = async {
            self.asked(Request::Retire).await;
            if !self.is_asked(Request::EndAtOnce) {
                self.tree.current.send(SupervisorMsg::ShutDown(answer));
            }
            self.asked(Request::ShutDown).await;
            if timeout(self.tree.config.shutdown_deadline, self.asked(Request::EndAtOnce)).await.is_err() {
                self.tree.current.send(SupervisorMsg::ShutdownDeadline);
            }
            self.asked(Request::EndAtOnce).await;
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
    fn final_end(&self, reason: RestartReason) -> Option<ShutdownReport> {
        let reason = reason.as_str();
        if self.is_asked(Request::EndAtOnce) {
            tracing::error!("the host killed the supervisor; nothing is sent here until the host starts new actors");
        } else if self.is_asked(Request::Retire) {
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
    fn announce(&self, reason: RestartReason, Restart { wait, past_limit }: Restart) -> Duration {
        let state = if past_limit { ActorState::Down } else { ActorState::Restarting };
        self.tree.board.set_all(state);
        self.tree.board.ended(&ChildId::Supervisor, reason, state);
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
