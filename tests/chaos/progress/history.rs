//! The observations of one run. Times count from the start of the traffic, and receivers are numbered as in the plan.

use std::ops::Range;
use std::time::Duration;

use uuid::Uuid;

use support::logins::Verdict;

#[derive(Debug, Clone, Default)]
pub struct History {
    pub receivers: Vec<Service>,
    /// Only those that were committed.
    pub messages: Vec<Message>,
    /// In the order of arrival.
    pub receipts: Vec<Receipt>,
    /// The deliveries at the end of the run.
    pub rows: Vec<Row>,
    /// Calls of hosts and operators that failed.
    pub errors: Vec<String>,
    /// Deliveries that became older than their maximum age during a hold.
    pub aged: u64,
    /// The verdict of the host that logs in.
    pub host: Verdict,
    /// The times when a timer and a trivial statement were slow. They do not overlap.
    pub stalls: Vec<Range<Duration>>,
    pub duration: Duration,
}

/// The service that a receiver can expect.
#[derive(Debug, Clone, Default)]
pub struct Service {
    /// The time that one message may take, with the receiver's answer and its rate.
    pub each: Duration,
    /// A further wait that any message may have. It does not add up over messages.
    pub allowance: Duration,
    /// The times when it is held or unwell, or waits for the deadline of an aborted attempt.
    pub excused: Vec<Range<Duration>>,
    /// The time of each replay, and the number of copies that later messages wait for.
    pub copies: Vec<(Duration, u32)>,
    pub removed_at: Option<Duration>,
}

/// One message for one receiver, as its host knows it.
#[derive(Debug, Clone)]
pub struct Message {
    pub receiver: usize,
    /// Part of the content, so it is the same in a replayed copy.
    pub mark: Uuid,
    /// Messages of a receiver with the same key must arrive in commit order.
    pub key: Option<usize>,
    /// From sending the commit to its answer.
    pub commit: Range<Duration>,
}

/// A message that a receiver accepted.
#[derive(Debug, Clone)]
pub struct Receipt {
    pub receiver: usize,
    pub mark: Uuid,
    pub delivery: Uuid,
    pub at: Duration,
    /// A token names the right issuer, and a webhook is signed with the endpoint's secrets.
    pub is_authentic: bool,
}

/// A delivery as operators see it.
#[derive(Debug, Clone)]
pub struct Row {
    pub receiver: usize,
    pub delivery: Uuid,
    pub status: String,
    pub last_error: Option<String>,
}
