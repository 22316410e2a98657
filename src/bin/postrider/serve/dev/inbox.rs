//! Keeps the latest caught messages in memory. They contain valid tokens, so none is written to disk.

use std::collections::VecDeque;
use std::error::Error;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use async_trait::async_trait;
use postrider::local::mailbox::Mailbox;
use postrider::telemetry::observers::{Observer, Transition};
use postrider_actors::Reason;
use uuid::Uuid;

use super::caught::Caught;
use crate::tell::tell;

/// Older messages are forgotten beyond either limit.
const MOST_MESSAGES: usize = 500;
const MOST_BYTES: usize = 100 * 1024 * 1024;

/// The caught messages, the newest first.
#[derive(Default)]
pub(super) struct Inbox(Mutex<VecDeque<Arc<Caught>>>);

impl Inbox {
    pub(super) fn add(&self, caught: Caught) {
        tell(caught.line());
        let mut messages = self.lock();
        messages.push_front(Arc::new(caught));
        messages.truncate(MOST_MESSAGES);
        while messages.iter().map(|message| message.raw.len()).sum::<usize>() > MOST_BYTES {
            messages.pop_back();
        }
    }

    pub(super) fn all(&self) -> Vec<Arc<Caught>> {
        self.lock().iter().cloned().collect()
    }

    pub(super) fn get(&self, id: Uuid) -> Option<Arc<Caught>> {
        self.lock().iter().find(|message| message.summary.id == id).cloned()
    }

    pub(super) fn clear(&self) {
        self.lock().clear();
    }

    /// Moves each message from the mailbox into this inbox. Never ends.
    pub(super) async fn catch_mail(self: Arc<Self>, mailbox: Mailbox) {
        loop {
            mailbox.changed().await;
            mailbox.take().into_iter().for_each(|received| self.add(Caught::mail(received)));
        }
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<Arc<Caught>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Shows a delivery that was not sent because its receiver is on another machine.
#[async_trait]
impl Observer for Inbox {
    fn name(&self) -> &'static str {
        "dev_inbox"
    }

    async fn settled(&self, transition: &Transition) -> Result<(), Box<dyn Error + Send + Sync>> {
        if transition.reason == Some(Reason::RefusedDestination) {
            self.add(Caught::refusal(transition));
        }
        Ok(())
    }
}
