//! Gives back leases whose attempt never began. If that fails, the channel's next claim does it first, because an
//! ordering key would otherwise wait for the whole lease.
//!
//! A claim or a handover may also commit while its answer is lost, as in a switchover. So the process chooses a *mark* for
//! each such statement, which all its tokens begin with, and the next claim gives back the leases with that mark.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use chrono::{DateTime, Utc};
use postrider_actors::{ChannelName, ClaimToken, DeliveryId, QueueError};
use sqlx::PgConnection;
use uuid::Uuid;

use crate::queue::PgQueue;
use crate::queue::connection::database_error::fault;

/// Ten random bytes. The other six of a token are its row's position.
pub(in crate::queue) type Mark = [u8; 10];

pub(in crate::queue) fn new_mark() -> Mark {
    let random = Uuid::new_v4().into_bytes();
    std::array::from_fn(|nth| random[nth])
}

/// No index finds a token, so only this many of the longest ready deliveries are searched for a mark. Other leases run out.
const SEARCHED: i64 = 20_000;

/// The leases or marks that are still to be given back. A channel claims no more while it has some, so they do not pile up.
#[derive(Debug)]
pub(in crate::queue) struct Unreturned<T>(Mutex<HashMap<ChannelName, Vec<T>>>);

impl<T> Default for Unreturned<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T> Unreturned<T> {
    fn all(&self) -> MutexGuard<'_, HashMap<ChannelName, Vec<T>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Keeps `leases` for the next claim if the result is dropped unsettled, by an error or at the call's deadline.
    pub(in crate::queue) fn owe<'a>(&'a self, channel: &'a ChannelName, leases: Vec<T>) -> Owed<'a, T> {
        Owed { unreturned: self, channel, leases }
    }
}

pub(in crate::queue) struct Owed<'a, T> {
    unreturned: &'a Unreturned<T>,
    channel: &'a ChannelName,
    leases: Vec<T>,
}

impl<T> Owed<'_, T> {
    /// The leases were given back or handed out.
    pub(in crate::queue) fn settle(mut self) {
        self.leases.clear();
    }
}

impl<T> Drop for Owed<'_, T> {
    fn drop(&mut self) {
        if !self.leases.is_empty() {
            self.unreturned.all().entry(self.channel.clone()).or_default().append(&mut self.leases);
        }
    }
}

impl PgQueue {
    /// Runs a statement that leases under a [`new_mark`]. The mark is owed unless the statement is answered.
    pub(in crate::queue) async fn marked<T>(
        &self,
        channel: &ChannelName,
        mark: Mark,
        leasing: impl Future<Output = Result<T, sqlx::Error>>,
    ) -> Result<T, sqlx::Error> {
        let owed = self.unanswered.owe(channel, vec![mark]);
        let answer = leasing.await;
        // A server that shuts down says so even if the statement has just committed.
        if answer.as_ref().err().is_none_or(|error| fault(error).refuses()) {
            owed.settle();
        }
        answer
    }

    /// Gives back the leases of statements that were not answered.
    pub(in crate::queue) async fn give_back_marked(
        &self,
        connection: &mut PgConnection,
        channel: &ChannelName,
    ) -> Result<(), sqlx::Error> {
        let Some(marks) = self.unanswered.all().remove(channel) else { return Ok(()) };
        let owed = self.unanswered.owe(channel, marks);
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
        .bind(&owed.leases)
        .bind(SEARCHED)
        .fetch_all(&mut *connection)
        .await?;
        let lease = |(id, token)| (DeliveryId::from_uuid(id), ClaimToken::from_uuid(token));
        let leases = Vec::from_iter(leases.into_iter().map(lease));
        self.give_back_over(connection, channel, &leases).await.map(|()| owed.settle())
    }

    /// Gives back `leases`, and all that the channel still owes. Makes no call if there are none.
    pub(in crate::queue) async fn give_back_once(
        &self,
        channel: &ChannelName,
        leases: &[(DeliveryId, ClaimToken)],
    ) -> Result<(), QueueError> {
        let mut all = self.unreturned.all().remove(channel).unwrap_or_default();
        all.extend(leases);
        if all.is_empty() {
            return Ok(());
        }
        self.attempts_ended(channel, all.iter().map(|(_, token)| *token));
        self.lanes.turns(channel, |turns| all.iter().for_each(|(_, token)| turns.give_back(*token)));
        let owed = self.unreturned.owe(channel, all);
        let mut held = self.connection("giving leases back").await?;
        let answer = self.give_back_over(held.get()?, channel, &owed.leases).await;
        held.end(answer).map(|()| owed.settle())
    }

    /// Makes the deliveries due at once, in their old places, and does not count the attempt. Skips deliveries that the
    /// token no longer holds, and those that another session has locked, whose leases run out instead.
    async fn give_back_over(
        &self,
        connection: &mut PgConnection,
        channel: &ChannelName,
        leases: &[(DeliveryId, ClaimToken)],
    ) -> Result<(), sqlx::Error> {
        let (ids, tokens): (Vec<Uuid>, Vec<Uuid>) =
            leases.iter().map(|(delivery, token)| (delivery.as_uuid(), token.as_uuid())).unzip();
        let places: Vec<DateTime<Utc>> = sqlx::query_scalar(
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
        if let Some(first) = places.into_iter().min() {
            self.returned().look_back(channel, Some(first));
            self.returned().tell_others(channel);
        }
        Ok(())
    }
}
