//! Keeps the requests of a comparison to the destination's rate, and decides which of them are repeated.

use std::num::NonZeroU32;
use std::sync::Mutex;
use std::time::Duration;

use postrider_actors::{Outcome, Reason};
use tokio::time::{Instant, sleep_until};

use super::body::Unreadable;
use super::peer::Answered;
use crate::model::mutex::IgnorePoison;

/// The wait before the first repetition of a request. It doubles with each further one.
const FIRST_WAIT: Duration = Duration::from_millis(200);
/// How often a request is repeated after a failure: for 6 s.
const AFTER_FAILURES: u32 = 5;
/// How often it is repeated if the destination limits its rate: for 100 s, or as long as it asks.
const AT_LIMIT: u32 = 9;
/// A destination that asks for a longer wait ends the comparison.
const LONGEST_WAIT: Duration = Duration::from_secs(900);

pub(super) struct Pace {
    /// The least time between the starts of two requests.
    apart: Duration,
    next: Mutex<Instant>,
}

impl Pace {
    pub(super) fn new(per_second: Option<NonZeroU32>) -> Self {
        let apart = per_second.map_or(Duration::ZERO, |rate| Duration::from_secs(1) / rate.get());
        Self { apart, next: Mutex::new(Instant::now()) }
    }

    /// Waits until the next request may start.
    pub(super) async fn turn(&self) {
        let next = *self.next.locked();
        if next > Instant::now() {
            sleep_until(next).await;
        }
        self.postpone(self.apart);
    }

    /// Whether to send a request again that has been repeated so often. If so, the next turn comes after a wait.
    pub(super) fn repeats(&self, answered: &Answered, repeats: u32) -> bool {
        let outcome = match answered {
            Ok(answer) => match (answer.outcome(), &answer.body) {
                (Outcome::Succeeded, Err(cut_off @ Unreadable::CutOff(_))) => cut_off.outcome(),
                (outcome, _) => outcome,
            },
            Err(outcome) => *outcome,
        };
        let Outcome::Retry { reason, not_before } = outcome else { return false };
        let most = match reason {
            Reason::AuthenticationFailed | Reason::Tls => 0,
            Reason::Code(status) if status.get() == 501 => 0,
            Reason::Code(status) if status.get() == 429 || not_before.is_some() => AT_LIMIT,
            _ => AFTER_FAILURES,
        };
        let wait = not_before.unwrap_or_default().max(FIRST_WAIT * 2_u32.pow(repeats));
        let does = repeats < most && wait <= LONGEST_WAIT;
        if does {
            tracing::info!(%reason, ?wait, "the comparison waits, and then repeats its request");
            self.postpone(wait);
        }
        does
    }

    fn postpone(&self, wait: Duration) {
        let mut next = self.next.locked();
        *next = (*next).max(Instant::now() + wait);
    }
}
