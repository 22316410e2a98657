//! Turns a receiver's answer to a pushed token into an outcome (RFC 8935 2.2 to 2.4).

use std::time::Duration;

use postrider_actors::{Lease, Outcome, Reason};
use serde::Deserialize;

use crate::outbound::{HttpsClient, Reply, ReplyBody, judge};

/// The most bytes read of a refusal's body. A code and a sentence need less.
const LARGEST_REFUSAL: usize = 4 * 1024;
/// How long to wait for the body of a refusal. The status counts without it.
const BODY_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a refused key or authorization is retried. While a new key or secret is being rolled out to both ends, a
/// receiver may refuse a correct one. It is retried for an hour or for eight attempts, whichever is longer.
const ROTATION: Duration = Duration::from_secs(3600);
const ATTEMPTS_IN_ROTATION: u32 = 8;

/// Judges an answer like every HTTP channel, with two exceptions: for a 400, the registered error code is recorded, and
/// a refusal of the key or the authorization is retried for a while before it fails. The statuses that the operator has named
/// are always retried.
pub(crate) async fn judge_push(client: &HttpsClient, answer: Result<Reply, Reason>, lease: &Lease) -> Outcome {
    let reply = match answer {
        Ok(reply) if matches!(reply.status.get(), 400 | 401) || client.retries(reply.status) => reply,
        other => return judge(&other),
    };
    let (status, not_before) = (reply.status, reply.retry_after);
    let code = Reason::Code(status);
    let reason = if status.get() == 400 { refusal_of(reply).await.unwrap_or(code) } else { code };
    let may_pass = status.get() == 401 || matches!(reason, Reason::InvalidKey | Reason::AuthenticationFailed);
    let rotating = lease.age < ROTATION || lease.attempt_since_retry <= ATTEMPTS_IN_ROTATION;
    if client.retries(status) || (may_pass && rotating) {
        Outcome::Retry { reason, not_before }
    } else {
        Outcome::failed(reason)
    }
}

async fn refusal_of(reply: Reply) -> Option<Reason> {
    #[derive(Deserialize)]
    struct Refusal {
        err: String,
    }
    let body = tokio::time::timeout(BODY_TIMEOUT, reply.body(LARGEST_REFUSAL)).await.ok()?;
    let ReplyBody::Complete(bytes) = body else { return None };
    refusal(&serde_json::from_slice::<Refusal>(&bytes).ok()?.err)
}

/// The reason for a registered error code (RFC 8935 7.1; OpenID SSF 1.0 adds `invalid_state`). `None` for any other
/// text, which is dropped.
pub(crate) fn refusal(err: &str) -> Option<Reason> {
    const REGISTERED: [Reason; 7] = [
        Reason::InvalidRequest,
        Reason::InvalidKey,
        Reason::InvalidIssuer,
        Reason::InvalidAudience,
        Reason::AuthenticationFailed,
        Reason::AccessDenied,
        Reason::InvalidState,
    ];
    err.parse().ok().filter(|reason| REGISTERED.contains(reason))
}
