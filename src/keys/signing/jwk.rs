//! The public half of a signing key as a JSON Web Key (RFC 7517), and the thumbprint that identifies it (RFC 7638).

use std::collections::BTreeMap;

use aws_lc_rs::digest;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Value, json};

use super::SigningAlgorithm;
use super::private_jwk::without_leading_zeros;

/// The required public members of a key, by name. Numbers are in base64url without padding.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct PublicJwk(BTreeMap<&'static str, String>);

impl PublicJwk {
    /// Reads an uncompressed point, `04 || x || y` (SEC 1 2.3.3). Returns `None` if it is not a point of P-256.
    /// RFC 7518 6.2.1 names the members.
    pub(super) fn from_p256_point(point: &[u8]) -> Option<Self> {
        let (x, y) = point.strip_prefix(&[4])?.split_at_checked(32)?;
        (y.len() == 32).then(|| {
            Self([("kty", "EC".into()), ("crv", "P-256".into()), ("x", base64url(x)), ("y", base64url(y))].into())
        })
    }

    /// Takes big-endian numbers without leading zeros (RFC 7518 6.3.1).
    pub(super) fn from_rsa_numbers(modulus: &[u8], exponent: &[u8]) -> Self {
        Self([("kty", "RSA".into()), ("n", base64url(modulus)), ("e", base64url(exponent))].into())
    }

    /// Takes the 32 bytes of RFC 8032 5.1.5. RFC 8037 2 names the members.
    pub(super) fn from_ed25519(public_key: &[u8]) -> Self {
        Self([("kty", "OKP".into()), ("crv", "Ed25519".into()), ("x", base64url(public_key))].into())
    }

    /// Returns the SHA-256 thumbprint in base64url (RFC 7638 3): 43 characters that depend only on the public key.
    pub(super) fn thumbprint(&self) -> String {
        // RFC 7638 wants the required members in lexicographic order without white space.
        let required = json!(self.0).to_string();
        base64url(digest::digest(&digest::SHA256, required.as_bytes()).as_ref())
    }

    /// Whether a JSON Web Key has the same public members. Some issuers write a number with a leading zero octet.
    pub(super) fn is_same_as(&self, jwk: &Value) -> bool {
        let text = |member: &str| jwk.get(member).and_then(Value::as_str);
        let number = |text: &str| {
            let octets = URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).ok()?;
            Some(without_leading_zeros(&octets).to_vec())
        };
        let own = |member: &str| self.0.get(member).map(String::as_str);
        let mut numbers = self.0.iter().filter(|(member, _)| !["kty", "crv"].contains(member));
        text("kty") == own("kty")
            && text("crv") == own("crv")
            && numbers.all(|(member, own)| text(member).and_then(number) == number(own))
    }

    /// Returns the key as it is published: the public members with `kid`, `alg` and `use`.
    pub(super) fn to_json(&self, kid: &str, algorithm: SigningAlgorithm) -> Value {
        let mut jwk = json!(self.0);
        jwk["kid"] = kid.into();
        jwk["alg"] = algorithm.as_str().into();
        jwk["use"] = "sig".into();
        jwk
    }
}

/// Encodes in base64url without padding (RFC 7515 2).
pub(super) fn base64url(bytes: &[u8]) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thumbprint_is_that_of_rfc_7638_section_3_1() {
        let modulus = "0vx7agoebGcQSuuPiLJXZptN9nndrQmbXEps2aiAFbWhM78LhWx4cbbfAAtVT86zwu1RK7aPFFxuhDR1L6tSoc_BJECPebWKRXjBZ\
                CiFV4n3oknjhMstn64tZ_2W-5JsGY4Hc5n9yBXArwl93lqt7_RN5w6Cf0h4QyQ5v-65YGjQR0_FDW2QvzqY368QQMicAtaSqzs8KJZ\
                gnYb9c7d0zgdAZHzu6qMQvRL5hajrn1n91CbOpbISD08qNLyrdkt-bFTWhAI4vMQFh6WeZu0fM4lFd2NcRwr3XPksINHaQ-G_xBniI\
                qbw0Ls1jF44-csFCur-kEgU8awapJzKnqDKgw";
        let key = PublicJwk::from_rsa_numbers(&URL_SAFE_NO_PAD.decode(modulus).unwrap_or_default(), &[1, 0, 1]);
        assert_eq!(key.thumbprint(), "NzbLsXh8uDCcd-6MNwXF4W_7noWXFZAfHkxZsRGC9Xs");
    }

    #[test]
    fn a_point_that_is_not_uncompressed_p256_is_no_key() {
        assert_eq!(PublicJwk::from_p256_point(&[4; 65]).map(|key| key.thumbprint().len()), Some(43));
        for wrong in [&[2; 33][..], &[4; 97], &[4; 64], &[4; 1], &[]] {
            assert_eq!(PublicJwk::from_p256_point(wrong), None, "{} bytes", wrong.len());
        }
    }
}
