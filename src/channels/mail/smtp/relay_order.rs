//! Remembers for each relay whether it has failed, and whether it refuses all mail.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use super::judge::{Refused, Step};

/// How long a relay is tried last after it could not be used.
pub(super) const TRIED_LAST: Duration = Duration::from_secs(30);
/// A refusal is of all mail once so many recipients have met it, with no success between.
const WITNESSES: usize = 3;
/// So many successes in a row refute any refusal.
const REFUTED_BY: usize = 8;

/// By this process's monotonic clock. A restart forgets it.
pub(super) struct RelayOrder(Mutex<Vec<Record>>);

#[derive(Clone, Default)]
struct Record {
    /// The last failure, unless the relay has worked since.
    failed_at: Option<Instant>,
    witnesses: Vec<Witness>,
    accepted_in_a_row: usize,
    /// The address of the last accepted message.
    welcome: Option<String>,
}

#[derive(Clone)]
struct Witness {
    /// The step, and whether the refusal was final.
    met: (Step, bool),
    /// A hash of the address.
    recipient: u64,
    at: Instant,
}

impl RelayOrder {
    pub(super) fn new(relays: usize) -> Self {
        Self(Mutex::new(vec![Record::default(); relays]))
    }

    /// The relays in order of preference, but those that failed recently come last.
    pub(super) fn order(&self) -> Vec<usize> {
        let records = self.lock();
        let mut order: Vec<usize> = (0..records.len()).collect();
        order.sort_by_key(|relay| records[*relay].failed_at.filter(is_recent)); // stable
        order
    }

    pub(super) fn has_failed(&self, relay: usize) -> bool {
        self.lock()[relay].failed_at.is_some()
    }

    /// Notes that a relay could not be used. Returns whether this is news: it had not failed recently.
    pub(super) fn failed(&self, relay: usize) -> bool {
        self.lock()[relay].failed_at.replace(Instant::now()).filter(is_recent).is_none()
    }

    /// Notes a refusal, and returns whether it is of all mail.
    pub(super) fn refused(&self, relay: usize, refused: &Refused, recipient: u64) -> bool {
        let (Record { witnesses, accepted_in_a_row, .. }, met) =
            (&mut self.lock()[relay], (refused.step, refused.is_final()));
        *accepted_in_a_row = 0;
        witnesses.retain(|one| (one.met, one.recipient) != (met, recipient));
        let others = witnesses.iter().filter(|one| one.met == met).count();
        if let Some(oldest) = witnesses.iter().position(|one| one.met == met).filter(|_| others == WITNESSES) {
            witnesses.remove(oldest);
        }
        witnesses.push(Witness { met, recipient, at: Instant::now() });
        others + 1 >= WITNESSES
    }

    /// Whether the relay has lately refused one whole message after another for good.
    pub(super) fn refuses_messages(&self, relay: usize) -> bool {
        self.lock()[relay].witnesses.iter().filter(|one| one.met == (Step::Dot, true) && is_recent(&one.at)).count()
            >= WITNESSES
    }

    /// Notes that mail has passed all steps up to `step`. That refutes the refusals from before it `began`. Final ones after the
    /// dot stay for a while once they are proved, because a limit that slides lets single messages through.
    pub(super) fn passed(&self, relay: usize, step: Step, began: Instant) {
        let proved = self.refuses_messages(relay).then_some((Step::Dot, true));
        self.lock()[relay].witnesses.retain(|one| one.met.0 > step || one.at > began || Some(one.met) == proved);
    }

    pub(super) fn accepted(&self, relay: usize, recipient: String, began: Instant) {
        self.passed(relay, Step::Dot, began);
        let record = &mut self.lock()[relay];
        (record.failed_at, record.welcome, record.accepted_in_a_row) =
            (None, Some(recipient), record.accepted_in_a_row + 1);
        if record.accepted_in_a_row >= REFUTED_BY {
            record.witnesses.clear();
        }
    }

    /// An address that the relay is known to accept.
    pub(super) fn welcome(&self, relay: usize) -> Option<String> {
        self.lock()[relay].welcome.clone()
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Record>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn is_recent(failed_at: &Instant) -> bool {
    failed_at.elapsed() < TRIED_LAST
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_relay_that_failed_is_tried_last_for_thirty_seconds() {
        let relay_order = RelayOrder::new(3);
        assert_eq!(relay_order.order(), [0, 1, 2]);
        assert!(relay_order.failed(0));
        assert_eq!(relay_order.order(), [1, 2, 0]);
        advance(TRIED_LAST - Duration::from_millis(1)).await;
        assert!(!relay_order.failed(0), "known already");
        assert!(relay_order.failed(1));
        assert_eq!(relay_order.order(), [2, 0, 1]);
        advance(TRIED_LAST).await;
        assert_eq!(relay_order.order(), [0, 1, 2]);
        assert!(relay_order.failed(0));
        relay_order.accepted(0, "ada@rcpt.example".into(), Instant::now());
        assert_eq!(relay_order.order(), [0, 1, 2]);
    }
}
