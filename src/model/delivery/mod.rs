//! The deliveries that a channel makes of an event, before they are recorded with it. The SQL function
//! `postrider.record_delivery` has the same limits.
//!
//! A host needs this module only for a [`Channel`](crate::Channel) of its own.

pub mod metadata;

use std::time::Duration;

use postrider_actors::TraceParent;
use serde::Serialize;

use crate::model::delivery::metadata::Metadata;

/// The largest payload, as JSON text: 256 KiB.
pub const MAX_PAYLOAD_BYTES: usize = 256 * 1024;
/// The longest owner, subject, ordering key or dedup key, in bytes.
pub const MAX_KEY_BYTES: usize = 500;
/// The longest destination, in bytes.
pub const MAX_DESTINATION_BYTES: usize = 8192;

/// The reason that a delivery cannot be recorded. It is found before any SQL runs, so the caller's transaction can
/// continue.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidDelivery {
    /// The payload is too large.
    #[error("payload has {got} bytes of JSON, more than the limit of {limit}")]
    PayloadTooLarge {
        /// The payload's size in bytes.
        got: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// The payload could not be written as JSON.
    #[error("cannot write the payload as JSON (category: {0})")]
    PayloadNotJson(&'static str),
    /// A text contains a NUL character. PostgreSQL can store none in text or jsonb.
    #[error("{field} contains a NUL character, which PostgreSQL cannot store")]
    Nul {
        /// The name of the field.
        field: &'static str,
    },
    /// A page contains an ordered delivery. Pages can hold only unordered ones, because the ordering keys of an event
    /// are all locked at once, in a fixed order.
    #[error("a delivery with an ordering key cannot be recorded in a page")]
    OrderedInPage,
    /// The delivery has both an ordering key and a dedup key. A pending ordered delivery that replaced a later one
    /// would take its place in the order.
    #[error("a delivery cannot have both an ordering key and a dedup key")]
    OrderedAndDeduplicated,
    /// The value is not a JSON object.
    #[error("{field} is not a JSON object")]
    NotAnObject {
        /// The name of the field.
        field: &'static str,
    },
    /// A required text is empty.
    #[error("{field} is empty")]
    Empty {
        /// The name of the field.
        field: &'static str,
    },
    /// A text is too long.
    #[error("{field} has {got} bytes, more than the limit of {limit}")]
    TooLong {
        /// The name of the field.
        field: &'static str,
        /// The text's size in bytes.
        got: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// The delay reaches the delivery's own maximum age.
    #[error(
        "the delay of {} s reaches the maximum age of {} s, so the delivery would never be sent; its own maximum age \
         counts from the recording, so add the delay to it, or leave it out",
        .delay.as_secs(),
        .max_age.as_secs()
    )]
    DelayTooLong {
        /// The delay.
        delay: Duration,
        /// The delivery's own maximum age.
        max_age: Duration,
    },
}

/// A delivery with a delay of ten years is not meant to be sent. It waits to be fetched.
const MIN_DELAY_TO_BE_FETCHED: Duration = Duration::from_secs(3600 * 86_400);

/// One message to one destination, before it is recorded.
#[derive(Clone, PartialEq, Eq)]
pub struct NewDelivery {
    pub(crate) owner: String,
    pub(crate) subject: Option<String>,
    pub(crate) ordering_key: Option<String>,
    pub(crate) destination: String,
    pub(crate) delay: Duration,
    /// It is due only at its maximum age, to fail then. The recorder shortens its delay to that age.
    pub(crate) waits_to_be_fetched: bool,
    pub(crate) max_age: Option<Duration>,
    pub(crate) dedup_key: Option<String>,
    pub(crate) metadata: Option<Metadata>,
    /// The recorder sets this.
    pub(crate) traceparent: Option<TraceParent>,
    payload: String,
}

/// Leaves out the destination and the payload, which can hold a phone number or a code.
impl std::fmt::Debug for NewDelivery {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NewDelivery")
            .field("owner", &self.owner)
            .field("subject", &self.subject)
            .field("ordering_key", &self.ordering_key)
            .field("delay", &self.delay)
            .field("max_age", &self.max_age)
            .finish_non_exhaustive()
    }
}

impl NewDelivery {
    /// Creates a delivery to `destination`. `owner` is the client, receiver or tenant that it belongs to. The payload
    /// contains everything that the send needs and never a secret in plain text.
    ///
    /// # Errors
    /// The payload is over 256 KiB, is not valid JSON or contains a NUL, or a text is empty or too long.
    pub fn new(
        owner: impl Into<String>,
        destination: impl Into<String>,
        payload: &impl Serialize,
    ) -> Result<Self, InvalidDelivery> {
        let delivery = Self {
            owner: owner.into(),
            subject: None,
            ordering_key: None,
            destination: destination.into(),
            delay: Duration::ZERO,
            waits_to_be_fetched: false,
            max_age: None,
            dedup_key: None,
            metadata: None,
            traceparent: None,
            payload: to_storable_json("payload", payload)?,
        };
        check_text("owner", &delivery.owner, MAX_KEY_BYTES)?;
        check_text("destination", &delivery.destination, MAX_DESTINATION_BYTES)?;
        Ok(delivery)
    }

    /// Sets the subject that the delivery is about, so that newer deliveries can supersede it.
    ///
    /// # Errors
    /// The subject is empty, over 500 bytes or contains a NUL.
    pub fn about(mut self, subject: impl Into<String>) -> Result<Self, InvalidDelivery> {
        let subject = subject.into();
        check_text("subject", &subject, MAX_KEY_BYTES)?;
        self.subject = Some(subject);
        Ok(self)
    }

    /// Sets the ordering key. Deliveries of the same channel and key are sent one at a time, in commit order.
    ///
    /// # Errors
    /// The key is empty, over 500 bytes or contains a NUL, or the delivery has a dedup key.
    pub fn ordered_by(mut self, key: impl Into<String>) -> Result<Self, InvalidDelivery> {
        let key = key.into();
        check_text("ordering key", &key, MAX_KEY_BYTES)?;
        self.ordering_key = Some(key);
        self.check_key_conflict()
    }

    /// Records the delivery only if no delivery with this key is pending in its channel.
    ///
    /// Otherwise nothing is written, and `record` returns the id of the pending delivery. That one is not sent before
    /// the caller's transaction ends, so at its send it reads the caller's changes. Transactions that overlap without a
    /// pause keep it waiting.
    ///
    /// A delivery that is being attempted does not count as pending here, because it may already have read the data
    /// that it sends. If that attempt is retried, two deliveries with this key can be pending. A delivery that an
    /// operator retried or moved to another channel has lost its key.
    ///
    /// # Errors
    /// The key is empty, over 500 bytes or contains a NUL, or the delivery has an ordering key.
    pub fn deduplicated_by(mut self, key: impl Into<String>) -> Result<Self, InvalidDelivery> {
        let key = key.into();
        check_text("dedup key", &key, MAX_KEY_BYTES)?;
        self.dedup_key = Some(key);
        self.check_key_conflict()
    }

    fn check_key_conflict(self) -> Result<Self, InvalidDelivery> {
        let both = self.ordering_key.is_some() && self.dedup_key.is_some();
        if both { Err(InvalidDelivery::OrderedAndDeduplicated) } else { Ok(self) }
    }

    /// Adds metadata of the host for operators to read. It must not contain a secret.
    pub fn with_metadata(mut self, metadata: Metadata) -> Self {
        self.metadata = Some(metadata);
        self
    }

    /// Delays the send until at least `delay` after the recording, by the database's clock.
    ///
    /// The channel's maximum age counts from the end of the delay. The delivery's [own](Self::with_max_age) counts from
    /// the recording, so a delay that reaches it is refused. Later deliveries of its ordering key wait for it.
    ///
    /// With a delay of ten years or more, the delivery waits to be [fetched](crate::queue::fetch), and its age counts
    /// from the recording.
    pub fn after(mut self, delay: Duration) -> Self {
        self.delay = delay;
        self.waits_to_be_fetched = delay >= MIN_DELAY_TO_BE_FETCHED;
        self
    }

    /// Lets the delivery fail unsent this long after its recording, unless it reaches the maximum age of its channel
    /// first. An operator's retry removes this limit.
    ///
    /// # Errors
    /// The age is shorter than a microsecond.
    pub fn with_max_age(mut self, max_age: Duration) -> Result<Self, InvalidDelivery> {
        if max_age < Duration::from_micros(1) {
            return Err(InvalidDelivery::Empty { field: "maximum age" });
        }
        self.max_age = Some(max_age);
        Ok(self)
    }

    /// Returns the payload as JSON text.
    pub fn payload(&self) -> &str {
        &self.payload
    }
}

/// Writes a value as JSON text that PostgreSQL can store.
pub(crate) fn to_storable_json(field: &'static str, value: &impl Serialize) -> Result<String, InvalidDelivery> {
    let text =
        serde_json::to_string(value).map_err(|error| InvalidDelivery::PayloadNotJson(json_error_category(&error)))?;
    if text.len() > MAX_PAYLOAD_BYTES {
        return Err(InvalidDelivery::PayloadTooLarge { got: text.len(), limit: MAX_PAYLOAD_BYTES });
    }
    if has_escaped_nul(&text) {
        return Err(InvalidDelivery::Nul { field });
    }
    Ok(text)
}

fn json_error_category(error: &serde_json::Error) -> &'static str {
    match error.classify() {
        serde_json::error::Category::Io => "io",
        serde_json::error::Category::Syntax => "syntax",
        serde_json::error::Category::Data => "data",
        serde_json::error::Category::Eof => "eof",
    }
}

/// Returns true if a string in the JSON text contains U+0000. JSON writes it as `\u0000` after an even number of
/// backslashes.
fn has_escaped_nul(json: &str) -> bool {
    json.match_indices("\\u0000").any(|(at, _)| {
        let backslashes_before = json[..at].bytes().rev().take_while(|byte| *byte == b'\\').count();
        backslashes_before % 2 == 0
    })
}

fn check_text(field: &'static str, text: &str, limit: usize) -> Result<(), InvalidDelivery> {
    if text.is_empty() {
        return Err(InvalidDelivery::Empty { field });
    }
    if text.len() > limit {
        return Err(InvalidDelivery::TooLong { field, got: text.len(), limit });
    }
    if text.contains('\0') { Err(InvalidDelivery::Nul { field }) } else { Ok(()) }
}
