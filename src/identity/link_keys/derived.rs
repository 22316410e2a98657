//! Derives a key for each purpose from a link key.

use aws_lc_rs::aead::{AES_256_GCM_SIV, LessSafeKey, UnboundKey};
use aws_lc_rs::hkdf::{HKDF_SHA256, Prk, Salt};
use aws_lc_rs::hmac;

use crate::keys::link_key::LinkKey;

/// The keys that are derived from one secret, one for each purpose. They come from HKDF-SHA256 without salt (RFC 5869)
/// with the purpose as `info`, so a token for one purpose is never valid for another.
pub(super) struct Derived {
    pub(super) verification: hmac::Key,
    pub(super) recovery: hmac::Key,
    pub(super) unsubscribe: LessSafeKey,
}

impl Derived {
    pub(super) fn of(key: &LinkKey) -> Self {
        let secret = Salt::new(HKDF_SHA256, &[]).extract(key.secret());
        Self {
            verification: mac_key(&secret, "postrider verification link"),
            recovery: mac_key(&secret, "postrider recovery link"),
            unsubscribe: sealing_key(&secret, super::unsubscribe::PURPOSE),
        }
    }
}

#[allow(clippy::expect_used)] // HKDF-SHA256 gives up to 8160 bytes (RFC 5869 2.3); these are 32
fn mac_key(secret: &Prk, purpose: &str) -> hmac::Key {
    let info = [purpose.as_bytes()];
    secret.expand(&info, HKDF_SHA256.hmac_algorithm()).expect("32 bytes are within HKDF's limit").into()
}

#[allow(clippy::expect_used)] // as above
fn sealing_key(secret: &Prk, purpose: &str) -> LessSafeKey {
    let info = [purpose.as_bytes()];
    let key: UnboundKey = secret.expand(&info, &AES_256_GCM_SIV).expect("32 bytes are within HKDF's limit").into();
    LessSafeKey::new(key)
}
