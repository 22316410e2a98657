//! Cleans text that people wrote, before it is shown to others.
//!
//! Unicode's bidirectional controls can reverse the text around them. Names and device names may come from anyone, so
//! all such controls are removed from them. An administrator's text keeps the controls that Arabic and Hebrew need
//! beside names and numbers, and that cannot reverse the surrounding text.

/// Cleans a text of one line. Controls and line breaks become spaces, runs of white space become one space, and
/// bidirectional controls and invisible separators are removed. So a passkey's name can neither begin a header line
/// (RFC 5322 2.2) nor reverse the text beside it (Unicode TR36 2.5).
pub(super) fn clean_line(text: &str) -> String {
    collapse_whitespace(text.chars().filter(|c| !is_invisible(*c)))
}

/// Cleans an administrator's text of one line in the same way, but keeps its direction marks.
pub(super) fn clean_admin_line(text: &str) -> String {
    collapse_whitespace(filter_admin_chars(text).into_iter())
}

fn collapse_whitespace(characters: impl Iterator<Item = char>) -> String {
    characters.map(control_to_space).collect::<String>().split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Cleans a text of many lines in the same way, but keeps leading spaces and the empty lines between paragraphs.
pub(super) fn clean_text(text: &str) -> String {
    clean_each_line(text, |line| line.chars().filter(|c| !is_invisible(*c)).collect())
}

/// Cleans an administrator's text of many lines in the same way, but keeps its direction marks.
pub(super) fn clean_admin_text(text: &str) -> String {
    clean_each_line(text, filter_admin_chars)
}

fn clean_each_line(text: &str, kept: impl Fn(&str) -> Vec<char>) -> String {
    let text = text.replace("\r\n", "\n").replace(['\r', '\u{2028}'], "\n").replace('\u{2029}', "\n\n");
    let line =
        |line: &str| kept(line).into_iter().map(control_to_space).collect::<String>().trim_end().to_owned() + "\n";
    text.lines().map(line).collect::<String>().trim_matches('\n').to_owned()
}

/// The characters of an administrator's line that are kept. An isolate without a partner in its line is removed: it
/// would change the direction of the text after it.
fn filter_admin_chars(line: &str) -> Vec<char> {
    let mut open = Vec::new();
    let mut kept = Vec::new();
    for c in line.chars().filter(|c| !is_invisible(*c) || is_direction_mark(*c) || is_bidi_isolate(*c)) {
        let is_end = c == END_OF_ISOLATE;
        if is_end && open.pop().is_none() {
            continue;
        }
        if is_bidi_isolate(c) && !is_end {
            open.push(kept.len());
        }
        kept.push(c);
    }
    open.into_iter().rev().for_each(|unclosed| _ = kept.remove(unclosed));
    kept
}

fn control_to_space(c: char) -> char {
    if c.is_control() { ' ' } else { c }
}

/// Unicode's Bidi_Control, and characters that show nothing at all. Joiners are kept, because scripts and emoji need
/// them.
fn is_invisible(c: char) -> bool {
    is_direction_mark(c)
        || is_bidi_isolate(c)
        || matches!(c, '\u{202a}'..='\u{202e}' | '\u{00ad}' | '\u{200b}' | '\u{2060}' | '\u{feff}')
}

/// A character of a direction, without width.
fn is_direction_mark(c: char) -> bool {
    matches!(c, '\u{061c}' | '\u{200e}' | '\u{200f}')
}

/// Begins or ends a run with a direction of its own.
fn is_bidi_isolate(c: char) -> bool {
    matches!(c, '\u{2066}'..='\u{2068}' | END_OF_ISOLATE)
}

const END_OF_ISOLATE: char = '\u{2069}';

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cleaned_line_has_no_controls_or_overrides() {
        assert_eq!(clean_line("Blue\r\nBcc: eve@example.com"), "Blue Bcc: eve@example.com");
        assert_eq!(clean_line(" a\u{0}\u{7f}\u{85}b\tc\u{2028}d\u{2029}e "), "a b c d e");
        assert_eq!(clean_line("\u{202e}moc.elpmaxe\u{2066}\u{200f}\u{200b}"), "moc.elpmaxe");
        assert_eq!(clean_line("\u{1f469}\u{200d}\u{1f4bb} ada"), "\u{1f469}\u{200d}\u{1f4bb} ada");
    }

    #[test]
    fn a_text_keeps_its_paragraphs_and_indents() {
        assert_eq!(clean_text("\r\na\r\n  b \u{7}\r\n\r\nc\u{2028}d\r\n"), "a\n  b\n\nc\nd");
        assert_eq!(clean_text("a\u{202e}b\u{0}c"), "ab c");
    }

    #[test]
    fn an_administrators_text_keeps_marks_and_closed_isolates_and_no_override() {
        let hebrew = "\u{200f}שלום \u{2066}Postrider 2\u{2069}!\u{200e}\u{061c}";
        assert_eq!(clean_admin_line(hebrew), hebrew);
        assert_eq!(clean_admin_text(&format!("{hebrew}\n\n{hebrew}")), format!("{hebrew}\n\n{hebrew}"));
        assert_eq!(clean_admin_line("a\u{202e}b\u{202c}c\u{200b}\u{7}d"), "abc d");
        assert_eq!(
            clean_admin_text("a\u{2067}b\nc\u{2069}d\n\u{2069}e\u{2066}f\u{2068}g\u{2069}"),
            "ab\ncd\nef\u{2068}g\u{2069}"
        );
    }

    proptest::proptest! {
        #[test]
        fn no_input_leaves_a_line_break_in_a_cleaned_line(text in "\\PC*|[\\x00-\\x20\\u{2000}-\\u{2070}a-c]*") {
            let word = clean_line(&text);
            assert!(!word.chars().any(|c| c.is_control() || is_invisible(c) || matches!(c, '\u{2028}' | '\u{2029}')));
            assert_eq!(super::clean_line(&word), word);
        }
    }
}
