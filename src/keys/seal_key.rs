//! Seals the content of a mail or a simple message before it reaches the database, and opens it for the send. docs/mail.md has the format.

use std::fmt;
use std::path::Path;

use aws_lc_rs::hkdf::Prk;

use super::link_key::{LinkKey, LinkKeyError, LinkKeyProblem, expand};
use super::sealing;
use super::signing::CryptographyFailed;
use crate::keys::hex;

const VERSION: u8 = 1;
const ID_BYTES: usize = 8;
const OF_KEY: &[u8] = b"postrider mail key";
const OF_SIMPLE_KEY: &[u8] = b"postrider simple message key";
const OF_ID: &[u8] = b"postrider mail key id";

/// An AES-256-GCM key that the host and the senders share, and that the database never sees. `Debug` shows its id.
#[derive(Clone)]
pub struct SealKey {
    id: [u8; ID_BYTES],
    key: Prk,
}

/// The reason why a sealed message stays closed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Unopened {
    /// None of the keys has this id.
    MissingKey(String),
    /// A newer release may know its format.
    OtherVersion,
    /// The message, its sender or its recipients are not those that were sealed.
    Broken,
}

impl SealKey {
    /// Derives the key from a secret.
    ///
    /// # Errors
    /// The cryptography library failed.
    pub fn new(secret: &LinkKey) -> Result<Self, CryptographyFailed> {
        let key = secret.extract();
        // A shorter output of HKDF is the start of a longer one.
        let id = *expand(&key, &[OF_ID]).first_chunk().ok_or(CryptographyFailed)?;
        Ok(Self { id, key })
    }

    /// Derives the key from the secret in a file, such as `postrider keys generate-secret` writes. Blocks while it reads.
    ///
    /// # Errors
    /// Those of [`LinkKey::from_file`].
    pub fn from_file(path: &Path) -> Result<Self, LinkKeyError> {
        let unusable = |_| LinkKeyError { path: path.to_owned(), problem: LinkKeyProblem::Length };
        Self::new(&LinkKey::from_file(path)?).map_err(unusable)
    }

    /// The key's id in sealed messages and in the log, in hex digits. The id is no secret.
    pub fn id(&self) -> String {
        hex(&self.id)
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
        self.seal_as(OF_KEY, &addresses(sender, recipients), plaintext)
    }

    /// Seals a simple message, which then opens in no other channel, and not as a mail.
    pub(crate) fn seal_for_channel(&self, channel: &str, plaintext: &[u8]) -> Result<Vec<u8>, CryptographyFailed> {
        self.seal_as(OF_SIMPLE_KEY, channel.as_bytes(), plaintext)
    }

    fn seal_as(&self, purpose: &[u8], binding: &[u8], plaintext: &[u8]) -> Result<Vec<u8>, CryptographyFailed> {
        let body = sealing::seal(&self.key, purpose, &self.bound(binding), plaintext.to_vec());
        Ok([&[VERSION][..], &self.id, &body.ok_or(CryptographyFailed)?].concat())
    }

    /// Opens `sealed` with the one of `keys` that it names.
    pub(crate) fn open(
        keys: &[Self],
        sender: Option<&str>,
        recipients: &[String],
        sealed: Vec<u8>,
    ) -> Result<Vec<u8>, Unopened> {
        Self::open_as(keys, OF_KEY, &addresses(sender, recipients), sealed)
    }

    pub(crate) fn open_for_channel(keys: &[Self], channel: &str, sealed: Vec<u8>) -> Result<Vec<u8>, Unopened> {
        Self::open_as(keys, OF_SIMPLE_KEY, channel.as_bytes(), sealed)
    }

    fn open_as(keys: &[Self], purpose: &[u8], binding: &[u8], mut sealed: Vec<u8>) -> Result<Vec<u8>, Unopened> {
        let Some((&VERSION, rest)) = sealed.split_first() else { return Err(Unopened::OtherVersion) };
        let (id, _) = rest.split_first_chunk::<ID_BYTES>().ok_or(Unopened::Broken)?;
        let key = keys.iter().find(|key| key.id == *id).ok_or_else(|| Unopened::MissingKey(hex(id)))?;
        sealed.drain(..=ID_BYTES);
        sealing::open(&key.key, purpose, &key.bound(binding), sealed).ok_or(Unopened::Broken)
    }

    /// The associated data. With it, someone who can write to the database cannot have a secret sent to themselves.
    fn bound(&self, binding: &[u8]) -> Vec<u8> {
        [&[VERSION][..], &self.id, binding].concat()
    }
}

fn addresses(sender: Option<&str>, recipients: &[String]) -> Vec<u8> {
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
