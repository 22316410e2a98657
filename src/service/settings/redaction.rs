//! Takes the secrets that this process was given out of its messages, its log and the report of `doctor`.
//!
//! A key can end up in any setting, and a URL can have a password. Each message that repeats a setting would have to
//! think of that, so this module checks the text on its way out instead. Passwords and other short secrets cannot be
//! told by their looks: a message about the file of one names it with [`shown`].

use std::collections::BTreeSet;
use std::io::{self, Write};
use std::path::Path;
use std::sync::{PoisonError, RwLock};

use crate::keys::text_file::shown;

/// The text in place of a secret.
pub const PLACEHOLDER: &str = "[hidden]";
/// A key of 32 bytes has 43 characters or more, and a UUID has 36.
const MIN_KEY_CHARS: usize = 38;

static KNOWN_SECRETS: RwLock<KnownSecrets> = RwLock::new(KnownSecrets::new());

struct KnownSecrets {
    /// Each as `:password@`, because the word alone may occur elsewhere.
    passwords: BTreeSet<String>,
    /// Each with the value that it is a part of.
    keys: BTreeSet<(String, String)>,
}

impl KnownSecrets {
    const fn new() -> Self {
        Self { passwords: BTreeSet::new(), keys: BTreeSet::new() }
    }

    fn add_password(&mut self, value: &str) {
        let login = value.split_once("://").and_then(|(_, rest)| rest.rsplit_once('@'));
        if let Some((_, password)) = login.and_then(|(login, _)| login.split_once(':')) {
            let escaped = format!("{password:?}");
            self.passwords.extend([password, &escaped[1..escaped.len() - 1]].map(|text| format!(":{text}@")));
        }
    }

    /// Notes the runs of hex digits or base64, which stay the same however a message quotes or splits the value.
    fn add_keys(&mut self, value: &str) {
        // The path of a URL often has a long id, as an issuer's has.
        let checked = value.split_once("://").map_or(value, |(_, url)| url.split_once('?').unwrap_or_default().1);
        let is_pem = value.contains("-----BEGIN");
        let runs = checked.split(|c: char| !c.is_ascii_alphanumeric() && !"+/-_".contains(c));
        // The last line of PEM may be short.
        let keys = runs.filter(|run| run.len() >= MIN_KEY_CHARS || is_pem && run.len() >= 12 && !run.contains('-'));
        self.keys.extend(keys.map(|key| (key.to_owned(), value.to_owned())));
    }

    fn redact(&self, text: &str) -> String {
        let mut text = text.to_owned();
        for password in &self.passwords {
            text = text.replace(password, &format!(":{PLACEHOLDER}@"));
        }
        for (key, value) in &self.keys {
            // Decide only now, because a folder with a random name may have been created since the start.
            if text.contains(key) && is_unlike_a_path(value) && is_unlike_a_path(key) {
                text = text.replace(key, PLACEHOLDER);
            }
        }
        text
    }
}

/// Whether `text` neither names a file nor reads like the name of one.
fn is_unlike_a_path(text: &str) -> bool {
    shown(Path::new(text)) != Path::new(text)
}

/// From now on, hides the password if `value` is a URL with one.
pub fn register_url_password(value: &str) {
    KNOWN_SECRETS.write().unwrap_or_else(PoisonError::into_inner).add_password(value);
}

/// From now on, hides a URL's password and each part of `value` that looks like a key.
pub fn register_secrets(value: &str) {
    register_url_password(value);
    KNOWN_SECRETS.write().unwrap_or_else(PoisonError::into_inner).add_keys(value);
}

/// Returns the text without the registered secrets.
pub fn redact(text: &str) -> String {
    KNOWN_SECRETS.read().unwrap_or_else(PoisonError::into_inner).redact(text)
}

/// Standard error for the log, which writes each line in one call.
#[derive(Debug)]
pub struct RedactingStderr;

impl Write for RedactingStderr {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        io::stderr().write_all(redact(&String::from_utf8_lossy(line)).as_bytes()).map(|()| line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        io::stderr().flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn register_and_redact(value: &str) -> String {
        let mut known = KnownSecrets::new();
        known.add_password(value);
        known.add_keys(value);
        known.redact(&format!("{value:?}"))
    }

    #[test]
    fn only_the_secret_part_of_a_value_is_hidden() {
        let key = "9f".repeat(32);
        assert_eq!(register_and_redact(&format!("shop.example:s1:{key}")), r#""shop.example:s1:[hidden]""#);
        assert_eq!(register_and_redact("https://ada:a\"b@c@id.example/"), r#""https://ada:[hidden]@id.example/""#);
        assert_eq!(
            register_and_redact(&format!("https://id.example/?token={key}")),
            r#""https://id.example/?token=[hidden]""#
        );
    }

    #[test]
    fn long_paths_issuers_and_ids_are_not_redacted() {
        let id = "0190b5a4-8c7e-7c3a-9d52-3f1e6a7b8c9d";
        for value in [id, &format!("https://id.example/tenants/{id}/v2"), "/no/such/folder/with/a/rather/long/name/key"]
        {
            assert_eq!(register_and_redact(value), format!("{value:?}"));
        }
    }
}
