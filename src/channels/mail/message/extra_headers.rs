//! Checks and encodes the headers that a host adds. `postrider.check_mail_headers` has the same rules in SQL.

use std::collections::{BTreeMap, BTreeSet};

use serde::de::IgnoredAny;

use super::header_text;
use crate::identity::email_address::is_control_or_line_break;

const MAX_HEADERS: usize = 30;
/// With the longest name, the line stays below 998 octets.
const MAX_VALUE_BYTES: usize = 900;

/// The allowed names that do not begin with `X-`. These headers have a fixed syntax, so a value cannot be encoded.
const ALLOWED_STANDARD_HEADERS: [&str; 10] = [
    "auto-submitted",
    "content-language",
    "feedback-id",
    "importance",
    "in-reply-to",
    "list-id",
    "list-unsubscribe",
    "list-unsubscribe-post",
    "precedence",
    "references",
];

/// After `X-`, these begin the names that record a route or that give a relay other recipients.
const ROUTING_HEADER_PREFIXES: [&str; 4] = ["envelope", "forwarded", "origina", "received"];

/// The names with their values as they are sent. `None` if one of them is not allowed.
pub(in crate::channels::mail) fn encode_all(headers: &BTreeMap<String, String>) -> Option<Vec<(&str, String)>> {
    let names: BTreeSet<String> = headers.keys().map(|name| name.to_ascii_lowercase()).collect();
    if headers.len() > MAX_HEADERS || names.len() < headers.len() {
        return None;
    }
    headers.iter().map(|(name, value)| Some((name.as_str(), encode_value(name, value)?))).collect()
}

fn encode_value(name: &str, value: &str) -> Option<String> {
    if !(1..=MAX_VALUE_BYTES).contains(&value.len()) || value.chars().any(is_control_or_line_break) {
        return None;
    }
    let lower = name.to_ascii_lowercase();
    let Some(own) = lower.strip_prefix("x-") else {
        return (ALLOWED_STANDARD_HEADERS.contains(&lower.as_str()) && value.is_ascii()).then(|| value.to_owned());
    };
    let is_name = (1..=60).contains(&own.len()) && own.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
    if !is_name || ROUTING_HEADER_PREFIXES.iter().any(|start| own.starts_with(start)) {
        return None;
    }
    if own == "smtpapi" && !is_allowed_smtpapi_value(value) {
        return None;
    }
    // Relays read their own headers without decoding, so ASCII stays as it is, however long its words are.
    if header_text::is_literal_ascii(value) {
        Some(value.to_owned())
    } else {
        header_text::encode_unstructured(value, name).ok()
    }
}

/// Whether SendGrid can read the value of its `X-SMTPAPI`, and finds no recipient in it.
///
/// The keys are sought in the text, because parsers differ on a key that stands twice. So no letter may be escaped.
fn is_allowed_smtpapi_value(value: &str) -> bool {
    const FORBIDDEN_SUBSTRINGS: [&str; 7] =
        [r#""to":"#, r#""cc":"#, r#""bcc":"#, r"\u004", r"\u005", r"\u006", r"\u007"];
    let dense = value.to_ascii_lowercase().replace(' ', "");
    let is_object = dense.starts_with('{') && serde_json::from_str::<IgnoredAny>(value).is_ok();
    is_object && header_text::is_literal_ascii(value) && !FORBIDDEN_SUBSTRINGS.iter().any(|part| dense.contains(part))
}
