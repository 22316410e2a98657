//! Lets the attempts of announcements share their reads of the reference tables.
//!
//! One attempt reads at a time, for all that wait. Each of them has asked before the statement begins, and nothing is
//! kept, so an unsubscribe counts as it does with a read for each mail. If the read fails or its attempt is dropped,
//! the next attempt reads for the others.

use std::sync::Mutex;

use postrider_actors::QueueError;
use postrider_actors::internal::wait_locally;
use tokio::sync::oneshot;

use crate::identity::announcement_batch::{RecipientKey, RecipientMail, read_announcements};
use crate::model::mutex::IgnorePoison;
use crate::queue::{Reads, read_timeout_error};

#[derive(Default)]
pub(super) struct RecipientReader {
    /// These came after the last read began.
    new_waiters: Mutex<Vec<Waiter>>,
    /// The attempt that reads holds this lock, so announcements leave one of the two connections for reads to a reset.
    batch: tokio::sync::Mutex<Vec<Waiter>>,
}

struct Waiter {
    key: RecipientKey,
    reply: oneshot::Sender<Option<RecipientMail>>,
}

impl RecipientReader {
    /// `None` if there is nothing to send to this recipient.
    pub(super) async fn read(&self, reads: &Reads, key: RecipientKey) -> Result<Option<RecipientMail>, QueueError> {
        let (reply, mut result) = oneshot::channel();
        self.new_waiters.locked().push(Waiter { key, reply });
        let mut batch = tokio::select! {
            biased;
            Ok(found) = &mut result => return Ok(found),
            turn = wait_locally(self.batch.lock()) => turn.map_err(read_timeout_error)?,
        };
        if let Ok(found) = result.try_recv() {
            return Ok(found);
        }

        Box::pin(self.read_for_all(reads, key, &mut batch)).await
    }

    /// Answers all waiters with one statement, and returns the reader's `own` mail.
    async fn read_for_all(
        &self,
        reads: &Reads,
        own: RecipientKey,
        batch: &mut Vec<Waiter>,
    ) -> Result<Option<RecipientMail>, QueueError> {
        // The other attempts of the same claim are about to start, and can share this read.
        tokio::task::yield_now().await;
        let reading = wait_locally(reads.acquire_for_one_statement()).await.map_err(read_timeout_error)?;
        batch.append(&mut self.new_waiters.locked());
        batch.retain(|waiter| !waiter.reply.is_closed());

        let mut reading = reading?;
        let wanted: Vec<_> = batch.iter().map(|waiter| waiter.key).collect();
        let found = wait_locally(read_announcements(reading.get()?, &wanted)).await.map_err(read_timeout_error)?;
        let mut found = reading.end(found)?;

        for waiter in batch.drain(..) {
            let _ = waiter.reply.send(found.get(&waiter.key).cloned());
        }
        Ok(found.remove(&own))
    }
}
