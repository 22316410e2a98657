//! Spaces out logins while a relay refuses them, because repeated failures could lock the account.

use std::time::Duration;

use tokio::time::Instant;

use crate::channels::mail::relays::judge::Refused;

/// The wait after the second refused login in a row. It doubles with each further one. The first may be an expired token.
const FIRST_WAIT: Duration = Duration::from_secs(2);
const LONGEST_WAIT: Duration = Duration::from_secs(120);
/// A 4xx that names no limit locks no account, and the wait must not outlast a code.
const LONGEST_AFTER_4XX: Duration = Duration::from_secs(4);

#[derive(Default)]
pub(super) struct Logins {
    /// The wait after the next refusal.
    next_wait: Duration,
    /// The end of the last wait, and its cause.
    last_wait: Option<(Instant, Refused)>,
}

impl Logins {
    /// The time of the next login and the reason, unless a login may begin now.
    pub(super) fn wait(&self, now: Instant) -> Option<(Instant, Refused)> {
        self.last_wait.filter(|(until, _)| *until > now)
    }

    pub(super) fn are_refused(&self) -> bool {
        !self.next_wait.is_zero()
    }

    pub(super) fn accepted(&mut self) {
        self.next_wait = Duration::ZERO;
    }

    pub(super) fn refused(&mut self, why: Refused, now: Instant) {
        // Logins that were under way together count once.
        if self.wait(now).is_some() {
            return;
        }
        let wait = match why.limit() {
            Some(_) => self.next_wait.max(FIRST_WAIT),
            None if why.is_4xx() => self.next_wait.min(LONGEST_AFTER_4XX),
            None => self.next_wait,
        };
        self.last_wait = Some((now + wait, why));
        self.next_wait = (wait * 2).clamp(FIRST_WAIT, LONGEST_WAIT);
    }
}
