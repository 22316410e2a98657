//! One mail server for one test. machine.sh installs and runs it.

use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdout, Stdio};

use crate::interop::host::{Folder, as_root, free_port};
use crate::interop::postfix::greets;
use support::peer::installed;
use support::program::TIMEOUT;
use support::{eventually, repository};

const NEEDS_ROOT: &str = "the mail servers need root, or sudo without a password, and the privilege to mount";
const PORTS_TO_TRY: usize = 5;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Postfix,
    Exim,
    OpenSmtpd,
}

impl Kind {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Postfix => "Postfix",
            Self::Exim => "Exim",
            Self::OpenSmtpd => "OpenSMTPD",
        }
    }
}

/// A client's rate. OpenSMTPD has no such setting, and applies `mails` to each session instead.
#[derive(Clone, Copy)]
pub struct Limit {
    pub mails: usize,
    pub seconds: u64,
}

/// Runs until it is dropped or the test's process ends.
pub struct Server {
    script: Child,
    answers: BufReader<ChildStdout>,
    folder: Folder,
    pub kind: Kind,
    pub port: u16,
}

impl Server {
    /// Starts a server that sends all mail on to `onward_port` on 127.0.0.1.
    pub async fn new(kind: Kind, onward_port: u16, limit: Option<Limit>) -> Self {
        let mut log = String::new();
        for _ in 0..PORTS_TO_TRY {
            let mut server = Self::install(kind, onward_port, limit);
            if server.try_start().await {
                return server;
            }
            log = server.log();
        }
        panic!("{} ended {PORTS_TO_TRY} times as it started: {log}", kind.name());
    }

    fn install(kind: Kind, onward_port: u16, limit: Option<Limit>) -> Self {
        let packages = installed().join("mail-servers");
        assert!(packages.exists(), "{} is missing: run scripts/install/test-peers.sh", packages.display());
        let name = kind.name().to_lowercase();
        let (folder, port) = (Folder::new(&name), free_port());
        folder.write("log", "");

        let mut command = as_root("bash");
        command.arg(repository("tests/channels/interop/stock/machine.sh")).arg(name).arg(packages);
        command.arg(folder.path().join("log")).args([port.to_string(), onward_port.to_string()]);
        if let Some(Limit { mails, seconds }) = limit {
            command.args([mails.to_string(), seconds.to_string()]);
        }
        let stderr = File::create(folder.path().join("stderr")).unwrap();
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(stderr);
        let mut script = command.spawn().expect(NEEDS_ROOT);
        let answers = BufReader::new(script.stdout.take().unwrap());
        Self { script, answers, folder, kind, port }
    }

    /// Waits until the server greets. Returns false if it ends, as it does if its port was taken.
    async fn try_start(&mut self) -> bool {
        self.ask("start");
        let mut is_running = true;
        eventually(TIMEOUT, "the server greets", async || {
            is_running = self.ask("is_running") == "yes";
            !is_running || greets(self.port).await
        })
        .await;
        is_running
    }

    pub async fn start(&mut self) {
        assert!(self.try_start().await, "the server ended as it started");
    }

    pub fn stop(&mut self) {
        self.ask("stop");
    }

    /// Restarts the server without the counts of its rate limit.
    pub async fn forget_rate(&mut self) {
        self.stop();
        self.ask("forget_rate");
        self.start().await;
    }

    pub fn mails_in_queue(&mut self) -> usize {
        self.ask("count_queue").parse().unwrap()
    }

    /// The number of mails that Exim has left for its next queue run, up to half an hour later.
    pub fn parked_mails(&self) -> usize {
        self.log().matches("no immediate delivery").count()
    }

    pub fn log(&self) -> String {
        self.folder.read("log") + &self.folder.read("stderr")
    }

    fn ask(&mut self, command: &str) -> String {
        _ = writeln!(self.script.stdin.as_mut().unwrap(), "{command}");
        let mut answer = String::new();
        self.answers.read_line(&mut answer).unwrap();
        assert!(!answer.is_empty(), "machine.sh has ended ({NEEDS_ROOT})");
        answer.trim().to_owned()
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{} said: {}", self.kind.name(), self.log());
        }
        drop(self.script.stdin.take()); // ends the script
        _ = self.script.wait();
    }
}
