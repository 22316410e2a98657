//! Reads and writes the files of releases in `tests/data/releases`. The program's own tests use it too.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The release whose interfaces are promised, and whose replicas may run beside this one.
pub const LAST: &str = "0.12.0";

/// The ending of a release's database.
pub const DUMP: &str = ".sql.gz";

/// The files of `tests/data/releases` whose names end so, with the release of each.
pub fn released(ending: &str) -> Vec<(String, PathBuf)> {
    let folder = std::fs::read_dir(folder()).unwrap().map(|entry| entry.unwrap().path());
    let of = |path: PathBuf| {
        let name = path.file_name()?.to_str()?.strip_suffix(ending)?.to_owned();
        Some((name, path))
    };
    let mut found: Vec<_> = folder.filter_map(of).collect();
    // By their numbers, so that 0.10.0 follows 0.9.0.
    found.sort_by_key(|(release, _)| {
        release.split(|c: char| !c.is_ascii_digit()).flat_map(str::parse).collect::<Vec<u32>>()
    });
    assert!(!found.is_empty(), "no release has a file *{ending}");
    found
}

/// The dumps of `oldest` and all later releases. The small size has only the first and the last, so that it does not
/// grow with each release. The first passes through the migrations of those in between.
pub fn dumps_since(oldest: &str) -> Vec<(String, PathBuf)> {
    let mut dumps: Vec<_> = released(DUMP).into_iter().skip_while(|(release, _)| release != oldest).collect();
    assert!(!dumps.is_empty(), "release {oldest} has no dump");
    if !crate::is_full() && dumps.len() > 2 {
        dumps.drain(1..dumps.len() - 1);
    }
    dumps
}

/// Like [`dumps_since`] the first release.
pub fn dumps() -> Vec<(String, PathBuf)> {
    dumps_since("0.1.0-schema10")
}

/// One file of a release.
pub fn file(release: &str, ending: &str) -> PathBuf {
    folder().join(format!("{release}{ending}"))
}

/// The SQL that restores the database of a release.
pub fn dump(release: &str) -> String {
    unpack(&file(release, DUMP))
}

/// The text of a compressed file.
pub fn unpack(file: &Path) -> String {
    let output = Command::new("gzip").args(["--decompress", "--stdout"]).arg(file).output().expect("gzip is installed");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

fn folder() -> PathBuf {
    crate::repository("tests/data/releases")
}

/// The release whose files are being written, if any.
pub fn kept() -> Option<String> {
    std::env::var("POSTRIDER_KEEP_RELEASE").ok()
}

/// Stores the dump if a release's files are being written.
pub fn keep_dump(text: &str) {
    if let Some(release) = kept() {
        let plain = file(&release, ".sql");
        std::fs::write(&plain, text).unwrap();
        let status = Command::new("gzip").args(["--best", "--no-name", "--force"]).arg(&plain).status();
        assert!(status.expect("gzip is installed").success(), "cannot compress {}", plain.display());
    }
}

/// The two parts of the released names. Each is checked, and written, by a test of its own.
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

const NAMES: &str = "all.names";

fn names() -> BTreeSet<String> {
    std::fs::read_to_string(folder().join(NAMES)).unwrap().lines().map(str::to_owned).collect()
}

/// This part of the names that the last release has.
pub fn promised(part: Part) -> BTreeSet<String> {
    names().into_iter().filter(|name| Part::of(name) == part).collect()
}

/// Replaces this part of the list with today's names if a release's files are being written.
pub fn keep_names(part: Part, today: &BTreeSet<String>) {
    if kept().is_some() {
        let mut names = names();
        names.retain(|name| Part::of(name) != part);
        let text: String = names.union(today).flat_map(|name| [name, "\n"]).collect();
        std::fs::write(folder().join(NAMES), text).unwrap();
    }
}
