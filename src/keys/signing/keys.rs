//! A private signing key and its public identity.

use std::fmt;

use aws_lc_rs::encoding::{AsDer, PublicKeyX509Der};
use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::rsa::KeySize;
use aws_lc_rs::signature::{
    ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, Ed25519KeyPair, KeyPair, RSA_PKCS1_SHA256, RsaKeyPair,
    RsaPublicKeyComponents,
};
use serde_json::Value;

use super::SigningAlgorithm;
use super::jwk::PublicJwk;

/// The cryptography library could not generate a key, sign or encode. It gives no reason. For a key that was loaded,
/// the only possible one is a lack of memory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the cryptography library failed")]
pub struct CryptographyFailed;

/// The longest key id, in bytes.
const MAX_KEY_ID_BYTES: usize = 255;

/// The error for a text that cannot be a key id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("a key id (kid) has 1 to 255 bytes and no control character")]
pub struct InvalidKeyId;

pub(super) fn check_key_id(kid: String) -> Result<String, InvalidKeyId> {
    let fits = (1..=MAX_KEY_ID_BYTES).contains(&kid.len()) && !kid.contains(char::is_control);
    if fits { Ok(kid) } else { Err(InvalidKeyId) }
}

/// A private key that signs tokens with one algorithm. It was checked when it was loaded.
///
/// `Debug` shows only `kid` and `alg`. The private part is available only through [`SigningKey::to_pkcs8_pem`].
pub struct SigningKey {
    private: PrivateKey,
    public: PublicJwk,
    kid: String,
}

/// The key pair of each algorithm.
pub(super) enum PrivateKey {
    Es256(EcdsaKeyPair),
    Rs256(RsaKeyPair),
    EdDsa(Ed25519KeyPair),
}

impl SigningKey {
    /// Generates a key from the operating system's randomness: P-256, Ed25519 or RSA of 2048 bits. The RSA key takes up
    /// to a second.
    ///
    /// # Errors
    /// The cryptography library cannot generate a key.
    pub fn generate(algorithm: SigningAlgorithm) -> Result<Self, CryptographyFailed> {
        let private = match algorithm {
            SigningAlgorithm::Es256 => EcdsaKeyPair::generate(&ECDSA_P256_SHA256_FIXED_SIGNING).map(PrivateKey::Es256),
            SigningAlgorithm::Rs256 => RsaKeyPair::generate(KeySize::Rsa2048).map(PrivateKey::Rs256),
            SigningAlgorithm::EdDsa => Ed25519KeyPair::generate().map(PrivateKey::EdDsa),
        };
        Self::from_private(private.map_err(|_| CryptographyFailed)?)
    }

    pub(super) fn from_private(private: PrivateKey) -> Result<Self, CryptographyFailed> {
        let public = match &private {
            PrivateKey::Es256(pair) => {
                PublicJwk::from_p256_point(pair.public_key().as_ref()).ok_or(CryptographyFailed)?
            }
            PrivateKey::Rs256(pair) => {
                let numbers = RsaPublicKeyComponents::<Vec<u8>>::from(pair.public_key());
                PublicJwk::from_rsa_numbers(&numbers.n, &numbers.e)
            }
            PrivateKey::EdDsa(pair) => PublicJwk::from_ed25519(pair.public_key().as_ref()),
        };
        let kid = public.thumbprint();
        Ok(Self { private, public, kid })
    }

    /// Gives the key another id: the one under which your issuer publishes it.
    ///
    /// # Errors
    /// The id is empty, longer than 255 bytes or contains a control character.
    pub fn with_kid(self, kid: impl Into<String>) -> Result<Self, InvalidKeyId> {
        check_key_id(kid.into()).map(|kid| self.with_validated_kid(kid))
    }

    /// Gives the key an id that [`check_key_id`] has accepted.
    pub(super) fn with_validated_kid(self, kid: String) -> Self {
        Self { kid, ..self }
    }

    /// Returns the algorithm that the key signs with.
    pub const fn algorithm(&self) -> SigningAlgorithm {
        match self.private {
            PrivateKey::Es256(_) => SigningAlgorithm::Es256,
            PrivateKey::Rs256(_) => SigningAlgorithm::Rs256,
            PrivateKey::EdDsa(_) => SigningAlgorithm::EdDsa,
        }
    }

    /// Returns the key's id for token headers and the published set. It is the one of the JWK or of
    /// [`with_kid`](Self::with_kid).
    ///
    /// Without either, it is the key's SHA-256 thumbprint in base64url (RFC 7638). That depends only on the public key,
    /// so it is the same in every replica and for every file format.
    pub fn kid(&self) -> &str {
        &self.kid
    }

    /// Returns the public part as a JSON Web Key (RFC 7517): `kty` with its members, `kid`, `alg`, and `use` with the
    /// value `sig`.
    pub fn jwk(&self) -> Value {
        self.public.to_json(&self.kid, self.algorithm())
    }

    /// Whether a published JSON Web Key is the public half of this key, whatever its `kid`.
    pub fn is_published_as(&self, jwk: &Value) -> bool {
        self.public.is_same_as(jwk)
    }

    /// Returns the **private** key as unencrypted PKCS#8 in PEM (RFC 7468 10), for a file that only its owner can read.
    ///
    /// # Errors
    /// The cryptography library cannot encode the key.
    pub fn to_pkcs8_pem(&self) -> Result<String, CryptographyFailed> {
        let der = match &self.private {
            PrivateKey::Es256(pair) => pair.to_pkcs8v1().map(|der| der.as_ref().to_vec()),
            PrivateKey::Rs256(pair) => pair.as_der().map(|der| der.as_ref().to_vec()),
            // Version 1 has no public key. Some tools cannot read version 2.
            PrivateKey::EdDsa(pair) => pair.to_pkcs8v1().map(|der| der.as_ref().to_vec()),
        };
        let section = pem::Pem::new("PRIVATE KEY", der.map_err(|_| CryptographyFailed)?);
        Ok(pem::encode_config(&section, pem::EncodeConfig::new().set_line_ending(pem::LineEnding::LF)))
    }

    /// Returns the public key as DKIM publishes it: SubjectPublicKeyInfo for RSA (RFC 5280 4.1), the plain octets of
    /// the key for the others (RFC 8463 4).
    pub(crate) fn public_key_bytes(&self) -> Result<Vec<u8>, CryptographyFailed> {
        match &self.private {
            PrivateKey::Es256(pair) => Ok(pair.public_key().as_ref().to_vec()),
            PrivateKey::Rs256(pair) => {
                let der: PublicKeyX509Der<'_> = pair.public_key().as_der().map_err(|_| CryptographyFailed)?;
                Ok(der.as_ref().to_vec())
            }
            PrivateKey::EdDsa(pair) => Ok(pair.public_key().as_ref().to_vec()),
        }
    }

    /// Signs `message`. The signature has the form that JWS requires (RFC 7518 3.3 and 3.4, RFC 8037 3.1).
    pub(crate) fn sign(&self, message: &[u8]) -> Result<Vec<u8>, CryptographyFailed> {
        // aws-lc-rs ignores this source of randomness and uses its own. The parameter exists for compatibility with
        // ring.
        let random = SystemRandom::new();
        let signature = match &self.private {
            PrivateKey::Es256(pair) => pair.sign(&random, message).map(|signature| signature.as_ref().to_vec()),
            PrivateKey::Rs256(pair) => {
                let mut signature = vec![0; pair.public_modulus_len()];
                pair.sign(&RSA_PKCS1_SHA256, &random, message, &mut signature).map(|()| signature)
            }
            PrivateKey::EdDsa(pair) => pair.try_sign(message).map(|signature| signature.as_ref().to_vec()),
        };
        signature.map_err(|_| CryptographyFailed)
    }
}

impl fmt::Debug for SigningKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SigningKey")
            .field("kid", &self.kid)
            .field("alg", &self.algorithm().as_str())
            .finish_non_exhaustive()
    }
}
