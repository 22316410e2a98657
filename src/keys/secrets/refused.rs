//! Warns operators when a receiver refuses a secret. The deliveries only wait, so no failure would show it in time.

use std::collections::HashMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use postrider_actors::{Outcome, Reason};
use uuid::Uuid;

use super::SecretRef;
use crate::model::mutex::IgnorePoison;

/// A receiver with many deliveries is logged once in this time.
const WARNING_INTERVAL: Duration = Duration::from_secs(600);
const UNAUTHORIZED: u16 = 401;

/// The receivers that were logged, each with the time.
#[derive(Debug, Default)]
pub(crate) struct RefusedSecretLog(Mutex<HashMap<Uuid, Instant>>);

impl RefusedSecretLog {
    pub(crate) fn warn_if_unauthorized(&self, receiver: Uuid, secret: &SecretRef, outcome: &Outcome) {
        if self.should_warn(receiver, outcome) {
            tracing::warn!(
                %receiver,
                %secret,
                "the receiver answers 401: it refuses this secret; replace it, here or there"
            );
        }
    }

    fn should_warn(&self, receiver: Uuid, outcome: &Outcome) -> bool {
        let (Outcome::Retry { reason, .. } | Outcome::Failed { reason }) = outcome else { return false };
        if !matches!(reason, Reason::Code(code) if code.get() == UNAUTHORIZED) {
            return false;
        }
        let mut warned_at = self.0.locked();
        warned_at.retain(|_, since| since.elapsed() < WARNING_INTERVAL);
        warned_at.insert(receiver, Instant::now()).is_none()
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use postrider_actors::ReplyCode;

    use super::*;

    #[test]
    fn a_refused_secret_is_logged_once_per_receiver() {
        let refused = RefusedSecretLog::default();
        let response = |status| Outcome::retry(Reason::Code(ReplyCode::new(status).unwrap()));
        let [receiver, other] = [1, 2].map(Uuid::from_u128);
        assert!(!refused.should_warn(receiver, &response(503)) && !refused.should_warn(receiver, &Outcome::Succeeded));
        assert!(refused.should_warn(receiver, &response(401)) && !refused.should_warn(receiver, &response(401)));
        assert!(refused.should_warn(other, &response(401)));
    }
}
