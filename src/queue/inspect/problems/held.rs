//! Counts the deliveries that wait for the end of a hold.

use chrono::{DateTime, Utc};
use sqlx::PgConnection;

use super::context::DiagnosisContext;
use super::problem::Problem;
use super::restraints::read_restraints;
use crate::model::diagnosis::{DeliverySituation, URGENT_MAIL_CHANNEL};
use crate::model::hold::HoldKind;
use crate::queue::inspect::bounded_count::MAX_COUNT;
use crate::queue::restore::mail::is_set_aside;

const MAX_HOLDS: i64 = 500;

#[derive(sqlx::FromRow)]
struct HoldRow {
    channel: String,
    kind: HoldKind,
    owner: Option<String>,
    customer: Option<String>,
    held_by: Option<String>,
    deliveries: i64,
    since: DateTime<Utc>,
    next_attempt: Option<DateTime<Utc>>,
}

/// Lists a problem for each hold. While a whole channel is held, its hold counts the deliveries of its held owners too.
/// A held customer is listed by its endpoints, if it has any.
///
/// `$1` limits the holds of owners. It applies separately to the endpoints of held customers, so that they displace no
/// other hold. `$2` limits the deliveries that are counted for each hold.
pub(super) async fn read_hold_problems(connection: &mut PgConnection) -> Result<Vec<Problem>, sqlx::Error> {
    let holds = sqlx::query_as(
        "select c.name as channel, 'operator' as kind, null::text as owner, null::text as customer, c.held_by,
                (select pg_catalog.count(*) from (
                    select from postrider.deliveries d where d.channel = c.name and d.status = 'pending' limit $2) w) as deliveries,
                c.held_since as since, null::timestamptz as next_attempt
           from postrider.channels c
          where c.held_since is not null and c.held_since is distinct from c.restored_at
          union all
         select h.channel, h.kind, h.owner, h.customer, h.held_by,
                (select pg_catalog.count(*) from (
                    select from postrider.deliveries d
                     -- Planner hint: `<> 'succeeded'` allows the index deliveries_by_owner.
                     where d.channel = h.channel and d.owner = h.owner and d.status = 'pending' and d.status <> 'succeeded'
                       and c.held_since is null
                     union all
                    select from postrider.deliveries d
                     where h.address is not null and c.held_since is null
                       and d.channel = h.channel and d.status = 'pending' and d.last_error = 'address_held' and d.owner <> h.owner
                       and postrider.mail_recipient(payload => d.payload) = pg_catalog.lower(h.address)
                     limit $2) w),
                h.held_since, case when h.is_probed and c.held_since is null then l.turn_at end
           from (values (false), (true)) as wanted (is_of_customer)
          cross join lateral (
                select h.channel, h.kind, h.owner, h.customer, h.held_by, h.held_since, h.is_probed, h.address
                  from postrider.delivery_holds h
                 where (h.customer is not null) = wanted.is_of_customer
                   and not exists (select from postrider.delivery_holds part where part.customer = h.owner and part.channel = h.channel)
                 order by h.channel, h.owner
                 limit $1) h
           left join postrider.channels c on c.name = h.channel
           left join postrider.delivery_lanes l on l.channel = h.channel and l.owner = h.owner",
    );
    let holds: Vec<HoldRow> =
        holds.bind(MAX_HOLDS).bind(MAX_COUNT + 1).persistent(false).fetch_all(&mut *connection).await?;

    let owners = holds.iter().filter_map(|hold| Some((&hold.channel, hold.owner.as_ref()?)));
    let restraints = read_restraints(connection, owners.collect()).await?;

    let to_problem = |HoldRow { channel, kind, owner, customer, held_by, deliveries, since, next_attempt }| {
        let last_error = owner.clone().and_then(|owner| restraints.get(&(channel.clone(), owner))?.last_error());
        let situation = DeliverySituation::Held { kind, by: held_by, is_whole_channel: owner.is_none(), last_error };
        Problem {
            next_attempt,
            held_customer: customer,
            ..Problem::new(&channel, owner, &situation, deliveries, since)
        }
    };
    Ok(holds.into_iter().map(to_problem).collect())
}

/// Lists a problem for each held customer that has endpoints under its hold, and says whether it has several. The
/// problem has the customer as its owner, and counts the same deliveries as the problems of those endpoints.
///
/// `$1` limits the customers, and `$2` the deliveries that are counted for each.
pub(crate) async fn read_customer_holds(connection: &mut PgConnection) -> Result<Vec<(Problem, bool)>, sqlx::Error> {
    let holds = sqlx::query_as(
        "select h.channel, h.owner, h.held_by,
                (select pg_catalog.count(*) from (
                    select from postrider.delivery_holds part
                     cross join lateral (
                           select from postrider.deliveries d
                            -- Planner hint: `<> 'succeeded'` allows the index deliveries_by_owner.
                            where d.channel = part.channel and d.owner = part.owner
                              and d.status = 'pending' and d.status <> 'succeeded'
                            limit $2) d
                     where part.customer = h.owner and part.channel = h.channel and c.held_since is null
                     limit $2) w),
                h.held_since, held.has_several
           from (select part.channel, part.customer, pg_catalog.count(*) > 1 as has_several
                   from postrider.delivery_holds part
                  where part.customer is not null
                  group by part.channel, part.customer
                  order by part.channel, part.customer
                  limit $1) held
           join postrider.delivery_holds h on h.channel = held.channel and h.owner = held.customer
           left join postrider.channels c on c.name = h.channel",
    );
    let holds = holds.bind(MAX_HOLDS).bind(MAX_COUNT + 1).persistent(false).fetch_all(connection).await?;

    let to_problem = |row: (String, String, Option<String>, i64, _, bool)| {
        let (channel, customer, by, deliveries, since, has_several) = row;
        let situation =
            DeliverySituation::Held { kind: HoldKind::Operator, by, is_whole_channel: false, last_error: None };
        let problem = Problem::new(&channel, Some(customer.clone()), &situation, deliveries, since);
        (Problem { held_customer: Some(customer), ..problem }, has_several)
    };
    Ok(holds.into_iter().map(to_problem).collect())
}

/// Lists a problem for each channel of a restored database, unless an operator's hold of the channel counts its
/// deliveries.
///
/// `$1` is the channel in which only the mail that is set aside waits, and `$2` limits the counts. Until a process has
/// held the database, no mail is set aside and `$1` is null.
pub(super) async fn read_restore_problems(
    connection: &mut PgConnection,
    context: &DiagnosisContext,
) -> Result<Vec<Problem>, sqlx::Error> {
    let Some(restore) = context.restore else { return Ok(Vec::new()) };
    let counts = sqlx::query_as(concat! {
        "select c.name,
                case when c.name = $1
                     then (select pg_catalog.count(*) from (
                              select from postrider.deliveries d
                               where d.channel = c.name and d.status = 'pending' and d.claimable and ", is_set_aside!(), "
                               limit $2) w)
                     else (select pg_catalog.count(*) from (
                              select from postrider.deliveries d where d.channel = c.name and d.status = 'pending' limit $2) w) end
           from postrider.channels c
          where c.held_since is null or c.held_since = c.restored_at"
    });
    let counts = counts.bind(restore.held_since.map(|_| URGENT_MAIL_CHANNEL)).bind(MAX_COUNT + 1);
    let counts: Vec<(String, i64)> = counts.persistent(false).fetch_all(connection).await?;

    let to_problem = |(channel, deliveries): (String, i64)| {
        Problem::new(&channel, None, &DeliverySituation::Restored, deliveries, context.restored_at())
    };
    Ok(counts.into_iter().map(to_problem).collect())
}
