//! Reads values that were pasted with their quotes.

/// Takes off a pair of quotes, which `docker run --env-file` keeps.
pub fn unquote(text: &str) -> &str {
    let inner = |quote| text.strip_prefix(quote)?.strip_suffix(quote).filter(|inner: &&str| !inner.contains(quote));
    inner('"').or_else(|| inner('\'')).unwrap_or(text)
}
