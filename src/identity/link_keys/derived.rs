//! Derives a key for each purpose from a link key.

use aws_lc_rs::aead::{AES_256_GCM_SIV, LessSafeKey, UnboundKey};
use aws_lc_rs::hkdf::Prk;
use aws_lc_rs::hmac;

use crate::keys::link_key::{LinkKey, hkdf_expand};

/// The keys that are derived from one secret, one for each purpose. They come from HKDF-SHA256 without salt (RFC 5869)
/// with the purpose as `info`, so a token for one purpose is never valid for another.
pub(super) struct DerivedKeys {
    pub(super) verification: hmac::Key,
    pub(super) recovery: hmac::Key,
    pub(super) unsubscribe: LessSafeKey,
}

impl DerivedKeys {
    pub(super) fn from_link_key(key: &LinkKey) -> Self {
        let secret = key.hkdf_extract();
        let mac_key = |purpose: &str| hmac::Key::new(hmac::HMAC_SHA256, &hkdf_expand(&secret, &[purpose.as_bytes()]));
        Self {
            verification: mac_key("postrider verification link"),
            recovery: mac_key("postrider recovery link"),
            unsubscribe: derive_sealing_key(&secret, super::unsubscribe::PURPOSE),
        }
    }
}

#[allow(clippy::expect_used)] // HKDF-SHA256 gives up to 8160 bytes (RFC 5869 2.3); these are 32
fn derive_sealing_key(secret: &Prk, purpose: &str) -> LessSafeKey {
    let info = [purpose.as_bytes()];
    let key: UnboundKey = secret.expand(&info, &AES_256_GCM_SIV).expect("32 bytes are within HKDF's limit").into();
    LessSafeKey::new(key)
}
