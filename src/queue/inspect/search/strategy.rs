//! The strategies by which a search scans the ids, newest first. `statement.rs` lists the parameters and the planner
//! hints.
//!
//! The operator's filters decide a part of each statement. Each gap in a statement takes a whole condition, table or
//! subquery.

use chrono::{DateTime, TimeDelta, Utc};
use postrider_actors::Status;
use sqlx::PgConnection;
use uuid::Uuid;

use super::ScanResult;
use super::ids::{IdRange, first_id_at, timestamp_of};
use super::statement::{ArrayParameters, NO_ARRAYS, SearchQuery};
use super::term::{SearchIndex, SearchTerm};

/// A host in Rust makes ids by its own clock. This is how far that clock may be ahead of the database's.
const MAX_CLOCK_SKEW: TimeDelta = TimeDelta::minutes(1);

/// The index `deliveries_period_owner`.
const SUCCEEDED_BY_OWNER_INDEX: SearchIndex =
    SearchIndex { key: "d.owner", predicate: "(d.status = 'succeeded') is true", is_lower_case: false };

/// All keys of a statement share this list of periods, which is made only as far as one of them reads it.
const WITH_PERIODS: &str =
    "with periods as materialized (select p.id from postrider.periods(lowest => $9, highest => $10) as p (id))";

/// A step reads this many times its budget of pending and failed deliveries. Those of one outage lie together, so each
/// costs little.
const UNFINISHED_BUDGET_FACTOR: u32 = 10;

#[derive(Clone, Copy)]
pub(super) enum ScanStrategy<'a> {
    /// Reads all deliveries, the newest first.
    Newest,
    /// Reads the indexes of a term.
    Term(&'a SearchTerm),
    /// Reads the index by channel, status and time. It leaps over deliveries of other channels, statuses and times.
    Status,
}

impl ScanStrategy<'_> {
    /// Finds up to `wanted` matches at the top of `ids`, among about `budget` deliveries. Returns `None` if this
    /// strategy cannot cover any id with so few reads.
    pub(super) async fn run_step(
        self,
        connection: &mut PgConnection,
        query: &SearchQuery<'_>,
        ids: IdRange,
        budget: u32,
        wanted: u32,
    ) -> Result<Option<ScanResult>, sqlx::Error> {
        let step = ScanStep { connection, query, ids, budget, wanted };
        match self {
            Self::Newest => step.scan_newest().await,
            Self::Term(term) => step.scan_by_term(term).await,
            Self::Status => step.scan_by_status().await,
        }
    }
}

struct ScanStep<'a> {
    connection: &'a mut PgConnection,
    query: &'a SearchQuery<'a>,
    ids: IdRange,
    budget: u32,
    wanted: u32,
}

impl ScanStep<'_> {
    async fn scan_newest(self) -> Result<Option<ScanResult>, sqlx::Error> {
        let beyond = "select d.id from postrider.deliveries d where d.id between $9 and $10 order by d.id desc offset $11 limit 1";
        let beyond = self.query.fetch_ids(self.connection, beyond, self.ids, self.budget, NO_ARRAYS).await?;
        let fits = self.query.unindexed_condition();
        let matches = format!(
            "select d.id from postrider.deliveries d where d.id between $9 and $10 and {fits} order by d.id desc limit $11"
        );
        self.read_matches_above(beyond.into_iter().max(), &matches, NO_ARRAYS).await
    }

    /// Scans the indexes of `term`: first for the ids at which the budget ends, then for the matches above them.
    ///
    /// `$1` has the channels and `$2` the statuses. `$9` and `$10` are the lowest and the highest id, and `$11` is a
    /// number of rows. `$12` has the term's keys and `$13` its owners.
    async fn scan_by_term(mut self, term: &SearchTerm) -> Result<Option<ScanResult>, sqlx::Error> {
        let keys = term.index_keys();
        let owners = term.owners.as_deref().unwrap_or_default();
        let arrays = (keys, owners, &[][..]);
        let indexes = self.indexes_of(term);

        let beyond = self.highest_unreached_id(&indexes, keys.len() + owners.len(), arrays).await?;

        let other_conditions = self.query.unindexed_condition();
        let mut scans: Vec<_> =
            indexes.iter().map(|(index, keys)| index_scan_sql(index, keys, &other_conditions, "limit $11")).collect();
        if term.owners.is_some() {
            // No index has an owner's other deliveries in the order of their ids, so all of them are read.
            scans.push(format!(
                "(select d.id from postrider.deliveries d
                   where d.channel = any ($1) and d.owner = any ($13) and d.status <> 'succeeded' and d.status = any ($2)
                     and (d.id between $9 and $10) is true and {other_conditions}
                  offset 0)"
            ));
        }
        let scans = scans.join(" union all ");
        let matches_sql = format!("{WITH_PERIODS} select distinct m.id from ({scans}) m order by m.id desc limit $11");
        self.read_matches_above(beyond, &matches_sql, arrays).await
    }

    /// The indexes that have matches of `term`, each with the SQL that lists the keys to look up there.
    fn indexes_of(&self, term: &SearchTerm) -> Vec<(&'static SearchIndex, &'static str)> {
        let mut indexes = Vec::new();
        for &index in &term.indexes {
            let in_lower_case = "(select distinct pg_catalog.unnest(postrider.lower_forms(words => k.key))
                                    from pg_catalog.unnest($12) as k (key))";
            indexes.push((index, if index.is_lower_case { in_lower_case } else { "pg_catalog.unnest($12)" }));
        }

        let has_owners = term.owners.as_ref().is_some_and(|owners| !owners.is_empty());
        if has_owners && self.query.statuses.contains(&Status::Succeeded) {
            indexes.push((&SUCCEEDED_BY_OWNER_INDEX, "pg_catalog.unnest($13)"));
        }
        indexes
    }

    /// Divides the budget among the keys, and returns the highest id that lies beyond the share of any of them.
    async fn highest_unreached_id(
        &mut self,
        indexes: &[(&SearchIndex, &str)],
        key_count: usize,
        arrays: ArrayParameters<'_>,
    ) -> Result<Option<Uuid>, sqlx::Error> {
        if indexes.is_empty() {
            return Ok(None);
        }

        let share = u32::try_from(key_count).ok().and_then(|count| self.budget.checked_div(count));
        let rows_per_key = share.unwrap_or(0).max(self.wanted);

        let scans: Vec<_> =
            indexes.iter().map(|(index, keys)| index_scan_sql(index, keys, "true", "offset $11 limit 1")).collect();
        let sql = format!("{WITH_PERIODS} {}", scans.join(" union all "));
        let unreached = self.query.fetch_ids(self.connection, &sql, self.ids, rows_per_key, arrays).await?;
        Ok(unreached.into_iter().max())
    }

    /// The index is sorted by the time of the status, so this reads the latest entries and sorts them. No delivery
    /// enters a status before it is recorded. So the ids of the entries that are left are older than the last time that
    /// was read.
    ///
    /// `$1` has the channels and `$2` the statuses. `$9` and `$10` are the lowest and the highest id, and `$11` is a
    /// number of rows. `$4` is the ordering key, `$5` the error, `$6` and `$7` the period, and `$8` the minimum age.
    /// `$12` and `$13` list the pairs of channel and status, and `$14` has the time back to which each pair is read.
    async fn scan_by_status(mut self) -> Result<Option<ScanResult>, sqlx::Error> {
        // If only a few pending and failed deliveries match, a second query below reads them all by key or by error.
        let has_few_unfinished = self.has_few_unfinished().await?;
        let SearchQuery { channels, statuses, .. } = self.query;
        let statuses =
            statuses.iter().filter(|status| !has_few_unfinished || !matches!(status, Status::Pending | Status::Failed));
        let pairs = statuses.flat_map(|status| channels.iter().map(|channel| (channel.clone(), status.to_string())));
        let (channels, statuses): (Vec<String>, Vec<String>) = pairs.unzip();

        // Read several entries past the budget, to notice an id from a host whose clock was further ahead.
        let past_budget_sql = "
            select c.nth, e.status_since, e.id
              from pg_catalog.unnest($12) with ordinality as c (name, nth)
             cross join lateral (
                   select d.status_since, d.id from postrider.deliveries d
                    where d.channel = c.name and d.status = $13[c.nth]
                      and d.status_since >= coalesce($6, '-infinity')
                      and d.status_since < least($7, pg_catalog.statement_timestamp() - coalesce($8, interval '0'))
                      and d.id between $9 and $10
                    order by d.status_since desc, d.id desc offset $11 limit 20) e";
        let past_budget: Vec<(i64, DateTime<Utc>, Uuid)> = self
            .query
            .fetch_rows(self.connection, past_budget_sql, self.ids, self.budget, (&channels, &statuses, &[]))
            .await?;
        let highest_unreached_id =
            past_budget.iter().map(|(_, since, id)| first_id_at(timestamp_of(*id).max(*since) + MAX_CLOCK_SKEW)).max();
        let cutoff_of_pair =
            |nth| past_budget.iter().filter(|(pair, ..)| *pair == nth).map(|(_, since, _)| *since).max();
        let cutoffs: Vec<_> = (1..).take(channels.len()).map(cutoff_of_pair).collect();

        let mut candidates = vec![
            "select e.id
               from pg_catalog.unnest($12) with ordinality as c (name, nth)
              cross join lateral (
                    select d.status_since, d.id from postrider.deliveries d
                     where d.channel = c.name and d.status = $13[c.nth]
                       and d.status_since >= coalesce($6, '-infinity')
                       and d.status_since < least($7, pg_catalog.statement_timestamp() - coalesce($8, interval '0'))
                       and d.id between $9 and $10
                       and d.status_since >= coalesce($14[c.nth], '-infinity')
                    offset 0) e",
            // A delayed delivery stands in the index at the end of its delay, which does not bound its id. So the
            // budget cannot apply, and each step reads the index entries of all delayed deliveries.
            "select e.id
               from pg_catalog.unnest($12) with ordinality as c (name, nth)
              cross join lateral (
                    select d.id from postrider.deliveries d
                     where d.channel = c.name and d.status = $13[c.nth]
                       and d.status_since >= pg_catalog.statement_timestamp() and $8 is null
                       and d.id between $9 and $10
                    offset 0) e",
        ];
        if has_few_unfinished {
            candidates.push(
                "select d.id from postrider.deliveries d
                  where d.channel = any ($1) and d.status in ('pending', 'failed') and d.status = any ($2)
                    and ($4 is null or d.ordering_key = $4) and ($5 is null or d.last_error = $5)
                    and (d.id between $9 and $10) is true",
            );
        }
        let candidates = candidates.join(" union all ");
        let other_conditions = self.query.unindexed_condition();
        let matches = format!(
            "select m.id
               from ({candidates} order by 1 desc) m
              cross join lateral (select from postrider.deliveries d where d.id = m.id and {other_conditions} offset 0) d
              order by m.id desc limit $11"
        );
        self.read_matches_above(highest_unreached_id, &matches, (&channels, &statuses, &cutoffs)).await
    }

    /// Whether the search has an ordering key or an error whose pending and failed deliveries are within the budget.
    /// Each of the two has an index.
    async fn has_few_unfinished(&mut self) -> Result<bool, sqlx::Error> {
        let filter = &self.query.search.filter;
        if filter.error.is_none() && filter.ordering_key.is_none() {
            return Ok(false);
        }
        // It asks for no id, so that the index by error answers without the table.
        let beyond = "
            select from (select d.id from postrider.deliveries d
                          where d.channel = any ($1) and d.status in ('pending', 'failed') and d.status = any ($2)
                            and ($4 is null or d.ordering_key = $4) and ($5 is null or d.last_error = $5)) d
            offset $11 limit 1";
        let budget = self.budget.saturating_mul(UNFINISHED_BUDGET_FACTOR);
        Ok(self.query.fetch_rows::<()>(self.connection, beyond, self.ids, budget, NO_ARRAYS).await?.is_empty())
    }

    /// Runs `matches` for the ids above `beyond`, the highest one that the budget does not reach.
    async fn read_matches_above(
        self,
        beyond: Option<Uuid>,
        matches: &str,
        arrays: ArrayParameters<'_>,
    ) -> Result<Option<ScanResult>, sqlx::Error> {
        let Some(ids) = beyond.map_or(Some(self.ids), |beyond| self.ids.above(beyond)) else { return Ok(None) };
        let found = self.query.fetch_ids(self.connection, matches, ids, self.wanted, arrays).await?;
        Ok(Some(ScanResult { found, stopped_at: beyond.map(|_| ids.lowest) }))
    }
}

/// A statement that reads the entries of each key from an index, the newest first. It asks for an order that only this
/// index has: a column that is compared by `=` would not count for it. The lateral join keeps the order of the periods.
fn index_scan_sql(SearchIndex { key, predicate, .. }: &SearchIndex, keys: &str, fits: &str, limit: &str) -> String {
    let column = format!("postrider.index_key(id => d.id, key => {key})");
    format!(
        "select e.id from {keys} as k (key) cross join lateral (
             select e.id from periods p cross join lateral (
                 select d.id from postrider.deliveries d
                  where {predicate} and {column} = any (array[postrider.index_key(id => p.id, key => k.key)])
                    and d.id between $9 and $10 and {fits}
                  order by {column} desc, d.id desc limit $11 + 1) e
             {limit}) e"
    )
}
