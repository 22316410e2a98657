//! Keeps the requests of a comparison to the destination's rate, and decides which of them are repeated.

use std::num::NonZeroU32;
use std::sync::Mutex;
use std::time::Duration;

use postrider_actors::{Outcome, Reason};
use tokio::time::{Instant, sleep_until};

use super::body::BodyError;
use super::peer::ResponseResult;
use crate::model::mutex::IgnorePoison;
use crate::outbound::oauth::TokenError;

/// The wait before the first repetition of a request. It doubles with each further one.
const INITIAL_RETRY_DELAY: Duration = Duration::from_millis(200);
/// How often a request is repeated after a failure: for 6 s.
const MAX_RETRIES: u32 = 5;
/// How often it is repeated if the destination limits its rate: for 100 s, or as long as it asks.
const MAX_RATE_LIMITED_RETRIES: u32 = 9;
/// How often it is repeated if the token issuer is unavailable: for 10 s.
const MAX_TOKEN_RETRIES: u32 = 2;
/// A destination that asks for a longer wait ends the comparison.
const MAX_RETRY_DELAY: Duration = Duration::from_secs(900);

pub(super) struct RequestPacer {
    /// The least time between the starts of two requests.
    min_interval: Duration,
    next: Mutex<Instant>,
}

impl RequestPacer {
    pub(super) fn new(per_second: Option<NonZeroU32>) -> Self {
        let min_interval = per_second.map_or(Duration::ZERO, |rate| Duration::from_secs(1) / rate.get());
        Self { min_interval, next: Mutex::new(Instant::now()) }
    }

    /// Waits until the next request may start.
    pub(super) async fn wait_until_ready(&self) {
        let next = *self.next.locked();
        if next > Instant::now() {
            sleep_until(next).await;
        }
        self.postpone(self.min_interval);
    }

    /// Whether to send a request again that has been repeated so often. If so, the next turn comes after a wait.
    pub(super) fn try_schedule_retry(&self, result: &ResponseResult, retries: u32) -> bool {
        let outcome = match result {
            Ok(response) => match (response.outcome(), &response.body) {
                (Outcome::Succeeded, Err(cut_off @ BodyError::Truncated(_))) => cut_off.outcome(),
                (outcome, _) => outcome,
            },
            Err(outcome) => *outcome,
        };
        let Outcome::Retry { reason, not_before } = outcome else { return false };
        let max_retries = match reason {
            Reason::AuthenticationFailed | Reason::Tls => 0,
            _ if reason == TokenError::Refused.reason() => 0,
            _ if reason == TokenError::Unavailable.reason() => MAX_TOKEN_RETRIES,
            Reason::Code(status) if status.get() == 501 => 0,
            Reason::Code(status) if status.get() == 429 => MAX_RATE_LIMITED_RETRIES,
            Reason::Code(_) | Reason::Declared(_) if not_before.is_some() => MAX_RATE_LIMITED_RETRIES,
            _ => MAX_RETRIES,
        };
        let wait = not_before.unwrap_or_default().max(INITIAL_RETRY_DELAY * 2_u32.pow(retries));
        let should_retry = retries < max_retries && wait <= MAX_RETRY_DELAY;
        if should_retry {
            tracing::info!(%reason, ?wait, "the comparison waits, and then repeats its request");
            self.postpone(wait);
        }
        should_retry
    }

    fn postpone(&self, wait: Duration) {
        let mut next = self.next.locked();
        *next = (*next).max(Instant::now() + wait);
    }
}
