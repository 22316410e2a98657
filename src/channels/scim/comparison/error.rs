//! The reasons that a comparison or its repair stops.

use postrider_actors::{Outcome, Reason};

use crate::channels::scim::SynchroniseError;
use crate::channels::scim::paging::ListError;
use crate::host::recorder::RecordError;
use crate::keys::secrets::SecretError;
use crate::outbound::DestinationError;

/// A comparison or a repair that stopped early. It can be run again. No variant holds a text of the destination.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CompareError {
    /// The destination does not exist, or was removed meanwhile.
    #[error("there is no such destination")]
    NoDestination,
    /// The channel was made by [`Scim::recording`](crate::channels::Scim::recording), so it has no client.
    #[error("this channel only records; make it with Scim::new")]
    CannotSend,
    /// The client may not reach the destination's URL.
    #[error("cannot use the destination's URL")]
    Url(#[source] DestinationError),
    /// The secret for the Authorization header is not available.
    #[error("the destination's secret is not available")]
    Secret(#[source] SecretError),
    /// A request failed, also when it was repeated.
    #[error("a request for the {list} failed with {reason}")]
    Request {
        /// `users`, `groups` or `members of a group`.
        list: &'static str,
        /// A status code or a kind of error, as for a delivery.
        reason: Reason,
    },
    /// A response is no list of resources, or has one without an id.
    #[error("the answer with the {list} is not valid SCIM")]
    Malformed {
        /// See [`Request`](Self::Request).
        list: &'static str,
    },
    /// A list has fewer resources than the destination says.
    #[error("the list of {list} ended after {read} of {total}")]
    Short {
        /// See [`Request`](Self::Request).
        list: &'static str,
        /// The number of different resources on its pages.
        read: u64,
        /// The number that the destination has announced.
        total: u64,
    },
    /// A page has only resources of earlier pages, or the list does not end.
    #[error("the list of {list} repeats itself after {read}")]
    Repeats {
        /// See [`Request`](Self::Request).
        list: &'static str,
        /// The number of different resources on its pages.
        read: u64,
    },
    /// The database failed.
    #[error("database error")]
    Database(#[from] sqlx::Error),
    /// The differences could not be recorded.
    #[error(transparent)]
    Record(#[from] RecordError),
}

impl CompareError {
    pub(super) const fn from_list_error(list: &'static str, error: ListError) -> Self {
        match error {
            ListError::Request(Outcome::Retry { reason, .. } | Outcome::Failed { reason }) => {
                Self::Request { list, reason }
            }
            ListError::Request(_) | ListError::Malformed => Self::Malformed { list },
            ListError::Short { read, total } => Self::Short { list, read, total },
            ListError::Repeats { read } => Self::Repeats { list, read },
        }
    }
}

impl From<SynchroniseError> for CompareError {
    fn from(error: SynchroniseError) -> Self {
        match error {
            SynchroniseError::Database(error) => Self::Database(error),
            SynchroniseError::Record(error) => Self::Record(error),
        }
    }
}
