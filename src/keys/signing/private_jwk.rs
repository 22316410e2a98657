//! Reads a private signing key from a JSON Web Key (RFC 7517), with the `kid` under which its public half is published.

use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, Ed25519KeyPair, RsaKeyPair};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Map, Value};

use super::key_file::classify_rsa_rejection;
use super::keys::PrivateKey;
use super::{KeyProblem, SigningKey};

/// The length of a coordinate and of the private number on P-256 (RFC 7518 6.2).
const P256_BYTES: usize = 32;

const DER_INTEGER_TAG: u8 = 0x02;
const DER_SEQUENCE_TAG: u8 = 0x30;

impl SigningKey {
    /// Reads a private JSON Web Key, or a key set that holds one key: `EC` on P-256, `RSA` with all its factors, or
    /// `OKP` on Ed25519. The key's id is the JWK's `kid`, or the thumbprint if it has none.
    ///
    /// # Errors
    /// The text is not exactly one such key, or its `kid` cannot be a key id.
    pub fn from_jwk(json: &str) -> Result<Self, KeyProblem> {
        let json = json.trim_start_matches('\u{feff}');
        let jwk = extract_single_key(serde_json::from_str(json).map_err(|_| KeyProblem::Damaged)?)?;
        let jwk = JwkMembers(&jwk);
        let private = match jwk.text("kty")? {
            "EC" => jwk.parse_p256(),
            "RSA" => jwk.parse_rsa(),
            "OKP" => jwk.parse_ed25519(),
            _ => Err(KeyProblem::Unsupported),
        };
        let key = Self::from_private(private?).map_err(|_| KeyProblem::Unsupported)?;
        match jwk.0.get("kid") {
            None => Ok(key),
            Some(Value::String(kid)) => key.with_kid(kid).map_err(|_| KeyProblem::Damaged),
            Some(_) => Err(KeyProblem::Damaged),
        }
    }
}

/// Returns the key, or the only key of a set (RFC 7517 5).
fn extract_single_key(mut json: Map<String, Value>) -> Result<Map<String, Value>, KeyProblem> {
    let Some(keys) = json.remove("keys") else { return Ok(json) };
    match keys.as_array().map(Vec::as_slice) {
        Some([Value::Object(key)]) => Ok(key.clone()),
        Some([_, _, ..]) => Err(KeyProblem::SeveralKeys),
        _ => Err(KeyProblem::Damaged),
    }
}

/// The members of a JWK. Each error is a word from the closed list, so none can repeat a private member.
struct JwkMembers<'a>(&'a Map<String, Value>);

impl JwkMembers<'_> {
    fn text(&self, name: &str) -> Result<&str, KeyProblem> {
        self.0.get(name).and_then(Value::as_str).ok_or(KeyProblem::Damaged)
    }

    fn octets(&self, name: &str) -> Result<Vec<u8>, KeyProblem> {
        URL_SAFE_NO_PAD.decode(self.text(name)?).map_err(|_| KeyProblem::Damaged)
    }

    /// The private member. A public key lacks it.
    fn private_octets(&self) -> Result<Vec<u8>, KeyProblem> {
        if self.0.contains_key("d") { self.octets("d") } else { Err(KeyProblem::PublicKey) }
    }

    fn parse_p256(&self) -> Result<PrivateKey, KeyProblem> {
        const UNSUPPORTED_CURVES: [&str; 3] = ["P-384", "P-521", "secp256k1"];
        let curve = self.text("crv")?;
        if curve != "P-256" {
            let other = UNSUPPORTED_CURVES.into_iter().find(|other| *other == curve);
            return Err(other.map_or(KeyProblem::Unsupported, KeyProblem::OtherCurve));
        }
        let d = self.private_octets()?;
        let x = self.octets("x")?;
        let y = self.octets("y")?;
        if [&d, &x, &y].iter().any(|number| number.len() != P256_BYTES) {
            return Err(KeyProblem::Damaged);
        }
        let point = [&[4], &x[..], &y[..]].concat(); // SEC 1 2.3.3
        EcdsaKeyPair::from_private_key_and_public_key(&ECDSA_P256_SHA256_FIXED_SIGNING, &d, &point)
            .map(PrivateKey::Es256)
            .map_err(|_| KeyProblem::Unsupported)
    }

    fn parse_ed25519(&self) -> Result<PrivateKey, KeyProblem> {
        if self.text("crv")? != "Ed25519" {
            return Err(KeyProblem::Unsupported);
        }
        Ed25519KeyPair::from_seed_and_public_key(&self.private_octets()?, &self.octets("x")?)
            .map(PrivateKey::EdDsa)
            .map_err(|_| KeyProblem::Unsupported)
    }

    /// Goes through PKCS #1 (RFC 8017 A.1.2), because only recent releases of aws-lc-rs take the numbers themselves.
    fn parse_rsa(&self) -> Result<PrivateKey, KeyProblem> {
        self.private_octets()?;
        let mut numbers = encode_der_integer(&[0]); // the version
        for name in ["n", "e", "d", "p", "q", "dp", "dq", "qi"] {
            numbers.extend(encode_der_integer(&self.octets(name)?));
        }
        RsaKeyPair::from_der(&encode_der(DER_SEQUENCE_TAG, &numbers))
            .map(PrivateKey::Rs256)
            .map_err(classify_rsa_rejection)
    }
}

/// An unsigned number in its shortest form (X.690 8.3).
fn encode_der_integer(number: &[u8]) -> Vec<u8> {
    let digits = without_leading_zeros(number);
    let sign: &[u8] = if digits.first().is_none_or(|first| *first >= 0x80) { &[0] } else { &[] };
    encode_der(DER_INTEGER_TAG, &[sign, digits].concat())
}

/// A value with its tag and its length (X.690 8.1.3).
fn encode_der(tag: u8, content: &[u8]) -> Vec<u8> {
    let length = content.len().to_be_bytes();
    match without_leading_zeros(&length) {
        [short @ ..0x80] => [&[tag, *short], content].concat(),
        long => [&[tag, 0x80 | long.len() as u8], long, content].concat(),
    }
}

pub(super) fn without_leading_zeros(number: &[u8]) -> &[u8] {
    &number[number.iter().take_while(|octet| **octet == 0).count()..]
}
