//! Reads the fields that a host passes with the name of a template.

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Map, Value};

use super::json_text::{for_each_child, tokens};
use super::{Content, RecoveryLink, VerificationLink, sanitize};

/// The most bytes of JSON that are read as a whole tree.
const MAX_TREE_BYTES: usize = 256 * 1024;
const BUILT_IN_FIELD_NAMES: [&str; 14] = [
    "alerts",
    "at",
    "device",
    "done",
    "expires_at",
    "handle",
    "link",
    "page",
    "passkey",
    "subject",
    "text",
    "title",
    "undo",
    "unsubscribe",
];

/// A JSON object as text, because a parsed tree can take a hundred times the memory.
/// It has no `Debug`, because a field may be secret.
#[derive(Clone, Serialize, Deserialize)]
#[serde(try_from = "Box<RawValue>")]
pub(crate) struct FieldValues(Box<RawValue>);

impl TryFrom<Box<RawValue>> for FieldValues {
    type Error = &'static str;

    /// Spells each value as a tree would. So sizes do not depend on the caller's escapes, and numbers fit 64 bits.
    fn try_from(json: Box<RawValue>) -> Result<Self, Self::Error> {
        const UNREADABLE_MESSAGE: &str = "the fields have a number above 1e308 or half a surrogate pair: correct it";
        if !json.get().starts_with('{') {
            return Err("the fields are not a JSON object: pass names and their values");
        }
        let mut text = String::new();
        let mut depth = 0;
        for token in tokens(json.get()) {
            match token.as_bytes() {
                [b'{' | b'['] if depth == 128 => {
                    return Err("the fields are nested over 100 levels deep: flatten them");
                }
                [b'{' | b'['] => depth += 1,
                [b'}' | b']'] => depth -= 1,
                _ => {}
            }
            if token.len() == 1 || token.starts_with('"') && !token.contains('\\') {
                text.push_str(token);
            } else {
                text.push_str(&token.parse::<Value>().map_err(|_| UNREADABLE_MESSAGE)?.to_string());
            }
        }
        RawValue::from_string(text).map(Self).map_err(|_| UNREADABLE_MESSAGE)
    }
}

impl From<Map<String, Value>> for FieldValues {
    fn from(fields: Map<String, Value>) -> Self {
        // Writing a tree to memory cannot fail.
        Self(to_raw_value(&fields).unwrap_or_default())
    }
}

impl Default for FieldValues {
    fn default() -> Self {
        Map::new().into()
    }
}

impl FieldValues {
    pub(super) fn as_json(&self) -> &RawValue {
        &self.0
    }

    /// The names, values and signs, as JSON.
    pub(crate) fn tokens(&self) -> impl Iterator<Item = &str> {
        tokens(self.0.get())
    }

    /// Only the shape: without texts, numbers and truth values.
    pub(in crate::channels::mail) fn redact_values(self) -> Self {
        let mut text = String::new();
        let mut tokens = self.tokens().peekable();
        while let Some(token) = tokens.next() {
            text.push_str(match token.as_bytes() {
                [b'"', ..] if tokens.peek() != Some(&":") => "\"\"",
                [b'-' | b'0'..=b'9', ..] => "0",
                b"true" => "false",
                _ => token,
            });
        }
        Self(RawValue::from_string(text).unwrap_or_default())
    }

    /// The fields that built-in templates read. A long list or object fits none of them, and neither does its stand-in.
    pub(in crate::channels::mail) fn built_in_fields(&self) -> Map<String, Value> {
        let mut known = Map::new();
        for_each_child(&self.0, |name, value| {
            if BUILT_IN_FIELD_NAMES.contains(&name.as_str()) {
                known.insert(name, parse_tree(value).unwrap_or(Value::Bool(false)));
            }
            Some(())
        });
        known
    }
}

/// The tree of a value, unless it is a long list or object.
fn parse_tree(json: &RawValue) -> Option<Value> {
    Some(json.get()).filter(|text| text.len() <= MAX_TREE_BYTES || !text.starts_with(['{', '[']))?.parse().ok()
}

/// Like [`parse_tree`], for an operator's template.
pub(super) fn parse_sanitized_tree(json: &RawValue) -> Option<Value> {
    let mut value = parse_tree(json)?;
    sanitize_strings(&mut value);
    Some(value)
}

/// The built-in content `name`, or `None` if the fields do not fit it. `recorded_at` is the default of the field `at`.
pub(super) fn parse_built_in_content(
    name: &str,
    mut fields: Map<String, Value>,
    recorded_at: DateTime<Utc>,
) -> Option<Content> {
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
            fields.entry("at").or_insert_with(|| recorded_at.to_rfc3339().into());
            fields.insert("content".to_owned(), name.into());
            serde_json::from_value(fields.into()).ok()
        }
    }
}

/// Removes controls from every text in the fields of an operator's template.
fn sanitize_strings(value: &mut Value) {
    match value {
        Value::String(text) => *text = sanitize::clean_field(text),
        Value::Array(items) => items.iter_mut().for_each(sanitize_strings),
        Value::Object(fields) => fields.values_mut().for_each(sanitize_strings),
        _ => {}
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn every_field_of_a_built_in_template_is_read() {
        for sample in Content::samples() {
            if let Ok(Value::Object(mut all)) = serde_json::to_value(&sample) {
                all.remove("content");
                assert_eq!(FieldValues::from(all.clone()).built_in_fields(), all);
            }
        }
    }

    proptest::proptest! {
        #[test]
        fn fields_keep_their_values_and_their_shape_keeps_none(text in r#"[\\":,{}\[\] é\n\x00a1]{0,9}"#, number: i64) {
            let of = |value: Value, number: i64, truth: bool| json!({ text.as_str(): [value, { "n": number }, null, truth] });
            let given = of(json!(text), number, true);
            let fields: FieldValues = serde_json::from_str(&format!("{given:#}").replace('é', r"\u00e9")).unwrap();
            assert_eq!(serde_json::to_string(&fields).unwrap(), given.to_string());
            assert_eq!(json!(fields.redact_values()), of(json!(""), 0, false));
        }
    }
}
