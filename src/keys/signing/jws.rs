//! Signs JSON Web Signatures in compact serialization (RFC 7515 3.1).

use serde::Serialize;

use super::jwk::base64url;
use super::{CryptographyFailed, SigningAlgorithm, SigningKey};

/// The protected header. It has only these three members, so no token can point a receiver to another key.
#[derive(Serialize)]
struct Header<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    typ: Option<&'a str>,
    alg: SigningAlgorithm,
    kid: &'a str,
}

impl SigningKey {
    /// Signs `claims` as a JWT (RFC 7519 7.1). The header holds `typ`, this key's `alg` and its `kid`.
    ///
    /// Blocks the calling thread: for tens of microseconds with ES256 and EdDSA, and for 0.3 to 1 ms with RS256 at 2048
    /// bits. The time for RS256 grows with the cube of the key's length.
    ///
    /// # Errors
    /// `claims` cannot be written as JSON, or the cryptography library cannot sign because it is out of memory.
    pub fn sign_jwt<C: Serialize>(&self, typ: &str, claims: &C) -> Result<String, CryptographyFailed> {
        self.sign_compact(Some(typ), claims)
    }

    /// Does the same, and leaves `typ` out of the header if there is none.
    pub(crate) fn sign_compact<C: Serialize>(
        &self,
        typ: Option<&str>,
        claims: &C,
    ) -> Result<String, CryptographyFailed> {
        let header = Header { typ, alg: self.algorithm(), kid: self.kid() };
        let header = serde_json::to_vec(&header).map_err(|_| CryptographyFailed)?;
        let claims = serde_json::to_vec(claims).map_err(|_| CryptographyFailed)?;
        let mut token = format!("{}.{}", base64url(&header), base64url(&claims));
        let signature = self.sign(token.as_bytes())?;
        token.push('.');
        token.push_str(&base64url(&signature));
        Ok(token)
    }
}
