//! Makes a claimer's calls to the queue. At most one call of each kind is under way, each in its own task.
//!
//! Recordings and claims therefore do not wait for each other. The claimer's state owns the tasks, so they end with the
//! claimer, even if it crashes.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use crate::child::SenderIndex;
use crate::fault::QueueError;
use crate::ids::{ClaimToken, DeliveryId};
use crate::messages::{ClaimerMsg, Unrecorded};
use crate::ports::{Lease, Recorded, Search, Successor};
use crate::stats::{Call, Inbox};

/// A lease whose attempt never began. If `sender` is set, the lease takes up one of its slots.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Unstarted {
    pub(crate) sender: Option<SenderIndex>,
    pub(crate) delivery: DeliveryId,
    pub(crate) token: ClaimToken,
}

/// A finished call to the queue, with its arguments and the result.
pub(crate) enum Answer<E> {
    GivenBack { leases: Vec<Unstarted>, answer: Result<(), QueueError> },
    Recorded { batch: Vec<Unrecorded<E>>, asked_at: Instant, answer: Result<(Recorded, Vec<Successor>), QueueError> },
    Claimed { search: Search, slots: usize, claimed_at: Instant, answer: Result<Vec<Lease>, QueueError> },
}

pub(crate) struct Calls<E: Send + Sync + 'static> {
    me: Inbox<ClaimerMsg<E>>,
    deadline: Duration,
    tasks: JoinSet<()>,
    under_way: [bool; Call::KINDS],
}

impl<E: Send + Sync + 'static> Calls<E> {
    pub(crate) fn new(me: Inbox<ClaimerMsg<E>>, deadline: Duration) -> Self {
        Self { me, deadline, tasks: JoinSet::new(), under_way: [false; Call::KINDS] }
    }

    pub(crate) fn under_way(&self, call: Call) -> bool {
        self.under_way[call as usize]
    }

    /// Starts the call. When it ends or times out, `answer` converts the result and the claimer receives it.
    pub(crate) fn make<T: Send + 'static>(
        &mut self,
        call: Call,
        asking: impl Future<Output = Result<T, QueueError>> + Send + 'static,
        answer: impl FnOnce(Result<T, QueueError>) -> Answer<E> + Send + 'static,
    ) {
        self.under_way[call as usize] = true;
        let reply = Reply { me: self.me.clone(), call, answer: None };
        let (stats, during, deadline) = (Arc::clone(self.me.stats()), call.during(), self.deadline);
        self.tasks.spawn(async move {
            let mut reply = reply; // moves all of it into the task, so that it drops with the task
            let _calling = stats.calling(call);
            let asked = timeout(deadline, asking).await;
            reply.answer = Some(answer(asked.unwrap_or(Err(QueueError::TimedOut { during, deadline }))));
        });
    }

    /// Marks the call as finished, so that the next one of its kind can start.
    pub(crate) fn over(&mut self, call: Call) {
        self.under_way[call as usize] = false;
        while self.tasks.try_join_next().is_some() {}
    }
}

/// Sends the answer to the claimer when it drops, or tells it that the call panicked.
struct Reply<E: Send + Sync + 'static> {
    me: Inbox<ClaimerMsg<E>>,
    call: Call,
    answer: Option<Answer<E>>,
}

impl<E: Send + Sync + 'static> Drop for Reply<E> {
    fn drop(&mut self) {
        let answer = self.answer.take();
        if answer.is_some() || std::thread::panicking() {
            self.me.send(ClaimerMsg::Answered(self.call, answer));
        }
    }
}
