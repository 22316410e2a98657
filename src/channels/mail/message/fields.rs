//! Splits a message, or a part of one, into its header fields and its body. Nothing is copied.

use mail_parser::{HeaderForm, ParsedValue};

use super::Mailbox;
use crate::identity::email_address::EmailAddress;

/// One header field as it stands in the message, with its line ends.
pub(in crate::channels::mail) struct HeaderField<'a> {
    /// The bytes before the first colon, or all of them if there is none.
    pub(in crate::channels::mail) name: &'a [u8],
    pub(in crate::channels::mail) value: &'a [u8],
    pub(in crate::channels::mail) raw: &'a [u8],
}

impl<'a> HeaderField<'a> {
    pub(in crate::channels::mail) fn has_name(&self, name: &str) -> bool {
        self.name.trim_ascii_end().eq_ignore_ascii_case(name.as_bytes())
    }

    /// The value in one line (RFC 5322 2.2.3).
    pub(in crate::channels::mail) fn unfolded_value(&self) -> Vec<u8> {
        self.value.iter().copied().filter(|byte| !b"\r\n".contains(byte)).collect()
    }

    /// The type, or the disposition, with its parameters.
    pub(super) fn content_type(&self) -> ParsedValue<'a> {
        HeaderForm::ContentType.parse(self.value)
    }

    /// The first word of the value.
    pub(super) fn first_token(&self) -> String {
        let start = self.value.trim_ascii_start().iter();
        start.take_while(|byte| byte.is_ascii_alphanumeric() || **byte == b'-').map(|byte| char::from(*byte)).collect()
    }

    /// The one mailbox of a `From` or a `Sender`, read as it was when its domain was checked. The name is not decoded.
    pub(super) fn mailbox(&self) -> Option<Mailbox> {
        let line = String::from_utf8(self.unfolded_value()).ok()?.replace('\t', " ");
        EmailAddress::parse_with_name(&line).ok().map(|(name, address)| Mailbox { name, address })
    }
}

/// Splits at the first empty line. Lines must end in CRLF.
pub(in crate::channels::mail) fn split_message(bytes: &[u8]) -> (Vec<HeaderField<'_>>, &[u8]) {
    let mut fields = Vec::new();
    let mut rest = bytes;
    while !rest.is_empty() && !rest.starts_with(b"\r\n") {
        let (raw, after) = rest.split_at(end_of_field(rest));
        let colon = raw.iter().position(|byte| *byte == b':').unwrap_or(raw.len());
        fields.push(HeaderField { name: &raw[..colon], value: raw.get(colon + 1..).unwrap_or_default(), raw });
        rest = after;
    }
    (fields, rest.get(2..).unwrap_or_default())
}

/// The end of the first field: after the first line end that no white space follows.
fn end_of_field(header: &[u8]) -> usize {
    let mut ends = header.windows(2).enumerate().filter(|(_, pair)| pair == b"\r\n").map(|(at, _)| at + 2);
    ends.find(|end| !matches!(header.get(*end), Some(b' ' | b'\t'))).unwrap_or(header.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn malformed_input_is_split_without_a_panic() {
        for given in [&b""[..], b"\r\n", b":", b"a", b"a\r\n", b" a: b\r\n", b"a: b\r\n\r\n"] {
            let (fields, rest) = split_message(given);
            assert!(fields.len() <= 1 && rest.is_empty(), "{given:?}");
        }
    }
}
