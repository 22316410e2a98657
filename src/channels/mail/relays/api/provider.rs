//! The trait of a provider, and the requests and responses that it works with. These have no `Debug`, because they hold
//! keys and content.

use base64::display::Base64Display;
use base64::prelude::BASE64_STANDARD;
use hyper::{HeaderMap, Method};
use postrider_actors::DeliveryId;
use serde::{Serialize, Serializer};
use serde_json::Value;

use super::refusal::ProviderRefusal;
use crate::channels::mail::Message;
use crate::channels::mail::message::decomposed::UnsupportedError;

pub(super) const MIB: usize = 1024 * 1024;

pub(super) trait Provider: Sync {
    /// The size of the largest message, as the provider documents it.
    fn max_message_bytes(&self) -> usize;

    /// Whether an address may have other characters than ASCII before its `@`.
    fn accepts_utf8_addresses(&self) -> bool {
        false
    }

    /// Whether the provider sends a mail only once if its request is repeated.
    fn is_idempotent(&self) -> bool {
        false
    }

    /// Builds the request that sends `mail` to its one recipient.
    fn build_send_request(
        &self,
        account: &ProviderAccount,
        mail: &OutgoingMail,
    ) -> Result<ProviderRequest, UnsupportedError>;

    /// Whether a response with a 2xx has the id of an accepted message.
    fn has_accepted(&self, response: &ProviderResponse) -> bool;

    /// The id under which the provider's log lists an accepted message. `None` if that is the `Message-ID`.
    fn message_id<'a>(&self, response: &'a ProviderResponse) -> Option<&'a str>;

    /// The refusal that a response names. `None` leaves the decision to its status.
    fn parse_refusal(&self, response: &ProviderResponse) -> Option<ProviderRefusal>;

    /// Whether the response may refuse only the override of click tracking. It must prove that nothing was sent.
    fn may_deny_tracking_override(&self, _response: &ProviderResponse) -> bool {
        false
    }

    /// Builds a request that needs the key, and sends no mail.
    fn build_key_check_request(&self, account: &ProviderAccount) -> ProviderRequest;

    /// Reads the response to that request. `None` if it does not show that the key is valid.
    fn parse_key_status(&self, response: &ProviderResponse) -> Option<KeyStatus>;
}

/// The result of a check that the provider has not refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum KeyStatus {
    Valid,
    /// The key is valid, but may not read the account.
    Restricted,
    /// The key is valid, but the account does not deliver to everybody.
    InSandbox,
    /// The response, which had this HTTP status, says nothing about the key.
    Unknown(u16),
}

#[derive(Clone)]
pub(super) struct ProviderAccount {
    /// The value of the header `Host`.
    pub(super) host: String,
    pub(super) user: String,
    pub(super) key: String,
}

pub(super) struct OutgoingMail {
    pub(super) message: Message,
    /// `None` outside a channel.
    pub(super) delivery: Option<DeliveryId>,
    pub(super) is_bulk: bool,
    /// The request turns click tracking off, whatever the account's setting is.
    pub(super) overrides_tracking: bool,
}

pub(super) struct ProviderRequest {
    pub(super) method: Method,
    pub(super) path: String,
    pub(super) headers: Vec<(&'static str, String)>,
    pub(super) body: Vec<u8>,
}

impl ProviderRequest {
    pub(super) fn get(path: &str) -> Self {
        Self { method: Method::GET, path: path.to_owned(), headers: Vec::new(), body: Vec::new() }
    }

    pub(super) fn post(path: &str, content_type: &str, body: Vec<u8>) -> Self {
        Self { method: Method::POST, body, ..Self::get(path) }.header("content-type", content_type)
    }

    pub(super) fn post_json(path: &str, body: &impl Serialize) -> Result<Self, UnsupportedError> {
        let body = serde_json::to_vec(body).map_err(|_| UnsupportedError("content that cannot be written as JSON"))?;
        Ok(Self::post(path, "application/json", body))
    }

    pub(super) fn header(mut self, name: &'static str, value: impl Into<String>) -> Self {
        self.headers.push((name, value.into()));
        self
    }
}

pub(super) struct ProviderResponse {
    pub(super) status: u16,
    pub(super) headers: HeaderMap,
    pub(super) text: String,
    /// Null if the body is not JSON.
    pub(super) json: Value,
}

impl ProviderResponse {
    pub(super) fn is_success(&self) -> bool {
        (200..300).contains(&self.status)
    }

    /// A string of the JSON object. Empty if there is none.
    pub(super) fn json_str(&self, name: &str) -> &str {
        self.json[name].as_str().unwrap_or_default()
    }
}

/// Bytes that are encoded while the JSON is written, so that a large file is not copied once more.
pub(super) struct Base64Bytes<'a>(pub(super) &'a [u8]);

impl Serialize for Base64Bytes<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&Base64Display::new(self.0, &BASE64_STANDARD))
    }
}
