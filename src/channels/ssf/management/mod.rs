//! Lets receivers set up their own streams: the transmitter's metadata, and the endpoints for configuration, status and
//! verification (OpenID SSF 1.0, 7 and 8; CAEP Interoperability Profile 1.0).
//!
//! Most hosts do not need this module. They start with [`Postrider::builder`], and mount
//! [`Postrider::receiver_routes`].
//!
//! Needs the feature `http`.
//!
//! A receiver is an OAuth client of the host's issuer. The streams are stored in the reference domain.
//!
//! ```no_run
//! use std::sync::Arc;
//! use postrider::channels::ssf::management::{IssuerTokens, Management, router};
//! use postrider::channels::ssf::{Poll, StreamKey};
//! use postrider::outbound::{HttpsClient, HttpsConfig};
//!
//! # fn host(poll: Poll, key: StreamKey) -> Result<(), Box<dyn std::error::Error>> {
//! let url = "https://idp.example";
//! let tokens = IssuerTokens::new(HttpsClient::new(HttpsConfig::default())?, url, url);
//! // The channel needs the same key: `SsfPush::with_stream_key`.
//! let management = Management::new(poll, url, Arc::new(tokens), key)?;
//! let site: axum::Router = axum::Router::new().merge(router(management));
//! # Ok(())
//! # }
//! ```
//!
#![doc = embed_link!("Postrider::builder")]
#![doc = embed_link!("Postrider::receiver_routes")]

mod access;
mod actions;
mod configuration;
mod issuer_tokens;
mod refusal;
mod routes;
mod rows;
mod signed_token;

use std::fmt;
use std::num::NonZeroU32;
use std::sync::Arc;

use url::Url;

pub(super) use self::access::authorize_poll;
pub use self::access::{AccessToken, AccessTokens, TokenError};
pub use self::issuer_tokens::IssuerTokens;
pub(super) use self::refusal::StreamRequestError;
pub use self::routes::router;
use super::{Poll, StreamKey};
use crate::keys::signing::{SigningAlgorithm, SigningKeys};
use crate::outbound::AddressPolicy;
use crate::receivers::third_party::KeyedMutex;

/// The settings of the endpoints.
#[derive(Clone)]
pub struct Management {
    poll: Poll,
    /// Without a final slash.
    url: String,
    tokens: Arc<dyn AccessTokens>,
    key: StreamKey,
    policy: AddressPolicy,
    streams_per_receiver: NonZeroU32,
    /// By client id.
    client_locks: Arc<KeyedMutex>,
}

/// Settings with which no receiver could work.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ManagementError {
    /// The URL of the endpoints is not valid.
    #[error("the URL must begin with https:// and have no user, query or fragment")]
    Url,
    /// No signing key has the algorithm RS256.
    #[error("no signing key has the algorithm RS256, which the CAEP interoperability profile requires")]
    NoRs256Key,
}

impl Management {
    /// Uses the issuer, the signing keys and the pool of `poll`. Receivers reach the root of the [`router`] at `url`.
    ///
    /// # Errors
    /// See [`ManagementError`].
    pub fn new(poll: Poll, url: &str, tokens: Arc<dyn AccessTokens>, key: StreamKey) -> Result<Self, ManagementError> {
        Self::check(url, &poll.0.keys)?;
        Ok(Self {
            poll,
            url: url.trim_end_matches('/').to_owned(),
            tokens,
            key,
            policy: AddressPolicy::default(),
            streams_per_receiver: NonZeroU32::MIN,
            client_locks: Arc::default(),
        })
    }

    /// Checks the settings as [`new`](Self::new) does, for a host that has no pool yet.
    ///
    /// # Errors
    /// See [`ManagementError`].
    pub fn check(url: &str, keys: &SigningKeys) -> Result<(), ManagementError> {
        let is_bare = |url: Url| {
            url.username().is_empty() && url.password().is_none() && url.query().is_none() && url.fragment().is_none()
        };
        if !url.starts_with("https://") || !Url::parse(url).is_ok_and(is_bare) {
            return Err(ManagementError::Url);
        }
        keys.signer(SigningAlgorithm::Rs256).map(drop).ok_or(ManagementError::NoRs256Key)
    }

    /// Judges the URLs of pushes with `policy`. Use that of the channel's client. Default: public addresses only.
    #[must_use]
    pub fn with_policy(self, policy: AddressPolicy) -> Self {
        Self { policy, ..self }
    }

    /// Lets each receiver have this many streams. Default: 1.
    #[must_use]
    pub fn with_streams_per_receiver(self, streams_per_receiver: NonZeroU32) -> Self {
        Self { streams_per_receiver, ..self }
    }

    fn issuer(&self) -> &str {
        &self.poll.0.issuer
    }
}

impl fmt::Debug for Management {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Management")
    }
}

/// Splits an issuer where a well-known name goes: into its origin, and its path without a final slash (RFC 8414 3.1).
fn split_issuer(issuer: &str) -> (&str, &str) {
    let host = issuer.find("://").map_or(0, |at| at + 3);
    let (origin, path) = issuer.split_at(issuer[host..].find('/').map_or(issuer.len(), |at| host + at));
    (origin, path.trim_end_matches('/'))
}
