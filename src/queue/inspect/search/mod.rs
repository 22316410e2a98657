//! The search for deliveries. Lists, counts and operations on many deliveries all use it.
//!
//! Lists are sorted by id, the newest first. An id never changes, so a cursor neither skips nor repeats a delivery
//! whose status changes. A page is read in a few steps, each over a lower range of ids. A step asks one
//! [`ScanStrategy`] for the lowest id that a bounded number of reads can reach. One statement then finds all matches
//! down to that id.

mod ids;
mod statement;
mod strategy;
mod term;

use std::time::{Duration, Instant};

use chrono::{DateTime, Utc};
use postrider_actors::Status;
use sqlx::PgConnection;
use uuid::Uuid;

pub(in crate::queue) use self::ids::first_id_at;
use self::ids::{IdRange, timestamp_of};
pub(in crate::queue) use self::statement::SearchQuery;
use self::strategy::ScanStrategy;
pub(crate) use self::term::{SearchIndex, SearchTerm};
use crate::queue::inspect::filter::{Filter, Period};
use crate::queue::inspect::list::{DeliveryRow, get_by_ids};

/// The deliveries that a short step scans. It fills the page if matches are frequent.
const SHORT_STEP_ROWS: u32 = 1_000;
const LONG_STEP_ROWS: u32 = 10_000;

/// Describes deliveries. They must match the filter, the period and every term.
#[derive(Debug, Clone, Default)]
pub struct DeliverySearch {
    filter: Filter,
    period: Period,
    terms: Vec<SearchTerm>,
    only_id: Option<Uuid>,
    /// Leaves out a channel that the index of a term lacks.
    skipped_channel: Option<&'static str>,
    time_budget: Duration,
}

/// One page of a search.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct SearchPage {
    /// The newest first.
    pub rows: Vec<DeliveryRow>,
    /// The cursor of the next page. The list ends only if there is none.
    pub next: Option<Uuid>,
    /// Set if the page is short because the search stopped early. Deliveries that were recorded before this time may
    /// match too, and the next page goes on there.
    pub back_to: Option<DateTime<Utc>>,
}

/// The ids that some steps found, and the lowest id that they covered if any are left below it.
struct ScanResult {
    found: Vec<Uuid>,
    stopped_at: Option<Uuid>,
}

impl DeliverySearch {
    /// Deliveries that match `filter` and entered their status in `period`.
    pub fn new(filter: Filter, period: Period) -> Self {
        let terms = filter.owner.iter().map(|owner| SearchTerm::from_owners(vec![owner.clone()])).collect();
        Self { filter, period, terms, ..Self::default() }
    }

    /// Lets a page that is not full go on searching for this long.
    #[must_use]
    pub fn for_up_to(self, time_budget: Duration) -> Self {
        Self { time_budget, ..self }
    }

    /// Adds a condition. The search reads the index of the latest term first, so add the most selective one last.
    pub(crate) fn with_term(mut self, term: SearchTerm) -> Self {
        self.terms.insert(0, term);
        self
    }

    /// Returns this search with another status.
    pub(crate) fn with_status(&self, status: Status) -> Self {
        let filter = Filter { status: Some(status), ..self.filter.clone() };
        Self { filter, time_budget: Duration::ZERO, ..self.clone() }
    }

    pub(crate) fn with_id(self, id: Uuid) -> Self {
        Self { only_id: Some(id), ..self }
    }

    /// Lists up to `limit` deliveries behind the cursor `after`, which is the [`SearchPage::next`] of the previous
    /// page.
    ///
    /// # Errors
    /// The database failed.
    pub async fn page(
        &self,
        connection: &mut PgConnection,
        mut after: Option<Uuid>,
        limit: u32,
    ) -> Result<SearchPage, sqlx::Error> {
        loop {
            // One more shows whether the list goes on.
            let ScanResult { mut found, stopped_at } = self.scan(connection, after, limit.saturating_add(1)).await?;
            let has_more = found.len() > limit as usize;
            let is_short = found.len() < limit as usize;
            found.truncate(limit as usize);
            let next = if has_more { found.last().copied() } else { stopped_at };

            let mut rows = get_by_ids(connection, &found).await?;
            rows.retain(|row| self.filter.status.is_none_or(|status| row.status == status.as_str()));
            rows.sort_unstable_by_key(|row| std::cmp::Reverse(row.id));

            // All deliveries of a full page may have changed meanwhile. Without a row, `Found` would end the list.
            let has_lost_all = rows.is_empty() && !found.is_empty() && !is_short;
            if !has_lost_all || next.is_none() {
                return Ok(SearchPage { rows, next, back_to: stopped_at.filter(|_| is_short).map(timestamp_of) });
            }
            after = next;
        }
    }

    /// The first page, for callers that ask for no other. If the search stops early, this adds older deliveries that
    /// have not succeeded. Those are few enough to look through, and they are the ones that operators must see. It also
    /// adds the older matches that an index has.
    ///
    /// # Errors
    /// The database failed.
    pub async fn first(&self, connection: &mut PgConnection, limit: u32) -> Result<SearchPage, sqlx::Error> {
        let mut page = self.page(connection, None, limit).await?;
        let unsucceeded = [Status::Pending, Status::Failed, Status::Cancelled];
        self.add_older_matches(connection, &mut page, &unsucceeded, limit).await?;
        Ok(page)
    }

    /// Adds the older matches that an index has to a first page that has stopped early. A later page has them again.
    #[cfg(feature = "http")]
    pub(crate) async fn add_indexed_matches(
        &self,
        connection: &mut PgConnection,
        page: &mut SearchPage,
        limit: u32,
    ) -> Result<(), sqlx::Error> {
        // The index deliveries_order has only these.
        let unfinished = [Status::Pending, Status::Failed];
        let statuses: &[Status] = if self.filter.ordering_key.is_some() { &unfinished } else { &[] };
        self.add_older_matches(connection, page, statuses, limit).await
    }

    /// Adds matches to a page that has stopped early: those with one of `statuses`, and those in the index of a term
    /// that the search could not use because it lacks a channel.
    async fn add_older_matches(
        &self,
        connection: &mut PgConnection,
        page: &mut SearchPage,
        statuses: &[Status],
        limit: u32,
    ) -> Result<(), sqlx::Error> {
        if page.back_to.is_none() {
            return Ok(());
        }

        let statuses = statuses.iter().filter(|_| self.filter.status.is_none());
        let mut searches: Vec<Self> = statuses.map(|status| self.with_status(*status)).collect();
        let skipped_channel = self.terms.iter().find_map(|term| term.unindexed_channel);
        if skipped_channel.is_some() && self.filter.channel.is_none() {
            searches.push(Self { skipped_channel, time_budget: Duration::ZERO, ..self.clone() });
        }

        for search in searches {
            page.rows.extend(search.page(connection, page.next, limit).await?.rows);
        }
        page.rows.sort_unstable_by_key(|row| std::cmp::Reverse(row.id));
        page.rows.dedup_by_key(|row| row.id);
        page.rows.truncate(limit as usize);
        Ok(())
    }

    /// Whether the first step finds a match. That is exact for a single term with an index.
    pub(crate) async fn has_match_in_first_step(&self, connection: &mut PgConnection) -> Result<bool, sqlx::Error> {
        let query = self.build_query(connection).await?;
        let (strategy, budget) = self.plan_steps(&query.channels)[0];
        Ok(strategy
            .run_step(connection, &query, self.id_range(), budget, 1)
            .await?
            .is_some_and(|step| !step.found.is_empty()))
    }

    /// Counts up to `limit` matches, and returns whether there may be more.
    pub(super) async fn count_up_to(
        &self,
        connection: &mut PgConnection,
        limit: u32,
    ) -> Result<(usize, bool), sqlx::Error> {
        let ScanResult { found, stopped_at } = self.scan(connection, None, limit.saturating_add(1)).await?;
        Ok((found.len().min(limit as usize), found.len() > limit as usize || stopped_at.is_some()))
    }

    pub(in crate::queue) const fn filter(&self) -> &Filter {
        &self.filter
    }

    /// Whether it has conditions besides channel and status.
    pub(super) fn has_extra_conditions(&self) -> bool {
        self.filter.has_extra_conditions()
            || self.period != Period::default()
            || !self.terms.is_empty()
            || self.only_id.is_some()
    }

    pub(in crate::queue) async fn build_query(
        &self,
        connection: &mut PgConnection,
    ) -> Result<SearchQuery<'_>, sqlx::Error> {
        let mut channels = self.filter.matching_channels(connection).await?;
        channels.retain(|channel| Some(channel.as_str()) != self.skipped_channel);
        Ok(SearchQuery::new(self, channels))
    }

    fn id_range(&self) -> IdRange {
        self.only_id.map_or(IdRange::ALL, |id| IdRange { lowest: id, highest: id })
    }

    /// The steps of one page. Only the data can tell which index is best, so each gets a short step.
    fn plan_steps(&self, channels: &[String]) -> Vec<(ScanStrategy<'_>, u32)> {
        let indexed = self.terms.iter().filter(|term| term.has_index_for(channels) && self.only_id.is_none());
        let mut steps: Vec<_> = indexed.map(|term| (ScanStrategy::Term(term), SHORT_STEP_ROWS)).collect();
        if steps.is_empty() {
            steps.push((ScanStrategy::Newest, SHORT_STEP_ROWS));
        }
        let Filter { channel, status, error, older_than, .. } = &self.filter;
        let has_time = older_than.is_some() || self.period != Period::default();
        if channel.is_some() || status.is_some() || error.is_some() || has_time {
            steps.extend([(ScanStrategy::Status, SHORT_STEP_ROWS), (ScanStrategy::Status, LONG_STEP_ROWS)]);
        }
        steps.push((steps[0].0, LONG_STEP_ROWS));
        steps
    }

    /// Finds up to `limit` matches with ids below `after`. After the planned steps, it repeats the first strategy in
    /// long steps until the time budget is spent.
    async fn scan(
        &self,
        connection: &mut PgConnection,
        after: Option<Uuid>,
        limit: u32,
    ) -> Result<ScanResult, sqlx::Error> {
        let began = Instant::now();
        let query = self.build_query(connection).await?;
        let steps = self.plan_steps(&query.channels);

        let mut scanned = ScanResult { found: Vec::new(), stopped_at: after };
        let long_steps =
            std::iter::repeat((steps[0].0, LONG_STEP_ROWS)).take_while(|_| began.elapsed() < self.time_budget);
        for (strategy, row_budget) in steps.iter().copied().chain(long_steps) {
            let Some(ids) = self.id_range().below(scanned.stopped_at) else {
                return Ok(ScanResult { stopped_at: None, ..scanned });
            };

            let still_wanted = limit - u32::try_from(scanned.found.len()).unwrap_or(limit);
            let Some(step) =
                strategy.run_step(connection, &query, ids, row_budget.max(still_wanted), still_wanted).await?
            else {
                continue;
            };

            scanned.found.extend(step.found);
            scanned.stopped_at = step.stopped_at;
            if scanned.stopped_at.is_none() || scanned.found.len() >= limit as usize {
                break;
            }
        }
        Ok(scanned)
    }
}
