//! Parses a relay's URL as the operator writes it.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

use rustls::pki_types::ServerName;
use url::{Host, Url};

use super::api::ProviderApi;
use super::configured_rate::ConfiguredRate;
use super::login::RelayLogin;
use super::options::{BulkOption, RelayOptions};

/// The most bytes of user name and password together. AUTH PLAIN then fits in one command line of 512 octets (RFC 5321
/// 4.5.3.1.4, RFC 4954 4).
pub const MAX_CREDENTIAL_BYTES: usize = 360;

/// The protection of the connection to a relay.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Security {
    /// TLS from the first byte (RFC 8314 3.3): `smtps`, and the providers' APIs.
    Implicit,
    /// STARTTLS (RFC 3207), required before anything is sent: `smtp`.
    StartTls,
    /// No protection: `smtp+plain`.
    Plain,
}

impl Security {
    const SCHEMES_AND_PORTS: [(Self, &'static str, u16); 3] =
        [(Self::Implicit, "smtps", 465), (Self::StartTls, "smtp", 587), (Self::Plain, "smtp+plain", 25)];

    const fn scheme(self) -> &'static str {
        match self {
            Self::Implicit => Self::SCHEMES_AND_PORTS[0].1,
            Self::StartTls => Self::SCHEMES_AND_PORTS[1].1,
            Self::Plain => Self::SCHEMES_AND_PORTS[2].1,
        }
    }
}

/// The fault of a text that names no relay. It never shows any part of the text.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum RelayError {
    /// The text is not a URL, or has white space or a control character in it.
    #[error("not a URL: expected smtps://user:password@relay.example")]
    Syntax,
    /// The scheme is neither one of SMTP nor that of a provider.
    #[error(
        "the URL must begin with smtps://, smtp:// or smtp+plain://, or with resend://, postmark://, ses:// or mailgun://"
    )]
    Scheme,
    /// There is no host, or it is neither an ASCII name nor an address. For `ses`, also if the region is unknown.
    #[error("the host must be a name in ASCII or an IP address")]
    Host,
    /// The port is 0 or not a valid number.
    #[error("the port must be from 1 to 65535")]
    Port,
    /// User name or password is missing, not percent-encoded, not UTF-8 or too long, or has a control character.
    #[error(
        "give USER:PASSWORD@ before the host, or USER@ and ?password-file=PATH or ?token-file=PATH after the port; percent-encode user and password, which have no control characters and up to {MAX_CREDENTIAL_BYTES} bytes together"
    )]
    Credentials,
    /// The URL has a path, a fragment, or an option that is unknown, repeated, invalid or incomplete.
    #[error(
        "correct what follows the port; only options can stand there, such as ?password-file=PATH, ?token-file=PATH \
         or ?token-url=https://HOST/PATH&client-id=ID&scope=SCOPE"
    )]
    Trailing,
}

/// A mail server or a provider's HTTP API that forwards messages to any recipient, with its port, protection and login.
///
/// Neither `Debug` nor `Display` shows a user name or a password.
///
/// ```
/// use postrider::channels::mail::smtp::{Relay, RelayError};
///
/// let relay = Relay::parse("smtps://mailer:p%40ss@relay.example")?;
/// assert_eq!(relay.to_string(), "smtps://relay.example:465");
/// assert_eq!(Relay::parse("http://relay.example"), Err(RelayError::Scheme));
/// # Ok::<(), RelayError>(())
/// ```
#[derive(Clone, PartialEq, Eq)]
pub struct Relay {
    security: Security,
    host: Host<String>,
    port: u16,
    login: Option<RelayLogin>,
    /// `None` for SMTP.
    api: Option<ProviderApi>,
    rate: ConfiguredRate,
}

impl Relay {
    /// Parses `smtps://user:password@relay.example:465` (implicit TLS), `smtp://relay.example:587` (STARTTLS, required)
    /// or `smtp+plain://127.0.0.1:25`. User and password are percent-encoded and may be left out together. The port may
    /// be left out too: it is then 465, 587 or 25.
    ///
    /// The password can be in a file instead: `smtps://user@relay.example?password-file=/run/secrets/smtp`. With
    /// `?token-file=PATH`, the file holds an OAuth 2.0 access token, and the login is by XOAUTH2. Both files are read
    /// for each login.
    ///
    /// With `?token-url=URL&client-id=ID&scope=SCOPE`, Postrider fetches the tokens by OAuth client credentials. The
    /// client secret takes the password's place, and `scope` is optional.
    ///
    /// A provider's HTTP API has its key in the password's place, and port 443 by default:
    ///
    /// - `resend://api:KEY@api.resend.com`
    /// - `postmark://api:TOKEN@api.postmarkapp.com`, perhaps with `?bulk-stream=NAME`
    /// - `ses://KEY_ID:SECRET@email.eu-west-1.amazonaws.com`, or another host with `?region=NAME`
    /// - `mailgun://DOMAIN:KEY@api.mailgun.net`
    ///
    /// `?per-second=N` or `?per-minute=N` replaces the rates of [`Smtp`](super::Smtp) for this relay. The option
    /// `bulk=` is only for `Settings`. If you build the channels yourself, give `Email` and `Announcement` mailers that
    /// differ only in their `Smtp`.
    ///
    /// # Errors
    /// The first fault found, as a closed kind.
    pub fn parse(text: &str) -> Result<Self, RelayError> {
        match Self::parse_with_bulk_option(text)? {
            (relay, None) => Ok(relay),
            // One `Smtp` is one list of relays, so it would ignore the option.
            (_, Some(_)) => Err(RelayError::Trailing),
        }
    }

    /// Like [`parse`](Self::parse), for a caller that builds a list of relays for each channel.
    pub(crate) fn parse_with_bulk_option(text: &str) -> Result<(Self, Option<BulkOption>), RelayError> {
        if text.chars().any(|c| c.is_control() || c.is_whitespace()) {
            return Err(RelayError::Syntax); // the URL parser would drop them silently
        }
        Self::parse_url(text)
            .map_err(|error| if has_unescaped_password(text) { RelayError::Credentials } else { error })
    }

    fn parse_url(text: &str) -> Result<(Self, Option<BulkOption>), RelayError> {
        let mut url = Url::parse(text).map_err(|error| match error {
            url::ParseError::InvalidPort => RelayError::Port,
            url::ParseError::EmptyHost | url::ParseError::InvalidDomainCharacter => RelayError::Host,
            _ => RelayError::Syntax,
        })?;
        let options = RelayOptions::take_from_url(&mut url).map_err(|_| RelayError::Trailing)?;
        let api = ProviderApi::take_from_url(&mut url)?;

        let (security, _, default_port) = match &api {
            Some(api) => (Security::Implicit, api.scheme(), 443),
            None => Security::SCHEMES_AND_PORTS
                .into_iter()
                .find(|(_, scheme, _)| *scheme == url.scheme())
                .ok_or(RelayError::Scheme)?,
        };
        if !matches!(url.path(), "" | "/") || url.fragment().is_some() {
            return Err(RelayError::Trailing);
        }

        let port = url.port().unwrap_or(default_port);
        if port == 0 {
            return Err(RelayError::Port);
        }
        let host = parse_host(&url)?;

        let login = match options.client {
            Some(client) => Some(RelayLogin::from_url_with_client(&url, client)?),
            None => RelayLogin::from_url(&url)?,
        };
        if api.is_some() && !matches!(login, Some(RelayLogin::Password(_) | RelayLogin::PasswordFile(..))) {
            return Err(RelayError::Credentials);
        }

        Ok((Self { security, host, port, login, api, rate: options.rate }, options.bulk))
    }

    /// The server of an HTTPS URL, in the form that the resolver and the connector take.
    pub(super) fn https_server(url: &Url) -> Option<Self> {
        let host = url.host()?.to_owned();
        Some(Self {
            security: Security::Implicit,
            host,
            port: url.port_or_known_default()?,
            login: None,
            api: None,
            rate: ConfiguredRate::default(),
        })
    }

    /// The protection of connections to this relay.
    pub const fn security(&self) -> Security {
        self.security
    }

    /// The TCP port, 1 to 65535.
    pub const fn port(&self) -> u16 {
        self.port
    }

    pub(super) const fn host(&self) -> &Host<String> {
        &self.host
    }

    pub(super) const fn api(&self) -> Option<&ProviderApi> {
        self.api.as_ref()
    }

    pub(super) const fn rate(&self) -> ConfiguredRate {
        self.rate
    }

    pub(super) const fn login(&self) -> Option<&RelayLogin> {
        self.login.as_ref()
    }

    /// The addresses of a relay that is surely on this machine, without a look-up: a loopback address, or `localhost`
    /// (RFC 6761 6.3).
    pub(crate) fn loopback_addresses(&self) -> Option<Vec<IpAddr>> {
        match &self.host {
            Host::Ipv4(v4) if v4.is_loopback() => Some(vec![(*v4).into()]),
            Host::Ipv6(v6) if v6.is_loopback() => Some(vec![(*v6).into()]),
            Host::Domain(name) if name.trim_end_matches('.') == "localhost" => {
                Some(vec![Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()])
            }
            _ => None,
        }
    }

    /// The name that the relay's certificate must have.
    pub(super) fn server_name(&self) -> Option<ServerName<'static>> {
        match &self.host {
            Host::Domain(name) => ServerName::try_from(name.trim_end_matches('.').to_owned()).ok(),
            Host::Ipv4(v4) => Some(ServerName::IpAddress(IpAddr::V4(*v4).into())),
            Host::Ipv6(v6) => Some(ServerName::IpAddress(IpAddr::V6(*v6).into())),
        }
    }
}

/// Whether an `@` follows a `/`, `?` or `#`. These end the host, so the URL parser takes a password with one of them
/// for a port.
fn has_unescaped_password(text: &str) -> bool {
    let login = text.split_once("://").and_then(|(_, rest)| rest.split_once(['/', '?', '#']));
    login.is_some_and(|(_, rest)| rest.contains('@'))
}

fn parse_host(url: &Url) -> Result<Host<String>, RelayError> {
    match url.host() {
        Some(Host::Ipv6(v6)) => Ok(Host::Ipv6(v6)),
        Some(Host::Ipv4(v4)) => Ok(Host::Ipv4(v4)),
        // The URL parser recognises IPv4 addresses only under the web's schemes.
        Some(Host::Domain(name)) => match name.parse::<Ipv4Addr>() {
            Ok(v4) => Ok(Host::Ipv4(v4)),
            // This allows underscores and a final dot, but no name that some resolvers take for an address (`127.1`).
            Err(_) if ServerName::try_from(name).is_ok() => Ok(Host::Domain(name.to_ascii_lowercase())),
            Err(_) => Err(RelayError::Host),
        },
        None => Err(RelayError::Host),
    }
}

impl FromStr for Relay {
    type Err = RelayError;

    fn from_str(text: &str) -> Result<Self, RelayError> {
        Self::parse(text)
    }
}

impl fmt::Display for Relay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = self.api.as_ref().map_or(self.security.scheme(), ProviderApi::scheme);
        write!(f, "{scheme}://{}:{}", self.host, self.port)
    }
}

impl fmt::Debug for Relay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Relay({self})")
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use mail_send::Credentials;

    use super::*;

    fn parse_login(text: &str) -> Option<(String, String)> {
        match Relay::parse(text).unwrap().login {
            Some(RelayLogin::Password(Credentials::Plain { username, secret })) => Some((username, secret)),
            Some(RelayLogin::PasswordFile(user, file)) => Some((user, format!("password in {}", file.display()))),
            Some(RelayLogin::TokenFile(user, file)) => Some((user, format!("token in {}", file.display()))),
            _ => None,
        }
    }

    #[test]
    fn a_relay_is_read_and_shown_without_its_login() {
        for (text, shown) in [
            ("smtps://relay.example", "smtps://relay.example:465"),
            ("smtp://mail_relay", "smtp://mail_relay:587"),
            ("smtp://relay.example.", "smtp://relay.example.:587"),
            ("smtp://Relay.Example/", "smtp://relay.example:587"),
            ("smtp+plain://127.0.0.1", "smtp+plain://127.0.0.1:25"),
            ("smtp+plain://[::1]:2525", "smtp+plain://[::1]:2525"),
            ("smtps://user:secret@relay.example:1465", "smtps://relay.example:1465"),
            ("resend://api:secret@api.example", "resend://api.example:443"),
            ("postmark://api:secret@api.example:8443/?bulk-stream=news", "postmark://api.example:8443"),
            ("ses://id:se%2Fcret@email.eu-west-1.amazonaws.com", "ses://email.eu-west-1.amazonaws.com:443"),
            ("mailgun://mg.example:secret@api.example", "mailgun://api.example:443"),
        ] {
            let relay = Relay::parse(text).unwrap();
            assert_eq!(relay.to_string(), shown);
            assert_eq!(format!("{relay:?}"), format!("Relay({shown})"));
        }
    }

    #[test]
    fn a_login_is_percent_decoded() {
        assert_eq!(parse_login("smtps://relay.example"), None);
        let plain = parse_login("smtps://mailer%40example.com:p%40s%3As%2F%C3%A9@relay.example");
        assert_eq!(plain, Some(("mailer@example.com".into(), "p@s:s/é".into())));
    }

    #[test]
    fn a_password_or_a_token_may_be_in_a_file() {
        for (text, login_in) in [
            ("smtps://me@relay.example?password-file=/run/a%20b+c", "password in /run/a b+c"),
            ("smtp://me@relay.example:25/?token-file=token", "token in token"),
            ("ses://me@api.example?region=eu-west-1&password-file=/run/a%20b+c", "password in /run/a b+c"),
            ("postmark://me@api.example?password-file=key&bulk-stream=news", "password in key"),
            ("postmark://me@api.example?password-file=key?bulk-stream=news;per-second=2", "password in key"),
            ("smtps://me@relay.example?password-file=a?b=c;d", "password in a?b=c;d"),
        ] {
            assert_eq!(parse_login(text), Some(("me".into(), login_in.into())));
            assert!(!format!("{:?}", Relay::parse(text).unwrap()).contains("me@"));
        }
    }

    #[test]
    fn each_invalid_url_gets_its_kind_of_error() {
        use RelayError::*;
        let long = format!("smtps://u:{}@h.example", "p".repeat(MAX_CREDENTIAL_BYTES));
        for (text, kind) in [
            ("", Syntax),
            ("relay.example:25", Scheme),
            ("smtps://relay.example\r\n", Syntax),
            ("smtps://re\tlay.example", Syntax),
            ("https://relay.example", Scheme),
            ("lmtp://relay.example", Scheme),
            ("smtps://", Host),
            ("smtps:relay.example", Trailing),
            ("smtps://b\u{fc}cher.example", Host),
            ("smtps://a..example", Host),
            ("smtps://127.1.", Host),
            ("smtps://127.1", Host),
            ("smtps://256.0.0.1", Host),
            ("smtps://relay.example:0", Port),
            ("smtps://relay.example:65536", Port),
            ("smtps://relay.example:x", Port),
            ("smtps://user@relay.example", Credentials),
            ("smtps://:password@relay.example", Credentials),
            ("smtps://user:@relay.example", Credentials),
            ("smtps://us%0Der:password@relay.example", Credentials),
            ("smtps://us%00er:password@relay.example", Credentials),
            ("smtps://us%FFer:password@relay.example", Credentials),
            (&long, Credentials),
            ("smtps://user:pass/word@relay.example", Credentials),
            ("smtps://user:pass?word@relay.example", Credentials),
            ("smtps://user:pass#word@relay.example", Credentials),
            ("smtps://user:12/34@relay.example", Credentials),
            ("smtps://user@mail.example:12#34@relay.example", Credentials),
            ("smtps://relay.example/path", Trailing),
            ("smtps://relay.example?a=b", Trailing),
            ("smtps://relay.example?bulk=only", Trailing),
            ("smtps://me@relay.example?password-file=key?bulk=only", Trailing),
            ("smtps://me@relay.example?password-file", Trailing),
            ("smtps://me@relay.example?token-file=a&token-file=b", Trailing),
            ("smtps://me@relay.example?token-file=", Credentials),
            ("smtps://relay.example?token-file=a", Credentials),
            ("smtps://me:secret@relay.example?token-file=a", Credentials),
            ("smtps://relay.example#a", Trailing),
            ("resend://secret", Credentials),
            ("resend://secret@api.example", Credentials),
            ("resend://api@api.example?token-file=a", Credentials),
            ("resend://api:secret@api.example/emails", Trailing),
            ("resend://api:secret@api.example?region=a", Trailing),
            ("postmark://api:secret@api.example?bulk-stream=", Trailing),
            ("postmark://api:secret@api.example?bulk-stream=a&bulk-stream=b", Trailing),
            ("ses://id:secret@email-smtp.eu-west-1.amazonaws.com", Host),
            ("ses://id:se/cret@email.eu-west-1.amazonaws.com", Credentials),
            ("mailgun://api:secret@api.example", Credentials),
            ("mailgun://postmaster%40mg.example:secret@api.example", Credentials),
        ] {
            assert_eq!(Relay::parse(text), Err(kind), "{text:?}");
        }
    }

    #[test]
    fn only_loopback_is_this_machine() {
        for here in ["smtp+plain://127.9.9.9", "smtp+plain://[::1]", "smtp+plain://LOCALHOST"] {
            assert!(Relay::parse(here).unwrap().loopback_addresses().is_some(), "{here}");
        }
        for there in ["smtp+plain://10.0.0.1", "smtp+plain://localhost.example", "smtp+plain://[::ffff:127.0.0.1]"] {
            assert!(Relay::parse(there).unwrap().loopback_addresses().is_none(), "{there}");
        }
    }
}
