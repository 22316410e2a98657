//! A model of the statement that brings a channel's retries forward when an outage ends. The real [`OutageDetector`] decides when it runs.

use std::collections::BTreeMap;
use std::time::Duration;

use chrono::{DateTime, Utc};
use postrider_actors::Outcome;
use tokio::sync::oneshot;

use super::queue::AttemptTrace;
use crate::model::outage::{EndedAttempt, MIN_WAIT_TO_BRING_FORWARD, OutageDetector};

struct ScheduledRetry {
    scheduled: Duration,
    due: Duration,
    make_due: oneshot::Sender<()>,
}

#[derive(Default)]
pub(super) struct OutageModel {
    by_replica: BTreeMap<usize, OutageDetector>,
    /// By mail.
    retries: BTreeMap<usize, ScheduledRetry>,
    /// When each mail that was brought forward was due before.
    brought_forward: BTreeMap<usize, Duration>,
}

/// The database's clock at this time of a world.
pub(super) fn timestamp(time: Duration) -> DateTime<Utc> {
    DateTime::UNIX_EPOCH + Duration::from_secs(1_000_000_000) + time
}

impl OutageModel {
    /// The longest backoff that does not postpone the mail's regular retry.
    pub(super) fn max_backoff(&self, mail: usize, now: Duration) -> Duration {
        self.brought_forward.get(&mail).filter(|due| **due > now).map_or(Duration::MAX, |due| *due - now)
    }

    /// Notes the wait after an attempt. The receiver gets a message if the mail is brought forward.
    pub(super) fn schedule_retry(
        &mut self,
        mail: usize,
        trace: &AttemptTrace,
        wait: Duration,
    ) -> oneshot::Receiver<()> {
        let (make_due, made_due) = oneshot::channel();
        if matches!(trace.outcome, Outcome::Retry { .. }) && !self.brought_forward.contains_key(&mail) {
            self.retries.insert(mail, ScheduledRetry { scheduled: trace.ended, due: trace.ended + wait, make_due });
        }
        made_due
    }

    pub(super) fn observe_attempt(&mut self, replica: usize, attempt: EndedAttempt, trace: &AttemptTrace) {
        let outage = self.by_replica.entry(replica).or_default();
        let since = match trace.outcome {
            Outcome::Succeeded => outage.on_success(attempt),
            Outcome::Retry { .. } => outage.on_failure(attempt),
            _ => None,
        };
        let Some(since) = since else { return };
        for (mail, retry) in std::mem::take(&mut self.retries) {
            if timestamp(retry.scheduled) >= since && retry.due > trace.ended + MIN_WAIT_TO_BRING_FORWARD {
                self.brought_forward.insert(mail, retry.due);
                // A mail that had no time left for its wait has ended.
                _ = retry.make_due.send(());
            } else {
                self.retries.insert(mail, retry);
            }
        }
    }
}
