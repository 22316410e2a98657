//! Finds ordering keys whose rows disagree or that are stuck.

use postrider_actors::AuditPolicy;
use sqlx::PgConnection;

use crate::queue::rows::interval;
use crate::queue::sql::count_postponed_ends;
use crate::queue::upkeep::audit::{EXAMPLES, FindingRow};

/// How many deliveries of each key are counted. A key with more is compared only up to this number.
const MAX_COUNTED_PER_KEY: i64 = 100;

/// Checks the first unfinished delivery of each key. It steps from key to key through an index.
pub(super) const CHECK_HEADS_SQL: &str = "
    select judged.channel, judged.kind, pg_catalog.count(*) as found,
           coalesce((pg_catalog.array_agg(judged.id) filter (where judged.id is not null))[1:$3], '{}') as examples
      from (with recursive step (channel, ordering_key) as (
                select c.name, (select d.ordering_key from postrider.deliveries d
                                 where d.channel = c.name and d.ordering_key is not null
                                   and d.status in ('pending', 'failed')
                                 order by d.ordering_key limit 1)
                  from pg_catalog.unnest($1::text[]) as c (name)
                union all
                select step.channel, (select d.ordering_key from postrider.deliveries d
                                       where d.channel = step.channel and d.ordering_key > step.ordering_key
                                         and d.ordering_key is not null and d.status in ('pending', 'failed')
                                       order by d.ordering_key limit 1)
                  from step where step.ordering_key is not null)
            select k.channel, head.id,
                   case when not exists (select from postrider.delivery_orderings o
                                          where o.channel = k.channel and o.ordering_key = k.ordering_key)
                        then 'key_missing'
                        when head.claimable or head.parked or head.status = 'failed' then null
                        when not exists (select from postrider.delivery_releases r
                                          where r.channel = k.channel and r.ordering_key = k.ordering_key
                                            and r.due_at = '-infinity')
                        then 'key_without_head' end as kind
              from (select step.channel, step.ordering_key from step
                     where step.ordering_key is not null limit $2) k
             cross join lateral (
                   select d.id, d.status, d.claimable, d.parked
                     from postrider.deliveries d
                    where d.channel = k.channel and d.ordering_key = k.ordering_key
                      and d.status in ('pending', 'failed')
                    order by d.ordinal
                    limit 1) head) judged
     group by judged.channel, judged.kind";

/// Checks that each key's counter and last ordinal agree with its unfinished deliveries. The counter may also include
/// postponed ends: deliveries that have ended, but that the key's row subtracts only later.
///
/// `$1` limits the keys, `$2` the deliveries counted for each key, and `$3` the examples.
pub(super) async fn check_counters(
    connection: &mut PgConnection,
    policy: &AuditPolicy,
) -> Result<Vec<FindingRow>, sqlx::Error> {
    sqlx::query_as(concat! {
        "select judged.channel, judged.kind, pg_catalog.count(*) as found,
                coalesce((pg_catalog.array_agg(judged.id) filter (where judged.id is not null))[1:$3], '{}') as examples
           from (select o.channel, first.id,
                        case when first.ordinals < first.found then 'duplicate_ordinal'
                             when last.ordinal > o.last_ordinal then 'key_miscounted'
                             when least(o.unfinished, $2) = first.found then null
                             when least(o.unfinished, $2) <> least(first.found + ", count_postponed_ends!(), ", $2)
                             then 'key_miscounted' end as kind
                   from (select o.channel, o.ordering_key, o.last_ordinal, o.unfinished
                           from postrider.delivery_orderings o order by o.channel, o.ordering_key limit $1) o
                  cross join lateral (
                        select pg_catalog.count(*) as found, pg_catalog.count(distinct d.ordinal) as ordinals,
                               (pg_catalog.array_agg(d.id order by d.ordinal))[1] as id
                          from (select d.id, d.ordinal
                                  from postrider.deliveries d
                                 where d.channel = o.channel and d.ordering_key = o.ordering_key
                                   and d.status in ('pending', 'failed')
                                 order by d.ordinal
                                 limit $2) d) first
                   left join lateral (
                        select d.ordinal
                          from postrider.deliveries d
                         where d.channel = o.channel and d.ordering_key = o.ordering_key
                           and d.status in ('pending', 'failed')
                         order by d.ordinal desc
                         limit 1) last on true) judged
          group by judged.channel, judged.kind"
    })
    .bind(i64::from(policy.rows.get()))
    .bind(MAX_COUNTED_PER_KEY)
    .bind(EXAMPLES as i32)
    .fetch_all(connection)
    .await
}

/// Finds keys that have long been waiting to be unblocked, and the delivery that waits in each.
pub(super) async fn find_stalled_unblocks(
    connection: &mut PgConnection,
    policy: &AuditPolicy,
) -> Result<Vec<FindingRow>, sqlx::Error> {
    sqlx::query_as(
        "select judged.channel, judged.kind, pg_catalog.count(*) as found,
                coalesce((pg_catalog.array_agg(judged.id) filter (where judged.id is not null))[1:$3], '{}') as examples
           from (select r.channel, head.id,
                        case when r.postponed_at < pg_catalog.now() - $1 and head.is_blocked then 'release_postponed' end as kind
                   from (select r.channel, r.ordering_key, r.postponed_at
                           from postrider.delivery_releases r
                          order by r.due_at, r.id limit $2) r
                   left join lateral (
                        select d.id, not (d.claimable or d.parked) as is_blocked
                          from postrider.deliveries d
                         where d.channel = r.channel and d.ordering_key = r.ordering_key
                           and d.status in ('pending', 'failed')
                         order by d.ordinal
                         limit 1) head on true) judged
          group by judged.channel, judged.kind",
    )
    .bind(interval(policy.older_than))
    .bind(i64::from(policy.rows.get()))
    .bind(EXAMPLES as i32)
    .fetch_all(connection)
    .await
}
