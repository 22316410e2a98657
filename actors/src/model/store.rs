//! The rows of the model queue, the rules for claiming them, and the journal of their changes.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use super::Defect;
use crate::checker::{RowState, Transition};
use crate::ids::{ChannelName, ClaimToken, DeliveryId};
use crate::laws::Wish;
use crate::outcome::Status;
use crate::ports::Delivery;
use crate::reason::Reason;

#[derive(Debug, Clone)]
pub(super) struct ModelRow {
    pub(super) delivery: Delivery,
    pub(super) position: u64,
    pub(super) status: Status,
    pub(super) status_since: Duration,
    pub(super) due: Duration,
    /// When the outcome before it in its key was recorded. It waits for a claim only since then.
    pub(super) unblocked_at: Duration,
    pub(super) token: Option<ClaimToken>,
    pub(super) attempt: u32,
    pub(super) attempts_at_retry: u32,
    pub(super) lapsed_leases: u32,
    pub(super) last_error: Option<Reason>,
}

impl ModelRow {
    pub(super) fn new(id: DeliveryId, position: u64, wish: Wish, now: Duration) -> Self {
        let delivery = Delivery {
            id,
            channel: wish.channel,
            owner: "owner".into(),
            subject: None,
            ordering_key: wish.ordering_key,
            destination: "destination".into(),
            payload: "{}".into(),
            traceparent: None,
        };
        Self {
            delivery,
            position,
            status: Status::Pending,
            status_since: now,
            due: now,
            unblocked_at: Duration::ZERO,
            token: None,
            attempt: 0,
            attempts_at_retry: 0,
            lapsed_leases: 0,
            last_error: None,
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct RowStore {
    pub(super) rows: BTreeMap<u64, ModelRow>,
    pub(super) next_position: u64,
    /// Time that tests have added to tokio's clock.
    pub(super) clock_offset: Duration,
    pub(super) key_blocked_until: HashMap<(ChannelName, String), Duration>,
    /// Every change of every row. `journalled` is the state of each row at its last entry.
    pub(super) journal: Vec<Transition>,
    pub(super) journalled: BTreeMap<u64, (DeliveryId, RowState)>,
    /// Rows that a defect keeps from ever becoming the first of their key.
    pub(super) never_woken: BTreeSet<u64>,
    pub(super) defect: Option<Defect>,
}

impl RowStore {
    pub(super) fn find(&mut self, id: DeliveryId) -> Option<&mut ModelRow> {
        self.rows.values_mut().find(|row| row.delivery.id == id)
    }

    /// Whether the row waits for its key: an earlier delivery is unfinished, or the key is held by a cancelled attempt.
    pub(super) fn is_blocked_by_key(&self, row: &ModelRow, now: Duration) -> bool {
        let Some(key) = &row.delivery.ordering_key else { return false };
        let key = (row.delivery.channel.clone(), key.clone());
        let held = self.key_blocked_until.get(&key).is_some_and(|until| *until > now);
        (held && self.defect != Some(Defect::HeldKeyIgnored)) || self.is_behind_head(row)
    }

    fn is_behind_head(&self, row: &ModelRow) -> bool {
        let Some(key) = &row.delivery.ordering_key else { return false };
        if self.defect == Some(Defect::ClaimPastHead) {
            return false;
        }
        let failed_holds = self.defect != Some(Defect::FailureReleasesKey);
        self.never_woken.contains(&row.position)
            || self.rows.values().any(|other| {
                other.delivery.channel == row.delivery.channel
                    && other.delivery.ordering_key.as_ref() == Some(key)
                    && other.position < row.position
                    && (other.status == Status::Pending || (other.status == Status::Failed && failed_holds))
            })
    }

    pub(super) fn is_claimable(&self, row: &ModelRow, now: Duration) -> bool {
        let defect = self.defect;
        let due = match row.token {
            Some(_) if defect == Some(Defect::LapsedNeverReclaimed) => return false,
            Some(_) if defect == Some(Defect::ClaimBeforeLeaseEnds) => row.due <= now + Duration::from_secs(5),
            None if defect == Some(Defect::ClaimBeforeDue) => row.due <= now + Duration::from_secs(1),
            _ => row.due <= now,
        };
        let open = row.status == Status::Pending
            || (row.status == Status::Succeeded && defect == Some(Defect::SucceededClaimedAgain));
        open && due && !self.is_blocked_by_key(row, now)
    }

    pub(super) fn move_row(&mut self, from: u64, to: u64) {
        self.next_position = to + 1;
        let row = self.rows.remove(&from);
        let journalled = self.journalled.remove(&from);
        self.rows.extend(row.map(|row| (to, row)));
        self.journalled.extend(journalled.map(|row| (to, row)));
    }

    /// Adds the changes since the last call to the journal.
    pub(super) fn journal_changes(&mut self, at: Duration) {
        let gone: Vec<u64> =
            self.journalled.keys().filter(|position| !self.rows.contains_key(position)).copied().collect();
        for position in gone {
            if let Some((delivery, before)) = self.journalled.remove(&position) {
                self.journal.push(Transition { delivery, at, before: Some(before), after: None });
            }
        }
        for (position, row) in &self.rows {
            let status = row.status;
            let token = row.token;
            let attempt = row.attempt;
            let due = row.due;
            let claimable = status != Status::Pending || !self.is_behind_head(row);
            let delivery = row.delivery.id;
            let after = RowState { status, token, attempt, due, claimable };
            let before = self.journalled.insert(*position, (delivery, after)).map(|(_, before)| before);
            if before != Some(after) {
                self.journal.push(Transition { delivery, at, before, after: Some(after) });
            }
        }
    }
}
