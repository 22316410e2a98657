//! Counts the deliveries whose last attempt did not succeed, and judges whether they show that their channel is down.

use std::collections::HashMap;

use chrono::{DateTime, Utc};
use sqlx::PgConnection;

use super::problem::{Problem, ProblemState};
use super::rule::{Scene, is_head, is_held, last_attempt, late_since, trouble};
use super::{GROUPS, OWNERS, TEST_SUBJECT};
use crate::model::diagnosis::{Fault, Situation, Spread};
use crate::queue::inspect::bounded_count::COUNTED;
use crate::queue::sql::{cause, unfinished};

/// If more owners than this share an error, they are not told apart.
pub(super) const NAMED_OWNERS: usize = 25;

#[derive(sqlx::FromRow)]
struct Group {
    channel: String,
    has_failed: bool,
    #[sqlx(flatten)]
    fault: Fault,
    owner: Option<String>,
    owners: i64,
    is_old: bool,
    is_cut: bool,
    deliveries: i64,
    blocked: i64,
    since: DateTime<Utc>,
    latest: DateTime<Utc>,
    next_attempt: Option<DateTime<Utc>>,
}

/// The columns that are counted, from a delivery `d` with an error. The sender of a test message sees its result.
macro_rules! sample {
    () => {
        concat! {
            "select d.channel, d.status = 'failed' as has_failed, d.last_error as error, ", cause!(), " as cause, d.owner, d.due_at,
                    d.subject is distinct from $7 and (d.status = 'failed' or ", trouble!(), " = 'error') as counts,
                    d.status = 'failed' and (d.status_since < $8) is true as is_old,
                    case when d.ordering_key is not null and ", is_head!(), " and not ", is_held!(), "
                         then (select ", unfinished!(), " - 1 from postrider.delivery_orderings o
                                where o.channel = d.channel and o.ordering_key = d.ordering_key) end as blocked,
                    -- The end of the first attempt that was noted, or of the last one of a failed delivery.
                    case when d.status = 'failed' then d.status_since else coalesce(
                        pg_catalog.to_timestamp(pg_catalog.split_part(d.history[1], ' ', 2)::double precision / 1000),
                        d.status_since) end as since
               from postrider.deliveries d"
        }
    };
}

/// The columns of a `sample!` `d`.
macro_rules! sampled {
    () => {
        "d.channel, d.has_failed, d.error, d.cause, d.owner, d.due_at, d.counts, d.is_old, d.blocked, d.since"
    };
}

/// The deliveries that are counted.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Among {
    Pending,
    /// Failures before `recent` are problems of their own.
    All {
        recent: Option<DateTime<Utc>>,
    },
}

/// Lists a problem for each channel, error, cause and owner.
pub(super) async fn with_errors(
    connection: &mut PgConnection,
    scene: &Scene,
    among: Among,
) -> Result<Vec<Problem>, sqlx::Error> {
    let recent = if let Among::All { recent } = among { recent } else { None };
    let groups = scene.query(concat!(
        "with recursive groups as (
             -- Jumps from group to group through the index. After a few owners, it jumps to the next error.
             (select d.channel, d.status, d.last_error, d.owner, 1 as nth, 1 as total
                from postrider.deliveries d
               where d.last_error is not null and d.status in ('pending', 'failed')
               order by d.channel, d.status, d.last_error, d.owner
               limit 1)
              union all
             select n.channel, n.status, n.last_error, n.owner,
                    case when (n.channel, n.status, n.last_error) <> (g.channel, g.status, g.last_error) then 1 else g.nth + 1 end,
                    g.total + 1
               from groups g
              cross join lateral (
                    (select d.channel, d.status, d.last_error, d.owner
                       from postrider.deliveries d
                      where d.last_error is not null and d.status in ('pending', 'failed') and g.nth <= $4
                        and (d.channel, d.status, d.last_error, d.owner) > (g.channel, g.status, g.last_error, g.owner)
                      order by d.channel, d.status, d.last_error, d.owner
                      limit 1)
                     union all
                    (select d.channel, d.status, d.last_error, d.owner
                       from postrider.deliveries d
                      where d.last_error is not null and d.status in ('pending', 'failed') and g.nth > $4
                        and (d.channel, d.status, d.last_error) > (g.channel, g.status, g.last_error)
                      order by d.channel, d.status, d.last_error, d.owner
                      limit 1)) n
              where g.total < $5),
         wanted as (select g.channel, g.status, g.last_error, g.owner, g.nth from groups g where g.status = 'pending' or $10),
         shared as (select g.channel, g.status, g.last_error from wanted g where g.nth > $4),
         by_error as (
             select ", sampled!(), ", d.is_cut, false as is_shared from wanted g
              cross join lateral (select ", sampled!(), ", pg_catalog.count(*) over () >= $6 as is_cut from (", sample!(), "
                    where d.last_error is not null and d.status in ('pending', 'failed')
                      and d.channel = g.channel and d.status = g.status and d.last_error = g.last_error and d.owner = g.owner
                    limit $6) d) d
              where (g.channel, g.status, g.last_error) not in (select s.channel, s.status, s.last_error from shared s)
              union all
             select ", sampled!(), ", d.is_cut, true from shared g
              cross join lateral (select ", sampled!(), ", pg_catalog.count(*) over () >= $6 as is_cut from (", sample!(), "
                    where d.last_error is not null and d.status in ('pending', 'failed')
                      and d.channel = g.channel and d.status = g.status and d.last_error = g.last_error
                    limit $6) d) d),
         -- A month of failures can fill a sample, so the recent ones are read by their time.
         by_time as (
             select ", sampled!(), ", d.is_cut
               from (select distinct e.channel from by_error e where e.has_failed and e.is_cut and $8 is not null) c
              cross join lateral (select ", sampled!(), ", pg_catalog.count(*) over () >= $6 as is_cut from (", sample!(), "
                    where d.channel = c.channel and d.status = 'failed' and d.status_since >= $8
                    order by d.status_since desc, d.id desc
                    limit $6) d) d
              where not d.is_cut and d.error is not null),
         found as (
             select ", sampled!(), ", d.is_cut, d.is_shared from by_error d
              where not (d.has_failed and not d.is_old and d.channel in (select t.channel from by_time t))
              union all
             select ", sampled!(), ", d.is_cut, false from by_time d),
         by_owner as (
             select f.channel, f.has_failed, f.error, f.is_old, f.owner,
                    -- The cause of an owner's latest error stands for all of them.
                    (pg_catalog.array_agg(f.cause order by f.due_at desc))[1] as cause,
                    pg_catalog.count(*) over same_error <= $9
                        and not pg_catalog.bool_or(pg_catalog.bool_or(f.is_cut and f.is_shared)) over same_error as is_named,
                    pg_catalog.bool_or(f.is_cut) as is_cut, pg_catalog.count(*) as deliveries, pg_catalog.sum(f.blocked) as blocked,
                    pg_catalog.min(f.since) as since, pg_catalog.max(f.since) as latest, pg_catalog.min(f.due_at) as due_at
               from found f
              where f.counts
              group by f.channel, f.has_failed, f.error, f.is_old, f.owner
             window same_error as (partition by f.channel, f.has_failed, f.error, f.is_old))
         select o.channel, o.has_failed, o.error, o.cause, o.is_old, case when o.is_named then o.owner end as owner,
                (select c.errors ->> o.error from postrider.channels c where c.name = o.channel) as meaning,
                pg_catalog.count(*) as owners, pg_catalog.bool_or(o.is_cut) as is_cut,
                pg_catalog.sum(o.deliveries)::bigint as deliveries, coalesce(pg_catalog.sum(o.blocked), 0)::bigint as blocked,
                pg_catalog.min(o.since) as since, pg_catalog.max(o.latest) as latest,
                pg_catalog.min(o.due_at) filter (where not o.has_failed) as next_attempt
           from by_owner o
          group by 1, 2, 3, 4, 5, 6"
    ));
    let groups = groups.bind(OWNERS as i32).bind(GROUPS).bind(COUNTED + 1).bind(TEST_SUBJECT).bind(recent);
    let groups: Vec<Group> =
        groups.bind(NAMED_OWNERS as i64).bind(among != Among::Pending).fetch_all(&mut *connection).await?;
    let mut problems: Vec<Problem> = groups.into_iter().map(Problem::from).collect();
    mark_outages(connection, &mut problems).await?;
    Ok(problems)
}

impl From<Group> for Problem {
    fn from(group: Group) -> Self {
        let Group { channel, owner, fault, deliveries, since, latest, is_old, is_cut, .. } = group;
        let next_attempt = group.next_attempt.filter(|_| !fault.is_pause());
        let owners = usize::try_from(group.owners).ok().filter(|_| owner.is_some() || !is_cut);
        let situation = if group.has_failed { Situation::Failed(fault) } else { Situation::Retrying(fault) };
        let blocked = u64::try_from(group.blocked).unwrap_or_default();
        Self {
            blocked,
            latest,
            is_old,
            is_cut,
            owners,
            next_attempt,
            ..Self::new(&channel, owner, situation, deliveries, since)
        }
    }
}

/// Makes the faults critical that have brought their channel down. A success in the last 20 s always shows that it is up.
async fn mark_outages(connection: &mut PgConnection, problems: &mut [Problem]) -> Result<(), sqlx::Error> {
    let mut faults: HashMap<_, Vec<&mut Problem>> = HashMap::new();
    for problem in problems.iter_mut().filter(|problem| problem.state == ProblemState::Retrying) {
        faults.entry((problem.channel.clone(), problem.cause.clone())).or_default().push(problem);
    }
    for ((channel, _), mut parts) in faults {
        let owners = parts.iter().map(|part| part.owner.as_ref().map(|_| 1)).sum();
        let (first, last) = (parts.iter().map(|part| part.since).min(), parts.iter().map(|part| part.latest).max());
        let (Some(first), Some(last), Situation::Retrying(fault)) = (first, last, &parts[0].situation) else {
            continue;
        };
        let Some(after) = (Spread { owners, first, last }).down_unless_delivered_after(&channel, fault) else {
            continue;
        };
        // A success with an error was not sent.
        let has_delivered = sqlx::query_scalar(concat!(
            "select exists (select from (select d.last_error from postrider.deliveries d
                                          where d.channel = $1 and d.status = 'succeeded' and d.status_since > least($2, ", late_since!(), ")
                                          order by d.status_since desc
                                          limit 100) s
                             where s.last_error is null)"
        ));
        let has_delivered: bool =
            has_delivered.bind(&channel).bind(after).persistent(false).fetch_one(&mut *connection).await?;
        if !has_delivered {
            parts.iter_mut().for_each(|part| part.diagnosis.mark_as_outage());
        }
    }
    Ok(())
}

/// The latest fault of each of `owners`, by channel and owner. It reads a few deliveries of each error that an owner has.
pub(super) async fn last_faults(
    connection: &mut PgConnection,
    owners: &[(&str, &str)],
) -> Result<HashMap<(String, String), Fault>, sqlx::Error> {
    #[derive(sqlx::FromRow)]
    struct Last {
        channel: String,
        owner: String,
        #[sqlx(flatten)]
        fault: Fault,
    }
    if owners.is_empty() {
        return Ok(HashMap::new());
    }
    let (channels, owners): (Vec<&str>, Vec<&str>) = owners.iter().copied().unzip();
    let last = sqlx::query_as::<_, Last>(concat!(
        "with recursive errors as (
             (select d.channel, d.status, d.last_error from postrider.deliveries d
               where d.last_error is not null and d.status in ('pending', 'failed')
               order by d.channel, d.status, d.last_error
               limit 1)
              union all
             select n.channel, n.status, n.last_error from errors e
              cross join lateral (
                    select d.channel, d.status, d.last_error from postrider.deliveries d
                     where d.last_error is not null and d.status in ('pending', 'failed')
                       and (d.channel, d.status, d.last_error) > (e.channel, e.status, e.last_error)
                     order by d.channel, d.status, d.last_error
                     limit 1) n)
         select distinct on (o.channel, o.owner) o.channel, o.owner, e.last_error as error, ", cause!(), " as cause,
                (select c.errors ->> e.last_error from postrider.channels c where c.name = o.channel) as meaning
           from rows from (pg_catalog.unnest($1::text[]), pg_catalog.unnest($2::text[])) as o (channel, owner)
           join errors e on e.channel = o.channel and e.last_error <> 'expired'
          cross join lateral (
                select d.history from postrider.deliveries d
                 where d.last_error is not null and d.status in ('pending', 'failed')
                   and d.channel = e.channel and d.status = e.status and d.last_error = e.last_error and d.owner = o.owner
                 limit 20) d
          order by o.channel, o.owner, ", last_attempt!("2"), " desc nulls last, e.last_error"
    ));
    let last = last.bind(channels).bind(owners).persistent(false).fetch_all(connection).await?;
    Ok(last.into_iter().map(|one| ((one.channel, one.owner), one.fault)).collect())
}
