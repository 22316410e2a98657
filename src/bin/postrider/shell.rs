//! Prepares foreign text for a terminal, and for commands that people copy from it.

/// Escapes control characters and those that reverse text, because a terminal could act on them.
pub(super) fn escape_controls(text: &str) -> String {
    let reverses = |c| matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    let escape = |c: char| if c.is_control() || reverses(c) { c.escape_default().to_string() } else { c.to_string() };
    text.chars().map(escape).collect()
}

/// Returns `text` as one argument of a POSIX shell.
pub(super) fn shell_quote(text: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_./:@%+=,".contains(c);
    if !text.is_empty() && text.chars().all(is_plain) {
        return text.to_owned();
    }
    format!("'{}'", escape_controls(text).replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use super::shell_quote;

    #[test]
    fn only_arguments_that_a_shell_would_change_are_quoted() {
        assert_eq!(shell_quote("https://a.example/x"), "https://a.example/x");
        assert_eq!(shell_quote("Ann's shop; rm"), r"'Ann'\''s shop; rm'");
        assert_eq!(shell_quote(""), "''");
        assert_eq!(shell_quote("a\u{202e}b"), r"'a\u{202e}b'");
    }
}
