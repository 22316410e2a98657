//! Turns an attempt's response into an outcome: one table for all HTTP channels.

use std::time::Duration;

use postrider_actors::{Outcome, Reason, ReplyCode};

use super::reply::Reply;

/// Judges an attempt. A channel with exceptions of its own looks at the reply first.
pub fn judge(attempt: &Result<Reply, Reason>) -> Outcome {
    match attempt {
        Ok(reply) => classify(reply.status, reply.retry_after),
        Err(reason) => classify_failure(*reason),
    }
}

/// Judges a final status. 2xx succeeds. 408, 429 and 5xx are retried, no sooner than `retry_after` from now. Everything
/// else fails, including redirects and 101.
pub const fn classify(status: ReplyCode, retry_after: Option<Duration>) -> Outcome {
    let reason = Reason::Code(status);
    match status.get() {
        200..=299 => Outcome::Succeeded,
        408 | 429 | 500..=599 => Outcome::Retry { reason, not_before: retry_after },
        _ => Outcome::Failed { reason },
    }
}

/// Judges an attempt without a response. A fault that may pass by itself is retried; a refused destination is not.
const fn classify_failure(reason: Reason) -> Outcome {
    match reason {
        Reason::Code(status) => classify(status, None),
        Reason::Dns | Reason::Connection | Reason::Timeout | Reason::Tls | Reason::Protocol => Outcome::retry(reason),
        _ => Outcome::failed(reason),
    }
}
