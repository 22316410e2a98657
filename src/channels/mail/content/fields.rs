//! Reads the fields that a host passes with the name of a template.

use chrono::{DateTime, Utc};
use serde_json::{Map, Value};

use super::{Content, RecoveryLink, VerificationLink, harmless};

/// The built-in content `name`, or `None` if the fields do not fit it. `recorded` is the default of the field `at`.
pub(super) fn content(name: &str, mut fields: Map<String, Value>, recorded: DateTime<Utc>) -> Option<Content> {
    let text = |name: &str| fields.get(name)?.as_str().map(str::to_owned);
    match name {
        // These two cannot be deserialised, so that no payload holds them in clear.
        "verification_link" => Some(VerificationLink { handle: text("handle")?, link: text("link")? }.into()),
        "recovery_link" => {
            let expires_at = text("expires_at")?.parse().ok()?;
            Some(RecoveryLink { handle: text("handle")?, link: text("link")?, expires_at }.into())
        }
        _ => {
            fields.retain(|_, value| !value.is_null());
            fields.entry("at").or_insert_with(|| recorded.to_rfc3339().into());
            fields.insert("content".to_owned(), name.into());
            serde_json::from_value(fields.into()).ok()
        }
    }
}

/// Removes controls from every text in the fields of an operator's template.
pub(super) fn clean(value: &mut Value) {
    match value {
        Value::String(text) => *text = harmless::text(text),
        Value::Array(items) => items.iter_mut().for_each(clean),
        Value::Object(fields) => fields.values_mut().for_each(clean),
        _ => {}
    }
}
