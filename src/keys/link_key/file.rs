//! Reads link keys from files and writes them.

use std::io;
use std::path::{Path, PathBuf};

use base64::Engine;
use base64::prelude::{BASE64_STANDARD_NO_PAD, BASE64_URL_SAFE_NO_PAD};

use super::LinkKey;
use crate::keys::signing::write_private_file;
use crate::keys::text_file::reading::{self, only_line};
use crate::keys::text_file::{self, TextProblem, describe_io_error, shown};

/// The longest key file, in bytes.
const MAX_FILE_BYTES: u64 = 4096;

/// A problem with a key file. The list is closed, so no message can repeat a part of the file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum LinkKeyProblem {
    /// The file could not be opened or read.
    #[error("cannot be read: {}", describe_io_error(*.0))]
    Unreadable(
        /// The operating system's kind of error.
        io::ErrorKind,
    ),
    /// The file could not be created or written. An existing file is never overwritten.
    #[error("cannot be written: {0}")]
    Unwritable(
        /// The operating system's kind of error.
        io::ErrorKind,
    ),
    /// The file is over 4 KiB.
    #[error("is larger than 4 KiB, so it is not a key")]
    TooLarge,
    /// The file is not one line of text.
    #[error("has more than one line, or is not text")]
    NotOneLine,
    /// The text is neither hex digits nor base64, is cut off, or was encoded twice.
    #[error("is not a whole key, written once in hex digits or in base64")]
    NotHexNorBase64,
    /// The secret has under 32 or over 1024 bytes.
    #[error("is too short or too long: expected 32 to 1024 bytes, written in hex or base64")]
    Length,
    /// No file was named.
    #[error("is missing: name a key file")]
    NoFile,
}

/// The error for a file that holds no usable link key.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("link key {} {problem}", path.display())]
pub struct LinkKeyError {
    /// The file, as [`shown`] returns it.
    pub path: PathBuf,
    /// The problem with the file.
    pub problem: LinkKeyProblem,
}

impl LinkKey {
    /// Reads one line with at least 32 bytes, as hex digits or as base64 (RFC 4648 4 or 5, with or without padding). A
    /// text that is valid as both counts as hex digits.
    ///
    /// # Errors
    /// The text is anything else.
    pub fn from_text(text: &str) -> Result<Self, LinkKeyProblem> {
        let line = only_line(text).ok().filter(|line| !line.contains(char::is_whitespace));
        let secret = decode_secret(line.ok_or(LinkKeyProblem::NotOneLine)?).ok_or(LinkKeyProblem::NotHexNorBase64)?;
        // Random bytes never look like a text. These were encoded twice, so tokens of the real key would be refused.
        let inner = std::str::from_utf8(&secret).ok().and_then(|text| decode_secret(text.trim_end()));
        if inner.is_some_and(|inner| inner.len() >= 16) {
            return Err(LinkKeyProblem::NotHexNorBase64);
        }
        Self::from_bytes(&secret).ok_or(LinkKeyProblem::Length)
    }

    /// Reads a file like [`LinkKey::from_text`]. Blocks while it reads. Logs a warning if other users can read the
    /// file.
    ///
    /// # Errors
    /// The file cannot be read, is over 4 KiB or holds no key. The error names the path.
    pub fn from_file(path: &Path) -> Result<Self, LinkKeyError> {
        let key = read_key_text(path).and_then(|text| Self::from_text(&text)).map_err(error_with_path(path))?;
        text_file::warn_if_others_can_read(path);
        Ok(key)
    }

    /// Returns the **secret** as one line of hex digits, for a file that only its owner can read.
    pub fn to_text(&self) -> String {
        hex::encode(&self.0) + "\n"
    }

    /// Writes the **secret** to a new file that only its owner can read and write (mode 0600). Blocks until the file is
    /// on disk.
    ///
    /// # Errors
    /// The file already exists (it is not changed) or cannot be written. The error names the path.
    pub fn write_file(&self, path: &Path) -> Result<(), LinkKeyError> {
        let unwritable = |error: io::Error| error_with_path(path)(LinkKeyProblem::Unwritable(error.kind()));
        write_private_file(path, self.to_text().as_bytes()).map_err(unwritable)
    }
}

fn error_with_path(path: &Path) -> impl Fn(LinkKeyProblem) -> LinkKeyError {
    move |problem| LinkKeyError { path: shown(path), problem }
}

fn read_key_text(path: &Path) -> Result<String, LinkKeyProblem> {
    reading::read(path, MAX_FILE_BYTES).map_err(|error| match error.problem {
        TextProblem::Unreadable(kind) => LinkKeyProblem::Unreadable(kind),
        TextProblem::TooLarge(_) => LinkKeyProblem::TooLarge,
        _ => LinkKeyProblem::NotHexNorBase64,
    })
}

/// Decodes hex digits or base64. An odd number of hex digits is a cut-off key and not base64.
fn decode_secret(line: &str) -> Option<Vec<u8>> {
    if line.bytes().all(|byte| byte.is_ascii_hexdigit()) { hex::decode(line).ok() } else { from_base64(line) }
}

fn from_base64(line: &str) -> Option<Vec<u8>> {
    let bare = line.trim_end_matches('=');
    BASE64_STANDARD_NO_PAD.decode(bare).or_else(|_| BASE64_URL_SAFE_NO_PAD.decode(bare)).ok()
}
