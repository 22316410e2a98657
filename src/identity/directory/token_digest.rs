//! The digest of a link's token. The database stores the digest and never the token.

use aws_lc_rs::digest::{SHA256, digest};

/// SHA-256 of a link's token, as the host's row stores it. It covers the token's text, not the bytes that the text
/// encodes, so a second spelling of the same bytes has another digest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct TokenDigest(pub [u8; 32]);

impl TokenDigest {
    /// Computes the digest of a token that a caller presents. Any text is accepted.
    pub fn of_text(token: &str) -> Self {
        let mut bytes = [0; 32];
        bytes.copy_from_slice(digest(&SHA256, token.as_bytes()).as_ref());
        Self(bytes)
    }

    /// Reads a digest from a row. Returns `None` if it is not 32 bytes long.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        bytes.try_into().ok().map(Self)
    }
}
