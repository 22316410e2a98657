//! Tracks whether the database answers the actors' calls. An outage is a state of an actor and does not end it.

use std::fmt;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use tokio::time::Instant;

use crate::child::ChildId;
use crate::fault::{DatabaseFault, QueueError};
use crate::ids::ChannelName;
use crate::mutex::lock;
use crate::ports::Queue;
use crate::stats::ActorStats;

/// Whether the database answers calls of one kind, and when to make the next one.
#[derive(Debug, Default)]
pub(crate) struct OutageBackoff {
    failures: u32,
    retry_at: Option<Instant>,
}

impl OutageBackoff {
    const INITIAL_DELAY: Duration = Duration::from_millis(200);
    const MAX_DELAY: Duration = Duration::from_secs(2);

    /// The wait before the next call; `None` if it can be made now.
    pub(crate) fn remaining_delay(&self) -> Option<Duration> {
        self.retry_at.map(|at| at.saturating_duration_since(Instant::now())).filter(|wait| !wait.is_zero())
    }

    /// Delays the next call a little, although the database answers.
    pub(crate) fn delay_next_call(&mut self) {
        self.retry_at = Some(Instant::now() + Self::INITIAL_DELAY);
    }

    /// True if the last call failed.
    pub(crate) const fn is_failing(&self) -> bool {
        self.failures > 0
    }

    /// Notes the result of a call. If `other_calls_fail` in this actor, a success does not clear the fault that health
    /// reports.
    pub(crate) fn observe<T>(
        &mut self,
        result: Result<T, QueueError>,
        other_calls_fail: bool,
        stats: &ActorStats,
    ) -> Option<T> {
        match result {
            Ok(value) => {
                *self = Self::default();
                if !other_calls_fail {
                    stats.database().on_success();
                }
                Some(value)
            }
            Err(error) => {
                stats.database().on_failure(&error);
                let wait = Self::INITIAL_DELAY.saturating_mul(1 << self.failures.min(10)).min(Self::MAX_DELAY);
                self.failures = self.failures.saturating_add(1);
                self.retry_at = Some(Instant::now() + wait);
                None
            }
        }
    }
}

/// Whether the database does what one actor asks. Health reports show it, and the log says when it changes.
pub(crate) struct DatabaseHealth {
    channel: Option<ChannelName>,
    explain: Box<dyn Fn(&QueueError) -> DatabaseFault + Send + Sync>,
    outage: Mutex<Option<ActorOutage>>,
    shared_log: SharedOutageLog,
}

/// The time from an actor's first failed call until one succeeds.
#[derive(Debug)]
struct ActorOutage {
    latest: DatabaseFault,
    log: Arc<Mutex<OutageLog>>,
}

/// The log's account of an outage. It ends when the last actor that has a part in it gets an answer.
#[derive(Debug)]
struct OutageLog {
    since: Instant,
    failures: u64,
    /// The last logged cause and its time.
    logged: Option<(DatabaseFault, Instant)>,
}

/// The log of a database that is unreachable, which all actors of a tree share. A refusal may concern one actor's
/// statements only, so it has a log of its own.
#[derive(Debug, Clone, Default)]
pub(crate) struct SharedOutageLog(Arc<Mutex<Weak<Mutex<OutageLog>>>>);

impl SharedOutageLog {
    fn join_or_start(&self) -> Arc<Mutex<OutageLog>> {
        let mut shared = lock(&self.0);
        let log = shared.upgrade().unwrap_or_else(OutageLog::start);
        *shared = Arc::downgrade(&log);
        log
    }
}

impl OutageLog {
    /// The minimum time between two log lines with the same cause.
    const SAME_CAUSE_LOG_INTERVAL: Duration = Duration::from_secs(60);
    /// The minimum time between two log lines with different causes, so that alternating causes do not fill the log.
    const NEW_CAUSE_LOG_INTERVAL: Duration = Duration::from_secs(10);

    fn start() -> Arc<Mutex<Self>> {
        Arc::new(Mutex::new(Self { since: Instant::now(), failures: 0, logged: None }))
    }

    /// Counts a failure, and returns whether to log it.
    fn should_log_failure(&mut self, fault: &DatabaseFault) -> bool {
        self.failures += 1;
        let should_log = self.logged.as_ref().is_none_or(|(logged, at)| {
            at.elapsed() >= if logged == fault { Self::SAME_CAUSE_LOG_INTERVAL } else { Self::NEW_CAUSE_LOG_INTERVAL }
        });
        if should_log {
            self.logged = Some((fault.clone(), Instant::now()));
        }
        should_log
    }
}

impl DatabaseHealth {
    /// The state for one actor. It does not keep the queue open.
    pub(crate) fn new<Q: Queue>(child: &ChildId, queue: &Arc<Q>, shared_log: &SharedOutageLog) -> Self {
        let queue = Arc::downgrade(queue);
        Self {
            channel: child.channel().cloned(),
            explain: Box::new(move |error| queue.upgrade().map_or_else(|| error.into(), |queue| queue.fault(error))),
            outage: Mutex::default(),
            shared_log: shared_log.clone(),
        }
    }

    /// Why the latest call failed; `None` while calls succeed.
    pub(crate) fn fault(&self) -> Option<DatabaseFault> {
        lock(&self.outage).as_ref().map(|outage| outage.latest.clone())
    }

    /// Logs the first failure of an outage, then each new cause, and once a minute that the outage lasts.
    fn on_failure(&self, error: &QueueError) {
        tracing::debug!(error = ?error, "a call to the database failed");
        let fault = (self.explain)(error);
        let mut outage = lock(&self.outage);
        let log = match outage.take() {
            Some(outage) => outage.log,
            None if fault.refuses() => OutageLog::start(),
            None => self.shared_log.join_or_start(),
        };
        let outage = outage.insert(ActorOutage { latest: fault, log });
        let mut log = lock(&outage.log);
        if log.should_log_failure(&outage.latest) {
            self.log_failure(error, &outage.latest, log.failures);
        }
    }

    fn log_failure(&self, error: &QueueError, fault: &DatabaseFault, failures: u64) {
        let CallDescription { name, meanwhile } = CallDescription::from_error(error);
        let why = if fault.refuses() {
            "the database returned an error"
        } else if fault.is_slow {
            "the database is too slow, or this process lacks CPU"
        } else {
            "the database is unreachable"
        };
        tracing::warn!(
            channel = self.channel.as_ref().map(ChannelName::as_str),
            sqlstate = fault.sqlstate(),
            cause = fault.message(),
            meanwhile,
            failures,
            "cannot {name}: {why}"
        );
    }

    fn on_success(&self) {
        let Some(ActorOutage { latest, log }) = lock(&self.outage).take() else { return };
        let Some(log) = Arc::into_inner(log) else { return };
        let log = lock(&log);
        let what = if latest.refuses() { "works again" } else { "answers again" };
        tracing::info!(
            channel = self.channel.as_ref().filter(|_| latest.refuses()).map(ChannelName::as_str),
            failures = log.failures,
            after_seconds = log.since.elapsed().as_secs(),
            "the database {what}"
        );
    }
}

impl fmt::Debug for DatabaseHealth {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DatabaseState").field("trouble", &self.outage).finish_non_exhaustive()
    }
}

struct CallDescription {
    /// Follows "cannot".
    name: &'static str,
    /// The effect on deliveries while such calls fail.
    meanwhile: &'static str,
}

impl CallDescription {
    fn from_error(error: &QueueError) -> Self {
        let (QueueError::Unreachable { during, .. }
        | QueueError::Refused { during, .. }
        | QueueError::TimedOut { during, .. }) = error;
        let (name, meanwhile) = match *during {
            "claiming" => ("claim deliveries", "deliveries wait in the database"),
            "recording outcomes" => ("record outcomes", "outcomes are kept in memory until their leases expire"),
            "giving leases back" => ("give leases back", "their deliveries wait"),
            "cleaning up" => ("delete old deliveries", "deliveries are still sent; old ones stay in the table"),
            "counting" => ("count pending deliveries", "the metrics of pending deliveries are missing"),
            _ => ("complete a call", "the call is repeated"),
        };
        Self { name, meanwhile }
    }
}
