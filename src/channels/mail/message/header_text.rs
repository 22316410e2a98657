//! Encodes human-readable text in a header: a subject or a name.
//!
//! Plain ASCII stays as it is; everything else becomes encoded words (RFC 2047). Lines are folded only before white
//! space (RFC 5322 2.2.3), so the text always reads back as it was given.

use encodify::Fold;
use encodify::rfc2047::{B, Q_PHRASE, Q_TEXT, WordEncoder};

use super::ComposeError;
use crate::identity::email_address::is_control_or_line_break;

/// The longest line after folding (RFC 5322 2.1.1; RFC 2047 2 for lines with encoded words).
const MAX_LINE_WIDTH: usize = 76;
/// The longest word that is left unencoded, so that every line can be folded.
const MAX_PLAIN_WORD_BYTES: usize = 60;
const LINE_FOLD: &str = "\r\n ";

/// The value of a `Subject`.
pub(super) fn encode_unstructured(text: &str, name: &str) -> Result<String, ComposeError> {
    check_header_text(text)?;
    let mut column = value_start_column(name);
    if can_fold_unencoded(text) { Ok(fold(text, column)) } else { Ok(encode_words(text, Q_TEXT, &mut column)) }
}

/// A mailbox. The name is a quoted string or encoded words, never both (RFC 2047 5).
pub(super) fn encode_mailbox(display_name: Option<&str>, address: &str, name: &str) -> Result<String, ComposeError> {
    let Some(text) = display_name.filter(|text| !text.is_empty()) else { return Ok(format!("<{address}>")) };
    check_header_text(text)?;
    let mut column = value_start_column(name);
    let quoted = format!("\"{}\"", escape_quoted(text));
    let phrase = if is_literal_ascii(text) && quoted.len() <= MAX_PLAIN_WORD_BYTES {
        column += quoted.len();
        quoted
    } else {
        encode_words(text, Q_PHRASE, &mut column)
    };
    let separator = if column + " <>".len() + address.len() > MAX_LINE_WIDTH { LINE_FOLD } else { " " };
    Ok(format!("{phrase}{separator}<{address}>"))
}

/// The text between the quotes of a parameter, not yet folded. RFC 2047 5 forbids encoded words there, but readers
/// that lack RFC 2231 understand nothing else.
pub(super) fn encode_parameter(text: &str) -> String {
    if is_literal_ascii(text) {
        return escape_quoted(text);
    }
    encode_words(text, Q_PHRASE, &mut " name=\"\"".len()).split_whitespace().collect::<Vec<_>>().join(" ")
}

pub(super) fn escape_quoted(text: &str) -> String {
    text.replace('\\', "\\\\").replace('"', "\\\"")
}

/// The column at which a header's value starts.
fn value_start_column(name: &str) -> usize {
    name.len() + ": ".len()
}

/// Checks the text of a subject or a name before you store it. [`compose`](super::compose) checks it again.
///
/// # Errors
/// [`ComposeError::HeaderText`] if it holds a control character or a line break of any script.
pub fn check_header_text(text: &str) -> Result<(), ComposeError> {
    if text.chars().any(is_control_or_line_break) { Err(ComposeError::HeaderText) } else { Ok(()) }
}

/// ASCII that no reader takes for an encoded word (RFC 2047 6.2).
pub(super) fn is_literal_ascii(text: &str) -> bool {
    text.is_ascii() && !text.contains("=?")
}

/// Whether the text can be folded at its spaces and read back unchanged: single spaces, and no word that is too long.
fn can_fold_unencoded(text: &str) -> bool {
    is_literal_ascii(text) && text.split(' ').all(|word| !word.is_empty() && word.len() <= MAX_PLAIN_WORD_BYTES)
}

/// Folds text at the single spaces between its words.
pub(in crate::channels::mail) fn fold(text: &str, mut column: usize) -> String {
    let mut value = String::with_capacity(text.len() + text.len() / 20);
    for (index, word) in text.split(' ').enumerate() {
        if index > 0 {
            let fits = column + " ".len() + word.len() <= MAX_LINE_WIDTH;
            value.push_str(if fits { " " } else { LINE_FOLD });
            column = if fits { column + " ".len() } else { " ".len() };
        }
        value.push_str(word);
        column += word.len();
    }
    value
}

/// Writes text as encoded words of at most 75 characters, in the shorter of the two encodings. No word splits a
/// character (RFC 2047 2 and 5).
fn encode_words(text: &str, q: WordEncoder, column: &mut usize) -> String {
    let encoder = if q.payload_len(text) <= B.payload_len(text) { q } else { B };
    let mut value = String::new();
    encoder.encode_words("utf-8", text, column, Fold::HEADER, &mut value);
    value
}
