//! Finds the charset of an attached text.

use base64::engine::{GeneralPurpose, GeneralPurposeConfig};
use base64::{Engine, alphabet};

const BASE64: GeneralPurpose =
    GeneralPurpose::new(&alphabet::STANDARD, GeneralPurposeConfig::new().with_decode_allow_trailing_bits(true));

/// `None` unless the bytes tell it. Code pages such as Windows-1252 cannot be told from each other, and a reader that
/// gets no charset makes a better guess, from its user's language.
///
/// It decodes one line at a time, so that a large file is not copied.
pub(super) fn detect_in_base64(lines: &str) -> Option<&'static str> {
    let mut unread = Vec::new();
    for (index, line) in lines.lines().enumerate() {
        BASE64.decode_vec(line, &mut unread).ok()?;
        let has_mark = index == 0 && matches!(unread[..], [0xff, 0xfe, ..] | [0xfe, 0xff, ..]);
        // The byte order mark of UTF-32 begins in the same way.
        if has_mark && !unread[2..].starts_with(&[0, 0]) {
            return Some("utf-16");
        }
        let valid = match std::str::from_utf8(&unread) {
            // Without its mark, UTF-16 can pass for UTF-8.
            Ok(text) if !text.contains('\0') => text.len(),
            // The next line has the rest of the character.
            Err(error) if error.error_len().is_none() => error.valid_up_to(),
            _ => return None,
        };
        unread.drain(..valid);
    }
    unread.is_empty().then_some("utf-8")
}
