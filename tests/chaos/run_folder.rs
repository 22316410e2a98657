//! A folder that is deleted after its test, unless the test fails.

use std::path::Path;

use tempfile::TempDir;

pub struct RunFolder(TempDir);

impl RunFolder {
    pub fn new() -> Self {
        Self(TempDir::with_prefix("postrider-chaos-").unwrap())
    }

    pub fn path(&self) -> &Path {
        self.0.path()
    }

    /// Writes a file with one line of JSON for each item.
    pub fn write<T: serde::Serialize>(&self, name: &str, all: &[T]) {
        let lines: String = all.iter().map(|one| serde_json::to_string(one).unwrap() + "\n").collect();
        std::fs::write(self.path().join(name), lines).unwrap();
    }
}

impl Drop for RunFolder {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("what was seen is kept in {}", self.path().display());
            self.0.disable_cleanup(true);
        }
    }
}
