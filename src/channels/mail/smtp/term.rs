//! The time that an attempt has. It grows while a slow relay needs it.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::{Instant, sleep_until, timeout_at};

use super::patience::{Patience, Wait};

pub(super) struct Term<'a> {
    pub(super) patience: &'a dyn Patience,
    pub(super) setting: Duration,
    ends: Mutex<Instant>,
}

impl<'a> Term<'a> {
    pub(super) fn begin(patience: &'a dyn Patience, setting: Duration) -> Self {
        Self { patience, setting, ends: Mutex::new(Instant::now() + setting) }
    }

    pub(super) fn ends(&self) -> Instant {
        *self.ends.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// No message begins later, because one whose answer comes too late is sent again.
    pub(super) fn begin_by(&self) -> Instant {
        self.ends() - self.setting / 4
    }

    /// The deadline of steps before the message that may take `time`.
    pub(super) fn limit(&self, time: Duration) -> Instant {
        let until = Instant::now() + time;
        if self.patience.facts().can_extend { until } else { until.min(self.begin_by()) }
    }

    pub(super) async fn more_time(&self, wait: Wait) -> Option<Instant> {
        let later = timeout_at(self.ends(), self.patience.more_time(wait)).await.ok()??;
        let mut ends = self.ends.lock().unwrap_or_else(PoisonError::into_inner);
        *ends = later.max(*ends);
        Some(later)
    }

    /// Extends the attempt while it runs, so that no step loses its time to an earlier one. Each has its own limit.
    pub(super) async fn keep_up<T>(&self) -> T {
        loop {
            let ends = self.ends();
            // Later than the longest wait in line, because an extended attempt gives its slot to another.
            sleep_until(ends - self.setting * 3 / 5).await;
            if self.ends() == ends && self.more_time(Wait::Steps(self.setting * 2)).await.is_none() {
                return std::future::pending().await;
            }
        }
    }
}
