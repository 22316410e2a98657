//! Independent implementations in Python, each in a process of its own.
// Each test uses only some of these helpers.
#![allow(dead_code)]

use std::env;
use std::io::{BufRead, BufReader, Write};
use std::path::PathBuf;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};

use serde_json::Value;

/// The folder that `scripts/install-test-peers.sh` fills.
pub fn installed() -> PathBuf {
    env::var_os("POSTRIDER_TEST_PEERS")
        .map_or_else(|| [env!("CARGO_MANIFEST_DIR"), "target", "peers"].iter().collect(), PathBuf::from)
}

/// The Python with everything that `scripts/install-test-peers.sh` installs. Without it the test fails, because a check
/// that is skipped checks nothing.
pub fn python() -> PathBuf {
    let python = installed().join("bin").join("python");
    assert!(python.exists(), "{} is missing: run scripts/install-test-peers.sh", python.display());
    python
}

/// The path of a script in `tests/peers`.
pub fn script(name: &str) -> PathBuf {
    [env!("CARGO_MANIFEST_DIR"), "tests", "peers", name].iter().collect()
}

/// A running script that answers each line of JSON with another. It ends when this value is dropped.
pub struct Peer {
    process: Child,
    questions: Option<ChildStdin>,
    answers: BufReader<ChildStdout>,
}

impl Peer {
    pub fn start(name: &str) -> Self {
        let mut process = Command::new(python())
            .arg(script(name))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("Python starts");
        let questions = process.stdin.take();
        let answers = BufReader::new(process.stdout.take().expect("its output is piped"));
        Self { process, questions, answers }
    }

    pub fn ask(&mut self, question: &Value) -> Value {
        let questions = self.questions.as_mut().expect("it is asked while it runs");
        writeln!(questions, "{question}").and_then(|()| questions.flush()).expect("the peer reads");
        let mut answer = String::new();
        self.answers.read_line(&mut answer).expect("the peer writes");
        serde_json::from_str(&answer).expect("the peer broke (see above; run scripts/install-test-peers.sh?)")
    }
}

impl Drop for Peer {
    fn drop(&mut self) {
        // The script ends when its input does.
        self.questions.take();
        let _ = self.process.wait();
    }
}
