//! Lets the attempts of announcements share their reads of the reference tables. Nothing is kept, so an unsubscribe
//! counts as it does with a read for each mail.

use postrider_actors::QueueError;
use postrider_actors::internal::wait_locally;

use crate::channels::shared_read::{Batch, Joined, SharedRead};
use crate::identity::announcement_batch::{RecipientKey, RecipientMail, read_announcements};
use crate::queue::{Reads, read_timeout_error};

#[derive(Default)]
pub(super) struct RecipientReader {
    shared: SharedRead<RecipientKey, Option<RecipientMail>>,
}

impl RecipientReader {
    /// `None` if there is nothing to send to this recipient.
    pub(super) async fn read(&self, reads: &Reads, key: RecipientKey) -> Result<Option<RecipientMail>, QueueError> {
        match self.shared.join(key).await.map_err(read_timeout_error)? {
            Joined::Answered(found) => Ok(found),
            Joined::Reader(batch) => Box::pin(read_for_all(reads, batch)).await,
        }
    }
}

async fn read_for_all(
    reads: &Reads,
    mut batch: Batch<'_, RecipientKey, Option<RecipientMail>>,
) -> Result<Option<RecipientMail>, QueueError> {
    let (mut reading, wanted) = batch.begin(reads.acquire_for_one_statement()).await?;
    let found = wait_locally(read_announcements(reading.get()?, &wanted)).await.map_err(read_timeout_error)?;
    let found = reading.end(found)?;
    Ok(batch.answer(|key| found.get(&key).cloned()))
}
