//! Seals the content of a mail or a simple message before it reaches the database, and opens it for the send.
//! docs/mail.md has the format.

use std::fmt;
use std::path::Path;

use aws_lc_rs::hkdf::Prk;

use super::link_key::{LinkKey, LinkKeyError, LinkKeyProblem, hkdf_expand};
use super::sealing;
use super::signing::CryptographyFailed;

const FORMAT_VERSION: u8 = 1;
const KEY_ID_BYTES: usize = 8;
const MAIL_KEY_HKDF_INFO: &[u8] = b"postrider mail key";
const SIMPLE_MESSAGE_KEY_HKDF_INFO: &[u8] = b"postrider simple message key";
const KEY_ID_HKDF_INFO: &[u8] = b"postrider mail key id";

/// An AES-256-GCM key that the host and the senders share, and that the database never sees. `Debug` shows its id.
#[derive(Clone)]
pub struct SealKey {
    id: [u8; KEY_ID_BYTES],
    key: Prk,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum DecryptError {
    /// None of the keys has this id.
    MissingKey(String),
    /// A newer release may know its format.
    UnknownVersion,
    /// The message, its sender or its recipients are not those that were sealed.
    AuthenticationFailed,
}

impl SealKey {
    /// Derives the key from a secret.
    ///
    /// # Errors
    /// The cryptography library failed.
    pub fn new(secret: &LinkKey) -> Result<Self, CryptographyFailed> {
        let key = secret.hkdf_extract();
        // A shorter output of HKDF is the start of a longer one.
        let id = *hkdf_expand(&key, &[KEY_ID_HKDF_INFO]).first_chunk().ok_or(CryptographyFailed)?;
        Ok(Self { id, key })
    }

    /// Derives the key from the secret in a file, such as `postrider keys generate-secret` writes. Blocks while it
    /// reads.
    ///
    /// # Errors
    /// Those of [`LinkKey::from_file`].
    pub fn from_file(path: &Path) -> Result<Self, LinkKeyError> {
        let unusable = |_| LinkKeyError { path: path.to_owned(), problem: LinkKeyProblem::Length };
        Self::new(&LinkKey::from_file(path)?).map_err(unusable)
    }

    /// The key's id in sealed messages and in the log, in hex digits. The id is no secret.
    pub fn id(&self) -> String {
        hex::encode(self.id)
    }

    /// Seals `plaintext` for the arguments `sender` and `recipients` of `postrider.send_mail`.
    /// [`Mail::sealed`](crate::channels::mail::Mail::sealed) does this for you.
    ///
    /// # Errors
    /// The operating system provides no randomness.
    pub fn seal(
        &self,
        sender: Option<&str>,
        recipients: &[String],
        plaintext: &[u8],
    ) -> Result<Vec<u8>, CryptographyFailed> {
        self.seal_for_purpose(MAIL_KEY_HKDF_INFO, &encode_addresses(sender, recipients), plaintext)
    }

    /// Seals a simple message, which then opens in no other channel, and not as a mail.
    pub(crate) fn seal_for_channel(&self, channel: &str, plaintext: &[u8]) -> Result<Vec<u8>, CryptographyFailed> {
        self.seal_for_purpose(SIMPLE_MESSAGE_KEY_HKDF_INFO, channel.as_bytes(), plaintext)
    }

    fn seal_for_purpose(
        &self,
        purpose: &[u8],
        binding: &[u8],
        plaintext: &[u8],
    ) -> Result<Vec<u8>, CryptographyFailed> {
        let body = sealing::seal(&self.key, purpose, &self.associated_data(binding), plaintext.to_vec());
        Ok([&[FORMAT_VERSION][..], &self.id, &body.ok_or(CryptographyFailed)?].concat())
    }

    /// Opens `sealed` with the one of `keys` that it names.
    pub(crate) fn open_mail(
        keys: &[Self],
        sender: Option<&str>,
        recipients: &[String],
        sealed: Vec<u8>,
    ) -> Result<Vec<u8>, DecryptError> {
        Self::open_for_purpose(keys, MAIL_KEY_HKDF_INFO, &encode_addresses(sender, recipients), sealed)
    }

    pub(crate) fn open_for_channel(keys: &[Self], channel: &str, sealed: Vec<u8>) -> Result<Vec<u8>, DecryptError> {
        Self::open_for_purpose(keys, SIMPLE_MESSAGE_KEY_HKDF_INFO, channel.as_bytes(), sealed)
    }

    fn open_for_purpose(
        keys: &[Self],
        purpose: &[u8],
        binding: &[u8],
        mut sealed: Vec<u8>,
    ) -> Result<Vec<u8>, DecryptError> {
        let Some((&FORMAT_VERSION, rest)) = sealed.split_first() else { return Err(DecryptError::UnknownVersion) };
        let (id, _) = rest.split_first_chunk::<KEY_ID_BYTES>().ok_or(DecryptError::AuthenticationFailed)?;
        let key = keys.iter().find(|key| key.id == *id).ok_or_else(|| DecryptError::MissingKey(hex::encode(id)))?;
        sealed.drain(..=KEY_ID_BYTES);
        sealing::open(&key.key, purpose, &key.associated_data(binding), sealed)
            .ok_or(DecryptError::AuthenticationFailed)
    }

    /// With this data, someone who can write to the database cannot have a secret sent to themselves.
    fn associated_data(&self, binding: &[u8]) -> Vec<u8> {
        [&[FORMAT_VERSION][..], &self.id, binding].concat()
    }
}

fn encode_addresses(sender: Option<&str>, recipients: &[String]) -> Vec<u8> {
    let mut data = Vec::new();
    for address in [sender.unwrap_or_default()].into_iter().chain(recipients.iter().map(String::as_str)) {
        data.extend_from_slice(address.as_bytes());
        data.push(b'\n');
    }
    data
}

impl fmt::Debug for SealKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SealKey({})", self.id())
    }
}
