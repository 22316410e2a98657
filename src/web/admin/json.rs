//! Indents stored JSON for people. It works on the text, because a parser would round long numbers and refuse deep
//! nesting.

use crate::channels::mail::content::json_text::tokens;

/// Deeper levels get no more indentation, so that the result is at most a multiple of the text's size.
const MAX_INDENT_DEPTH: usize = 16;

/// Indents valid JSON, and passes each string and each member's name through `mask`.
pub(super) fn pretty_print(json: &str, mask: impl Fn(&str) -> String) -> String {
    let mut result = String::new();
    let mut rest = tokens(json).peekable();
    let mut depth = 0_usize;
    let line = |depth: usize| format!("\n{}", "  ".repeat(depth.min(MAX_INDENT_DEPTH)));

    while let Some(token) = rest.next() {
        match token {
            "{" if rest.next_if_eq(&"}").is_some() => result += "{}",
            "[" if rest.next_if_eq(&"]").is_some() => result += "[]",
            "{" | "[" => {
                depth += 1;
                result += &format!("{token}{}", line(depth));
            }
            "}" | "]" => {
                depth = depth.saturating_sub(1);
                result += &format!("{}{token}", line(depth));
            }
            "," => result += &format!(",{}", line(depth)),
            ":" => result += ": ",
            _ if token.starts_with('"') => {
                let text = serde_json::from_str::<String>(token).unwrap_or_else(|_| token.to_owned());
                result += &serde_json::Value::from(mask(&text)).to_string();
            }
            _ => result += token,
        }
    }
    result
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::pretty_print;

    #[test]
    fn it_indents_like_serde_json() {
        let value = json!({ "a": [1, -2.5, null, [], {}], "b \"{\\": { "ü\n": "],:\\", "c": true }, "": [[false]] });
        assert_eq!(pretty_print(&value.to_string(), str::to_owned), format!("{value:#}"));
    }

    #[test]
    fn numbers_stay_as_they_are_and_only_texts_change() {
        let stored = r#"{"wei": 123456789012345678901, "sum": 1234567890.123456789, "price": 1.50, "to": "ada"}"#;
        let expected = "{\n  \"WEI\": 123456789012345678901,\n  \"SUM\": 1234567890.123456789,\n  \"PRICE\": 1.50,\n  \"TO\": \"ADA\"\n}";
        assert_eq!(pretty_print(stored, str::to_uppercase), expected);
    }

    #[test]
    fn deep_nesting_does_not_grow_without_bound() {
        let deep = format!("{}1{}", "[".repeat(5_000), "]".repeat(5_000));
        assert!(pretty_print(&deep, str::to_owned).len() < 40 * deep.len());
    }
}
