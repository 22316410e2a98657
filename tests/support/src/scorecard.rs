//! Compares a table of `tests/scorecard.md` with a simulation's results, or writes it anew.

use std::fs::File;
use std::io::{Read, Seek, Write};

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../scorecard.md");

/// Fails unless the first table under the heading is this one. With `POSTRIDER_RENEW_SCORECARD`, replaces that table.
pub fn check_table(heading: &str, columns: &[&str], rows: &[Vec<String>]) {
    let mut table = format!("| {} |\n|{}\n", columns.join(" | "), " --- |".repeat(columns.len()));
    table.extend(rows.iter().map(|cells| format!("| {} |\n", cells.join(" | "))));

    let renews = std::env::var_os("POSTRIDER_RENEW_SCORECARD").is_some();
    let mut file = File::options().read(true).write(renews).open(FILE).unwrap();
    // The simulations run side by side.
    file.lock().unwrap();
    let mut text = String::new();
    file.read_to_string(&mut text).unwrap();
    let section = text.find(&format!("\n## {heading}\n")).expect("the scorecard has the heading");
    let start = section + text[section..].find("\n|").expect("a table follows the heading") + 1;
    let end = text[start..].find("\n\n").map_or(text.len(), |length| start + length + 1);

    if renews {
        text.replace_range(start..end, &table);
        file.set_len(0).unwrap();
        file.rewind().unwrap();
        file.write_all(text.as_bytes()).unwrap();
    } else {
        assert!(
            text[start..end] == table,
            "tests/scorecard.md is out of date. Run `make scorecard`, and judge its diff. \"{heading}\" is now:\n{table}"
        );
    }
}
