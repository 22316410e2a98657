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
pub(crate) struct Outage {
    failures: u32,
    ask_again_at: Option<Instant>,
}

impl Outage {
    const FIRST_WAIT: Duration = Duration::from_millis(200);
    const LONGEST_WAIT: Duration = Duration::from_secs(2);

    /// The wait before the next call; `None` if it can be made now.
    pub(crate) fn wait(&self) -> Option<Duration> {
        self.ask_again_at.map(|at| at.saturating_duration_since(Instant::now())).filter(|wait| !wait.is_zero())
    }

    /// Delays the next call a little, although the database answers.
    pub(crate) fn pause(&mut self) {
        self.ask_again_at = Some(Instant::now() + Self::FIRST_WAIT);
    }

    /// True if the last call failed.
    pub(crate) const fn lasts(&self) -> bool {
        self.failures > 0
    }

    /// Notes the result of a call. If `elsewhere` is set, other calls of this actor still fail, so a success does not
    /// clear the fault that health reports.
    pub(crate) fn heard<T>(&mut self, answer: Result<T, QueueError>, elsewhere: bool, stats: &ActorStats) -> Option<T> {
        match answer {
            Ok(value) => {
                *self = Self::default();
                if !elsewhere {
                    stats.database().answered();
                }
                Some(value)
            }
            Err(error) => {
                stats.database().failed(&error);
                let wait = Self::FIRST_WAIT.saturating_mul(1 << self.failures.min(10)).min(Self::LONGEST_WAIT);
                self.failures = self.failures.saturating_add(1);
                self.ask_again_at = Some(Instant::now() + wait);
                None
            }
        }
    }
}

/// Whether the database does what one actor asks. Health reports show it, and the log says when it changes.
pub(crate) struct DatabaseState {
    channel: Option<ChannelName>,
    explain: Box<dyn Fn(&QueueError) -> DatabaseFault + Send + Sync>,
    trouble: Mutex<Option<Trouble>>,
    unreachable: SharedStory,
}

/// The time from an actor's first failed call until one succeeds.
#[derive(Debug)]
struct Trouble {
    latest: DatabaseFault,
    story: Arc<Mutex<Story>>,
}

/// The log's account of an outage. It ends when the last actor that has a part in it gets an answer.
#[derive(Debug)]
struct Story {
    since: Instant,
    failures: u64,
    /// The last logged cause and its time.
    logged: Option<(DatabaseFault, Instant)>,
}

/// The story of a database that is unreachable, which all actors of a tree share. A refusal may concern one actor's
/// statements only, so it has a story of its own.
#[derive(Debug, Clone, Default)]
pub(crate) struct SharedStory(Arc<Mutex<Weak<Mutex<Story>>>>);

impl SharedStory {
    fn join(&self) -> Arc<Mutex<Story>> {
        let mut shared = lock(&self.0);
        let story = shared.upgrade().unwrap_or_else(Story::begin);
        *shared = Arc::downgrade(&story);
        story
    }
}

impl Story {
    /// The least time between two log lines with the same cause.
    const LOG_AGAIN_AFTER: Duration = Duration::from_secs(60);
    /// The least time between two log lines with different causes, so that alternating causes do not fill the log.
    const LOG_CHANGE_AFTER: Duration = Duration::from_secs(10);

    fn begin() -> Arc<Mutex<Self>> {
        Arc::new(Mutex::new(Self { since: Instant::now(), failures: 0, logged: None }))
    }

    /// Counts a failure, and returns whether to log it.
    fn is_news(&mut self, fault: &DatabaseFault) -> bool {
        self.failures += 1;
        let is_news = self.logged.as_ref().is_none_or(|(said, at)| {
            at.elapsed() >= if said == fault { Self::LOG_AGAIN_AFTER } else { Self::LOG_CHANGE_AFTER }
        });
        if is_news {
            self.logged = Some((fault.clone(), Instant::now()));
        }
        is_news
    }
}

impl DatabaseState {
    /// The state for one actor. It does not keep the queue open.
    pub(crate) fn of<Q: Queue>(child: &ChildId, queue: &Arc<Q>, unreachable: &SharedStory) -> Self {
        let queue = Arc::downgrade(queue);
        Self {
            channel: child.channel().cloned(),
            explain: Box::new(move |error| queue.upgrade().map_or_else(|| error.into(), |queue| queue.fault(error))),
            trouble: Mutex::default(),
            unreachable: unreachable.clone(),
        }
    }

    /// Why the latest call failed; `None` while calls succeed.
    pub(crate) fn fault(&self) -> Option<DatabaseFault> {
        lock(&self.trouble).as_ref().map(|trouble| trouble.latest.clone())
    }

    /// Logs the first failure of an outage, then each new cause, and once a minute that the outage lasts.
    fn failed(&self, error: &QueueError) {
        tracing::debug!(error = ?error, "a call to the database failed");
        let fault = (self.explain)(error);
        let mut trouble = lock(&self.trouble);
        let story = match trouble.take() {
            Some(trouble) => trouble.story,
            None if fault.refuses() => Story::begin(),
            None => self.unreachable.join(),
        };
        let trouble = trouble.insert(Trouble { latest: fault, story });
        let mut story = lock(&trouble.story);
        if story.is_news(&trouble.latest) {
            self.log(error, &trouble.latest, story.failures);
        }
    }

    fn log(&self, error: &QueueError, fault: &DatabaseFault, failures: u64) {
        let Task { name, meanwhile } = Task::of(error);
        let why = if fault.refuses() {
            "the database returned an error"
        } else if fault.is_slow {
            "the database is too slow"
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

    fn answered(&self) {
        let Some(Trouble { latest, story }) = lock(&self.trouble).take() else { return };
        let Some(story) = Arc::into_inner(story) else { return };
        let story = lock(&story);
        let what = if latest.refuses() { "works again" } else { "answers again" };
        tracing::info!(
            channel = self.channel.as_ref().filter(|_| latest.refuses()).map(ChannelName::as_str),
            failures = story.failures,
            after_seconds = story.since.elapsed().as_secs(),
            "the database {what}"
        );
    }
}

impl fmt::Debug for DatabaseState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DatabaseState").field("trouble", &self.trouble).finish_non_exhaustive()
    }
}

/// The purpose of a call, in the log's words.
struct Task {
    /// Follows "cannot".
    name: &'static str,
    /// The effect on deliveries while such calls fail.
    meanwhile: &'static str,
}

impl Task {
    fn of(error: &QueueError) -> Self {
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
