//! Masks addresses and the secret parts of links, unless an operator asks to see them.

use serde_json::Value;

/// Masks each word in the texts and names of a payload.
pub(super) fn masked_payload(payload: Value) -> Value {
    let words = |text: &str| {
        let word = |with_space: &str| {
            let word = with_space.trim_end();
            masked(word) + &with_space[word.len()..]
        };
        text.split_inclusive(char::is_whitespace).map(word).collect::<String>()
    };
    match payload {
        Value::String(text) => words(&text).into(),
        Value::Array(items) => items.into_iter().map(masked_payload).collect(),
        Value::Object(members) => {
            members.into_iter().map(|(name, value)| (words(&name), masked_payload(value))).collect()
        }
        other => other,
    }
}

/// Returns the text without the local parts of addresses and without the queries and credentials of links.
pub(super) fn masked(text: &str) -> String {
    if text.contains("://") {
        return link(text);
    }
    let (mut masked, signs) = (String::new(), text.matches('@').count());
    for (index, part) in text.split('@').enumerate() {
        if index > 0 {
            masked.push('@');
        }
        masked.push_str(part);
        // The text before an @ ends with a local part.
        if index < signs {
            let kept = masked
                .rfind(|c: char| !is_local(c))
                .map_or(0, |at| at + masked[at..].chars().next().map_or(1, char::len_utf8));
            masked.truncate(kept);
            masked.push('…');
        }
    }
    masked
}

fn is_local(c: char) -> bool {
    c.is_alphanumeric() || "!#$%&'*+-/=?^_`{|}~.…".contains(c)
}

fn link(text: &str) -> String {
    let (before, rest) = text.split_once("://").unwrap_or((text, ""));
    let path_at = rest.find(['/', '?', '#']).unwrap_or(rest.len());
    let (authority, path) = rest.split_at(path_at);
    let host = authority.rsplit('@').next().unwrap_or(authority);
    let credentials = if host.len() < authority.len() { "…@" } else { "" };
    let kept = path.find(['?', '#']).unwrap_or(path.len());
    let cut = if kept < path.len() { "?…" } else { "" };
    format!("{before}://{credentials}{host}{}{cut}", &path[..kept])
}

#[cfg(test)]
mod tests {
    use super::masked;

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
            assert_eq!(masked(text), expected);
        }
    }
}
