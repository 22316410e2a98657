//! A secret that the tokens of links or the secrets of webhooks are derived from.
//!
//! A host needs it only to generate such a key in code, for example in a test. [`Settings`] take the key as a file or
//! as text.
//!
#![doc = embed_link!("Settings")]

mod file;

use std::fmt;

use aws_lc_rs::hkdf::{HKDF_SHA256, Prk, Salt};

pub use self::file::{LinkKeyError, LinkKeyProblem};
use crate::keys::signing::CryptographyFailed;

const MIN_SECRET_BYTES: usize = 32;
/// The longest secret, in bytes. A longer one adds no strength (RFC 2104 3).
const MAX_SECRET_BYTES: usize = 1024;

/// A secret that link tokens are derived from. `Debug` does not show it.
#[derive(Clone)]
pub struct LinkKey(Vec<u8>);

impl LinkKey {
    /// Takes a secret of 32 to 1024 bytes. Returns `None` for any other length.
    pub fn from_bytes(secret: &[u8]) -> Option<Self> {
        (MIN_SECRET_BYTES..=MAX_SECRET_BYTES).contains(&secret.len()).then(|| Self(secret.to_vec()))
    }

    /// Generates a secret of 32 bytes from the operating system's randomness.
    ///
    /// # Errors
    /// The operating system provides no randomness.
    pub fn generate() -> Result<Self, CryptographyFailed> {
        let mut secret = vec![0; MIN_SECRET_BYTES];
        aws_lc_rs::rand::fill(&mut secret).map_err(|_| CryptographyFailed)?;
        Ok(Self(secret))
    }

    /// The key that all others are derived from: HKDF-SHA256 without salt (RFC 5869 2.2).
    pub(crate) fn hkdf_extract(&self) -> Prk {
        Salt::new(HKDF_SHA256, &[]).extract(&self.0)
    }
}

impl fmt::Debug for LinkKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("LinkKey")
    }
}

/// Names a key by the first bytes of a value that was derived from it for nothing else.
pub(crate) fn fingerprint(derived: &[u8]) -> String {
    hex::encode(derived).chars().take(12).collect()
}

/// Derives the key for the purpose that `info` names (RFC 5869 2.3).
#[allow(clippy::expect_used)] // HKDF-SHA256 gives up to 8160 bytes (RFC 5869 2.3)
pub(crate) fn hkdf_expand(key: &Prk, info: &[&[u8]]) -> [u8; 32] {
    let mut derived = [0; 32];
    let filled = key.expand(info, HKDF_SHA256).and_then(|okm| okm.fill(&mut derived));
    filled.expect("32 bytes are within HKDF's limit");
    derived
}
