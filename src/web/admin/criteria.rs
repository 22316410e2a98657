//! Reads the filters of the list from a query, a form or the search box.
//!
//! The box takes each filter as `name:value`. It also has `owner`, `subject`, `key` (the ordering key), `cause`, `age`
//! (the time in the present status) and `text`. A value that looks like a filter needs quotes, as in `"customer:42"`.

use chrono::{DateTime, SecondsFormat, Utc};

use super::fields::{FILTER_NAMES, FormFields};
use super::problem::PageError;
use crate::model::cause::parse_cause_filter;
use crate::model::time::{EmptyRangeError, Moment};
use crate::queue::Period;
use crate::status::search::{Criteria, Criterion};

/// The filters that take any text.
const TEXT_CRITERIA: [Criterion; 9] = [
    Criterion::To,
    Criterion::Account,
    Criterion::Customer,
    Criterion::Receiver,
    Criterion::EventType,
    Criterion::Reference,
    Criterion::MessageId,
    Criterion::Announcement,
    Criterion::Text,
];

/// Takes each `name:value` out of the text of the box. Returns those filters and the rest of the text.
pub(super) fn extract_named_filters(text: &str) -> (Vec<(&'static str, &str)>, String) {
    let mut named = Vec::new();
    let mut others = String::new();
    let mut rest = text.trim();
    while !rest.is_empty() {
        let (name, after) = rest.split_once(':').unwrap_or_default();
        let name = FILTER_NAMES.into_iter().find(|known| known.eq_ignore_ascii_case(name));
        let (value, after) = split_first_value(after.trim_start());
        if let Some(name) = name.filter(|_| !value.is_empty()) {
            named.push((name, value));
            rest = after;
        } else {
            let after = split_first_value(rest).1;
            others.push_str(&rest[..rest.len() - after.len()]);
            rest = after;
        }
    }
    (named, others.trim_end().to_owned())
}

/// Splits off the first word, or the words in quotes.
fn split_first_value(text: &str) -> (&str, &str) {
    let quoted = [('"', '"'), ('“', '”')].into_iter().find_map(|(open, end)| text.strip_prefix(open)?.split_once(end));
    let (value, rest) = quoted.or_else(|| text.split_once(char::is_whitespace)).unwrap_or((text, ""));
    (value.trim(), rest.trim_start())
}

/// Writes a filter as [`extract_named_filters`] reads it.
pub(super) fn format_named_filter(name: &str, value: &str) -> String {
    if value.contains(char::is_whitespace) { format!("{name}:\"{value}\"") } else { format!("{name}:{value}") }
}

impl FormFields {
    /// The filters. The text of the box must have been replaced by its interpretation: it can mean something else
    /// later, so an action never takes it.
    pub(super) fn parse_criteria(&self) -> Result<Criteria, PageError> {
        if self.get("q").is_some() {
            return Err(PageError::MalformedField("q"));
        }
        let period = self.parse_period()?;
        let causes = self.get("cause").map(parse_cause_filter).transpose();
        let causes = causes.map_err(|why| PageError::InvalidField("cause", why))?;
        Ok(Criteria::new(self.parse_filter()?, period)
            .with([(Criterion::Cause, causes)])
            .with(TEXT_CRITERIA.map(|criterion| (criterion, self.get(criterion.name())))))
    }

    /// Replaces a time such as `3h` by the time itself, so that later pages and actions mean the same range.
    pub(super) fn with_absolute_times(&self, now: DateTime<Utc>) -> Self {
        ["since", "until"].into_iter().fold(self.clone(), |fields, name| {
            match self.get(name).map(str::parse::<Moment>) {
                Some(Ok(ago @ Moment::Ago(_))) => {
                    fields.with(name, &ago.resolve(now).to_rfc3339_opts(SecondsFormat::Secs, true))
                }
                _ => fields,
            }
        })
    }

    pub(super) fn parse_period(&self) -> Result<Period, PageError> {
        let since = self.parse_time("since")?;
        let until = self.parse_time("until")?;
        EmptyRangeError::check_order(since, until)?;
        Ok(Period { since, until })
    }

    /// Reads a time. A duration must have gone through [`Self::with_absolute_times`].
    pub(super) fn parse_time(&self, name: &'static str) -> Result<Option<DateTime<Utc>>, PageError> {
        match self.get(name).map(str::parse::<Moment>).transpose() {
            Ok(None) => Ok(None),
            Ok(Some(Moment::Ago(_))) => Err(PageError::MalformedField(name)),
            Ok(Some(fixed)) => Ok(Some(fixed.resolve(DateTime::UNIX_EPOCH))),
            Err(why) => Err(PageError::InvalidField(name, why.to_string())),
        }
    }
}

impl From<EmptyRangeError> for PageError {
    fn from(empty: EmptyRangeError) -> Self {
        let is_of_end = matches!(empty, EmptyRangeError::OneDate(_) | EmptyRangeError::Reversed { .. });
        Self::InvalidField(if is_of_end { "until" } else { "since" }, empty.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::extract_named_filters;

    #[test]
    fn only_the_name_of_a_filter_with_a_value_is_taken_out_of_the_text() {
        for (text, named, rest) in [
            ("error:503 customer:acme", &[("error", "503"), ("customer", "acme")][..], ""),
            ("invoice  7 Error: 503", &[("error", "503")], "invoice  7"),
            ("customer:\"Bolt Works\" paid to:“a b”", &[("customer", "Bolt Works"), ("to", "a b")], "paid"),
            ("since:2026-01-31T09:30 key:customer:42", &[("since", "2026-01-31T09:30"), ("key", "customer:42")], ""),
            ("reference:\"open", &[("reference", "\"open")], ""),
            ("\"an error:503\" “key:7”", &[], "\"an error:503\" “key:7”"),
            ("tenant:4711 https://a.example/ error:", &[], "tenant:4711 https://a.example/ error:"),
            ("Message-ID: <1@host> to:\"\"", &[], "Message-ID: <1@host> to:\"\""),
        ] {
            assert_eq!(extract_named_filters(text), (named.to_vec(), rest.to_owned()), "{text}");
        }
    }
}
