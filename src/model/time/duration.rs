//! Parses durations as operators write them: `250ms`, `10s`, `5m`, `1h30m`, `7 days`.

use std::time::Duration;

/// The longest duration that a setting may have: ten years.
pub(crate) const MAX_DURATION: Duration = Duration::from_secs(3650 * 86_400);

const MILLIS_PER_MINUTE: u64 = 60_000;
const MILLIS_PER_DAY: u64 = 86_400_000;
/// More months would exceed [`MAX_DURATION`], so a larger number before `M` means minutes.
const MAX_MONTHS: u64 = 120;

/// The reason why a text is not a duration.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ParseDurationError {
    /// The text does not consist of numbers with units.
    #[error("expected whole numbers with a unit (ms, s, m, h, d or w), such as 250ms, 10s or 1h30m")]
    Malformed,
    /// A number has no unit.
    #[error("the unit is missing: write {0}s for seconds, or use ms, m, h or d")]
    NoUnit(String),
    /// The unit is a capital `M`.
    #[error("M can mean minutes or months: write {0}m for minutes, or days such as {days}d", days = .0.saturating_mul(30))]
    MinutesOrMonths(u64),
    /// The unit is months or years.
    #[error("months and years differ in length: write days, such as {0}d")]
    CalendarUnit(u64),
    /// The duration is longer than ten years.
    #[error("the longest duration is 3650d")]
    TooLong,
}

/// Parses whole numbers, each with its unit, in any letter case. `1M` is a minute, as in earlier releases.
pub fn parse(text: &str) -> Result<Duration, ParseDurationError> {
    sum_parts(&parse_parts(text)?)
}

/// Parses a duration that decides which deliveries are deleted, cancelled or listed. It refuses `3M`, which can mean
/// months.
pub fn parse_age(text: &str) -> Result<Duration, ParseDurationError> {
    let parts = parse_parts(text)?;
    // Units go from large to small, so `1H30M` and `1M 30S` have minutes.
    let is_before_seconds = parts.get(1).is_some_and(|next| next.unit_millis < MILLIS_PER_MINUTE);
    match parts.first() {
        Some(&NumberWithUnit { number, unit: "M", .. }) if (1..=MAX_MONTHS).contains(&number) && !is_before_seconds => {
            Err(ParseDurationError::MinutesOrMonths(number))
        }
        _ => sum_parts(&parts),
    }
}

struct NumberWithUnit<'a> {
    number: u64,
    unit: &'a str,
    unit_millis: u64,
}

/// Splits a duration such as `1h 30m` into its numbers with their units. The result is never empty.
fn parse_parts(text: &str) -> Result<Vec<NumberWithUnit<'_>>, ParseDurationError> {
    let mut parts = Vec::new();
    let mut rest = text.trim();
    while !rest.is_empty() || parts.is_empty() {
        let (digits, after_digits) = rest.split_at(rest.find(|c: char| !c.is_ascii_digit()).unwrap_or(rest.len()));
        let (unit, after_unit) =
            after_digits.split_at(after_digits.find(|c: char| c.is_ascii_digit()).unwrap_or(after_digits.len()));
        if digits.is_empty() {
            return Err(ParseDurationError::Malformed);
        }

        // The text has only digits, so parsing fails only if the number is too large.
        let number = digits.parse::<u64>().map_err(|_| ParseDurationError::TooLong)?;
        let unit = unit.trim();
        let unit_millis = match unit.to_lowercase().as_str() {
            "ms" | "millisecond" | "milliseconds" => 1,
            "s" | "sec" | "secs" | "second" | "seconds" => 1000,
            "m" | "min" | "mins" | "minute" | "minutes" => MILLIS_PER_MINUTE,
            "h" | "hr" | "hrs" | "hour" | "hours" => 60 * MILLIS_PER_MINUTE,
            "d" | "day" | "days" => MILLIS_PER_DAY,
            "w" | "week" | "weeks" => 7 * MILLIS_PER_DAY,
            "mo" | "mon" | "mons" | "month" | "months" => {
                return Err(ParseDurationError::CalendarUnit(number.saturating_mul(30)));
            }
            "y" | "yr" | "yrs" | "year" | "years" => {
                return Err(ParseDurationError::CalendarUnit(number.saturating_mul(365)));
            }
            // In `1 000 s`, the advice to write `1s` would be wrong.
            "" if after_unit.is_empty() => return Err(ParseDurationError::NoUnit(digits.to_owned())),
            _ => return Err(ParseDurationError::Malformed),
        };

        parts.push(NumberWithUnit { number, unit, unit_millis });
        rest = after_unit;
    }
    Ok(parts)
}

fn sum_parts(parts: &[NumberWithUnit<'_>]) -> Result<Duration, ParseDurationError> {
    let millis = parts.iter().try_fold(0_u64, |sum, part| sum.checked_add(part.number.checked_mul(part.unit_millis)?));
    millis.map(Duration::from_millis).filter(|total| *total <= MAX_DURATION).ok_or(ParseDurationError::TooLong)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_with_units_add_up() {
        for read in [parse, parse_age] {
            for (text, millis) in [
                ("0s", 0),
                ("250ms", 250),
                ("10s", 10_000),
                ("5m", 300_000),
                ("1h30m", 5_400_000),
                ("1H30M", 5_400_000),
                ("1440M", 86_400_000),
                ("7D", 604_800_000),
                ("1 week", 604_800_000),
            ] {
                assert_eq!(read(text), Ok(Duration::from_millis(millis)), "{text}");
            }
            for text in ["90s", "90 s", "90\u{a0}s", " 1M 30S ", "1 minute 30 seconds", "1min30sec"] {
                assert_eq!(read(text), Ok(Duration::from_secs(90)), "{text}");
            }
        }
    }

    #[test]
    fn a_capital_m_is_refused_where_it_can_mean_months() {
        assert_eq!(parse("3M"), Ok(Duration::from_secs(180)));
        for text in ["3M", "3 M", "3M 2d", "3M12H"] {
            assert_eq!(parse_age(text), Err(ParseDurationError::MinutesOrMonths(3)), "{text}");
        }
        assert!(
            ParseDurationError::MinutesOrMonths(3).to_string().ends_with("write 3m for minutes, or days such as 90d")
        );
        for (text, days) in [("3 months", 90), ("3mo", 90), ("1Y", 365)] {
            assert_eq!(parse_age(text), Err(ParseDurationError::CalendarUnit(days)), "{text}");
        }
    }

    #[test]
    fn malformed_and_too_long_durations_are_refused() {
        assert_eq!(parse("10"), Err(ParseDurationError::NoUnit("10".to_owned())));
        for text in ["", "s", "-1s", "1.5s", "1,5s", "1 000 s", "10x", "ten"] {
            assert_eq!(parse(text), Err(ParseDurationError::Malformed), "{text:?}");
        }
        for text in ["3651d", "99999999999999999999s", "18446744073709551615d"] {
            assert_eq!(parse(text), Err(ParseDurationError::TooLong), "{text}");
        }
    }
}
