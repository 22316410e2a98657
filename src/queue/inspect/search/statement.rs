//! The condition of a search in SQL, and the parameters that all its statements share:
//!
//! | | |
//! | --- | --- |
//! | `$1`, `$2` | the channels and the statuses |
//! | `$3` to `$5` | the subject, the ordering key and the error, or null |
//! | `$6` to `$8` | the beginning and the end of the period, and the least time in the status, or null |
//! | `$9`, `$10` | the lowest and the highest id |
//! | `$11` | a number of rows |
//! | `$12` to `$14` | the statement's own [`ArrayParameters`] |
//! | from `$15` | the values of each term |
//!
//! In these statements, `<> 'succeeded'`, `is true` and `offset 0` are
//! [planner hints](crate::queue::connection::plans).

use chrono::{DateTime, Utc};
use postrider_actors::Status;
use sqlx::postgres::{PgArguments, PgRow};
use sqlx::{Arguments, AssertSqlSafe, FromRow, PgConnection};
use uuid::Uuid;

use super::DeliverySearch;
use super::ids::IdRange;
use crate::model::error_kinds::KindTrait;
use crate::queue::rows::interval;
use crate::queue::sql::entered_status_at;

const FIRST_TERM_PARAMETER: usize = 15;

/// The part of the condition that every search has. Each term adds a condition of its own.
///
/// A delivery that is still delayed belongs to the period of its recording, but is not older than any time.
/// Planner hint: the first comparison with `$6` is the one that an index can serve.
const FILTER_CONDITION_SQL: &str = concat! {"d.channel = any ($1) and d.status = any ($2) and ($3 is null or d.subject = $3)
    and ($4 is null or d.ordering_key = $4) and ($5 is null or d.last_error = $5)
    and d.status_since >= coalesce($6, '-infinity')
    and ($6 is null or ", entered_status_at!(), " >= $6)
    and ($7 is null or ", entered_status_at!(), " < $7)
    and d.status_since < coalesce(pg_catalog.statement_timestamp() - $8, 'infinity')"};

/// The parameters `$12` to `$14`.
pub(super) type ArrayParameters<'a> = (&'a [String], &'a [String], &'a [Option<DateTime<Utc>>]);
pub(super) const NO_ARRAYS: ArrayParameters<'static> = (&[], &[], &[]);

/// Runs the statements of one search.
pub(in crate::queue) struct SearchQuery<'a> {
    pub(super) search: &'a DeliverySearch,
    pub(super) channels: Vec<String>,
    pub(super) statuses: Vec<Status>,
    /// The condition for a delivery `d` to match.
    condition: String,
}

impl<'a> SearchQuery<'a> {
    pub(super) fn new(search: &'a DeliverySearch, channels: Vec<String>) -> Self {
        let mut statuses = search.filter.matching_statuses(&Status::ALL);
        // A success has an error only if it was not sent.
        let may_succeed = search.filter.error.is_none_or(|error| KindTrait::NotSent.applies_to(&error.to_string()));
        statuses.retain(|status| may_succeed || *status != Status::Succeeded);
        let terms = search.terms.iter().zip(FIRST_TERM_PARAMETER..);
        let terms =
            terms.map(|(term, number)| format!(" and ({})", term.condition.replace("$0", &format!("${number}"))));
        let condition = format!("{FILTER_CONDITION_SQL}{}", terms.collect::<String>());
        Self { search, channels, statuses, condition }
    }

    /// The condition in a form that no index can serve, so that the planner keeps to the index that a step has chosen.
    pub(super) fn unindexed_condition(&self) -> String {
        format!("({}) is true", self.condition)
    }

    /// Finds up to `limit` matches with one of `statuses` that can still change, the longest in their status first. It
    /// reads as many deliveries as that takes.
    pub(in crate::queue) async fn find_changeable(
        mut self,
        connection: &mut PgConnection,
        statuses: &[Status],
        limit: u32,
    ) -> Result<Vec<Uuid>, sqlx::Error> {
        self.statuses.retain(|status| statuses.contains(status));
        let condition = &self.condition;
        let statement = format!(
            "select d.id from postrider.deliveries d
              where d.status <> 'succeeded' and (d.status <> 'cancelled' or d.ordering_key is null)
                and d.id between $9 and $10 and {condition}
              order by d.status_since, d.id limit $11"
        );
        self.fetch_ids(connection, &statement, self.search.id_range(), limit, NO_ARRAYS).await
    }

    /// The channels of the search, each with those of `statuses` that can match.
    pub(in crate::queue) fn channel_status_pairs(&self, statuses: &[Status]) -> Vec<(&str, Status)> {
        let statuses = statuses.iter().copied().filter(|status| self.statuses.contains(status));
        self.channels
            .iter()
            .flat_map(|channel| statuses.clone().map(move |status| (channel.as_str(), status)))
            .collect()
    }

    /// Finds the next `limit` matches that have had this status since `until` or longer, the longest first. Returns
    /// their ids, the value of the expression `marks` for each, and the last one's time. That time and id are the next
    /// `after`.
    pub(in crate::queue) async fn find_with_rule_bits(
        &self,
        connection: &mut PgConnection,
        (channel, status): (&str, Status),
        (after, until): (Option<(DateTime<Utc>, Uuid)>, DateTime<Utc>),
        marks: &str,
        limit: u32,
    ) -> Result<(Vec<Uuid>, Vec<i32>, Option<DateTime<Utc>>), sqlx::Error> {
        let condition = &self.condition;
        let entered_status_at = entered_status_at!();
        // Arrays are read much faster than as many rows.
        let statement = format!(
            "select coalesce(pg_catalog.array_agg(m.id order by m.status_since, m.id), '{{}}'),
                    coalesce(pg_catalog.array_agg(m.marks order by m.status_since, m.id), '{{}}'), pg_catalog.max(m.status_since)
               from (select d.id, d.status_since, {marks} as marks
                       from postrider.deliveries d
                      where d.channel = $13[1] and d.status = $13[2] and d.status <> 'succeeded'
                        and (d.status_since, d.id) > (coalesce($14[1], '-infinity'), $12[1]::uuid)
                        and {entered_status_at} <= $14[2]
                        -- Planner hint: this ends the scan of the index early, unless it may have delayed deliveries.
                        and ($13[2] = 'pending' or d.status_since <= least($7, $14[2]))
                        and d.id between $9 and $10 and {condition}
                      order by d.status_since, d.id limit $11) m"
        );

        let (since, id) = after.unzip();
        let id = [id.unwrap_or_default().to_string()];
        let pair = [channel.to_owned(), status.to_string()];
        let mut rows = self
            .fetch_rows(connection, &statement, self.search.id_range(), limit, (&id, &pair, &[since, Some(until)]))
            .await?;
        rows.pop().ok_or(sqlx::Error::RowNotFound)
    }

    pub(super) async fn fetch_ids(
        &self,
        connection: &mut PgConnection,
        statement: &str,
        ids: IdRange,
        number: u32,
        arrays: ArrayParameters<'_>,
    ) -> Result<Vec<Uuid>, sqlx::Error> {
        Ok(self.fetch_rows(connection, statement, ids, number, arrays).await?.into_iter().map(|(id,)| id).collect())
    }

    /// Runs a statement. It is not kept, so that each run is planned for its own values.
    pub(super) async fn fetch_rows<T: for<'r> FromRow<'r, PgRow> + Send + Unpin>(
        &self,
        connection: &mut PgConnection,
        statement: &str,
        ids: IdRange,
        number: u32,
        arrays: ArrayParameters<'_>,
    ) -> Result<Vec<T>, sqlx::Error> {
        let arguments = self.build_arguments(ids, number, arrays).map_err(sqlx::Error::Encode)?;
        sqlx::query_as_with(AssertSqlSafe(statement), arguments).persistent(false).fetch_all(connection).await
    }

    fn build_arguments(
        &self,
        ids: IdRange,
        number: u32,
        arrays: ArrayParameters<'_>,
    ) -> Result<PgArguments, sqlx::error::BoxDynError> {
        let DeliverySearch { filter, period, terms, .. } = self.search;
        let mut arguments = PgArguments::default();
        arguments.add(&self.channels)?;
        arguments.add(self.statuses.iter().copied().map(Status::as_str).collect::<Vec<_>>())?;
        arguments.add(&filter.subject)?;
        arguments.add(&filter.ordering_key)?;
        arguments.add(filter.error.map(|reason| reason.to_string()))?;
        arguments.add(period.since)?;
        arguments.add(period.until)?;
        arguments.add(filter.older_than.map(interval))?;
        arguments.add(ids.lowest)?;
        arguments.add(ids.highest)?;
        arguments.add(i64::from(number))?;
        arguments.add(arrays.0)?;
        arguments.add(arrays.1)?;
        arguments.add(arrays.2)?;
        for term in terms {
            arguments.add(&term.values)?;
        }
        Ok(arguments)
    }
}
