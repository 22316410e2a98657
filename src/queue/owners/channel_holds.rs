//! Holds a whole channel: nothing of it is sent until it is released.

use chrono::{DateTime, Utc};
use postrider_actors::{ChannelName, ChannelPolicy};
use serde_json::json;
use sqlx::postgres::PgArguments;
use sqlx::query::Query;
use sqlx::{Connection, PgConnection, Postgres};

use crate::model::diagnosis::{RESTORE_HOLD_AUTHOR, URGENT_MAIL_CHANNEL};
use crate::queue::operate::action_log::log_action;
use crate::queue::operate::single::Operator;
use crate::queue::rows::interval;

/// A channel that is held as a whole.
#[derive(Debug, Clone, PartialEq, Eq, sqlx::FromRow)]
#[non_exhaustive]
pub struct HeldChannel {
    /// The channel's name.
    pub channel: String,
    /// The start of the hold.
    pub held_since: DateTime<Utc>,
    /// The author of the hold.
    pub held_by: String,
    /// A restore of the database has caused the hold.
    pub is_restored: bool,
}

/// Lists the held channels by name.
///
/// # Errors
/// The database failed.
pub async fn held_channels(connection: &mut PgConnection) -> Result<Vec<HeldChannel>, sqlx::Error> {
    sqlx::query_as(
        "select c.name as channel, c.held_since, coalesce(c.held_by, 'an operator') as held_by,
                (c.held_since = c.restored_at) is true as is_restored
           from postrider.channels c
          where c.held_since is not null
          order by c.name",
    )
    .fetch_all(connection)
    .await
}

/// Holds all of `channels` or none, also those that no process has served yet. Returns those that were not held before.
pub(crate) async fn hold_channels(
    connection: &mut PgConnection,
    mut channels: Vec<ChannelPolicy>,
    by: &Operator,
) -> Result<Vec<ChannelName>, sqlx::Error> {
    // A replica that starts locks the rows in this order too.
    channels.sort_by(|policy, other| policy.name.cmp(&other.name));
    let mut transaction = connection.begin().await?;
    let mut held = Vec::new();
    for ChannelPolicy { name, max_age, .. } in channels {
        // `dev` takes any later time of declaration for the start of a real service.
        let add =
            "insert into postrider.channels (name, max_age, errors, declared_at) values ($1, $2, '{}', '-infinity')
                       on conflict (name) do nothing";
        sqlx::query(add).bind(name.as_str()).bind(interval(max_age)).execute(&mut *transaction).await?;
        if hold_channel(&mut transaction, &name, by).await? {
            held.push(name);
        }
    }
    transaction.commit().await?;
    Ok(held)
}

/// Holds all deliveries of `channel`, in all replicas. No attempt begins after this is committed, and attempts in
/// flight continue. MAX_AGE starts over at the release. Records a `channel_held` event with the operator's name.
/// Returns false if an operator already holds the channel, or if no process has served it yet. The hold outlasts
/// [`release_restored`](crate::queue::release_restored).
///
/// # Errors
/// The database failed.
pub async fn hold_channel(
    connection: &mut PgConnection,
    channel: &ChannelName,
    by: &Operator,
) -> Result<bool, sqlx::Error> {
    let hold = sqlx::query(
        "update postrider.channels set held_since = pg_catalog.statement_timestamp(), held_by = $2
          where name = $1 and (held_since is null or held_since = restored_at)",
    );
    let hold = hold.bind(channel.as_str()).bind(by.name());
    update_hold_and_log(connection, hold, "channel_held", channel, by).await
}

/// Releases a channel. The maximum age of all deliveries that waited starts over. Records a `channel_released` event
/// with the operator's name. Returns false if no operator held the channel. In a restored database, the channel then
/// still waits for [`release_restored`](crate::queue::release_restored).
///
/// # Errors
/// The database failed.
pub async fn release_channel(
    connection: &mut PgConnection,
    channel: &ChannelName,
    by: &Operator,
) -> Result<bool, sqlx::Error> {
    let release = sqlx::query(
        "update postrider.channels
            set held_since = case when name <> $2 then restored_at end,
                held_by = case when name <> $2 and restored_at is not null then $3 end,
                released_at = pg_catalog.statement_timestamp()
          where name = $1 and held_since is not null and held_since is distinct from restored_at",
    );
    let release = release.bind(channel.as_str()).bind(URGENT_MAIL_CHANNEL).bind(RESTORE_HOLD_AUTHOR);
    update_hold_and_log(connection, release, "channel_released", channel, by).await
}

async fn update_hold_and_log(
    connection: &mut PgConnection,
    change: Query<'_, Postgres, PgArguments>,
    kind: &str,
    channel: &ChannelName,
    by: &Operator,
) -> Result<bool, sqlx::Error> {
    let mut transaction = connection.begin().await?;
    let changed = change.execute(&mut *transaction).await?;
    if changed.rows_affected() == 0 {
        return Ok(false);
    }
    log_action(&mut transaction, kind, &json!({ "channel": channel.as_str(), "by": by.name() })).await?;
    transaction.commit().await?;
    Ok(true)
}

/// Whether an owner is held, by any kind of hold; without an owner, whether the whole channel is.
///
/// # Errors
/// The database failed.
pub async fn is_held(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owner: Option<&str>,
) -> Result<bool, sqlx::Error> {
    let address = super::address_holds::read_address(connection, channel, owner.unwrap_or_default()).await?;
    sqlx::query_scalar(
        "select case when $2::text is null
                     then exists (select from postrider.channels c where c.name = $1 and c.held_since is not null)
                     else exists (select from postrider.delivery_holds h where h.channel = $1 and h.owner in ($2, $3)) end",
    )
    .bind(channel.as_str())
    .bind(owner)
    .bind(address.map(|address| address.owner))
    .fetch_one(connection)
    .await
}
