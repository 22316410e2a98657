//! Lets a channel's claim also return the settings of each delivery's receiver, so that the attempt needs no statement to read
//! them.

use std::time::Duration;

use postrider_actors::{ChannelName, Lease};

use crate::queue::connection::reads::Reads;

impl Reads {
    /// Makes claims evaluate `receiver`, an SQL expression of the type `text`, for each delivery `d`. It must not fail for any row.
    /// Call this before the first claim.
    pub(crate) fn bring_with_claims(&self, channel: &ChannelName, receiver: &'static str) {
        let _ = self.queue().channel(channel).forms.receiver.set(receiver); // a restarted transport has the same
    }

    /// The value that came with this lease, unless its claim is older than `fresh_for`. A handover brings none.
    pub(crate) fn take_brought(&self, lease: &Lease, fresh_for: Duration) -> Option<String> {
        let state = self.queue().channel(&lease.delivery.channel);
        state
            .scheduler(|scheduler, now| scheduler.take_receiver(lease.token).filter(|(_, at)| now - *at <= fresh_for))
            .map(|(value, _)| value)
    }
}
