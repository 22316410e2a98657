//! In a channel that sends the current state, a new delivery must not wait for the backoff or deferral of its key's
//! head. So the head becomes due, and its attempt carries the new change too.
//!
//! The host does not update the head, because that could wait or fail, and would miss an attempt in flight.
//! `postrider.draw_ordinals` only inserts a *wake*, a row in `delivery_wakes`. Claims delete it once the head is due,
//! so each of the host's transactions causes at most one more attempt.

use std::time::Duration;

use sqlx::PgConnection;

use crate::model::policy::WAKING_CHANNELS;
use crate::queue::rows::interval;
use crate::queue::sql::{key_times, last_attempt};

/// The most wakes that one call reads.
const BATCH_SIZE: i64 = 1000;
/// How long a wake is put off if its head is in flight or locked.
const BUSY_HEAD_DELAY: Duration = Duration::from_millis(500);

/// Makes the heads of a channel's woken keys due. It waits for no lock. Returns whether more wakes may be due.
pub(in crate::queue) async fn wake_heads(connection: &mut PgConnection, channel: &str) -> Result<bool, sqlx::Error> {
    if !WAKING_CHANNELS.contains(&channel) {
        return Ok(false);
    }

    let statement = sqlx::query_scalar(concat! {
        "with taken as (
             delete from postrider.delivery_wakes
              where ctid = any (array(
                    select w.ctid
                      from postrider.delivery_wakes w
                     where w.channel = $1 and w.due_at <= statement_timestamp()
                     order by w.due_at
                     limit $2
                       for update skip locked))
          returning ordering_key, ordinal),
         -- A head that is due or new needs nothing, because its next attempt begins after the host's commit.
         heads as materialized (
             select head.id, w.ordering_key, w.ordinal
               from (select taken.ordering_key, max(taken.ordinal) as ordinal from taken group by taken.ordering_key) w
              cross join lateral (
                    select d.id, d.ordinal, d.status, d.due_at, d.claim_token
                      from postrider.deliveries d
                     where d.channel = $1 and d.ordering_key = w.ordering_key and d.status in ('pending', 'failed')
                     order by d.ordinal
                     limit 1) head
              where head.ordinal < w.ordinal and head.status = 'pending'
                and (head.claim_token is not null or head.due_at > statement_timestamp())),
         idle as materialized (
             select d.id,
                    -- A deferral after a response has no backoff, so all of its wait is a Retry-After.
                    case when d.last_error ~ '^[0-9]' and ", last_attempt!(outcome), " = 'deferred' then d.due_at
                         else greatest(statement_timestamp(), o.held_until, d.earliest_retry_at) end as at
               from postrider.deliveries d
               left join postrider.delivery_orderings k on k.channel = d.channel and k.ordering_key = d.ordering_key
              cross join lateral ", key_times!(), " o
              -- Planner hint: `is true` hides a condition from the indexes, so that rows are looked up by id.
              where d.id = any (array(select heads.id from heads))
                and (d.status = 'pending' and d.claim_token is null) is true
                for no key update of d skip locked),
         -- As after an outage, the early try does not postpone the regular one.
         woken as (
             update postrider.deliveries d
                set due_at = idle.at, ready_at = idle.at, regular_retry_at = d.due_at
               from idle
              where d.id = any (array[idle.id]) and d.due_at > idle.at),
         put_off as (
             insert into postrider.delivery_wakes (channel, ordering_key, ordinal, due_at)
             select $1, heads.ordering_key, heads.ordinal, statement_timestamp() + $3
               from heads
              where heads.id not in (select idle.id from idle))
         select count(*) >= $2 from taken"
    });
    statement.bind(channel).bind(BATCH_SIZE).bind(interval(BUSY_HEAD_DELAY)).fetch_one(connection).await
}
