//! The queries that choose the deliveries for `facts.sql`. Each runs once for a channel `c`, and shares that
//! statement's parameters: `$9` is the size of the sample, `$10` the ids, `$11` the status and `$12` the owner.
//!
//! The planner must not read and sort a whole backlog that it takes for small. So the queries have two
//! [planner hints](crate::queue::connection::plans): `concat` rules out the wrong indexes, and `limit (select $9)`
//! favours the plan that starts fastest.

use crate::model::diagnosis::MAX_NORMAL_REPLY_TIME;
use crate::queue::sql::last_attempt;

/// The columns that each sample returns.
pub(super) const COLUMNS_SQL: &str = "
    d.id, d.event_id, d.channel, d.owner, d.subject, d.ordering_key, d.status, d.status_since, d.created_at, d.due_at,
    d.claimable, d.ready_at, d.parked, d.claim_token, d.attempt, d.attempts_at_retry, d.last_error, d.history, d.expires_at,
    d.erased_at";

/// A delivery that has been due since before this time is late. By then, a replica that died has left the list.
pub(super) const LATE_CUTOFF_SQL: &str = "(pg_catalog.statement_timestamp() - interval '20 s')";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SampleKind {
    ById,
    ByOwner,
    Latest,
    Oldest,
    /// A reset link that ends before it is delivered counts as a success, but the fault that it met still shows an
    /// outage.
    EndedLinks,
    /// The first deliveries that were replaced after the channel's last success. Each row looks as if it still
    /// waited for its retry, so that the usual rule decides whether it has a fault.
    Replaced,
    /// The late deliveries at the front of the line.
    LongestReady,
    WithError,
    /// Jumps from owner to owner through the index, and after six owners to the next error.
    SomeOfEachError,
}

impl SampleKind {
    /// The statement that reads this sample for the channel `c`. `$9` limits the rows, `$10` has the deliveries' ids,
    /// `$11` is the status and `$12` the owner.
    pub(super) fn to_sql(self) -> String {
        match self {
            Self::ById => format!(
                "select {COLUMNS_SQL}
                   from postrider.deliveries d
                  where d.id = any ($10) and pg_catalog.concat(d.channel) = c.name"
            ),
            Self::ByOwner => format!(
                "select {COLUMNS_SQL}
                   from postrider.deliveries d
                  -- Planner hint: `<> 'succeeded'` allows the index deliveries_by_owner.
                  where d.channel = c.name and d.owner = $12 and d.status = $11 and d.status <> 'succeeded'
                  limit (select $9)"
            ),
            Self::Latest => format!(
                "select {COLUMNS_SQL}
                   from postrider.deliveries d
                  where d.channel = c.name and d.status = pg_catalog.concat($11)
                  order by d.status_since desc
                  limit (select $9)"
            ),
            Self::Oldest => format!(
                "select {COLUMNS_SQL}
                   from postrider.deliveries d
                  where d.channel = c.name and d.status = pg_catalog.concat($11)
                  order by d.status_since
                  limit (select $9)"
            ),
            Self::EndedLinks => format!(
                "select {COLUMNS_SQL}
                   from (select {COLUMNS_SQL}
                           from postrider.deliveries d
                          where d.channel = c.name and d.status = 'succeeded' and d.status_since > c.last_success
                          order by d.status_since desc
                          limit (select $9)) d
                  -- Inside the limit, this rare error would make the planner scan the table.
                  where d.last_error = 'recovery_ended' and d.history[2] is not null"
            ),
            Self::Replaced => format!(
                "select d.id, d.event_id, d.channel, d.owner, d.subject, d.status_since, d.created_at, d.claimable,
                        d.ready_at, d.parked, d.attempt, d.attempts_at_retry, d.history, d.expires_at, d.erased_at,
                        'pending'::text as status,
                        null::text as ordering_key,
                        pg_catalog.statement_timestamp() + interval '1 hour' as due_at,
                        nullif({last_attempt_error}, '') as last_error,
                        -- A first attempt that hung has left no history. Any token shows it as still in flight.
                        case when d.attempt > 0 and d.history is null
                              and d.status_since > d.ready_at + interval '{reply_seconds} s'
                             then d.id end as claim_token
                   from (select {COLUMNS_SQL}
                           from postrider.deliveries d
                          where d.channel = c.name and d.status = pg_catalog.concat('cancelled')
                            and d.status_since > c.last_success
                          order by d.status_since
                          limit (select $9)) d
                  -- Outside the limit, so that a large cancel by an operator is not read to its end.
                  where d.last_error = 'superseded'",
                last_attempt_error = last_attempt!(error),
                reply_seconds = MAX_NORMAL_REPLY_TIME.num_seconds(),
            ),
            Self::LongestReady => format!(
                "select {COLUMNS_SQL}
                   from postrider.deliveries d
                  where d.channel = c.name and d.status = 'pending' and d.claimable and d.ready_at < {LATE_CUTOFF_SQL}
                  order by d.ready_at
                  limit (select $9)"
            ),
            Self::WithError => format!(
                "select {COLUMNS_SQL}
                   from postrider.deliveries d
                  where d.channel = c.name and d.status = $11 and d.last_error is not null
                  -- Planner hint: this is the order of the index deliveries_in_trouble.
                  order by d.last_error, d.owner
                  limit (select $9)"
            ),
            Self::SomeOfEachError => format!(
                "select {COLUMNS_SQL}
                   -- Planner hint: with `not materialized`, each step searches the index instead of a copy of all errors.
                   from (with recursive errors as not materialized (
                             select d.last_error as error, d.owner
                               from postrider.deliveries d
                              where d.channel = c.name and d.status = $11 and d.last_error is not null),
                         step (error, owner, nth) as (
                             select '', '', 0
                              union all
                             select n.error, n.owner, n.nth
                               from step s
                              cross join lateral (
                                    (select e.error, e.owner, s.nth + 1 as nth from errors e
                                      where s.nth < 6 and e.error = s.error and e.owner > s.owner
                                      order by e.owner limit 1)
                                     union all
                                    (select e.error, e.owner, 1 from errors e
                                      where e.error > s.error
                                      order by e.error, e.owner limit 1)
                                     limit 1) n)
                         select s.error, s.owner from step s) s
                  cross join lateral (
                        select {COLUMNS_SQL}
                          from postrider.deliveries d
                         where d.channel = c.name and d.status = $11 and d.last_error = s.error and d.owner = s.owner
                         limit 100) d
                  limit (select $9)"
            ),
        }
    }
}
