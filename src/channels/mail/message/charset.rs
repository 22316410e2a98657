//! Finds the charset of an attached text.

use base64::engine::{GeneralPurpose, GeneralPurposeConfig};
use base64::{Engine, alphabet};
use encoding_rs::{Encoding, UTF_8};

const BASE64: GeneralPurpose =
    GeneralPurpose::new(&alphabet::STANDARD, GeneralPurposeConfig::new().with_decode_allow_trailing_bits(true));

/// `None` unless the bytes tell it. Code pages such as Windows-1252 cannot be told from each other, and a reader that
/// gets no charset makes a better guess, from its user's language.
pub(super) fn detect_in_base64(lines: &str) -> Option<&'static str> {
    let mut bytes = Vec::new();
    for line in lines.lines() {
        BASE64.decode_vec(line, &mut bytes).ok()?;
    }

    match Encoding::for_bom(&bytes) {
        Some((encoding, _)) if encoding != UTF_8 => Some("utf-16"),
        _ => str::from_utf8(&bytes).is_ok().then_some("utf-8"),
    }
}
