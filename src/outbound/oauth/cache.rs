//! Decides when a token is fetched. It reads no clock and does no I/O.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::protocol::{IssuedToken, TokenError};

/// After a failed fetch, the issuer is left alone for this long.
pub(crate) const FETCH_RETRY_DELAY: Duration = Duration::from_secs(5);
/// The least time between two fetches for a token that may only lack a permission.
const EARLY_RENEWAL_DELAY: Duration = Duration::from_secs(30);
/// A token must still be valid when it arrives. So it is not used in the last tenth of its life, up to this time.
const MAX_EXPIRY_MARGIN: Duration = Duration::from_secs(30);

/// It has no `Debug`, so that no log can show it.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct AccessToken {
    pub(crate) text: Arc<str>,
    /// If a receiver refuses a token from before the attempt, the token may only have been revoked.
    pub(crate) received_at: Instant,
}

#[derive(Default)]
pub(super) enum TokenCache {
    #[default]
    Empty,
    Filled {
        token: AccessToken,
        /// The last request to the issuer, also if it failed.
        requested_at: Instant,
        renew_at: Instant,
        expires_at: Instant,
    },
    Failed {
        error: TokenError,
        retry_at: Instant,
    },
}

pub(super) enum CacheDecision {
    /// The issuer is not asked.
    Ready(Result<AccessToken, TokenError>),
    /// One caller fetches, and the others use this token meanwhile.
    Renew(AccessToken),
    /// One caller fetches, and the others wait for it.
    Fetch,
}

impl TokenCache {
    pub(super) fn decide(&self, now: Instant) -> CacheDecision {
        match self {
            Self::Filled { expires_at, .. } if now >= *expires_at => CacheDecision::Fetch,
            Self::Filled { token, renew_at, .. } if now >= *renew_at => CacheDecision::Renew(token.clone()),
            Self::Filled { token, .. } => CacheDecision::Ready(Ok(token.clone())),
            Self::Failed { error, retry_at } if now < *retry_at => CacheDecision::Ready(Err(*error)),
            Self::Failed { .. } | Self::Empty => CacheDecision::Fetch,
        }
    }

    /// The lifetime counts from the request, because the response may have been slow.
    pub(super) fn store_token(&mut self, issued: IssuedToken, requested_at: Instant, now: Instant) -> AccessToken {
        let token = AccessToken { text: issued.text.into(), received_at: now };
        let margin = MAX_EXPIRY_MARGIN.min(issued.lifetime / 10);
        *self = Self::Filled {
            token: token.clone(),
            requested_at,
            renew_at: requested_at + issued.lifetime / 2,
            expires_at: requested_at + issued.lifetime - margin,
        };
        token
    }

    /// Returns the old token if it is still valid.
    pub(super) fn store_failure(&mut self, error: TokenError, now: Instant) -> Result<AccessToken, TokenError> {
        let retry_at = now + FETCH_RETRY_DELAY;
        match self {
            Self::Filled { token, requested_at, renew_at, expires_at } if now < *expires_at => {
                *requested_at = now;
                *renew_at = retry_at;
                Ok(token.clone())
            }
            _ => {
                *self = Self::Failed { error, retry_at };
                Err(error)
            }
        }
    }

    pub(super) fn renew_early(&mut self) {
        if let Self::Filled { requested_at, renew_at, .. } = self {
            *renew_at = (*renew_at).min(*requested_at + EARLY_RENEWAL_DELAY);
        }
    }

    /// A late refusal of an old token must not discard its successor.
    pub(super) fn forget(&mut self, refused: &AccessToken) {
        if matches!(self, Self::Filled { token, .. } if token == refused) {
            *self = Self::Empty;
        }
    }
}
