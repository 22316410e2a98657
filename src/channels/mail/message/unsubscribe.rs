//! Checks the one-click unsubscribe link (RFC 8058).

use url::Url;

use super::ComposeError;

const SCHEME: &str = "https://";

/// Returns a link that can stand in `List-Unsubscribe` as it is: one https URI (RFC 8058 3.1) without credentials. It
/// has only URI characters (RFC 3986 2) and no comma, which would separate it from a second URI (RFC 2369 2).
pub(super) fn check_uri(uri: &str) -> Result<&str, ComposeError> {
    let is_https = uri.get(..SCHEME.len()).is_some_and(|scheme| scheme.eq_ignore_ascii_case(SCHEME));
    if is_https && uri.bytes().all(is_uri_byte) && has_plain_authority(uri) {
        Ok(uri)
    } else {
        Err(ComposeError::UnsubscribeUri)
    }
}

fn is_uri_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"-._~%:/?#[]@!$&'()*+;=".contains(&byte)
}

/// Whether the URI has a host and neither user name nor password. The host must stand right after the slashes, because
/// a URL parser reads `https:///a` as the host `a`.
fn has_plain_authority(uri: &str) -> bool {
    let starts_with_host = uri.as_bytes().get(SCHEME.len()).is_some_and(|byte| !b"/?#".contains(byte));
    let parsed = Url::parse(uri);
    starts_with_host && parsed.is_ok_and(|url| url.username().is_empty() && url.password().is_none())
}
