//! Reads the keys that settings name: from a file, or from a variable that holds the key itself.
//!
//! The text of a key never becomes the value of a setting, because messages repeat those. The setting gets a name such
//! as `$POSTRIDER_SEAL_KEY` in place of a path, and this module keeps the text under that name.

use std::collections::BTreeMap;
use std::error::Error;
use std::ffi::OsString;
use std::fmt;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::{PoisonError, RwLock};

use crate::keys::link_key::{LinkKey, LinkKeyError, LinkKeyProblem};
use crate::keys::signing::{KeyFile, KeyProblem, SigningKey, SigningKeyError, SigningKeys};
use crate::keys::text_file::{is_random_base64, shown};
use crate::service::settings::redaction;

const NO_KEY: &str = "none";

/// `None` stands for a value that is neither a key nor a file.
static INLINE_KEYS: RwLock<BTreeMap<PathBuf, Option<String>>> = RwLock::new(BTreeMap::new());

/// Keeps the keys in the value of `variable`. Returns the name of each key and the path of each file, in their order.
pub(crate) fn register_inline_keys(variable: &str, value: &str) -> Vec<PathBuf> {
    redaction::register_secrets(value);
    let parts = if Path::new(value).exists() { vec![value] } else { split_key_list(value) };
    let name = |(index, part): (usize, &&str)| {
        let name = if parts.len() > 1 { format!("${variable}[{}]", index + 1) } else { format!("${variable}") };
        let file = Path::new(part.split('#').next().unwrap_or_default());
        let (name, text) = match (Path::new(part).exists(), is_inline_key(part)) {
            (false, true) => (name, Some((*part).to_owned())),
            (false, false) if shown(file) != file && *part != NO_KEY => {
                (format!("{name} (taken as a path: add = at the end of a key in base64)"), None)
            }
            _ => return PathBuf::from(part),
        };
        INLINE_KEYS.write().unwrap_or_else(PoisonError::into_inner).insert(name.clone().into(), text);
        name.into()
    };
    parts.iter().enumerate().map(name).collect()
}

/// Splits at commas, except those inside a JWK. Lines are parts too, except in PEM and JWKs.
fn split_key_list(value: &str) -> Vec<&str> {
    let mut depth = 0;
    let has_lines = value.contains("-----BEGIN");
    let separates = |character| {
        depth += i32::from(character == '{') - i32::from(character == '}');
        depth == 0 && (character == ',' || character == '\n' && !has_lines)
    };
    value.split(separates).map(str::trim).filter(|part| !part.is_empty()).collect()
}

/// The packages for Python and Node.js have the same rule.
fn is_inline_key(text: &str) -> bool {
    text.contains("-----BEGIN")
        || text.starts_with('{')
        || text.ends_with('=')
        || is_random_base64(text)
        || text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

fn find_inline_key(name: &Path) -> Option<Option<String>> {
    INLINE_KEYS.read().unwrap_or_else(PoisonError::into_inner).get(name).cloned()
}

/// Whether `name` stands for a variable. Such a name means nothing to another process.
pub(crate) fn is_inline_key_name(name: &Path) -> bool {
    find_inline_key(name).is_some()
}

/// A key in a setting, given as a file or as text. `Debug` shows neither.
///
/// ```no_run
/// use postrider::{Key, Settings};
///
/// # async fn host(from_vault: String) -> Result<(), Box<dyn std::error::Error>> {
/// let mut settings = Settings::default();
/// // The first key seals, and both open.
/// settings.seal_keys = vec![Key::text(from_vault), Key::file("old-seal.key")];
/// # Ok(()) }
/// ```
#[derive(Clone)]
pub struct Key {
    /// The path, or the words that stand for the text in messages.
    name: PathBuf,
    /// An entry like those of [`INLINE_KEYS`], unless the key is in a file.
    text: Option<Option<String>>,
}

impl Key {
    /// The key in this file, which is read at the start and at each reload. For a signing key, `FILE#KID` also names
    /// its id.
    pub fn file(path: impl Into<PathBuf>) -> Self {
        Self { name: path.into(), text: None }
    }

    /// The key itself, as its file would have it: hex digits or base64 for a secret, PEM or a JWK for a key that signs.
    /// As the only seal key, `none` stores messages in clear.
    pub fn text(text: impl Into<String>) -> Self {
        Self { name: "Key::text".into(), text: Some(Some(text.into())) }
    }

    #[doc(hidden)]
    pub const fn is_text(&self) -> bool {
        self.text.is_some()
    }

    #[doc(hidden)]
    pub fn name(&self) -> &Path {
        &self.name
    }

    /// Whether this is the word `none`, which stands for no seal key on purpose. `./none` is a file.
    #[doc(hidden)]
    pub fn is_none(&self) -> bool {
        match &self.text {
            Some(text) => text.as_deref().is_some_and(|text| text.trim() == NO_KEY),
            None => self.name.as_os_str() == NO_KEY,
        }
    }

    /// Reads a seal, link, webhook or stream key.
    fn read_secret(&self) -> Result<LinkKey, LinkKeyError> {
        let Some(text) = &self.text else { return LinkKey::from_file(&self.name) };
        let key = text.as_deref().ok_or(LinkKeyProblem::Unreadable(ErrorKind::NotFound)).and_then(LinkKey::from_text);
        key.map_err(|problem| LinkKeyError { path: self.name.clone(), problem })
    }

    /// Reads a key that signs tokens or mail. `env:NAME` is the variable `POSTRIDER_SECRET_NAME`, as for receivers'
    /// secrets.
    pub(in crate::service) fn read_signing_key(&self) -> Result<SigningKey, SigningKeyError> {
        let Self { name, text } = self;
        let (name, text) = match (text, name.to_str().and_then(|name| name.strip_prefix("env:"))) {
            (Some(text), _) => (name.clone(), text.clone().ok_or(KeyProblem::Unreadable(ErrorKind::NotFound))),
            (None, Some(rest)) if is_variable_name(rest) && !name.exists() => {
                let variable = format!("POSTRIDER_SECRET_{rest}");
                (format!("${variable}").into(), std::env::var(variable).map_err(|_| KeyProblem::NotPem))
            }
            (None, _) => return SigningKey::from_pem_file(name),
        };
        text.and_then(|text| parse_signing_key(text.trim())).map_err(|problem| SigningKeyError { path: name, problem })
    }
}

/// The value of a flag or a variable: a path, or the name of a key that is kept here.
#[doc(hidden)]
impl From<OsString> for Key {
    fn from(name: OsString) -> Self {
        Self { text: find_inline_key(name.as_ref()), name: name.into() }
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Key").finish_non_exhaustive()
    }
}

pub(crate) fn read_secrets(keys: &[Key]) -> Result<Vec<LinkKey>, LinkKeyError> {
    keys.iter().map(Key::read_secret).collect()
}

/// Reads the keys of `--signing-key`.
pub(crate) fn read_signing_keys(keys: &[Key]) -> Result<SigningKeys, Box<dyn Error>> {
    let files = keys.iter().map(|key| KeyFile::parse(&key.name)).collect::<Result<Vec<_>, _>>()?;
    if !keys.iter().any(Key::is_text) {
        // This call names both files in the error for a duplicate.
        return Ok(SigningKeys::from_key_files(&files)?);
    }
    let read = |(key, file): (&Key, &KeyFile)| if key.is_text() { key.read_signing_key() } else { file.read() };
    Ok(SigningKeys::new(keys.iter().zip(&files).map(read).collect::<Result<_, _>>()?)?)
}

fn is_variable_name(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_uppercase() || byte.is_ascii_digit() || byte == b'_')
}

/// `#KID` may follow PEM, as it may follow a file. A JWK has the member `kid`.
fn parse_signing_key(text: &str) -> Result<SigningKey, KeyProblem> {
    if text.starts_with('{') {
        return SigningKey::from_jwk(text);
    }
    let key = SigningKey::from_pem(text)?;
    let after = text.rsplit("-----").next().unwrap_or_default();
    match after.split_once('#') {
        Some((_, kid)) => key.with_kid(kid).map_err(|_| KeyProblem::Damaged),
        None => Ok(key),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys_from_variable(variable: &str, value: &str) -> Vec<Key> {
        register_inline_keys(variable, value).into_iter().map(|name| name.into_os_string().into()).collect()
    }

    #[test]
    fn a_missing_file_never_passes_for_a_key_although_its_path_is_base64() {
        let path = "/run/secrets/postrider/production/webhook/k0";
        assert!(LinkKey::from_text(path).is_ok());
        assert!(read_secrets(&keys_from_variable("TEST_PATH", path)).is_err());
        assert!(
            read_secrets(&keys_from_variable("TEST_PADDED", "q83vEjRWeJCrze8SNFZ4kKvN7xI0VniQq83vEjRWeJA=")).is_ok()
        );
    }

    #[test]
    fn base64_without_padding_is_a_key_unless_it_reads_like_a_path() -> Result<(), Box<dyn std::error::Error>> {
        let file = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/unpadded_keys.json");
        let cases: BTreeMap<String, Vec<String>> = serde_json::from_slice(&std::fs::read(file)?)?;
        for key in &cases["keys"] {
            let padded = LinkKey::from_text(&format!("{key}="))?;
            assert_eq!(read_secrets(&keys_from_variable("TEST_UNPADDED", key))?[0].to_text(), padded.to_text());
        }
        assert_eq!(cases["paths"].iter().find(|path| is_inline_key(path)), None);
        Ok(())
    }

    #[test]
    fn only_commas_and_lines_between_keys_separate_them() {
        let (pem, jwk) = ("-----BEGIN A-----\nAA\n-----END A-----#one", "{\"a\": 1,\n \"b\": {\"c\": 2}}");
        assert_eq!(split_key_list(&format!("{pem},\n{jwk}, old.pem,")), [pem, jwk, "old.pem"]);
        assert_eq!(split_key_list("new.key\r\nold.key"), ["new.key", "old.key"]);
    }
}
