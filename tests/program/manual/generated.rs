//! Keeps the generated parts of the manual up to date.
//!
//! The settings and the kinds of error are private to the program and the library. So their unit tests generate the
//! text, and each includes this file.

use std::fs;
use std::path::Path;

const BEGIN: &str = "<!-- make manual: ";
const END: &str = "<!-- end -->";

/// Compares the text between each pair of markers with what `generate` returns for the words of the first marker.
/// Under `make manual`, it renews the page instead.
pub(super) fn check_page(page: &str, mut generate: impl FnMut(&str) -> String) {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(page);
    let stored = fs::read_to_string(&file).unwrap();

    let mut parts = stored.split(BEGIN);
    let mut current = parts.next().unwrap().to_owned();
    for part in parts {
        let (words, rest) = part.split_once(" -->").unwrap();
        let (_, after) = rest.split_once(END).unwrap();
        current.extend([BEGIN, words, " -->\n\n", generate(words).trim(), "\n\n", END, after]);
    }

    if std::env::var_os("POSTRIDER_RENEW_MANUAL").is_some() {
        fs::write(file, current).unwrap();
    } else {
        assert!(stored == current, "{page} is stale: run `make manual`");
    }
}

/// Marks the flags, variables, URLs and paths in one of the program's texts as code.
pub(super) fn to_markdown(text: &str) -> String {
    let mark = |word: &str| {
        let name = word.trim_start_matches('(').trim_end_matches([')', ',', '.', ';', ':']);
        let is_code =
            name.starts_with("--") || name.starts_with(['/', '$', '~']) || name.contains(['_', '=', ':', '#']);
        if is_code { word.replacen(name, &format!("`{name}`"), 1) } else { word.to_owned() }
    };

    // Every second part is marked already.
    let parts = text.split('`').enumerate().map(|(index, part)| match index % 2 {
        0 => Vec::from_iter(part.split(' ').map(mark)).join(" "),
        _ => format!("`{part}`"),
    });
    parts.collect()
}
