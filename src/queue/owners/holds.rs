//! Holds an owner: none of its deliveries is sent until it is released.
//!
//! A hold ends when its row is deleted. The trigger `postrider.end_hold` does the rest, for every way of releasing.

use std::num::NonZeroU32;

use chrono::{DateTime, Utc};
use postrider_actors::{ChannelName, DeliveryId};
use serde::Serialize;
use serde_json::{Value, json};
use sqlx::{Connection, PgConnection};

use crate::model::hold::HoldKind;
use crate::queue::operate::action_log::{log_action, log_actions};
use crate::queue::operate::single::Operator;
use crate::queue::sql::was_asked_to_wait;

/// An owner that is held, or whose receiver asked for a wait.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, sqlx::FromRow)]
pub struct HeldOwner {
    /// The channel of the hold or pause.
    pub channel: String,
    /// The owner as its deliveries name it.
    pub owner: String,
    /// When the hold began; `None` if the owner is not held, but its receiver asked for a wait.
    pub held_since: Option<DateTime<Utc>>,
    /// The author of the hold; `None` if it is not held, or held until a probe succeeds.
    pub held_by: Option<String>,
    /// When the pause ends or the next probe is made.
    pub next_try_at: Option<DateTime<Utc>>,
    /// Failed attempts in a row, if the channel counts them.
    pub failures: i32,
}

/// A [`HeldOwner`] with the kind of its hold.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, sqlx::FromRow)]
#[non_exhaustive]
pub struct Hold {
    /// The owner, and the times and author of its hold or pause.
    #[serde(flatten)]
    #[sqlx(flatten)]
    pub held: HeldOwner,
    /// `None` if the owner is not held, but its receiver asked for a wait.
    pub hold_kind: Option<HoldKind>,
}

impl Hold {
    /// Says why the owner waits.
    pub fn words(&self) -> String {
        let asked = || "the receiver asked for a wait".to_owned();
        self.hold_kind.map_or_else(asked, |kind| kind.words(self.held.held_by.as_deref()))
    }
}

/// Holds all deliveries of `owner` in `channel`, present and future. No attempt begins after this is committed, and
/// attempts in flight continue. Only a later [test message](crate::receivers::test) passes. MAX_AGE starts over at the
/// release. Records an `owner_held` event with the operator's name. Returns false if an operator already
/// holds the owner.
///
/// **Get `owner` from [`owners_meant`](crate::channels::owners_meant),** which has an example. The stored owner of an
/// e-mail or a webhook is a UUID. With an address, your own id of an account or a customer, this call returns true and
/// holds nothing.
///
/// # Errors
/// The database failed.
pub async fn hold(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owner: &str,
    by: &Operator,
) -> Result<bool, sqlx::Error> {
    hold_with_kind(connection, channel, owner, HoldKind::Operator, by).await
}

/// Like [`hold`], for any kind. Each hold replaces one that is probed, and an operator's replaces all others.
pub(crate) async fn hold_with_kind(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owner: &str,
    kind: HoldKind,
    by: &Operator,
) -> Result<bool, sqlx::Error> {
    let mut transaction = connection.begin().await?;
    if hold_owners(&mut transaction, channel, &[owner.to_owned()], kind, by).await?.is_empty() {
        return Ok(false);
    }
    transaction.commit().await?;
    Ok(true)
}

/// Like [`hold_with_kind`], for several owners in the caller's transaction. Returns those whose hold is new.
pub(crate) async fn hold_owners(
    transaction: &mut PgConnection,
    channel: &ChannelName,
    owners: &[String],
    kind: HoldKind,
    by: &Operator,
) -> Result<Vec<String>, sqlx::Error> {
    let held: Vec<String> = sqlx::query_scalar(
        "insert into postrider.delivery_holds as h (channel, owner, kind, held_by)
         select distinct $1, o.owner, $3, $4
           from pg_catalog.unnest($2::text[]) as o (owner)
          order by o.owner -- so that two replicas cannot deadlock
             on conflict (channel, owner) do update
            set kind = excluded.kind, held_by = excluded.held_by, is_probed = false,
                held_since = pg_catalog.statement_timestamp(), tests = null
          where h.is_probed or (excluded.kind = 'operator' and h.kind <> 'operator')
      returning h.owner",
    )
    .bind(channel.as_str())
    .bind(owners)
    .bind(kind.as_str())
    .bind(by.name())
    .fetch_all(&mut *transaction)
    .await?;
    if !held.is_empty() {
        let actions: Vec<Value> = held.iter().map(|owner| action_payload(channel, owner, by)).collect();
        log_actions(transaction, "owner_held", &actions).await?;
    }
    Ok(held)
}

/// Lets a test message have one attempt although its owner is held. Does nothing if the owner is not held.
pub(crate) async fn exempt_test_from_hold(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owner: &str,
    test: DeliveryId,
) -> Result<(), sqlx::Error> {
    sqlx::query(
        "update postrider.delivery_holds h
            set tests = array(select d.id from postrider.deliveries d
                               -- Planner hint: `is true` hides a condition from the indexes, so that rows are looked up by id.
                               where d.id = any (h.tests) and (d.status = 'pending') is true) || $3
          where h.channel = $1 and h.owner = $2",
    )
    .bind(channel.as_str())
    .bind(owner)
    .bind(test.as_uuid())
    .execute(connection)
    .await
    .map(drop)
}

/// Locks the hold of an owner, if there is one, and returns its kind.
pub(crate) async fn lock_hold(
    transaction: &mut PgConnection,
    channel: &ChannelName,
    owner: &str,
) -> Result<Option<HoldKind>, sqlx::Error> {
    // The lane comes first, as in the statements that hold and release automatically.
    let lane = "select from postrider.delivery_lanes l where l.channel = $1 and l.owner = $2 for no key update";
    sqlx::query(lane).bind(channel.as_str()).bind(owner).execute(&mut *transaction).await?;
    let hold = "select h.kind from postrider.delivery_holds h where h.channel = $1 and h.owner = $2 for update";
    sqlx::query_scalar(hold).bind(channel.as_str()).bind(owner).fetch_optional(transaction).await
}

async fn end_hold(transaction: &mut PgConnection, channel: &ChannelName, owner: &str) -> Result<bool, sqlx::Error> {
    let is_held = lock_hold(&mut *transaction, channel, owner).await?.is_some();
    if is_held {
        let delete = "delete from postrider.delivery_holds where channel = $1 and owner = $2";
        sqlx::query(delete).bind(channel.as_str()).bind(owner).execute(transaction).await?;
    }
    Ok(is_held)
}

/// Ends a hold of any kind. Within seconds the owner's deliveries go out again, the oldest first, few at first and then
/// faster. MAX_AGE starts over for those that waited, unless [`Limits::hold_after`](crate::Limits::hold_after) began the
/// hold. Records an `owner_released` event with the operator's name. Returns false if the owner was not held.
///
/// Get `owner` from [`owners_meant`](crate::channels::owners_meant), as for [`hold`].
///
/// # Errors
/// The database failed.
pub async fn release(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owner: &str,
    by: &Operator,
) -> Result<bool, sqlx::Error> {
    let mut transaction = connection.begin().await?;
    let was_held = end_hold(&mut transaction, channel, owner).await?;
    if was_held {
        log_hold_action(&mut transaction, "owner_released", channel, owner, by).await?;
    }
    transaction.commit().await?;
    Ok(was_held)
}

/// Lists up to `limit` owners that are held or were asked to wait, sorted by channel and owner. With `owners`, it lists
/// no others.
///
/// # Errors
/// The database failed.
pub async fn holds(
    connection: &mut PgConnection,
    channel: Option<&ChannelName>,
    owners: Option<&[&str]>,
    limit: u32,
) -> Result<Vec<Hold>, sqlx::Error> {
    sqlx::query_as(concat!(
        "select coalesce(h.channel, l.channel) as channel, coalesce(h.owner, l.owner) as owner, h.kind as hold_kind, h.held_since,
                h.held_by, case when h.is_probed is not false then l.turn_at end as next_try_at, coalesce(l.failures, 0) as failures
           from postrider.delivery_holds h
           full join postrider.delivery_lanes l on l.channel = h.channel and l.owner = h.owner
          where (h.owner is not null or ", was_asked_to_wait!(), ")
            and ($1::text is null or coalesce(h.channel, l.channel) = $1)
            and ($2::text[] is null or coalesce(h.owner, l.owner) = any ($2))
          order by channel, owner
          limit $3"
    ))
    .bind(channel.map(ChannelName::as_str))
    .bind(owners)
    .bind(i64::from(limit))
    .fetch_all(connection)
    .await
}

/// Gives an owner a rate of its own, or takes it away. This is an operator's action, so it replaces a customer's choice.
pub(crate) async fn set_owner_rate(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owner: &str,
    per_second: Option<NonZeroU32>,
) -> Result<(), sqlx::Error> {
    sqlx::query(
        "with removed as (delete from postrider.owner_rates where channel = $1 and owner = $2 and $3 is null)
         insert into postrider.owner_rates (channel, owner, per_second)
         select $1, $2, $3 where $3 is not null
             on conflict (channel, owner) do update set per_second = excluded.per_second, ceiling = null, only_lowers = false",
    )
    .bind(channel.as_str())
    .bind(owner)
    .bind(per_second.map(|rate| i32::try_from(rate.get()).unwrap_or(i32::MAX)))
    .execute(connection)
    .await
    .map(drop)
}

/// Deletes the hold, the pause and the rate of an owner that no longer exists, so that no list or alert names it.
pub(crate) async fn delete_owner_state(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owner: &str,
) -> Result<(), sqlx::Error> {
    end_hold(&mut *connection, channel, owner).await?;
    let delete = "delete from postrider.delivery_lanes where channel = $1 and owner = $2";
    sqlx::query(delete).bind(channel.as_str()).bind(owner).execute(&mut *connection).await?;
    set_owner_rate(connection, channel, owner, None).await
}

async fn log_hold_action(
    connection: &mut PgConnection,
    kind: &str,
    channel: &ChannelName,
    owner: &str,
    by: &Operator,
) -> Result<(), sqlx::Error> {
    log_action(connection, kind, &action_payload(channel, owner, by)).await
}

fn action_payload(channel: &ChannelName, owner: &str, by: &Operator) -> Value {
    json!({ "channel": channel.as_str(), "owner": owner, "by": by.name() })
}
