//! Judges the response of a provider at which the host has an account.

use postrider_actors::{Outcome, Reason};

use crate::outbound::{Reply, judge};

/// Like [`outbound::judge`](judge()), but also retries 401, 402, 403 and 409.
///
/// Providers report a rotated key, an empty balance or a suspended account with 401 to 403. The messages must still be
/// there after the repair. A 409 means that an earlier request with the same idempotency key is still running.
pub fn judge_provider(response: &Result<Reply, Reason>) -> Outcome {
    match response {
        Ok(reply) if matches!(reply.status.get(), 401..=403 | 409) => {
            Outcome::Retry { reason: Reason::Code(reply.status), not_before: reply.retry_after }
        }
        _ => judge(response),
    }
}
