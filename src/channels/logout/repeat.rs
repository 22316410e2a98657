//! Finds out whether a refused token can be a repeat of one that the client has accepted.

use postrider_actors::{Lease, Reason};

use crate::model::http_statuses::is_gateway_error;
use crate::queue::{Attempt, AttemptOutcome, Reads, attempt_log};

/// Whether an earlier attempt may have reached the client although no response came back.
///
/// Several clients remember the `jti` of each logout token, end the session, and refuse the same `jti` from then on.
pub(super) async fn may_have_arrived(reads: &Reads, lease: &Lease) -> bool {
    if lease.attempt < 2 {
        return false;
    }
    match reads.with_connection(async |connection| attempt_log(connection, lease.delivery.id).await).await {
        Ok(attempts) => attempts.iter().filter(|attempt| attempt.number < lease.attempt).any(may_have_lost_response),
        Err(error) => {
            let delivery = lease.delivery.id;
            tracing::warn!(%delivery, error = %error, "the earlier attempts of a refused logout could not be read");
            false
        }
    }
}

/// Whether the request of an attempt may have been processed, and only the response was lost.
fn may_have_lost_response(attempt: &Attempt) -> bool {
    match attempt.outcome {
        // The process died or lost the database, perhaps after the client had answered.
        AttemptOutcome::Unrecorded => true,
        AttemptOutcome::Retried => {
            let reason = attempt.error.as_deref().and_then(|error| error.parse().ok());
            match reason {
                Some(Reason::SENDER_DIED) => true,
                Some(Reason::Code(code)) => is_gateway_error(code.get()),
                Some(Reason::Connection | Reason::Timeout | Reason::Protocol | Reason::Panicked) => true,
                _ => false,
            }
        }
        _ => false,
    }
}
