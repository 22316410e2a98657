//! The signature algorithms that a client can register.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// A JWS `alg` (RFC 7518 3.1, RFC 8037 3.1) for signing tokens. Only asymmetric algorithms are supported, never `none`.
///
/// A client that registered no `id_token_signed_response_alg` gets RS256 (OpenID Connect Dynamic Client Registration
/// 1.0, 2). The default here is for hosts that choose the algorithm for their clients.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub enum SigningAlgorithm {
    /// ECDSA on P-256 with SHA-256.
    #[default]
    #[serde(rename = "ES256")]
    Es256,
    /// RSASSA-PKCS1-v1_5 with SHA-256. The key has 2048 to 8192 bits.
    #[serde(rename = "RS256")]
    Rs256,
    /// EdDSA on Ed25519, under the name that clients register. RFC 9864 deprecates this name in favour of `Ed25519`.
    #[serde(rename = "EdDSA")]
    EdDsa,
}

impl SigningAlgorithm {
    /// Every algorithm, the default first.
    pub const ALL: [Self; 3] = [Self::Es256, Self::Rs256, Self::EdDsa];

    /// Returns the `alg` value for a token's header and for client metadata.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Es256 => "ES256",
            Self::Rs256 => "RS256",
            Self::EdDsa => "EdDSA",
        }
    }
}

impl fmt::Display for SigningAlgorithm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

/// The error for an `alg` that is not supported.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a signing algorithm: expected ES256, RS256 or EdDSA")]
pub struct UnknownAlgorithm(
    /// The given text, cut to 40 characters.
    pub String,
);

impl FromStr for SigningAlgorithm {
    type Err = UnknownAlgorithm;

    /// Parses an `alg` value. Upper and lower case differ, as in JOSE (RFC 7515 4.1.1).
    fn from_str(text: &str) -> Result<Self, UnknownAlgorithm> {
        Self::ALL
            .into_iter()
            .find(|algorithm| algorithm.as_str() == text)
            .ok_or_else(|| UnknownAlgorithm(text.chars().take(40).collect()))
    }
}
