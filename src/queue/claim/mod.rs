//! Claims the due deliveries of a channel for its senders. A claim first unblocks the ordering keys that could not be
//! unblocked earlier. Then the [`owners`] take turns. In a channel without any limit, hold or pause, it takes the
//! longest due instead. Further rules apply if the owners are [`people`].

pub(super) mod attention;
pub(super) mod claimed_row;
pub(super) mod cursors;
mod due;
pub(super) mod give_back;
pub(super) mod people;
mod postponed_cancels;
mod renew;
pub(super) mod returned;
pub(super) mod standby;
pub(super) mod suspects;

use std::num::NonZeroUsize;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use chrono::{DateTime, Utc};
use postrider_actors::{ChannelName, Lease, QueueError, Search};
use sqlx::{Connection, PgConnection};

use crate::queue::claim::claimed_row::ClaimedRow;
use crate::queue::claim::cursors::ClaimCursors;
use crate::queue::claim::due::{Claimed, Pick};
use crate::queue::claim::give_back::{Mark, new_mark};
use crate::queue::claim::people::{Freed, LARGE, Prefer};
use crate::queue::connection::by_channel::Use;
use crate::queue::connection::plans::Plans;
use crate::queue::owners::lanes::Lanes;
use crate::queue::owners::search::{self, Newest};
use crate::queue::owners::turns::{Share, Taken};
use crate::queue::{PgQueue, owners};

/// The pause between claims while they find something. Deliveries that failed together become due little by little.
/// This sends each one when it is due, and not all of them at the next poll.
const WHILE_SOME_ARE_DUE: Duration = Duration::from_millis(100);
/// A claim asks this many lanes more than it has slots, because some allow nothing.
const SPARE_LANES: usize = 64;
/// A search for the latest owners reads this many deliveries more than it has slots, because some are old ones that were deferred.
const SPARE_ROWS: usize = 64;

/// The parameters of a claim, except for the number of slots, which each step decides.
#[derive(Clone, Copy)]
pub(super) struct Claiming<'a> {
    pub(super) queue: &'a PgQueue,
    pub(super) channel: &'a ChannelName,
    pub(super) lease: Duration,
    pub(super) search: Search,
    /// The server that the first claim was made on; set only if commits must wait for a standby.
    pub(super) server: &'a OnceLock<DateTime<Utc>>,
    /// The mark of the tokens. Each claim within this call chooses its own.
    pub(super) mark: Mark,
}

impl Claiming<'_> {
    /// Claims, and hands out leases only when the standby has the claim, if commits must wait for one. If the standby
    /// does not confirm in time, the leases are given back.
    pub(super) async fn once(self, slots: NonZeroUsize) -> Result<Vec<Lease>, QueueError> {
        let during = Use::Claims.during();
        self.queue.give_back_once(self.channel, &[]).await?;
        self.queue.standby.is_there(during)?;
        let leases = self.unconfirmed(slots).await?;
        let Some(server) = self.server.get().filter(|_| !leases.is_empty()) else { return Ok(leases) };
        let tokens = leases.iter().map(|lease| (lease.delivery.id, lease.token)).collect();
        let owed = self.queue.unreturned.owe(self.channel, tokens);
        if let Err(unconfirmed) = self.queue.standby.confirm(during, *server).await {
            drop(owed);
            self.queue.give_back_once(self.channel, &[]).await?;
            return Err(unconfirmed);
        }
        owed.settle();
        Ok(leases)
    }

    /// Claims without waiting for a standby. If it is the first claim to see lanes or keys that are still to be
    /// unblocked, a second one takes these into account and fills the remaining slots.
    async fn unconfirmed(self, slots: NonZeroUsize) -> Result<Vec<Lease>, QueueError> {
        let Self { queue, channel, .. } = self;
        let known = || (queue.lanes.take_turns(channel), queue.releases.are_there());
        let (lanes, releases) = known();
        let mut leases = self.within_limits(slots).await?;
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

    async fn within_limits(self, slots: NonZeroUsize) -> Result<Vec<Lease>, QueueError> {
        let mut held = self.queue.kept(self.channel, Use::Claims, Plans::Once).await?;
        let (Self { queue, channel, .. }, mark, connection) = (self, new_mark(), held.get()?);
        let answer = async {
            queue.give_back_marked(&mut *connection, channel).await?;
            queue.go_back_for_returned(channel);
            queue.marked(channel, mark, Self { mark, ..self }.within_rate(connection, slots)).await
        };
        let answer = answer.await;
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

    /// Completes the ends and cancels that were postponed, then claims.
    async fn with_releases(
        self,
        connection: &mut PgConnection,
        slots: NonZeroUsize,
    ) -> Result<Vec<Lease>, sqlx::Error> {
        if self.queue.releases.are_there() {
            self.release(&mut *connection).await?;
        }
        let (Self { queue, channel, .. }, slots, began) = (self, slots.get(), Instant::now());
        let (prefer, freed) = queue
            .people
            .line(channel, |line| (line.prefers(began), line.take_freed()))
            .unwrap_or((Prefer::LongestWaiting, Freed::default()));
        for (cursors, freed) in [(&queue.cursors, freed.any), (&queue.small_cursors, freed.small)] {
            if let Some(freed) = freed {
                cursors.go_back(channel, freed);
            }
        }
        let leases = match (queue.lanes.take_turns(channel), prefer) {
            (true, _) => self.in_turns(connection, prefer, slots).await?,
            (false, Prefer::LongestWaiting) => self.in_line(connection, slots).await?,
            (false, Prefer::Latest) => self.of_latest(connection, slots).await?,
        };
        queue.people.line(channel, |line| line.claimed(prefer, began, leases.len() >= slots));
        Ok(leases)
    }

    async fn release(self, connection: &mut PgConnection) -> Result<(), sqlx::Error> {
        let released = self.queue.releases.release(&mut *connection).await;
        match released.and(postponed_cancels::complete(connection).await) {
            // The server refused but is reachable. The next claim tries again, and due deliveries can be claimed now.
            Err(error @ sqlx::Error::Database(_)) => {
                tracing::warn!(error = %error, "cannot unblock ordering keys or cancel replaced deliveries yet; trying again with the next claim");
                Ok(())
            }
            done => done,
        }
    }

    /// Claims the next deliveries of the owners whose deliveries came last.
    async fn of_latest(self, connection: &mut PgConnection, slots: usize) -> Result<Vec<Lease>, sqlx::Error> {
        let Self { queue, channel, search, .. } = self;
        let cursors = if self.largest().is_some() { &queue.small_cursors } else { &queue.cursors };
        if search == Search::All {
            // The next claim searches behind the cursor instead.
            cursors.forget(channel);
        }
        let rows = i64::try_from(slots.saturating_add(SPARE_ROWS)).unwrap_or(i64::MAX);
        let shares = self.newest(&mut *connection, cursors, rows).await?.shares();
        // The very latest may have to wait for an earlier delivery, and must not keep the slots from the others.
        let claimed = self.take(connection, Pick::FirstOf { shares: &shares, slots }).await?;
        queue.lanes.seen(channel, claimed.needs_turns);
        if claimed.rows.len() < slots {
            queue.lanes.look_in(channel, Duration::ZERO);
        }
        Ok(claimed.rows.into_iter().map(|row| row.lease(channel)).collect())
    }

    async fn newest(
        self,
        connection: &mut PgConnection,
        cursors: &ClaimCursors,
        rows: i64,
    ) -> Result<Newest, sqlx::Error> {
        let Self { channel, search, .. } = self;
        search::newest(connection, channel, cursors.begin(channel, search), rows, self.largest()).await
    }

    /// The most bytes of a body that may begin now.
    fn largest(self) -> Option<i32> {
        (self.room_for_large() == Some(false)).then_some(LARGE)
    }

    fn room_for_large(self) -> Option<bool> {
        self.queue.people.line(self.channel, |line| line.has_room_for_large(Instant::now()))
    }

    /// Claims the longest due of the channel, and moves the cursor.
    async fn in_line(self, connection: &mut PgConnection, slots: usize) -> Result<Vec<Lease>, sqlx::Error> {
        let Self { queue, channel, search, .. } = self;
        let only_small = self.largest().is_some();
        let cursors = if only_small { &queue.small_cursors } else { &queue.cursors };
        let claimed = self.take(connection, Pick::LongestDue { slots, begin: cursors.begin(channel, search) }).await?;
        if let Some(last) = claimed.rows.last().filter(|last| !claimed.singles_left && last.suspect().is_none()) {
            cursors.note(channel, last.claimed_at, (claimed.rows.len() >= slots).then_some(last.ready_at));
        } else if claimed.singles_left {
            cursors.forget(channel);
        } else if let Some(at) = claimed.searched_at.filter(|_| only_small && claimed.rows.is_empty()) {
            // It may have passed a backlog of large bodies.
            cursors.note(channel, at, None);
        }
        queue.lanes.seen(channel, claimed.needs_turns);
        Ok(claimed.rows.into_iter().map(|row| row.lease(channel)).collect())
    }

    /// Deals the slots to owners, and claims the share of each.
    async fn in_turns(
        self,
        connection: &mut PgConnection,
        prefer: Prefer,
        slots: usize,
    ) -> Result<Vec<Lease>, sqlx::Error> {
        let (owners, channel) = (&self.queue.lanes, self.channel);
        self.find_owners(&mut *connection).await?;
        let now = Instant::now();
        let (shares, rows) = self.take_shares(connection, prefer, slots, now).await?;
        owners.turns(channel, |turns| turns.served(&shares, &taken(&rows)));
        let mut leases: Vec<Lease> = rows.into_iter().map(|row| row.lease(channel)).collect();
        owners.turns(channel, |turns| {
            turns.begin(leases.iter(), now + self.lease);
            // The wait of a probe says nothing about this process, and must not raise the alert for slow claims.
            let probes = leases.iter_mut().filter(|lease| turns.is_paused(&lease.delivery.owner));
            probes.for_each(|lease| lease.waited = Duration::ZERO);
        });
        owners.look_at_next_turn(channel);
        Ok(leases)
    }

    async fn find_owners(self, connection: &mut PgConnection) -> Result<(), sqlx::Error> {
        let Self { queue, channel, .. } = self;
        let newest = self.newest(&mut *connection, &queue.cursors, search::ROWS).await?;
        queue.cursors.note(channel, newest.at, None);
        queue.releases.note(newest.releases);
        queue.lanes.seen(channel, newest.needs_turns);
        if let Some(after) = queue.lanes.turns(channel, |turns| turns.found(&newest, Instant::now())) {
            let swept = search::sweep(connection, channel, &after, self.largest()).await?;
            queue.lanes.turns(channel, |turns| turns.swept(swept, Instant::now()));
        }
        Ok(())
    }

    /// This is one statement, or a transaction if lanes must be asked.
    async fn take_shares(
        self,
        connection: &mut PgConnection,
        prefer: Prefer,
        slots: usize,
        now: Instant,
    ) -> Result<(Vec<Share>, Vec<ClaimedRow>), sqlx::Error> {
        let (owners, channel) = (&self.queue.lanes, self.channel);
        let limits = owners.limits(channel);
        let counted = limits.owner_in_flight.is_some();
        let paced = owners.turns(channel, |turns| turns.paced(prefer, slots.saturating_add(SPARE_LANES), now));
        if paced.is_empty() {
            let shares = owners.turns(channel, |turns| turns.deal(prefer, slots, |_| 0, now));
            let pick = Pick::Shares { shares: &shares, counted, passing: &[] };
            let rows = if shares.is_empty() { Vec::new() } else { self.take(connection, pick).await?.rows };
            return Ok((shares, rows));
        }
        let mut transaction = connection.begin().await?;
        let mut lanes = Lanes::ask(&mut transaction, channel, &paced, &limits).await?;
        let expired = lanes.expire(&mut transaction, channel, owners.max_age(channel)).await?;
        lanes.choose_probes(&mut transaction, channel, owners.max_age(channel)).await?;
        // The other half is for probes and for other owners.
        let passing = lanes.passing(slots.div_ceil(2));
        let mut shares = owners.turns(channel, |turns| {
            for owner in &paced {
                if lanes.is_failing(owner) {
                    turns.note_pause(owner);
                }
                if let Err(wait) = lanes.allow(owner) {
                    turns.rest(owner, now, Instant::now() + wait);
                }
            }
            turns.deal(prefer, slots - passing.len(), |owner| lanes.allow(owner).unwrap_or(0), now)
        });
        // A person's deliveries go in their order, so no later one can be the probe.
        if self.room_for_large().is_none() {
            lanes.aim(&mut shares);
        }
        let pick = Pick::Shares { shares: &shares, counted, passing: &passing };
        let rows = self.take(&mut transaction, pick).await?.rows;
        lanes.write_down(&mut transaction, channel, &taken(&rows)).await?;
        transaction.commit().await?;
        self.queue.observers.failures.note_expired(channel, &expired);
        Ok((shares, rows))
    }

    async fn take(self, connection: &mut PgConnection, pick: Pick<'_>) -> Result<Claimed, sqlx::Error> {
        let Self { queue, channel, lease, .. } = self;
        let (suspect, lease_ends) = (queue.suspects.last(channel), Instant::now() + lease);
        let claimed = due::claim(connection, channel, pick, (lease, self.mark), suspect, self.room_for_large()).await?;
        queue.people.line(channel, |line| line.begin(claimed.rows.iter().map(|row| row.attempt(lease_ends))));
        if let Some(suspect) = claimed.rows.iter().find_map(ClaimedRow::suspect) {
            queue.suspects.claimed(channel, suspect);
        }
        if claimed.singles_left {
            // Those that were left out took up slots, and other deliveries may be behind them.
            queue.cursors.forget(channel);
            queue.lanes.look_in(channel, Duration::ZERO);
        }
        if let Some(server) = claimed.server {
            let _ = self.server.set(server); // if one call makes several claims, the first counts
        }
        queue.releases.note(claimed.releases);
        Ok(claimed)
    }
}

fn taken(rows: &[ClaimedRow]) -> Taken<'_> {
    let mut taken = Taken::new();
    for row in rows {
        let (count, last) = taken.entry(&row.owner).or_default();
        (*count, *last) = (*count + 1, row.ready_at);
    }
    taken
}
