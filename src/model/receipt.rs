//! The id under which a provider knows a mail that it has accepted.

use uuid::Uuid;

/// The length of a UUID with its hyphens.
const UUID_LENGTH: usize = 36;

/// A provider's id for a mail. It has a fixed form, because a peer's free text can quote an address or a secret.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ProviderMessageId(String);

impl ProviderMessageId {
    /// Accepts `([0-9a-f]{16}-)?UUID(-[0-9]{6})?`. Amazon SES adds the two optional parts.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let mut uuid = text;
        if let Some((prefix, rest)) = uuid.split_once('-')
            && prefix.len() == 16
            && prefix.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
        {
            uuid = rest;
        }
        if let Some((rest, suffix)) = uuid.rsplit_once('-')
            && suffix.len() == 6
            && suffix.bytes().all(|byte| byte.is_ascii_digit())
        {
            uuid = rest;
        }
        (uuid.len() == UUID_LENGTH && Uuid::try_parse(uuid).is_ok()).then(|| Self(text.to_owned()))
    }
}

impl From<ProviderMessageId> for String {
    fn from(ProviderMessageId(id): ProviderMessageId) -> Self {
        id
    }
}
