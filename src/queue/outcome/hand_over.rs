//! Writes the outcomes of ordered deliveries and lets their keys go on, in one statement.
//!
//! The next delivery of a key goes one of four ways:
//!
//! - It is **handed over**: claimed here, for the slot of the delivery before it. This needs a claimer that asks for it,
//!   and an owner that is not paced and has no other delivery that waits for a slot.
//! - It is handed over in a **run**, if many more wait behind it. Then `claimable` stays false, so the claim changes no
//!   indexed column, which halves PostgreSQL's work. Only a guard in `delivery_releases` leads to such a lease. The guard
//!   is due no later than the lease ends, and the claim that deletes it makes the delivery claimable (migration 17).
//! - It becomes **claimable**, for the next claim.
//! - It is left to a claim, if it was committed or changed after this statement began.
//!
//! A host that has locked the key holds none of this up, because it can only add deliveries behind those that are
//! committed. The end is then [`postponed`](crate::queue::ordering::postponed): the key's row counts it later.
//!
//! The commit waits for the disk, so an outcome is durable before the next delivery of its key is sent.

use std::time::Duration;

use postrider_actors::{ChannelPolicy, ClaimToken, Ended, Lease, Successor};
use sqlx::{FromRow, PgConnection, Row};

use crate::model::limits::Limits;
use crate::queue::claim::claimed_row::{ClaimedRow, claimed_columns, new_token};
use crate::queue::ordering::unblock::Released;
use crate::queue::outcome::effect::Effect;
use crate::queue::outcome::transition::{WrittenRow, with_outcomes, write_outcomes};
use crate::queue::rows::interval;
use crate::queue::sql::{ages_from, is_paced, key_times};

/// A key needs more unfinished deliveries than this for a run. With fewer, the guard costs more than it saves.
const SHORTEST_RUN: i64 = 8;

/// Keys and next deliveries are updated by their physical position. A row that has changed since the statement's
/// snapshot has moved, so the update misses it and the key is postponed. This matters most for a key that seems to have
/// no next delivery: a host may just have committed one.
const STATEMENT: &str = concat!(
    "with written as (",
    write_outcomes!(),
    ", d.ordinal, d.owner, d.due_at),
     ended as materialized (
         select w.token, w.ordering_key, w.retried, k.key_row, k.held_until, n.ctid as next_row,
                case when w.retried then statement_timestamp() else k.ages_from end as ages_from,
                -- The session that has locked the key may be deleting its guard.
                not $14 and k.unfinished > $15 and k.key_row is not null as in_run,
                -- Only a claim waits for a standby.
                (select $13::interval is not null and current_setting('synchronous_standby_names') = ''
                    and not exists (select from postrider.channels c where c.name = $12 and c.held_since is not null))
                and greatest(n.due_at, k.held_until) <= statement_timestamp()
                -- The owner's limit holds if one of its attempts replaces another that still counts.
                and (not $14 or (n.owner = w.owner and w.due_at > statement_timestamp()))
                and n.owner not in (select unnest($16::text[]))
                and not ",
    is_paced!("$12", "n.owner"),
    " as claims
           from written w
           left join lateral (
                select t.held_until, t.ages_from, k.unfinished,
                       (select case when free.ctid = k.ctid then k.ctid end
                          from postrider.delivery_orderings free
                         where free.ctid = k.ctid
                           for update skip locked) as key_row
                  from postrider.delivery_orderings k
                 cross join lateral ",
    key_times!(),
    " t
                 where k.channel = $12 and k.ordering_key = w.ordering_key
                offset 0) k on true
           left join lateral (
                select n.ctid, n.owner, n.due_at
                  from postrider.deliveries n
                 where n.channel = $12 and n.ordering_key = w.ordering_key
                   and n.ordinal > w.ordinal and n.status in ('pending', 'failed')
                 order by n.ordinal
                 limit 1) n on true
          where w.ordering_key is not null and w.status in ('succeeded', 'cancelled')
            -- Evaluated first. Otherwise a key could be locked while a later outcome still waits for its row.
            and (select count(*) from written) > 0),
     next as (
         update postrider.deliveries d
            set claimable = not (e.claims and e.in_run),
                claim_token = case when e.claims then ",
    new_token!(),
    " end,
                attempt = d.attempt + e.claims::integer,
                lapsed_leases = 0,
                parked = e.claims and $14, -- counted as under way
                status_since = greatest(e.ages_from, ",
    ages_from!("$12"),
    "),
                due_at = case when e.claims then statement_timestamp() + $13 else greatest(d.due_at, e.held_until) end,
                ready_at = case when e.claims and e.in_run then d.ready_at
                                else greatest(d.due_at, e.held_until, statement_timestamp()) end
           from ended e
          where d.ctid = e.next_row
            and (d.status = 'pending' and not d.claimable and not d.parked and d.claim_token is null) is true
      returning ",
    claimed_columns!(),
    ", e.token as after, d.claimable),
     counted as (
         update postrider.delivery_orderings k
            set unfinished = k.unfinished - 1, released_at = statement_timestamp(), ages_from = e.ages_from
           from ended e
          where k.ctid = e.key_row and (e.next_row is null or e.token in (select next.after from next))
      returning e.token),
     later as (
         insert into postrider.delivery_releases (channel, ordering_key, restarts_ages, due_at)
         select $12, e.ordering_key, e.retried, '-infinity'::timestamptz
           from ended e
          where e.token not in (select counted.token from counted)
          union all
         select $12, next.ordering_key, false, statement_timestamp() + $13 from next where not next.claimable
             on conflict (channel, ordering_key) where due_at > '-infinity' do nothing
      returning due_at)
     -- A full join is never made by a nested loop, which would take quadratic time.
     select w.token, w.status, w.ordering_key, w.retried, next.after is not null as unblocked,
            (select count(*) from later where later.due_at = '-infinity') as postponed, next.*
       from written w
       full join next on next.after = w.token"
);
/// The position of `next.*` among the statement's columns.
const NEXT: usize = 6;

/// The result of [`write_and_go_on`].
#[derive(Default)]
pub(super) struct WentOn {
    pub(super) rows: Vec<WrittenRow>,
    pub(super) released: Released,
    pub(super) successors: Vec<Successor>,
}

/// Writes `outcomes` and unblocks their keys. With a `lease`, it hands over if it may, but not to owners that are
/// `yielding`. Fails if a delivery stays locked for longer than the session's `lock_timeout` allows.
pub(super) async fn write_and_go_on(
    connection: &mut PgConnection,
    channel: &ChannelPolicy,
    outcomes: &[&Ended<Effect>],
    replica: &str,
    limits: Limits,
    lease: Option<Duration>,
    yielding: Vec<&str>,
) -> Result<WentOn, sqlx::Error> {
    // Only claims count rates.
    let lease = lease.filter(|_| limits.owner_per_second.is_none() && limits.channel_per_second.is_none());
    let rows = with_outcomes(STATEMENT, channel, outcomes, replica)
        .bind(channel.name.as_str())
        .bind(lease.map(interval))
        .bind(limits.owner_in_flight.is_some())
        .bind(SHORTEST_RUN)
        .bind(yielding)
        .fetch_all(connection)
        .await?;
    let mut went_on = WentOn::default();
    if let Some(row) = rows.first() {
        went_on.released.postponed = usize::try_from(row.try_get::<i64, _>("postponed")?).unwrap_or_default();
    }
    for row in &rows {
        let written = WrittenRow::from_row(row)?;
        if let Some(next) = ClaimedRow::read(row, NEXT)? {
            // It became ready just now, whatever its row says.
            let lease = Lease { waited: Duration::ZERO, ..next.lease(&channel.name) };
            went_on.successors.push(Successor { after: ClaimToken::from_uuid(written.token), lease });
        } else if row.try_get("unblocked")? {
            went_on.released.claimable += 1;
        }
        went_on.rows.push(written);
    }
    Ok(went_on)
}
