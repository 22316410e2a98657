//! Compares the output that a guide shows with the program's.

use std::collections::HashMap;

use uuid::Uuid;

/// The real id for each one in the guide.
pub type Ids = HashMap<String, String>;

/// Returns `ids` with those that the lines add, if the lines are as shown.
pub fn matching(shown: &[&str], printed: &[&str], ids: Ids) -> Option<Ids> {
    sequence(shown, printed, ids, &|one, other, ids| {
        let (one, other) = (words(one), words(other));
        sequence(&one, &other, ids, &|one, other, mut ids| {
            let is_same = match one.parse::<Uuid>() {
                Ok(_) => {
                    other.parse::<Uuid>().is_ok() && ids.entry(one.to_owned()).or_insert(other.to_owned()) == other
                }
                Err(_) => one == other,
            };
            is_same.then_some(ids)
        })
    })
}

/// Compares lines or words one by one. `…` stands for any number of them.
fn sequence(shown: &[&str], printed: &[&str], ids: Ids, same: &dyn Fn(&str, &str, Ids) -> Option<Ids>) -> Option<Ids> {
    match (shown, printed) {
        ([], []) => Some(ids),
        (["…", rest @ ..], _) => {
            (0..=printed.len()).find_map(|from| sequence(rest, &printed[from..], ids.clone(), same))
        }
        ([one, shown @ ..], [other, printed @ ..]) => sequence(shown, printed, same(one, other, ids)?, same),
        _ => None,
    }
}

/// The numbers after these words count attempts or migrations.
const COUNTED: [&str; 5] = ["Attempt", "needs", "of", "queue", "identity"];

/// The words of a line. Times, keys and counts differ from run to run or grow with the schema, so they all become `~`.
fn words(line: &str) -> Vec<&str> {
    let is_row = line.split(' ').next().is_some_and(|id| id.parse::<Uuid>().is_ok());
    let mut words = Vec::new();
    let all = line.split([' ', ',', ';', '"', '`', '(', ')']).map(|word| word.trim_end_matches('.'));
    for word in all.filter(|word| !word.is_empty()) {
        let is_number = word.starts_with(|c: char| c.is_ascii_digit()) && word.parse::<Uuid>().is_err();
        let is_time = is_number && (word.len() >= 8 || word.ends_with(['s', 'm', 'h', 'd']));
        // In a list, the attempts follow a time such as `for 9m` or `9m ago`.
        let follows_time = words.ends_with(&["for", "~"]) || is_row && words.ends_with(&["~", "ago"]);
        let is_count = is_number && (words.last().is_some_and(|last| COUNTED.contains(last)) || follows_time);
        let is_key = word.len() >= 43 && !word.contains(':');
        let is_replica = word.len() == 8 && word.chars().all(|c| c.is_ascii_hexdigit());
        if !(is_time || is_count || is_key || is_replica) {
            words.push(word);
        } else if words.last() != Some(&"~") {
            // A time can have one word or two, as in `1m 5s`.
            words.push("~");
        }
    }
    words
}
