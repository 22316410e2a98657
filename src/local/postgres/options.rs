//! The options of a private PostgreSQL.

use std::path::PathBuf;
use std::time::Duration;

use super::account;
use super::binaries::Binaries;
use super::error::Error;

/// Returns the default data folder: `/var/lib/postrider` for root, else `postrider` in `$XDG_STATE_HOME` or
/// `~/.local/state`.
///
/// # Errors
/// [`Error::NoHome`] if there is no home folder.
pub fn default_data_folder() -> Result<PathBuf, Error> {
    if account::is_root() {
        return Ok("/var/lib/postrider".into());
    }
    let state = account::xdg_base_folder("XDG_STATE_HOME", ".local/state").ok_or(Error::NoHome)?;
    Ok(state.join("postrider"))
}

/// The binaries, the data folder and the settings of a private PostgreSQL.
#[derive(Debug, Clone)]
pub struct Options {
    pub(super) binaries: Binaries,
    pub(super) data: PathBuf,
    pub(super) settings: Vec<(String, String)>,
    pub(super) start_timeout: Duration,
    pub(super) throw_away: bool,
}

impl Options {
    /// Creates the options for a server that runs `binaries` on the folder `data`. The folder is created if it does not
    /// exist.
    pub fn new(binaries: Binaries, data: impl Into<PathBuf>) -> Self {
        let start_timeout = Duration::from_secs(120);
        Self { binaries, data: data.into(), settings: Vec::new(), start_timeout, throw_away: false }
    }

    /// Adds a PostgreSQL setting, such as `max_connections`. The address, port and socket cannot be changed.
    #[must_use]
    pub fn setting(mut self, name: &str, value: impl ToString) -> Self {
        self.settings.push((name.to_owned(), value.to_string()));
        self
    }

    /// Limits the time until the server accepts connections, including recovery from a crash. The default is 120 s. The
    /// limit does not include initdb, which takes a second or two.
    #[must_use]
    pub fn start_timeout(mut self, limit: Duration) -> Self {
        self.start_timeout = limit;
        self
    }

    /// Trades safety against crashes of the server or the machine for speed. Use it for tests, whose data is not needed
    /// later.
    #[must_use]
    pub fn throw_away(mut self) -> Self {
        self.throw_away = true;
        for (name, value) in [("fsync", "off"), ("synchronous_commit", "off"), ("full_page_writes", "off")] {
            self = self.setting(name, value);
        }
        self
    }
}
