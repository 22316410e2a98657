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
use super::signed_token::{self, Fault};
use super::split_issuer;
use crate::model::mutex::IgnorePoison;
use crate::outbound::HttpsClient;
use crate::outbound::json::get_json;

/// A key that the issuer has withdrawn is refused after this time.
const FRESH_FOR: Duration = Duration::from_secs(300);
/// While the issuer does not answer, its last keys count for this long.
const USABLE_FOR: Duration = Duration::from_secs(3600);
/// Anyone can send a token with an unknown key id, so the issuer is asked at most once in this time.
const BETWEEN_FETCHES: Duration = Duration::from_secs(10);
/// Well below the time of a request, which can then go on with the last keys.
const LONGEST_FETCH: Duration = Duration::from_secs(8);

/// Accepts the JWTs of one issuer for one audience. It finds the keys through the issuer's metadata (OpenID Connect
/// Discovery 1.0, or RFC 8414) and keeps them for five minutes. Expiry is judged by this machine's clock, with a minute of
/// leeway.
pub struct IssuerTokens {
    client: HttpsClient,
    issuer: String,
    audience: String,
    jwks_uri: Option<String>,
    published: Mutex<Option<Arc<Published>>>,
    /// The end of the last fetch. A fetch holds the lock.
    fetched: tokio::sync::Mutex<Option<Instant>>,
}

struct Published {
    at: Instant,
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
        let (issuer, audience) = (issuer.into(), audience.into());
        Self { client, issuer, audience, jwks_uri: None, published: Mutex::default(), fetched: Default::default() }
    }

    /// Fetches the keys from this URL, for an issuer without metadata.
    #[must_use]
    pub fn with_jwks_uri(self, jwks_uri: impl Into<String>) -> Self {
        Self { jwks_uri: Some(jwks_uri.into()), ..self }
    }

    fn known(&self, longest: Duration) -> Option<Arc<Published>> {
        let published = self.published.locked();
        published.clone().filter(|published| published.at.elapsed() < longest)
    }

    /// The issuer's keys, fetched again if they are old or none fits the token.
    async fn keys(&self, header: &Header) -> Result<Arc<Published>, TokenError> {
        if let Some(known) = self.known(FRESH_FOR).filter(|known| known.keys.iter().any(|key| key.fits(header))) {
            return Ok(known);
        }
        let usable = self.known(USABLE_FOR).filter(|known| known.keys.iter().any(|key| key.fits(header)));
        let mut fetched = match (self.fetched.try_lock(), usable) {
            (Ok(fetched), _) => fetched,
            // Another request is fetching, perhaps from an issuer that hangs.
            (Err(_), Some(usable)) => return Ok(usable),
            (Err(_), None) => self.fetched.lock().await,
        };
        if fetched.is_none_or(|at| at.elapsed() >= BETWEEN_FETCHES) {
            // The request may be dropped during the fetch, which must count all the same.
            *fetched = Some(Instant::now());
            match timeout(LONGEST_FETCH, self.fetch()).await.unwrap_or_else(|_| Err("it took too long".to_owned())) {
                Ok(keys) => {
                    let published = Arc::new(Published { at: Instant::now(), keys });
                    *self.published.locked() = Some(published);
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot fetch the issuer's keys, which check receivers' access tokens")
                }
            }
            *fetched = Some(Instant::now());
        }
        self.known(USABLE_FOR).ok_or(TokenError::Unavailable)
    }

    async fn fetch(&self) -> Result<Vec<PublicKey>, String> {
        let jwks_uri = match &self.jwks_uri {
            Some(uri) => uri.clone(),
            None => self.discover().await.map_err(|why| format!("its metadata: {why}"))?,
        };
        let set = get_json(&self.client, &jwks_uri).await.map_err(|why| format!("its key set: {why}"))?;
        let keys = set["keys"].as_array().ok_or("its key set has no member `keys`")?;
        Ok(keys.iter().filter_map(PublicKey::read).collect())
    }

    async fn discover(&self) -> Result<String, String> {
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
    fn read(jwk: &Value) -> Option<Self> {
        let key = DecodingKey::from_jwk(&serde_json::from_value(jwk.clone()).ok()?).ok()?;
        let algorithm = jwk["alg"].as_str().map(str::parse::<Algorithm>).transpose().ok()?;
        let verifies =
            key.family() != AlgorithmFamily::Hmac && jwk["use"].as_str().is_none_or(|purpose| purpose == "sig");
        verifies.then(|| Self { id: jwk["kid"].as_str().map(str::to_owned), algorithm, key })
    }

    fn fits(&self, header: &Header) -> bool {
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
        let published = self.keys(&header).await?;
        for key in published.keys.iter().filter(|key| key.fits(&header)) {
            let why = match signed_token::claims(token, &key.key, &self.issuer, &self.audience) {
                Ok(Claims { client_id: Some(client_id), scope }) => return Ok(AccessToken::new(client_id, scope)),
                Ok(_) => "the token has no client_id",
                Err(Fault::Signature) => continue,
                Err(Fault::Expired) => "the token has expired",
                Err(Fault::Early) => "the token is not valid yet",
                Err(Fault::Issuer) => "the token is from another issuer",
                Err(Fault::Audience) => "the token is for another audience",
                Err(Fault::Malformed) => "the token is malformed, or lacks iss, aud or exp",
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
