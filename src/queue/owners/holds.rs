//! Holds an owner: none of its deliveries is sent until it is released, and none is lost.

use std::num::NonZeroU32;

use chrono::{DateTime, Utc};
use postrider_actors::ChannelName;
use serde::Serialize;
use serde_json::json;
use sqlx::{Connection, PgConnection};

use crate::queue::operate::single::{Operator, note_event};

/// An owner that is held, or whose receiver asked for a pause.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, sqlx::FromRow)]
pub struct HeldOwner {
    /// The channel of the hold or pause.
    pub channel: String,
    /// The owner as its deliveries name it.
    pub owner: String,
    /// When the hold began; `None` if the owner is not held, but its receiver asked for a pause.
    pub held_since: Option<DateTime<Utc>>,
    /// The operator who holds it; `None` if it is held automatically or not held.
    pub held_by: Option<String>,
    /// When the next attempt is made, unless an operator holds the owner.
    pub next_try_at: Option<DateTime<Utc>>,
    /// Failed attempts in a row, if the channel counts them.
    pub failures: i32,
}

/// Holds all deliveries of `owner` in `channel`, present and future. No attempt begins after this is committed, and
/// attempts under way continue. MAX_AGE starts over at the release. Records an `owner_held` event with the operator's
/// name. Returns false if an operator already holds the owner.
///
/// # Errors
/// The database failed.
pub async fn hold(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owner: &str,
    by: &Operator,
) -> Result<bool, sqlx::Error> {
    begin_hold(connection, channel, owner, by, false).await
}

/// Like [`hold`], for a hold that the owner's customer may end. An operator's hold replaces it.
pub(crate) async fn hold_softly(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owner: &str,
    by: &Operator,
) -> Result<bool, sqlx::Error> {
    begin_hold(connection, channel, owner, by, true).await
}

async fn begin_hold(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owner: &str,
    by: &Operator,
    is_soft: bool,
) -> Result<bool, sqlx::Error> {
    let mut transaction = connection.begin().await?;
    let done = sqlx::query(
        "insert into postrider.delivery_holds as h (channel, owner, held_by, is_soft) values ($1, $2, $3, $4)
             on conflict (channel, owner) do update
            set held_by = excluded.held_by, is_soft = excluded.is_soft, held_since = pg_catalog.statement_timestamp()
          where h.held_by is null or (h.is_soft and not excluded.is_soft)",
    )
    .bind(channel.as_str())
    .bind(owner)
    .bind(by.name())
    .bind(is_soft)
    .execute(&mut *transaction)
    .await?;
    if done.rows_affected() == 0 {
        return Ok(false);
    }
    note(&mut transaction, "owner_held", channel, owner, by).await?;
    transaction.commit().await?;
    Ok(true)
}

/// Locks the hold of an owner, if there is one, and returns whether its customer may end it.
#[cfg(feature = "http")]
pub(crate) async fn lock_hold(
    transaction: &mut PgConnection,
    channel: &ChannelName,
    owner: &str,
) -> Result<Option<bool>, sqlx::Error> {
    // The lane comes first, as in the statements that hold and release automatically.
    let lane = "select from postrider.delivery_lanes l where l.channel = $1 and l.owner = $2 for no key update";
    sqlx::query(lane).bind(channel.as_str()).bind(owner).execute(&mut *transaction).await?;
    let hold = "select h.held_by is null or h.is_soft from postrider.delivery_holds h
                 where h.channel = $1 and h.owner = $2 for update";
    sqlx::query_scalar(hold).bind(channel.as_str()).bind(owner).fetch_optional(transaction).await
}

/// Releases an owner, whether an operator holds it or it is held automatically. Within seconds its deliveries go out
/// again, the oldest first, few at first and then faster. MAX_AGE starts over for those that waited. Records an
/// `owner_released` event with the operator's name. Returns false if the owner was not held.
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
    // An automatic hold also pauses the lane until its next probe, which can be an hour away.
    sqlx::query(
        "update postrider.delivery_lanes l set failures = 0, turn_at = least(l.turn_at, pg_catalog.statement_timestamp())
          where l.channel = $1 and l.owner = $2 and l.failures > 0
            and exists (select from postrider.delivery_holds h where h.channel = $1 and h.owner = $2)",
    )
    .bind(channel.as_str())
    .bind(owner)
    .execute(&mut *transaction)
    .await?;
    let done = sqlx::query("delete from postrider.delivery_holds where channel = $1 and owner = $2")
        .bind(channel.as_str())
        .bind(owner)
        .execute(&mut *transaction)
        .await?;
    if done.rows_affected() == 0 {
        return Ok(false);
    }
    note(&mut transaction, "owner_released", channel, owner, by).await?;
    transaction.commit().await?;
    Ok(true)
}

/// Lists up to `limit` owners that are held or were asked to wait, sorted by channel and owner.
///
/// # Errors
/// The database failed.
pub async fn held_owners(
    connection: &mut PgConnection,
    channel: Option<&ChannelName>,
    limit: u32,
) -> Result<Vec<HeldOwner>, sqlx::Error> {
    sqlx::query_as(
        "select coalesce(h.channel, l.channel) as channel, coalesce(h.owner, l.owner) as owner, h.held_since, h.held_by,
                case when h.held_by is null then l.turn_at end as next_try_at, coalesce(l.failures, 0) as failures
           from postrider.delivery_holds h
           full join postrider.delivery_lanes l on l.channel = h.channel and l.owner = h.owner
          where (h.owner is not null or (l.stands and l.turn_at > pg_catalog.statement_timestamp()))
            and ($1::text is null or coalesce(h.channel, l.channel) = $1)
          order by channel, owner
          limit $2",
    )
    .bind(channel.map(ChannelName::as_str))
    .bind(i64::from(limit))
    .fetch_all(connection)
    .await
}

/// Gives an owner a rate of its own, or takes it away. This is an operator's act, so it replaces a customer's choice.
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
    .bind(per_second.map(|most| i32::try_from(most.get()).unwrap_or(i32::MAX)))
    .execute(connection)
    .await
    .map(drop)
}

/// Deletes the hold, the pause and the rate of an owner that no longer exists, so that no list or alert names it.
pub(crate) async fn forget_owner(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owner: &str,
) -> Result<(), sqlx::Error> {
    // The lane comes first, as in the statements that hold and release automatically.
    for delete in [
        "delete from postrider.delivery_lanes where channel = $1 and owner = $2",
        "delete from postrider.delivery_holds where channel = $1 and owner = $2",
    ] {
        sqlx::query(delete).bind(channel.as_str()).bind(owner).execute(&mut *connection).await?;
    }
    set_owner_rate(connection, channel, owner, None).await
}

async fn note(
    connection: &mut PgConnection,
    kind: &str,
    channel: &ChannelName,
    owner: &str,
    by: &Operator,
) -> Result<(), sqlx::Error> {
    note_event(connection, kind, &json!({ "channel": channel.as_str(), "owner": owner, "by": by.name() })).await
}
