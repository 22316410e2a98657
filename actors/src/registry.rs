//! The addresses of the actors that run now. They change with each restart, while the host's handle stays.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use ractor::ActorCell;

use crate::child::ChildId;
use crate::health::RestartReason;
use crate::messages::SupervisorMsg;
use crate::mutex::lock;
use crate::stats::ActorHandle;

#[derive(Clone, Default)]
pub(crate) struct ActorRegistry(Arc<Mutex<RunningActors>>);

#[derive(Default)]
struct RunningActors {
    supervisor: Option<ActorHandle<SupervisorMsg>>,
    children: BTreeMap<ChildId, ActorCell>,
    /// The supervisor was killed. ractor tells the cause of an end only to a parent actor.
    is_killed: bool,
}

impl ActorRegistry {
    pub(crate) fn set_supervisor(&self, inbox: ActorHandle<SupervisorMsg>) {
        lock(&self.0).supervisor = Some(inbox);
    }

    pub(crate) fn set_child(&self, child: ChildId, cell: ActorCell) {
        lock(&self.0).children.insert(child, cell);
    }

    /// False if no supervisor runs.
    pub(crate) fn send_to_supervisor(&self, message: SupervisorMsg) -> bool {
        lock(&self.0).supervisor.as_ref().is_some_and(|inbox| inbox.send(message))
    }

    pub(crate) fn mark_killed(&self) {
        lock(&self.0).is_killed = true;
    }

    /// Forgets a dead supervisor. Returns the cause of its end, and its children.
    pub(crate) fn take_exit_reason_and_orphans(&self) -> (RestartReason, Vec<ActorCell>) {
        let RunningActors { children, is_killed, .. } = std::mem::take(&mut *lock(&self.0));
        (if is_killed { RestartReason::Killed } else { RestartReason::Failed }, children.into_values().collect())
    }
}
