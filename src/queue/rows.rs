//! Conversions between the engine's types and those of the database.

use std::time::Duration;

use postrider_actors::ChannelName;
use sqlx::postgres::types::PgInterval;

/// Longer durations are cut to this. It is later than any MAX_AGE, and still within the range of a timestamp.
const MAX_INTERVAL: Duration = Duration::from_secs(100 * 365 * 86_400);

/// Converts a duration to PostgreSQL's interval, to the microsecond and up to 100 years.
pub(crate) fn interval(duration: Duration) -> PgInterval {
    let micros = duration.min(MAX_INTERVAL).as_micros();
    PgInterval { months: 0, days: 0, microseconds: i64::try_from(micros).unwrap_or(i64::MAX) }
}

/// Writes hours and seconds, because PostgreSQL 14 reads no field of more than 32 bits.
pub(crate) fn interval_text(duration: Duration) -> String {
    let micros = interval(duration).microseconds;
    format!("{} hours {}.{:06} seconds", micros / 3_600_000_000, micros / 1_000_000 % 3600, micros % 1_000_000)
}

/// Converts the database's microseconds. A negative number means that a clock was set back, and becomes zero.
pub(crate) fn from_micros(micros: i64) -> Duration {
    Duration::from_micros(u64::try_from(micros).unwrap_or(0))
}

/// Converts a count that the schema keeps at or above zero.
pub(crate) fn to_unsigned(count: i32) -> u32 {
    u32::try_from(count).unwrap_or(0)
}

/// Parses the name of a row's channel.
pub(crate) fn parse_channel_name(text: &str) -> Result<ChannelName, sqlx::Error> {
    text.parse().map_err(sqlx::Error::decode)
}
