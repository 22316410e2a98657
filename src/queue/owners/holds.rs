//! Holds an owner: none of its deliveries is sent until it is released.
//!
//! A hold ends when its row is deleted. The trigger `postrider.end_hold` does the rest, for every way of releasing.

use std::collections::BTreeMap;
use std::num::NonZeroU32;

use chrono::{DateTime, Utc};
use postrider_actors::{ChannelName, DeliveryId};
use serde::Serialize;
use serde_json::{Value, json};
use sqlx::postgres::PgRow;
use sqlx::{Connection, FromRow, PgConnection, Row};
use uuid::Uuid;

use super::address_holds::{self, AddressOwner};
use super::customer_holds;
use crate::model::hold::{HoldKind, has_derived_owners};
use crate::queue::operate::action_log::log_actions;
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
    /// The owner is an endpoint that is held because its customer is.
    #[serde(skip)]
    #[sqlx(skip)] // a column would add bounds to the released `FromRow`
    is_of_customer: bool,
}

impl Hold {
    /// Says why the owner waits.
    pub fn words(&self) -> String {
        let asked = || "the receiver asked for a wait".to_owned();
        let words = self.hold_kind.map_or_else(asked, |kind| kind.words(self.held.held_by.as_deref()));
        if self.is_of_customer { format!("customer {words}") } else { words }
    }
}

/// Holds all deliveries of `owner` in `channel`, present and future. No attempt begins after this is committed, and
/// attempts in flight continue. Only a later [test message](crate::receivers::test) passes. MAX_AGE starts over at the
/// release. Records an `owner_held` event with the operator's name. Returns false if an operator already
/// holds the owner.
///
/// For webhooks, `owner` is an endpoint's id or a customer's exact name. A customer's hold also covers its later
/// endpoints. Use READ COMMITTED, because a higher isolation level misses an endpoint that is added during the
/// transaction.
///
/// For mail, `owner` is an address or an owner's UUID. The hold of an address covers all mail to it in this channel,
/// whichever account the mail names. [`owners_meant`](crate::channels::owners_meant) finds the UUIDs for your own id
/// of an account, and has an example.
///
/// # Errors
/// [`sqlx::Error::InvalidArgument`] if `channel` is a mail channel and `owner` is neither of these. The
/// caller's transaction can continue then. Any other error means that the database failed.
pub async fn hold(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owner: &str,
    by: &Operator,
) -> Result<bool, sqlx::Error> {
    if let Some(address) = address_holds::read_address(connection, channel, owner).await? {
        return hold_address(connection, channel, owner, address, by).await;
    }
    if has_derived_owners(channel.as_str()) && !can_own_mail(connection, channel, owner).await? {
        return Err(sqlx::Error::InvalidArgument(format!(
            "nothing was held, because a hold in {channel} takes an address or a UUID in lower case; \
             postrider::channels::owners_meant finds the owners for an account"
        )));
    }
    hold_with_kind(connection, channel, owner, HoldKind::Operator, by).await
}

/// `name` is the address as the caller wrote it. It is held too if a host has recorded mail with it as the owner.
async fn hold_address(
    connection: &mut PgConnection,
    channel: &ChannelName,
    name: &str,
    address: AddressOwner,
    by: &Operator,
) -> Result<bool, sqlx::Error> {
    let mut transaction = connection.begin().await?;
    let mut owners = vec![address.owner.clone()];
    if can_own_mail(&mut transaction, channel, name).await? {
        owners.push(name.to_owned());
    }

    let mut held = store_holds(&mut transaction, channel, &owners, HoldKind::Operator, by).await?;
    if address_holds::widen_hold(&mut transaction, channel, &address).await? && !held.contains(&address.owner) {
        held.push(address.owner);
    }

    log_hold_actions(&mut transaction, "owner_held", channel, &held, by).await?;
    transaction.commit().await?;
    Ok(!held.is_empty())
}

/// A UUID may be held before its first mail. Any other owner was chosen by a host that recorded the delivery by hand.
async fn can_own_mail(connection: &mut PgConnection, channel: &ChannelName, owner: &str) -> Result<bool, sqlx::Error> {
    if Uuid::try_parse(owner).is_ok_and(|id| id.to_string() == owner) {
        return Ok(true);
    }

    let has_mail = sqlx::query_scalar(
        "select exists (select from postrider.deliveries d where d.channel = $1 and d.owner = $2 and d.status <> 'succeeded')",
    );
    has_mail.bind(channel.as_str()).bind(owner).fetch_one(connection).await
}

/// Like [`hold`], for any kind. Each hold replaces one that is probed, and an operator's replaces an automatic
/// one. A customer's hold lies under an operator's, whichever came first, and applies again when that ends.
pub(crate) async fn hold_with_kind(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owner: &str,
    kind: HoldKind,
    by: &Operator,
) -> Result<bool, sqlx::Error> {
    let mut transaction = connection.begin().await?;
    let mut held = store_holds(&mut transaction, channel, &[owner.to_owned()], kind, by).await?;

    if kind == HoldKind::Operator {
        // The history names a customer only if it has no endpoint to name.
        let mut changed = customer_holds::apply_to_endpoints(&mut transaction, channel, &[owner]).await?;
        if let Some((_, endpoints)) = changed.pop() {
            held = endpoints;
        }
    } else if kind == HoldKind::Customer && held.is_empty() {
        held = store_under_operator_hold(&mut transaction, channel, owner, by).await?;
    }

    log_hold_actions(&mut transaction, "owner_held", channel, &held, by).await?;
    transaction.commit().await?;
    Ok(!held.is_empty())
}

/// Holds several owners of deliveries in the caller's transaction. Returns those whose hold is new.
pub(crate) async fn hold_owners(
    transaction: &mut PgConnection,
    channel: &ChannelName,
    owners: &[String],
    kind: HoldKind,
    by: &Operator,
) -> Result<Vec<String>, sqlx::Error> {
    let held = store_holds(transaction, channel, owners, kind, by).await?;
    log_hold_actions(transaction, "owner_held", channel, &held, by).await?;
    Ok(held)
}

async fn store_holds(
    transaction: &mut PgConnection,
    channel: &ChannelName,
    owners: &[String],
    kind: HoldKind,
    by: &Operator,
) -> Result<Vec<String>, sqlx::Error> {
    sqlx::query_scalar(
        "insert into postrider.delivery_holds as h (channel, owner, kind, held_by)
         select distinct $1, o.owner, $3, $4
           from pg_catalog.unnest($2::text[]) as o (owner)
          order by o.owner -- so that two replicas cannot deadlock
             on conflict (channel, owner) do update
            set kind = excluded.kind, held_by = excluded.held_by, is_probed = false,
                held_since = pg_catalog.statement_timestamp(), tests = null, customer = null,
                paused_since = case when h.kind = 'customer' then h.held_since else h.paused_since end,
                paused_by = case when h.kind = 'customer' then h.held_by else h.paused_by end
          -- An endpoint that was held only with its customer gets a hold of its own, which outlives the customer's.
          where h.is_probed or (excluded.kind = 'operator' and (h.kind <> 'operator' or h.customer is not null))
      returning h.owner",
    )
    .bind(channel.as_str())
    .bind(owners)
    .bind(kind.as_str())
    .bind(by.name())
    .fetch_all(transaction)
    .await
}

/// Notes a customer's hold of an owner that an operator holds. Returns the owner if the customer's hold is new.
async fn store_under_operator_hold(
    transaction: &mut PgConnection,
    channel: &ChannelName,
    owner: &str,
    by: &Operator,
) -> Result<Vec<String>, sqlx::Error> {
    let pause = sqlx::query_scalar(
        "update postrider.delivery_holds h set paused_since = pg_catalog.statement_timestamp(), paused_by = $3
          where h.channel = $1 and h.owner = $2 and h.kind = 'operator' and h.paused_since is null
      returning h.owner",
    );
    pause.bind(channel.as_str()).bind(owner).bind(by.name()).fetch_all(transaction).await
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
    Ok(lock_holds(transaction, channel, &[owner]).await?.pop().map(|hold| hold.kind))
}

#[derive(sqlx::FromRow)]
struct LockedHold {
    owner: String,
    kind: HoldKind,
    /// The owner is an endpoint that is held because its customer is.
    is_of_customer: bool,
}

async fn lock_holds(
    transaction: &mut PgConnection,
    channel: &ChannelName,
    owners: &[&str],
) -> Result<Vec<LockedHold>, sqlx::Error> {
    // The lanes come first, as in the statements that hold and release automatically.
    let lanes = sqlx::query(
        "select from postrider.delivery_lanes l
          where l.channel = $1 and l.owner = any ($2)
          order by l.owner
            for no key update",
    );
    lanes.bind(channel.as_str()).bind(owners).execute(&mut *transaction).await?;

    let holds = sqlx::query_as(
        "select h.owner, h.kind, h.customer is not null as is_of_customer
           from postrider.delivery_holds h
          where h.channel = $1 and h.owner = any ($2)
          order by h.owner
            for update",
    );
    holds.bind(channel.as_str()).bind(owners).fetch_all(transaction).await
}

/// Ends a hold of any kind. Within seconds the owner's deliveries go out again, the oldest first, few at first and then
/// faster. MAX_AGE starts over for those that waited, unless [`Limits::hold_after`](crate::Limits::hold_after) began
/// the hold. Records an `owner_released` event with the operator's name. Returns false if the owner was not held.
///
/// `owner` is the same as for [`hold`]. A webhook customer's name ends the customer's hold at all its endpoints, and no
/// other hold. An endpoint's id ends one hold, in this order: an operator's hold of that endpoint, the endpoint's part
/// of the customer's hold, and the customer's pause. The customer's hold ends with its last part.
///
/// # Errors
/// The database failed.
pub async fn release(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owner: &str,
    by: &Operator,
) -> Result<bool, sqlx::Error> {
    let address = address_holds::read_address(connection, channel, owner).await?;
    let owners: Vec<&str> = address.iter().map(|address| address.owner.as_str()).chain([owner]).collect();
    Ok(!release_each(connection, channel, &owners, by).await?.is_empty())
}

/// Like [`release`], for many owners in a fixed number of statements. Returns those that were held.
pub(crate) async fn release_each(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owners: &[&str],
    by: &Operator,
) -> Result<Vec<String>, sqlx::Error> {
    if owners.is_empty() {
        return Ok(Vec::new());
    }

    let mut transaction = connection.begin().await?;
    let holds = lock_holds(&mut transaction, channel, owners).await?;
    end_locked_holds(&mut transaction, channel, &holds).await?;

    // The history names a customer only if it has no endpoint to name.
    let mut released: BTreeMap<String, Vec<String>> =
        holds.into_iter().map(|hold| (hold.owner.clone(), vec![hold.owner])).collect();
    released.extend(customer_holds::apply_to_endpoints(&mut transaction, channel, owners).await?);

    let logged: Vec<String> = released.values().flatten().cloned().collect();
    log_hold_actions(&mut transaction, "owner_released", channel, &logged, by).await?;
    transaction.commit().await?;
    Ok(released.into_keys().collect())
}

async fn end_locked_holds(
    transaction: &mut PgConnection,
    channel: &ChannelName,
    holds: &[LockedHold],
) -> Result<(), sqlx::Error> {
    if holds.is_empty() {
        return Ok(());
    }

    let owners: Vec<&str> = holds.iter().map(|hold| hold.owner.as_str()).collect();
    let end = "select postrider.release_owners(of_channel => $1, owners => $2)";
    sqlx::query(end).bind(channel.as_str()).bind(owners).execute(&mut *transaction).await?;

    let of_operators = holds.iter().filter(|hold| hold.kind == HoldKind::Operator);
    let (endpoints, were_parts): (Vec<Uuid>, Vec<bool>) =
        of_operators.filter_map(|hold| Some((hold.owner.parse::<Uuid>().ok()?, hold.is_of_customer))).unzip();
    customer_holds::follow_release(transaction, channel, &endpoints, &were_parts).await
}

/// Whether `owner` is an endpoint that is held because its customer is.
#[cfg(any(feature = "embed", feature = "http"))]
pub(crate) async fn is_held_with_customer(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owner: &str,
) -> Result<bool, sqlx::Error> {
    let is_part = sqlx::query_scalar(
        "select exists (select from postrider.delivery_holds h
                         where h.channel = $1 and h.owner = $2 and h.customer is not null)",
    );
    is_part.bind(channel.as_str()).bind(owner).fetch_one(connection).await
}

/// Lists up to `limit` owners that are held or were asked to wait, sorted by channel and owner. With `owners`, it lists
/// no others. Without them, a held webhook customer is listed by its endpoints, or by its name if it has none.
///
/// # Errors
/// The database failed.
pub async fn holds(
    connection: &mut PgConnection,
    channel: Option<&ChannelName>,
    owners: Option<&[&str]>,
    limit: u32,
) -> Result<Vec<Hold>, sqlx::Error> {
    sqlx::query(concat!(
        "select coalesce(h.channel, l.channel) as channel, coalesce(h.owner, l.owner) as owner, h.kind as hold_kind, h.held_since,
                h.held_by, case when h.is_probed is not false then l.turn_at end as next_try_at,
                coalesce(l.failures, 0) as failures, h.customer is not null as is_of_customer
           from postrider.delivery_holds h
           full join postrider.delivery_lanes l on l.channel = h.channel and l.owner = h.owner
          where (h.owner is not null or ", was_asked_to_wait!(), ")
            and ($1::text is null or coalesce(h.channel, l.channel) = $1)
            and ($2::text[] is null or coalesce(h.owner, l.owner) = any ($2))
            and ($2 is not null or not exists (select from postrider.delivery_holds part
                                                where part.customer = h.owner and part.channel = h.channel))
          order by channel, owner
          limit $3"
    ))
    .bind(channel.map(ChannelName::as_str))
    .bind(owners)
    .bind(i64::from(limit))
    .try_map(|row: PgRow| Ok(Hold { is_of_customer: row.try_get("is_of_customer")?, ..Hold::from_row(&row)? }))
    .fetch_all(connection)
    .await
}

/// Gives an owner a rate of its own, or takes it away. This is an operator's action, so it replaces a customer's
/// choice.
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
    if lock_hold(&mut *connection, channel, owner).await?.is_some() {
        let delete = "delete from postrider.delivery_holds where channel = $1 and owner = $2";
        sqlx::query(delete).bind(channel.as_str()).bind(owner).execute(&mut *connection).await?;
    }

    let delete = "delete from postrider.delivery_lanes where channel = $1 and owner = $2";
    sqlx::query(delete).bind(channel.as_str()).bind(owner).execute(&mut *connection).await?;
    set_owner_rate(connection, channel, owner, None).await
}

async fn log_hold_actions(
    connection: &mut PgConnection,
    kind: &str,
    channel: &ChannelName,
    owners: &[String],
    by: &Operator,
) -> Result<(), sqlx::Error> {
    if owners.is_empty() {
        return Ok(());
    }

    let action = |owner| json!({ "channel": channel.as_str(), "owner": owner, "by": by.name() });
    let actions: Vec<Value> = owners.iter().map(action).collect();
    log_actions(connection, kind, &actions).await
}
