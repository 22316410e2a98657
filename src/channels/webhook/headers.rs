//! The headers that an endpoint wants with each message, such as its login.

use std::collections::BTreeMap;
use std::fmt;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;

use crate::outbound::header::{AUTHORIZATION, HeaderName};
use crate::receivers::ReceiverError;

/// Common servers refuse a header line of 8 KiB, and a head of 16 KiB.
const MAX_NAME_BYTES: usize = 100;
const MAX_VALUE_BYTES: usize = 8000;
const MAX_TOTAL_BYTES: usize = 12 * 1024;
const MAX_HEADERS: usize = 20;

/// These frame the request, steer the connection, or belong to the message.
const RESERVED_NAMES: [&str; 15] = [
    "accept-encoding",
    "connection",
    "expect",
    "host",
    "http2-settings",
    "keep-alive",
    "proxy-connection",
    // Svix's libraries prefer these three to the signature's own headers.
    "svix-id",
    "svix-signature",
    "svix-timestamp",
    "te",
    "traceparent",
    "trailer",
    "transfer-encoding",
    "upgrade",
];
const RESERVED_PREFIXES: [&str; 2] = ["content-", "webhook-"];

/// Values by their names in lower case.
pub(super) type Headers = BTreeMap<String, String>;

/// Changes of an endpoint's own headers. Headers that it does not name stay. `Debug` shows no value.
///
/// A login is the header `Authorization`. No error repeats a value, or a name that is not valid.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct HeaderChanges(BTreeMap<String, Option<String>>);

impl HeaderChanges {
    /// Adds a header, or replaces its value.
    ///
    /// # Errors
    /// The name is not valid or is reserved, or the value is not 1 to 8,000 characters of printable ASCII.
    pub fn set(&mut self, name: &str, value: &str) -> Result<(), ReceiverError> {
        let name = normalize_name(name)?;
        let value = value.trim();
        if RESERVED_NAMES.contains(&name.as_str()) || RESERVED_PREFIXES.iter().any(|prefix| name.starts_with(prefix)) {
            let why = format!("the header {name} would change the framing or the signature of requests");
            return Err(ReceiverError::refused_with_hint(why, "leave it out"));
        }
        if !(1..=MAX_VALUE_BYTES).contains(&value.len()) || !value.bytes().all(|byte| matches!(byte, b' '..=b'~')) {
            let why = format!("the header {name} needs 1 to {MAX_VALUE_BYTES} characters of printable ASCII");
            return Err(ReceiverError::refused(why));
        }
        self.0.insert(name, Some(value.to_owned()));
        Ok(())
    }

    /// Removes a header, if the endpoint has it.
    ///
    /// # Errors
    /// The name is not valid.
    pub fn remove(&mut self, name: &str) -> Result<(), ReceiverError> {
        self.0.insert(normalize_name(name)?, None);
        Ok(())
    }

    /// Sets a header that an operator wrote, or removes it if there is no value.
    ///
    /// # Errors
    /// The header is named already, or [`set`](Self::set) refuses it.
    #[doc(hidden)]
    pub fn name_once(&mut self, name: &str, value: Option<&str>) -> Result<(), ReceiverError> {
        match value {
            _ if self.names(name) => Err(ReceiverError::refused(format!("the header {} is named twice", name.trim()))),
            Some(value) => self.set(name, value),
            None => self.remove(name),
        }
    }

    /// Like [`name_once`](Self::name_once), for a line `Name: value`.
    ///
    /// # Errors
    /// The line has no colon, or the header is refused.
    #[doc(hidden)]
    pub fn add_line(&mut self, line: &str) -> Result<(), ReceiverError> {
        let no_colon = || ReceiverError::refused("a header is written as `Name: value`");
        let (name, value) = line.split_once(':').ok_or_else(no_colon)?;
        self.name_once(name, Some(value))
    }

    /// Logs in with a user and a password (RFC 7617).
    ///
    /// # Errors
    /// The user has a colon, or either has a control character or is too long.
    pub fn set_basic(&mut self, user: &str, password: &str) -> Result<(), ReceiverError> {
        let login = format!("{user}:{password}");
        if user.contains(':') || login.contains(char::is_control) {
            return Err(ReceiverError::refused(
                "Basic credentials may have no colon in the user, and no control character",
            ));
        }
        self.set(AUTHORIZATION.as_str(), &format!("Basic {}", BASE64_STANDARD.encode(login)))
    }

    /// Logs in with a token (RFC 6750). The word `Bearer` before it does no harm.
    ///
    /// # Errors
    /// The token is not one word of printable ASCII.
    pub fn set_bearer(&mut self, token: &str) -> Result<(), ReceiverError> {
        let words: Vec<&str> =
            token.split_whitespace().skip_while(|word| word.eq_ignore_ascii_case("bearer")).collect();
        let [token] = words[..] else { return Err(ReceiverError::refused("a Bearer token must be one word")) };
        self.set(AUTHORIZATION.as_str(), &format!("Bearer {token}"))
    }

    /// Whether it changes nothing.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether it sets or removes the header with this name.
    pub fn names(&self, name: &str) -> bool {
        self.0.contains_key(&name.trim().to_ascii_lowercase())
    }

    pub(super) fn apply_to(&self, mut headers: Headers) -> Result<Headers, ReceiverError> {
        headers.retain(|name, _| !self.names(name));
        headers.extend(self.0.iter().filter_map(|(name, value)| Some((name.clone(), value.clone()?))));
        let bytes: usize = headers.iter().map(|(name, value)| name.len() + value.len()).sum();
        if headers.len() > MAX_HEADERS || bytes > MAX_TOTAL_BYTES {
            let why = format!("an endpoint has at most {MAX_HEADERS} headers, of {MAX_TOTAL_BYTES} bytes together");
            return Err(ReceiverError::refused_with_hint(why, "remove some"));
        }
        Ok(headers)
    }
}

impl fmt::Debug for HeaderChanges {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

fn normalize_name(name: &str) -> Result<String, ReceiverError> {
    let name = HeaderName::try_from(name.trim()).ok().filter(|name| name.as_str().len() <= MAX_NAME_BYTES);
    name.map(|name| name.as_str().to_owned()).ok_or_else(|| {
        let why = format!("a header needs a name such as X-Api-Key, of at most {MAX_NAME_BYTES} characters");
        ReceiverError::refused(why)
    })
}
