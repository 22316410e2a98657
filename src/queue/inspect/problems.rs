//! Lists what is wrong now: deliveries that are retried, failed, held or late, grouped by receiver and error, and replicas
//! that disagree. The cost does not grow with the queue.

use chrono::{DateTime, Utc};
use postrider_actors::Reason;
use serde::Serialize;
use sqlx::PgConnection;

use crate::model::hold::HoldKind;
use crate::queue::inspect::bounded_count::{COUNTED, Counted};
use crate::queue::inspect::channels::channels_with_rows;
use crate::queue::inspect::late::{LATE_AFTER, Late, late};
use crate::queue::inspect::messages::error_in_words;
use crate::queue::replicas::{Replicas, replicas};
use crate::queue::sql::{cause, unfinished};

/// If an error has more owners than this, they are one problem. Most likely something that they share is broken, such as the
/// mail relay.
const OWNERS: i32 = 5;
/// The most groups of channel, status, error and owner that are read.
const GROUPS: i64 = 500;
/// The errors of mail that waits at a limit of its relay.
pub(super) const RELAY_LIMITS: &[&str] = &["relay_busy", "too_many_logins", "sending_limit", "bulk_limit"];

/// The subject of test messages. No account has this name, so a test logout ends no session.
pub(crate) const TEST_SUBJECT: &str = "postrider-test";

/// The reason why deliveries do not reach their receiver.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum ProblemState {
    /// Attempts fail, and more follow.
    Retrying,
    /// No more attempts follow, until an operator retries the deliveries.
    Failed,
    /// An operator holds the owner or the whole channel.
    Held,
    /// The owner is held automatically, because its receiver is gone or keeps failing.
    HeldAutomatically,
    /// Deliveries have been due for over 20 s, and no replica sends in their channel.
    Unserved,
    /// Deliveries have been due for over 20 s, although a replica sends in their channel.
    Late,
    /// Two replicas of the channel have different settings.
    Disagreeing,
    /// The customer holds its endpoint.
    HeldByCustomer,
    /// The receiver's stream is paused.
    Paused,
}

impl ProblemState {
    /// The first four states.
    #[deprecated(note = "there are more states, and later releases may add others")]
    pub const ALL: [Self; 4] = [Self::Retrying, Self::Failed, Self::Held, Self::HeldAutomatically];

    /// The word for it in metrics and JSON.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Retrying => "retrying",
            Self::Failed => "failed",
            Self::Held => "held",
            Self::HeldAutomatically => "held_automatically",
            Self::Unserved => "unserved",
            Self::Late => "late",
            Self::Disagreeing => "disagreeing",
            Self::HeldByCustomer => "held_by_customer",
            Self::Paused => "paused",
        }
    }
}

/// Something that is wrong now.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Problem {
    /// The channel.
    pub channel: String,
    /// The reason why the deliveries do not arrive.
    pub state: ProblemState,
    /// The owner of the deliveries; `None` if there are many, or if the whole channel is held.
    pub owner: Option<String>,
    /// The receiver's name, if Postrider knows one.
    pub receiver: Option<String>,
    /// The error of the last attempt, as a status code or a kind of error.
    pub error: Option<String>,
    /// The cause in words.
    pub cause: String,
    /// How many deliveries wait or have failed. Counts stop at 10,000.
    pub deliveries: u64,
    /// How many deliveries wait behind these, because they share an ordering key.
    pub blocked: u64,
    /// When it began.
    pub since: DateTime<Utc>,
    /// When the next attempt is made.
    pub next_attempt: Option<DateTime<Utc>>,
}

impl Problem {
    /// The number of deliveries, as [`Counted`] shows it.
    pub fn count(&self) -> Counted {
        Counted::of(i64::try_from(self.deliveries).unwrap_or(i64::MAX))
    }

    /// A problem of a whole channel, without deliveries.
    fn new(channel: &str, state: ProblemState, cause: String, since: DateTime<Utc>) -> Self {
        let (channel, owner, receiver, error) = (channel.to_owned(), None, None, None);
        Self { channel, state, owner, receiver, error, cause, deliveries: 0, blocked: 0, since, next_attempt: None }
    }
}

#[derive(sqlx::FromRow)]
struct Group {
    channel: String,
    #[sqlx(default)]
    has_failed: bool,
    #[sqlx(default)]
    hold_kind: Option<HoldKind>,
    owner: Option<String>,
    #[sqlx(default)]
    error: Option<String>,
    #[sqlx(default)]
    meaning: Option<String>,
    #[sqlx(default)]
    cause: Option<String>,
    #[sqlx(default)]
    held_by: Option<String>,
    deliveries: i64,
    #[sqlx(default)]
    blocked: i64,
    since: DateTime<Utc>,
    next_attempt: Option<DateTime<Utc>>,
}

/// Lists the problems, those that hold up most first. Each group is found through an index, and each count reads at most
/// 10,001 deliveries.
///
/// # Errors
/// The database failed.
pub async fn problems(connection: &mut PgConnection) -> Result<Vec<Problem>, sqlx::Error> {
    let mut problems = failing(&mut *connection).await?;
    for hold in held(&mut *connection).await?.into_iter().map(Problem::from) {
        // A retry that comes due during a hold is not made, unless it is the next probe.
        let is_held =
            |one: &&mut Problem| one.channel == hold.channel && (hold.owner.is_none() || one.owner == hold.owner);
        if hold.next_attempt.is_none() {
            problems.iter_mut().filter(is_held).for_each(|problem| problem.next_attempt = None);
        }
        problems.push(hold);
    }
    let replicas = replicas(&mut *connection).await?;
    for channel in channels_with_rows(&mut *connection).await? {
        let late = late(&mut *connection, &channel).await?;
        problems.extend(waiting(&channel, late, &problems, &replicas));
    }
    let disagreements = replicas.disagreements();
    problems.extend(
        disagreements
            .map(|one| Problem::new(one.channel, ProblemState::Disagreeing, one.words, one.replica.started_at)),
    );
    problems.sort_by_key(|problem| std::cmp::Reverse((problem.blocked + problem.deliveries, problem.since)));
    Ok(problems)
}

/// Lists only the problems of deliveries whose last attempt did not succeed.
pub(in crate::queue) async fn failing(connection: &mut PgConnection) -> Result<Vec<Problem>, sqlx::Error> {
    Ok(in_trouble(connection).await?.into_iter().map(Problem::from).collect())
}

/// Lists the problems that concern one owner. If a problem has many owners, only this one's deliveries are counted.
///
/// # Errors
/// The database failed.
pub async fn problems_of_owner(
    connection: &mut PgConnection,
    channel: &str,
    owner: &str,
) -> Result<Vec<Problem>, sqlx::Error> {
    let mut own = Vec::new();
    for mut problem in problems(&mut *connection).await?.into_iter().filter(|problem| problem.channel == channel) {
        if problem.owner.is_none() && (problem.error.is_some() || problem.state == ProblemState::Late) {
            let deliveries = match &problem.error {
                Some(error) => with_error(&mut *connection, &problem, error, owner).await?,
                None => late(&mut *connection, channel)
                    .await?
                    .iter()
                    .find(|one| one.owner == owner)
                    .map_or(0, |one| one.deliveries),
            };
            if deliveries == 0 {
                continue;
            }
            (problem.owner, problem.deliveries, problem.blocked) =
                (Some(owner.to_owned()), deliveries.unsigned_abs(), 0);
        }
        if problem.owner.as_deref().is_none_or(|its| its == owner) {
            own.push(problem);
        }
    }
    Ok(own)
}

async fn with_error(
    connection: &mut PgConnection,
    problem: &Problem,
    error: &str,
    owner: &str,
) -> Result<i64, sqlx::Error> {
    sqlx::query_scalar(
        "select pg_catalog.count(*)
           from (select from postrider.deliveries d
                  where d.last_error is not null and d.status in ('pending', 'failed')
                    and d.channel = $1 and d.status = $2 and d.last_error = $3 and d.owner = $4
                  limit $5) own",
    )
    .bind(&problem.channel)
    .bind(if problem.state == ProblemState::Failed { "failed" } else { "pending" })
    .bind(error)
    .bind(owner)
    .bind(COUNTED + 1)
    .persistent(false)
    .fetch_one(connection)
    .await
}

/// Makes problems of a channel's late deliveries. If it is served, those that a `known` problem counts are left out.
fn waiting(channel: &str, mut late: Vec<Late>, known: &[Problem], replicas: &Replicas) -> Vec<Problem> {
    let unserved = replicas.why_unserved(channel);
    if unserved.is_none() {
        for one in &mut late {
            let is_its = |problem: &&Problem| {
                problem.channel == channel && problem.owner.as_ref().is_none_or(|owner| *owner == one.owner)
            };
            let has = |wanted: fn(&Problem) -> bool| i64::from(known.iter().filter(is_its).any(wanted));
            one.deliveries -= one.behind * has(|problem| problem.blocked > 0);
            one.deliveries -= one.retried * has(|problem| problem.state == ProblemState::Retrying);
        }
        late.retain(|one| one.deliveries > 0);
    }
    let together = unserved.is_some() || late.len() > OWNERS as usize;
    let state = if unserved.is_some() { ProblemState::Unserved } else { ProblemState::Late };
    let cause = unserved.unwrap_or_else(|| {
        format!(
            "due for over {} s: the receiver is slow, failing, limited or asked for a wait, or all slots are busy",
            LATE_AFTER.as_secs()
        )
    });
    let problem = |owners: &[Late]| {
        Some(Problem {
            owner: owners.first().filter(|_| !together).map(|one| one.owner.clone()),
            deliveries: owners.iter().map(|one| one.deliveries).sum::<i64>().min(COUNTED + 1).unsigned_abs(),
            ..Problem::new(channel, state, cause.clone(), owners.iter().map(|one| one.since).min()?)
        })
    };
    late.chunks(if together { usize::MAX } else { 1 }).filter_map(problem).collect()
}

impl From<Group> for Problem {
    fn from(group: Group) -> Self {
        let Group { channel, owner, error, deliveries, blocked, since, next_attempt, .. } = group;
        let state = match group.hold_kind {
            Some(HoldKind::Operator) => ProblemState::Held,
            Some(HoldKind::Customer) => ProblemState::HeldByCustomer,
            Some(HoldKind::Automatic) => ProblemState::HeldAutomatically,
            None if group.has_failed => ProblemState::Failed,
            None if error == Some(Reason::ReceiverPaused.to_string()) => ProblemState::Paused,
            None => ProblemState::Retrying,
        };
        let cause = match group.hold_kind {
            Some(kind @ HoldKind::Automatic) => format!("{}: the receiver is gone or keeps failing", kind.words(None)),
            Some(kind) => kind.words(group.held_by.as_deref()),
            None => group.meaning.unwrap_or_else(|| error_in_words(&group.cause.or(error.clone()).unwrap_or_default())),
        };
        let next_attempt = next_attempt.filter(|_| state != ProblemState::Paused);
        let unsigned = |count: i64| u64::try_from(count).unwrap_or_default();
        let (deliveries, blocked) = (unsigned(deliveries), unsigned(blocked));
        Self { channel, state, owner, receiver: None, error, cause, deliveries, blocked, since, next_attempt }
    }
}

/// Groups the deliveries whose last attempt did not succeed. A delivery that was only deferred has no attempt yet and does
/// not count, unless it waits for a missing setting, a paused receiver or a limit.
async fn in_trouble(connection: &mut PgConnection) -> Result<Vec<Group>, sqlx::Error> {
    sqlx::query_as(concat!(
        "with recursive groups as (
             -- Jumps from group to group through the index. After the last owner that is of interest, it jumps to the next
             -- error.
             (select d.channel, d.status, d.last_error, d.owner, 1 as nth, 1 as total
                from postrider.deliveries d
               where d.last_error is not null and d.status in ('pending', 'failed')
               order by d.channel, d.status, d.last_error, d.owner
               limit 1)
              union all
             select n.channel, n.status, n.last_error, n.owner,
                    case when (n.channel, n.status, n.last_error) <> (g.channel, g.status, g.last_error) then 1
                         -- A relay's limit is one problem as soon as two people meet it.
                         when n.last_error = any ($5) then $1 + 1
                         else g.nth + 1 end,
                    g.total + 1
               from groups g
              cross join lateral (
                    (select d.channel, d.status, d.last_error, d.owner
                       from postrider.deliveries d
                      where d.last_error is not null and d.status in ('pending', 'failed') and g.nth <= $1
                        and (d.channel, d.status, d.last_error, d.owner) > (g.channel, g.status, g.last_error, g.owner)
                      order by d.channel, d.status, d.last_error, d.owner
                      limit 1)
                     union all
                    (select d.channel, d.status, d.last_error, d.owner
                       from postrider.deliveries d
                      where d.last_error is not null and d.status in ('pending', 'failed') and g.nth > $1
                        and (d.channel, d.status, d.last_error) > (g.channel, g.status, g.last_error)
                      order by d.channel, d.status, d.last_error, d.owner
                      limit 1)) n
              where g.total < $2),
         several as (select g.channel, g.status, g.last_error from groups g where g.nth > $1)
         select g.channel, g.status = 'failed' as has_failed,
                case when g.nth <= $1 then g.owner end as owner, g.last_error as error, c.errors ->> g.last_error as meaning,
                s.cause, s.deliveries, coalesce(s.blocked, 0)::bigint as blocked, s.since, s.next_attempt
           from groups g
           left join postrider.channels c on c.name = g.channel
          cross join lateral (
                select pg_catalog.count(*) as deliveries, pg_catalog.min(d.due_at) filter (where g.status = 'pending') as next_attempt,
                       pg_catalog.sum(", unfinished!(), " - 1) as blocked,
                       -- Of one owner the latest cause counts, and of several only one that they share.
                       case when g.nth <= $1 or pg_catalog.min(t.fault) = pg_catalog.max(t.fault) then pg_catalog.split_part(pg_catalog.max(
                           pg_catalog.split_part(d.history[pg_catalog.cardinality(d.history)], ' ', 2) || ' ' || t.fault), ' ', 2) end as cause,
                       -- The end of the first attempt that was noted, or of the last one of a failed delivery.
                       pg_catalog.min(case when g.status = 'failed' then d.status_since else coalesce(
                           pg_catalog.to_timestamp(pg_catalog.split_part(d.history[1], ' ', 2)::double precision / 1000),
                           d.status_since) end) as since
                  from ((select d.subject, d.due_at, d.status_since, d.history, d.ordering_key, d.claimable, d.attempt, d.attempts_at_retry
                           from postrider.deliveries d
                          where g.nth <= $1 and d.last_error is not null and d.status in ('pending', 'failed')
                            and d.channel = g.channel and d.status = g.status and d.last_error = g.last_error and d.owner = g.owner
                          limit $3)
                         union all
                        (select d.subject, d.due_at, d.status_since, d.history, d.ordering_key, d.claimable, d.attempt, d.attempts_at_retry
                           from postrider.deliveries d
                          where g.nth > $1 and d.last_error is not null and d.status in ('pending', 'failed')
                            and d.channel = g.channel and d.status = g.status and d.last_error = g.last_error
                          limit $3)) d
                 cross join lateral (select ", cause!(), " as fault) t
                  left join postrider.delivery_orderings o on o.channel = g.channel and o.ordering_key = d.ordering_key and d.claimable
                 where (g.status = 'failed' or d.attempt > d.attempts_at_retry or g.last_error = 'receiver_paused'
                        or g.last_error = any ($5)
                        or pg_catalog.starts_with(g.last_error, 'missing_'))
                   -- The sender of a test message sees its result.
                   and d.subject is distinct from $4) s
          where s.deliveries > 0
            and (g.nth > $1 or (g.channel, g.status, g.last_error) not in (select t.channel, t.status, t.last_error from several t))"),
    )
    .bind(OWNERS)
    .bind(GROUPS)
    .bind(COUNTED + 1)
    .bind(TEST_SUBJECT)
    .bind(RELAY_LIMITS)
    .persistent(false)
    .fetch_all(connection)
    .await
}

/// The channels and owners that are held, and how many of their deliveries wait.
async fn held(connection: &mut PgConnection) -> Result<Vec<Group>, sqlx::Error> {
    sqlx::query_as(
        "select c.name as channel, 'operator' as hold_kind, null::text as owner, c.held_by,
                (select pg_catalog.count(*) from (
                    select from postrider.deliveries d where d.channel = c.name and d.status = 'pending' limit $2) w) as deliveries,
                c.held_since as since, null::timestamptz as next_attempt
           from postrider.channels c
          where c.held_since is not null
          union all
         (select h.channel, h.kind, h.owner, h.held_by,
                (select pg_catalog.count(*) from (
                    select from postrider.deliveries d
                     where d.channel = h.channel and d.owner = h.owner and d.status = 'pending' and d.status <> 'succeeded'
                     limit $2) w),
                h.held_since, case when h.is_probed then l.turn_at end
           from postrider.delivery_holds h
           left join postrider.delivery_lanes l on l.channel = h.channel and l.owner = h.owner
          order by h.channel, h.owner
          limit $1)",
    )
    .bind(GROUPS)
    .bind(COUNTED + 1)
    .persistent(false)
    .fetch_all(connection)
    .await
}
