//! The resolv.conf and the hosts file of a test.

use std::path::PathBuf;
use std::sync::atomic::{AtomicU32, Ordering};

use postrider::outbound::NameFiles;

use super::dns::Dns;

/// Both files are deleted when the value is dropped.
pub struct Files(PathBuf);

impl Files {
    /// Neither file exists yet.
    pub fn none() -> Self {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let name = format!("postrider-names-{}-{}", std::process::id(), COUNT.fetch_add(1, Ordering::Relaxed));
        let folder = std::env::temp_dir().join(name);
        std::fs::create_dir(&folder).unwrap();
        Self(folder)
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

impl Drop for Files {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}
