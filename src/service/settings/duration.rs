//! Parses durations as operators write them: `250ms`, `10s`, `5m`, `1h30m`, `7 days`.

use std::time::Duration;

/// The longest duration that a setting may have: ten years.
pub(crate) const LONGEST: Duration = Duration::from_secs(3650 * 86_400);

/// The reason why a text is not a duration.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NoDuration {
    /// The text does not consist of numbers with units.
    #[error("expected whole numbers with a unit (ms, s, m, h or d), such as 250ms, 10s or 1h30m")]
    Malformed,
    /// A number has no unit.
    #[error("the unit is missing: write {0}s for seconds, or use ms, m, h or d")]
    NoUnit(String),
    /// The duration is longer than ten years.
    #[error("the longest duration is 3650d")]
    TooLong,
}

/// Parses whole numbers, each with its unit, and adds them up.
pub fn parse(text: &str) -> Result<Duration, NoDuration> {
    let mut total = Duration::ZERO;
    let text = text.trim().to_lowercase();
    let mut rest = text.as_str();
    while !rest.is_empty() || text.is_empty() {
        let digits = rest.len() - rest.trim_start_matches(|c: char| c.is_ascii_digit()).len();
        let (number, after) = rest.split_at(digits);
        let after = after.trim_start();
        let letters = after.find(|c: char| c.is_ascii_digit()).unwrap_or(after.len());
        let (unit, after) = after.split_at(letters);
        if number.is_empty() {
            return Err(NoDuration::Malformed);
        }
        let millis: u64 = match unit.trim_end() {
            "ms" | "millisecond" | "milliseconds" => 1,
            "s" | "sec" | "secs" | "second" | "seconds" => 1000,
            "m" | "min" | "mins" | "minute" | "minutes" => 60_000,
            "h" | "hr" | "hrs" | "hour" | "hours" => 3_600_000,
            "d" | "day" | "days" => 86_400_000,
            "" => return Err(NoDuration::NoUnit(number.to_owned())),
            _ => return Err(NoDuration::Malformed),
        };
        // The text has only digits, so parsing fails only if the number is too large.
        let number: u64 = number.parse().map_err(|_| NoDuration::TooLong)?;
        let part = number.checked_mul(millis).map(Duration::from_millis).ok_or(NoDuration::TooLong)?;
        total = total.checked_add(part).filter(|total| *total <= LONGEST).ok_or(NoDuration::TooLong)?;
        rest = after;
    }
    Ok(total)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_with_units_add_up() {
        let read = [("250ms", 250), ("10s", 10_000), ("5m", 300_000), ("1h30m", 5_400_000), ("7d", 604_800_000)];
        for (text, millis) in read {
            assert_eq!(parse(text), Ok(Duration::from_millis(millis)), "{text}");
        }
        assert_eq!(parse("0s"), Ok(Duration::ZERO));
        for text in ["90s", "90 s", " 1M 30S ", "1 minute 30 seconds", "1min30sec"] {
            assert_eq!(parse(text), Ok(Duration::from_secs(90)), "{text}");
        }
    }

    #[test]
    fn all_else_is_refused() {
        assert_eq!(parse("10"), Err(NoDuration::NoUnit("10".to_owned())));
        for text in ["", "s", "-1s", "1.5s", "1,5s", "10x", "5 weeks", "ten"] {
            assert_eq!(parse(text), Err(NoDuration::Malformed), "{text:?}");
        }
        for text in ["3651d", "99999999999999999999s", "18446744073709551615d"] {
            assert_eq!(parse(text), Err(NoDuration::TooLong), "{text}");
        }
    }
}
