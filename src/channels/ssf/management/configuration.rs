//! A stream's configuration as receivers write and read it (OpenID SSF 1.0, 8.1.1).

use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

use super::Management;
use super::refusal::Refusal;
use super::rows::OwnStream;
use crate::identity::directory::signals::event_types;
use crate::keys::secrets::SecretText;

pub(super) const PUSH: &str = "urn:ietf:rfc:8935";
pub(super) const POLL: &str = "urn:ietf:rfc:8936";
/// The least time between a stream's verifications.
pub(super) const VERIFICATION_SECONDS: i32 = 5;

/// The most characters of a description, a reason or a state.
const LONGEST_TEXT: usize = 1000;
/// The members that a request may repeat but not change.
const TRANSMITTERS: [&str; 5] = ["iss", "aud", "events_supported", "events_delivered", "min_verification_interval"];

/// The JSON object of a request. Unknown members are ignored.
pub(super) struct Members(Map<String, Value>);

impl Members {
    pub(super) fn parse(body: &[u8]) -> Result<Self, Refusal> {
        serde_json::from_slice(body).map(Self).map_err(|_| Refusal::invalid("the body must be a JSON object"))
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    /// `None` if the member is missing or null.
    fn get<T: DeserializeOwned>(&self, name: &str, expected: &str) -> Result<Option<T>, Refusal> {
        let value = self.0.get(name).cloned().unwrap_or_default();
        serde_json::from_value(value).map_err(|_| Refusal::invalid(format!("{name} must be {expected}")))
    }

    pub(super) fn text(&self, name: &str) -> Result<Option<String>, Refusal> {
        let text: Option<String> = self.get(name, "a string")?;
        match text {
            Some(text) if !fits(&text) => {
                Err(Refusal::invalid(format!("{name} may have {LONGEST_TEXT} characters, and no U+0000")))
            }
            text => Ok(text),
        }
    }

    pub(super) fn required(&self, name: &str) -> Result<String, Refusal> {
        self.text(name)?.ok_or_else(|| Refusal::invalid(format!("{name} is missing")))
    }

    pub(super) fn events_requested(&self) -> Result<Option<Vec<String>>, Refusal> {
        let uris: Option<Vec<String>> = self.get("events_requested", "an array of strings")?;
        match uris.iter().flatten().all(|uri| fits(uri)) {
            true => Ok(uris),
            false => Err(Refusal::invalid("events_requested must contain URIs")),
        }
    }

    /// Without the member, the stream is polled.
    pub(super) fn delivery(&self) -> Result<Delivery, Refusal> {
        let Some(delivery) = self.get("delivery", "an object")?.map(Self) else { return Ok(Delivery::Poll) };
        match delivery.required("method")?.as_str() {
            POLL => Ok(Delivery::Poll),
            PUSH => {
                let url = delivery.get("endpoint_url", "a string")?;
                let url = url.ok_or_else(|| Refusal::invalid("endpoint_url is missing"))?;
                let unfit = |_| Refusal::invalid("authorization_header must be one line of up to 8192 bytes");
                let header = match delivery.get::<String>("authorization_header", "a string")? {
                    Some(text) if !text.is_empty() => Header::New(SecretText::new(&text).map_err(unfit)?),
                    _ if delivery.has("authorization_header") => Header::Removed,
                    _ => Header::NotNamed,
                };
                Ok(Delivery::Push { url, header })
            }
            _ => Err(Refusal::invalid(format!("method must be {PUSH} or {POLL}"))),
        }
    }

    /// Refuses a request that would change a member that the transmitter supplies.
    pub(super) fn agree_with(&self, current: &Value) -> Result<(), Refusal> {
        // Order does not count, and one audience may be written as an array.
        let set = |value: &Value| {
            let values = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
            values.iter().map(Value::to_string).collect::<std::collections::BTreeSet<_>>()
        };
        let differs =
            |name: &&str| self.0.get(*name).is_some_and(|given| !given.is_null() && set(given) != set(&current[*name]));
        match TRANSMITTERS.into_iter().find(differs) {
            Some(name) => Err(Refusal::invalid(format!("{name} cannot be changed: repeat its value or leave it out"))),
            None => Ok(()),
        }
    }
}

fn fits(text: &str) -> bool {
    text.chars().count() <= LONGEST_TEXT && !text.contains('\0')
}

pub(super) enum Delivery {
    Push { url: String, header: Header },
    Poll,
}

/// The member `authorization_header`.
pub(super) enum Header {
    New(SecretText),
    Removed,
    /// PATCH then keeps the header, and PUT deletes it (OpenID SSF 1.0, 8.1.1.4).
    NotNamed,
}

/// The words of the requested events. Unknown URIs are ignored, as the specification requires.
pub(super) fn words(requested: Option<&[String]>) -> Vec<String> {
    let is_requested = |uri: &str| requested.unwrap_or_default().iter().any(|requested| requested == uri);
    event_types().filter(|(_, uri)| is_requested(uri)).map(|(word, _)| word.to_owned()).collect()
}

impl Management {
    pub(super) fn configuration(&self, stream: &OwnStream) -> Value {
        let delivered = event_types().filter(|(word, _)| stream.events.iter().any(|event| event == word));
        let delivery = match &stream.endpoint {
            Some(url) => json!({ "method": PUSH, "endpoint_url": url }),
            None => json!({ "method": POLL, "endpoint_url": format!("{}/ssf/poll/{}", self.url, stream.id) }),
        };
        without_nulls(json!({
            "stream_id": stream.id,
            "iss": self.issuer(),
            "aud": stream.audience,
            "delivery": delivery,
            "events_supported": event_types().map(|(_, uri)| uri).collect::<Vec<_>>(),
            "events_requested": stream.events_requested,
            "events_delivered": delivered.map(|(_, uri)| uri).collect::<Vec<_>>(),
            "min_verification_interval": VERIFICATION_SECONDS,
            "description": stream.description,
        }))
    }
}

pub(super) fn status(stream: &OwnStream) -> Value {
    without_nulls(json!({ "stream_id": stream.id, "status": stream.status, "reason": stream.status_reason }))
}

fn without_nulls(mut object: Value) -> Value {
    if let Some(members) = object.as_object_mut() {
        members.retain(|_, value| !value.is_null());
    }
    object
}
