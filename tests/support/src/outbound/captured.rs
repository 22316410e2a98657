//! Captures the log of the test's own thread.

use std::io::Write;
use std::sync::{Arc, Mutex, OnceLock};

use tracing::subscriber::{DefaultGuard, NoSubscriber};
use tracing::{Dispatch, Subscriber};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::MakeWriter;

/// Gives this thread's log to `subscriber` until the guard is dropped.
pub fn capture_with(subscriber: impl Subscriber + Send + Sync) -> DefaultGuard {
    // With a single subscriber in the process, the first thread that reaches a log statement decides for all threads
    // whether it is enabled. That may be the thread of another test. With two, tracing asks both.
    static SECOND: OnceLock<Dispatch> = OnceLock::new();
    SECOND.get_or_init(|| Dispatch::new(NoSubscriber::default()));
    tracing::subscriber::set_default(subscriber)
}

#[derive(Clone, Default)]
pub struct Captured(Arc<Mutex<Vec<u8>>>);

impl Captured {
    /// Captures everything that Postrider logs, and INFO and above of other crates, until the guard is dropped.
    pub fn everything_of_ours(&self) -> DefaultGuard {
        let filter = EnvFilter::new("info,postrider=trace");
        let logging = tracing_subscriber::fmt().with_env_filter(filter).with_writer(self.clone()).finish();
        capture_with(logging)
    }

    pub fn text(&self) -> String {
        String::from_utf8(self.0.lock().unwrap().clone()).unwrap()
    }
}

/// The log without the only lines that may have a peer's text.
pub fn without_refusals(log: &str) -> String {
    let is_refusal = |line: &str| line.contains("DEBUG") && line.contains("postrider::refusals");
    log.split_inclusive('\n').filter(|line| !is_refusal(line)).collect()
}

impl Write for Captured {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.lock().unwrap().extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

impl MakeWriter<'_> for Captured {
    type Writer = Self;

    fn make_writer(&self) -> Self {
        self.clone()
    }
}
