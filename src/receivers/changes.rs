//! Compares a receiver's settings before and after an action, for the history. The history lasts for years and every
//! viewer reads it, so it gets no secret.

use serde_json::{Map, Value, json};
use sqlx::PgConnection;

use super::ReceiverKind;

/// A longer value is recorded only as changed.
const MAX_AUDITED_VALUE_BYTES: usize = 2_048;
/// A longer part of a path may be a key, as in the webhooks of chat services.
const MAX_UNREDACTED_SEGMENT_BYTES: usize = 20;

/// The result of [`ReceiverKind::RECORDED`]. The default stands for a receiver that does not exist yet.
#[derive(Default)]
pub(crate) struct SettingsSnapshot {
    settings: Value,
    secrets: Value,
}

impl SettingsSnapshot {
    /// Locks the receiver's row, so that no other change is taken for the caller's.
    pub(crate) async fn take<K: ReceiverKind>(transaction: &mut PgConnection, id: &str) -> Result<Self, sqlx::Error> {
        let Some(statement) = K::RECORDED else { return Ok(Self::default()) };
        let found: Option<(Value, Value)> = sqlx::query_as(statement).bind(id).fetch_optional(transaction).await?;
        Ok(found.map(|(settings, secrets)| Self { settings, secrets }).unwrap_or_default())
    }

    /// The settings that differ in `after`, each with `from` and `to`. A secret has neither, and a new receiver only
    /// `to`.
    pub(crate) fn diff(&self, after: &Self) -> Map<String, Value> {
        let mut changes = Map::new();
        for (name, from, to) in differences(&self.settings, &after.settings) {
            let change = match (redact_value(name, from), redact_value(name, to)) {
                (_, Some(to)) if self.settings.is_null() => json!({ "to": to }),
                (Some(from), Some(to)) => json!({ "from": from, "to": to }),
                _ => json!({}),
            };
            changes.insert(name.to_owned(), change);
        }
        for (name, from, to) in differences(&self.secrets, &after.secrets) {
            // A list that has only become shorter has lost values that were no longer in use.
            let is_shorter = from
                .as_array()
                .zip(to.as_array())
                .is_some_and(|(from, to)| to.iter().all(|value| from.contains(value)));
            if !is_shorter {
                changes.insert(name.to_owned(), json!({}));
            }
        }
        changes
    }
}

fn differences<'a>(before: &'a Value, after: &'a Value) -> impl Iterator<Item = (&'a str, &'a Value, &'a Value)> {
    let is_unset = |value: &Value| [json!(false), json!(""), json!([])].contains(value);
    let all = after.as_object().into_iter().flatten().map(move |(name, to)| (name.as_str(), &before[name], to));
    all.filter(move |(_, from, to)| from != to && !(before.is_null() && is_unset(to)))
}

fn redact_value(name: &str, value: &Value) -> Option<Value> {
    match value.as_str() {
        Some(url) if name == "url" => Some(redact_url(url).into()),
        _ => (value.to_string().len() <= MAX_AUDITED_VALUE_BYTES).then(|| value.clone()),
    }
}

/// Keeps a URL's server, and the parts of its path that are short words.
fn redact_url(url: &str) -> String {
    let Ok(url) = url::Url::parse(url) else { return "…".to_owned() };
    let is_word = |part: &str| {
        let letters = part.strip_suffix(|last: char| last.is_ascii_digit()).unwrap_or(part);
        part.len() <= MAX_UNREDACTED_SEGMENT_BYTES
            && letters.chars().all(|letter| letter.is_ascii_lowercase() || "-_.".contains(letter))
    };
    let path: Vec<&str> = url.path().split('/').map(|part| if is_word(part) { part } else { "…" }).collect();
    format!("{}{}{}", url.origin().ascii_serialization(), path.join("/"), url.query().map_or("", |_| "?…"))
}

#[cfg(test)]
mod tests {
    use super::redact_url;

    #[test]
    fn a_recorded_url_keeps_only_its_server_and_short_words() {
        for (url, expected) in [
            ("https://acme.example:8443/api/v2/hooks/", "https://acme.example:8443/api/v2/hooks/"),
            ("https://chat.example/services/T01/B02/xK3fPq", "https://chat.example/services/…/…/…"),
            ("https://a.example/in/9f3c2a7b?key=secret#more", "https://a.example/in/…?…"),
            ("https://me:secret@a.example/abcdefghijklmnopqrstuvwxyz", "https://a.example/…"),
            ("https://a.example/users/ada%40b.example", "https://a.example/users/…"),
        ] {
            assert_eq!(redact_url(url), expected);
        }
    }
}
