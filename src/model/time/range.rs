//! Says why nothing can be in a range of time. An empty list would look as if no message had been recorded.

use chrono::{DateTime, NaiveTime, SecondsFormat, TimeDelta, Utc};

/// A program that asks for everything since its own "now" can be this far ahead. A mistaken time zone is further.
const CLOCK_LEAD: TimeDelta = TimeDelta::minutes(5);

/// The reason why nothing can be in a range.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum EmptyRange {
    /// Both ends are the beginning of one day.
    #[error(
        "the range is empty, because “until” is the first time that it leaves out; for all of {}, end it at {}",
        .0.date_naive(),
        .0.date_naive().succ_opt().unwrap_or_default()
    )]
    OneDate(DateTime<Utc>),
    /// The end is not after the beginning.
    #[error("the range is empty, because “until” ({}) is not later than “since” ({})", shown(.until), shown(.since))]
    Reversed {
        /// The beginning.
        since: DateTime<Utc>,
        /// The end.
        until: DateTime<Utc>,
    },
    /// The range has not begun.
    #[error(
        "the range is empty, because “since” ({}) is in the future; it is now {}, and a time without an offset is in UTC",
        shown(.since),
        shown(.now)
    )]
    Future {
        /// The beginning.
        since: DateTime<Utc>,
        /// The database's time.
        now: DateTime<Utc>,
    },
    /// The least age leaves out all of the range.
    #[error("the range is empty, because nothing since {} has had its status for that long", shown(.0))]
    TooRecent(DateTime<Utc>),
}

fn shown(time: &DateTime<Utc>) -> String {
    time.to_rfc3339_opts(SecondsFormat::Secs, true)
}

impl EmptyRange {
    /// Refuses an end that is not after the beginning.
    pub fn check_order(since: Option<DateTime<Utc>>, until: Option<DateTime<Utc>>) -> Result<(), Self> {
        match since.zip(until) {
            Some((since, until)) if since == until && since.time() == NaiveTime::MIN => Err(Self::OneDate(since)),
            Some((since, until)) if since >= until => Err(Self::Reversed { since, until }),
            _ => Ok(()),
        }
    }

    /// Refuses a beginning in the future, or one that is too recent for a filter by age. `now` is the database's time.
    pub fn check_beginning(
        since: Option<DateTime<Utc>>,
        older_than: Option<std::time::Duration>,
        now: DateTime<Utc>,
    ) -> Result<(), Self> {
        let Some(since) = since else { return Ok(()) };
        if since > now + CLOCK_LEAD {
            return Err(Self::Future { since, now });
        }
        let oldest = (now - since).to_std().unwrap_or_default();
        if older_than.is_some_and(|least| least >= oldest) { Err(Self::TooRecent(since)) } else { Ok(()) }
    }
}
