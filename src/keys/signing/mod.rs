//! Signs tokens: the private keys and the published key set.
//!
//! A host needs this module to generate a key, to choose a client's [`SigningAlgorithm`], or to build a channel by
//! hand. Otherwise [`Settings::signing_keys`] is enough.
//!
//! Tokens are JSON Web Signatures in compact form (RFC 7515 7.1). Postrider signs them with aws-lc-rs directly, so they
//! do not depend on a cryptography provider that the host installs for its whole process. A key is parsed and checked
//! once, when it is loaded, because the check of an RSA key takes as long as several signatures.
//!
//! The module reads and writes key files, does no other I/O and never reads a clock.
//!
#![doc = embed_link!("Settings::signing_keys")]

mod algorithm;
mod jwk;
mod jws;
mod key_file;
mod key_set;
mod keys;
mod named_file;
mod private_jwk;

pub use algorithm::{SigningAlgorithm, UnknownAlgorithm};
pub(crate) use key_file::write_private_file;
pub use key_file::{KeyProblem, SigningKeyError};
pub use key_set::{SigningKeys, SigningKeysError};
pub use keys::{CryptographyFailed, InvalidKeyId, SigningKey};
pub use named_file::KeyFile;

/// How much earlier than the truth a token says that it was issued. Some receivers refuse a time in their future,
/// without any leeway.
pub(crate) const ISSUED_AT_BACKDATE: chrono::TimeDelta = chrono::TimeDelta::seconds(5);
