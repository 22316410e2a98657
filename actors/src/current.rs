//! The addresses of the actors that run now. They change with each restart, while the host's handle stays.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use ractor::ActorCell;

use crate::child::ChildId;
use crate::health::RestartReason;
use crate::messages::SupervisorMsg;
use crate::stats::Inbox;

#[derive(Clone, Default)]
pub(crate) struct Current(Arc<Mutex<Actors>>);

#[derive(Default)]
struct Actors {
    supervisor: Option<Inbox<SupervisorMsg>>,
    children: BTreeMap<ChildId, ActorCell>,
    /// The supervisor was killed. ractor tells the cause of an end only to a parent actor.
    is_killed: bool,
}

impl Current {
    fn lock(&self) -> MutexGuard<'_, Actors> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn set_supervisor(&self, inbox: Inbox<SupervisorMsg>) {
        self.lock().supervisor = Some(inbox);
    }

    pub(crate) fn set_child(&self, child: ChildId, cell: ActorCell) {
        self.lock().children.insert(child, cell);
    }

    /// Sends to the supervisor. False if none runs.
    pub(crate) fn send(&self, message: SupervisorMsg) -> bool {
        self.lock().supervisor.as_ref().is_some_and(|inbox| inbox.send(message))
    }

    pub(crate) fn note_kill(&self) {
        self.lock().is_killed = true;
    }

    /// Forgets a dead supervisor. Returns the cause of its end, and its children.
    pub(crate) fn take_remains(&self) -> (RestartReason, Vec<ActorCell>) {
        let Actors { children, is_killed, .. } = std::mem::take(&mut *self.lock());
        (if is_killed { RestartReason::Killed } else { RestartReason::Failed }, children.into_values().collect())
    }
}
