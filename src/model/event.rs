//! Events, which are facts that the host records, and the view of them that channels get.

use std::any::Any;
use std::fmt;

use serde::Serialize;
use uuid::Uuid;

use crate::model::delivery::InvalidDelivery;

/// A fact that the host records. It is stored as JSON, and each registered channel turns it into deliveries.
///
/// ```
/// #[derive(serde::Serialize)]
/// struct PasswordChanged { account: uuid::Uuid }
///
/// impl postrider::Event for PasswordChanged {
///     const KIND: &'static str = "password_changed";
/// }
/// ```
pub trait Event: Serialize + Send + Sync + 'static {
    /// The event's name in the table of events.
    const KIND: &'static str;
}

/// An event that is being recorded. Channels receive it to make their deliveries.
pub struct Occurred<'a> {
    id: Uuid,
    kind: &'static str,
    event: &'a (dyn Any + Send + Sync),
    /// A function of the reference domain records it.
    pub(crate) is_from_reference_domain: bool,
}

impl<'a> Occurred<'a> {
    pub(crate) fn new<E: Event>(id: Uuid, event: &'a E) -> Self {
        Self { id, kind: E::KIND, event, is_from_reference_domain: false }
    }

    /// Returns the event's id in the table of events, a UUID of version 7.
    pub fn id(&self) -> Uuid {
        self.id
    }

    /// Returns the time of the recording in seconds since the epoch, by the clock of the recording process. It is
    /// information for receivers. Postrider bases no decision on it.
    pub fn at(&self) -> i64 {
        self.id.get_timestamp().map_or(0, |at| i64::try_from(at.to_unix().0).unwrap_or(i64::MAX))
    }

    /// Returns the event's [`KIND`](Event::KIND).
    pub fn kind(&self) -> &'static str {
        self.kind
    }

    /// Returns the event itself if it has the type `E`.
    pub fn of<E: Event>(&self) -> Option<&'a E> {
        self.event.downcast_ref()
    }
}

impl fmt::Debug for Occurred<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Occurred").field("id", &self.id).field("kind", &self.kind).finish_non_exhaustive()
    }
}

/// The reason that an event could not be recorded. Roll the transaction back, or continue without the event.
#[derive(Debug, thiserror::Error)]
pub enum RecordError {
    /// The event itself cannot be stored. Nothing was written, and the transaction can continue.
    #[error("cannot record event {kind}: {source}")]
    InvalidEvent {
        /// The event's kind.
        kind: &'static str,
        /// The problem with the event.
        source: InvalidDelivery,
    },
    /// A delivery of the event cannot be stored. Nothing was written, and the transaction can continue.
    #[error("cannot record a delivery: {0}")]
    InvalidDelivery(#[from] InvalidDelivery),
    /// The database refused or failed. The transaction can no longer be committed.
    #[error("database error while recording")]
    Database(#[from] sqlx::Error),
}
