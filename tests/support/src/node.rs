//! Applications in Node.js that use packages of other projects. Each is a script in `tests/peers`.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdin, Stdio};

use serde_json::Value;

use crate::outbound::Ca;
use crate::peer::{command, installed, script};

/// Serves over TLS until it is dropped or the test's process ends.
pub struct Application {
    process: Child,
    input: Option<ChildStdin>,
    port: u16,
}

impl Application {
    /// Starts a script that trusts `ca` and has a certificate of it.
    pub fn start(name: &str, ca: &Ca, mut settings: Value) -> Self {
        let packages = installed().join("node_modules");
        assert!(packages.exists(), "{} is missing: run scripts/install/test-peers.sh", packages.display());
        let mut process = command("node")
            .arg(script(name))
            .env("NODE_PATH", packages)
            .env("NODE_EXTRA_CA_CERTS", ca.path())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("Node.js starts");
        let mut input = process.stdin.take().unwrap();
        settings["identity"] = ca.certify(&["127.0.0.1"]).to_pem().into();
        writeln!(input, "{settings}").unwrap();
        let mut line = String::new();
        BufReader::new(process.stdout.take().unwrap()).read_line(&mut line).unwrap();
        let port = line.trim().parse().unwrap_or_else(|_| panic!("{name} broke (see above)"));
        Self { process, input: Some(input), port }
    }

    /// The absolute URL of a path on this server.
    pub fn url(&self, path: &str) -> String {
        format!("https://127.0.0.1:{}{path}", self.port)
    }
}

impl Drop for Application {
    fn drop(&mut self) {
        self.input.take(); // ends the script
        _ = self.process.wait();
    }
}
