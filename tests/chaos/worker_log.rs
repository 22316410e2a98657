//! A replica's log of its own work, one line for each event. It outlives the process, even after a SIGKILL.

use std::fs::{File, OpenOptions};
use std::io::Write;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use postrider_actors::{Ended, Lease, Outcome, Settled, Verdict};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::clock::Clock;

/// A line of the log.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Line {
    /// The transport was called.
    Began { delivery: Uuid, token: Uuid, attempt: u32 },
    /// The transport returned. `answered` is true if the receiver sent a status, whatever it was.
    Ended { token: Uuid, succeeded: bool, answered: bool },
    /// The attempt was dropped before the transport returned. `at` is by the wall clock, like the journal.
    Dropped { token: Uuid, after: Duration, at: i64 },
    /// The queue was asked to record this outcome.
    Recording { delivery: Uuid, token: Uuid, verdict: Word },
    /// The queue's answer. Without this line, the result is unknown.
    Settled { delivery: Uuid, token: Uuid, verdict: Word, settled: Came, replica: u32, at: Duration },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Word {
    Succeeded,
    Retry,
    Defer,
    Failed,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Came {
    /// The row then had this status.
    Recorded(String),
    LeaseLost,
    EffectFailed,
    Unrecorded,
}

impl From<Verdict> for Word {
    fn from(verdict: Verdict) -> Self {
        match verdict {
            Verdict::Succeeded => Self::Succeeded,
            Verdict::Retry { .. } => Self::Retry,
            Verdict::Defer { .. } => Self::Defer,
            // The channels of these tests cancel nothing.
            Verdict::Failed { .. } | Verdict::Cancelled { .. } => Self::Failed,
        }
    }
}

impl From<Settled> for Came {
    fn from(settled: Settled) -> Self {
        match settled {
            Settled::Recorded(status) => Self::Recorded(status.to_string()),
            Settled::LeaseLost => Self::LeaseLost,
            Settled::EffectFailed => Self::EffectFailed,
            Settled::Unrecorded => Self::Unrecorded,
        }
    }
}

#[derive(Clone)]
pub struct WorkerLog {
    file: Arc<File>,
    replica: u32,
    clock: Clock,
}

impl WorkerLog {
    pub fn open(path: &Path, replica: u32, clock: Clock) -> Self {
        let file = OpenOptions::new().create(true).append(true).open(path).unwrap();
        Self { file: Arc::new(file), replica, clock }
    }

    pub const fn replica(&self) -> u32 {
        self.replica
    }

    fn write(&self, line: &Line) {
        let mut text = serde_json::to_string(line).unwrap();
        text.push('\n');
        (&*self.file).write_all(text.as_bytes()).unwrap();
    }

    pub fn recording<E>(&self, ended: &Ended<E>) {
        let (delivery, token) = (ended.delivery.as_uuid(), ended.token.as_uuid());
        self.write(&Line::Recording { delivery, token, verdict: ended.verdict.into() });
    }

    pub fn settled<E>(&self, ended: &Ended<E>, settled: Settled) {
        let (delivery, token) = (ended.delivery.as_uuid(), ended.token.as_uuid());
        let (verdict, settled) = (ended.verdict.into(), settled.into());
        self.write(&Line::Settled { delivery, token, verdict, settled, replica: self.replica, at: self.clock.now() });
    }
}

/// The lines of one replica's log. The last one may be incomplete, and is then left out.
pub fn read(path: &Path) -> Vec<Line> {
    let text = std::fs::read_to_string(path).unwrap_or_default();
    text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
}

/// An attempt under way. If it is dropped, it logs that.
pub struct Attempt<'a> {
    log: &'a WorkerLog,
    token: Uuid,
    began: Duration,
    over: bool,
}

impl<'a> Attempt<'a> {
    pub fn begins(log: &'a WorkerLog, lease: &Lease) -> Self {
        let (delivery, token) = (lease.delivery.id.as_uuid(), lease.token.as_uuid());
        log.write(&Line::Began { delivery, token, attempt: lease.attempt });
        Self { log, token, began: log.clock.now(), over: false }
    }

    pub fn ends(mut self, outcome: &Outcome) {
        self.over = true;
        let answered = match outcome {
            Outcome::Succeeded => true,
            Outcome::Retry { reason, .. }
            | Outcome::Deferred { reason, .. }
            | Outcome::Failed { reason }
            | Outcome::Cancelled { reason } => {
                matches!(reason, postrider_actors::Reason::Code(_) | postrider_actors::Reason::Declared(_))
            }
        };
        let succeeded = *outcome == Outcome::Succeeded;
        self.log.write(&Line::Ended { token: self.token, succeeded, answered });
    }
}

impl Drop for Attempt<'_> {
    fn drop(&mut self) {
        if !self.over {
            let (after, at) = (self.log.clock.now() - self.began, chrono::Utc::now().timestamp_micros());
            self.log.write(&Line::Dropped { token: self.token, after, at });
        }
    }
}
