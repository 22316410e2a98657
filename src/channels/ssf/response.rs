//! Turns a receiver's response to a pushed token into an outcome (RFC 8935 2.2 to 2.4).

use std::time::Duration;

use postrider_actors::{Lease, Outcome, Reason};
use serde::Deserialize;

use crate::outbound::{HttpsClient, Reply, ReplyBody, judge};

/// The most bytes read of a refusal's body. A code and a sentence need less.
const MAX_ERROR_BODY_BYTES: usize = 4 * 1024;
/// How long to wait for the body of a refusal. The status counts without it.
const BODY_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a refused key or authorization is retried. While a new key or secret is being rolled out to both ends, a
/// receiver may refuse a correct one. It is retried for an hour or for eight attempts, whichever is longer.
const KEY_ROTATION_RETRY_WINDOW: Duration = Duration::from_secs(3600);
const MIN_KEY_ROTATION_ATTEMPTS: u32 = 8;

/// Judges a response like every HTTP channel, with two exceptions: for a 400, the registered error code is recorded,
/// and a refusal of the key or the authorization is retried for a while before it fails. The statuses that the operator
/// has named are always retried.
pub(crate) async fn classify_push_response(
    client: &HttpsClient,
    response: Result<Reply, Reason>,
    lease: &Lease,
) -> Outcome {
    let reply = match response {
        Ok(reply) if matches!(reply.status.get(), 400 | 401) || client.is_retry_status(reply.status) => reply,
        other => return judge(&other),
    };
    let status = reply.status;
    let not_before = reply.retry_after;
    let code = Reason::Code(status);
    let reason = if status.get() == 400 { read_error_code(reply).await.unwrap_or(code) } else { code };
    let may_pass = status.get() == 401 || matches!(reason, Reason::InvalidKey | Reason::AuthenticationFailed);
    let rotating = lease.age < KEY_ROTATION_RETRY_WINDOW || lease.attempt_since_retry <= MIN_KEY_ROTATION_ATTEMPTS;
    if client.is_retry_status(status) || (may_pass && rotating) {
        Outcome::Retry { reason, not_before }
    } else {
        Outcome::failed(reason)
    }
}

async fn read_error_code(reply: Reply) -> Option<Reason> {
    #[derive(Deserialize)]
    struct PushErrorBody {
        err: String,
    }
    let body = tokio::time::timeout(BODY_TIMEOUT, reply.body(MAX_ERROR_BODY_BYTES)).await.ok()?;
    let ReplyBody::Complete(bytes) = body else { return None };
    parse_error_code(&serde_json::from_slice::<PushErrorBody>(&bytes).ok()?.err)
}

/// The reason for a registered error code (RFC 8935 7.1; OpenID SSF 1.0 adds `invalid_state`). `None` for any other
/// text, which is dropped.
pub(crate) fn parse_error_code(err: &str) -> Option<Reason> {
    const REGISTERED_CODES: [Reason; 7] = [
        Reason::InvalidRequest,
        Reason::InvalidKey,
        Reason::InvalidIssuer,
        Reason::InvalidAudience,
        Reason::AuthenticationFailed,
        Reason::AccessDenied,
        Reason::InvalidState,
    ];
    err.parse().ok().filter(|reason| REGISTERED_CODES.contains(reason))
}
