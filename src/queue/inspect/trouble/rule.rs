//! The one rule that says which trouble a pending delivery is in. The statements that count deliveries and the statement that reads
//! a single delivery all contain this rule. So each delivery is counted once, under the same reason that is shown for that delivery
//! alone.

use sqlx::postgres::{PgArguments, PgRow};
use sqlx::query::QueryAs;
use sqlx::{FromRow, PgConnection, Postgres};

use crate::model::diagnosis::{BUILT_IN, ORDINARY_DEFERRALS};
use crate::queue::inspect::channels::channels_with_rows;
use crate::queue::replicas::{Replicas, replicas};

/// A field of the last attempt in the history of a delivery `d`.
macro_rules! last_attempt {
    ($field:literal) => {
        concat!("pg_catalog.split_part(d.history[pg_catalog.cardinality(d.history)], ' ', ", $field, ")")
    };
}
pub(super) use last_attempt;

/// Whether a delivery `d` waits behind no other of its ordering key.
macro_rules! is_head {
    () => {
        "(d.claimable or d.parked or d.claim_token is not null)"
    };
}
pub(super) use is_head;

/// A delivery that has been due since before this time is late. By then, a replica that died has left the list.
macro_rules! late_since {
    () => {
        "(pg_catalog.statement_timestamp() - interval '20 s')"
    };
}
pub(super) use late_since;

/// Whether the owner or the channel of a delivery `d` is held.
macro_rules! is_held {
    () => {
        "(exists (select from postrider.channels c where c.name = d.channel and c.held_since is not null)
          or (select true from postrider.delivery_holds h where h.channel = d.channel and h.owner = d.owner) is true)"
    };
}
pub(super) use is_held;

/// The trouble of a pending delivery `d`: `held`, `error`, `late`, or null. A late one that is not the head of its key is
/// blocked instead if the head has an error or has failed. It needs the parameters of [`Scene::query`].
///
/// A host's channel defers for reasons of its own, so its deferrals are no trouble. A mail that is put off for lack of a free
/// connection is never due for long, so its age counts.
macro_rules! trouble {
    () => {
        concat! {
            "case when ", is_held!(), " then 'held'
                  when d.due_at < ", late_since!(), " and (not ", is_head!(), " or d.channel = any ($1)) then 'late'
                  when d.last_error is null or not ", is_head!(), " then case when d.due_at < ", late_since!(), " then 'late' end
                  when d.attempt - (d.claim_token is not null)::integer > d.attempts_at_retry and d.last_error <> 'unfetched'
                    or d.last_error = 'receiver_paused' then 'error'
                  when d.channel = any ($2) and ", last_attempt!("4"), " = 'deferred' and ", last_attempt!("6"), " = d.last_error
                   and (d.last_error <> all ($3) or ", cause!(), " is not null) then 'error'
                  when d.due_at < ", late_since!(), " then 'late'
                  when d.channel = any ($2) and d.last_error = 'timeout' and d.claim_token is null
                   and d.status_since < ", late_since!(), " then 'late' end"
        }
    };
}
pub(super) use trouble;

/// A subquery for the first unfinished delivery `d` of the ordering key of `w`.
macro_rules! head_of_key {
    () => {
        "(select d.channel, d.owner, d.status, d.status_since, d.due_at, d.claimable, d.parked, d.claim_token, d.attempt,
                 d.attempts_at_retry, d.last_error, d.history
            from postrider.deliveries d
           where d.channel = w.channel and d.ordering_key = w.ordering_key and d.status in ('pending', 'failed')
           order by d.ordinal
           limit 1)"
    };
}
pub(super) use head_of_key;

/// How the lane of its owner slows down a due delivery `d`: `asked_to_wait`, `failing`, `rate`, or null.
macro_rules! pacing {
    () => {
        concat! {
            "coalesce((select case when ", was_asked_to_wait!(), " then 'asked_to_wait'
                                   when postrider.lane_state(l) = 'paused' then 'failing' end
                         from postrider.delivery_lanes l where l.channel = d.channel and l.owner = d.owner),
                      (select 'rate' from postrider.owner_rates r where r.channel = d.channel and r.owner = d.owner))"
        }
    };
}
pub(super) use pacing;

/// The channels and their replicas, on which the rule depends.
pub(super) struct Scene {
    pub(super) channels: Vec<String>,
    pub(super) replicas: Replicas,
}

impl Scene {
    pub(super) async fn read(connection: &mut PgConnection) -> Result<Self, sqlx::Error> {
        Ok(Self { channels: channels_with_rows(&mut *connection).await?, replicas: replicas(connection).await? })
    }

    /// Binds the first three parameters: the channels without a sender, the built-in channels, and their ordinary deferrals.
    pub(super) fn query<T: for<'r> FromRow<'r, PgRow>>(
        &self,
        sql: &'static str,
    ) -> QueryAs<'static, Postgres, T, PgArguments> {
        let unserved = self.channels.iter().filter(|channel| self.replicas.why_unserved(channel).is_some());
        let query = sqlx::query_as(sql).bind(unserved.cloned().collect::<Vec<_>>());
        query.bind(BUILT_IN).bind(ORDINARY_DEFERRALS).persistent(false)
    }
}
