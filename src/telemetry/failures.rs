//! Warns of attempts that did not succeed: one line a minute for each channel and kind of error, with a count.
//!
//! A line holds only a [`Reason`] and a delivery's id, so it cannot hold a peer's text or name a person.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use postrider_actors::{ChannelName, DeliveryId, Ended, Reason, Settled, Status, Verdict};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::model::mutex::IgnorePoison;

/// The wait before the first line of a kind, so that failures that come together share it.
const FIRST_LOG_DELAY: Duration = Duration::from_secs(1);
const LOG_INTERVAL: Duration = Duration::from_secs(60);
/// Receivers choose their reply codes, so only this many of a channel get lines of their own.
const MAX_CODES_PER_CHANNEL: usize = 16;

#[derive(Debug, Default)]
pub(crate) struct FailureLog {
    tallies: Mutex<HashMap<FailureKind, FailureTally>>,
    wake_writer: Notify,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct FailureKind {
    channel: ChannelName,
    /// `None` stands for all reply codes past [`MAX_CODES_PER_CHANNEL`].
    reason: Option<Reason>,
    is_final: bool,
}

/// The failures of one kind since its last line.
#[derive(Debug, Clone, Copy)]
struct FailureTally {
    count: u64,
    latest: DeliveryId,
    log_at: Instant,
}

impl FailureKind {
    fn is_numeric_code(&self) -> bool {
        matches!(self.reason, Some(Reason::Code(code)) if code.kind().is_none())
    }
}

impl FailureLog {
    /// Counts the failures among stored outcomes. A deferral is none, unless the delivery has no time left.
    pub(crate) fn count_outcomes<E>(&self, channel: &ChannelName, ended: &[Ended<E>], settled: &[Settled]) {
        for (attempt, settled) in ended.iter().zip(settled) {
            let Settled::Recorded(status) = *settled else { continue };
            let is_final = status == Status::Failed;
            let reason = match attempt.verdict {
                Verdict::Retry { reason, .. } | Verdict::Failed { reason } => reason,
                Verdict::Defer { reason, .. } if is_final => reason,
                Verdict::Succeeded | Verdict::Defer { .. } | Verdict::Cancelled { .. } => continue,
            };
            self.count_failure(
                FailureKind { channel: channel.clone(), reason: Some(reason), is_final },
                attempt.delivery,
            );
        }
    }

    /// Counts deliveries that the queue has failed by their age, without an attempt.
    pub(crate) fn count_expired(&self, channel: &ChannelName, expired: &[DeliveryId]) {
        for delivery in expired {
            self.count_failure(
                FailureKind { channel: channel.clone(), reason: Some(Reason::Expired), is_final: true },
                *delivery,
            );
        }
    }

    fn count_failure(&self, mut kind: FailureKind, latest: DeliveryId) {
        let mut tallies = self.tallies.locked();
        if tallies.is_empty() {
            self.wake_writer.notify_one();
        }
        let codes = || tallies.keys().filter(|other| other.channel == kind.channel && other.is_numeric_code()).count();
        if kind.is_numeric_code() && !tallies.contains_key(&kind) && codes() >= MAX_CODES_PER_CHANNEL {
            kind.reason = None;
        }
        let tally = tallies.entry(kind).or_insert_with(|| FailureTally { count: 0, latest, log_at: Instant::now() });
        (tally.count, tally.latest) = (tally.count + 1, latest);
    }

    /// Takes the lines that are due by `now`, and forgets each kind that has been quiet for an interval.
    fn take_due(&self, now: Instant) -> Vec<(FailureKind, FailureTally)> {
        let mut tallies = self.tallies.locked();
        tallies.retain(|_, tally| tally.count > 0 || tally.log_at > now);
        let mut lines = Vec::new();
        for (kind, tally) in tallies.iter_mut().filter(|(_, tally)| tally.log_at <= now) {
            lines.push((kind.clone(), *tally));
            (tally.count, tally.log_at) = (0, now + LOG_INTERVAL);
        }
        lines
    }

    /// Writes lines until the `end`, and then the remaining counts. Sets no timer while nothing fails.
    pub(crate) async fn run_writer(&self, end: CancellationToken) {
        let writing = async {
            loop {
                self.wake_writer.notified().await;
                while !self.tallies.locked().is_empty() {
                    sleep(FIRST_LOG_DELAY).await;
                    self.take_due(Instant::now()).into_iter().for_each(log_warning);
                }
            }
        };
        end.run_until_cancelled(writing).await;
        self.flush();
    }

    fn flush(&self) {
        self.take_due(Instant::now() + LOG_INTERVAL).into_iter().for_each(log_warning);
    }
}

/// A log for code that a host may run without a subsystem. The first failure starts a task that writes the log.
#[derive(Default)]
#[cfg_attr(not(feature = "http"), allow(dead_code))]
pub(crate) struct StandaloneFailureLog {
    log: Arc<FailureLog>,
    writer: OnceLock<DropGuard>,
}

#[cfg_attr(not(feature = "http"), allow(dead_code))]
impl StandaloneFailureLog {
    /// Counts deliveries that have failed for good.
    pub(crate) fn count_failed(&self, channel: &ChannelName, failed: &[(DeliveryId, Reason)]) {
        for (delivery, reason) in failed {
            self.log.count_failure(
                FailureKind { channel: channel.clone(), reason: Some(*reason), is_final: true },
                *delivery,
            );
            self.writer.get_or_init(|| {
                let log = Arc::clone(&self.log);
                let end = CancellationToken::new();
                let guard = end.clone().drop_guard();
                tokio::spawn(async move { log.run_writer(end).await });
                guard
            });
        }
    }
}

impl Drop for StandaloneFailureLog {
    fn drop(&mut self) {
        // The runtime may end before the task runs again.
        self.log.flush();
    }
}

fn log_warning(
    (FailureKind { channel, reason, is_final }, FailureTally { count, latest, .. }): (FailureKind, FailureTally),
) {
    let error = reason.map_or_else(|| "other_codes".to_owned(), |reason| reason.to_string());
    let event = if is_final { "deliveries failed for good" } else { "attempts failed and will be repeated" };
    tracing::warn!(
        target: "postrider::failures",
        %channel, %error, count, %latest,
        "{event}; `postrider deliveries explain ID` says why"
    );
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn add_failure(log: &FailureLog, channel: &str, error: &str) {
        let kind = FailureKind { channel: channel.parse().unwrap(), reason: error.parse().ok(), is_final: true };
        log.count_failure(kind, "0190b5a4-8c7e-7c3a-9d52-3f1e6a7b8c9d".parse().unwrap());
    }

    fn logged_counts_after(log: &FailureLog, seconds: u64) -> Vec<u64> {
        let lines = log.take_due(Instant::now() + Duration::from_secs(seconds));
        let mut counts: Vec<_> = lines.iter().map(|(_, tally)| tally.count).collect();
        counts.sort_unstable();
        counts
    }

    #[tokio::test(start_paused = true)]
    async fn each_channel_and_error_gets_one_line_a_minute_and_no_failure_is_left_out() {
        let log = FailureLog::default();
        (0..20).for_each(|_| add_failure(&log, "email", "554"));
        assert_eq!(logged_counts_after(&log, 1), [20]);
        (0..7).for_each(|_| add_failure(&log, "email", "554"));
        add_failure(&log, "email", "tls");
        add_failure(&log, "announcement", "554");
        assert_eq!(logged_counts_after(&log, 60), [1, 1]);
        assert_eq!(logged_counts_after(&log, 61), [7]);
        assert!(logged_counts_after(&log, 121).is_empty() && log.tallies.locked().is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn a_receiver_with_many_codes_neither_floods_the_log_nor_hides_another_kind() {
        let log = FailureLog::default();
        (400..900).for_each(|code| add_failure(&log, "webhook", &code.to_string()));
        add_failure(&log, "webhook", "tls");
        assert_eq!(logged_counts_after(&log, 1), [&[1; 17][..], &[484]].concat());
    }
}
