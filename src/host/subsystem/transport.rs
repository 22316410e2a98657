//! Wraps a channel's transport for the engine.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use postrider_actors::internal::attempt_deadline;
use postrider_actors::{Attempted, Lease, Outcome, Reason, RunningAttempt, Transport};
use tokio::time::timeout_at;

use super::pauses::{Moment, PauseRequests};
use crate::outbound::unread_bodies::UnreadBodies;
use crate::outbound::{refusal_log, track_last_request};
use crate::queue::{Effect, Reads};

/// The wait for a body ends this long before the sender would end the attempt, so that a slow body is no timeout.
const BODY_DEADLINE_MARGIN: Duration = Duration::from_millis(5);

/// A transport that adds the code of the receiver's response to each outcome, and has that response read to its end. It
/// also makes the pauses that tests request.
pub(super) struct InstrumentedTransport {
    pub(super) inner: Arc<dyn Transport<Effect>>,
    pub(super) pauses: PauseRequests,
    pub(super) reads: Reads,
    pub(super) bodies: Arc<UnreadBodies>,
}

#[async_trait]
impl Transport<Effect> for InstrumentedTransport {
    async fn attempt(&self, lease: &Lease) -> Attempted<Effect> {
        attach_reply_code(lease, self.inner.attempt(lease)).await
    }

    async fn attempt_with(&self, lease: &Lease, running: &RunningAttempt) -> Attempted<Effect> {
        let _min_delay = MinRetryDelayGuard { reads: &self.reads, lease, running };
        self.pauses.pause_if_requested(lease, Moment::BeforeSend).await;

        let attempt = attach_reply_code(lease, self.inner.attempt_with(lease, running));
        let (attempted, unread) = self.bodies.collect(&lease.delivery, attempt).await;
        if let Some(body) = unread {
            let _ = timeout_at(attempt_deadline(running) - BODY_DEADLINE_MARGIN, body).await;
        }

        self.pauses.pause_if_requested(lease, Moment::AfterSend).await;
        self.retry_refusal_in_extension(lease, attempted)
    }
}

impl InstrumentedTransport {
    /// An outcome with an effect stays, because the effect may rely on the failure.
    fn retry_refusal_in_extension(&self, lease: &Lease, attempted: Attempted<Effect>) -> Attempted<Effect> {
        let Outcome::Failed { reason: reason @ Reason::Code(code) } = attempted.outcome else { return attempted };
        // A kind without a status is no response.
        let is_doubted = code.get() > 0 && self.reads.blame_refusal_on_extension(lease);
        if !is_doubted || attempted.effect.as_ref().is_some_and(Effect::has_closure) {
            return attempted;
        }
        Attempted { outcome: Outcome::retry(reason), ..attempted }
    }
}

/// Reports to the queue the minimum delay that the transport has set, because a verdict has only the total. It does so
/// when it drops, which also happens if the sender ends the attempt at its time limit.
struct MinRetryDelayGuard<'a> {
    reads: &'a Reads,
    lease: &'a Lease,
    running: &'a RunningAttempt,
}

impl Drop for MinRetryDelayGuard<'_> {
    fn drop(&mut self) {
        let wait = postrider_actors::internal::min_retry_wait(self.running);
        if !wait.is_zero() {
            self.reads.set_min_retry_delay(self.lease, wait);
        }
    }
}

async fn attach_reply_code(lease: &Lease, attempt: impl Future<Output = Attempted<Effect>>) -> Attempted<Effect> {
    let attempt = refusal_log::with_delivery_id(lease.delivery.id, attempt);
    let (Attempted { outcome, effect }, last) = track_last_request(attempt).await;
    Attempted { outcome, effect: Some(effect.unwrap_or_else(Effect::none).with_last_request(last)) }
}
