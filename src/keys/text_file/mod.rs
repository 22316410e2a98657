//! The errors of files with keys, certificates, secrets, settings and texts. A host needs this module only to look
//! inside such an error.
//!
//! A host does not call this module. It meets these errors only inside those of keys and certificates.
//!
//! A file may be in UTF-8, or in UTF-16 with a byte-order mark, and may have any line ends. An error names the cause
//! and, if there is one, the line. It never repeats a part of the file, because that may be a secret. The path may be
//! one too, so errors hold it only as [`shown`] returns it.

pub(crate) mod pem;
pub(crate) mod reading;
mod shown;

use std::io;
use std::path::{Path, PathBuf};

#[cfg(feature = "embed")]
pub(crate) use shown::is_random_base64;
pub use shown::shown;

/// A problem with a file or its text. More may be added.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TextProblem {
    /// The operating system refused to open or read the file.
    #[error("{}", describe_io_error(*.0))]
    Unreadable(
        /// The kind of the system's error.
        io::ErrorKind,
    ),
    /// The file is larger than the limit, in bytes.
    #[error("the file is larger than {} KiB, the most that is read", .0 / 1024)]
    TooLarge(
        /// The limit.
        u64,
    ),
    /// The text is in an unknown encoding.
    #[error("line {0} is not UTF-8: save the file as UTF-8")]
    NotUtf8(
        /// The line.
        usize,
    ),
    /// The file says that it is UTF-16, but does not decode, or has settings in UTF-8 too.
    #[error("the file is damaged UTF-16: save it as UTF-8")]
    DamagedUtf16,
    /// The text has no character but white space.
    #[error("the file is empty")]
    Empty,
    /// A text of one line is followed by another.
    #[error("line {0} follows the first one: expected a single line")]
    AnotherLine(
        /// The line.
        usize,
    ),
    /// A text has a character that no text has.
    #[error("line {line} has the control character U+{:04X}: remove it, and save the file as UTF-8", *.character as u32)]
    Control {
        /// The line.
        line: usize,
        /// The character.
        character: char,
    },
}

/// The error for a file that holds no usable text.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("cannot use {}: {problem}", path.display())]
pub struct TextFileError {
    /// The file, as [`shown`] returns it.
    pub path: PathBuf,
    /// The problem with the file.
    pub problem: TextProblem,
}

/// Logs a warning if other users can read the file of a secret.
#[cfg_attr(not(unix), expect(unused_variables))]
pub(crate) fn warn_if_others_can_read(path: &Path) {
    #[cfg(unix)]
    if std::fs::metadata(path)
        .is_ok_and(|found| std::os::unix::fs::PermissionsExt::mode(&found.permissions()) & 0o077 != 0)
    {
        tracing::warn!(file = %path.display(), "other users can read this key; run chmod 600 on it");
    }
}

/// Names the cause in words that an operator can act on, instead of the operating system's.
pub(crate) fn describe_io_error(kind: io::ErrorKind) -> String {
    match kind {
        io::ErrorKind::NotFound => "the file does not exist".to_owned(),
        io::ErrorKind::IsADirectory => "it is a folder, not a file".to_owned(),
        io::ErrorKind::PermissionDenied => "this process has no right to read it".to_owned(),
        other => other.to_string(),
    }
}
