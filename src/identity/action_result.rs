//! The result and error types that the functions of the reference domain share.

use super::sessions::RevokeError;
use crate::host::recorder::{RecordError, Recorded};
use crate::identity::email_address::AddressError;

/// The kind of item that a call should change and could not find.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Missing {
    /// The account does not exist.
    Account,
    /// The address does not exist or was removed.
    Address,
    /// The recovery does not exist, was used or cancelled, has expired, or was sent to an address that is no longer the
    /// primary one.
    Recovery,
    /// The announcement does not exist.
    Announcement,
    /// The token belongs to no link, or the link no longer works.
    Link,
    /// The stream of security events does not exist.
    Stream,
    /// The group does not exist.
    Group,
}

impl std::fmt::Display for Missing {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Account => "account",
            Self::Address => "address",
            Self::Recovery => "recovery",
            Self::Announcement => "announcement",
            Self::Link => "link",
            Self::Stream => "stream",
            Self::Group => "group",
        })
    }
}

/// A change that was refused or failed. Nothing was changed, and the caller's transaction can continue unless the
/// database failed. The messages never show an address, a token or a text.
#[derive(Debug, thiserror::Error)]
pub enum ActError {
    /// The item to change does not exist.
    #[error("there is no such {0}")]
    NoSuch(Missing),
    /// The account is disabled or closed.
    #[error("the account is not active")]
    NotActive,
    /// The text is not an e-mail address.
    #[error("not an e-mail address: {0}")]
    Address(#[from] AddressError),
    /// The account already has this address.
    #[error("the account already has this address")]
    AlreadyThere,
    /// Another account has verified this address.
    #[error("another account has verified this address")]
    AddressTaken,
    /// The address is already verified.
    #[error("the address is already verified")]
    AlreadyVerified,
    /// The address is not verified.
    #[error("the address is not verified")]
    NotVerified,
    /// The primary address cannot be removed. Replace it, or make another address primary first.
    #[error("the primary address cannot be removed: replace it, or make another address primary first")]
    IsPrimary,
    /// The account has no verified primary address.
    #[error("the account has no verified primary address")]
    NoPrimary,
    /// The notice belongs to another function, which writes it when it removes or replaces an address.
    #[error("removing or replacing an address writes this notice itself; do not notify again")]
    OfAnAct,
    /// The announcement was already sent. An announcement is sent once and its text never changes.
    #[error("the announcement has already been sent")]
    AlreadySent,
    /// The announcement's subject or text is empty, too long or not plain text.
    #[error(
        "an announcement needs a subject of one line and up to 200 characters, without U+202D and U+202E, and a plain text of up to 64 KiB"
    )]
    Unfit,
    /// An event could not be recorded.
    #[error(transparent)]
    Record(#[from] RecordError),
    /// The database failed.
    #[error("database error")]
    Database(#[from] sqlx::Error),
}

impl From<RevokeError> for ActError {
    fn from(error: RevokeError) -> Self {
        match error {
            RevokeError::Database(error) => Self::Database(error),
            RevokeError::Record(error) => Self::Record(error),
        }
    }
}

/// A completed change. It takes effect when the caller's transaction commits.
#[derive(Debug)]
#[must_use = "call committed() after the commit, so that its messages are sent at once"]
pub struct Acted<T> {
    /// The result of the change.
    pub value: T,
    pub(super) recorded: Vec<Recorded>,
}

impl<T> Acted<T> {
    pub(crate) fn new(value: T, recorded: Vec<Recorded>) -> Self {
        Self { value, recorded }
    }

    /// Returns the number of deliveries that the change causes, over all channels.
    pub fn deliveries(&self) -> u64 {
        self.recorded.iter().map(|recorded| recorded.deliveries.len() as u64 + recorded.paged).sum()
    }

    /// Call this after the commit, so that the messages are sent at once. Without it, polling finds them within a
    /// second.
    pub fn committed(self) -> T {
        self.recorded.into_iter().for_each(Recorded::committed);
        self.value
    }
}
