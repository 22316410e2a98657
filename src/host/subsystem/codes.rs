//! Carries the code of each answer from a channel's transport to the queue.

use std::sync::Arc;

use async_trait::async_trait;
use postrider_actors::{Attempted, Lease, RunningAttempt, Transport};

use crate::outbound::with_last_code;
use crate::queue::Effect;

/// A transport that adds the code of the receiver's answer to each outcome.
pub(super) struct KeepingCodes(pub(super) Arc<dyn Transport<Effect>>);

#[async_trait]
impl Transport<Effect> for KeepingCodes {
    async fn attempt(&self, lease: &Lease) -> Attempted<Effect> {
        keep_code(self.0.attempt(lease)).await
    }

    async fn attempt_with(&self, lease: &Lease, running: &RunningAttempt) -> Attempted<Effect> {
        keep_code(self.0.attempt_with(lease, running)).await
    }
}

async fn keep_code(attempt: impl Future<Output = Attempted<Effect>>) -> Attempted<Effect> {
    let (Attempted { outcome, effect }, last) = with_last_code(attempt).await;
    Attempted { outcome, effect: Some(effect.unwrap_or_else(Effect::none).with_last_request(last)) }
}
