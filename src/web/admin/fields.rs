//! Reads the fields of a query or a form.

use postrider_actors::{DeliveryId, Reason};
use serde::Serialize;
use url::form_urlencoded::{Serializer, parse};

use super::problem::PageError;
use crate::model::time::duration;
use crate::queue::Filter;

/// The fields that filter deliveries.
pub(super) const FILTER_NAMES: [&str; 19] = [
    "status",
    "channel",
    "owner",
    "subject",
    "key",
    "error",
    "cause",
    "age",
    "since",
    "until",
    "to",
    "account",
    "customer",
    "receiver",
    "event_type",
    "reference",
    "message_id",
    "announcement",
    "text",
];

/// Names and values in their order. An empty value counts as missing.
#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct FormFields(Vec<(String, String)>);

/// One field, for a hidden input.
#[derive(Debug, Clone, Serialize)]
pub(super) struct FormField {
    pub(super) name: String,
    pub(super) value: String,
}

impl FormFields {
    pub(super) fn parse(encoded: &[u8]) -> Self {
        let pairs = parse(encoded).map(|(name, value)| (name.into_owned(), value.trim().to_owned()));
        // PostgreSQL refuses a text with a null character.
        let pairs = pairs.map(|(name, value)| (name, value.replace('\0', "\u{fffd}")));
        Self(pairs.filter(|(_, value)| !value.is_empty()).collect())
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str())
    }

    /// The values of a field that can be repeated.
    pub(super) fn get_all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        self.0.iter().filter(move |(known, _)| known == name).map(|(_, value)| value.as_str())
    }

    /// Refuses a field that the page does not take.
    pub(super) fn refuse_unknown(&self, filters: &[&str], parameters: &[&str]) -> Result<(), PageError> {
        match self.without(filters).without(parameters).0.first() {
            Some((name, _)) => Err(PageError::UnknownFilter(name.chars().take(40).collect())),
            None => Ok(()),
        }
    }

    pub(super) fn without(&self, names: &[&str]) -> Self {
        Self(self.0.iter().filter(|(name, _)| !names.contains(&name.as_str())).cloned().collect())
    }

    /// Returns the fields with another value for `name`. An empty value removes the field.
    pub(super) fn with(&self, name: &str, value: &str) -> Self {
        let mut fields = self.without(&[name]);
        fields.0.extend((!value.is_empty()).then(|| (name.to_owned(), value.to_owned())));
        fields
    }

    /// Parses a value. Returns `None` if the field is missing and a problem if the value does not parse.
    pub(super) fn parse_value<T: std::str::FromStr>(&self, name: &'static str) -> Result<Option<T>, PageError> {
        self.get(name).map(|text| text.parse().map_err(|_| PageError::MalformedField(name))).transpose()
    }

    pub(super) fn parse_delivery_ids(&self) -> Result<Vec<DeliveryId>, PageError> {
        self.get_all("id").map(|id| id.parse().map_err(|_| PageError::MalformedField("id"))).collect()
    }

    pub(super) fn parse_filter(&self) -> Result<Filter, PageError> {
        let text = |name| self.get(name).map(str::to_owned);
        let age = self.get("age").map(duration::parse);
        Ok(Filter {
            channel: self.parse_value("channel")?,
            status: self.parse_value("status")?,
            owner: text("owner"),
            subject: text("subject"),
            ordering_key: text("key"),
            error: self.get("error").map(Reason::stored).transpose().map_err(|_| PageError::MalformedField("error"))?,
            older_than: age.transpose().map_err(|why| PageError::InvalidField("age", why.to_string()))?,
        })
    }

    pub(super) fn filter_fields(&self) -> Vec<FormField> {
        self.only(&FILTER_NAMES)
    }

    /// Returns the fields with these names.
    pub(super) fn only(&self, names: &[&str]) -> Vec<FormField> {
        let described = self.0.iter().filter(|(name, _)| names.contains(&name.as_str()));
        described.map(|(name, value)| FormField { name: name.clone(), value: value.clone() }).collect()
    }
}

pub(super) fn build_query(fields: &[FormField], extra: &[(&str, &str)]) -> String {
    let mut query = Serializer::new(String::new());
    query.extend_pairs(fields.iter().map(|field| (&field.name, &field.value))).extend_pairs(extra);
    query.finish()
}
