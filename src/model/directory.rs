//! Names the tables that a directory reads, and the reasons why a delivery waits for another directory.

use postrider_actors::ErrorKind;

pub(crate) const LEFT_TO_HOST_ERROR: ErrorKind =
    ErrorKind::new("left_to_host", "it waits for a running replica that reads your service's own tables");
pub(crate) const MISSING_DIRECTORY_ERROR: ErrorKind = ErrorKind::new(
    "missing_directory",
    "it needs your service's own tables, and the replica reads only Postrider's; start the service that has the directory",
);
pub(crate) const MISSING_REFERENCE_TABLES_ERROR: ErrorKind = ErrorKind::new(
    "missing_reference_tables",
    "it needs Postrider's tables, and the replica reads your service's own; start `postrider serve` with this channel",
);

/// The meaning of `error`, if it is one of these kinds. A replica of an earlier release does not declare them.
pub(crate) fn error_meaning(error: &str) -> Option<&'static str> {
    let all = [LEFT_TO_HOST_ERROR, MISSING_DIRECTORY_ERROR, MISSING_REFERENCE_TABLES_ERROR];
    all.iter().find(|kind| kind.name() == error).map(ErrorKind::meaning)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DirectoryTables {
    /// Those of the schema `postrider_identity`.
    Reference,
    Host,
    /// Only for a delivery: a host's directory recorded it, and its subject is in the reference tables.
    Both,
}

impl DirectoryTables {
    pub(crate) const fn new(reads_reference_tables: bool) -> Self {
        if reads_reference_tables { Self::Reference } else { Self::Host }
    }

    /// The word in the column `channels.served_from`.
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Reference => "reference",
            Self::Host => "host",
            Self::Both => "both",
        }
    }
}

/// The error of a directory's method that the host has left out.
#[derive(thiserror::Error)]
#[error("the host's Directory does not implement {0}")]
pub(crate) struct NotImplementedError(pub(crate) &'static str);

/// Shows the sentence, because `unwrap` and `main` print this form.
impl std::fmt::Debug for NotImplementedError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        std::fmt::Display::fmt(self, f)
    }
}
