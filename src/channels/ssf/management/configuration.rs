//! A stream's configuration as receivers write and read it (OpenID SSF 1.0, 8.1.1).

use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

use super::Management;
use super::refusal::StreamRequestError;
use super::rows::ClientStream;
use crate::identity::directory::signals::event_types;
use crate::keys::secrets::SecretText;

pub(super) const PUSH_METHOD_URI: &str = "urn:ietf:rfc:8935";
pub(super) const POLL_METHOD_URI: &str = "urn:ietf:rfc:8936";
pub(super) const MIN_VERIFICATION_INTERVAL_SECS: i32 = 5;

/// The most characters of a description, a reason or a state.
const MAX_TEXT_CHARS: usize = 1000;
/// The members that a request may repeat but not change.
const READ_ONLY_FIELDS: [&str; 5] = ["iss", "aud", "events_supported", "events_delivered", "min_verification_interval"];

/// The JSON object of a request. Unknown members are ignored.
pub(super) struct RequestFields(Map<String, Value>);

impl RequestFields {
    pub(super) fn parse(body: &[u8]) -> Result<Self, StreamRequestError> {
        serde_json::from_slice(body)
            .map(Self)
            .map_err(|_| StreamRequestError::invalid("the body must be a JSON object"))
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    /// `None` if the member is missing or null.
    fn get<T: DeserializeOwned>(&self, name: &str, expected: &str) -> Result<Option<T>, StreamRequestError> {
        let value = self.0.get(name).cloned().unwrap_or_default();
        serde_json::from_value(value).map_err(|_| StreamRequestError::invalid(format!("{name} must be {expected}")))
    }

    pub(super) fn optional_text(&self, name: &str) -> Result<Option<String>, StreamRequestError> {
        let text: Option<String> = self.get(name, "a string")?;
        match text {
            Some(text) if !is_valid_text(&text) => {
                Err(StreamRequestError::invalid(format!("{name} may have {MAX_TEXT_CHARS} characters, and no U+0000")))
            }
            text => Ok(text),
        }
    }

    pub(super) fn required_text(&self, name: &str) -> Result<String, StreamRequestError> {
        self.optional_text(name)?.ok_or_else(|| StreamRequestError::invalid(format!("{name} is missing")))
    }

    pub(super) fn events_requested(&self) -> Result<Option<Vec<String>>, StreamRequestError> {
        let uris: Option<Vec<String>> = self.get("events_requested", "an array of strings")?;
        match uris.iter().flatten().all(|uri| is_valid_text(uri)) {
            true => Ok(uris),
            false => Err(StreamRequestError::invalid("events_requested must contain URIs")),
        }
    }

    /// Without the member, the stream is polled.
    pub(super) fn delivery(&self) -> Result<DeliveryMethod, StreamRequestError> {
        let Some(delivery) = self.get("delivery", "an object")?.map(Self) else { return Ok(DeliveryMethod::Poll) };
        match delivery.required_text("method")?.as_str() {
            POLL_METHOD_URI => Ok(DeliveryMethod::Poll),
            PUSH_METHOD_URI => {
                let url = delivery.get("endpoint_url", "a string")?;
                let url = url.ok_or_else(|| StreamRequestError::invalid("endpoint_url is missing"))?;
                let unfit =
                    |_| StreamRequestError::invalid("authorization_header must be one line of up to 8192 bytes");
                let header = match delivery.get::<String>("authorization_header", "a string")? {
                    Some(text) if !text.is_empty() => AuthorizationChange::New(SecretText::new(&text).map_err(unfit)?),
                    _ if delivery.has("authorization_header") => AuthorizationChange::Removed,
                    _ => AuthorizationChange::Omitted,
                };
                Ok(DeliveryMethod::Push { url, header })
            }
            _ => Err(StreamRequestError::invalid(format!("method must be {PUSH_METHOD_URI} or {POLL_METHOD_URI}"))),
        }
    }

    /// Refuses a request that would change a member that the transmitter supplies.
    pub(super) fn check_read_only_fields(&self, current: &Value) -> Result<(), StreamRequestError> {
        // Order does not count, and one audience may be written as an array.
        let set = |value: &Value| {
            let values = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
            values.iter().map(Value::to_string).collect::<std::collections::BTreeSet<_>>()
        };
        let differs =
            |name: &&str| self.0.get(*name).is_some_and(|given| !given.is_null() && set(given) != set(&current[*name]));
        match READ_ONLY_FIELDS.into_iter().find(differs) {
            Some(name) => {
                Err(StreamRequestError::invalid(format!("{name} cannot be changed: repeat its value or leave it out")))
            }
            None => Ok(()),
        }
    }
}

fn is_valid_text(text: &str) -> bool {
    text.chars().count() <= MAX_TEXT_CHARS && !text.contains('\0')
}

pub(super) enum DeliveryMethod {
    Push { url: String, header: AuthorizationChange },
    Poll,
}

/// The member `authorization_header`.
pub(super) enum AuthorizationChange {
    New(SecretText),
    Removed,
    /// PATCH then keeps the header, and PUT deletes it (OpenID SSF 1.0, 8.1.1.4).
    Omitted,
}

/// Unknown URIs are ignored, as the specification requires.
pub(super) fn event_names_from_uris(requested: Option<&[String]>) -> Vec<String> {
    let is_requested = |uri: &str| requested.unwrap_or_default().iter().any(|requested| requested == uri);
    event_types().filter(|(_, uri)| is_requested(uri)).map(|(name, _)| name.to_owned()).collect()
}

impl Management {
    pub(super) fn configuration_json(&self, stream: &ClientStream) -> Value {
        let delivered = event_types().filter(|(name, _)| stream.events.iter().any(|event| event == name));
        let delivery = match &stream.endpoint {
            Some(url) => json!({ "method": PUSH_METHOD_URI, "endpoint_url": url }),
            None => {
                json!({ "method": POLL_METHOD_URI, "endpoint_url": format!("{}/ssf/poll/{}", self.url, stream.id) })
            }
        };
        without_nulls(json!({
            "stream_id": stream.id,
            "iss": self.issuer(),
            "aud": stream.audience,
            "delivery": delivery,
            "events_supported": event_types().map(|(_, uri)| uri).collect::<Vec<_>>(),
            "events_requested": stream.events_requested,
            "events_delivered": delivered.map(|(_, uri)| uri).collect::<Vec<_>>(),
            "min_verification_interval": MIN_VERIFICATION_INTERVAL_SECS,
            "description": stream.description,
        }))
    }
}

pub(super) fn status_json(stream: &ClientStream) -> Value {
    without_nulls(json!({ "stream_id": stream.id, "status": stream.status, "reason": stream.status_reason }))
}

fn without_nulls(mut object: Value) -> Value {
    if let Some(members) = object.as_object_mut() {
        members.retain(|_, value| !value.is_null());
    }
    object
}
