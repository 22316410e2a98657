//! Seals a secret that must wait in the database, with AES-256-GCM under a key that the database never sees.

use aws_lc_rs::aead::{AES_256_GCM, Aad, NONCE_LEN, Nonce, RandomizedNonceKey};
use aws_lc_rs::hkdf::Prk;

use super::link_key::hkdf_expand;

/// Returns nonce, ciphertext and tag. The result opens only with the same `purpose` and `binding`. `None` if the
/// operating system provides no randomness.
pub(crate) fn seal(key: &Prk, purpose: &[u8], binding: &[u8], mut content: Vec<u8>) -> Option<Vec<u8>> {
    let nonce = derive_cipher(key, purpose)?.seal_in_place_append_tag(Aad::from(binding), &mut content).ok()?;
    Some([nonce.as_ref().as_slice(), content.as_slice()].concat())
}

/// `None` unless `key` sealed it for this purpose and binding.
pub(crate) fn open(key: &Prk, purpose: &[u8], binding: &[u8], mut sealed: Vec<u8>) -> Option<Vec<u8>> {
    let nonce = Nonce::assume_unique_for_key(*sealed.first_chunk::<NONCE_LEN>()?);
    sealed.drain(..NONCE_LEN);
    let opened = derive_cipher(key, purpose)?.open_in_place(nonce, Aad::from(binding), &mut sealed).ok()?.len();
    sealed.truncate(opened);
    Some(sealed)
}

fn derive_cipher(key: &Prk, purpose: &[u8]) -> Option<RandomizedNonceKey> {
    RandomizedNonceKey::new(&AES_256_GCM, &hkdf_expand(key, &[purpose])).ok()
}
