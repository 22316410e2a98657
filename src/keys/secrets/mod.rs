//! Secrets by reference. Rows store only the name of a secret, and [`Secrets`] returns its value when a send needs it.
//!
//! A host needs this module only if it builds the channels for SCIM or security events by hand, for example to read
//! their secrets from a vault.
//!
//! A reference has the form `kind:name`. [`LocalSecrets`] supports two kinds and reads only files and variables that
//! are meant for it. A person who can write a reference can therefore not read other files or variables of the process.

pub(crate) mod refused;

use std::borrow::Cow;
use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use aws_lc_rs::constant_time::verify_slices_are_equal;
use hyper::header::HeaderValue;

use crate::keys::text_file::{TextFileError, TextProblem, reading};

/// The prefix of the environment variables that hold secrets.
const VARIABLE_PREFIX: &str = "POSTRIDER_SECRET_";
/// The longest secret, in bytes. No header takes a longer one.
const MAX_SECRET_BYTES: u64 = 8 * 1024;

/// The name of a secret, as `kind:name`. It is not secret itself, so rows and listings show it.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct SecretRef(String);

/// The error for a text that is not a valid reference. It never shows the text, which may be a secret that was pasted
/// in the wrong place.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "not the name of a secret: expected file:NAME or env:NAME, with letters, digits, '_', '-' and '.' in NAME; SCIM \
     also takes oauth:NAME"
)]
pub struct InvalidSecretRef;

impl SecretRef {
    /// Returns the reference as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the kind and the name.
    pub fn parts(&self) -> (&str, &str) {
        self.0.split_once(':').unwrap_or_default()
    }
}

impl FromStr for SecretRef {
    type Err = InvalidSecretRef;

    fn from_str(text: &str) -> Result<Self, InvalidSecretRef> {
        let (kind, name) = text.split_once(':').ok_or(InvalidSecretRef)?;
        let is_kind = (1..=20).contains(&kind.len()) && kind.bytes().all(|byte| byte.is_ascii_lowercase());
        let allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-' | b'.');
        let is_name = (1..=100).contains(&name.len()) && name.bytes().all(allowed) && !name.starts_with('.');
        if is_kind && is_name { Ok(Self(text.to_owned())) } else { Err(InvalidSecretRef) }
    }
}

impl fmt::Display for SecretRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

/// A secret that fits in a header: one line of printable text. `Debug` does not show it.
#[derive(Clone)]
pub struct SecretText(HeaderValue);

impl SecretText {
    /// Takes the text unchanged. A line end is an error and is never removed, because the text after it would become a
    /// header of its own.
    ///
    /// # Errors
    /// [`SecretError::Unfit`] if the text is empty, is too long or contains a control character.
    pub fn new(text: &str) -> Result<Self, SecretError> {
        let mut value = HeaderValue::from_str(text).map_err(|_| SecretError::Unfit)?;
        if text.trim().is_empty() || text.len() as u64 > MAX_SECRET_BYTES {
            return Err(SecretError::Unfit);
        }
        value.set_sensitive(true);
        Ok(Self(value))
    }

    /// Returns the text as a header value that is marked as sensitive.
    pub fn header_value(&self) -> HeaderValue {
        self.0.clone()
    }

    /// Like [`header_value`](Self::header_value), but refuses the line of an OAuth client. If an operator writes
    /// `file:NAME` for `oauth:NAME`, the receiver must not get the client secret.
    pub(crate) fn authorization_header(&self) -> Result<HeaderValue, SecretError> {
        let text = self.to_text().replace('_', "-");
        if text.contains("token-url=") && text.contains("client-secret=") {
            let message = "it is an OAuth client and no header; name it as oauth:NAME, which only SCIM takes";
            return Err(SecretError::Unreadable(io::Error::new(io::ErrorKind::InvalidData, message)));
        }
        Ok(self.header_value())
    }

    pub(crate) fn to_text(&self) -> Cow<'_, str> {
        String::from_utf8_lossy(self.0.as_bytes())
    }

    /// Returns whether `shown` is this secret. The comparison takes the same time however much of it matches.
    pub fn is(&self, shown: &[u8]) -> bool {
        verify_slices_are_equal(self.0.as_bytes(), shown).is_ok()
    }
}

impl fmt::Debug for SecretText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SecretText(..)")
    }
}

/// The reason that a secret is not available. It never shows a part of the secret.
#[derive(Debug, thiserror::Error)]
pub enum SecretError {
    /// References of this kind are not supported, or their folder is not configured.
    #[error("secrets of this kind are not configured")]
    NotConfigured,
    /// The secret does not exist, cannot be read or is not one line of text. The source names the file and the cause.
    #[error("cannot read the secret: {0}")]
    Unreadable(#[source] io::Error),
    /// The secret does not fit in a header.
    #[error("the secret must be one line of printable text")]
    Unfit,
}

/// A store of secrets.
pub trait Secrets: Send + Sync + 'static {
    /// Returns the current value of a secret. Postrider calls this for each send, so it must not block for long. If you
    /// ask a vault, keep a copy.
    ///
    /// # Errors
    /// The secret is not available.
    fn resolve(&self, reference: &SecretRef) -> Result<SecretText, SecretError>;
}

/// Secrets of this machine. `file:NAME` is a file in one folder, with one line of text. `env:NAME` is the
/// environment variable `POSTRIDER_SECRET_NAME`. A file is read each time, so a change takes effect at once.
#[derive(Debug, Clone, Default)]
pub struct LocalSecrets {
    folder: Option<PathBuf>,
    prefix: String,
}

impl LocalSecrets {
    /// Creates a store with the secrets of the environment and, if given, of `folder`.
    pub const fn new(folder: Option<PathBuf>) -> Self {
        Self { folder, prefix: String::new() }
    }

    /// Reads `file:NAME` from the file whose name is `prefix` and NAME. All other files of the folder are out of reach.
    pub fn with_prefix(self, prefix: String) -> Self {
        Self { prefix, ..self }
    }
}

impl Secrets for LocalSecrets {
    fn resolve(&self, reference: &SecretRef) -> Result<SecretText, SecretError> {
        match (reference.parts(), &self.folder) {
            (("file", name), Some(folder)) => {
                SecretText::new(&read_line(&folder.join(format!("{}{name}", self.prefix)))?)
            }
            (("env", name), _) => match std::env::var(format!("{VARIABLE_PREFIX}{name}")) {
                Ok(text) => SecretText::new(text.trim()),
                Err(std::env::VarError::NotPresent) => Err(SecretError::Unreadable(io::ErrorKind::NotFound.into())),
                Err(std::env::VarError::NotUnicode(_)) => Err(SecretError::Unfit),
            },
            _ => Err(SecretError::NotConfigured),
        }
    }
}

/// The only line of a file, without white space around it.
///
/// # Errors
/// The file cannot be read, is empty or too long, or has several lines or a control character.
pub(crate) fn read_line(file: &Path) -> Result<String, SecretError> {
    reading::read_line(file, MAX_SECRET_BYTES).map_err(|error| SecretError::Unreadable(to_io_error(error)))
}

/// The error as the standard library's, so that its cause can be told apart.
fn to_io_error(error: TextFileError) -> io::Error {
    let kind = match error.problem {
        TextProblem::Unreadable(kind) => kind,
        _ => io::ErrorKind::InvalidData,
    };
    io::Error::new(kind, error)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn a_reference_reaches_nothing_beyond_its_folder_and_is_no_secret() {
        for good in ["file:okta", "env:OKTA_2", "vault:a-b.c"] {
            assert_eq!(good.parse::<SecretRef>().unwrap().as_str(), good);
        }
        let long = format!("file:{}", "a".repeat(101));
        let bad =
            ["", "file:", ":a", "okta", "file:..", "file:../x", "file:/etc/passwd", "file:a b", "Bearer abc", "a:b:c"];
        for bad in bad.into_iter().chain([long.as_str(), "eyJhbGciOiJSUzI1NiJ9.e30.c2ln"]) {
            assert!(bad.parse::<SecretRef>().is_err(), "{bad}");
        }
    }

    #[test]
    fn a_secret_is_the_only_line_of_its_file_and_never_shown() {
        let folder = support::temp_dir();
        let secrets = LocalSecrets::new(Some(folder.path().to_owned()));
        let resolve_content = |content: &str| {
            std::fs::write(folder.path().join("one"), content).unwrap();
            secrets.resolve(&"file:one".parse().unwrap())
        };
        for content in ["Bearer  x y", "Bearer  x y\r\n", "\u{feff} Bearer  x y \n\n"] {
            let secret = resolve_content(content).unwrap();
            assert!(secret.is(b"Bearer  x y") && !secret.is(b"Bearer x y"));
            assert!(secret.header_value().is_sensitive() && !format!("{secret:?}").contains("Bearer"));
        }
        std::fs::write(folder.path().join("secrets_two"), "abc").unwrap();
        let prefixed = LocalSecrets::new(Some(folder.path().to_owned())).with_prefix("secrets_".into());
        assert!(prefixed.resolve(&"file:two".parse().unwrap()).unwrap().is(b"abc"));
        assert!(
            prefixed.resolve(&"file:one".parse().unwrap()).is_err()
                && prefixed.resolve(&"file:secrets_two".parse().unwrap()).is_err()
        );
        let too_long = "x".repeat(9000);
        for content in ["", "\n", " ", "a\nX-Admin: 1", "a\0", too_long.as_str()] {
            let error = resolve_content(content).unwrap_err().to_string();
            assert!(error.contains("/one: ") && !error.contains("X-Admin"), "{content:?}: {error}");
        }
        folder.close().unwrap();
        assert!(matches!(secrets.resolve(&"file:one".parse().unwrap()), Err(SecretError::Unreadable(_))));
        assert!(matches!(secrets.resolve(&"vault:one".parse().unwrap()), Err(SecretError::NotConfigured)));
        let nowhere = LocalSecrets::new(None).resolve(&"file:one".parse().unwrap());
        assert!(matches!(nowhere, Err(SecretError::NotConfigured)));
    }
}
