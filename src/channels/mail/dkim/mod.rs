//! Adds DKIM signatures (RFC 6376) to messages: by RSA, or by Ed25519 for receivers that support RFC 8463.

mod relaxed;

use aws_lc_rs::digest::{Context, SHA256, digest};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use super::message::header_text::fold;
use super::message::{Message, fields};
use crate::identity::email_address::normalize_host_name;
use crate::keys::signing::{CryptographyFailed, SigningAlgorithm, SigningKey};

/// The headers that a signature covers if a message has them: those that readers and mail clients rely on (RFC 6376
/// 5.4.1), and the two of a one-click unsubscribe link, as RFC 8058 4 demands. Names that begin with `X-` are
/// not among them, because relays take their orders from such headers and remove them.
const SIGNED_HEADERS: [&str; 33] = [
    "from",
    "sender",
    "reply-to",
    "to",
    "cc",
    "subject",
    "date",
    "message-id",
    "in-reply-to",
    "references",
    "resent-date",
    "resent-from",
    "resent-to",
    "resent-cc",
    "auto-submitted",
    "importance",
    "precedence",
    "feedback-id",
    "list-id",
    "list-help",
    "list-subscribe",
    "list-post",
    "list-owner",
    "list-archive",
    "list-unsubscribe",
    "list-unsubscribe-post",
    "mime-version",
    "content-type",
    "content-transfer-encoding",
    "content-disposition",
    "content-language",
    "content-description",
    "content-id",
];
/// The headers of [`SIGNED_HEADERS`] that some relays replace.
const RELAY_REPLACED_HEADERS: [&str; 3] = ["date", "message-id", "feedback-id"];
const SIGNATURE_HEADER: &str = "DKIM-Signature";

/// The problem of an Ed25519 key. Other signers add such a signature only beside one by RSA.
pub const ED25519_WARNING: &str =
    "Gmail and Outlook do not verify Ed25519, so to them mail with this DKIM key is unsigned";
/// The remedy for [`ED25519_WARNING`].
pub const ED25519_ADVICE: &str = "sign with an RSA key from `postrider keys generate --algorithm RS256 FILE`";

/// Signs messages for a domain.
///
/// Use it only if the relay does not sign: one signature by the domain of `From` is enough (RFC 7489 3.1). A message
/// gets the same signature in every attempt, so the signature carries no time.
///
/// Choose an RSA key, because Gmail and Outlook do not verify Ed25519.
///
/// ```
/// use postrider::channels::mail::DkimSigner;
/// use postrider::keys::signing::{SigningAlgorithm, SigningKey};
///
/// let key = SigningKey::generate(SigningAlgorithm::Rs256)?;
/// let signer = DkimSigner::new("example.com", "postrider2026", key)?;
/// assert_eq!(signer.record_name(), "postrider2026._domainkey.example.com");
/// assert!(signer.record()?.starts_with("v=DKIM1; k=rsa; p="));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
pub struct DkimSigner {
    domain: String,
    selector: String,
    key: SigningKey,
    leaves_out_replaced: bool,
}

/// A setting that no DKIM signature can be made with.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum DkimError {
    /// The domain is not a host name.
    #[error("the DKIM domain is not a host name")]
    Domain,
    /// The selector does not consist of labels like those of a host name (RFC 6376 3.1).
    #[error("the DKIM selector must have the form of a host name")]
    Selector,
    /// The key is neither RSA nor Ed25519 (RFC 6376 3.3, RFC 8463 3).
    #[error("the DKIM key must be RSA or Ed25519")]
    Algorithm,
}

impl DkimSigner {
    /// Signs for `domain` with `key`, whose public part is published in the DNS under `selector`.
    ///
    /// # Errors
    /// [`DkimError`] names the argument that cannot be used.
    pub fn new(domain: &str, selector: &str, key: SigningKey) -> Result<Self, DkimError> {
        if key.algorithm() == SigningAlgorithm::Es256 {
            return Err(DkimError::Algorithm);
        }
        let domain = normalize_host_name(domain).ok_or(DkimError::Domain)?;
        let selector = normalize_host_name(selector).ok_or(DkimError::Selector)?;
        Ok(Self { domain, selector, key, leaves_out_replaced: false })
    }

    /// Leaves `Date`, `Message-ID` and `Feedback-ID` out of the signature, for relays that replace them, such as Amazon
    /// SES. A signature that covers them would no longer fit.
    pub fn without_date_and_message_id(self) -> Self {
        Self { leaves_out_replaced: true, ..self }
    }

    /// The name of the TXT record that verifiers look up (RFC 6376 3.6.2.1).
    pub fn record_name(&self) -> String {
        format!("{}._domainkey.{}", self.selector, self.domain)
    }

    /// The content of that TXT record (RFC 6376 3.6.1, RFC 8463 4). Split one of over 255 octets into several strings.
    ///
    /// # Errors
    /// The cryptography library cannot encode the public key.
    pub fn record(&self) -> Result<String, CryptographyFailed> {
        Ok(format!("v=DKIM1; k={}; p={}", self.key_type(), STANDARD.encode(self.key.public_key_bytes()?)))
    }

    /// Adds a signature before the message's headers. The message is first encoded in 7 bits, because a server on the
    /// way might do that and so break the signature (RFC 6376 5.3).
    ///
    /// # Errors
    /// The cryptography library cannot sign.
    pub fn sign(&self, message: Message) -> Result<Message, CryptographyFailed> {
        let message = message.to_seven_bit().unwrap_or(message);
        let (fields, body) = fields::split_message(message.bytes());
        let mut body_hash = Context::new(&SHA256);
        relaxed::canonicalize_body(body, |line| body_hash.update(line));

        // If a finished message repeats a header, verifiers begin with the last one (RFC 6376 5.4.2).
        let signed_fields = SIGNED_HEADERS
            .iter()
            .filter(|name| !(self.leaves_out_replaced && RELAY_REPLACED_HEADERS.contains(name)))
            .flat_map(|name| fields.iter().rev().filter(|field| field.has_name(name)).map(|field| (*name, field)));
        // List `From` once more than the message has it, so that adding a second one breaks the signature (RFC 6376
        // 8.15).
        let mut signed_names = vec!["from"];
        let mut signing_input = Vec::new();
        for (name, field) in signed_fields {
            signed_names.push(name);
            signing_input.extend(relaxed::canonicalize_header(field));
        }

        // The value is already in canonical form: it has single spaces, and is folded only at them.
        let unsigned_value = format!(
            "v=1; a={}-sha256; c=relaxed/relaxed; d={}; s={}; h={}; bh={}; b=",
            self.key_type(),
            self.domain,
            self.selector,
            signed_names.join(": "),
            STANDARD.encode(body_hash.finish()),
        );

        signing_input.extend(format!("{}:{unsigned_value}", SIGNATURE_HEADER.to_ascii_lowercase()).into_bytes());
        let signature = STANDARD.encode(self.compute_signature(&signing_input)?);
        let value =
            fold(&format!("{unsigned_value}{}", split_for_folding(&signature)), SIGNATURE_HEADER.len() + ": ".len());
        Ok(message.with_first_header(SIGNATURE_HEADER, &value))
    }

    fn key_type(&self) -> &'static str {
        if self.key.algorithm() == SigningAlgorithm::Rs256 { "rsa" } else { "ed25519" }
    }

    /// Ed25519 signs the hash of the text, not the text itself (RFC 8463 3).
    fn compute_signature(&self, input: &[u8]) -> Result<Vec<u8>, CryptographyFailed> {
        match self.key.algorithm() {
            SigningAlgorithm::EdDsa => self.key.sign(digest(&SHA256, input).as_ref()),
            _ => self.key.sign(input),
        }
    }
}

/// Splits base64 into words that fit a line. Verifiers ignore the white space (RFC 6376 3.5).
fn split_for_folding(base64: &str) -> String {
    let words: Vec<_> = base64.as_bytes().chunks(64).map(String::from_utf8_lossy).collect();
    words.join(" ")
}
