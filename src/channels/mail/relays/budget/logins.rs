//! Spaces out logins while a relay refuses them, because repeated failures could lock the account.

use std::time::Duration;

use tokio::time::Instant;

use crate::channels::mail::relays::judge::RelaySendError;

/// The wait after the second refused login in a row. It doubles with each further one. The first may be an expired
/// token.
const INITIAL_BACKOFF: Duration = Duration::from_secs(2);
const MAX_BACKOFF: Duration = Duration::from_secs(120);
/// A 4xx that names no limit locks no account, and the wait must not outlast a code.
const MAX_BACKOFF_AFTER_4XX: Duration = Duration::from_secs(4);

#[derive(Default)]
pub(super) struct LoginBackoff {
    /// The wait after the next refusal.
    next_wait: Duration,
    /// The end of the last wait, and its cause.
    last_wait: Option<(Instant, RelaySendError)>,
}

impl LoginBackoff {
    /// The time of the next login and the reason, unless a login may begin now.
    pub(super) fn blocked_until(&self, now: Instant) -> Option<(Instant, RelaySendError)> {
        self.last_wait.filter(|(until, _)| *until > now)
    }

    pub(super) fn is_failing(&self) -> bool {
        !self.next_wait.is_zero()
    }

    pub(super) fn reset(&mut self) {
        self.next_wait = Duration::ZERO;
    }

    pub(super) fn observe_refusal(&mut self, error: RelaySendError, now: Instant) {
        // Logins that were in flight together count once.
        if self.blocked_until(now).is_some() {
            return;
        }
        let wait = match error.limit() {
            Some(_) => self.next_wait.max(INITIAL_BACKOFF),
            None if error.is_4xx() => self.next_wait.min(MAX_BACKOFF_AFTER_4XX),
            None => self.next_wait,
        };
        self.last_wait = Some((now + wait, error));
        self.next_wait = (wait * 2).clamp(INITIAL_BACKOFF, MAX_BACKOFF);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::channels::mail::relays::judge::{SmtpStep, classify_unexpected_reply};

    #[test]
    fn the_wait_after_refused_logins_ends_and_starts_over_after_a_success() {
        let error = RelaySendError::new(SmtpStep::Login, classify_unexpected_reply(535), None);
        let mut logins = LoginBackoff::default();
        let mut now = Instant::now();
        for _ in 0..10 {
            now += MAX_BACKOFF;
            logins.observe_refusal(error, now);
        }
        assert_eq!(logins.blocked_until(now), Some((now + MAX_BACKOFF, error)));

        now += MAX_BACKOFF;
        assert_eq!(logins.blocked_until(now), None);

        logins.reset();
        logins.observe_refusal(error, now);
        assert_eq!(logins.blocked_until(now), None);
    }
}
