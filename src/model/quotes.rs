//! Reads values that were pasted with their quotes, white space or a byte-order mark.

/// Takes off a pair of quotes, which `docker run --env-file` keeps.
pub fn unquote(text: &str) -> &str {
    let inner = |quote| text.strip_prefix(quote)?.strip_suffix(quote).filter(|inner: &&str| !inner.contains(quote));
    inner('"').or_else(|| inner('\'')).unwrap_or(text)
}

/// A value that was copied from a file can begin with a byte-order mark.
pub fn trim_whitespace_and_bom(text: &str) -> &str {
    text.trim_matches(|c: char| c.is_whitespace() || c == '\u{feff}')
}
