//! Takes apart a text that was typed or pasted. Nothing here asks the database.

use std::borrow::Cow;

use percent_encoding::percent_decode_str;

/// A text is cut at this many gaps from each of its ends. Each cut costs some statements.
const MAX_SPLITS_PER_END: usize = 8;
const QUOTES: [char; 12] = ['"', '\'', '`', '“', '”', '„', '‘', '’', '‚', '«', '»', '‹'];
/// These end a sentence, separate the values in a list, or cannot be seen.
const TRIMMED_PUNCTUATION: [char; 10] = ['.', ',', ';', ':', '·', '›', '\u{200b}', '\u{200e}', '\u{202c}', '\u{feff}'];

/// The values that a text may stand for, the most literal first. A stored value can have quotes of its own.
pub(super) fn spelling_variants(text: &str) -> Vec<String> {
    let unquoted = text.strip_prefix(QUOTES).and_then(|text| text.strip_suffix(QUOTES)).unwrap_or(text);
    let mut all = vec![text.to_owned(), unquoted.to_owned(), normalize(text)];
    all.dedup();
    all.retain(|spelling| !spelling.trim().is_empty());
    all
}

/// The text without the quotes and the punctuation around it, and with single spaces.
pub(super) fn normalize(text: &str) -> String {
    let text =
        text.trim_matches(|c: char| c.is_whitespace() || QUOTES.contains(&c) || TRIMMED_PUNCTUATION.contains(&c));
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// The ways to cut a text in two at white space.
pub(super) fn two_way_splits(text: &str) -> Vec<[&str; 2]> {
    let cut = |(at, _)| [text[..at].trim_end(), text[at..].trim_start()];
    let mut all: Vec<[&str; 2]> = text.match_indices(char::is_whitespace).map(cut).collect();
    all.dedup_by_key(|[first, _]| first.len());
    if all.len() > 2 * MAX_SPLITS_PER_END {
        all.drain(MAX_SPLITS_PER_END..all.len() - MAX_SPLITS_PER_END);
    }
    all.retain(|halves| halves.iter().all(|half| !normalize(half).is_empty()));
    all
}

/// The address in `Ada <ada@example.com>` or in a `mailto:` link. Any other text stays as it is.
pub(super) fn extract_address(text: &str) -> Cow<'_, str> {
    let text = text.trim();
    let text = text.strip_suffix('>').and_then(|text| text.rsplit_once('<')).map_or(text, |(_, address)| address);
    match text.split_once(':') {
        Some((scheme, link)) if scheme.eq_ignore_ascii_case("mailto") && !link.contains(char::is_whitespace) => {
            let address = link.split('?').next().unwrap_or(link);
            // PostgreSQL refuses a text with a null character.
            Some(percent_decode_str(address).decode_utf8_lossy())
                .filter(|text| !text.contains('\0'))
                .unwrap_or(address.into())
        }
        _ => text.into(),
    }
}

/// A URL without its query, which the page masks.
pub(super) fn strip_url_query(text: &str) -> &str {
    text.split('?').next().filter(|url| url.contains("://") && !text.contains(char::is_whitespace)).unwrap_or(text)
}

/// The text without the name of the header, if it has the form of a `Message-ID`.
pub(super) fn extract_message_id(text: &str) -> Option<&str> {
    let named = text.split_once(':').filter(|(name, _)| name.eq_ignore_ascii_case("message-id"));
    Some(named.map_or(text, |(_, id)| id.trim())).filter(|id| id.contains('@') && !id.contains(' '))
}
