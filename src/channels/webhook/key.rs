//! The webhook key. It derives the secrets of endpoints and seals their headers, so the database holds neither in
//! clear.

use std::fmt;
use std::path::Path;

use aws_lc_rs::hkdf::Prk;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use uuid::Uuid;

use super::{EndpointId, EndpointSecret};
use crate::keys::link_key::{LinkKey, LinkKeyError, fingerprint, hkdf_expand};
use crate::keys::sealing;
use crate::model::names;
use crate::model::service::SharedSetting;
use crate::queue::Replicas;

const SECRET_HKDF_INFO: &[u8] = b"postrider webhook secret";
const SEALING_HKDF_INFO: &[u8] = b"postrider webhook sealing key";
const CLI_FLAG: &str = "--webhook-key";

/// The key that the secrets of all endpoints are derived from, and that seals their headers. `Debug` does not show it.
///
/// If you embed Postrider, get it from [`Postrider::webhook_key`](crate::Postrider::webhook_key).
#[derive(Clone)]
pub struct WebhookKey {
    first: Prk,
    others: Vec<Prk>,
}

impl WebhookKey {
    /// Uses a key that was made like a [`LinkKey`]. Use another one than for links, because each is rotated for its own
    /// reasons.
    pub fn new(key: &LinkKey) -> Self {
        Self { first: key.hkdf_extract(), others: Vec::new() }
    }

    /// Reads a key like [`LinkKey::from_file`]. Blocks while it reads.
    ///
    /// # Errors
    /// The file cannot be read or holds no key. The error names the path.
    pub fn from_file(path: &Path) -> Result<Self, LinkKeyError> {
        LinkKey::from_file(path).map(|key| Self::new(&key))
    }

    /// Adds a key, while one replaces the other. The first key seals, and gives the secrets that receivers are shown.
    /// All keys open sealed values and sign messages.
    pub fn and(mut self, other: Self) -> Self {
        self.others.push(other.first);
        self.others.extend(other.others);
        self
    }

    /// The secret that the first key derives for an endpoint. Each generation has another one. An endpoint may have a
    /// stored secret instead, so show receivers that of [`endpoint_secret`](super::endpoint_secret).
    pub fn secret(&self, endpoint: EndpointId, generation: i32) -> EndpointSecret {
        derive_secret(&self.first, endpoint, generation)
    }

    /// Whether all processes that send webhooks now have the first key. `None` if none is running.
    pub fn is_used_by(&self, replicas: &Replicas) -> Option<bool> {
        replicas.all_have_setting(names::WEBHOOK, CLI_FLAG, &key_fingerprint(&self.first))
    }

    pub(super) fn shared_setting(&self) -> SharedSetting {
        SharedSetting { values: self.keys().map(key_fingerprint).collect(), ..SharedSetting::must_match(CLI_FLAG, "") }
    }

    /// The secret that each key derives, in the keys' order.
    pub(super) fn derive_secrets(&self, endpoint: EndpointId, generation: i32) -> Vec<EndpointSecret> {
        self.keys().map(|key| derive_secret(key, endpoint, generation)).collect()
    }

    /// Encrypts with AES-256-GCM, and returns nonce, ciphertext and tag in base64. The result opens only for the same
    /// endpoint and label. `None` if the operating system provides no randomness.
    pub(super) fn seal(&self, endpoint: EndpointId, label: &str, content: Vec<u8>) -> Option<String> {
        sealing::seal(&self.first, SEALING_HKDF_INFO, &associated_data(endpoint, label), content)
            .map(|sealed| BASE64_STANDARD.encode(sealed))
    }

    /// `None` unless one of the keys sealed it for this endpoint and label.
    pub(super) fn open(&self, endpoint: EndpointId, label: &str, sealed: &str) -> Option<Vec<u8>> {
        let sealed = BASE64_STANDARD.decode(sealed).ok()?;
        self.keys()
            .find_map(|key| sealing::open(key, SEALING_HKDF_INFO, &associated_data(endpoint, label), sealed.clone()))
    }

    fn keys(&self) -> impl Iterator<Item = &Prk> {
        std::iter::once(&self.first).chain(&self.others)
    }
}

impl PartialEq for WebhookKey {
    fn eq(&self, other: &Self) -> bool {
        self.keys().map(key_fingerprint).eq(other.keys().map(key_fingerprint))
    }
}

impl Eq for WebhookKey {}

impl fmt::Debug for WebhookKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("WebhookKey")
    }
}

/// It has 32 bytes. Standard Webhooks allows secrets of 24 to 64.
fn derive_secret(key: &Prk, endpoint: EndpointId, generation: i32) -> EndpointSecret {
    EndpointSecret(hkdf_expand(key, &[SECRET_HKDF_INFO, endpoint.0.as_bytes(), &generation.to_be_bytes()]).to_vec())
}

/// No endpoint has the nil id, so the fingerprint is a part of no secret that is in use.
fn key_fingerprint(key: &Prk) -> String {
    fingerprint(&derive_secret(key, EndpointId(Uuid::nil()), 0).0)
}

fn associated_data(endpoint: EndpointId, label: &str) -> Vec<u8> {
    [endpoint.0.as_bytes().as_slice(), label.as_bytes()].concat()
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn each_endpoint_and_generation_has_a_secret_of_its_own_that_is_always_the_same() {
        let key = |byte: u8| WebhookKey::new(&LinkKey::from_bytes(&[byte; 32]).unwrap());
        let [endpoint, other] = [1, 2].map(|id| EndpointId(Uuid::from_u128(id)));
        let secrets = [
            key(1).secret(endpoint, 1),
            key(1).secret(endpoint, 2),
            key(1).secret(other, 1),
            key(2).secret(endpoint, 1),
        ]
        .map(|secret| secret.to_text());
        let distinct: std::collections::HashSet<_> = secrets.iter().collect();
        assert_eq!(distinct.len(), 4);
        // A change of this would break the verification of every receiver.
        assert_eq!(secrets[0], "whsec_XJwIXZmIXBFpcYectzpU3LZxo2j3J0pE53oT0ZQIxGc=");
    }
}
