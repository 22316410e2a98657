//! Counts the messages. Only a receiver can say that one has arrived; the queue says what became of the others.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use postrider_actors::Status;
use uuid::Uuid;

use super::peer::Peer;

/// For each way to finish, only so many messages are remembered by id, to recognise a late repeat or a retry.
const MAX_FINISHED_MESSAGES: usize = 2_000;

/// Each recorded message is in exactly one of `arrived`, `waiting`, `failed`, `cancelled` and `lost`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Counts {
    pub(super) recorded: usize,
    pub(super) arrived: usize,
    /// The messages that arrived more than once.
    pub(super) repeated: usize,
    pub(super) waiting: usize,
    pub(super) failed: usize,
    pub(super) cancelled: usize,
    /// The queue calls them succeeded or no longer has them, but they have not arrived.
    pub(super) lost: usize,
}

impl Counts {
    fn add(&mut self, message: &Message) {
        self.recorded += 1;
        self.repeated += usize::from(message.arrivals > 1);
        match message.status {
            _ if message.arrivals > 0 => self.arrived += 1,
            Some(Status::Pending) => self.waiting += 1,
            Some(Status::Failed) => self.failed += 1,
            Some(Status::Cancelled) => self.cancelled += 1,
            Some(Status::Succeeded) | None => self.lost += 1,
        }
    }
}

impl fmt::Display for Counts {
    /// Such as "30 arrived, 2 waiting".
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} arrived, {} waiting", self.arrived, self.waiting)?;
        for (count, word) in [(self.failed, "failed"), (self.cancelled, "cancelled"), (self.lost, "lost")] {
            if count > 0 {
                write!(f, ", {count} {word}")?;
            }
        }
        Ok(())
    }
}

struct Message {
    peer: Peer,
    arrivals: usize,
    /// As last read. `None` if the queue has no such delivery.
    status: Option<Status>,
    has_failed: bool,
    has_failed_attempt: bool,
}

impl Message {
    /// An operator can retry a failed or cancelled message.
    fn can_change(&self) -> bool {
        matches!(self.status, Some(Status::Pending | Status::Failed | Status::Cancelled))
    }
}

#[derive(Default)]
struct TallyState {
    /// By delivery id, and so the oldest first.
    messages: BTreeMap<Uuid, Message>,
    /// The sums of the messages that have left `messages`.
    forgotten: BTreeMap<Peer, Counts>,
    forgotten_total: Counts,
    other_arrivals: usize,
    /// Failed messages that have arrived after all, and are not reported yet.
    revived: BTreeMap<Peer, usize>,
}

/// Clones share their counts.
#[derive(Clone, Default)]
pub(super) struct Tally(Arc<Mutex<TallyState>>);

impl Tally {
    fn state(&self) -> MutexGuard<'_, TallyState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn note_recorded(&self, id: Uuid, peer: Peer) {
        let message =
            Message { peer, arrivals: 0, status: Some(Status::Pending), has_failed: false, has_failed_attempt: false };
        self.state().messages.insert(id, message);
    }

    pub(super) fn note_arrival(&self, id: Option<Uuid>) {
        let state = &mut *self.state();
        let Some(message) = id.and_then(|id| state.messages.get_mut(&id)) else {
            state.other_arrivals += 1;
            return;
        };
        message.arrivals += 1;
        if message.has_failed && message.arrivals == 1 {
            *state.revived.entry(message.peer).or_default() += 1;
        }
    }

    pub(super) fn note_failed_attempt(&self, id: Uuid) {
        self.state().messages.entry(id).and_modify(|message| message.has_failed_attempt = true);
    }

    pub(super) fn has_failed_attempts(&self, ids: &[Uuid]) -> bool {
        let state = self.state();
        ids.iter().filter_map(|id| state.messages.get(id)).any(|message| message.has_failed_attempt)
    }

    /// Takes the queue's answer for all [open messages](Self::open_ids).
    pub(super) fn note_statuses(&self, statuses: &BTreeMap<Uuid, Status>) {
        for (id, message) in self.state().messages.iter_mut().filter(|(_, message)| message.can_change()) {
            message.status = statuses.get(id).copied();
            message.has_failed |= message.status == Some(Status::Failed);
        }
    }

    /// Keeps only the sums of the oldest finished messages.
    pub(super) fn forget_old_messages(&self) {
        let TallyState { messages, forgotten, forgotten_total, .. } = &mut *self.state();
        for status in [Some(Status::Succeeded), Some(Status::Cancelled), None] {
            let finished = messages.iter().rev().filter(|(_, message)| message.status == status);
            let old: Vec<Uuid> = finished.skip(MAX_FINISHED_MESSAGES).map(|(id, _)| *id).collect();
            for message in old.iter().filter_map(|id| messages.remove(id)) {
                forgotten.entry(message.peer).or_default().add(&message);
                forgotten_total.add(&message);
            }
        }
    }

    /// The messages whose status can still change.
    pub(super) fn open_ids(&self) -> Vec<Uuid> {
        self.find_ids(Message::can_change)
    }

    pub(super) fn waiting_ids(&self, peer: Peer) -> Vec<Uuid> {
        self.find_ids(|message| {
            message.peer == peer && message.arrivals == 0 && message.status == Some(Status::Pending)
        })
    }

    fn find_ids(&self, is_wanted: impl Fn(&Message) -> bool) -> Vec<Uuid> {
        self.state().messages.iter().filter(|(_, message)| is_wanted(message)).map(|(id, _)| *id).collect()
    }

    pub(super) fn count_ids(&self, ids: &[Uuid]) -> Counts {
        let state = self.state();
        let mut counts = Counts::default();
        ids.iter().filter_map(|id| state.messages.get(id)).for_each(|message| counts.add(message));
        counts
    }

    pub(super) fn count(&self, peer: Peer) -> Counts {
        let state = self.state();
        let mut counts = state.forgotten.get(&peer).copied().unwrap_or_default();
        state.messages.values().filter(|message| message.peer == peer).for_each(|message| counts.add(message));
        counts
    }

    pub(super) fn total(&self) -> Counts {
        let state = self.state();
        let mut counts = state.forgotten_total;
        state.messages.values().for_each(|message| counts.add(message));
        counts
    }

    /// The arrivals of messages that the demo did not record, such as the viewer's tests and copies.
    pub(super) fn other_arrivals(&self) -> usize {
        self.state().other_arrivals
    }

    pub(super) fn take_revived(&self) -> BTreeMap<Peer, usize> {
        std::mem::take(&mut self.state().revived)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_arrival_counts_as_arrived_whatever_the_queue_says() {
        let tally = Tally::default();
        let mut statuses = BTreeMap::new();
        for (arrivals, status) in [
            (1, Some(Status::Succeeded)),
            (3, Some(Status::Pending)),
            (1, Some(Status::Cancelled)),
            (0, Some(Status::Pending)),
            (0, Some(Status::Failed)),
            (0, Some(Status::Cancelled)),
            (0, Some(Status::Succeeded)),
            (0, None),
        ] {
            let id = Uuid::now_v7();
            tally.note_recorded(id, Peer::Acme);
            (0..arrivals).for_each(|_| tally.note_arrival(Some(id)));
            statuses.extend(status.map(|status| (id, status)));
        }
        tally.note_arrival(Some(Uuid::now_v7()));
        tally.note_statuses(&statuses);
        let expected = Counts { recorded: 8, arrived: 3, repeated: 1, waiting: 1, failed: 1, cancelled: 1, lost: 2 };
        assert_eq!((tally.total(), tally.other_arrivals()), (expected, 1));
    }

    #[test]
    fn old_messages_are_forgotten_but_stay_counted_and_a_failed_one_can_still_arrive() {
        let tally = Tally::default();
        let failed = Uuid::now_v7();
        tally.note_recorded(failed, Peer::Shop);
        let mut statuses = BTreeMap::from([(failed, Status::Failed)]);
        for _ in 0..2 * MAX_FINISHED_MESSAGES {
            let id = Uuid::now_v7();
            tally.note_recorded(id, Peer::Shop);
            tally.note_arrival(Some(id));
            statuses.insert(id, Status::Succeeded);
        }
        tally.note_statuses(&statuses);
        tally.forget_old_messages();
        assert_eq!(tally.state().messages.len(), MAX_FINISHED_MESSAGES + 1);

        tally.note_arrival(Some(failed));
        let all = Counts { recorded: statuses.len(), arrived: statuses.len(), ..Counts::default() };
        assert_eq!([tally.total(), tally.count(Peer::Shop)], [all; 2]);
        assert_eq!(tally.take_revived(), BTreeMap::from([(Peer::Shop, 1)]));
    }
}
