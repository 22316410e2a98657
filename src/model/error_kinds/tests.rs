#![allow(clippy::unwrap_used)]

use std::fs;
use std::path::{Path, PathBuf};

use super::*;

fn in_repository(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(path)
}

/// The names in the calls of `ErrorKind::new` under `path`, without those in comments, in tests and in this module.
fn kinds_made_in(path: &Path) -> Vec<String> {
    if path.ends_with("error_kinds") {
        return Vec::new();
    }
    if path.is_dir() {
        return fs::read_dir(path).unwrap().flat_map(|entry| kinds_made_in(&entry.unwrap().path())).collect();
    }
    let text = fs::read_to_string(path).unwrap_or_default();
    let lines = text.lines().take_while(|line| *line != "mod tests {");
    let code: String = lines.filter(|line| !line.trim_start().starts_with("//")).collect();
    code.split("ErrorKind::new(").skip(1).map(|call| call.split('"').nth(1).unwrap().to_owned()).collect()
}

#[test]
fn no_kind_is_made_without_a_row() {
    assert_eq!(kinds_made_in(&in_repository("src")), [""; 0], "move these to src/model/error_kinds/table.rs");
    let mut of_engine = kinds_made_in(&in_repository("actors/src"));
    assert!(!of_engine.is_empty());
    of_engine.extend(postrider_actors::internal::stored_reason_names().map(String::from));
    for name in of_engine {
        assert!(KindRow::find(&name).is_some(), "{name} has no row");
    }
}

#[test]
fn each_row_of_the_engine_has_the_name_that_is_stored() {
    for KindRow { kind, .. } in ENGINE_ROWS {
        assert_eq!(kind.name().parse().map(reason_meaning), Ok(kind.meaning()));
    }
}

#[test]
fn rows_with_the_same_name_are_classified_alike() {
    let class = |row: &KindRow| (row.at_fault, row.traits, row.advice);
    for row in KindRow::all() {
        assert_eq!(KindRow::find(row.kind.name()).map(class), Some(class(row)), "{}", row.kind.name());
    }
}
