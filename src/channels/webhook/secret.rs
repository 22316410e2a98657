//! The secret of an endpoint, and the signatures that it makes.

use std::fmt;
use std::str::FromStr;

use aws_lc_rs::constant_time::verify_slices_are_equal;
use aws_lc_rs::hmac;
use base64::Engine;
use base64::prelude::{BASE64_STANDARD, BASE64_STANDARD_NO_PAD};

use crate::receivers::ReceiverError;

const PREFIX: &str = "whsec_";
/// One signature, with its version and a space.
const SIGNATURE_BYTES: usize = 48;

/// The secret that an endpoint verifies messages with. `Debug` does not show it.
#[derive(Clone)]
pub struct EndpointSecret(pub(super) Vec<u8>);

impl EndpointSecret {
    /// The **secret** in the form that the libraries for Standard Webhooks take: `whsec_` and base64.
    pub fn to_text(&self) -> String {
        format!("{PREFIX}{}", BASE64_STANDARD.encode(&self.0))
    }

    pub(super) fn to_signer(&self) -> Signer {
        Signer(hmac::Key::new(hmac::HMAC_SHA256, &self.0))
    }
}

/// A secret that is ready to sign. Preparing it costs a third of a small message's signature.
#[derive(Debug, Clone)]
pub(super) struct Signer(hmac::Key);

/// The header with a message's signatures. Each is `v1,` and base64, and spaces separate them.
pub(super) fn signatures(signers: &[Signer], id: &str, timestamp: &str, body: &str) -> String {
    let mut header = String::with_capacity(SIGNATURE_BYTES * signers.len());
    for Signer(key) in signers {
        let mut signed = hmac::Context::with_key(key);
        for part in [id, ".", timestamp, ".", body] {
            signed.update(part.as_bytes());
        }
        header.push_str(if header.is_empty() { "v1," } else { " v1," });
        BASE64_STANDARD.encode_string(signed.sign(), &mut header);
    }
    header
}

/// Reads the secret of another sender, in the form of [`EndpointSecret::to_text`].
impl FromStr for EndpointSecret {
    type Err = ReceiverError;

    fn from_str(text: &str) -> Result<Self, ReceiverError> {
        let encoded = text.trim().strip_prefix(PREFIX).map(|encoded| encoded.trim_end_matches('='));
        let secret = encoded.and_then(|encoded| BASE64_STANDARD_NO_PAD.decode(encoded).ok());
        // Standard Webhooks ends at 64 bytes, but some senders accept longer secrets.
        secret.filter(|secret| (24..=128).contains(&secret.len())).map(Self).ok_or_else(|| {
            let why = "the secret is not whsec_ and 24 to 128 bytes in base64";
            ReceiverError::refused_with_hint(why, "copy all of it from the other sender")
        })
    }
}

impl PartialEq for EndpointSecret {
    fn eq(&self, other: &Self) -> bool {
        verify_slices_are_equal(&self.0, &other.0).is_ok()
    }
}

impl Eq for EndpointSecret {}

impl fmt::Debug for EndpointSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("EndpointSecret")
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    /// The example of the specification of Standard Webhooks.
    #[test]
    fn a_signature_is_that_of_the_specification() {
        let secret: EndpointSecret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw".parse().unwrap();
        let signature =
            signatures(&[secret.to_signer()], "msg_p5jXN8AQM9LWM0D4loKWxJek", "1614265330", r#"{"test": 2432232314}"#);
        assert_eq!(signature, "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=");
    }
}
