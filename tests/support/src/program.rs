//! Runs the real binary without the environment of the test process.

use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Output, Stdio};
use std::time::Duration;

use postrider::keys::link_key::LinkKey;
use postrider::keys::signing::{SigningAlgorithm, SigningKey};
use serde_json::Value;
use tempfile::TempDir;
use tokio::process::{Child, Command};
use tokio::time::timeout;

use crate::http::{Request, Response};
use crate::{TempDirExt, eventually};

/// Longer than anything takes that is not stuck.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// The exit code and output of a command.
#[derive(Debug)]
pub struct ProgramOutput {
    pub code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
}

impl ProgramOutput {
    pub fn of(output: Output) -> Self {
        let text = |bytes| String::from_utf8(bytes).unwrap();
        Self { code: output.status.code(), stdout: text(output.stdout), stderr: text(output.stderr) }
    }

    /// It succeeded; returns what it printed.
    pub fn ok(self) -> String {
        assert_eq!(self.code, Some(0), "{self:?}");
        self.stdout
    }

    pub fn json(self) -> Value {
        serde_json::from_str(&self.ok()).unwrap()
    }

    /// It failed with this code, said nothing on stdout, and each of `words` on stderr.
    pub fn failed(self, code: i32, words: &[&str]) -> Self {
        assert_eq!(self.code, Some(code), "{self:?}");
        assert_eq!(self.stdout, "", "{self:?}");
        for word in words {
            assert!(self.stderr.contains(word), "{word:?} is missing in {}", self.stderr);
        }
        self
    }
}

/// The program that Cargo built with the tests. They are somewhere in the folder `build` beside it.
fn path() -> PathBuf {
    let test = std::env::current_exe().unwrap();
    test.ancestors().find(|folder| folder.ends_with("build")).unwrap().with_file_name("postrider")
}

pub fn command(arguments: &[&str]) -> Command {
    let mut command = Command::new(path());
    for (name, _) in std::env::vars().filter(|(name, _)| name.starts_with("POSTRIDER_") || name.starts_with("PG")) {
        if name != "POSTRIDER_PG_BIN" {
            command.env_remove(name);
        }
    }
    for proxy in ["HTTPS_PROXY", "https_proxy", "ALL_PROXY", "all_proxy"] {
        command.env_remove(proxy);
    }
    if !crate::is_full() {
        // Each channel of `serve` parses all root certificates, and the tests' receivers need none of the machine's.
        let one_root = crate::repository("tests/data/keys/refused_certificate.pem");
        command.env("SSL_CERT_FILE", one_root).env_remove("SSL_CERT_DIR");
    }
    command.env_remove("DATABASE_URL").args(arguments).stdin(Stdio::null()).kill_on_drop(true);
    command
}

/// Runs a command to its end.
pub async fn run(arguments: &[&str]) -> ProgramOutput {
    run_command(command(arguments)).await
}

pub async fn run_command(mut command: Command) -> ProgramOutput {
    ProgramOutput::of(timeout(TIMEOUT, command.output()).await.expect("the command ended").unwrap())
}

/// A running `postrider serve`, or another command that serves.
pub struct Serve {
    child: Child,
    address: String,
    log: PathBuf,
}

impl Serve {
    /// Starts on a free port, with an admin page that needs no link, and waits until it listens.
    pub async fn start(scratch: &TempDir, arguments: &[&str]) -> Self {
        let mut command = command(&["serve", "--listen", "127.0.0.1:0"]);
        command.args(arguments).env("POSTRIDER_ADMIN_PAGE", "open");
        Self::of(scratch, command).await
    }

    /// Starts a command that serves, and waits until it listens.
    pub async fn of(scratch: &TempDir, mut command: Command) -> Self {
        let log = scratch.join(&format!("serve-{}.log", uuid::Uuid::new_v4().simple()));
        command.stdout(Stdio::null()).stderr(std::fs::File::create(&log).unwrap());
        let mut serve = Self { child: command.spawn().unwrap(), address: String::new(), log };
        eventually(TIMEOUT, "serve listens", async || {
            if let Some(status) = serve.child.try_wait().unwrap() {
                panic!("serve ended ({status}): {}", serve.stderr());
            }
            let stderr = serve.stderr();
            let address = stderr.split_once("listening on http://").and_then(|(_, rest)| rest.split_once(": "));
            serve.address = address.map(|(address, _)| address.to_owned()).unwrap_or_default();
            !serve.address.is_empty()
        })
        .await;
        serve
    }

    pub fn address(&self) -> &str {
        &self.address
    }

    pub fn stderr(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap_or_default()
    }

    /// Status, head and body of an answer.
    pub async fn get(&self, path: &str) -> (u16, String, String) {
        self.try_get(path).await.expect("an answer")
    }

    pub async fn try_get(&self, path: &str) -> Option<(u16, String, String)> {
        Self::get_from(&self.address, path).await
    }

    /// Asks any server at `address`.
    pub async fn get_from(address: &str, path: &str) -> Option<(u16, String, String)> {
        Request::new(address, &format!("GET {path}")).try_send().await.ok().map(Response::into_parts)
    }

    /// The id of its process.
    pub fn id(&self) -> u32 {
        self.child.id().expect("it runs")
    }

    pub fn signal(&self, name: &str) {
        signal(self.id(), name);
    }

    pub async fn ended(&mut self) -> ExitStatus {
        timeout(TIMEOUT, self.child.wait()).await.expect("serve ended").unwrap()
    }

    /// As a crash of the machine would, to this process.
    pub async fn kill(mut self) {
        self.signal("KILL");
        self.ended().await;
    }

    /// In order; returns what was said on stderr.
    pub async fn terminate(mut self) -> String {
        self.signal("TERM");
        let status = self.ended().await;
        assert_eq!(status.code(), Some(0), "{}", self.stderr());
        self.stderr()
    }
}

pub fn signal(pid: u32, name: &str) {
    // The shell's own `kill`, because a small system has no such program.
    let status = std::process::Command::new("sh").args(["-c", &format!("kill -s {name} {pid}")]).status().unwrap();
    assert!(status.success());
}

/// A key in a file of the scratch folder.
pub async fn key(scratch: &TempDir) -> String {
    let file = scratch.arg("key.pem");
    if !Path::new(&file).exists() {
        SigningKey::generate(SigningAlgorithm::default()).unwrap().write_pem_file(Path::new(&file)).unwrap();
    }
    file
}

/// A new secret in a file of the scratch folder, as `keys generate-secret` writes it.
pub fn secret(scratch: &TempDir, name: &str) -> String {
    LinkKey::generate().unwrap().write_file(&scratch.join(name)).unwrap();
    scratch.arg(name)
}
