//! Decides when a call may have a connection.
//!
//! One kind of call must not use up the pool, so each call needs a *permit* of its kind. Each channel has one permit
//! for claims and one for recordings, and all other calls share a few. So a channel that hangs holds two connections at
//! most.
//!
//! An idle process should keep few connections, so a call that is not urgent also waits for its *turn*. The claims of
//! idle channels go one at a time, and so does upkeep.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use crate::queue::connection::purpose::CallPriority;

/// The minimum permits of the calls that belong to no channel: upkeep, notifications, and the reads of transports.
pub(crate) const MIN_SHARED_PERMITS: u32 = 5;
/// A call waits no longer for its turn, because the calls before it may hang.
const TURN_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct AdmissionControl {
    idle_claim_turn: Arc<Semaphore>,
    upkeep_turn: Arc<Semaphore>,
    /// The permits of the calls that belong to no channel.
    pub(super) shared_permits: Arc<Semaphore>,
    /// Limits all calls together, because a small pool has fewer connections than there are permits.
    limit: Arc<Semaphore>,
}

/// A call's right to a connection. Dropping it admits the next call.
#[derive(Debug)]
pub(super) struct CallPermits {
    pub(super) connection: ConnectionPermit,
    _turn: Option<OwnedSemaphorePermit>,
}

/// A call that is given up frees its turn at once, but keeps this until its connection is closed.
#[derive(Debug, Default)]
pub(super) struct ConnectionPermit {
    _category: Option<OwnedSemaphorePermit>,
    _within_limit: Option<OwnedSemaphorePermit>,
}

impl AdmissionControl {
    /// Admits `max_calls` calls at once. The calls of no channel get the permits that the channels have `left_over`.
    pub(super) fn new(max_calls: usize, left_over: usize) -> Self {
        Self {
            idle_claim_turn: Arc::new(Semaphore::new(1)),
            upkeep_turn: Arc::new(Semaphore::new(1)),
            shared_permits: Arc::new(Semaphore::new(left_over.max(MIN_SHARED_PERMITS as usize))),
            limit: Arc::new(Semaphore::new(max_calls.min(Semaphore::MAX_PERMITS))),
        }
    }

    /// Waits until a call may have a connection. The caller must end this wait at the call's `deadline`.
    pub(super) async fn admit(
        &self,
        channel_permit: Option<&Arc<Semaphore>>,
        priority: CallPriority,
        deadline: Duration,
    ) -> CallPermits {
        // This comes first, because a channel whose last claim still hangs must not keep the other channels' turn
        // meanwhile.
        let own_permit = match channel_permit {
            Some(permit) => acquire_permit(permit).await,
            None => None,
        };
        let turn = self.wait_for_turn(priority, deadline).await;
        let category_permit = match own_permit {
            Some(permit) => Some(permit),
            None => acquire_permit(&self.shared_permits).await,
        };
        let within_limit = acquire_permit(&self.limit).await;
        CallPermits {
            connection: ConnectionPermit { _category: category_permit, _within_limit: within_limit },
            _turn: turn,
        }
    }

    /// `None` if the call goes on without a turn, because it is urgent or has waited long enough.
    async fn wait_for_turn(&self, priority: CallPriority, deadline: Duration) -> Option<OwnedSemaphorePermit> {
        let turn = match priority {
            CallPriority::Urgent => return None,
            CallPriority::IdleClaim => &self.idle_claim_turn,
            CallPriority::Upkeep => &self.upkeep_turn,
        };
        // Most of a short deadline must remain for the call itself.
        let max_wait = TURN_TIMEOUT.min(deadline / 5);
        timeout(max_wait, acquire_permit(turn)).await.ok().flatten()
    }
}

/// Never `None`, because no semaphore here is closed.
async fn acquire_permit(semaphore: &Arc<Semaphore>) -> Option<OwnedSemaphorePermit> {
    Arc::clone(semaphore).acquire_owned().await.ok()
}
