//! Keeps the latest caught messages in memory. They contain valid tokens, so none is written to disk.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use postrider::local::mailbox::Mailbox;
use uuid::Uuid;

use super::entry::DevInboxEntry;
use crate::stderr::print_stderr;

/// Older messages are forgotten beyond either limit.
const MAX_MESSAGES: usize = 500;
const MAX_TOTAL_BYTES: usize = 256 * 1024 * 1024;

/// The caught messages, the newest first.
#[derive(Default)]
pub(super) struct Inbox(Mutex<VecDeque<Arc<DevInboxEntry>>>);

impl Inbox {
    pub(super) fn add(&self, entry: DevInboxEntry) {
        print_stderr(entry.format_line());
        let mut messages = self.lock();
        messages.push_front(Arc::new(entry));
        messages.truncate(MAX_MESSAGES);
        while messages.iter().map(|message| message.raw.len()).sum::<usize>() > MAX_TOTAL_BYTES {
            messages.pop_back();
        }
    }

    /// Keeps one entry for each delivery, so that retries fill neither the inbox nor the terminal.
    pub(super) fn add_failure(&self, failure: DevInboxEntry) {
        let is_known = self.lock().iter().any(|known| known.is_duplicate_of(&failure));
        if let Some(delivery) = failure.failed_delivery().filter(|_| !is_known) {
            self.take_failure(delivery);
            self.add(failure);
        }
    }

    pub(super) fn take_failure(&self, delivery: Uuid) -> Option<Arc<DevInboxEntry>> {
        let mut messages = self.lock();
        let index = messages.iter().position(|message| message.failed_delivery() == Some(delivery))?;
        messages.remove(index)
    }

    pub(super) fn all(&self) -> Vec<Arc<DevInboxEntry>> {
        self.lock().iter().cloned().collect()
    }

    pub(super) fn get(&self, id: Uuid) -> Option<Arc<DevInboxEntry>> {
        self.lock().iter().find(|message| message.summary.id == id).cloned()
    }

    pub(super) fn clear(&self) {
        self.lock().clear();
    }

    /// Moves each message from the mailbox into this inbox. Never ends.
    pub(super) async fn catch_mail(self: Arc<Self>, mailbox: Mailbox) {
        loop {
            mailbox.changed().await;
            mailbox.take().into_iter().for_each(|received| self.add(DevInboxEntry::from_mail(received)));
        }
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<Arc<DevInboxEntry>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
