//! Checks access tokens that are JWTs (RFC 9068) against the keys that their issuer publishes.

use std::fmt;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use jsonwebtoken::{Algorithm, AlgorithmFamily, DecodingKey, Header};
use serde::Deserialize;
use serde_json::Value;
use tokio::time::{Instant, timeout};

use super::access::{AccessToken, AccessTokens, TokenError};
use super::signed_token::{self, JwtError};
use super::split_issuer;
use crate::model::mutex::IgnorePoison;
use crate::outbound::HttpsClient;
use crate::outbound::json::get_json;

/// A key that the issuer has withdrawn is refused after this time.
const JWKS_REFRESH_INTERVAL: Duration = Duration::from_secs(300);
/// While the issuer does not answer, its last keys count for this long.
const MAX_STALE_JWKS_AGE: Duration = Duration::from_secs(3600);
/// Anyone can send a token with an unknown key id, so the issuer is asked at most once in this time.
const MIN_FETCH_INTERVAL: Duration = Duration::from_secs(10);
/// Well below the time of a request, which can then go on with the last keys.
const FETCH_TIMEOUT: Duration = Duration::from_secs(8);

/// Accepts the JWTs of one issuer for one audience. It finds the keys through the issuer's metadata (OpenID Connect
/// Discovery 1.0, or RFC 8414) and keeps them for five minutes. Expiry is judged by this machine's clock, with a minute
/// of leeway.
pub struct IssuerTokens {
    client: HttpsClient,
    issuer: String,
    audience: String,
    jwks_uri: Option<String>,
    cache: Mutex<Option<Arc<CachedJwks>>>,
    /// The end of the last fetch. A fetch holds the lock.
    last_fetch: tokio::sync::Mutex<Option<Instant>>,
}

struct CachedJwks {
    fetched_at: Instant,
    keys: Vec<PublicKey>,
}

struct PublicKey {
    id: Option<String>,
    /// The only algorithm of the key, if the issuer names one.
    algorithm: Option<Algorithm>,
    key: DecodingKey,
}

#[derive(Deserialize)]
struct Claims {
    client_id: Option<String>,
    #[serde(default)]
    scope: String,
}

impl IssuerTokens {
    /// Tokens must have `issuer` as their `iss`, and `audience` in their `aud`. `client` fetches the keys.
    pub fn new(client: HttpsClient, issuer: impl Into<String>, audience: impl Into<String>) -> Self {
        let issuer = issuer.into();
        let audience = audience.into();
        Self { client, issuer, audience, jwks_uri: None, cache: Mutex::default(), last_fetch: Default::default() }
    }

    /// Fetches the keys from this URL, for an issuer without metadata.
    #[must_use]
    pub fn with_jwks_uri(self, jwks_uri: impl Into<String>) -> Self {
        Self { jwks_uri: Some(jwks_uri.into()), ..self }
    }

    fn cached_keys(&self, max_age: Duration) -> Option<Arc<CachedJwks>> {
        let jwks = self.cache.locked();
        jwks.clone().filter(|jwks| jwks.fetched_at.elapsed() < max_age)
    }

    /// The issuer's keys, fetched again if they are old or none fits the token.
    async fn keys(&self, header: &Header) -> Result<Arc<CachedJwks>, TokenError> {
        if let Some(cached) =
            self.cached_keys(JWKS_REFRESH_INTERVAL).filter(|cached| cached.keys.iter().any(|key| key.matches(header)))
        {
            return Ok(cached);
        }

        let stale_keys =
            self.cached_keys(MAX_STALE_JWKS_AGE).filter(|cached| cached.keys.iter().any(|key| key.matches(header)));
        let mut last_fetch = match (self.last_fetch.try_lock(), stale_keys) {
            (Ok(last_fetch), _) => last_fetch,
            // Another request is fetching, perhaps from an issuer that hangs.
            (Err(_), Some(stale_keys)) => return Ok(stale_keys),
            (Err(_), None) => self.last_fetch.lock().await,
        };

        if last_fetch.is_none_or(|at| at.elapsed() >= MIN_FETCH_INTERVAL) {
            // The request may be dropped during the fetch, which must count all the same.
            *last_fetch = Some(Instant::now());
            let fetched = timeout(FETCH_TIMEOUT, self.fetch_keys()).await;
            match fetched.unwrap_or_else(|_| Err("it took too long".to_owned())) {
                Ok(keys) => {
                    let jwks = Arc::new(CachedJwks { fetched_at: Instant::now(), keys });
                    *self.cache.locked() = Some(jwks);
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot fetch the issuer's keys, which check receivers' access tokens")
                }
            }
            *last_fetch = Some(Instant::now());
        }
        self.cached_keys(MAX_STALE_JWKS_AGE).ok_or(TokenError::Unavailable)
    }

    async fn fetch_keys(&self) -> Result<Vec<PublicKey>, String> {
        let jwks_uri = match &self.jwks_uri {
            Some(uri) => uri.clone(),
            None => self.discover_jwks_uri().await.map_err(|why| format!("its metadata: {why}"))?,
        };
        let set = get_json(&self.client, &jwks_uri).await.map_err(|why| format!("its key set: {why}"))?;
        let keys = set["keys"].as_array().ok_or("its key set has no member `keys`")?;
        Ok(keys.iter().filter_map(PublicKey::from_jwk).collect())
    }

    async fn discover_jwks_uri(&self) -> Result<String, String> {
        let (origin, path) = split_issuer(&self.issuer);
        let metadata = match get_json(&self.client, &format!("{origin}{path}/.well-known/openid-configuration")).await {
            Ok(metadata) => metadata,
            Err(_) => get_json(&self.client, &format!("{origin}/.well-known/oauth-authorization-server{path}")).await?,
        };
        if metadata["issuer"] != self.issuer.as_str() {
            return Err("it names another issuer".to_owned());
        }
        Ok(metadata["jwks_uri"].as_str().ok_or("it names no jwks_uri")?.to_owned())
    }
}

impl PublicKey {
    /// `None` for a key that cannot verify a signature, and for a shared secret, with which every reader could sign.
    fn from_jwk(jwk: &Value) -> Option<Self> {
        let key = DecodingKey::from_jwk(&serde_json::from_value(jwk.clone()).ok()?).ok()?;
        let algorithm = jwk["alg"].as_str().map(str::parse::<Algorithm>).transpose().ok()?;
        let verifies =
            key.family() != AlgorithmFamily::Hmac && jwk["use"].as_str().is_none_or(|purpose| purpose == "sig");
        verifies.then(|| Self { id: jwk["kid"].as_str().map(str::to_owned), algorithm, key })
    }

    fn matches(&self, header: &Header) -> bool {
        (header.kid.is_none() || header.kid == self.id)
            && self.key.family() == header.alg.family()
            && self.algorithm.is_none_or(|algorithm| algorithm == header.alg)
    }
}

#[async_trait]
impl AccessTokens for IssuerTokens {
    async fn check(&self, token: &str) -> Result<AccessToken, TokenError> {
        let header =
            jsonwebtoken::decode_header(token).map_err(|_| TokenError::Invalid("the token is not a signed JWT"))?;
        // The issuer's keys also sign ID tokens, logout tokens and security events.
        let kind = header.typ.as_deref().unwrap_or_default().to_ascii_lowercase();
        if !matches!(kind.as_str(), "at+jwt" | "application/at+jwt") || header.crit.is_some() {
            return Err(TokenError::Invalid("the token's header must have the typ at+jwt, and no crit"));
        }
        let jwks = self.keys(&header).await?;
        for key in jwks.keys.iter().filter(|key| key.matches(&header)) {
            let why = match signed_token::verify_claims(token, &key.key, &self.issuer, &self.audience) {
                Ok(Claims { client_id: Some(client_id), scope }) => return Ok(AccessToken::new(client_id, scope)),
                Ok(_) => "the token has no client_id",
                Err(JwtError::Signature) => continue,
                Err(JwtError::Expired) => "the token has expired",
                Err(JwtError::NotYetValid) => "the token is not valid yet",
                Err(JwtError::Issuer) => "the token is from another issuer",
                Err(JwtError::Audience) => "the token is for another audience",
                Err(JwtError::Malformed) => "the token is malformed, or lacks iss, aud or exp",
            };
            return Err(TokenError::Invalid(why));
        }
        Err(TokenError::Invalid("no key that the issuer publishes has signed the token"))
    }
}

impl fmt::Debug for IssuerTokens {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("IssuerTokens")
    }
}
