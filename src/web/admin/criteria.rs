//! Reads the filters of the list from a query or a form.

use chrono::{DateTime, SecondsFormat, Utc};

use super::fields::Fields;
use super::problem::Problem;
use crate::channels::search::{Criteria, Criterion};
use crate::model::time::{EmptyRange, Moment};
use crate::queue::Period;

/// The filters that take any text.
const TEXTS: [Criterion; 8] = [
    Criterion::To,
    Criterion::Customer,
    Criterion::Receiver,
    Criterion::EventType,
    Criterion::Reference,
    Criterion::MessageId,
    Criterion::Announcement,
    Criterion::Text,
];

impl Fields {
    /// The filters. The text of the box must have been replaced by its reading: it can mean something else later, so an
    /// action never takes it.
    pub(super) fn criteria(&self) -> Result<Criteria, Problem> {
        if self.get("q").is_some() {
            return Err(Problem::Unreadable("q"));
        }
        let period = Period { since: self.time("since")?, until: self.time("until")? };
        EmptyRange::check_order(period.since, period.until)?;
        Ok(Criteria::new(self.filter()?, period).with(TEXTS.map(|criterion| (criterion, self.get(criterion.name())))))
    }

    /// Replaces a time such as `3h` by the time itself, so that later pages and actions mean the same range.
    pub(super) fn with_fixed_times(&self, now: DateTime<Utc>) -> Self {
        ["since", "until"].into_iter().fold(self.clone(), |fields, name| {
            match self.get(name).map(str::parse::<Moment>) {
                Some(Ok(ago @ Moment::Ago(_))) => {
                    fields.with(name, &ago.at(now).to_rfc3339_opts(SecondsFormat::Secs, true))
                }
                _ => fields,
            }
        })
    }

    /// Reads a time. A duration must have gone through [`Self::with_fixed_times`].
    pub(super) fn time(&self, name: &'static str) -> Result<Option<DateTime<Utc>>, Problem> {
        match self.get(name).map(str::parse::<Moment>).transpose() {
            Ok(None) => Ok(None),
            Ok(Some(Moment::Ago(_))) => Err(Problem::Unreadable(name)),
            Ok(Some(fixed)) => Ok(Some(fixed.at(DateTime::UNIX_EPOCH))),
            Err(why) => Err(Problem::Invalid(name, why.to_string())),
        }
    }
}

impl From<EmptyRange> for Problem {
    fn from(empty: EmptyRange) -> Self {
        let is_of_end = matches!(empty, EmptyRange::OneDate(_) | EmptyRange::Reversed { .. });
        Self::Invalid(if is_of_end { "until" } else { "since" }, empty.to_string())
    }
}
