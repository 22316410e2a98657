//! The programs and packages of other projects that `make test-peers` installs, and scripts in Python that use them.

use std::env;
use std::io::{BufRead, BufReader, Write};
use std::path::PathBuf;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};

use serde_json::Value;

/// Call this before a test uses anything that `make peers` installs. It fails the test under `make test`,
/// also on a machine that has it all.
pub fn needed() {
    let is_forbidden = env::var_os("POSTRIDER_TEST_WITHOUT_PEERS").is_some();
    assert!(
        !is_forbidden,
        r#"this test needs more than PostgreSQL: mark it with #[ignore = "needs third-party programs: make test-peers"]"#
    );
}

/// The command for an installed program.
pub fn command(program: &str) -> Command {
    needed();
    Command::new(program)
}

/// The folder that `scripts/install/test-peers.sh` fills.
pub fn installed() -> PathBuf {
    needed();
    env::var_os("POSTRIDER_TEST_PEERS").map_or_else(|| crate::repository("target/peers"), PathBuf::from)
}

/// The Python with everything that `scripts/install/test-peers.sh` installs. Without it the test fails, because a check
/// that is skipped checks nothing.
pub fn python() -> PathBuf {
    let python = installed().join("bin").join("python");
    assert!(python.exists(), "{} is missing: run make peers", python.display());
    python
}

/// The path of a script in `tests/peers`.
pub fn script(name: &str) -> PathBuf {
    crate::repository("tests/peers").join(name)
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
        serde_json::from_str(&answer).expect("the peer broke (see above; run scripts/install/test-peers.sh?)")
    }
}

impl Drop for Peer {
    fn drop(&mut self) {
        // The script ends when its input does.
        self.questions.take();
        let _ = self.process.wait();
    }
}
