//! Parses Retry-After (RFC 9110 10.2.3): seconds, or a date in one of three forms (5.6.7). Pure.

use std::time::Duration;

use chrono::{DateTime, Utc};

/// The longest wait that is returned, some 136 years. Longer ones, however written, are cut to it, so that adding one
/// to a time cannot overflow.
pub const MAX_RETRY_AFTER: Duration = Duration::from_secs(u32::MAX as u64);

/// The wait that the header's lines ask for, counted from `now`. The longest of several counts, malformed ones are
/// skipped, and a date that has passed is a wait of zero. `None` if no line can be read.
///
/// The weekday must fit its date, names are case-sensitive, and a year of two digits is between 1970 and 2069.
pub fn retry_after<'a>(lines: impl IntoIterator<Item = &'a [u8]>, now: DateTime<Utc>) -> Option<Duration> {
    lines.into_iter().filter_map(|line| parse_value(line, now)).max()
}

fn parse_value(line: &[u8], now: DateTime<Utc>) -> Option<Duration> {
    let text = std::str::from_utf8(line).ok()?.trim_matches([' ', '\t']);
    if let Some(seconds) = parse_seconds(text) {
        return Some(seconds);
    }
    Some(parse_http_date(text)?.signed_duration_since(now).to_std().unwrap_or_default().min(MAX_RETRY_AFTER))
}

pub(super) fn parse_http_date(text: &str) -> Option<DateTime<Utc>> {
    httpdate::parse_http_date(text).ok().map(DateTime::from)
}

/// `delay-seconds`: digits only. A number too large to parse is a long wait, not a malformed one.
fn parse_seconds(text: &str) -> Option<Duration> {
    if text.is_empty() || !text.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    Some(text.parse().map_or(MAX_RETRY_AFTER, Duration::from_secs).min(MAX_RETRY_AFTER))
}
