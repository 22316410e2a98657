//! Reads the columns that `claim.sql` and the handover of `outcome.sql` return, and makes a lease of them.

use std::time::Instant;

use chrono::{DateTime, Utc};
use postrider_actors::{ChannelName, ClaimToken, Delivery, DeliveryId, Lease};
use sqlx::Row;
use sqlx::postgres::PgRow;
use uuid::Uuid;

use crate::queue::claim::people::Attempt;
use crate::queue::claim::suspects::Suspect;
use crate::queue::rows::{from_micros, unsigned};

pub(in crate::queue) struct ClaimedRow {
    id: Uuid,
    claim_token: Uuid,
    pub(super) owner: String,
    subject: Option<String>,
    ordering_key: Option<String>,
    destination: String,
    payload: String,
    traceparent: Option<String>,
    attempt: i32,
    attempts_at_retry: i32,
    pub(super) ready_at: DateTime<Utc>,
    pub(super) claimed_at: DateTime<Utc>,
    /// The last two leases ran out: see [`suspects`](super::suspects).
    suspect: bool,
    age_micros: i64,
    /// These three are read only if the owners are [people](super::people).
    pub(super) body_bytes: Option<i32>,
    pub(super) left_micros: Option<i64>,
    pub(super) was_unanswered: bool,
}

impl ClaimedRow {
    /// Reads the columns from the position `first` on, which is much faster than by name. `None` if they hold no
    /// claim.
    pub(in crate::queue) fn read(row: &PgRow, first: usize) -> Result<Option<Self>, sqlx::Error> {
        let Some(claim_token) = row.try_get(first)? else { return Ok(None) };
        Ok(Some(Self {
            claim_token,
            id: row.try_get(first + 1)?,
            owner: row.try_get(first + 2)?,
            subject: row.try_get(first + 3)?,
            ordering_key: row.try_get(first + 4)?,
            destination: row.try_get(first + 5)?,
            payload: row.try_get(first + 6)?,
            traceparent: row.try_get(first + 7)?,
            attempt: row.try_get(first + 8)?,
            attempts_at_retry: row.try_get(first + 9)?,
            ready_at: row.try_get(first + 10)?,
            claimed_at: row.try_get(first + 11)?,
            suspect: row.try_get(first + 12)?,
            age_micros: row.try_get(first + 13)?,
            body_bytes: None,
            left_micros: None,
            was_unanswered: false,
        }))
    }

    /// Reads the claims of all `rows` in the same way.
    pub(in crate::queue) fn read_all(rows: &[PgRow], first: usize) -> Result<Vec<Self>, sqlx::Error> {
        rows.iter().filter_map(|row| Self::read(row, first).transpose()).collect()
    }

    pub(in crate::queue) fn suspect(&self) -> Option<Suspect> {
        self.suspect.then_some(Suspect { delivery: self.id, token: self.claim_token })
    }

    pub(super) fn attempt(&self, lease_ends: Instant) -> (ClaimToken, Attempt) {
        let Self { ready_at, was_unanswered, .. } = *self;
        let (claimed_at, left) = ((self.claimed_at, Instant::now()), self.left_micros.map(from_micros));
        let attempt = Attempt {
            ready_at,
            body_bytes: self.body_bytes.unwrap_or(0),
            lease_ends,
            claimed_at,
            left,
            was_unanswered,
        };
        (ClaimToken::from_uuid(self.claim_token), attempt)
    }

    pub(in crate::queue) fn lease(self, channel: &ChannelName) -> Lease {
        let attempt = unsigned(self.attempt);
        let age = from_micros(self.age_micros);
        let ready = (self.claimed_at - self.ready_at).to_std().unwrap_or_default();
        Lease {
            token: ClaimToken::from_uuid(self.claim_token),
            attempt,
            attempt_since_retry: attempt.saturating_sub(unsigned(self.attempts_at_retry)),
            age,
            // The age starts over when a hold ends, so the delivery may have been ready for longer than that.
            waited: ready.min(age),
            delivery: Delivery {
                id: DeliveryId::from_uuid(self.id),
                channel: channel.clone(),
                owner: self.owner,
                subject: self.subject,
                ordering_key: self.ordering_key,
                destination: self.destination,
                payload: self.payload,
                traceparent: self.traceparent.and_then(|text| text.parse().ok()),
            },
        }
    }
}
