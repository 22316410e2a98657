//! Python's `email` writes a link or a message id as encoded words if it does not fit in a line of 78 characters. RFC
//! 2047 5 forbids that, and mail clients then find no unsubscribe link or thread. So such a header is decoded again.

use mail_parser::HeaderForm;

use super::MAX_LINE_BYTES;

/// The headers that hold links or ids.
#[rustfmt::skip]
const LITERAL_HEADERS: &[&str] = &[
    "archived-at", "feedback-id", "in-reply-to", "references",
    "list-archive", "list-help", "list-owner", "list-post", "list-subscribe", "list-unsubscribe",
];

/// Takes the lines of one header field. Returns the decoded field, or `None` if the field must stay as it is.
pub(super) fn decode_field(name: &[u8], lines: &[&[u8]]) -> Option<String> {
    if !LITERAL_HEADERS.iter().any(|known| known.as_bytes().eq_ignore_ascii_case(name)) {
        return None;
    }
    let unfolded = String::from_utf8(lines.concat()).ok()?;
    let (name, value) = unfolded.split_once(':')?;
    // Inside a link or a comment, these characters are meant as they stand.
    let mut encoded_words = value.split_ascii_whitespace().filter(|word| word.contains("=?")).peekable();
    if encoded_words.peek().is_none() || !encoded_words.all(|word| word.starts_with("=?")) {
        return None;
    }
    let decoded = HeaderForm::Text.parse(value.as_bytes());
    // A decoded line break would start another header.
    let text = decoded.value().as_text().filter(|text| text.bytes().all(|byte| matches!(byte, b' '..=b'~')))?;
    let field = format!("{name}: {}", text.split_ascii_whitespace().collect::<Vec<_>>().join("\r\n "));
    field.lines().all(|line| line.len() <= MAX_LINE_BYTES).then_some(field)
}
