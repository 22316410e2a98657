//! A URL that may be posted to: https, absolute, without user, fragment or tricks.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use hyper::header::HeaderValue;
use hyper::http::uri::PathAndQuery;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use postrider_actors::Reason;
use rustls::pki_types::{DnsName, ServerName};
use url::{Host, Url};

use super::address::AddressPolicy;
use super::spelling::{self, MAX_URL_BYTES};

/// A URL to send requests to, in normal form (WHATWG URL). Store this form: it is the one that is dialled. The scheme
/// is https, unless the policy is [confined to this machine](AddressPolicy::confined_to_this_machine).
///
/// One trailing dot of the host is removed, so that name server, SNI, certificate and Host header agree. A name that
/// passes here may still resolve to a refused address; each attempt checks that.
///
/// `Debug` shows nothing of the URL, which may carry secrets; [`as_str`](Self::as_str) shows all of it.
#[derive(Clone, PartialEq, Eq)]
pub struct Destination {
    normalized: String,
    is_plain_http: bool,
    host: Host<String>,
    port: u16,
    target: PathAndQuery,
    server_name: ServerName<'static>,
    host_header: HeaderValue,
    /// The URL that this one was made [below](Self::below), if any.
    base: Option<Arc<str>>,
    /// False if the client's private networks are closed to it.
    pub(super) may_be_private: bool,
}

/// The fault of a refused URL. It never shows any part of the URL.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum DestinationError {
    /// Another scheme than https.
    #[error("the URL must begin with https://")]
    Scheme,
    /// No scheme.
    #[error("not an absolute URL")]
    NotAbsolute,
    /// The two slashes before the host are missing, or the URL cannot be parsed.
    #[error("not a well-formed URL")]
    BadSyntax,
    /// A user name or password, even an empty one.
    #[error("a user or password is not allowed in the URL")]
    Userinfo,
    /// Not a decimal number from 1 to 65535.
    #[error("the port must be from 1 to 65535")]
    Port,
    /// Neither a DNS name, nor an IPv4 address in its usual spelling, nor an IPv6 address in brackets.
    #[error("the host is not valid")]
    BadHost,
    /// An address that is not globally reachable, or a name that always means one.
    #[error("the address is not public")]
    RefusedAddress,
    /// A fragment, even an empty one.
    #[error("a fragment is not allowed in the URL")]
    Fragment,
    /// A control character, a raw space, a backslash or an invisible character.
    #[error("the URL contains a character that is not allowed")]
    BadChar,
    /// Over 8192 bytes, as given or in normal form.
    #[error("the URL is longer than 8192 bytes")]
    TooLong,
}

impl From<DestinationError> for Reason {
    fn from(_: DestinationError) -> Self {
        Self::RefusedDestination
    }
}

impl Destination {
    /// Parses a URL under the strict policy.
    ///
    /// # Errors
    /// The first fault found, as a closed kind.
    pub fn parse(raw: &str) -> Result<Self, DestinationError> {
        Self::parse_with(raw, &AddressPolicy::default())
    }

    /// Parses a URL. `policy` judges `localhost` and any address in the URL. A normal form parses to itself.
    ///
    /// # Errors
    /// The first fault found, as a closed kind.
    pub fn parse_with(raw: &str, policy: &AddressPolicy) -> Result<Self, DestinationError> {
        let spelt_host = spelling::check(raw, policy.is_confined())?;
        let url = Url::parse(raw).map_err(|error| match error {
            url::ParseError::InvalidPort => DestinationError::Port,
            _ => DestinationError::BadHost,
        })?;

        let host = match url.host() {
            Some(Host::Domain(name)) => Host::Domain(check_dns_name(name, policy)?.to_owned()),
            Some(Host::Ipv4(v4)) => {
                check_ip_literal(IpAddr::V4(v4), policy)?;
                // The parser also reads `127.1` or `0x7f000001` as an address. Accept only the usual spelling.
                if spelt_host != v4.to_string() {
                    return Err(DestinationError::BadHost);
                }
                Host::Ipv4(v4)
            }
            Some(Host::Ipv6(v6)) => {
                check_ip_literal(IpAddr::V6(v6), policy)?;
                Host::Ipv6(v6)
            }
            None => return Err(DestinationError::BadHost),
        };

        let is_plain_http = url.scheme() == "http";
        if is_plain_http && !is_loopback_host(&host) {
            return Err(DestinationError::Scheme);
        }

        let port = url.port_or_known_default().ok_or(DestinationError::Port)?;
        let query = url.query().map(|query| format!("?{query}")).unwrap_or_default();
        let target = format!("{}{query}", url.path());
        let (normalized, target) = normalize_url(is_plain_http, &host, port, target)?;
        let server_name = server_name(&host).ok_or(DestinationError::BadHost)?;
        let host_header =
            HeaderValue::try_from(authority(is_plain_http, &host, port)).map_err(|_| DestinationError::BadHost)?;
        Ok(Self {
            normalized,
            is_plain_http,
            host,
            port,
            target,
            server_name,
            host_header,
            base: None,
            may_be_private: true,
        })
    }

    /// Refuses requests to it if its host is in a private network, even in one that the client's policy admits.
    pub(crate) const fn deny_private_networks(&mut self) {
        self.may_be_private = false;
    }

    /// Makes the URL of a resource of the same receiver. Each segment is percent-encoded and added to this URL's path,
    /// and `query`, which the caller has encoded, replaces this URL's query. All resources below one URL share kept
    /// connections.
    ///
    /// # Errors
    /// [`DestinationError::BadSyntax`] if a segment is empty or leads elsewhere (`.` and `..`), or if `query` is
    /// malformed; [`DestinationError::TooLong`].
    pub fn below(&self, segments: &[&str], query: Option<&str>) -> Result<Self, DestinationError> {
        let mut target = self.target.path().trim_end_matches('/').to_owned();
        for segment in segments {
            if matches!(*segment, "" | "." | "..") {
                return Err(DestinationError::BadSyntax);
            }
            target.extend(["/"].into_iter().chain(utf8_percent_encode(segment, PATH_SEGMENT_ENCODE_SET)));
        }
        if let Some(query) = query {
            target.extend(["?", query]);
        }
        let (normalized, target) = normalize_url(self.is_plain_http, &self.host, self.port, target)?;
        let base = Some(self.base.clone().unwrap_or_else(|| self.normalized.as_str().into()));
        Ok(Self { normalized, target, base, ..self.clone() })
    }

    /// The key under which connections are kept: this URL, or the one that it was made below.
    pub(super) fn pool_key(&self) -> &str {
        self.base.as_deref().unwrap_or(&self.normalized)
    }

    /// The normal form, to be stored. Path and query may carry secrets, so do not log it.
    pub fn as_str(&self) -> &str {
        &self.normalized
    }

    /// The host: an A-label name in lower case without trailing dot, or an address.
    pub const fn host(&self) -> &Host<String> {
        &self.host
    }

    /// The TCP port, 1 to 65535; 443 if the URL names none.
    pub const fn port(&self) -> u16 {
        self.port
    }

    /// Whether requests go without TLS.
    pub(super) const fn is_plain_http(&self) -> bool {
        self.is_plain_http
    }

    /// The request target in origin form (RFC 9112 3.2.1).
    pub(super) const fn target(&self) -> &PathAndQuery {
        &self.target
    }

    /// The value of the Host header (RFC 9110 7.2), without the port if it is the scheme's default.
    pub(super) const fn host_header(&self) -> &HeaderValue {
        &self.host_header
    }

    /// The name for SNI and for the certificate. For an address, no SNI is sent and the certificate must name the
    /// address.
    pub(super) const fn server_name(&self) -> &ServerName<'static> {
        &self.server_name
    }
}

impl fmt::Debug for Destination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Destination(..)")
    }
}

/// The scheme, host and port of a URL (RFC 6454), or `None` if it has none. A login is sent only within the origin that
/// it was registered with (RFC 9110 11.5).
pub(crate) fn origin_of(url: &str) -> Option<String> {
    let url = Url::parse(url).ok()?;
    let host = url.host_str()?;
    Some(format!("{}://{}:{}", url.scheme(), host.strip_suffix('.').unwrap_or(host), url.port_or_known_default()?))
}

/// Every character except those that RFC 3986 2.3 calls unreserved.
const PATH_SEGMENT_ENCODE_SET: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

fn normalize_url(
    is_plain_http: bool,
    host: &Host<String>,
    port: u16,
    target: String,
) -> Result<(String, PathAndQuery), DestinationError> {
    let normalized =
        format!("{}://{}{target}", if is_plain_http { "http" } else { "https" }, authority(is_plain_http, host, port));
    if normalized.len() > MAX_URL_BYTES {
        return Err(DestinationError::TooLong);
    }
    Ok((normalized, PathAndQuery::try_from(target).map_err(|_| DestinationError::BadSyntax)?))
}

fn authority(is_plain_http: bool, host: &Host<String>, port: u16) -> String {
    let default = if is_plain_http { 80 } else { 443 };
    if port == default { host.to_string() } else { format!("{host}:{port}") }
}

/// Whether the host means this machine, whatever a name server says.
pub(crate) fn is_loopback_host(host: &Host<String>) -> bool {
    match host {
        Host::Domain(name) => is_localhost(name),
        Host::Ipv4(v4) => v4.is_loopback(),
        Host::Ipv6(v6) => v6.is_loopback(),
    }
}

/// RFC 6761 6.3.
pub(super) fn is_localhost(name: &str) -> bool {
    name == "localhost" || name.ends_with(".localhost")
}

fn server_name(host: &Host<String>) -> Option<ServerName<'static>> {
    match host {
        Host::Domain(name) => DnsName::try_from(name.clone()).ok().map(ServerName::DnsName),
        Host::Ipv4(v4) => Some(ServerName::from(IpAddr::V4(*v4))),
        Host::Ipv6(v6) => Some(ServerName::from(IpAddr::V6(*v6))),
    }
}

fn check_ip_literal(ip: IpAddr, policy: &AddressPolicy) -> Result<(), DestinationError> {
    if policy.admits(ip) { Ok(()) } else { Err(DestinationError::RefusedAddress) }
}

/// Checks a parsed host as a DNS name (RFC 1035 2.3.4, but underscores are allowed because they are in use) and removes
/// one trailing dot.
fn check_dns_name<'a>(parsed: &'a str, policy: &AddressPolicy) -> Result<&'a str, DestinationError> {
    let name = parsed.strip_suffix('.').unwrap_or(parsed);
    if name.ends_with('.') || DnsName::try_from(name).is_err() {
        return Err(DestinationError::BadHost);
    }
    if is_localhost(name) && !policy.admits_loopback() { Err(DestinationError::RefusedAddress) } else { Ok(name) }
}

// `make mutants` runs these tests with a broken guard, so none of them may connect or ask a name server.
#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn urls_share_an_origin_only_with_the_same_scheme_host_and_port() {
        let registered = origin_of("https://example.com/in");
        assert_eq!(origin_of("https://EXAMPLE.com.:443/other?a=b"), registered);
        for other in ["http://example.com:443/in", "https://sub.example.com/in", "https://example.com:8443/in"] {
            assert_ne!(origin_of(other), registered, "{other}");
        }
    }

    #[test]
    fn the_host_header_has_a_port_unless_it_is_the_default() {
        for (url, header) in
            [("https://example.com:443/", "example.com"), ("https://example.com:80/", "example.com:80")]
        {
            assert_eq!(Destination::parse(url).unwrap().host_header(), header);
        }
    }
}
