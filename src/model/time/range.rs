//! Says why nothing can be in a range of time. An empty list would look as if no message had been recorded.

use chrono::{DateTime, NaiveTime, SecondsFormat, TimeDelta, Utc};

/// A program that asks for everything since its own "now" can be this far ahead. A mistaken time zone is further.
const MAX_CLOCK_SKEW: TimeDelta = TimeDelta::minutes(5);

/// The reason why nothing can be in a range.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum EmptyRangeError {
    /// Both ends are the beginning of one day.
    #[error(
        "the range is empty, because “until” is the first time that it leaves out; for all of {}, end it at {}",
        .0.date_naive(),
        .0.date_naive().succ_opt().unwrap_or_default()
    )]
    OneDate(DateTime<Utc>),
    /// The end is not after the beginning.
    #[error("the range is empty, because “until” ({}) is not later than “since” ({})", format_time(.until), format_time(.since))]
    Reversed {
        /// The beginning.
        since: DateTime<Utc>,
        /// The end.
        until: DateTime<Utc>,
    },
    /// The range has not begun.
    #[error(
        "the range is empty, because “since” ({}) is in the future; it is now {}, and a time without an offset is in UTC",
        format_time(.since),
        format_time(.now)
    )]
    Future {
        /// The beginning.
        since: DateTime<Utc>,
        /// The database's time.
        now: DateTime<Utc>,
    },
    /// The minimum age leaves out all of the range.
    #[error("the range is empty, because nothing since {} has had its status for that long", format_time(.0))]
    TooRecent(DateTime<Utc>),
}

fn format_time(time: &DateTime<Utc>) -> String {
    time.to_rfc3339_opts(SecondsFormat::Secs, true)
}

impl EmptyRangeError {
    /// Refuses an end that is not after the beginning.
    pub fn check_order(since: Option<DateTime<Utc>>, until: Option<DateTime<Utc>>) -> Result<(), Self> {
        match since.zip(until) {
            Some((since, until)) if since == until && since.time() == NaiveTime::MIN => Err(Self::OneDate(since)),
            Some((since, until)) if since >= until => Err(Self::Reversed { since, until }),
            _ => Ok(()),
        }
    }

    /// Refuses a beginning in the future, or one that is too recent for a filter by age. `now` is the database's time.
    pub fn check_start(
        since: Option<DateTime<Utc>>,
        older_than: Option<std::time::Duration>,
        now: DateTime<Utc>,
    ) -> Result<(), Self> {
        let Some(since) = since else { return Ok(()) };
        if since > now + MAX_CLOCK_SKEW {
            return Err(Self::Future { since, now });
        }
        let oldest = (now - since).to_std().unwrap_or_default();
        if older_than.is_some_and(|min_age| min_age >= oldest) { Err(Self::TooRecent(since)) } else { Ok(()) }
    }
}
