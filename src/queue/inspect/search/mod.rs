//! The search for deliveries. Lists, counts and operations on many deliveries all use it.
//!
//! Lists are sorted by id, the newest first. An id never changes, so a cursor neither skips nor repeats a delivery whose status
//! changes. A page is read in a few steps, each over a lower range of ids. A step asks one [`Way`] of walking the ids for the
//! lowest id that a bounded number of reads can reach. One statement then finds all matches down to that id.

mod ids;
mod statement;
mod term;
mod ways;

use std::time::{Duration, Instant};

use chrono::{DateTime, Utc};
use postrider_actors::Status;
use sqlx::PgConnection;
use uuid::Uuid;

pub(in crate::queue) use self::ids::first_id_at;
use self::ids::{Ids, time_of};
pub(in crate::queue) use self::statement::Statements;
pub(crate) use self::term::{Index, Term};
use self::ways::Way;
use crate::queue::inspect::filter::{Filter, Period};
use crate::queue::inspect::list::{DeliveryRow, get_all};

/// The deliveries that a short step looks at. It fills the page if matches are frequent.
const SHORT_STEP: u32 = 1_000;
/// The deliveries that a long step looks at.
const LONG_STEP: u32 = 10_000;

/// Describes deliveries. They must match the filter, the period and every term.
#[derive(Debug, Clone, Default)]
pub struct DeliverySearch {
    filter: Filter,
    period: Period,
    terms: Vec<Term>,
    only: Option<Uuid>,
    patience: Duration,
}

/// One page of a search.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct SearchPage {
    /// The newest first.
    pub rows: Vec<DeliveryRow>,
    /// The cursor of the next page. The list ends only if there is none.
    pub next: Option<Uuid>,
    /// Set if the page is short because the search stopped early. Deliveries that were recorded before this time may match
    /// too, and the next page goes on there.
    pub back_to: Option<DateTime<Utc>>,
}

/// The ids that some steps found, and the lowest id that they covered if any are left below it.
struct Walked {
    found: Vec<Uuid>,
    stopped_at: Option<Uuid>,
}

impl DeliverySearch {
    /// Deliveries that match `filter` and entered their status in `period`.
    pub fn new(filter: Filter, period: Period) -> Self {
        let terms = filter.owner.iter().map(|owner| Term::owners(vec![owner.clone()])).collect();
        Self { filter, period, terms, ..Self::default() }
    }

    /// Lets a page that is not full go on searching for this long.
    #[must_use]
    pub fn for_up_to(self, patience: Duration) -> Self {
        Self { patience, ..self }
    }

    /// Adds a condition. The search reads the index of the latest term first, so add the most selective one last.
    pub(crate) fn and(mut self, term: Term) -> Self {
        self.terms.insert(0, term);
        self
    }

    /// Returns this search with another status.
    pub(crate) fn in_status(&self, status: Status) -> Self {
        let filter = Filter { status: Some(status), ..self.filter.clone() };
        Self { filter, patience: Duration::ZERO, ..self.clone() }
    }

    pub(crate) fn only(self, id: Uuid) -> Self {
        Self { only: Some(id), ..self }
    }

    /// Lists up to `limit` deliveries behind the cursor `after`, which is the [`SearchPage::next`] of the previous page.
    ///
    /// # Errors
    /// The database failed.
    pub async fn page(
        &self,
        connection: &mut PgConnection,
        after: Option<Uuid>,
        limit: u32,
    ) -> Result<SearchPage, sqlx::Error> {
        // One more shows whether the list goes on.
        let Walked { mut found, stopped_at } = self.walk(connection, after, limit.saturating_add(1)).await?;
        let (has_more, is_short) = (found.len() > limit as usize, found.len() < limit as usize);
        found.truncate(limit as usize);
        let next = if has_more { found.last().copied() } else { stopped_at };
        let mut rows = get_all(connection, &found).await?;
        rows.retain(|row| self.filter.status.is_none_or(|status| row.status == status.as_str()));
        rows.sort_unstable_by_key(|row| std::cmp::Reverse(row.id));
        Ok(SearchPage { rows, next, back_to: stopped_at.filter(|_| is_short).map(time_of) })
    }

    /// The first page, for callers that ask for no other. If the search stops early, this adds older deliveries that have
    /// not succeeded. Those are few enough to look through, and they are the ones that operators must see.
    ///
    /// # Errors
    /// The database failed.
    pub async fn first(&self, connection: &mut PgConnection, limit: u32) -> Result<SearchPage, sqlx::Error> {
        let mut page = self.page(connection, None, limit).await?;
        if page.back_to.is_some() && self.filter.status.is_none() {
            for status in [Status::Pending, Status::Failed, Status::Cancelled] {
                page.rows.extend(self.in_status(status).page(connection, page.next, limit).await?.rows);
            }
            page.rows.sort_unstable_by_key(|row| std::cmp::Reverse(row.id));
            page.rows.dedup_by_key(|row| row.id);
            page.rows.truncate(limit as usize);
        }
        Ok(page)
    }

    /// Whether the first step finds a match. That is exact for a single term with an index.
    pub(crate) async fn finds_at_once(&self, connection: &mut PgConnection) -> Result<bool, sqlx::Error> {
        let (statements, (way, budget)) = (self.statements(connection).await?, self.steps()[0]);
        Ok(way.step(connection, &statements, self.ids(), budget, 1).await?.is_some_and(|step| !step.found.is_empty()))
    }

    /// Counts up to `most` matches, and returns whether there may be more.
    pub(super) async fn count_to(
        &self,
        connection: &mut PgConnection,
        most: u32,
    ) -> Result<(usize, bool), sqlx::Error> {
        let Walked { found, stopped_at } = self.walk(connection, None, most.saturating_add(1)).await?;
        Ok((found.len().min(most as usize), found.len() > most as usize || stopped_at.is_some()))
    }

    pub(in crate::queue) const fn filter(&self) -> &Filter {
        &self.filter
    }

    /// Whether it has conditions besides channel and status.
    pub(super) fn is_narrow(&self) -> bool {
        self.filter.is_narrow() || self.period != Period::default() || !self.terms.is_empty() || self.only.is_some()
    }

    pub(in crate::queue) async fn statements(
        &self,
        connection: &mut PgConnection,
    ) -> Result<Statements<'_>, sqlx::Error> {
        Ok(Statements::new(self, self.filter.channels(connection).await?))
    }

    fn ids(&self) -> Ids {
        self.only.map_or(Ids::ALL, |id| Ids { lowest: id, highest: id })
    }

    /// The steps of one page. Only the data can tell which index is best, so each gets a short step.
    fn steps(&self) -> Vec<(Way<'_>, u32)> {
        let indexed = self.terms.iter().filter(|term| term.has_index() && self.only.is_none());
        let mut steps: Vec<_> = indexed.map(|term| (Way::Term(term), SHORT_STEP)).collect();
        if steps.is_empty() {
            steps.push((Way::Newest, SHORT_STEP));
        }
        let Filter { channel, status, error, older_than, .. } = &self.filter;
        let has_time = older_than.is_some() || self.period != Period::default();
        if channel.is_some() || status.is_some() || error.is_some() || has_time {
            steps.extend([(Way::Status, SHORT_STEP), (Way::Status, LONG_STEP)]);
        }
        steps.push((steps[0].0, LONG_STEP));
        steps
    }

    async fn walk(&self, connection: &mut PgConnection, after: Option<Uuid>, most: u32) -> Result<Walked, sqlx::Error> {
        let (began, steps) = (Instant::now(), self.steps());
        let statements = self.statements(connection).await?;
        let mut walked = Walked { found: Vec::new(), stopped_at: after };
        let further = std::iter::repeat((steps[0].0, LONG_STEP)).take_while(|_| began.elapsed() < self.patience);
        for (way, budget) in steps.iter().copied().chain(further) {
            let Some(ids) = self.ids().below(walked.stopped_at) else {
                return Ok(Walked { stopped_at: None, ..walked });
            };
            let wanted = most - u32::try_from(walked.found.len()).unwrap_or(most);
            let Some(step) = way.step(connection, &statements, ids, budget.max(wanted), wanted).await? else {
                continue;
            };
            walked.found.extend(step.found);
            walked.stopped_at = step.stopped_at;
            if walked.stopped_at.is_none() || walked.found.len() >= most as usize {
                break;
            }
        }
        Ok(walked)
    }
}
