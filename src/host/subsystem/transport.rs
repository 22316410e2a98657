//! Wraps a channel's transport for the engine.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use postrider_actors::internal::{attempt_deadline, update_report};
use postrider_actors::{Attempted, Lease, Outcome, Reason, Transport};
use tokio::time::timeout_at;

use super::pauses::{Moment, PauseRequests};
use crate::model::cause::ErrorCause;
use crate::outbound::unread_bodies::UnreadBodies;
use crate::queue::{Effect, Reads};

/// The wait for a body ends this long before the sender would end the attempt, so that a slow body is no timeout.
const BODY_DEADLINE_MARGIN: Duration = Duration::from_millis(5);

/// A transport that has the receiver's response read to its end, and retries a refusal that load may have caused. It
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
        self.pauses.pause_if_requested(lease, Moment::BeforeSend).await;

        let (attempted, unread) = self.bodies.collect(lease, self.inner.attempt(lease)).await;
        if let Some(body) = unread {
            let _ = timeout_at(attempt_deadline(lease.running()) - BODY_DEADLINE_MARGIN, body).await;
        }

        self.pauses.pause_if_requested(lease, Moment::AfterSend).await;
        self.retry_refusal_under_load(lease, attempted).await
    }
}

impl InstrumentedTransport {
    /// An outcome with an effect stays, because the effect may rely on the failure.
    async fn retry_refusal_under_load(&self, lease: &Lease, attempted: Attempted<Effect>) -> Attempted<Effect> {
        let Outcome::Failed { reason: reason @ Reason::Code(code) } = attempted.outcome else { return attempted };

        // A refusal with an effect is judged too, because it can end an extension and begin a doubt. The box keeps the
        // read's large state out of the other attempts.
        let is_doubted = Box::pin(self.reads.is_refusal_doubted(lease, code)).await;
        match is_doubted {
            _ if attempted.effect.is_some() => return attempted,
            Ok(false) => return attempted,
            Ok(true) => {
                update_report(lease.running(), |report| report.cause = Some(ErrorCause::RefusedUnderLoad.as_str()))
            }
            // A needless retry costs less than a lost message. It names no cause, because that would spread a doubt.
            Err(error) => {
                tracing::debug!(%error, delivery = %lease.delivery.id, "cannot judge a refusal, so it is retried")
            }
        }
        Outcome::retry(reason).into()
    }
}
