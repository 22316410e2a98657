//! Reads signing keys from files, in PEM or as a JWK, and writes them as PEM.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use aws_lc_rs::error::KeyRejected;
use aws_lc_rs::signature::{
    ECDSA_P256_SHA256_FIXED_SIGNING, ECDSA_P256K1_SHA256_FIXED_SIGNING, ECDSA_P384_SHA384_FIXED_SIGNING,
    ECDSA_P521_SHA512_FIXED_SIGNING, EcdsaKeyPair, EcdsaSigningAlgorithm, Ed25519KeyPair, RsaKeyPair,
};
use pem::Pem;

use super::SigningKey;
use super::keys::PrivateKey;
use crate::keys::text_file::pem::parse_sections;
use crate::keys::text_file::reading::read_bytes;
use crate::keys::text_file::{TextProblem, describe_io_error, shown, warn_if_others_can_read};

/// The longest key file, in bytes. An RSA key of 8192 bits takes 6.4 KB.
const MAX_FILE_BYTES: u64 = 64 * 1024;

/// A problem with a key. The list is closed, so no message can repeat a part of the key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum KeyProblem {
    /// The file could not be opened or read.
    #[error("cannot be read: {}", describe_io_error(*.0))]
    Unreadable(
        /// The operating system's kind of error.
        io::ErrorKind,
    ),
    /// The file could not be created or written. An existing file is never overwritten.
    #[error("cannot be written: {0}")]
    Unwritable(
        /// The operating system's kind of error.
        io::ErrorKind,
    ),
    /// The file is over 64 KiB.
    #[error("is larger than 64 KiB, so it is not a key")]
    TooLarge,
    /// The file has no PEM section and is no JSON object. It may be binary DER.
    #[error("is neither PEM nor a JWK: expected -----BEGIN PRIVATE KEY----- or a JSON object")]
    NotPem,
    /// The PEM section is cut off, is not base64 or does not contain a key. Or the JWK is malformed or lacks a member.
    #[error("is damaged: its PEM or JWK does not decode to a key")]
    Damaged,
    /// The file holds only the public half of a key.
    #[error("is a public key: expected the private key")]
    PublicKey,
    /// The file holds a certificate.
    #[error("is a certificate: expected the private key")]
    Certificate,
    /// The key is encrypted with a pass phrase (PKCS#8 or the older OpenSSL form).
    #[error("is encrypted: decrypt it first, for example with `openssl pkey`")]
    Encrypted,
    /// The PEM section is of another kind, such as an OpenSSH key.
    #[error("is another kind of PEM: expected PRIVATE KEY (PKCS#8), EC PRIVATE KEY or RSA PRIVATE KEY")]
    OtherSection,
    /// The file holds several keys, or a key with its certificate.
    #[error("contains several keys or certificates: expected one private key and nothing else")]
    SeveralKeys,
    /// The key is on an elliptic curve that none of the algorithms uses.
    #[error("uses the curve {0}: expected P-256 or Ed25519")]
    OtherCurve(
        /// The curve's name.
        &'static str,
    ),
    /// The RSA key has under 2048 bits (RFC 7518 3.3).
    #[error("is an RSA key of less than 2048 bits, which is not secure")]
    RsaTooShort,
    /// The RSA key has over 8192 bits, which makes signing too slow.
    #[error("is an RSA key of more than 8192 bits, which is too slow")]
    RsaTooLong,
    /// The PEM section is well formed, but its key is inconsistent or of another kind: DSA, X25519, Ed448 or RSA-PSS.
    #[error("is not a valid P-256, RSA or Ed25519 private key")]
    Unsupported,
}

/// The error for a file that holds no usable signing key.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("signing key {} {problem}", path.display())]
pub struct SigningKeyError {
    /// The file, as [`shown`] returns it.
    pub path: PathBuf,
    /// The problem with the file.
    pub problem: KeyProblem,
}

impl SigningKey {
    /// Reads one unencrypted private key: PKCS#8 (RFC 5958), SEC 1 `EC PRIVATE KEY` (RFC 5915) or PKCS#1 `RSA PRIVATE
    /// KEY` (RFC 8017 A.1.2). The key determines the algorithm. Text around the PEM section is ignored.
    ///
    /// # Errors
    /// The text is not exactly one private key of P-256, RSA with 2048 to 8192 bits, or Ed25519.
    pub fn from_pem(pem: &str) -> Result<Self, KeyProblem> {
        let section = parse_single_section(pem)?;
        let private = match section.tag() {
            "PRIVATE KEY" => from_pkcs8(section.contents()),
            "EC PRIVATE KEY" => parse_p256(section.contents()).ok_or_else(|| classify_ec_rejection(section.contents())),
            "RSA PRIVATE KEY" => {
                RsaKeyPair::from_der(section.contents()).map(PrivateKey::Rs256).map_err(classify_rsa_rejection)
            }
            tag if tag.ends_with("PUBLIC KEY") => Err(KeyProblem::PublicKey),
            tag if tag.ends_with("CERTIFICATE") => Err(KeyProblem::Certificate),
            _ => Err(KeyProblem::OtherSection),
        };
        Self::from_private(private?).map_err(|_| KeyProblem::Unsupported)
    }

    /// Reads a file in PEM like [`SigningKey::from_pem`], or a JSON file like [`SigningKey::from_jwk`]. Blocks while it
    /// reads. Logs a warning if other users can read the file.
    ///
    /// # Errors
    /// The file cannot be read, is over 64 KiB or holds no usable key. The error names the path.
    pub fn from_pem_file(path: &Path) -> Result<Self, SigningKeyError> {
        let parse = |text: String| match text.trim_start().starts_with('{') {
            true => Self::from_jwk(&text),
            false => Self::from_pem(&text),
        };
        let key = read_key_text(path).and_then(parse).map_err(error_with_path(path))?;
        warn_if_others_can_read(path);
        Ok(key)
    }

    /// Writes the **private** key as PKCS#8 to a new file that only its owner can read and write (mode 0600). Blocks
    /// until the file is on disk.
    ///
    /// # Errors
    /// The file already exists (it is not changed) or cannot be written. The error names the path.
    pub fn write_pem_file(&self, path: &Path) -> Result<(), SigningKeyError> {
        let pem = self.to_pkcs8_pem().map_err(|_| KeyProblem::Unsupported).map_err(error_with_path(path))?;
        write_private_file(path, pem.as_bytes()).map_err(to_write_problem).map_err(error_with_path(path))
    }
}

fn error_with_path(path: &Path) -> impl Fn(KeyProblem) -> SigningKeyError {
    move |problem| SigningKeyError { path: shown(path), problem }
}

fn to_write_problem(error: io::Error) -> KeyProblem {
    KeyProblem::Unwritable(error.kind())
}

fn read_key_text(path: &Path) -> Result<String, KeyProblem> {
    let bytes = read_bytes(path, MAX_FILE_BYTES).map_err(|problem| match problem {
        TextProblem::Unreadable(kind) => KeyProblem::Unreadable(kind),
        _ => KeyProblem::TooLarge,
    })?;
    // Malformed characters are replaced, because a key may have a name in Latin-1 above it.
    Ok(encoding_rs::UTF_8.decode(&bytes).0.into_owned())
}

/// Writes a secret to a new file that only its owner can read and write, and waits until it is on disk. An existing
/// file is not changed.
pub(crate) fn write_private_file(path: &Path, secret: &[u8]) -> io::Result<()> {
    let mut options = OpenOptions::new();
    options.write(true).create_new(true);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    let mut file = options.open(path)?;
    file.write_all(secret).and_then(|()| file.sync_all()).inspect_err(|_| {
        // Half a key is useless. Ignore a second error, because the first one is reported.
        let _ = fs::remove_file(path);
    })
}

/// Returns the file's only section. An `EC PARAMETERS` section may precede it, because `openssl ecparam -genkey` writes
/// one.
fn parse_single_section(pem: &str) -> Result<Pem, KeyProblem> {
    let sections = parse_sections(pem).map_err(|_| KeyProblem::Damaged)?;
    if sections.is_empty() {
        return Err(KeyProblem::NotPem);
    }
    let mut keys = sections.into_iter().map(|(_, section)| section).filter(|section| section.tag() != "EC PARAMETERS");
    let section = keys.next().ok_or(KeyProblem::OtherSection)?;
    if keys.next().is_some() {
        return Err(KeyProblem::SeveralKeys);
    }
    let old_style = section.headers().get("Proc-Type").is_some_and(|value| value.contains("ENCRYPTED"));
    if old_style || section.tag() == "ENCRYPTED PRIVATE KEY" {
        return Err(KeyProblem::Encrypted);
    }
    Ok(section)
}

fn from_pkcs8(der: &[u8]) -> Result<PrivateKey, KeyProblem> {
    if let Some(private) = parse_p256(der) {
        return Ok(private);
    }
    if let Ok(pair) = Ed25519KeyPair::from_pkcs8(der) {
        return Ok(PrivateKey::EdDsa(pair));
    }
    RsaKeyPair::from_pkcs8(der).map(PrivateKey::Rs256).map_err(|error| match classify_rsa_rejection(error) {
        KeyProblem::Unsupported => classify_ec_rejection(der),
        problem => problem,
    })
}

/// Reads PKCS#8 and SEC 1, and checks that the public key belongs to the private one.
fn parse_p256(der: &[u8]) -> Option<PrivateKey> {
    EcdsaKeyPair::from_private_key_der(&ECDSA_P256_SHA256_FIXED_SIGNING, der).map(PrivateKey::Es256).ok()
}

/// Finds out whether a refused key is on another curve or is no elliptic-curve key.
fn classify_ec_rejection(der: &[u8]) -> KeyProblem {
    let others: [(&'static str, &'static EcdsaSigningAlgorithm); 3] = [
        ("P-384", &ECDSA_P384_SHA384_FIXED_SIGNING),
        ("P-521", &ECDSA_P521_SHA512_FIXED_SIGNING),
        ("secp256k1", &ECDSA_P256K1_SHA256_FIXED_SIGNING),
    ];
    let curve = others.into_iter().find(|(_, curve)| EcdsaKeyPair::from_private_key_der(curve, der).is_ok());
    curve.map_or(KeyProblem::Unsupported, |(name, _)| KeyProblem::OtherCurve(name))
}

/// Translates the library's error, which is one word from a fixed list.
pub(super) fn classify_rsa_rejection(error: KeyRejected) -> KeyProblem {
    match error.to_string().as_str() {
        "TooSmall" => KeyProblem::RsaTooShort,
        "TooLarge" => KeyProblem::RsaTooLong,
        _ => KeyProblem::Unsupported,
    }
}
