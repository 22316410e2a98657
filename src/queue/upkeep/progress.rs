//! Remembers how far cleanup has come, so that it does not walk over deleted rows again.
//!
//! A deleted row keeps its index entries while an older snapshot is open, as during a backup. So a search resumes where
//! it stopped if the previous pass left work, or if the oldest snapshot is still the same. Otherwise the search starts
//! over, which also finds the rows that it skipped because they were locked.

use std::collections::HashMap;
use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};
use postrider_actors::Status;
use uuid::Uuid;

/// A position in an index by time and id.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::queue) struct CleanupCursor {
    /// `None` is the start.
    pub(in crate::queue) at: Option<DateTime<Utc>>,
    pub(in crate::queue) id: Uuid,
}

impl CleanupCursor {
    /// The position before all rows that are younger than `age` at this time.
    pub(super) fn at_age(age: Duration, now: DateTime<Utc>) -> Self {
        let at = TimeDelta::from_std(age).ok().and_then(|age| now.checked_sub_signed(age));
        Self { at: at.filter(|at| *at > DateTime::UNIX_EPOCH), id: Uuid::nil() }
    }
}

/// One of the searches of a pass.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) enum CleanupScan {
    Deliveries(String, Status),
    KeysToAbandon(String),
    Events,
}

/// The size of a pass's statements. One that has timed out on a slow database would do so again at the same size.
#[derive(Debug, Clone, Copy)]
pub(super) struct CleanupBatch {
    rows: u16,
}

impl CleanupBatch {
    const MAX_ROWS: u16 = 1000;

    pub(super) fn rows(self) -> i64 {
        self.rows.into()
    }

    /// Fewer than the rows, because each body may have thousands of rows of TOAST.
    pub(super) fn bodies(self) -> usize {
        self.rows.div_ceil(10).into()
    }

    pub(super) fn halve(&mut self) {
        self.rows = self.rows.div_ceil(2);
    }

    pub(super) fn grow(&mut self) {
        self.rows = (self.rows + self.rows.div_ceil(8)).min(Self::MAX_ROWS);
    }
}

impl Default for CleanupBatch {
    fn default() -> Self {
        Self { rows: Self::MAX_ROWS }
    }
}

/// The state of cleanup in one process. Losing it only costs time.
#[derive(Debug, Default)]
pub(in crate::queue) struct CleanupProgress {
    cursors: HashMap<CleanupScan, CleanupCursor>,
    oldest_snapshot: Option<String>,
    pub(super) batch: CleanupBatch,
    /// Whether the last pass has left work.
    pub(super) has_more: bool,
    /// The events of deleted deliveries, until their bodies are deleted too.
    pub(super) events: Vec<Uuid>,
    /// The next body that [`delete_next_orphans`](crate::queue::bodies::delete_next_orphans) checks.
    pub(super) next_body: Uuid,
}

impl CleanupProgress {
    /// Begins a pass. Returns whether the last pass has seen the same oldest snapshot.
    pub(super) fn begin_pass(&mut self, oldest_snapshot: Option<String>) -> bool {
        let is_same = oldest_snapshot.is_some() && oldest_snapshot == self.oldest_snapshot;
        if !is_same && !self.has_more {
            self.cursors.clear();
        }
        self.oldest_snapshot = oldest_snapshot;
        is_same
    }

    pub(super) fn cursor_mut(&mut self, search: CleanupScan) -> &mut CleanupCursor {
        self.cursors.entry(search).or_default()
    }
}
