//! Makes a channel's calls to the queue. At most one call of each kind is under way, each in its own task.
//!
//! Recordings and claims therefore do not wait for each other. A call goes on if its claimer dies, and the next claimer
//! takes the answer. An aborted call could commit all the same, and its leases would be lost.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ractor::ActorId;
use tokio::sync::oneshot::{self, error::TryRecvError};
use tokio::time::{Instant, timeout};

use crate::fault::QueueError;
use crate::ids::ClaimToken;
use crate::ledger::{Batch, Granted, Ledger};
use crate::messages::ClaimerMsg;
use crate::mutex::lock;
use crate::ports::{Recorded, Search};
use crate::stats::{Call, Inbox, Task};

/// A dead claimer's call is given up this long after its deadline. By then it must be blocking its thread.
const STUCK_AFTER: Duration = Duration::from_secs(1);

/// The next deliveries of ordering keys, by the token of the attempt whose slot each takes over.
pub(crate) type Successors<E> = BTreeMap<ClaimToken, Granted<E>>;

/// The result of a call to the queue.
pub(crate) enum Answer<E> {
    GivenBack(Result<(), QueueError>),
    Recorded(Result<(Recorded, Successors<E>), QueueError>),
    Claimed { search: Search, slots: usize, took: Duration, answer: Result<Vec<Granted<E>>, QueueError> },
    Panicked,
}

/// Everything of a channel that outlives its actors.
pub(crate) struct Calls<E> {
    pub(crate) ledger: Arc<Ledger<E>>,
    under_way: Mutex<[Option<UnderWay<E>>; Call::KINDS]>,
}

struct UnderWay<E> {
    answer: oneshot::Receiver<Answer<E>>,
    /// The outcomes of a recording. They stay here, because a stuck task would never return them.
    batch: Option<Batch<E>>,
    claimer: ActorId,
    stuck_at: Instant,
    _task: Task,
}

impl<E> Default for Calls<E> {
    fn default() -> Self {
        Self { ledger: Arc::default(), under_way: Mutex::default() }
    }
}

impl<E: Send + Sync + 'static> Calls<E> {
    pub(crate) fn under_way(&self, call: Call) -> bool {
        lock(&self.under_way)[call as usize].is_some()
    }

    /// Whether the channel has no lease, and no call that could bring one.
    pub(crate) fn are_drained(&self) -> bool {
        lock(&self.under_way).iter().all(Option::is_none) && self.ledger.open_leases() == 0
    }

    /// Starts the call. When it ends or times out, `answer` converts the result and the claimer is woken.
    pub(crate) fn make<T: Send + 'static>(
        &self,
        (claimer, deadline): (&Inbox<ClaimerMsg<E>>, Duration),
        call: Call,
        batch: Option<Batch<E>>,
        asking: impl Future<Output = Result<T, QueueError>> + Send + 'static,
        answer: impl FnOnce(Result<T, QueueError>) -> Answer<E> + Send + 'static,
    ) {
        let (to, answered) = oneshot::channel();
        let reply = Reply { to: Some(to), answer: None, claimer: claimer.clone(), ledger: Arc::clone(&self.ledger) };
        let during = call.during();
        let task = Task::spawn(async move {
            let mut reply = reply; // moves all of it into the task, so that it drops with the task
            let _calling = reply.claimer.stats().calling(call);
            let asked = timeout(deadline, asking).await;
            reply.answer = Some(answer(asked.unwrap_or(Err(QueueError::TimedOut { during, deadline }))));
        });
        let (claimer, stuck_at) = (claimer.actor().get_id(), Instant::now() + deadline + STUCK_AFTER);
        lock(&self.under_way)[call as usize] =
            Some(UnderWay { answer: answered, batch, claimer, stuck_at, _task: task });
    }

    /// Takes the answer of a call that has ended, so that the next one of its kind can start. Gives up a stuck call of an
    /// earlier claimer. The supervisor watches those of the present one.
    pub(crate) fn take_answer(&self, call: Call, claimer: ActorId) -> Option<(Answer<E>, Option<Batch<E>>)> {
        let mut all = lock(&self.under_way);
        let place = &mut all[call as usize];
        let made = place.as_mut()?;
        let answer = match made.answer.try_recv() {
            Err(TryRecvError::Empty) if made.claimer == claimer || Instant::now() < made.stuck_at => return None,
            answer => answer.ok(),
        };
        let batch = place.take()?.batch;
        Some((answer?, batch))
    }

    /// Ends all calls, for a tree that will not start again.
    pub(crate) fn abort(&self) {
        *lock(&self.under_way) = Default::default();
    }
}

/// Delivers the answer when it drops, also if the call panicked.
struct Reply<E: Send + Sync + 'static> {
    to: Option<oneshot::Sender<Answer<E>>>,
    answer: Option<Answer<E>>,
    claimer: Inbox<ClaimerMsg<E>>,
    ledger: Arc<Ledger<E>>,
}

impl<E: Send + Sync + 'static> Drop for Reply<E> {
    fn drop(&mut self) {
        let answer = self.answer.take().or_else(|| std::thread::panicking().then_some(Answer::Panicked));
        // If the call was given up, the answer is dropped here, which gives its leases back.
        if let Some((to, answer)) = self.to.take().zip(answer)
            && to.send(answer).is_ok()
            && !self.claimer.send(ClaimerMsg::Wake)
        {
            self.ledger.wake_claimer();
        }
    }
}
