//! Finds deliveries that are late or out of order.

use postrider_actors::AuditPolicy;
use sqlx::PgConnection;

use crate::model::diagnosis::BULK_CHANNEL;
use crate::queue::rows::interval;
use crate::queue::sql::{count_in_flight, estimate_in_flight, is_ready};
use crate::queue::upkeep::audit::{EXAMPLES, FindingRow};

/// Finds deliveries that have long been due but not claimed. An ordered delivery has waited for a claim only since the
/// one before it ended, and not while its key waits for the end of a lease.
///
/// `$1` and `$2` are the channels and their maximum ages. `$3` is how long a delivery may be due, `$4` the row limit of
/// each channel, `$5` the number of examples, and `$6` the channel of bulk mail.
pub(super) async fn find_overdue(
    connection: &mut PgConnection,
    policy: &AuditPolicy,
    channels: &[String],
) -> Result<Vec<FindingRow>, sqlx::Error> {
    let max_ages: Vec<_> = channels
        .iter()
        .map(|name| policy.channels.iter().find(|registered| registered.name.as_str() == name))
        .map(|registered| registered.map(|channel| interval(channel.max_age)))
        .collect();

    sqlx::query_as(concat!(
        "with waiting as materialized (
             select c.name as channel, c.max_age, w.id, w.owner, w.due_at, w.status_since, w.ordering_key, w.claimed
               from unnest($1::text[], $2::interval[]) as c (name, max_age)
              cross join lateral (
                    select due.id, due.owner, due.due_at, due.status_since, due.ordering_key,
                           due.claim_token is not null as claimed
                      from (select d.id, d.owner, d.due_at, d.status_since, d.ordering_key, d.claim_token
                              from postrider.deliveries d
                             where d.channel = c.name and d.status = 'pending' and d.claimable
                               and d.ready_at < pg_catalog.now() - $3 and d.due_at < pg_catalog.now() - $3
                             order by d.ready_at
                             limit $4::bigint * 20) due -- a held backlog lies in front, and must not hide the others
                     where (c.name, due.owner) not in (select h.channel, h.owner from postrider.delivery_holds h)
                     limit $4) w),
         owners as materialized (
             select w.channel, w.owner,
                    exists (select from postrider.delivery_lanes l
                             where l.channel = w.channel and l.owner = w.owner and l.turn_at >= pg_catalog.now() - $3) as is_paced,
                    -- A silent receiver may wait long for one of the slots that all of them share.
                    ",
        estimate_in_flight!("w.channel", "w.owner", "16"),
        " > 0 or (select true from postrider.deliveries t
                               where t.channel = w.channel and t.status = 'pending' and t.last_error = 'timeout'
                                 and t.owner = w.owner
                               limit 1) as takes_turns
               from (select distinct waiting.channel, waiting.owner from waiting) w)
         select late.channel, late.kind, pg_catalog.count(*) as found,
                (pg_catalog.array_agg(late.id order by late.due_at))[1:$5] as examples
           from (select w.channel, w.id, w.due_at,
                        case when p.held_since is not null
                               or greatest(w.due_at, o.released_at, o.held_until, p.released_at) >= pg_catalog.now() - $3
                               or (w.channel, w.owner) in (select s.channel, s.owner from owners s where s.is_paced) then null
                             when w.claimed then 'lease_expired'
                             when w.max_age is null then 'channel_not_registered'
                             when (w.channel, w.owner) in (select s.channel, s.owner from owners s where s.takes_turns) then null
                             when (select a from postrider.age_start(since => w.status_since, channel => w.channel, owner => w.owner) a)
                                  + w.max_age + $3 < pg_catalog.now() then 'overdue_past_max_age'
                             -- Bulk mail waits for hours at the relay's rate, so it is overdue only if none is delivered.
                             when w.channel = $6
                              and (select pg_catalog.max(l.status_since) from postrider.deliveries l
                                    where l.channel = $6 and l.status = 'succeeded') >= pg_catalog.now() - $3 then null
                             else 'overdue' end as kind
                   from waiting w
                   left join postrider.channels p on p.name = w.channel
                   left join postrider.delivery_orderings o on o.channel = w.channel and o.ordering_key = w.ordering_key) late
          group by late.channel, late.kind",
    ))
    .bind(channels)
    .bind(max_ages)
    .bind(interval(policy.older_than))
    .bind(i64::from(policy.rows.get()))
    .bind(EXAMPLES as i32)
    .bind(BULK_CHANNEL)
    .fetch_all(connection)
    .await
}

/// Finds claimable deliveries that are not the first unfinished one of their key.
pub(super) const CLAIMABLE_OUT_OF_ORDER_SQL: &str = "
    select judged.channel, judged.kind, pg_catalog.count(*) as found,
           coalesce((pg_catalog.array_agg(judged.id) filter (where judged.id is not null))[1:$3], '{}') as examples
      from (select c.name as channel, d.id,
                   case when d.ordering_key is null then null
                        when exists (select from postrider.deliveries before
                                      where before.channel = c.name and before.ordering_key = d.ordering_key
                                        and before.status in ('pending', 'failed') and before.ordinal < d.ordinal)
                        then 'out_of_order' end as kind
              from pg_catalog.unnest($1::text[]) as c (name)
             cross join lateral (
                   select due.id, due.ordering_key, due.ordinal
                     from postrider.deliveries due
                    where due.channel = c.name and due.status = 'pending' and due.claimable
                    order by due.ready_at
                    limit $2) d) judged
     group by judged.channel, judged.kind";

/// Looks at the deliveries that succeeded last, and finds those that overtook an unfinished one of their key. A
/// forgotten key begins anew, so a delivery that was created later does not count as earlier, whatever its ordinal. A
/// move can give old deliveries such low ordinals too, so a success before a move proves nothing.
pub(super) const SUCCEEDED_OUT_OF_ORDER_SQL: &str = "
    select judged.channel, judged.kind, pg_catalog.count(*) as found,
           coalesce((pg_catalog.array_agg(judged.id) filter (where judged.id is not null))[1:$3], '{}') as examples
      from (select c.name as channel, d.id,
                   case when d.ordering_key is null then null
                        when not exists (select from postrider.deliveries before
                                          where before.channel = c.name and before.ordering_key = d.ordering_key
                                            and before.status in ('pending', 'failed') and before.ordinal < d.ordinal
                                            and before.created_at <= d.created_at)
                        then null
                        when not exists (select from postrider.events e
                                          where e.kind = 'deliveries_moved' and e.recorded_at > d.status_since)
                        then 'out_of_order' end as kind
              from pg_catalog.unnest($1::text[]) as c (name)
             cross join lateral (
                   select done.id, done.ordering_key, done.ordinal, done.created_at, done.status_since
                     from postrider.deliveries done
                    where done.channel = c.name and done.status = 'succeeded'
                    order by done.status_since desc
                    limit $2) d) judged
     group by judged.channel, judged.kind";
