//! The secrets of endpoints. All of them are derived from one key, so the database holds none.

use std::fmt;
use std::path::Path;

use aws_lc_rs::hkdf::{HKDF_SHA256, KeyType, Prk, Salt};
use aws_lc_rs::hmac;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use uuid::Uuid;

use super::EndpointId;
use crate::keys::link_key::{LinkKey, LinkKeyError, fingerprint};
use crate::model::names;
use crate::model::service::SharedSetting;
use crate::queue::Replicas;

/// The length of a secret, in bytes. Standard Webhooks allows 24 to 64.
const SECRET_BYTES: usize = 32;
const PURPOSE: &[u8] = b"postrider webhook secret";

/// The key that the secrets of all endpoints are derived from. `Debug` does not show it.
#[derive(Clone)]
pub struct WebhookKey(Prk);

impl WebhookKey {
    /// Uses a key that was made like a [`LinkKey`], with `postrider keys generate-link-key`. Use another one than for
    /// links, because each is rotated for its own reasons.
    pub fn new(key: &LinkKey) -> Self {
        Self(Salt::none(HKDF_SHA256).extract(key.secret()))
    }

    /// Reads a key like [`LinkKey::from_file`]. Blocks while it reads.
    ///
    /// # Errors
    /// The file cannot be read or holds no key. The error names the path.
    pub fn from_file(path: &Path) -> Result<Self, LinkKeyError> {
        LinkKey::from_file(path).map(|key| Self::new(&key))
    }

    /// The secret of an endpoint. Each generation has another one.
    #[allow(clippy::expect_used)] // HKDF-SHA256 gives up to 8160 bytes (RFC 5869 2.3)
    pub fn secret(&self, endpoint: EndpointId, generation: i32) -> EndpointSecret {
        let (generation, mut secret) = (generation.to_be_bytes(), [0; SECRET_BYTES]);
        let info = [PURPOSE, endpoint.0.as_bytes(), &generation];
        let derived = self.0.expand(&info, Length(SECRET_BYTES)).and_then(|okm| okm.fill(&mut secret));
        derived.expect("32 bytes are within HKDF's limit");
        EndpointSecret(secret)
    }

    /// Whether the processes that send webhooks now have this key. `None` if none is running.
    pub fn is_used_by(&self, replicas: &Replicas) -> Option<bool> {
        let own = self.setting();
        Some(replicas.setting(names::WEBHOOK, &own.flag)? == own.values)
    }

    /// No endpoint has the nil id, so the fingerprint is a part of no secret that is in use.
    pub(super) fn setting(&self) -> SharedSetting {
        SharedSetting::binding("--webhook-key", fingerprint(&self.secret(EndpointId(Uuid::nil()), 0).0))
    }
}

impl fmt::Debug for WebhookKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("WebhookKey")
    }
}

struct Length(usize);

impl KeyType for Length {
    fn len(&self) -> usize {
        self.0
    }
}

/// The secret that an endpoint verifies messages with. `Debug` does not show it.
#[derive(Clone)]
pub struct EndpointSecret([u8; SECRET_BYTES]);

impl EndpointSecret {
    /// The **secret** in the form that the libraries for Standard Webhooks take: `whsec_` and base64.
    pub fn to_text(&self) -> String {
        format!("whsec_{}", BASE64_STANDARD.encode(self.0))
    }

    /// The signature of a message, with its version: `v1,` and base64.
    pub(crate) fn sign(&self, id: &str, timestamp: i64, body: &str) -> String {
        let key = hmac::Key::new(hmac::HMAC_SHA256, &self.0);
        let signature = hmac::sign(&key, format!("{id}.{timestamp}.{body}").as_bytes());
        format!("v1,{}", BASE64_STANDARD.encode(signature))
    }
}

impl fmt::Debug for EndpointSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("EndpointSecret")
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    /// The example of the specification of Standard Webhooks.
    #[test]
    fn a_signature_is_that_of_the_specification() {
        let secret = BASE64_STANDARD.decode("MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw").unwrap();
        let key = hmac::Key::new(hmac::HMAC_SHA256, &secret);
        let signed = r#"msg_p5jXN8AQM9LWM0D4loKWxJek.1614265330.{"test": 2432232314}"#;
        let signature = BASE64_STANDARD.encode(hmac::sign(&key, signed.as_bytes()));
        assert_eq!(signature, "g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=");
    }

    #[test]
    fn each_endpoint_and_generation_has_a_secret_of_its_own_that_is_always_the_same() {
        let key = |byte: u8| WebhookKey::new(&LinkKey::from_bytes(&[byte; 32]).unwrap());
        let [one, other] = [1, 2].map(|id| EndpointId(Uuid::from_u128(id)));
        let secrets = [key(1).secret(one, 1), key(1).secret(one, 2), key(1).secret(other, 1), key(2).secret(one, 1)]
            .map(|secret| secret.to_text());
        let distinct: std::collections::HashSet<_> = secrets.iter().collect();
        assert_eq!(distinct.len(), 4);
        // A change of this would break the verification of every receiver.
        assert_eq!(secrets[0], key(1).secret(one, 1).to_text());
    }
}
