//! Saves a lone attempt the read of its receiver's row.
//!
//! A channel's policy may name an SQL expression that describes a delivery's owner. A direct lease returns its value
//! with each delivery, and the transport takes it from here. The statement has seen the delivery, so the value is never
//! older than that. Other claims return no details, because the attempts of a larger claim share one read.

use std::collections::HashMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use postrider_actors::{ClaimToken, Lease};

use crate::model::mutex::IgnorePoison;
use crate::queue::reads::Reads;

/// The details that the last direct lease has returned, each with the time at which that statement was sent.
#[derive(Debug, Default)]
pub(in crate::queue) struct OwnerDetails {
    by_token: Mutex<HashMap<ClaimToken, (String, Instant)>>,
}

impl OwnerDetails {
    /// Drops the details of earlier claims, so that none pile up. An attempt that begins late then reads for itself.
    pub(super) fn replace(&self, by_token: HashMap<ClaimToken, (String, Instant)>) {
        if !by_token.is_empty() {
            *self.by_token.locked() = by_token;
        }
    }
}

impl Reads {
    /// The details of the owner that came with this lease, unless they are older than `max_age`.
    pub(crate) fn take_owner_details(&self, lease: &Lease, max_age: Duration) -> Option<String> {
        let state = self.queue().channel_state(&lease.delivery.channel);
        let (details, read_at) = state.owner_details.by_token.locked().remove(&lease.token)?;
        (read_at.elapsed() <= max_age).then_some(details)
    }
}
