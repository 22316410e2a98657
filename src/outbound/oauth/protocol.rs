//! Builds the request for a token (RFC 6749 4.4.2), and reads the response (5.1, 5.2).

use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use hyper::HeaderMap;
use hyper::body::Bytes;
use hyper::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HeaderValue};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use postrider_actors::{Reason, ReplyCode};
use serde_json::Value;
use url::form_urlencoded;

use super::options::ClientOptions;
use crate::model::error_kinds::{TOKEN_REFUSED, TOKEN_UNAVAILABLE};
use crate::outbound::refusal_log;

/// For an issuer that states no lifetime. A wrong guess costs one refusal, and the token is then replaced.
const DEFAULT_LIFETIME: Duration = Duration::from_secs(600);
const MAX_LIFETIME: Duration = Duration::from_secs(86_400);

pub(crate) struct IssuedToken {
    pub(super) text: String,
    pub(super) lifetime: Duration,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TokenError {
    /// The issuer does not accept the client, its secret or the scope.
    Refused,
    Unavailable,
    /// The file with the client secret cannot be read.
    NoSecret,
}

impl TokenError {
    pub(super) const fn from_reason(reason: Reason) -> Self {
        match reason {
            Reason::Code(status) if matches!(status.get(), 400 | 401 | 403) => Self::Refused,
            Reason::Secret => Self::NoSecret,
            _ => Self::Unavailable,
        }
    }

    /// The reason that is stored. It has no status, so no rule can take it for the receiver's response.
    pub(crate) const fn reason(self) -> Reason {
        match self {
            Self::Refused => Reason::declared(&TOKEN_REFUSED),
            Self::Unavailable => Reason::declared(&TOKEN_UNAVAILABLE),
            Self::NoSecret => Reason::Secret,
        }
    }

    /// Whether an attempt with this reason has failed at the issuer.
    pub(crate) fn is_from_issuer(reason: Reason) -> bool {
        reason == Self::Refused.reason() || reason == Self::Unavailable.reason()
    }
}

/// The place of the client's id and secret in a request (RFC 6749 2.3.1). An issuer refuses a request that has both.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ClientAuthentication {
    /// `client_secret_post`, as in Microsoft's documentation. All issuers decode a form in the same way.
    Form,
    /// `client_secret_basic`, the one method that every issuer must take.
    Basic,
}

impl ClientAuthentication {
    pub(super) const fn other(self) -> Self {
        match self {
            Self::Form => Self::Basic,
            Self::Basic => Self::Form,
        }
    }
}

/// The headers and the body of the POST.
pub(crate) fn build_request(
    options: &ClientOptions,
    secret: &str,
    authentication: ClientAuthentication,
) -> Result<(HeaderMap, Bytes), Reason> {
    let mut headers = HeaderMap::from_iter([
        (CONTENT_TYPE, HeaderValue::from_static("application/x-www-form-urlencoded")),
        (ACCEPT, HeaderValue::from_static("application/json")),
    ]);
    let mut form = form_urlencoded::Serializer::new(String::new());
    form.append_pair("grant_type", "client_credentials");

    match authentication {
        ClientAuthentication::Form => {
            form.append_pair("client_id", &options.client_id);
            form.append_pair("client_secret", secret);
        }
        ClientAuthentication::Basic => {
            let header = format!("Basic {}", basic_credentials(options, secret));
            let mut header = HeaderValue::try_from(header).map_err(|_| Reason::Secret)?;
            header.set_sensitive(true);
            headers.insert(AUTHORIZATION, header);
        }
    }

    if let Some(scope) = &options.scope {
        form.append_pair("scope", scope);
    }
    Ok((headers, form.finish().into()))
}

fn basic_credentials(options: &ClientOptions, secret: &str) -> String {
    BASE64_STANDARD.encode(format!("{}:{}", encode_for_basic(&options.client_id), encode_for_basic(secret)))
}

/// Some issuers decode only `%`, so a space is `%20`. Some decode nothing, so the unreserved characters stay.
fn encode_for_basic(text: &str) -> String {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    utf8_percent_encode(text, RESERVED).to_string()
}

/// The body of a success is never logged, because even an unusable one may hold a token.
pub(crate) fn read_response(
    status: u16,
    body: &[u8],
    options: &ClientOptions,
    secret: &str,
) -> Result<IssuedToken, Reason> {
    if (200..300).contains(&status) {
        return parse_token(body).ok_or(Reason::Protocol);
    }
    let text = hide_secret(&String::from_utf8_lossy(body), options, secret);
    refusal_log::write("token issuer", format!("{status} {text}").as_bytes());
    Err(ReplyCode::new(status).map_or(Reason::Protocol, Reason::Code))
}

fn parse_token(body: &[u8]) -> Option<IssuedToken> {
    let response: Value = serde_json::from_slice(body).ok()?;
    let text = response["access_token"].as_str()?;
    // A control character could add a header, or a field of XOAUTH2.
    let is_printable = !text.is_empty() && text.bytes().all(|byte| matches!(byte, b' '..=b'~'));
    let is_bearer = response["token_type"].as_str().is_none_or(|kind| kind.eq_ignore_ascii_case("bearer"));
    let lifetime = parse_lifetime(&response["expires_in"]).unwrap_or(DEFAULT_LIFETIME);
    (is_printable && is_bearer).then(|| IssuedToken { text: text.to_owned(), lifetime })
}

/// Some issuers write the number as a text.
fn parse_lifetime(expires_in: &Value) -> Option<Duration> {
    let seconds = expires_in.as_f64().or_else(|| expires_in.as_str()?.parse().ok())?;
    let lifetime = Duration::try_from_secs_f64(seconds).ok()?;
    (!lifetime.is_zero()).then(|| lifetime.min(MAX_LIFETIME))
}

/// An issuer may repeat the secret as it was sent, decoded, or in a string of JSON.
fn hide_secret(text: &str, options: &ClientOptions, secret: &str) -> String {
    let as_sent: String = form_urlencoded::byte_serialize(secret.as_bytes()).collect();
    let in_json = secret.replace('\\', r"\\").replace('"', r#"\""#);
    let basic = basic_credentials(options, secret);
    let spellings = [
        basic.replace('/', r"\/"),
        basic,
        encode_for_basic(secret),
        as_sent,
        in_json.replace('/', r"\/"),
        in_json,
        secret.to_owned(),
    ];
    spellings.iter().fold(text.to_owned(), |text, spelling| text.replace(spelling, "[hidden]"))
}
