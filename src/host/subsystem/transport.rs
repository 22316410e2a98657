//! Wraps a channel's transport for the engine.

use std::sync::Arc;

use async_trait::async_trait;
use postrider_actors::{Attempted, Lease, RunningAttempt, Transport};

use super::pauses::{Moment, Pauses};
use crate::outbound::with_last_code;
use crate::queue::Effect;

/// A transport that adds the code of the receiver's answer to each outcome, and makes the pauses that tests request.
pub(super) struct WatchedTransport {
    pub(super) inner: Arc<dyn Transport<Effect>>,
    pub(super) pauses: Pauses,
}

#[async_trait]
impl Transport<Effect> for WatchedTransport {
    async fn attempt(&self, lease: &Lease) -> Attempted<Effect> {
        keep_code(self.inner.attempt(lease)).await
    }

    async fn attempt_with(&self, lease: &Lease, running: &RunningAttempt) -> Attempted<Effect> {
        self.pauses.pass(lease, Moment::BeforeSend).await;
        let attempted = keep_code(self.inner.attempt_with(lease, running)).await;
        self.pauses.pass(lease, Moment::AfterSend).await;
        attempted
    }
}

async fn keep_code(attempt: impl Future<Output = Attempted<Effect>>) -> Attempted<Effect> {
    let (Attempted { outcome, effect }, last) = with_last_code(attempt).await;
    Attempted { outcome, effect: Some(effect.unwrap_or_else(Effect::none).with_last_request(last)) }
}
