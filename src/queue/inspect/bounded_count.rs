//! Counts that stop early: they are exact up to a bound.

use std::fmt;

use postrider_actors::Status;
use sqlx::PgConnection;

use crate::queue::inspect::filter::{Filter, Period};
use crate::queue::inspect::search::DeliverySearch;

pub(in crate::queue) const MAX_COUNT: i64 = 10_000;

/// An exact count, or the number at which it stopped: `1,234` or `10,000+`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Counted {
    /// There are at least this many.
    pub least: u64,
    /// There may be more.
    pub more: bool,
}

impl Counted {
    /// Makes a result of a count that stopped at one more than [`MAX_COUNT`].
    pub(in crate::queue) fn from_count(count: i64) -> Self {
        Self { least: u64::try_from(count.min(MAX_COUNT)).unwrap_or(0), more: count > MAX_COUNT }
    }
}

impl fmt::Display for Counted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let digits = self.least.to_string();
        for (index, digit) in digits.chars().enumerate() {
            if index > 0 && (digits.len() - index).is_multiple_of(3) {
                f.write_str(",")?;
            }
            write!(f, "{digit}")?;
        }
        f.write_str(if self.more { "+" } else { "" })
    }
}

/// Counts the deliveries that match `filter`, up to 10,000. It looks as far as [`search`](crate::queue::search) does.
///
/// # Errors
/// The database failed.
pub async fn count(connection: &mut PgConnection, filter: &Filter) -> Result<Counted, sqlx::Error> {
    DeliverySearch::new(filter.clone(), Period::default())
        .count(connection, u32::try_from(MAX_COUNT).unwrap_or(u32::MAX))
        .await
}

impl DeliverySearch {
    /// Counts the matches, up to `limit`. An index alone counts a channel and a status, so that count goes up to
    /// 10,000.
    ///
    /// # Errors
    /// The database failed.
    pub async fn count(&self, connection: &mut PgConnection, limit: u32) -> Result<Counted, sqlx::Error> {
        if self.has_extra_conditions() {
            let (least, more) = self.count_up_to(connection, limit).await?;
            return Ok(Counted { least: least as u64, more });
        }
        let statuses: Vec<&str> =
            self.filter().matching_statuses(&Status::ALL).into_iter().map(Status::as_str).collect();
        let count = sqlx::query_scalar(
            "select pg_catalog.count(*)
               from (select
                       from pg_catalog.unnest($1::text[]) as c (name)
                      cross join pg_catalog.unnest($2::text[]) as s (status)
                      cross join lateral (
                            select from postrider.deliveries d
                             where d.channel = c.name and d.status = s.status
                             order by d.status_since desc, d.id desc
                             limit $3) d
                      limit $3) d",
        );
        let count = count.bind(self.filter().matching_channels(connection).await?).bind(statuses).bind(MAX_COUNT + 1);
        count.persistent(false).fetch_one(connection).await.map(Counted::from_count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_are_exact_up_to_their_bound_and_say_where_they_ended() {
        let shown = [0, 999, 1_234, 10_000, 10_001].map(|count| Counted::from_count(count).to_string());
        assert_eq!(shown, ["0", "999", "1,234", "10,000", "10,000+"]);
    }
}
