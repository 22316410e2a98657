//! Retrying and cancelling many deliveries, as the page and the command line do.

use chrono::{DateTime, Utc};
use postrider_actors::{DeliveryId, Status};
use sqlx::PgConnection;

use crate::queue::operate::bulk::{Operated, cancel_all, retry_batch};
use crate::queue::operate::single::Operator;

/// The action of a [plan](super::plan::Plan), which changes its deliveries in batches that each commit by themselves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BulkAction {
    /// Makes deliveries due again: [`retry_all`](crate::queue::retry_all).
    Retry,
    /// Ends deliveries unsent: [`cancel_all`].
    Cancel,
}

impl std::str::FromStr for BulkAction {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        [Self::Retry, Self::Cancel].into_iter().find(|action| action.word() == text).ok_or(())
    }
}

impl BulkAction {
    /// The number of deliveries to change in one transaction. A larger batch holds their rows locked for longer.
    pub const BATCH: usize = 500;

    /// The verb: `retry` or `cancel`.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Retry => "retry",
            Self::Cancel => "cancel",
        }
    }

    /// The participle: `retried` or `cancelled`.
    pub const fn done(self) -> &'static str {
        match self {
            Self::Retry => "retried",
            Self::Cancel => "cancelled",
        }
    }

    /// The statuses to select if the operator names none.
    pub const fn statuses(self) -> &'static [Status] {
        match self {
            Self::Retry => &[Status::Failed],
            Self::Cancel => &[Status::Pending, Status::Failed],
        }
    }

    /// Whether a delivery in this status can be changed so. `ordered`: it has an ordering key.
    pub const fn allows(self, status: Status, ordered: bool) -> bool {
        match (self, status) {
            (Self::Retry, Status::Cancelled) => !ordered,
            (Self::Retry, Status::Failed) | (Self::Cancel, Status::Pending | Status::Failed) => true,
            _ => false,
        }
    }

    /// Checks the status that a filter names.
    ///
    /// # Errors
    /// No delivery in that status can be changed so. The error says so in words.
    pub fn check(self, status: Option<Status>) -> Result<(), String> {
        match status {
            Some(status) if !self.allows(status, false) => {
                Err(format!("{status} deliveries cannot be {}", self.done()))
            }
            _ => Ok(()),
        }
    }

    /// The effect on all deliveries, for an operator who is about to confirm it.
    pub const fn effect(self) -> &'static str {
        match self {
            Self::Retry => {
                "They are due again now, and their maximum age starts over. A send cannot be taken back. Those with a \
                 delay wait for its end. Receivers may get them twice, with the same ids. \
                 If a receiver has a new URL, they go there, and so do those behind them in order."
            }
            Self::Cancel => "They are not sent. Those that are being sent may still arrive.",
        }
    }

    /// Changes the planned deliveries of `batch`, except those that have changed since they were selected `at`.
    ///
    /// # Errors
    /// The database's. Nothing of this batch has changed then.
    pub async fn perform(
        self,
        connection: &mut PgConnection,
        batch: &[DeliveryId],
        at: DateTime<Utc>,
        by: &Operator,
    ) -> Result<Operated, sqlx::Error> {
        match self {
            Self::Retry => retry_batch(connection, batch, at, by).await,
            Self::Cancel => cancel_all(connection, batch, at, by).await,
        }
    }
}
