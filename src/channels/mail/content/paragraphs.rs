//! Splits a plain text for HTML: into paragraphs, lines, and runs that are links or plain text.

use serde_json::{Value, json};

use super::written_links::find_links;

/// A list of paragraphs, each a list of lines, each a list of runs `{"text": .., "link": .. or null}`.
pub(super) fn split_paragraphs(text: &str) -> Value {
    let lines: Vec<&str> = text.lines().collect();
    let paragraphs = lines.split(|line| line.trim().is_empty()).filter(|paragraph| !paragraph.is_empty());
    paragraphs.map(|paragraph| paragraph.iter().map(|line| split_at_links(line)).collect::<Value>()).collect()
}

fn split_at_links(line: &str) -> Value {
    let mut runs = Vec::new();
    let mut plain_start = 0;
    for link in find_links(line) {
        let url = &line[link.clone()];
        runs.extend(build_text_run(&line[plain_start..link.start], None));
        runs.extend(build_text_run(url, Some(url)));
        plain_start = link.end;
    }
    runs.extend(build_text_run(&line[plain_start..], None));
    runs.into()
}

fn build_text_run(text: &str, link: Option<&str>) -> Option<Value> {
    (!text.is_empty()).then(|| json!({ "text": text, "link": link }))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn paragraphs_and_lines_are_kept() {
        let text = |text: &str| json!([{ "text": text, "link": null }]);
        assert_eq!(split_paragraphs("a\nb\n\n\n \nc"), json!([[text("a"), text("b")], [text("c")]]));
        assert_eq!(split_paragraphs(""), json!([]));
    }

    proptest::proptest! {
        #[test]
        fn no_text_is_lost_and_every_link_is_its_own_text(line in "(https://a.example|[a-z.@/?#<>\"' 。]|\\PC){0,20}") {
            let runs = split_at_links(&line);
            let runs = runs.as_array().unwrap();
            assert_eq!(runs.iter().map(|run| run["text"].as_str().unwrap()).collect::<String>(), line);
            assert!(runs.iter().all(|run| run["link"].is_null() || run["link"] == run["text"]));
        }
    }
}
