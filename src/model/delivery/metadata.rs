//! Metadata that a host adds to a delivery for operators to read.
//!
//! A host needs it only for a [`Channel`](crate::Channel) of its own, or to call
//! [`set_metadata`](crate::queue::set_metadata).

use serde::Serialize;
use serde_json::Value;

use crate::model::delivery::{InvalidDelivery, json_error_category, to_storable_json};

/// The largest metadata, as JSON text: 4 KiB.
pub const MAX_METADATA_BYTES: usize = 4096;

const FIELD_NAME: &str = "metadata";

/// A small JSON object with data of the host, for example a ticket, a region or the receiver's id for the message.
/// Operators see it, so it must not contain a secret. The queue never uses it.
///
/// ```
/// # fn main() -> Result<(), postrider::InvalidDelivery> {
/// let metadata = postrider::metadata::Metadata::new(&serde_json::json!({ "ticket": 4711 }))?;
/// assert_eq!(metadata.as_json(), r#"{"ticket":4711}"#);
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Metadata(String);

impl Metadata {
    /// Takes a value that serializes to a JSON object.
    ///
    /// # Errors
    /// The value is not an object, is over 4 KiB, has more than 127 levels or contains a NUL.
    pub fn new(object: &impl Serialize) -> Result<Self, InvalidDelivery> {
        let text = to_storable_json(FIELD_NAME, object)?;
        if !text.starts_with('{') {
            return Err(InvalidDelivery::NotAnObject { field: FIELD_NAME });
        }
        if text.len() > MAX_METADATA_BYTES {
            return Err(InvalidDelivery::TooLong { field: FIELD_NAME, got: text.len(), limit: MAX_METADATA_BYTES });
        }
        // Lists of deliveries parse it again.
        serde_json::from_str::<Value>(&text)
            .map_err(|error| InvalidDelivery::PayloadNotJson(json_error_category(&error)))?;
        Ok(Self(text))
    }

    /// Returns the object as JSON text.
    pub fn as_json(&self) -> &str {
        &self.0
    }
}
