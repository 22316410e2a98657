//! Compares a receiver's settings before and after an act, for the history. The history lasts for years and every viewer reads it,
//! so it gets no secret.

use serde_json::{Map, Value, json};
use sqlx::PgConnection;

use super::ReceiverKind;

/// A longer value is recorded only as changed.
const LONGEST_VALUE: usize = 2_048;
/// A longer part of a path may be a key, as in the webhooks of chat services.
const LONGEST_WORD: usize = 20;

/// The result of [`ReceiverKind::RECORDED`]. The default stands for a receiver that does not exist yet.
#[derive(Default)]
pub(crate) struct Snapshot {
    settings: Value,
    secrets: Value,
}

impl Snapshot {
    /// Locks the receiver's row, so that no other change is taken for the caller's.
    pub(crate) async fn take<K: ReceiverKind>(transaction: &mut PgConnection, id: &str) -> Result<Self, sqlx::Error> {
        let Some(statement) = K::RECORDED else { return Ok(Self::default()) };
        let found: Option<(Value, Value)> = sqlx::query_as(statement).bind(id).fetch_optional(transaction).await?;
        Ok(found.map(|(settings, secrets)| Self { settings, secrets }).unwrap_or_default())
    }

    /// The settings that differ in `after`, each with `from` and `to`. A secret has neither, and a new receiver only `to`.
    pub(crate) fn changes(&self, after: &Self) -> Map<String, Value> {
        let mut changes = Map::new();
        for (name, from, to) in differences(&self.settings, &after.settings) {
            let change = match (recorded(name, from), recorded(name, to)) {
                (_, Some(to)) if self.settings.is_null() => json!({ "to": to }),
                (Some(from), Some(to)) => json!({ "from": from, "to": to }),
                _ => json!({}),
            };
            changes.insert(name.to_owned(), change);
        }
        for (name, from, to) in differences(&self.secrets, &after.secrets) {
            // A list that has only become shorter has lost values that were no longer in use.
            let is_shorter =
                from.as_array().zip(to.as_array()).is_some_and(|(from, to)| to.iter().all(|one| from.contains(one)));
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

fn recorded(name: &str, value: &Value) -> Option<Value> {
    match value.as_str() {
        Some(url) if name == "url" => Some(without_secrets(url).into()),
        _ => (value.to_string().len() <= LONGEST_VALUE).then(|| value.clone()),
    }
}

/// Keeps a URL's server, and the parts of its path that are short words.
fn without_secrets(url: &str) -> String {
    let Ok(url) = url::Url::parse(url) else { return "…".to_owned() };
    let is_word = |part: &str| {
        let letters = part.strip_suffix(|last: char| last.is_ascii_digit()).unwrap_or(part);
        part.len() <= LONGEST_WORD && letters.chars().all(|one| one.is_ascii_lowercase() || "-_.".contains(one))
    };
    let path: Vec<&str> = url.path().split('/').map(|part| if is_word(part) { part } else { "…" }).collect();
    format!("{}{}{}", url.origin().ascii_serialization(), path.join("/"), url.query().map_or("", |_| "?…"))
}

#[cfg(test)]
mod tests {
    use super::without_secrets;

    #[test]
    fn a_recorded_url_keeps_only_its_server_and_short_words() {
        for (url, expected) in [
            ("https://acme.example:8443/api/v2/hooks/", "https://acme.example:8443/api/v2/hooks/"),
            ("https://chat.example/services/T01/B02/xK3fPq", "https://chat.example/services/…/…/…"),
            ("https://a.example/in/9f3c2a7b?key=secret#more", "https://a.example/in/…?…"),
            ("https://me:secret@a.example/abcdefghijklmnopqrstuvwxyz", "https://a.example/…"),
            ("https://a.example/users/ada%40b.example", "https://a.example/users/…"),
        ] {
            assert_eq!(without_secrets(url), expected);
        }
    }
}
