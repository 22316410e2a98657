//! The token of a link.

use std::fmt;

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;

use crate::identity::directory::TokenDigest;

/// The token of a link as text: 32 bytes in base64url without padding (RFC 4648 5), 43 characters.
///
/// Anyone who has the token can follow the link. Put it into the link and nowhere else. `Debug` does not show it.
#[derive(Clone, PartialEq, Eq)]
pub struct LinkToken(String);

impl LinkToken {
    pub(super) fn from_bytes(bytes: &[u8]) -> Self {
        Self(BASE64_URL_SAFE_NO_PAD.encode(bytes))
    }

    /// Returns the token's text for the link.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the digest that the row stores.
    pub fn digest(&self) -> TokenDigest {
        TokenDigest::of_text(&self.0)
    }
}

impl fmt::Debug for LinkToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("LinkToken")
    }
}
