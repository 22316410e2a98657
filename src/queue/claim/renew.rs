//! Tells a running attempt when its delivery expires, and renews the lease if the attempt takes longer than usual.

use std::time::Duration;

use chrono::{DateTime, Utc};
use postrider_actors::{Lease, QueueError, RunningAttempt};
use tokio::time::Instant;

use crate::queue::reads::Reads;
use crate::queue::rows::interval;
use crate::queue::scheduler::ClaimedRowFacts;

impl Reads {
    /// When a delivery expires, or `ends` if that is sooner, and the other facts of its claim.
    pub(crate) fn expiry_and_facts(
        &self,
        lease: &Lease,
        ends: Option<DateTime<Utc>>,
    ) -> (Option<std::time::Instant>, ClaimedRowFacts) {
        let state = self.queue().channel_state(&lease.delivery.channel);
        let Some((facts, claimed_at)) = state.with_scheduler(|scheduler, _| scheduler.claim_facts(lease.token)) else {
            return (None, ClaimedRowFacts::default());
        };
        let expires_at = ends.filter(|ends| *ends >= facts.claimed_at).into_iter().chain(facts.expires_at).min();
        let left = ClaimedRowFacts { expires_at, ..facts }.time_left(state.policy.max_age.unwrap_or(Duration::MAX));
        (claimed_at.checked_add(left), facts)
    }

    /// Whether the attempt may give its slot away without having taken longer than usual.
    pub(crate) fn can_exceed_slots(&self, lease: &Lease) -> bool {
        self.queue().channel_state(&lease.delivery.channel).policy.can_exceed_slots
    }

    /// Whether the receiver may have refused the delivery only because it got more than a plain window at once.
    pub(crate) fn blame_refusal_on_extension(&self, lease: &Lease) -> bool {
        let state = self.queue().channel_state(&lease.delivery.channel);
        state.with_scheduler(|scheduler, now| scheduler.blame_refusal_on_extension(lease.token, now))
    }

    /// Keeps the queue from shortening the wait after this attempt below `wait`.
    pub(crate) fn set_min_retry_delay(&self, lease: &Lease, wait: Duration) {
        let state = self.queue().channel_state(&lease.delivery.channel);
        state.with_scheduler(|scheduler, _| scheduler.set_min_retry_delay(lease.token, wait));
    }

    /// Gives a running attempt `time` from now. Returns false if its lease is already lost. The old time limit then
    /// stays, and the outcome is discarded.
    ///
    /// If the process ends during this time, the delivery is sent again when the renewed lease has ended. So ask for
    /// more time only when an attempt needs it.
    ///
    /// # Errors
    /// The database failed, or no connection was free in time. The old time limit stays.
    pub async fn extend(&self, lease: &Lease, running: &RunningAttempt, time: Duration) -> Result<bool, QueueError> {
        let asked_at = Instant::now();
        let renewed = running.lease_for(time);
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
        running.extend(asked_at, renewed);
        self.queue()
            .channel_state(&lease.delivery.channel)
            .with_scheduler(|scheduler, now| scheduler.renew_lease(lease.token, renewed, now));
        Ok(true)
    }
}
