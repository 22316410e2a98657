//! The payload of a delivery with a security event token, and the token that is made of it.

use postrider_actors::{DeliveryId, Reason};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use uuid::Uuid;

use super::subject::Subject;
use crate::identity::directory::signals::{RiscEvent, SecurityEvent, SubjectClaim};
use crate::keys::signing::{ISSUED_AT_BACKDATE, SigningAlgorithm, SigningKeys};

/// The header's `typ`, without the `application/` prefix (RFC 8417 2.3).
const TOKEN_TYPE: &str = "secevent+jwt";

/// The stored content of a token. Later changes to the account, session or stream do not affect it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SetPayload {
    /// `aud`: this stream's receiver.
    pub audience: String,
    /// `iat`, in seconds since the epoch: the time when the event was recorded, the same in every attempt.
    pub issued_at: i64,
    /// `txn`: shared by all tokens about one event.
    pub transaction: Uuid,
    /// `sub_id`: the subject of the event.
    pub subject: Subject,
    /// The single member of `events`.
    pub event: SecurityEvent,
    /// The algorithm to sign the token with.
    pub algorithm: SigningAlgorithm,
}

impl SetPayload {
    /// The token (RFC 8417) of `delivery`, signed by the first of `keys` with its algorithm. The claims never change.
    /// With RS256 and EdDSA, neither does any other byte until the key changes.
    ///
    /// # Errors
    /// [`Reason::SigningKey`] if no key has the algorithm, or if signing fails.
    pub fn sign(&self, issuer: &str, delivery: DeliveryId, keys: &SigningKeys) -> Result<String, Reason> {
        StoredSetPayload::from(self.clone()).sign_at(self.issued_at, issuer, delivery, keys)
    }
}

/// The payload in a row: a [`SetPayload`] and later additions, because hosts may build that type themselves.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct StoredSetPayload {
    pub(crate) audience: String,
    pub(crate) issued_at: i64,
    pub(crate) transaction: Uuid,
    pub(crate) subject: Subject,
    pub(crate) event: StoredEvent,
    pub(crate) algorithm: SigningAlgorithm,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) subject_claim: SubjectClaim,
}

/// The event of a [`StoredSetPayload`]: an object with its claims, or the word for an event without any.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub(crate) enum StoredEvent {
    WithClaims(SecurityEvent),
    Risc(RiscEvent),
}

fn is_default(claim: &SubjectClaim) -> bool {
    *claim == SubjectClaim::default()
}

impl From<SetPayload> for StoredSetPayload {
    fn from(set: SetPayload) -> Self {
        let SetPayload { audience, issued_at, transaction, subject, event, algorithm } = set;
        let event = StoredEvent::WithClaims(event);
        Self { audience, issued_at, transaction, subject, event, algorithm, subject_claim: SubjectClaim::default() }
    }
}

impl StoredEvent {
    const fn uri(&self) -> &'static str {
        match self {
            Self::WithClaims(event) => event.uri(),
            Self::Risc(event) => event.uri(),
        }
    }

    fn claims(&self, at: i64) -> Value {
        match self {
            Self::WithClaims(event) => event.claims(at),
            Self::Risc(_) => json!({}),
        }
    }

    /// See [`SecurityEvent::is_status_event`].
    pub(crate) const fn is_status_event(&self) -> bool {
        matches!(self, Self::WithClaims(event) if event.tells_of_status())
    }
}

impl StoredSetPayload {
    /// Like [`SetPayload::sign`], with a margin in `iat`. The event keeps its exact time.
    pub(crate) fn sign(&self, issuer: &str, delivery: DeliveryId, keys: &SigningKeys) -> Result<String, Reason> {
        self.sign_at(self.issued_at.saturating_sub(ISSUED_AT_BACKDATE.num_seconds()), issuer, delivery, keys)
    }

    fn sign_at(&self, iat: i64, issuer: &str, delivery: DeliveryId, keys: &SigningKeys) -> Result<String, Reason> {
        let key = keys.signer(self.algorithm).ok_or(Reason::SigningKey)?;
        key.sign_jwt(TOKEN_TYPE, &self.claims(iat, issuer, delivery)).map_err(|_| Reason::SigningKey)
    }

    /// Whether the event is about the stream itself.
    pub(crate) const fn is_about_stream(&self) -> bool {
        matches!(self.subject, Subject::Stream(_))
    }

    /// The claims, without `sub` and `exp`: SSF 1.0 forbids both, so that no receiver takes the token for another kind.
    fn claims(&self, iat: i64, issuer: &str, delivery: DeliveryId) -> Value {
        let claim = if self.is_about_stream() { SubjectClaim::SubId } else { self.subject_claim };
        let mut event = self.event.claims(self.issued_at);
        match claim {
            SubjectClaim::SubId => {}
            SubjectClaim::Subject | SubjectClaim::Both => event["subject"] = self.subject.to_json(issuer),
            SubjectClaim::SubjectUser => event["subject"] = self.subject.to_legacy_json(issuer),
        }
        let mut claims = json!({
            "iss": issuer,
            "aud": self.audience,
            "iat": iat,
            "jti": delivery.to_string(),
            "txn": self.transaction.to_string(),
        });
        if matches!(claim, SubjectClaim::SubId | SubjectClaim::Both) {
            claims["sub_id"] = self.subject.to_json(issuer);
        }
        claims["events"] = json!({ self.event.uri(): event });
        claims
    }
}
