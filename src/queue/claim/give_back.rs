//! Gives back leases whose attempt never began. Otherwise the delivery's ordering key would wait until the lease runs
//! out. If giving back fails, the channel's next claim tries again before it claims anything.
//!
//! A claim or a handover may also commit while its response is lost, as in a switchover. The process then holds leases
//! whose claim tokens it does not know. So before each such statement it chooses a *mark*: random bytes that begin
//! every token of that statement. If the response is lost, the next claim gives back the leases with that mark.

use std::collections::BTreeSet;
use std::sync::Mutex;

use chrono::{DateTime, Utc};
use postrider_actors::{ChannelName, ClaimToken, DeliveryId, QueueError};
use sqlx::PgConnection;
use tokio::sync::Notify;
use uuid::Uuid;

use crate::model::mutex::IgnorePoison;
use crate::queue::PgQueue;
use crate::queue::connection::database_error::classify_sqlx_error;
use crate::queue::connection::purpose::CallPurpose;

/// Ten random bytes. The other six of a token are its row's position.
pub(in crate::queue) type TokenMark = [u8; 10];

pub(in crate::queue) fn new_token_mark() -> TokenMark {
    let random = Uuid::new_v4().into_bytes();
    std::array::from_fn(|nth| random[nth])
}

/// No index finds a token, so only this many of the longest ready deliveries are searched for a mark. Other leases run
/// out.
const MARK_SCAN_LIMIT: i64 = 20_000;

/// The leases or marks that are still to be given back. A channel claims no more while it has some, so they do not pile
/// up.
#[derive(Debug)]
pub(in crate::queue) struct PendingReturns<T> {
    items: Mutex<Vec<T>>,
}

impl<T> PendingReturns<T> {
    pub(in crate::queue) const fn new() -> Self {
        Self { items: Mutex::new(Vec::new()) }
    }

    /// Keeps `items` for the next claim if the result is dropped while armed, by an error or at the call's deadline.
    pub(in crate::queue) fn guard(&self, items: Vec<T>) -> ReturnGuard<'_, T> {
        ReturnGuard { pending: self, items }
    }

    fn take_all(&self) -> ReturnGuard<'_, T> {
        self.guard(std::mem::take(&mut self.items.locked()))
    }
}

impl PendingReturns<TokenMark> {
    /// Runs a statement that leases under a [`new_token_mark`]. The mark stays pending unless the server responds.
    pub(in crate::queue) async fn run_marked<T>(
        &self,
        mark: TokenMark,
        leasing: impl Future<Output = Result<T, sqlx::Error>>,
    ) -> Result<T, sqlx::Error> {
        let owed = self.guard(vec![mark]);
        let result = leasing.await;
        let is_answered = match &result {
            Ok(_) => true,
            // Only a refusal counts. A server that shuts down says so even if the statement has just committed.
            Err(error) => classify_sqlx_error(error).refuses(),
        };
        if is_answered {
            owed.disarm();
        }
        result
    }
}

/// Leases or marks that a call is responsible for. Dropping this adds them to [`PendingReturns`], unless it was
/// disarmed.
pub(in crate::queue) struct ReturnGuard<'a, T> {
    pending: &'a PendingReturns<T>,
    items: Vec<T>,
}

impl<T> ReturnGuard<'_, T> {
    /// The leases were given back or handed out.
    pub(in crate::queue) fn disarm(mut self) {
        self.items.clear();
    }
}

impl<T> Drop for ReturnGuard<'_, T> {
    fn drop(&mut self) {
        self.pending.items.locked().append(&mut self.items);
    }
}

/// The channels whose deliveries have come back to their old place: those of a dead sender, and those given back. That
/// place lies behind the cursors of all replicas. The others are notified, because this one may be shutting down or
/// have no sender left.
#[derive(Debug, Default)]
pub(crate) struct RequeuedChannels {
    unannounced: Mutex<BTreeSet<ChannelName>>,
    pub(crate) changed: Notify,
}

impl RequeuedChannels {
    pub(in crate::queue) fn notify_replicas(&self, channel: &ChannelName) {
        self.unannounced.locked().insert(channel.clone());
        self.changed.notify_one();
    }

    pub(crate) fn take_unannounced(&self) -> BTreeSet<ChannelName> {
        std::mem::take(&mut self.unannounced.locked())
    }
}

impl PgQueue {
    pub(crate) fn requeued_channels(&self) -> &RequeuedChannels {
        &self.requeued_channels
    }

    /// Makes the channel's next claim begin no later than `to`, or at the front.
    pub(crate) fn rewind_cursors(&self, channel: &ChannelName, to: Option<DateTime<Utc>>) {
        self.channel_state(channel).with_scheduler(|scheduler, _| scheduler.rewind_cursors(to));
    }

    /// Gives back the leases of claim statements that got no response. Their claim tokens begin with a known mark.
    pub(in crate::queue) async fn give_back_marked(
        &self,
        connection: &mut PgConnection,
        channel: &ChannelName,
    ) -> Result<(), sqlx::Error> {
        let state = self.channel_state(channel);
        let marks = state.marks_to_return.take_all();
        if marks.items.is_empty() {
            return Ok(());
        }

        let leases: Vec<(Uuid, Uuid)> = sqlx::query_as(
            "select first.id, first.claim_token
               from (select d.id, d.claim_token
                       from postrider.deliveries d
                      where d.channel = $1 and d.status = 'pending' and d.claimable and d.ready_at <= statement_timestamp()
                      order by d.ready_at
                      limit $3) first
              where substr(uuid_send(first.claim_token), 1, 10) = any ($2)",
        )
        .bind(channel.as_str())
        .bind(&marks.items)
        .bind(MARK_SCAN_LIMIT)
        .fetch_all(&mut *connection)
        .await?;

        let to_typed_ids = |(id, token)| (DeliveryId::from_uuid(id), ClaimToken::from_uuid(token));
        let leases = Vec::from_iter(leases.into_iter().map(to_typed_ids));
        self.give_back_on_connection(connection, channel, &leases).await?;
        marks.disarm();
        Ok(())
    }

    /// Gives back `leases`, and all that the channel still owes. Makes no call if there are none.
    pub(in crate::queue) async fn give_back_once(
        &self,
        channel: &ChannelName,
        leases: &[(DeliveryId, ClaimToken)],
    ) -> Result<(), QueueError> {
        let state = self.channel_state(channel);
        let mut owed = state.leases_to_return.take_all();
        owed.items.extend(leases);
        if owed.items.is_empty() {
            return Ok(());
        }
        state.with_scheduler(|scheduler, now| {
            for (_, token) in &owed.items {
                scheduler.remove_attempt(*token, now);
            }
        });
        let mut guard = self.pool.acquire(None, CallPurpose::urgent("giving leases back")).await?;
        let result = self.give_back_on_connection(guard.get()?, channel, &owed.items).await;
        guard.finish(result)?;
        owed.disarm();
        Ok(())
    }

    /// Makes the deliveries due at once, in their old places, and does not count the attempt. Skips deliveries that the
    /// token no longer holds, and those that another session has locked, whose leases run out instead.
    async fn give_back_on_connection(
        &self,
        connection: &mut PgConnection,
        channel: &ChannelName,
        leases: &[(DeliveryId, ClaimToken)],
    ) -> Result<(), sqlx::Error> {
        let (ids, tokens): (Vec<Uuid>, Vec<Uuid>) =
            leases.iter().map(|(delivery, token)| (delivery.as_uuid(), token.as_uuid())).unzip();
        let ready_times: Vec<DateTime<Utc>> = sqlx::query_scalar(
            "with free as materialized (
                 select d.id
                   from postrider.deliveries d
                  where d.id = any ($1)
                  order by d.id
                    for no key update skip locked)
             update postrider.deliveries d
                set claim_token = null, claimable = true, parked = false, attempt = d.attempt - 1,
                    due_at = statement_timestamp(), ready_at = least(d.ready_at, statement_timestamp())
               from unnest($1::uuid[], $2::uuid[]) as l (id, token)
              where d.id = l.id and d.claim_token = l.token and d.id in (select free.id from free)
          returning d.ready_at",
        )
        .bind(ids)
        .bind(tokens)
        .fetch_all(connection)
        .await?;

        // A search begins at its cursor, which may have moved past these old places.
        if let Some(earliest) = ready_times.into_iter().min() {
            self.rewind_cursors(channel, Some(earliest));
            self.requeued_channels().notify_replicas(channel);
        }
        Ok(())
    }
}
