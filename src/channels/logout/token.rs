//! Builds and signs logout tokens (OpenID Connect Back-Channel Logout 1.0, errata set 1, section 2.4).

use chrono::{DateTime, TimeDelta, Utc};
use postrider_actors::{DeliveryId, Reason};
use serde::Serialize;
use serde_json::{Value, json};

use crate::keys::signing::{SigningAlgorithm, SigningKeys};

/// The member of `events` that marks a JWT as a logout token. The specification writes it with `http`.
pub const BACKCHANNEL_LOGOUT_EVENT: &str = "http://schemas.openid.net/event/backchannel-logout";

/// The `typ` of the header, without the `application/` prefix (RFC 7515 4.1.9).
pub const LOGOUT_TOKEN_TYPE: &str = "logout+jwt";

/// The time from `iat` to `exp`: two minutes, the longest that section 4 recommends.
pub const LOGOUT_TOKEN_LIFETIME: TimeDelta = TimeDelta::seconds(120);

/// The session that ended, or a subject whose sessions at the client all ended. At least one of `sub` and `sid` is
/// present.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogoutSubject<'a> {
    sub: Option<&'a str>,
    sid: Option<&'a str>,
}

/// The reason that `sub` and `sid` do not identify a logout.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum InvalidSubject {
    /// Both are missing. A logout token must identify the subject or the session that was logged out (section 2.4).
    #[error("a logout token needs sub or sid")]
    Neither,
    /// One of them is empty.
    #[error("the {0} of a logout token is empty")]
    Empty(
        /// The empty one, `sub` or `sid`.
        &'static str,
    ),
}

impl<'a> LogoutSubject<'a> {
    /// Takes the `sub` from this client's ID Tokens, which may be pairwise, and the `sid` of the session that ended.
    ///
    /// Without `sid`, the token ends *every* session of `sub` at the client. A client that registered
    /// `backchannel_logout_session_required` must receive a `sid`. The caller is responsible for both.
    ///
    /// # Errors
    /// Both are missing, or one is empty.
    pub fn new(sub: Option<&'a str>, sid: Option<&'a str>) -> Result<Self, InvalidSubject> {
        match (sub, sid) {
            (None, None) => Err(InvalidSubject::Neither),
            (Some(""), _) => Err(InvalidSubject::Empty("sub")),
            (_, Some("")) => Err(InvalidSubject::Empty("sid")),
            _ => Ok(Self { sub, sid }),
        }
    }
}

/// The content of the logout token for one attempt. Only `iat`, `exp` and the signature differ between the attempts of
/// a delivery.
#[derive(Debug, Clone, Copy)]
pub struct LogoutToken<'a> {
    /// The `iss` claim: exactly the issuer in the client's ID Tokens.
    pub issuer: &'a str,
    /// The `aud` claim: this client only.
    pub client_id: &'a str,
    /// The `sub` and `sid` claims.
    pub subject: LogoutSubject<'a>,
    /// The `jti` claim. Every attempt repeats it, so that a client can recognize a repeat.
    pub delivery: DeliveryId,
    /// The `iat` claim: the time of this attempt, cut to whole seconds. `exp` is [`LOGOUT_TOKEN_LIFETIME`] later.
    pub issued_at: DateTime<Utc>,
}

/// The complete list of claims. Section 2.4 forbids `nonce`, and the token says nothing else about the person.
#[derive(Serialize)]
struct Claims<'a> {
    iss: &'a str,
    aud: &'a str,
    iat: i64,
    exp: i64,
    jti: String,
    events: Value,
    #[serde(skip_serializing_if = "Option::is_none")]
    sub: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    sid: Option<&'a str>,
}

impl LogoutToken<'_> {
    /// Returns the token, signed by the first of `keys` that uses `algorithm`. Pass the algorithm that the client
    /// registered.
    ///
    /// Blocks the calling thread, also inside an asynchronous attempt: for tens of microseconds with ES256 and EdDSA,
    /// for 0.3 to 1 ms with RS256 at 2048 bits. This is short compared with the HTTP request that follows, so no
    /// blocking thread is used. RSA keys of 4096 bits or more would justify one.
    ///
    /// # Errors
    /// [`Reason::SigningKey`] if no key uses `algorithm`. Another algorithm is never used instead.
    pub fn sign(&self, keys: &SigningKeys, algorithm: SigningAlgorithm) -> Result<String, Reason> {
        self.sign_with_overrides(keys, algorithm, Some(LOGOUT_TOKEN_TYPE), self.delivery.to_string())
    }

    /// Signs a token with another `typ` or `jti`, for a client that does not accept the usual ones.
    pub(crate) fn sign_with_overrides(
        &self,
        keys: &SigningKeys,
        algorithm: SigningAlgorithm,
        typ: Option<&str>,
        jti: String,
    ) -> Result<String, Reason> {
        let key = keys.signer(algorithm).ok_or(Reason::SigningKey)?;
        key.sign_compact(typ, &self.claims(jti)).map_err(|_| Reason::SigningKey)
    }

    fn claims(&self, jti: String) -> Claims<'_> {
        let iat = self.issued_at.timestamp();
        Claims {
            iss: self.issuer,
            aud: self.client_id,
            iat,
            exp: iat + LOGOUT_TOKEN_LIFETIME.num_seconds(),
            jti,
            events: json!({ BACKCHANNEL_LOGOUT_EVENT: {} }),
            sub: self.subject.sub,
            sid: self.subject.sid,
        }
    }
}
