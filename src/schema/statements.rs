//! Splits the text of a migration into its statements.

/// One statement, without the comments before it and without its semicolon.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Statement<'a> {
    pub(super) text: &'a str,
    /// The keywords and names, without those in strings, comments and bodies of functions.
    pub(super) words: Vec<&'a str>,
}

/// Reads only what Postrider's own migrations use: no block comments, and no strings with backslash escapes.
pub(super) fn split_statements(text: &str) -> Vec<Statement<'_>> {
    let mut all = Vec::new();
    let mut words = Vec::new();
    let mut start = 0;
    let mut at = 0;
    while at <= text.len() {
        let token = first_token(&text[at..]);
        if token.starts_with(is_word_char) {
            if words.is_empty() {
                start = at;
            }
            words.push(token);
        } else if matches!(token, ";" | "") && !words.is_empty() {
            all.push(Statement { text: &text[start..at], words: std::mem::take(&mut words) });
        }
        at += token.len().max(1);
    }
    all
}

fn is_word_char(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || matches!(letter, '_' | '.')
}

/// A word, a comment, a quoted text or a single character. It is empty at the end of the text.
fn first_token(text: &str) -> &str {
    let word_end = |from: usize| text[from..].find(|letter| !is_word_char(letter)).map_or(text.len(), |end| from + end);
    let closed_by = |from: usize, end: &str| text[from..].find(end).map_or(text.len(), |at| from + at + end.len());
    let end = match text.chars().next() {
        None => 0,
        Some('-') if text.starts_with("--") => closed_by(2, "\n"),
        Some('\'' | '"') => closed_by(1, &text[..1]),
        Some('$') if text[word_end(1)..].starts_with('$') => closed_by(word_end(1) + 1, &text[..=word_end(1)]),
        Some(letter) if is_word_char(letter) => word_end(0),
        Some(other) => other.len_utf8(),
    };
    &text[..end]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn semicolons_and_words_in_strings_comments_and_bodies_do_not_count() {
        let text = "-- it's; so\ncomment on a.b is 'it''s; é'; do $x$ $$ drop; $1 $x$;\n\nselect \"a;\" -- end;\n";
        let found: Vec<_> =
            split_statements(text).into_iter().map(|statement| (statement.text, statement.words)).collect();
        let expected = [
            ("comment on a.b is 'it''s; é'", vec!["comment", "on", "a.b", "is"]),
            ("do $x$ $$ drop; $1 $x$", vec!["do"]),
            ("select \"a;\" -- end;\n", vec!["select"]),
        ];
        assert_eq!(found, expected);
    }
}
