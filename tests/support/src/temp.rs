//! Temporary folders.

use std::path::PathBuf;

use tempfile::TempDir;

/// Creates a folder that is deleted when the value is dropped.
///
/// The umask sets its mode, so a server that runs as another user can enter it. Its name is short enough for a socket's path.
pub fn temp_dir() -> TempDir {
    TempDir::with_prefix("postrider-test-").unwrap()
}

/// Paths in a temporary folder.
pub trait TempDirExt {
    fn join(&self, name: &str) -> PathBuf;

    /// The path as a command's argument.
    fn arg(&self, name: &str) -> String {
        self.join(name).to_str().unwrap().to_owned()
    }
}

impl TempDirExt for TempDir {
    fn join(&self, name: &str) -> PathBuf {
        self.path().join(name)
    }
}
