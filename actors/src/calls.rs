//! Makes a channel's calls to the queue. At most one call of each kind is in flight, each in its own task.
//!
//! Recordings and claims therefore do not wait for each other. A call goes on if its claimer dies, and the next claimer
//! takes the result. An aborted call could commit all the same, and its leases would be lost.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ractor::ActorId;
use tokio::sync::oneshot::{self, error::TryRecvError};
use tokio::time::{Instant, timeout};

use crate::batch_limit::CallSize;
use crate::fault::QueueError;
use crate::ids::ClaimToken;
use crate::ledger::{LeaseGuard, LeaseLedger, OutcomeBatch};
use crate::messages::ClaimerMsg;
use crate::mutex::lock;
use crate::ports::{Recorded, Search};
use crate::stats::{AbortOnDropTask, ActorHandle, QueueCallKind};

/// A dead claimer's call is given up this long after its deadline. By then it must be blocking its thread.
const STUCK_CALL_GRACE_PERIOD: Duration = Duration::from_secs(1);

/// The next deliveries of ordering keys, by the token of the attempt whose slot each takes over.
pub(crate) type SuccessorLeases<E> = BTreeMap<ClaimToken, LeaseGuard<E>>;

pub(crate) enum QueueCallResult<E> {
    Released(Result<(), QueueError>),
    Written { size: CallSize, result: Result<(Recorded, SuccessorLeases<E>), QueueError> },
    Claimed { search: Search, size: CallSize, result: Result<Vec<LeaseGuard<E>>, QueueError> },
    Panicked,
}

/// Everything of a channel that outlives its actors.
pub(crate) struct QueueCalls<E> {
    pub(crate) ledger: Arc<LeaseLedger<E>>,
    in_flight: Mutex<[Option<InFlightCall<E>>; QueueCallKind::COUNT]>,
}

struct InFlightCall<E> {
    result: oneshot::Receiver<QueueCallResult<E>>,
    /// The outcomes of a recording. They stay here, because a stuck task would never return them.
    batch: Option<OutcomeBatch<E>>,
    claimer: ActorId,
    stuck_at: Instant,
    _task: AbortOnDropTask,
}

impl<E> Default for QueueCalls<E> {
    fn default() -> Self {
        Self { ledger: Arc::default(), in_flight: Mutex::default() }
    }
}

impl<E: Send + Sync + 'static> QueueCalls<E> {
    pub(crate) fn is_in_flight(&self, call: QueueCallKind) -> bool {
        lock(&self.in_flight)[call as usize].is_some()
    }

    /// Whether the channel has no lease, and no call that could bring one.
    pub(crate) fn is_drained(&self) -> bool {
        lock(&self.in_flight).iter().all(Option::is_none) && self.ledger.open_leases() == 0
    }

    /// Starts the call. When it ends or times out, `convert` converts the result and the claimer is woken.
    pub(crate) fn spawn<T: Send + 'static>(
        &self,
        (claimer, deadline): (&ActorHandle<ClaimerMsg<E>>, Duration),
        call: QueueCallKind,
        batch: Option<OutcomeBatch<E>>,
        future: impl Future<Output = Result<T, QueueError>> + Send + 'static,
        convert: impl FnOnce(Result<T, QueueError>) -> QueueCallResult<E> + Send + 'static,
    ) {
        let (sender, receiver) = oneshot::channel();
        let reply = ReplyGuard {
            sender: Some(sender),
            result: None,
            claimer: claimer.clone(),
            ledger: Arc::clone(&self.ledger),
        };
        let during = call.description();
        // Boxed, because its state is large, and the runtime copies a task several times.
        let future = Box::pin(future);
        let task = AbortOnDropTask::spawn(async move {
            let mut reply = reply; // moves all of it into the task, so that it drops with the task
            let _calling = reply.claimer.stats().track_call(call);
            let result = timeout(deadline, future).await;
            reply.result = Some(convert(result.unwrap_or(Err(QueueError::TimedOut { during, deadline }))));
        });
        let claimer = claimer.actor().get_id();
        let stuck_at = Instant::now() + deadline + STUCK_CALL_GRACE_PERIOD;
        lock(&self.in_flight)[call as usize] =
            Some(InFlightCall { result: receiver, batch, claimer, stuck_at, _task: task });
    }

    /// Takes the result of a call that has ended, so that the next one of its kind can start. Gives up a stuck call of
    /// an earlier claimer. The supervisor watches those of the present one.
    pub(crate) fn take_result(
        &self,
        call: QueueCallKind,
        claimer: ActorId,
    ) -> Option<(QueueCallResult<E>, Option<OutcomeBatch<E>>)> {
        let mut all = lock(&self.in_flight);
        let slot = &mut all[call as usize];
        let in_flight = slot.as_mut()?;
        let result = match in_flight.result.try_recv() {
            Err(TryRecvError::Empty) if in_flight.claimer == claimer || Instant::now() < in_flight.stuck_at => {
                return None;
            }
            result => result.ok(),
        };
        let batch = slot.take()?.batch;
        Some((result?, batch))
    }

    /// Ends all calls, for a tree that will not start again.
    pub(crate) fn abort(&self) {
        *lock(&self.in_flight) = Default::default();
    }
}

/// Delivers the result when it drops, also if the call panicked.
struct ReplyGuard<E: Send + Sync + 'static> {
    sender: Option<oneshot::Sender<QueueCallResult<E>>>,
    result: Option<QueueCallResult<E>>,
    claimer: ActorHandle<ClaimerMsg<E>>,
    ledger: Arc<LeaseLedger<E>>,
}

impl<E: Send + Sync + 'static> Drop for ReplyGuard<E> {
    fn drop(&mut self) {
        let result = self.result.take().or_else(|| std::thread::panicking().then_some(QueueCallResult::Panicked));
        // If the call was given up, the result is dropped here, which releases its leases.
        if let Some((sender, result)) = self.sender.take().zip(result)
            && sender.send(result).is_ok()
            && !self.claimer.send(ClaimerMsg::Wake)
        {
            self.ledger.wake_claimer();
        }
    }
}
