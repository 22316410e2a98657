//! Finds the PostgreSQL programs that a private server runs on.

use std::env;
use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::account;
use super::error::Error;

/// The oldest major release that Postrider supports.
pub const OLDEST_MAJOR: u32 = 14;

/// A folder with `initdb` and `postgres` of one supported release. `postgres` was run once to check it.
#[derive(Debug, Clone)]
pub struct Binaries {
    folder: PathBuf,
    version: String,
    major: u32,
}

impl Binaries {
    /// Finds the binaries to use.
    ///
    /// If `explicit` is given, only that folder is searched, else only the folder in `POSTRIDER_PG_BIN`. Without
    /// either, the first supported release is taken from these places, in this order: `PATH`, the packages in
    /// `/usr/lib/postgresql/*/bin` (Debian) and `/usr/pgsql-*/bin` with the newest first, and
    /// [`Binaries::unpacked_folder`].
    ///
    /// # Errors
    /// [`Error::BinariesMissing`], [`Error::BinariesTooOld`] or [`Error::BinariesUnusable`].
    pub fn find(explicit: Option<&Path>) -> Result<Self, Error> {
        let named = env::var_os("POSTRIDER_PG_BIN").filter(|value| !value.is_empty()).map(PathBuf::from);
        match explicit.map(Path::to_owned).or(named) {
            Some(folder) => Self::find_first_supported([folder.clone()], &folder.display().to_string()),
            None => {
                let unpacked = Self::unpacked_folder().map(|folder| folder.join("bin"));
                let searched = match &unpacked {
                    Some(folder) => format!("PATH, /usr/lib/postgresql and {}", folder.display()),
                    None => "PATH and /usr/lib/postgresql".to_owned(),
                };
                Self::find_first_supported(
                    folders_on_path().into_iter().chain(package_folders()).chain(unpacked),
                    &searched,
                )
            }
        }
    }

    /// Returns the default folder that `scripts/get-postgres.sh` unpacks a server into:
    /// `/usr/local/lib/postrider/postgres` for root, else `postrider/postgres` in `$XDG_DATA_HOME` or `~/.local/share`.
    /// Returns `None` without a home folder.
    #[must_use]
    pub fn unpacked_folder() -> Option<PathBuf> {
        if account::is_root() {
            return Some("/usr/local/lib/postrider/postgres".into());
        }
        Some(account::xdg_base_folder("XDG_DATA_HOME", ".local/share")?.join("postrider/postgres"))
    }

    /// Returns the folder that holds the binaries.
    #[must_use]
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// Returns the release as the server prints it, for example `15.18`.
    #[must_use]
    pub fn version(&self) -> &str {
        &self.version
    }

    /// Returns the major release, for example 15.
    #[must_use]
    pub fn major(&self) -> u32 {
        self.major
    }

    pub(super) fn program_path(&self, name: &str) -> PathBuf {
        self.folder.join(name)
    }

    /// Returns the first folder with supported binaries, or the first problem that was found.
    fn find_first_supported(folders: impl IntoIterator<Item = PathBuf>, searched: &str) -> Result<Self, Error> {
        let mut first_error = None;
        for folder in folders {
            let has = |name| folder.join(name).is_file();
            if !has("initdb") || !has("postgres") {
                continue;
            }
            match Self::from_folder(folder) {
                Ok(found) => return Ok(found),
                Err(error) => _ = first_error.get_or_insert(error),
            }
        }
        Err(first_error.unwrap_or_else(|| Error::BinariesMissing { searched: searched.to_owned() }))
    }

    fn from_folder(folder: PathBuf) -> Result<Self, Error> {
        // Use an absolute path, because the programs will run in another working folder.
        let folder = fs::canonicalize(&folder).map_err(Error::io("find", &folder))?;
        let program = folder.join("postgres");
        let unusable = |reason: String| Error::BinariesUnusable { program: program.clone(), reason };
        let output = Command::new(&program)
            .arg("--version")
            .stdin(Stdio::null())
            .output()
            .map_err(|e| unusable(e.to_string()))?;
        let printed = String::from_utf8_lossy(&output.stdout);
        let Some((version, major)) = parse_version(&printed) else {
            return Err(unusable(format!("{}, printed {:?}", output.status, printed.trim())));
        };
        if major < OLDEST_MAJOR {
            return Err(Error::BinariesTooOld { folder, version });
        }
        Ok(Self { folder, version, major })
    }
}

/// Reads `15.18` and 15 from `postgres (PostgreSQL) 15.18 (Debian ...)`. A beta (`19beta1`) counts as its release.
fn parse_version(printed: &str) -> Option<(String, u32)> {
    let version = printed.split_once("(PostgreSQL) ")?.1.split_whitespace().next()?;
    let digits = version.split(|c: char| !c.is_ascii_digit()).next()?;
    Some((version.to_owned(), digits.parse().ok()?))
}

/// Returns the real folders of the `initdb` programs on `PATH`. Links such as `/usr/local/bin/initdb` are followed.
fn folders_on_path() -> Vec<PathBuf> {
    let path = env::var_os("PATH").unwrap_or_default();
    env::split_paths(&path)
        .filter_map(|folder| fs::canonicalize(folder.join("initdb")).ok())
        .filter_map(|program| program.parent().map(Path::to_owned))
        .collect()
}

/// Returns the folders of distribution packages, the newest release first.
fn package_folders() -> Vec<PathBuf> {
    let releases = |parent: &str, prefix: &str| -> Vec<(u32, PathBuf)> {
        let entries = fs::read_dir(parent).into_iter().flatten().flatten();
        let release = |name: &OsStr| name.to_str()?.strip_prefix(prefix)?.parse().ok();
        entries.filter_map(|entry| Some((release(&entry.file_name())?, entry.path().join("bin")))).collect()
    };
    let mut found = releases("/usr/lib/postgresql", "");
    found.extend(releases("/usr", "pgsql-"));
    found.sort_by_key(|(release, _)| std::cmp::Reverse(*release));
    found.into_iter().map(|(_, folder)| folder).collect()
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn a_version_is_read_from_what_the_server_prints() {
        let debian = parse_version("postgres (PostgreSQL) 15.18 (Debian 15.18-0+deb12u1)\n");
        assert_eq!(debian, Some(("15.18".to_owned(), 15)));
        assert_eq!(parse_version("postgres (PostgreSQL) 19beta1\n"), Some(("19beta1".to_owned(), 19)));
        assert_eq!(parse_version("bash: postgres: not found"), None);
    }

    #[test]
    fn nothing_found_names_the_package_and_the_script() {
        let error = Binaries::find_first_supported([PathBuf::from("/nonexistent")], "PATH").unwrap_err().to_string();
        assert!(error.contains("apt-get install postgresql") && error.contains("scripts/get-postgres.sh"), "{error}");
    }
}
