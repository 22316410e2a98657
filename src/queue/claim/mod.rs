//! Claims the due deliveries of a channel for its senders. A claim first unblocks the ordering keys that could not be
//! unblocked earlier. Then it takes deliveries from the owners' lanes, and then from all others that are due.

pub(super) mod attention;
pub(super) mod claimed_row;
pub(super) mod cursors;
pub(super) mod due;
pub(super) mod give_back;
mod renew;
pub(super) mod standby;
pub(super) mod suspects;

use std::num::NonZeroUsize;
use std::sync::OnceLock;
use std::time::Duration;

use chrono::{DateTime, Utc};
use postrider_actors::{ChannelName, Lease, QueueError, Search};
use sqlx::PgConnection;

use crate::queue::claim::suspects::Suspect;
use crate::queue::connection::by_channel::Use;
use crate::queue::connection::plans::Plans;
use crate::queue::{PgQueue, owners};

/// The pause between claims while they find something. Deliveries that failed together become due little by little.
/// This sends each one when it is due, and not all of them at the next poll.
const WHILE_SOME_ARE_DUE: Duration = Duration::from_millis(100);

/// The parameters of a claim, except for the number of slots, which each step decides.
#[derive(Clone, Copy)]
pub(super) struct Claiming<'a> {
    pub(super) queue: &'a PgQueue,
    pub(super) channel: &'a ChannelName,
    pub(super) lease: Duration,
    pub(super) search: Search,
    /// The server that the first claim was made on; set only if commits must wait for a standby.
    pub(super) server: &'a OnceLock<DateTime<Utc>>,
}

impl Claiming<'_> {
    /// Claims, and hands out leases only when the standby has the claim, if commits must wait for one. If the standby
    /// does not confirm in time, the leases are given back.
    pub(super) async fn once(self, slots: NonZeroUsize) -> Result<Vec<Lease>, QueueError> {
        let during = Use::Claims.during();
        self.queue.standby.is_there(during)?;
        let leases = self.unconfirmed(slots).await?;
        let Some(server) = self.server.get().filter(|_| !leases.is_empty()) else { return Ok(leases) };
        match self.queue.standby.confirm(during, *server).await {
            Ok(()) => Ok(leases),
            Err(away) => {
                let leases: Vec<_> = leases.iter().map(|lease| (lease.delivery.id, lease.token)).collect();
                self.queue.give_back_once(self.channel, &leases).await?;
                Err(away)
            }
        }
    }

    /// Claims without waiting for a standby. If it is the first claim to see lanes or keys that are still to be
    /// unblocked, a second one takes these into account and fills the remaining slots.
    async fn unconfirmed(self, slots: NonZeroUsize) -> Result<Vec<Lease>, QueueError> {
        let Self { queue, channel, .. } = self;
        let known = || (queue.lanes.in_use(channel), queue.releases.are_there());
        let (lanes, releases) = known();
        let mut leases = if lanes || releases || queue.lanes.limits(channel).channel_per_second.is_some() {
            self.within_limits(slots).await?
        } else {
            self.in_one_statement(slots).await?
        };
        let is_news = (!lanes && known().0) || (!releases && known().1);
        if let Some(left) = NonZeroUsize::new(slots.get() - leases.len()).filter(|_| is_news) {
            // The first claim has committed, so keep its leases if this one fails.
            match self.within_limits(left).await {
                Ok(more) => leases.extend(more),
                Err(error) if leases.is_empty() => return Err(error),
                Err(_) => queue.lanes.look_in(channel, Duration::ZERO),
            }
        }
        if !leases.is_empty() {
            queue.lanes.look_in(channel, WHILE_SOME_ARE_DUE);
        }
        Ok(leases)
    }

    /// The usual claim: there are no lanes, no keys to unblock and no rate for the channel.
    async fn in_one_statement(self, slots: NonZeroUsize) -> Result<Vec<Lease>, QueueError> {
        let Self { queue, channel, .. } = self;
        queue.lanes.looking(channel);
        let mut held = queue.kept(channel, Use::Claims, Plans::Once).await?;
        let answer = self.due(held.get()?, slots).await;
        held.end(answer)
    }

    async fn within_limits(self, slots: NonZeroUsize) -> Result<Vec<Lease>, QueueError> {
        let mut held = self.queue.kept(self.channel, Use::Claims, Plans::Once).await?;
        let answer = self.within_rate(held.get()?, slots).await;
        held.end(answer)
    }

    async fn within_rate(self, connection: &mut PgConnection, slots: NonZeroUsize) -> Result<Vec<Lease>, sqlx::Error> {
        let (lanes, channel) = (&self.queue.lanes, self.channel);
        lanes.looking(channel);
        let Some(rate) = lanes.limits(channel).channel_per_second else {
            return self.with_releases(connection, slots).await;
        };
        let granted = match owners::take_budget(&mut *connection, channel, rate, slots.get() as f64).await? {
            Ok(granted) => granted,
            Err(wait) => {
                lanes.look_in(channel, wait);
                return Ok(Vec::new());
            }
        };
        let leases = self.with_releases(&mut *connection, granted).await?;
        let unused = granted.get() - leases.len();
        if unused > 0 {
            let _ = owners::take_budget(connection, channel, rate, -(unused as f64)).await?;
        } else if granted < slots {
            lanes.look_in(channel, Duration::from_secs(1) / rate.get());
        }
        Ok(leases)
    }

    /// Unblocks the ordering keys that could not be unblocked earlier, then claims.
    async fn with_releases(
        self,
        connection: &mut PgConnection,
        slots: NonZeroUsize,
    ) -> Result<Vec<Lease>, sqlx::Error> {
        if self.queue.releases.are_there() {
            self.release(&mut *connection).await?;
        }
        self.of_all_owners(connection, slots).await
    }

    async fn release(self, connection: &mut PgConnection) -> Result<(), sqlx::Error> {
        match self.queue.releases.release(connection).await {
            // The server refused but is reachable. The next claim tries again, and due deliveries can be claimed now.
            Err(error @ sqlx::Error::Database(_)) => {
                tracing::warn!(error = %error, "cannot unblock ordering keys yet; trying again with the next claim");
                Ok(())
            }
            done => done,
        }
    }

    /// Claims from the owners' lanes, if there are any, and then from the due deliveries of all other owners.
    async fn of_all_owners(
        self,
        connection: &mut PgConnection,
        slots: NonZeroUsize,
    ) -> Result<Vec<Lease>, sqlx::Error> {
        let Self { queue, channel, lease, search, .. } = self;
        let mut leases = Vec::new();
        if queue.lanes.in_use(channel) {
            let begin = queue.cursors.begin(channel, search);
            if let Some(shortcut) = queue.lanes.take_shortcut(channel).filter(|_| search == Search::Ahead) {
                let new = self.due_from(&mut *connection, slots, shortcut.begin.or(begin)).await?;
                if !new.leases.is_empty() {
                    queue.lanes.look_in(channel, Duration::ZERO);
                    return Ok(new.leases);
                }
            }
            let suspects = queue.suspects.last(channel);
            let from_lanes = queue.lanes.claim(&mut *connection, channel, slots, lease, begin, suspects).await?;
            queue.releases.note(from_lanes.releases);
            self.made_on(from_lanes.server);
            self.suspect(from_lanes.suspect);
            leases = from_lanes.leases;
            if let Some((at, more_from)) = from_lanes.sorted_to {
                queue.cursors.note(channel, at, more_from);
                return Ok(leases);
            }
        }
        if let Some(left) = NonZeroUsize::new(slots.get() - leases.len()) {
            leases.extend(self.due(connection, left).await?);
        }
        Ok(leases)
    }

    /// Claims due deliveries of owners that have no lane, and moves the cursor.
    async fn due(self, connection: &mut PgConnection, slots: NonZeroUsize) -> Result<Vec<Lease>, sqlx::Error> {
        let Self { queue, channel, search, .. } = self;
        let claimed = self.due_from(connection, slots, queue.cursors.begin(channel, search)).await?;
        match claimed.at {
            // The suspects that were left out took up slots, and other deliveries may be behind them.
            _ if claimed.suspects_left => queue.lanes.look_in(channel, Duration::ZERO),
            Some(at) => queue.cursors.note(channel, at, claimed.more_from),
            None => {}
        }
        queue.lanes.seen(channel, claimed.lanes);
        Ok(claimed.leases)
    }

    async fn due_from(
        self,
        connection: &mut PgConnection,
        slots: NonZeroUsize,
        begin: Option<DateTime<Utc>>,
    ) -> Result<due::Claimed, sqlx::Error> {
        let Self { queue, channel, lease, .. } = self;
        let in_flight = queue.lanes.limits(channel).owner_in_flight;
        let suspects = queue.suspects.last(channel);
        let claimed = due::claim(connection, channel, slots, lease, begin, in_flight, suspects).await?;
        self.suspect(claimed.suspect);
        queue.releases.note(claimed.releases);
        self.made_on(claimed.server);
        if !claimed.leases.is_empty() {
            queue.lanes.others_claimed(channel);
        }
        Ok(claimed)
    }

    fn made_on(&self, server: Option<DateTime<Utc>>) {
        if let Some(server) = server {
            let _ = self.server.set(server); // if one call makes several claims, the first counts
        }
    }

    fn suspect(&self, claimed: Option<Suspect>) {
        if let Some(suspect) = claimed {
            self.queue.suspects.claimed(self.channel, suspect);
        }
    }
}
