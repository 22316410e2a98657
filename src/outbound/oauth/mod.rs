//! Gets access tokens by OAuth client credentials (RFC 6749 4.4), and keeps them in memory.
//!
//! The attempt that needs a token fetches it, so no task runs in the background. The caller carries the request,
//! because the issuers of a mail relay and of a SCIM destination are reached by different rules.

mod cache;
mod options;
mod protocol;
#[cfg(test)]
mod tests;

use std::sync::Mutex;
use std::time::Duration;

use postrider_actors::Reason;
use postrider_actors::internal::with_own_report;
use tokio::time::{Instant, timeout_at};

pub(crate) use self::cache::{AccessToken, FETCH_RETRY_DELAY};
use self::cache::{CacheDecision, TokenCache};
pub(crate) use self::options::ClientOptions;
pub(crate) use self::protocol::{ClientAuthentication, IssuedToken, TokenError, build_request, read_response};
use crate::model::mutex::IgnorePoison;

/// A renewal delays a message that the old token could send, so it gets less time than a first fetch.
const RENEWAL_TIMEOUT: Duration = Duration::from_secs(2);

/// The tokens of one client.
pub(crate) struct TokenSource {
    pub(crate) options: ClientOptions,
    cache: Mutex<TokenCache>,
    /// Held during a fetch. An attempt that is dropped releases it, and the next one fetches instead. It guards the
    /// method that got the last token.
    fetch_lock: tokio::sync::Mutex<ClientAuthentication>,
}

impl TokenSource {
    pub(crate) fn new(options: ClientOptions) -> Self {
        Self { options, cache: Mutex::default(), fetch_lock: tokio::sync::Mutex::new(ClientAuthentication::Form) }
    }

    /// Returns a token by `deadline`. `fetch` makes one request, and is called only if this caller has to ask the
    /// issuer.
    pub(crate) async fn get<F: Future<Output = Result<IssuedToken, Reason>>>(
        &self,
        deadline: Instant,
        fetch: impl Fn(ClientAuthentication) -> F,
    ) -> Result<AccessToken, TokenError> {
        // The lock admits one fetch at a time, and guards the method of authentication.
        let mut authentication = match self.decide() {
            CacheDecision::Ready(result) => return result,
            CacheDecision::Renew(old_token) => match self.fetch_lock.try_lock() {
                Ok(guard) => guard,
                Err(_) => return Ok(old_token),
            },
            CacheDecision::Fetch => {
                timeout_at(deadline, self.fetch_lock.lock()).await.map_err(|_| TokenError::Unavailable)?
            }
        };

        let began = Instant::now();
        // Another caller may have fetched meanwhile.
        let deadline = match self.decide() {
            CacheDecision::Ready(result) => return result,
            CacheDecision::Renew(_) => deadline.min(began + RENEWAL_TIMEOUT),
            CacheDecision::Fetch => deadline,
        };

        // The history of an attempt must not show the issuer's status or certificate as the receiver's.
        let (fetched, request) = with_own_report(fetch_by_either_method(&mut authentication, deadline, fetch)).await;
        match fetched {
            Ok(issued) => Ok(self.cache.locked().store_token(issued, began, Instant::now())),
            Err(reason) => {
                let issuer = self.options.token_url.host_str();
                tracing::warn!(issuer, %reason, cause = request.cause, "cannot get an access token from the token issuer");
                self.cache.locked().store_failure(TokenError::from_reason(reason), Instant::now())
            }
        }
    }

    /// Notes that the receiver has refused this token.
    pub(crate) fn forget(&self, refused: &AccessToken) {
        self.cache.locked().forget(refused);
    }

    /// Notes that the token may lack a permission. It stays in use until there is a new one.
    pub(crate) fn renew_early(&self) {
        self.cache.locked().renew_early();
    }

    fn decide(&self) -> CacheDecision {
        self.cache.locked().decide(Instant::now())
    }
}

/// Repeats a refused request once with the other method, and keeps that method if it gets a token.
///
/// An issuer answers a wrong method as it answers a wrong secret. If the second request fails too, this returns
/// the first refusal.
async fn fetch_by_either_method<F: Future<Output = Result<IssuedToken, Reason>>>(
    authentication: &mut ClientAuthentication,
    deadline: Instant,
    fetch: impl Fn(ClientAuthentication) -> F,
) -> Result<IssuedToken, Reason> {
    let refusal = match timeout_at(deadline, fetch(*authentication)).await.unwrap_or(Err(Reason::Timeout)) {
        Err(Reason::Code(status)) if matches!(status.get(), 400 | 401) => Reason::Code(status),
        other => return other,
    };
    let Ok(Ok(issued)) = timeout_at(deadline, fetch(authentication.other())).await else { return Err(refusal) };
    *authentication = authentication.other();
    Ok(issued)
}
