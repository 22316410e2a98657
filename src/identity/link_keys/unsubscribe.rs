//! Unsubscribe tokens: an account's id under deterministic authenticated encryption (AES-256-GCM-SIV, RFC 8452). This
//! cipher stays safe with a constant nonce. Equal ids give equal tokens, and an observer learns nothing else.

use aws_lc_rs::aead::{Aad, LessSafeKey, Nonce};
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use uuid::Uuid;

use crate::identity::directory::ids::AccountId;

/// The purpose of the token and the list that it unsubscribes from. The key derivation and the encryption both include
/// it.
pub(super) const PURPOSE: &str = "postrider unsubscribe announcements";

const ID_BYTES: usize = 16;
const TOKEN_BYTES: usize = ID_BYTES + 16;

fn nonce() -> Nonce {
    Nonce::assume_unique_for_key([0; 12])
}

#[allow(clippy::expect_used)] // sealing fails only for texts of over 64 GiB (RFC 8452 6)
pub(super) fn seal(key: &LessSafeKey, account: AccountId) -> String {
    let mut sealed = account.0.as_bytes().to_vec();
    key.seal_in_place_append_tag(nonce(), Aad::from(PURPOSE), &mut sealed).expect("16 bytes can be sealed");
    BASE64_URL_SAFE_NO_PAD.encode(sealed)
}

/// Decrypts a token. The decoder accepts only one spelling: no padding, and no bits set beyond the last byte (RFC 4648
/// 3.5).
pub(super) fn open(key: &LessSafeKey, token: &str) -> Option<AccountId> {
    let mut sealed = [0; TOKEN_BYTES];
    let length = BASE64_URL_SAFE_NO_PAD.decode_slice(token, &mut sealed).ok()?;
    if length != TOKEN_BYTES {
        return None;
    }
    let id = key.open_in_place(nonce(), Aad::from(PURPOSE), &mut sealed).ok()?;
    Uuid::from_slice(id).ok().map(AccountId)
}
