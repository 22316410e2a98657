//! Warns operators when a receiver refuses a secret. The deliveries only wait, so no failure would show it in time.

use std::collections::HashMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use postrider_actors::{Outcome, Reason};
use uuid::Uuid;

use super::SecretRef;
use crate::model::mutex::IgnorePoison;

/// A receiver with many deliveries is logged once in this time.
const BETWEEN_WARNINGS: Duration = Duration::from_secs(600);
const UNAUTHORIZED: u16 = 401;

/// The receivers that were logged, each with the time.
#[derive(Debug, Default)]
pub(crate) struct RefusedSecrets(Mutex<HashMap<Uuid, Instant>>);

impl RefusedSecrets {
    /// Logs a warning if the outcome is a 401.
    pub(crate) fn note(&self, receiver: Uuid, secret: &SecretRef, outcome: &Outcome) {
        if self.is_news(receiver, outcome) {
            tracing::warn!(%receiver, %secret, "the receiver answers 401: it refuses this secret; replace it, here or there");
        }
    }

    fn is_news(&self, receiver: Uuid, outcome: &Outcome) -> bool {
        let (Outcome::Retry { reason, .. } | Outcome::Failed { reason }) = outcome else { return false };
        if !matches!(reason, Reason::Code(code) if code.get() == UNAUTHORIZED) {
            return false;
        }
        let mut told = self.0.locked();
        told.retain(|_, since| since.elapsed() < BETWEEN_WARNINGS);
        told.insert(receiver, Instant::now()).is_none()
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use postrider_actors::ReplyCode;

    use super::*;

    #[test]
    fn a_receiver_that_refuses_its_secret_is_news_once() {
        let refused = RefusedSecrets::default();
        let answer = |status| Outcome::retry(Reason::Code(ReplyCode::new(status).unwrap()));
        let [one, other] = [1, 2].map(Uuid::from_u128);
        assert!(!refused.is_news(one, &answer(503)) && !refused.is_news(one, &Outcome::Succeeded));
        assert!(refused.is_news(one, &answer(401)) && !refused.is_news(one, &answer(401)));
        assert!(refused.is_news(other, &answer(401)));
    }
}
