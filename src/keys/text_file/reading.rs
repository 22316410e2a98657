//! Reads text files as people save them. A byte-order mark is removed, UTF-16 is converted, and each line ends with
//! `\n`, whatever the file had.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use encoding_rs::UTF_8;

use super::{TextFileError, TextProblem, shown};
use crate::model::quotes::trim_whitespace_and_bom;

/// The usual limit for [`read`]: 64 KiB.
pub const SMALL: u64 = 64 * 1024;

/// Reads a file of at most `most` bytes. Blocks while it reads.
///
/// # Errors
/// The file cannot be read, is too large, or is not text.
pub fn read(path: &Path, most: u64) -> Result<String, TextFileError> {
    read_bytes(path, most).and_then(decode).map_err(|problem| TextFileError { path: shown(path), problem })
}

/// Reads the only line of a file, without white space around it.
///
/// # Errors
/// As [`read`], and if the file is empty, has several lines or a control character.
pub fn read_line(path: &Path, most: u64) -> Result<String, TextFileError> {
    let text = read(path, most)?;
    only_line(&text).map(str::to_owned).map_err(|problem| TextFileError { path: shown(path), problem })
}

/// Reads the bytes of a file, which may be binary.
pub(crate) fn read_bytes(path: &Path, max_bytes: u64) -> Result<Vec<u8>, TextProblem> {
    let file = File::open(path).map_err(|error| TextProblem::Unreadable(error.kind()))?;
    read_from(file, max_bytes)
}

/// Reads all bytes of a stream such as standard input.
///
/// # Errors
/// The stream cannot be read or has more than `most` bytes.
pub fn read_from(stream: impl Read, most: u64) -> Result<Vec<u8>, TextProblem> {
    let mut bytes = Vec::new();
    let reading = stream.take(most.saturating_add(1)).read_to_end(&mut bytes);
    reading.map_err(|error| TextProblem::Unreadable(error.kind()))?;
    if bytes.len() as u64 > most { Err(TextProblem::TooLarge(most)) } else { Ok(bytes) }
}

/// Converts bytes to text: UTF-8, or UTF-16 with a byte-order mark.
///
/// # Errors
/// The bytes are in another encoding, or mix the two.
pub fn decode(bytes: Vec<u8>) -> Result<String, TextProblem> {
    let (text, encoding, is_malformed) = UTF_8.decode(&bytes);
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    let line_with = |character| text.lines().position(|line| line.contains(character)).map(|index| index + 1);

    // A shell appends UTF-8 to any file. That often decodes as UTF-16, and the setting would vanish in a comment.
    let has_in_utf8 = |name: &str| bytes.windows(name.len()).any(|run| run == name.as_bytes());
    let is_mixed = encoding != UTF_8 && ["POSTRIDER_", "DATABASE_URL"].into_iter().any(has_in_utf8);
    if is_malformed || is_mixed {
        let line = line_with(char::REPLACEMENT_CHARACTER).unwrap_or(1);
        return Err(if encoding == UTF_8 { TextProblem::NotUtf8(line) } else { TextProblem::DamagedUtf16 });
    }
    // UTF-16 without a mark passes for UTF-8 with zeros, and would hide the name of a setting.
    if let Some(line) = line_with('\0') {
        return Err(TextProblem::Control { line, character: '\0' });
    }
    Ok(text)
}

/// The only line of a text, without white space around it. Empty lines do not count.
///
/// # Errors
/// The text is empty, has several lines or a control character.
pub fn only_line(text: &str) -> Result<&str, TextProblem> {
    let mut lines = lines(text);
    let (number, line) = lines.next().ok_or(TextProblem::Empty)?;
    if let Some((number, _)) = lines.next() {
        return Err(TextProblem::AnotherLine(number));
    }
    match line.chars().find(|character| character.is_control()) {
        Some(character) => Err(TextProblem::Control { line: number, character }),
        None => Ok(line),
    }
}

/// The lines that are not empty, without white space around them, each with its number from 1. Files that
/// `cat` has joined keep their byte-order marks, so those count as white space.
pub fn lines(text: &str) -> impl Iterator<Item = (usize, &str)> {
    (1..).zip(text.lines().map(trim_whitespace_and_bom)).filter(|(_, line)| !line.is_empty())
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn encode_utf16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(unit).collect()
    }

    #[test]
    fn a_text_is_the_same_however_it_was_saved() {
        const TEXT: &str = "Grüße\n\nno end";
        let marked = format!("\u{feff}{TEXT}");
        for saved in [
            TEXT.as_bytes().to_vec(),
            marked.clone().into_bytes(),
            TEXT.replace('\n', "\r\n").into_bytes(),
            TEXT.replace('\n', "\r").into_bytes(),
            encode_utf16(&marked, u16::to_le_bytes),
            encode_utf16(&marked, u16::to_be_bytes),
        ] {
            assert_eq!(decode(saved.clone()).as_deref(), Ok(TEXT), "{saved:?}");
        }
    }

    #[test]
    fn what_is_no_text_is_an_error_that_names_the_line() {
        assert_eq!(decode(b"a\nb\nGr\xfc\xdfe".to_vec()), Err(TextProblem::NotUtf8(3)));
        assert_eq!(decode(vec![0xff, 0xfe, b'a', 0, b'b']), Err(TextProblem::DamagedUtf16));
        let appended_without_mark = [b"a\n".to_vec(), encode_utf16("b", u16::to_le_bytes)].concat();
        assert_eq!(decode(appended_without_mark), Err(TextProblem::Control { line: 2, character: '\0' }));
    }

    #[test]
    fn utf16_with_a_setting_that_a_shell_has_appended_is_refused() {
        for appended in ["\nPOSTRIDER_SEND=off\n", "\nDATABASE_URL=postgres:///ab\n "] {
            let mixed = [encode_utf16("\u{feff}# staging", u16::to_le_bytes), appended.into()].concat();
            assert_eq!(mixed.len() % 2, 0, "an odd length is malformed anyway");
            assert_eq!(decode(mixed), Err(TextProblem::DamagedUtf16));
        }
    }

    #[test]
    fn joined_files_lose_each_byte_order_mark() {
        let text = decode("\u{feff}\u{feff}ann\n\u{feff}\n\u{feff}bob\n".into()).unwrap();
        assert_eq!(Vec::from_iter(lines(&text)), [(1, "ann"), (3, "bob")]);
    }

    #[test]
    fn the_only_line_is_found_between_empty_ones() {
        assert_eq!(only_line("\n a  b \n\n"), Ok("a  b"));
        assert_eq!(only_line(" \n\t\n"), Err(TextProblem::Empty));
        assert_eq!(only_line("a\n\nb"), Err(TextProblem::AnotherLine(3)));
        assert_eq!(only_line("\na\0"), Err(TextProblem::Control { line: 2, character: '\0' }));
    }

    #[test]
    fn a_file_that_cannot_be_used_is_named_with_the_cause() {
        let folder = std::env::temp_dir();
        let missing = folder.join("postrider-no-such-file");
        let expected = format!("cannot use {}: the file does not exist", missing.display());
        assert_eq!(read(&missing, SMALL).unwrap_err().to_string(), expected);
        assert!(read(&folder, SMALL).unwrap_err().to_string().ends_with(": it is a folder, not a file"));
        assert_eq!(read_from(&b"12345"[..], 4), Err(TextProblem::TooLarge(4)));
        assert_eq!(read_from(&b"1234"[..], 4), Ok(b"1234".to_vec()));
    }
}
