//! Masks addresses and the secret parts of links, unless an operator asks to see them.

/// Returns the text without the local parts of addresses and without the queries and credentials of links.
pub(super) fn mask_sensitive(text: &str) -> String {
    let word = |with_space: &str| {
        let word = with_space.trim_end();
        mask_word(word) + &with_space[word.len()..]
    };
    text.split_inclusive(char::is_whitespace).map(word).collect()
}

fn mask_word(word: &str) -> String {
    let Some((before, links)) = word.split_once("://") else { return mask_local_parts(word) };
    let (links, query) = links.find(['?', '#']).map_or((links, ""), |at| (&links[..at], "?…"));
    // Links can follow each other without a space, as in a list.
    let links: Vec<String> = links.split("://").map(mask_link).collect();
    format!("{}://{}{query}", mask_local_parts(before), links.join("://"))
}

/// Masks what stands between a link's scheme and its query.
fn mask_link(text: &str) -> String {
    let mut segments = text.split('/');
    let authority = segments.next().unwrap_or_default();
    let host = authority.rsplit_once('@').map_or_else(|| authority.to_owned(), |(_, host)| format!("…@{host}"));
    let segment = |segment: &str| mask_local_parts(&segment.replace("%40", "@"));
    std::iter::once(host).chain(segments.map(segment)).collect::<Vec<_>>().join("/")
}

fn mask_local_parts(text: &str) -> String {
    let mut parts: Vec<&str> = text.split('@').collect();
    let last = parts.pop().unwrap_or_default();
    let masked = parts.into_iter().map(|part| format!("{}…@", part.trim_end_matches(is_local_part_char)));
    masked.chain([last.to_owned()]).collect()
}

fn is_local_part_char(c: char) -> bool {
    c.is_alphanumeric() || "!#$%&'*+-/=?^_`{|}~.…".contains(c)
}

#[cfg(test)]
mod tests {
    use super::mask_sensitive;

    #[test]
    fn local_parts_queries_and_credentials_are_left_out() {
        for (text, expected) in [
            ("client-17", "client-17"),
            ("ada.lovelace+x@example.com", "…@example.com"),
            ("{\"to\":\"ada@example.com, bob@b.example\"}", "{\"to\":\"…@example.com, …@b.example\"}"),
            ("Grüße ä@ö.example", "Grüße …@ö.example"),
            ("https://rp.example/logout", "https://rp.example/logout"),
            ("https://me:secret@rp.example/a?code=s3cret#x", "https://…@rp.example/a?…"),
            ("https://rp.example?a@b", "https://rp.example?…"),
        ] {
            assert_eq!(mask_sensitive(text), expected);
        }
    }

    #[test]
    fn an_address_is_masked_before_after_and_inside_a_link() {
        for (text, expected) in [
            ("ida@a.example,https://b.example/me", "…@a.example,https://b.example/me"),
            ("https://b.example/me?k=1 for ida@a.example", "https://b.example/me?… for …@a.example"),
            ("https://b.example/me,ida@a.example", "https://b.example/me,…@a.example"),
            ("https://b.example/users/ida@a.example/x", "https://b.example/users/…@a.example/x"),
            ("https://b.example/users/ida%40a.example", "https://b.example/users/…@a.example"),
            ("https://b.example/,https://me:pw@c.example/?k=1", "https://b.example/,https://…@c.example/?…"),
        ] {
            assert_eq!(mask_sensitive(text), expected);
        }
    }
}
