//! Cleans text that people wrote, before it is shown to others.
//!
//! Unicode's bidirectional controls can reverse the text around them. Names and device names may come from anyone, so
//! all such controls are removed from them. Other text keeps the controls that Arabic and Hebrew need beside names and
//! numbers: without them, the code `493 817` reads as `817 493`. No text keeps an override.

/// Cleans a name. Controls and line breaks become spaces, runs of white space become one space, and bidirectional
/// controls and invisible separators are removed. So a passkey's name can neither begin a header line (RFC 5322 2.2)
/// nor reverse the text beside it (Unicode TR36 2.5).
pub(super) fn clean_name(text: &str) -> String {
    collapse_whitespace(text.chars().filter(|c| !is_invisible(*c)))
}

/// Cleans a text of one line in the same way, but keeps its direction marks.
pub(super) fn clean_line(text: &str) -> String {
    collapse_whitespace(kept_chars(text).into_iter())
}

/// Cleans a link or a part of one. A mark of direction would change the address.
pub(super) fn without_invisible(text: &str) -> String {
    text.replace(is_invisible, "")
}

/// Like [`clean_text`], for a template's field, which may be a link.
pub(super) fn clean_field(text: &str) -> String {
    let visible = without_invisible(text);
    let is_link = visible.contains("://") && !visible.trim().contains(char::is_whitespace);
    clean_text(if is_link { &visible } else { text })
}

fn collapse_whitespace(characters: impl Iterator<Item = char>) -> String {
    characters.map(control_to_space).collect::<String>().split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Like [`clean_line`], for many lines. It keeps leading spaces and the empty lines between paragraphs.
pub(super) fn clean_text(text: &str) -> String {
    let text = text.replace("\r\n", "\n").replace(['\r', '\u{2028}'], "\n").replace('\u{2029}', "\n\n");
    let line = |line: &str| {
        kept_chars(line).into_iter().map(control_to_space).collect::<String>().trim_end().to_owned() + "\n"
    };
    text.lines().map(line).collect::<String>().trim_matches('\n').to_owned()
}

/// The visible characters of a line, its direction marks, and each isolate or embedding that ends in the line. One
/// without an end would change the direction of the text after it.
fn kept_chars(line: &str) -> Vec<char> {
    let mut kept: Vec<Option<char>> = Vec::new();
    let mut open: Vec<(usize, char)> = Vec::new();
    for c in line.chars() {
        if end_of_run(c).is_some() {
            open.push((kept.len(), c));
            kept.push(None);
        } else if let Some((at, start)) = open.pop_if(|(_, start)| end_of_run(*start) == Some(c)) {
            if !is_override(start) {
                kept[at] = Some(start);
                kept.push(Some(c));
            }
        } else if !is_invisible(c) || is_direction_mark(c) {
            kept.push(Some(c));
        }
    }
    kept.into_iter().flatten().collect()
}

fn control_to_space(c: char) -> char {
    if c.is_control() { ' ' } else { c }
}

/// Unicode's Bidi_Control, and characters that show nothing at all. Joiners are kept, because scripts and emoji need
/// them.
fn is_invisible(c: char) -> bool {
    is_direction_mark(c)
        || end_of_run(c).is_some()
        || matches!(c, END_OF_ISOLATE | END_OF_EMBEDDING | '\u{00ad}' | '\u{200b}' | '\u{2060}' | '\u{feff}')
}

/// A character of a direction, without width.
fn is_direction_mark(c: char) -> bool {
    matches!(c, '\u{061c}' | '\u{200e}' | '\u{200f}')
}

/// If `start` begins a run with a direction of its own, the character that ends the run.
fn end_of_run(start: char) -> Option<char> {
    match start {
        '\u{2066}'..='\u{2068}' => Some(END_OF_ISOLATE),
        '\u{202a}' | '\u{202b}' | '\u{202d}' | '\u{202e}' => Some(END_OF_EMBEDDING),
        _ => None,
    }
}

/// An override can make even letters read backwards.
fn is_override(c: char) -> bool {
    matches!(c, '\u{202d}' | '\u{202e}')
}

const END_OF_ISOLATE: char = '\u{2069}';
const END_OF_EMBEDDING: char = '\u{202c}';

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cleaned_name_has_no_controls_or_overrides() {
        assert_eq!(clean_name("Blue\r\nBcc: eve@example.com"), "Blue Bcc: eve@example.com");
        assert_eq!(clean_name(" a\u{0}\u{7f}\u{85}b\tc\u{2028}d\u{2029}e "), "a b c d e");
        assert_eq!(clean_name("\u{202e}moc.elpmaxe\u{2066}\u{200f}\u{200b}"), "moc.elpmaxe");
        assert_eq!(clean_name("\u{1f469}\u{200d}\u{1f4bb} ada"), "\u{1f469}\u{200d}\u{1f4bb} ada");
    }

    #[test]
    fn a_text_keeps_its_paragraphs_and_indents() {
        assert_eq!(clean_text("\r\na\r\n  b \u{7}\r\n\r\nc\u{2028}d\r\n"), "a\n  b\n\nc\nd");
        assert_eq!(clean_text("a\u{202e}b\u{0}c"), "ab c");
    }

    #[test]
    fn a_text_keeps_marks_and_closed_isolates_and_no_override() {
        let hebrew = "\u{200f}שלום \u{2066}Postrider 2\u{2069}!\u{200e}\u{061c}";
        assert_eq!(clean_line(hebrew), hebrew);
        assert_eq!(clean_text(&format!("{hebrew}\n\n{hebrew}")), format!("{hebrew}\n\n{hebrew}"));
        assert_eq!(clean_line("a\u{202e}b\u{202c}c\u{200b}\u{7}d"), "abc d");
        assert_eq!(
            clean_text("a\u{2067}b\nc\u{2069}d\n\u{2069}e\u{2066}f\u{2068}g\u{2069}"),
            "ab\ncd\nef\u{2068}g\u{2069}"
        );
    }

    /// Android's and Java's formatters write embeddings in place of isolates.
    #[test]
    fn a_text_keeps_closed_embeddings() {
        let number = "\u{202a}+972 3 555 0100\u{202c}\u{200f}";
        assert_eq!(clean_line(number), number);
        assert_eq!(clean_line("\u{202b}a\u{202e}b\u{202c}c\u{202c}\u{202c}d\u{202a}e"), "\u{202b}abc\u{202c}de");
    }

    proptest::proptest! {
        #[test]
        fn no_input_leaves_a_line_break_in_a_cleaned_name(text in "\\PC*|[\\x00-\\x20\\u{2000}-\\u{2070}a-c]*") {
            let word = clean_name(&text);
            assert!(!word.chars().any(|c| c.is_control() || is_invisible(c) || matches!(c, '\u{2028}' | '\u{2029}')));
            assert_eq!(super::clean_name(&word), word);
        }
    }
}
