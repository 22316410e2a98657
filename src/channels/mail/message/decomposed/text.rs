//! Converts headers and texts to UTF-8, or refuses them.

use mail_parser::{Charset, HeaderForm};

use super::UnsupportedError;
use crate::channels::mail::message::fields::HeaderField;

/// The value of a header in one line, still encoded.
pub(super) fn header_value(field: &HeaderField<'_>) -> Result<String, UnsupportedError> {
    let value =
        String::from_utf8(field.unfolded_value()).map_err(|_| UnsupportedError("a header that is not UTF-8"))?;
    Ok(value.trim_ascii().to_owned())
}

/// Decodes the encoded words of a header (RFC 2047).
pub(super) fn decode_words(value: &str) -> Result<String, UnsupportedError> {
    check_charsets(value)?;
    let parsed = HeaderForm::Text.parse(value.as_bytes());
    require_single_line(parsed.value().as_text().unwrap_or_default()).map(str::to_owned)
}

/// mail-parser would read an encoded word in an unknown character set as UTF-8.
pub(super) fn check_charsets(value: &str) -> Result<(), UnsupportedError> {
    for word in value.split("=?").skip(1) {
        if let [charset, "B" | "b" | "Q" | "q", _] = word.splitn(3, '?').collect::<Vec<_>>()[..] {
            decode_text(b"text", charset)?;
        }
    }
    Ok(())
}

/// An encoded word can hide a line break, which might start another header in the provider's message.
pub(super) fn require_single_line(text: &str) -> Result<&str, UnsupportedError> {
    if text.contains(['\r', '\n', '\0']) { Err(UnsupportedError("a line break in a header")) } else { Ok(text) }
}

pub(super) fn decode_text(bytes: &[u8], charset: &str) -> Result<String, UnsupportedError> {
    let charset = charset.to_ascii_lowercase().replace('_', "-");
    if matches!(charset.as_str(), "utf-8" | "utf8" | "utf-8-sig" | "us-ascii" | "ascii") {
        return String::from_utf8(bytes.to_vec()).map_err(|_| UnsupportedError("a text that is not valid UTF-8"));
    }
    // A decoder replaces the bytes that it cannot read. For a few sets, such as ISO-2022-KR, those are all.
    let text = Charset::from_label(charset.as_bytes()).map(|known| known.decode(bytes).into_owned());
    // In a single-byte set, such a byte costs only its own character, which is no reason to lose the mail.
    let is_single_byte =
        ["iso-8859-", "windows-125", "cp125", "koi8-", "latin"].iter().any(|start| charset.starts_with(start));
    text.filter(|text| is_single_byte || !text.contains(char::REPLACEMENT_CHARACTER))
        .ok_or(UnsupportedError("a character set that cannot be converted to UTF-8"))
}
