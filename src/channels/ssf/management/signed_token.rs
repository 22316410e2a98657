//! Checks the signature and the registered claims of a JWT (RFC 7515, 7519).
//!
//! `jsonwebtoken::decode` uses one backend for the whole process, and panics if Cargo's features select none or two.
//! That choice is the host's, so jsonwebtoken only parses here. The tests compare the verdicts with those of `decode`.

use aws_lc_rs::signature::{self, RsaParameters, RsaPublicKeyComponents, UnparsedPublicKey, VerificationAlgorithm};
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use jsonwebtoken::{Algorithm, DecodingKey, DecodingKeyKind};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Number, Value};

/// The largest difference between the issuer's clock and this machine's, in seconds.
const LEEWAY_SECS: u64 = 60;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum JwtError {
    Malformed,
    Signature,
    Expired,
    NotYetValid,
    Issuer,
    Audience,
}

#[derive(Deserialize)]
struct RegisteredClaims {
    iss: StringOrList,
    aud: StringOrList,
    exp: Number,
    #[serde(default = "epoch")]
    nbf: Number,
    #[serde(default)]
    sub: Value,
}

fn epoch() -> Number {
    0.into()
}

#[derive(Deserialize)]
#[serde(untagged)]
enum StringOrList {
    One(String),
    Several(Vec<String>),
}

impl StringOrList {
    fn contains(&self, name: &str) -> bool {
        match self {
            Self::One(value) => value == name,
            Self::Several(all) => all.iter().any(|value| value == name),
        }
    }
}

/// Returns the claims of a token that `key` has signed. The caller has checked that the key is for the token's
/// algorithm.
pub(super) fn verify_claims<C: DeserializeOwned>(
    token: &str,
    key: &DecodingKey,
    issuer: &str,
    audience: &str,
) -> Result<C, JwtError> {
    let payload = verify_payload(token, key)?;
    let claims = serde_json::from_slice(&payload).map_err(|_| JwtError::Malformed)?;
    let RegisteredClaims { iss, aud, exp, nbf, sub } =
        serde_json::from_slice(&payload).map_err(|_| JwtError::Malformed)?;
    let now = jsonwebtoken::get_current_timestamp();
    let rules = [
        (!sub.is_array() && !sub.is_object(), JwtError::Malformed),
        (parse_numeric_date(&exp)? >= now.saturating_sub(LEEWAY_SECS), JwtError::Expired),
        (parse_numeric_date(&nbf)? <= now + LEEWAY_SECS, JwtError::NotYetValid),
        (iss.contains(issuer), JwtError::Issuer),
        (aud.contains(audience), JwtError::Audience),
    ];
    rules.into_iter().find(|(holds, _)| !holds).map_or(Ok(claims), |(_, error)| Err(error))
}

/// A date may have a fraction (RFC 7519, 2).
fn parse_numeric_date(date: &Number) -> Result<u64, JwtError> {
    let rounded = date.as_f64().filter(|date| (0.0..u64::MAX as f64).contains(date)).map(|date| date.round() as u64);
    date.as_u64().or(rounded).ok_or(JwtError::Malformed)
}

fn verify_payload(token: &str, key: &DecodingKey) -> Result<Vec<u8>, JwtError> {
    let decode = |part: &str| BASE64_URL_SAFE_NO_PAD.decode(part).map_err(|_| JwtError::Malformed);
    let header = jsonwebtoken::decode_header(token).map_err(|_| JwtError::Malformed)?;
    // A JWT's payload is always encoded (RFC 7797, 7).
    if header.crit.is_some() || !matches!(header.extras.get::<bool>("b64"), Ok(None | Some(true))) {
        return Err(JwtError::Malformed);
    }
    let (message, signature) = token.rsplit_once('.').ok_or(JwtError::Malformed)?;
    if !is_signature_valid(header.alg, key, message.as_bytes(), &decode(signature)?) {
        return Err(JwtError::Signature);
    }
    decode(message.split_once('.').ok_or(JwtError::Malformed)?.1)
}

fn is_signature_valid(algorithm: Algorithm, key: &DecodingKey, message: &[u8], signed: &[u8]) -> bool {
    let rsa = |padding: &RsaParameters| match key.kind() {
        DecodingKeyKind::RsaModulusExponent { n, e } => {
            RsaPublicKeyComponents { n, e }.verify(padding, message, signed).is_ok()
        }
        DecodingKeyKind::SecretOrDer(_) => false,
    };
    let curve = |curve: &'static dyn VerificationAlgorithm| {
        key.try_get_as_bytes().is_ok_and(|point| UnparsedPublicKey::new(curve, point).verify(message, signed).is_ok())
    };
    match algorithm {
        Algorithm::RS256 => rsa(&signature::RSA_PKCS1_2048_8192_SHA256),
        Algorithm::RS384 => rsa(&signature::RSA_PKCS1_2048_8192_SHA384),
        Algorithm::RS512 => rsa(&signature::RSA_PKCS1_2048_8192_SHA512),
        Algorithm::PS256 => rsa(&signature::RSA_PSS_2048_8192_SHA256),
        Algorithm::PS384 => rsa(&signature::RSA_PSS_2048_8192_SHA384),
        Algorithm::PS512 => rsa(&signature::RSA_PSS_2048_8192_SHA512),
        Algorithm::ES256 => curve(&signature::ECDSA_P256_SHA256_FIXED),
        Algorithm::ES384 => curve(&signature::ECDSA_P384_SHA384_FIXED),
        Algorithm::EdDSA => curve(&signature::ED25519),
        _ => false,
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use aws_lc_rs::signature::{EcdsaKeyPair, Ed25519KeyPair};
    use jsonwebtoken::errors::ErrorKind;
    use jsonwebtoken::jwk::Jwk;
    use jsonwebtoken::{AlgorithmFamily, EncodingKey, Validation};

    use super::*;

    const VALID_CLAIMS: [(&str, &str); 3] = [("iss", r#""us""#), ("aud", r#""us""#), ("exp", "9999999999")];

    struct Signer(Algorithm, EncodingKey);

    impl Signer {
        fn new(algorithm: Algorithm) -> Self {
            let curve =
                |curve| EncodingKey::from_ec_der(EcdsaKeyPair::generate(curve).unwrap().to_pkcs8v1().unwrap().as_ref());
            let rsa = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/keys/rsa2048_pkcs8.pem");
            let key = match algorithm {
                Algorithm::ES256 => curve(&signature::ECDSA_P256_SHA256_FIXED_SIGNING),
                Algorithm::ES384 => curve(&signature::ECDSA_P384_SHA384_FIXED_SIGNING),
                Algorithm::EdDSA => {
                    EncodingKey::from_ed_der(Ed25519KeyPair::generate().unwrap().to_pkcs8v1().unwrap().as_ref())
                }
                _ => EncodingKey::from_rsa_pem(&std::fs::read(rsa).unwrap()).unwrap(),
            };
            Self(algorithm, key)
        }

        fn sign(&self, more_header: &str, members: &[(&str, &str)]) -> String {
            let members: Vec<String> = members.iter().map(|(name, value)| format!(r#""{name}":{value}"#)).collect();
            let parts = [format!(r#"{{"alg":"{:?}"{more_header}}}"#, self.0), format!("{{{}}}", members.join(","))];
            let message = parts.map(|part| BASE64_URL_SAFE_NO_PAD.encode(part)).join(".");
            format!("{message}.{}", jsonwebtoken::crypto::sign(message.as_bytes(), &self.1, self.0).unwrap())
        }

        /// Panics unless jsonwebtoken has the same verdict.
        fn verdict(&self, token: &str) -> Option<JwtError> {
            let key = DecodingKey::from_jwk(&Jwk::from_encoding_key(&self.1, self.0).unwrap()).unwrap();
            let mut validation = Validation::new(self.0);
            validation.set_issuer(&["us"]);
            validation.set_audience(&["us"]);
            validation.set_required_spec_claims(&["iss", "aud", "exp"]);
            validation.validate_nbf = true;
            let theirs =
                jsonwebtoken::decode::<Value>(token, &key, &validation).err().map(|error| match error.kind() {
                    ErrorKind::InvalidSignature => JwtError::Signature,
                    ErrorKind::ExpiredSignature => JwtError::Expired,
                    ErrorKind::ImmatureSignature => JwtError::NotYetValid,
                    ErrorKind::InvalidIssuer => JwtError::Issuer,
                    ErrorKind::InvalidAudience => JwtError::Audience,
                    _ => JwtError::Malformed,
                });
            assert_eq!(verify_claims::<Value>(token, &key, "us", "us").err(), theirs, "{token}");
            theirs
        }
    }

    #[test]
    fn signatures_of_each_algorithm_get_the_verdict_of_jsonwebtoken() {
        for algorithm in [AlgorithmFamily::Rsa, AlgorithmFamily::Ec, AlgorithmFamily::Ed]
            .iter()
            .flat_map(|family| family.algorithms())
        {
            let signer = Signer::new(*algorithm);
            let good = signer.sign("", &VALID_CLAIMS);
            let other = signer.sign("", &[]);
            assert_eq!(signer.verdict(&good), None);
            let message = good.rsplit_once('.').unwrap().0;
            let foreign = other.rsplit_once('.').unwrap().1;
            assert_eq!(signer.verdict(&format!("{message}.{foreign}")), Some(JwtError::Signature));
            for broken in [message.to_owned(), format!("{message}."), format!("{good}="), format!("{good}.")] {
                assert!(signer.verdict(&broken).is_some());
            }
        }
    }

    #[test]
    fn odd_missing_and_repeated_members_get_the_verdict_of_jsonwebtoken() {
        let signer = Signer::new(Algorithm::EdDSA);
        let now = jsonwebtoken::get_current_timestamp();
        let odd = r#"null true false 0 -1 -0.0 1.5 1e10 1e30 18446744073709551615 "" "us" "\u0075s" "US" "9999999999"
                     [] ["us"] ["x","us"] ["x"] ["us",1] {}"#;
        let near = [now - 70, now - 5, now + 50, now + 600].map(|time| time.to_string());
        for value in odd.split_whitespace().chain(near.iter().map(String::as_str)) {
            signer.verdict(&signer.sign(&format!(r#","b64":{value}"#), &VALID_CLAIMS));
            for name in ["iss", "aud", "exp", "nbf", "sub", "other"] {
                for times in 0..3 {
                    let others = VALID_CLAIMS.into_iter().filter(|(other, _)| *other != name);
                    let members: Vec<(&str, &str)> = [others.collect(), vec![(name, value); times]].concat();
                    signer.verdict(&signer.sign("", &members));
                }
            }
        }
    }
}
