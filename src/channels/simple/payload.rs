//! The stored form of a simple message.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde::{Deserialize, Serialize};

use crate::keys::seal_key::{DecryptError, SealKey};
use crate::keys::signing::CryptographyFailed;

/// The member that tells a simple message from the payload of any other channel. `postrider.erase` and the trigger that
/// erases content look for it too.
pub(crate) const MARKER_FIELD: &str = "postrider_simple";
const VERSION: u32 = 1;

#[derive(Serialize, Deserialize)]
pub(super) struct Payload {
    #[serde(rename = "postrider_simple")]
    version: u32,
    message: Content,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Content {
    /// JSON inside a string, because `jsonb` would refuse a NUL, reorder members and rewrite numbers.
    Clear(String),
    /// Base64, at the same path as in a sealed mail, so `postrider.erase_secret` and `doctor` find it.
    Sealed(String),
}

impl Payload {
    pub(super) fn new(channel: &str, json: String, key: Option<&SealKey>) -> Result<Self, CryptographyFailed> {
        let message = match key {
            Some(key) => Content::Sealed(BASE64_STANDARD.encode(key.seal_for_channel(channel, json.as_bytes())?)),
            None => Content::Clear(json),
        };
        Ok(Self { version: VERSION, message })
    }

    /// `None` if another program or a newer release wrote the text.
    pub(super) fn parse(text: &str) -> Option<Self> {
        serde_json::from_str::<Self>(text).ok().filter(|payload| payload.version == VERSION)
    }

    /// Returns the message's JSON.
    pub(super) fn open(self, channel: &str, keys: &[SealKey]) -> Result<Vec<u8>, DecryptError> {
        match self.message {
            Content::Clear(json) => Ok(json.into_bytes()),
            Content::Sealed(text) => {
                let sealed = BASE64_STANDARD.decode(text).map_err(|_| DecryptError::AuthenticationFailed)?;
                SealKey::open_for_channel(keys, channel, sealed)
            }
        }
    }
}

/// Says why JSON does not fit a type. Most of serde's own texts quote a value, which may be a secret.
pub(super) fn describe_json_error(error: &serde_json::Error) -> String {
    let text = error.to_string();
    if text.starts_with("missing field `") {
        return text;
    }
    format!("a value or a name does not fit, at byte {} of the JSON", error.column())
}
