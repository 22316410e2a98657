//! Reads and writes the files of releases in `tests/data/releases`. The program's own tests use it too.

use std::collections::BTreeSet;
use std::path::PathBuf;

/// The files of `tests/data/releases` whose names end so, with the release of each.
pub fn released(ending: &str) -> Vec<(String, PathBuf)> {
    let folder = std::fs::read_dir(folder()).unwrap().map(|entry| entry.unwrap().path());
    let of = |path: PathBuf| {
        let name = path.file_name()?.to_str()?.strip_suffix(ending)?.to_owned();
        (!name.contains('.')).then_some((name, path))
    };
    let mut found: Vec<_> = folder.filter_map(of).collect();
    found.sort();
    assert!(!found.is_empty(), "no release has a file *{ending}");
    found
}

fn folder() -> PathBuf {
    crate::repository("tests/data/releases")
}

/// The release whose files are being written, if any.
pub fn kept() -> Option<String> {
    std::env::var("POSTRIDER_KEEP_RELEASE").ok()
}

pub fn keep(ending: &str, text: &str) {
    if let Some(release) = kept() {
        std::fs::write(folder().join(release + ending), text).unwrap();
    }
}

/// The two parts of a release's names. Each is checked, and written, by a test of its own.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Part {
    /// Commands, flags, the words that they take, and variables.
    CommandLine,
    /// Fields of JSON, metrics and routes.
    Served,
}

impl Part {
    fn of(name: &str) -> Self {
        let is_command = name.starts_with("postrider") && !name.contains(" --json: ");
        let is_variable = !name.contains(' ');
        if is_command || is_variable { Self::CommandLine } else { Self::Served }
    }
}

/// This part of the names that earlier releases have.
pub fn promised(part: Part) -> BTreeSet<String> {
    let texts = released(".names").into_iter().map(|(_, file)| std::fs::read_to_string(file).unwrap());
    texts.flat_map(|text| names(&text, part)).collect()
}

fn names(text: &str, part: Part) -> Vec<String> {
    text.lines().filter(|name| Part::of(name) == part).map(str::to_owned).collect()
}

/// Writes this part of the names of the release whose files are being written, if any, and leaves the other part as it is.
pub fn keep_names(part: Part, mut all: BTreeSet<String>) {
    let Some(release) = kept() else { return };
    let other = if part == Part::CommandLine { Part::Served } else { Part::CommandLine };
    let written = std::fs::read_to_string(folder().join(release + ".names")).unwrap_or_default();
    all.extend(names(&written, other));
    keep(".names", &all.iter().flat_map(|name| [name, "\n"]).collect::<String>());
}
