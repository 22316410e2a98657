//! Hands messages to the HTTP APIs of mail providers. An API is one more kind of relay, under the same rules.
//!
//! Each provider's file builds the requests and reads the responses. `refusal` translates a refusal for the rules, and
//! `connection` does all I/O.
//!
//! A 429 slows mail down as any limit does, and its `Retry-After` is not read. A 503 moves mail to the spare at once,
//! and any other 5xx at the third message in a row. Headers that steer a provider's SMTP relay may have no effect here.

mod connection;
mod mailgun;
mod postmark;
mod provider;
pub(super) mod refusal;
mod resend;
mod ses;
mod sigv4;
mod tracking;

use url::Url;

pub(super) use self::connection::ApiConnection;
use self::mailgun::Mailgun;
use self::postmark::Postmark;
pub(crate) use self::provider::KeyStatus;
use self::provider::Provider;
use self::resend::Resend;
use self::ses::Ses;
pub(super) use self::tracking::DeniedTrackingOverrides;
use super::relay::RelayError;

/// A provider, with the options of its URL.
#[derive(Clone, PartialEq, Eq)]
pub(super) enum ProviderApi {
    Resend(Resend),
    Postmark(Postmark),
    Ses(Ses),
    Mailgun(Mailgun),
}

impl ProviderApi {
    /// `None` if the scheme names no provider. Removes the provider's own option from the URL.
    pub(super) fn take_from_url(url: &mut Url) -> Result<Option<Self>, RelayError> {
        Ok(Some(match url.scheme() {
            "resend" => Self::Resend(Resend),
            "postmark" => Self::Postmark(Postmark::new(take_query_option(url, "bulk-stream")?)),
            "ses" => Self::Ses(Ses::new(take_query_option(url, "region")?, url.host_str().unwrap_or_default())?),
            "mailgun" => Self::Mailgun(Mailgun::new(url.username())?),
            _ => return Ok(None),
        }))
    }

    pub(super) const fn scheme(&self) -> &'static str {
        match self {
            Self::Resend(_) => "resend",
            Self::Postmark(_) => "postmark",
            Self::Ses(_) => "ses",
            Self::Mailgun(_) => "mailgun",
        }
    }

    fn provider(&self) -> &dyn Provider {
        match self {
            Self::Resend(provider) => provider,
            Self::Postmark(provider) => provider,
            Self::Ses(provider) => provider,
            Self::Mailgun(provider) => provider,
        }
    }
}

/// The right form of a URL that has the scheme of a provider.
#[cfg(feature = "embed")]
pub(crate) fn example_url(url: &str) -> Option<&'static str> {
    let (scheme, _) = url.trim().split_once([':', '+'])?;
    Some(match scheme.to_ascii_lowercase().as_str() {
        "resend" => "resend://api:KEY@api.resend.com",
        "postmark" => "postmark://api:TOKEN@api.postmarkapp.com, with ?bulk-stream=NAME if that is not `broadcast`",
        "ses" => "ses://KEY_ID:SECRET@email.eu-west-1.amazonaws.com, with ?region=NAME if the host has another form",
        "mailgun" => "mailgun://DOMAIN:KEY@api.mailgun.net, or with api.eu.mailgun.net for a domain in the EU",
        _ => return None,
    })
}

/// Removes `name=value` from the query. The rest keeps its spelling, because it may be a path.
fn take_query_option(url: &mut Url, name: &str) -> Result<Option<String>, RelayError> {
    let Some(query) = url.query().map(str::to_owned) else { return Ok(None) };
    let prefix = format!("{name}=");
    let (named, others): (Vec<_>, Vec<_>) = query.split('&').partition(|pair| pair.starts_with(&prefix));
    let [pair] = named[..] else { return Ok(None) };
    let value = &pair[prefix.len()..];
    if value.is_empty() || !value.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte)) {
        return Err(RelayError::Trailing);
    }
    let rest = others.join("&");
    url.set_query((!rest.is_empty()).then_some(rest.as_str()));
    Ok(Some(value.to_owned()))
}
