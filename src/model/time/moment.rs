//! Parses points in time as operators write them: `2026-01-31T09:30:00Z`, `2026-01-31 09:30`, `2026-01-31`, or `3h` for
//! three hours ago.

use std::str::FromStr;
use std::time::Duration;

use chrono::{DateTime, NaiveDate, NaiveDateTime, NaiveTime, Utc};
use serde::{Deserialize, Deserializer};

use super::duration::{self, ParseDurationError};

/// A point in time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Moment {
    /// This time.
    At(DateTime<Utc>),
    /// The beginning of this day in UTC.
    Day(NaiveDate),
    /// This long before the database's time.
    Ago(Duration),
}

/// The reason why a text is not a time.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ParseTimeError {
    /// The text is neither a time nor a duration.
    #[error("expected a time such as '2026-01-31 09:30' (UTC), 2026-01-31T09:30:00+01:00, or 3h for three hours ago")]
    Malformed,
    /// A date does not begin with a whole year.
    #[error(
        "a date must begin with all four digits of its year, as in 2026-01-31, because others can be read in several ways"
    )]
    YearNotFirst,
    /// An offset has a space in place of its sign.
    #[error("the offset has no sign; in a URL, write + as %2B")]
    NoSign,
    /// The text is meant as a duration.
    #[error(transparent)]
    Age(ParseDurationError),
}

impl Moment {
    /// The time, given the database's clock.
    pub fn resolve(self, now: DateTime<Utc>) -> DateTime<Utc> {
        match self {
            Self::At(time) => time,
            Self::Day(day) => day.and_time(NaiveTime::MIN).and_utc(),
            Self::Ago(before) => now - before.min(duration::MAX_DURATION),
        }
    }
}

/// A time without an offset is in UTC, like the times that Postrider prints. A date is the beginning of its day.
impl FromStr for Moment {
    type Err = ParseTimeError;

    fn from_str(text: &str) -> Result<Self, ParseTimeError> {
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        match duration::parse(text.strip_suffix(" ago").unwrap_or(&text)) {
            Ok(before) => return Ok(Self::Ago(before)),
            Err(ParseDurationError::Malformed | ParseDurationError::NoUnit(_)) => {}
            Err(error) => return Err(ParseTimeError::Age(error)),
        }
        if lacks_leading_year(&text) {
            return Err(ParseTimeError::YearNotFirst);
        }
        let has_lost_plus =
            || text.rsplit_once(' ').and_then(|(time, offset)| parse_absolute(&format!("{time}+{offset}"))).is_some();
        parse_absolute(&text)
            .ok_or_else(|| if has_lost_plus() { ParseTimeError::NoSign } else { ParseTimeError::Malformed })
    }
}

impl<'de> Deserialize<'de> for Moment {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
    }
}

/// Whether the text is a date that begins with a day, a month or a short year. chrono would read `28-12-26` as the
/// year 28.
fn lacks_leading_year(text: &str) -> bool {
    let mut numbers = text.split(['-', '/', '.']);
    let Some(first) = numbers.next().filter(|_| numbers.count() >= 2) else { return false };
    // A browser turns the year 26 into 0026. Programs write 0000 or 0001 for the beginning of time.
    first.trim().parse::<u32>().is_ok_and(|year| first.len() < 4 || (2..1000).contains(&year))
}

fn parse_absolute(text: &str) -> Option<Moment> {
    // chrono also reads years before the first that PostgreSQL can hold. Those after 9999 have a plus.
    let (year, _) = text.strip_prefix('+').unwrap_or(text).split_at_checked(4)?;
    if !year.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    if let Ok(time) = text.parse() {
        return Some(Moment::At(time));
    }
    let text = text.replace('/', "-").to_uppercase();
    let text = text.strip_suffix("UTC").or_else(|| text.strip_suffix("GMT")).unwrap_or(&text);
    let text = if text.contains('T') { text.to_owned() } else { text.trim_end().replacen(' ', "T", 1) };
    let text = text.replace(' ', "");
    let with_offset = ["%Y-%m-%dT%H:%M:%S%.f%#z", "%Y-%m-%dT%H:%M%#z"];
    let without = ["%Y-%m-%dT%H:%M:%S%.f", "%Y-%m-%dT%H:%M"];
    let with_offset = with_offset.iter().find_map(|form| DateTime::parse_from_str(&text, form).ok());
    let in_utc = || without.iter().find_map(|form| NaiveDateTime::parse_from_str(&text, form).ok());
    let time = with_offset.map(|time| time.to_utc()).or_else(|| Some(in_utc()?.and_utc()));
    time.map(Moment::At).or_else(|| text.parse().ok().map(Moment::Day))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Moment, ParseTimeError> {
        text.parse()
    }

    #[test]
    fn times_are_read_as_people_type_them() {
        let half_past_nine = Ok(Moment::At("2026-01-31T09:30:00Z".parse().unwrap()));
        for text in [
            "2026-01-31T09:30:00Z",
            "2026-01-31t09:30:00z",
            "2026-01-31T09:30",
            "2026-01-31 09:30:00.000",
            " 2026-01-31 09:30 ",
            "2026-01-31\u{a0} 09:30\r\n",
            "2026/1/31 9:30",
            "2026-01-31 09:30 UTC",
            "2026-01-31 09:30:00 UTC",
            "2026-01-31T09:30 UTC",
            "2026-01-31 09:30 Z",
            "2026-01-31T10:30:00+01:00",
            "2026-01-31T10:30 +01:00",
            "2026-01-31 10:30:00+01",
            "2026-01-31 10:30 +0100",
        ] {
            assert_eq!(parse(text), half_past_nine, "{text}");
        }
        assert_eq!(parse("2026-01-31").unwrap().resolve(Utc::now()).to_rfc3339(), "2026-01-31T00:00:00+00:00");
        for text in ["0001-01-01T00:00:00Z", "9999-12-31T23:59:59.999999Z", "+10000-01-01T00:00:00Z"] {
            assert_eq!(parse(text), Ok(Moment::At(text.parse().unwrap())));
        }
        for text in ["3h", "3 hours ago"] {
            assert_eq!(parse(text), Ok(Moment::Ago(Duration::from_secs(3 * 3600))), "{text}");
        }
    }

    #[test]
    fn a_time_that_could_be_misread_is_refused_with_its_cause() {
        for text in ["28-12-26", "28-12-26 09:30", "1-2-2026", "31.01.2026", "01/02/2026", "0026-12-28T09:30"] {
            assert_eq!(parse(text), Err(ParseTimeError::YearNotFirst), "{text}");
        }
        assert_eq!(parse("2026-01-31T10:30:00 01:00"), Err(ParseTimeError::NoSign));
        assert_eq!(parse("3M ago"), Err(ParseTimeError::Age(ParseDurationError::MinutesOrMonths)));
        for text in [
            "",
            "yesterday",
            "2026-13-01",
            "10",
            "1769851800",
            "2026-01-31 9:30 PM",
            "2026-01-31 09:30 CET",
            "-5000-01-01",
        ] {
            assert_eq!(parse(text), Err(ParseTimeError::Malformed), "{text}");
        }
    }
}
