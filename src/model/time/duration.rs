//! Parses durations as operators write them: `250ms`, `10s`, `5m`, `1h30m`, `7 days`.

use std::time::Duration;

/// The longest duration that a setting may have: ten years.
pub(crate) const MAX_DURATION: Duration = Duration::from_secs(3650 * 86_400);
/// humantime panics if the parts add up to exactly 2^64 seconds, which takes more digits than this.
const MAX_DIGITS: usize = 15;

/// The reason why a text is not a duration.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ParseDurationError {
    /// The text does not consist of numbers with units.
    #[error("expected numbers with a unit in lower case (ms, s, m, h, d or w), such as 250ms, 10s or 1h30m")]
    Malformed,
    /// A number has no unit.
    #[error("the unit is missing: write {0}s for seconds, or use ms, m, h or d")]
    NoUnit(u64),
    /// The unit is a capital `M`, which humantime reads as months.
    #[error("M can mean minutes or months: write m for minutes, or days such as 90d")]
    MinutesOrMonths,
    /// The duration is longer than ten years.
    #[error("the longest duration is 3650d")]
    TooLong,
}

/// Parses numbers, each with its unit. The result has whole milliseconds, as PostgreSQL's timeouts do.
pub fn parse(text: &str) -> Result<Duration, ParseDurationError> {
    if text.bytes().filter(u8::is_ascii_digit).count() > MAX_DIGITS {
        return Err(ParseDurationError::Malformed);
    }

    match humantime::parse_duration(text) {
        // The library takes a bare 0. As a retention, its author may mean "no limit", and would lose everything.
        Ok(_) if text == "0" => Err(ParseDurationError::NoUnit(0)),
        Ok(_) if text.contains('M') => Err(ParseDurationError::MinutesOrMonths),
        Ok(duration) if duration > MAX_DURATION => Err(ParseDurationError::TooLong),
        Ok(duration) => Ok(Duration::from_millis(duration.as_millis() as u64)),
        Err(humantime::DurationError::UnknownUnit { unit, value, .. }) if unit.is_empty() => {
            Err(ParseDurationError::NoUnit(value))
        }
        Err(_) => Err(ParseDurationError::Malformed),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_with_units_add_up() {
        for (text, millis) in [
            ("0s", 0),
            ("250ms", 250),
            ("1500us", 1),
            ("10s", 10_000),
            ("5m", 300_000),
            ("1h30m", 5_400_000),
            ("1.5h", 5_400_000),
            ("3 hours", 10_800_000),
            ("7 days", 604_800_000),
            ("2w", 1_209_600_000),
            ("3650d", 315_360_000_000),
        ] {
            assert_eq!(parse(text), Ok(Duration::from_millis(millis)), "{text}");
        }
        for text in ["90s", "90 s", "90\u{a0}s", " 1m 30s ", "1 minute 30 seconds", "1min30sec"] {
            assert_eq!(parse(text), Ok(Duration::from_secs(90)), "{text}");
        }
    }

    #[test]
    fn a_capital_m_is_refused() {
        for text in ["3M", "3 M", "3M 2d", "1h30M", "1440M", "0.5M"] {
            assert_eq!(parse(text), Err(ParseDurationError::MinutesOrMonths), "{text}");
        }
    }

    #[test]
    fn malformed_and_too_long_durations_are_refused() {
        assert_eq!(parse("10"), Err(ParseDurationError::NoUnit(10)));
        assert_eq!(parse("0"), Err(ParseDurationError::NoUnit(0)));
        for text in ["", "s", "-1s", "1,5s", "10x", "ten", "1H30M", "18446744073709551615s 1000ms"] {
            assert_eq!(parse(text), Err(ParseDurationError::Malformed), "{text:?}");
        }
        for text in ["3651d", "11 years"] {
            assert_eq!(parse(text), Err(ParseDurationError::TooLong), "{text}");
        }
    }
}
