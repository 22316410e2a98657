//! Renews the lease of an attempt that takes longer than usual.

use std::time::Duration;

use postrider_actors::{Lease, QueueError};
use tokio::time::Instant;

use crate::queue::reads::Reads;
use crate::queue::rows::interval;

impl Reads {
    /// Whether the attempt may give its slot away without having taken longer than usual.
    pub(crate) fn can_exceed_slots(&self, lease: &Lease) -> bool {
        self.queue().channel_state(&lease.delivery.channel).policy.can_exceed_slots
    }

    /// Lets the attempt go on for `time` from now. Returns false if its lease is already lost. The old time limit then
    /// stays, and the outcome is discarded.
    ///
    /// If the process ends during this time, the delivery is sent again when the renewed lease has ended. So ask for
    /// more time only when an attempt needs it.
    ///
    /// # Errors
    /// The database failed, or no connection was free in time. The old time limit stays.
    pub async fn extend(&self, lease: &Lease, time: Duration) -> Result<bool, QueueError> {
        let asked_at = Instant::now();
        let renewed = lease.running().lease_for(time);
        let Some(mut preparing) = self.prepare(lease).await? else { return Ok(false) };
        let updated = sqlx::query(
            "update postrider.deliveries d
                set due_at = greatest(d.due_at, statement_timestamp() + $2)
              where d.id = $1",
        )
        .bind(lease.delivery.id.as_uuid())
        .bind(interval(renewed))
        .execute(preparing.get()?)
        .await;
        preparing.end(updated).await?;

        lease.running().extend(asked_at, renewed);
        self.queue()
            .channel_state(&lease.delivery.channel)
            .with_scheduler(|scheduler, now| scheduler.renew_lease(lease.token, renewed, now));
        Ok(true)
    }
}
