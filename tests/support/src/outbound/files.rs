//! The resolv.conf and the hosts file of a test.

use postrider::outbound::NameFiles;
use tempfile::TempDir;

use super::dns::Dns;
use crate::{TempDirExt, temp_dir};

/// Both files are deleted when the value is dropped.
pub struct Files(TempDir);

impl Files {
    /// Neither file exists yet.
    pub fn none() -> Self {
        Self(temp_dir())
    }

    /// Writes a resolv.conf that names these servers in order, followed by `more`.
    pub fn asking(servers: &[&Dns], more: &str) -> Self {
        let files = Self::none();
        files.ask(servers, more);
        files
    }

    pub fn ask(&self, servers: &[&Dns], more: &str) {
        let line = |server: &&Dns| format!("nameserver [{}]:{}\n", server.address().ip(), server.address().port());
        let text: String = servers.iter().map(line).collect();
        std::fs::write(self.names().resolv_conf, text + more).unwrap();
    }

    pub fn names(&self) -> NameFiles {
        NameFiles { resolv_conf: self.0.join("resolv.conf"), hosts: self.0.join("hosts") }
    }
}
