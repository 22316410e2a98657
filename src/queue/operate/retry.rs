//! The one statement that retries deliveries.

use chrono::{DateTime, Utc};
use sqlx::PgConnection;
use uuid::Uuid;

use crate::model::diagnosis::URGENT_MAIL_CHANNEL;
use crate::queue::operate::redirect::refresh_destinations;
use crate::queue::operate::retry_risk::find_handed_over;
use crate::queue::operate::single::Operator;
use crate::queue::restore::lock_mail_hold;
use crate::queue::restore::mail::{is_set_aside, own_due_at, shift};

/// Makes those of `ids` pending and due that are failed, or cancelled and unordered, and returns them. Skips deliveries
/// that were erased or that another session has locked, and those whose status has changed since `selected_at`.
/// Each goes to the current destination of its receiver. One that would reach another customer is skipped too.
///
/// With `selected_at`, this is a retry of many, whose operator has not looked at each. So a delivery keeps the rest of
/// its delay if it was cancelled before its first attempt, and its own maximum age if that had not passed by then.
///
/// A retried delivery loses its dedup key, so that it suppresses no new one. `dedup_after` keeps a digest of the key,
/// so that a later plan can still find the mail's predecessors and successors.
///
/// While a restore holds the database, the urgent mail that came with the dump is set aside instead of becoming due.
pub(super) async fn retry_by_ids(
    connection: &mut PgConnection,
    ids: &[Uuid],
    selected_at: Option<DateTime<Utc>>,
    by: &Operator,
) -> Result<Vec<Uuid>, sqlx::Error> {
    let handed_over = find_handed_over(connection, ids).await?;
    let ids: Vec<Uuid> = ids.iter().copied().filter(|id| !handed_over.contains(id)).collect();

    let restored_at = lock_mail_hold(connection).await?;
    let retried: Vec<Uuid> = sqlx::query_scalar(concat! {
        "with chosen as materialized (
             select d.id,
                    greatest(pg_catalog.statement_timestamp(),
                             case when $2::timestamptz is not null and d.status = 'cancelled' and d.attempt = 0
                                       and d.history is null
                                  then ", own_due_at!(), " end) as due_at,
                    -- The mail of a template or a snapshot was recorded in this table, but it ended before the hold.
                    case when $3::timestamptz is not null and d.channel = $4
                              and (d.recorded_in is distinct from d.tableoid or d.status_since < $3 or ", is_set_aside!(), ")
                         then ", shift!(), " end as shift
               from postrider.deliveries d
              -- Planner hint: `is true` hides a condition from the indexes, so that rows are looked up by id.
              where d.id = any ($1) and ($2::timestamptz is null or d.status_since <= $2) is true
                and (d.status = 'failed' or (d.status = 'cancelled' and d.ordering_key is null)) is true and d.erased_at is null
              order by d.id
                for no key update skip locked),
              -- A cancel from before the retry must not undo it.
              overruled as (delete from postrider.postponed_cancels p using chosen c where p.delivery = c.id)
         update postrider.deliveries d
            set status = 'pending', status_since = c.due_at,
                due_at = coalesce(c.due_at + c.shift, c.due_at), ready_at = coalesce(c.due_at + c.shift, c.due_at),
                earliest_retry_at = case when c.shift is null then d.earliest_retry_at end,
                expires_at = case when d.expires_at > $2 then d.expires_at end,
                claimable = true, claim_token = null, attempts_at_retry = d.attempt,
                dedup_key = null, dedup_after = coalesce(postrider.name_digest(name => d.dedup_key), d.dedup_after),
                was_brought_forward = false, regular_retry_at = null, relay = null, provider_message_id = null
           from chosen c
          where d.id = c.id
      returning d.id"
    })
    .bind(ids)
    .bind(selected_at)
    .bind(restored_at)
    .bind(URGENT_MAIL_CHANNEL)
    .persistent(false)
    .fetch_all(&mut *connection)
    .await?;
    refresh_destinations(connection, &retried, by).await?;
    Ok(retried)
}
