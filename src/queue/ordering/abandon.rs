//! Abandons ordering keys whose failed delivery was neither retried nor cancelled in time. Cleanup calls it.

use std::collections::HashSet;
use std::time::Duration;

use chrono::{DateTime, Utc};
use postrider_actors::Reason;
use sqlx::{Connection, PgConnection};
use uuid::Uuid;

use crate::queue::ordering::cancel::{cancel_without_unblocking, select_ids};
use crate::queue::rows::interval;
use crate::queue::sql::count_postponed_ends;

const MAX_KEYS_PER_BATCH: i64 = 1000;
/// The most deliveries that one transaction cancels, unless a single key has more. Logins wait for its keys meanwhile.
const MAX_DELIVERIES_PER_BATCH: i64 = 2000;
/// Leaves time for a key with very many deliveries, within the deadline of a cleanup pass.
const SET_STATEMENT_TIMEOUT_SQL: &str = "set local statement_timeout = '50s'";

#[derive(Debug, Default)]
pub(in crate::queue) struct AbandonSummary {
    pub(in crate::queue) keys: u64,
    pub(in crate::queue) cancelled: u64,
    pub(in crate::queue) has_more: bool,
    /// When the oldest failure that it has found began.
    pub(in crate::queue) oldest_failure_at: Option<DateTime<Utc>>,
    /// The events of the deleted failures.
    pub(in crate::queue) events: Vec<Uuid>,
}

/// A failed delivery that blocks its ordering key.
#[derive(sqlx::FromRow)]
struct KeyFailure {
    id: Uuid,
    ordering_key: String,
    status_since: DateTime<Utc>,
}

/// Abandons keys in one transaction. For each key it locks the failure and then the key's row, cancels all deliveries
/// that wait behind the failure, and deletes the failure. It skips a key if an operator is retrying or cancelling the
/// failure, if a host is recording to the key, or if a host has locked one of its deliveries. An operator who comes
/// later waits, and finds the failure gone. Failures before `from` are not searched.
pub(in crate::queue) async fn abandon_failed_keys(
    connection: &mut PgConnection,
    channel: &str,
    age: Duration,
    from: Option<DateTime<Utc>>,
) -> Result<AbandonSummary, sqlx::Error> {
    let mut transaction = connection.begin().await?;
    let failures = lock_old_failures(&mut transaction, channel, age, from).await?;
    if failures.is_empty() {
        transaction.rollback().await?;
        return Ok(AbandonSummary::default());
    }

    sqlx::query(SET_STATEMENT_TIMEOUT_SQL).execute(&mut *transaction).await?;
    let locked_keys = lock_free_keys(&mut transaction, channel, &failures).await?;

    // This is a statement of its own, so that it sees everything that was inserted before the keys were locked.
    let behind = select_ids(
        "select d.id from postrider.deliveries d where d.channel = $1 and d.ordering_key = any ($2) and d.status = 'pending'",
    );
    let behind = behind.bind(channel).bind(&locked_keys).fetch_all(&mut *transaction).await?;
    // All pending deliveries of these keys are cancelled, so none is left to unblock.
    let cancelled = cancel_without_unblocking(&mut transaction, &behind, Some(Reason::Abandoned)).await?.len() as u64;

    let failure_ids: Vec<Uuid> = failures
        .iter()
        .filter(|failure| locked_keys.contains(&failure.ordering_key))
        .map(|failure| failure.id)
        .collect();
    let deleting = sqlx::query_scalar("delete from postrider.deliveries where id = any ($1) returning event_id");
    let events = deleting.bind(&failure_ids).fetch_all(&mut *transaction).await?;
    reset_unfinished_counts(&mut transaction, channel, &locked_keys).await?;
    transaction.commit().await?;

    // The next pass finds out whether more is left in this channel or in another.
    let has_more = !locked_keys.is_empty();
    Ok(AbandonSummary {
        keys: locked_keys.len() as u64,
        cancelled,
        has_more,
        oldest_failure_at: failures.first().map(|failure| failure.status_since),
        events,
    })
}

/// Resets the count of each emptied key. It need not be 0: a delivery that ended while a host had locked the key is
/// subtracted only later, so it must still count.
async fn reset_unfinished_counts(
    connection: &mut PgConnection,
    channel: &str,
    keys: &[String],
) -> Result<(), sqlx::Error> {
    let reset = sqlx::query(concat!(
        "update postrider.delivery_orderings o
            set unfinished = ",
        count_postponed_ends!(),
        "
          where o.channel = $1 and o.ordering_key = any ($2)"
    ));
    reset.bind(channel).bind(keys).execute(connection).await?;
    Ok(())
}

/// Locks the failures that are older than `age`, the oldest first.
async fn lock_old_failures(
    transaction: &mut PgConnection,
    channel: &str,
    age: Duration,
    from: Option<DateTime<Utc>>,
) -> Result<Vec<KeyFailure>, sqlx::Error> {
    sqlx::query_as(
        "select d.id, d.ordering_key, d.status_since
           from postrider.deliveries d
          where d.channel = $1 and d.status = 'failed' and d.status_since < pg_catalog.statement_timestamp() - $2
            and d.status_since >= coalesce($4, '-infinity'::timestamptz) and d.ordering_key is not null
          order by d.status_since
          limit $3
            for update skip locked",
    )
    .bind(channel)
    .bind(interval(age))
    .bind(MAX_KEYS_PER_BATCH)
    .bind(from)
    .fetch_all(transaction)
    .await
}

/// Locks the keys of `failures`. Returns those that fit into one batch and that no other session uses.
async fn lock_free_keys(
    transaction: &mut PgConnection,
    channel: &str,
    failures: &[KeyFailure],
) -> Result<Vec<String>, sqlx::Error> {
    let keys: Vec<&str> = failures.iter().map(|failure| failure.ordering_key.as_str()).collect();
    let free: Vec<(String, i64)> = sqlx::query_as(
        "select o.ordering_key, o.unfinished
           from postrider.delivery_orderings o
          where o.channel = $1 and o.ordering_key = any ($2)
            for update skip locked",
    )
    .bind(channel)
    .bind(&keys)
    .fetch_all(&mut *transaction)
    .await?;

    let mut locked = take_keys_within_row_limit(free, MAX_DELIVERIES_PER_BATCH);
    let contended = find_contended_keys(transaction, channel, &locked).await?;
    locked.retain(|key| !contended.contains(key));
    Ok(locked)
}

/// Locks the waiting deliveries of `keys`. Returns the keys with a delivery that another session has locked. A later
/// pass abandons them.
async fn find_contended_keys(
    connection: &mut PgConnection,
    channel: &str,
    keys: &[String],
) -> Result<HashSet<String>, sqlx::Error> {
    let contended: Vec<String> = sqlx::query_scalar(
        "with waiting as materialized (
             select d.id, d.ordering_key
               from postrider.deliveries d
              where d.channel = $1 and d.ordering_key = any ($2) and d.status = 'pending'),
         free as materialized (
             select d.id
               from postrider.deliveries d
              where d.id = any (array(select waiting.id from waiting))
              order by d.id
                for no key update skip locked)
         select distinct waiting.ordering_key from waiting where waiting.id not in (select free.id from free)",
    )
    .bind(channel)
    .bind(keys)
    .fetch_all(connection)
    .await?;
    Ok(contended.into_iter().collect())
}

/// Takes the first keys that have at most `rows` unfinished deliveries together, and at least one key.
pub(in crate::queue) fn take_keys_within_row_limit(keys: Vec<(String, i64)>, rows: i64) -> Vec<String> {
    let mut sum = 0;
    keys.into_iter()
        .take_while(|(_, unfinished)| {
            let first = sum == 0;
            sum += unfinished;
            first || sum <= rows
        })
        .map(|(key, _)| key)
        .collect()
}
