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
const GATHERING: Duration = Duration::from_secs(1);
const INTERVAL: Duration = Duration::from_secs(60);
/// Receivers choose their reply codes, so only this many of a channel get lines of their own.
const MOST_CODES: usize = 16;

#[derive(Debug, Default)]
pub(crate) struct FailureLog {
    kinds: Mutex<HashMap<Kind, Tally>>,
    news: Notify,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Kind {
    channel: ChannelName,
    /// `None` stands for all reply codes past [`MOST_CODES`].
    reason: Option<Reason>,
    is_final: bool,
}

/// The failures of one kind since its last line.
#[derive(Debug, Clone, Copy)]
struct Tally {
    count: u64,
    latest: DeliveryId,
    due: Instant,
}

impl Kind {
    fn is_bare_code(&self) -> bool {
        matches!(self.reason, Some(Reason::Code(code)) if code.kind().is_none())
    }
}

impl FailureLog {
    /// Counts the failures among recorded outcomes. A deferral is none, unless the delivery has no time left.
    pub(crate) fn note<E>(&self, channel: &ChannelName, ended: &[Ended<E>], settled: &[Settled]) {
        for (one, settled) in ended.iter().zip(settled) {
            let Settled::Recorded(status) = *settled else { continue };
            let is_final = status == Status::Failed;
            let reason = match one.verdict {
                Verdict::Retry { reason, .. } | Verdict::Failed { reason } => reason,
                Verdict::Defer { reason, .. } if is_final => reason,
                Verdict::Succeeded | Verdict::Defer { .. } | Verdict::Cancelled { .. } => continue,
            };
            self.count(Kind { channel: channel.clone(), reason: Some(reason), is_final }, one.delivery);
        }
    }

    /// Counts deliveries that the queue has failed by their age, without an attempt.
    pub(crate) fn note_expired(&self, channel: &ChannelName, expired: &[DeliveryId]) {
        for delivery in expired {
            self.count(Kind { channel: channel.clone(), reason: Some(Reason::Expired), is_final: true }, *delivery);
        }
    }

    fn count(&self, mut kind: Kind, latest: DeliveryId) {
        let mut kinds = self.kinds.locked();
        if kinds.is_empty() {
            self.news.notify_one();
        }
        let codes = || kinds.keys().filter(|other| other.channel == kind.channel && other.is_bare_code()).count();
        if kind.is_bare_code() && !kinds.contains_key(&kind) && codes() >= MOST_CODES {
            kind.reason = None;
        }
        let tally = kinds.entry(kind).or_insert_with(|| Tally { count: 0, latest, due: Instant::now() });
        (tally.count, tally.latest) = (tally.count + 1, latest);
    }

    /// Takes the lines that are due by `now`, and forgets each kind that has been quiet for an interval.
    fn take(&self, now: Instant) -> Vec<(Kind, Tally)> {
        let mut kinds = self.kinds.locked();
        kinds.retain(|_, tally| tally.count > 0 || tally.due > now);
        let mut lines = Vec::new();
        for (kind, tally) in kinds.iter_mut().filter(|(_, tally)| tally.due <= now) {
            lines.push((kind.clone(), *tally));
            (tally.count, tally.due) = (0, now + INTERVAL);
        }
        lines
    }

    /// Writes lines until the `end`, and then the remaining counts. Sets no timer while nothing fails.
    pub(crate) async fn write(&self, end: CancellationToken) {
        let writing = async {
            loop {
                self.news.notified().await;
                while !self.kinds.locked().is_empty() {
                    sleep(GATHERING).await;
                    self.take(Instant::now()).into_iter().for_each(warn);
                }
            }
        };
        end.run_until_cancelled(writing).await;
        self.write_the_rest();
    }

    fn write_the_rest(&self) {
        self.take(Instant::now() + INTERVAL).into_iter().for_each(warn);
    }
}

/// A log for code that a host may run without a subsystem. The first failure starts a task that writes the log.
#[derive(Default)]
#[cfg_attr(not(feature = "http"), allow(dead_code))]
pub(crate) struct StandaloneFailureLog {
    log: Arc<FailureLog>,
    writing: OnceLock<DropGuard>,
}

#[cfg_attr(not(feature = "http"), allow(dead_code))]
impl StandaloneFailureLog {
    /// Counts deliveries that have failed for good.
    pub(crate) fn note_failed(&self, channel: &ChannelName, failed: &[(DeliveryId, Reason)]) {
        for (delivery, reason) in failed {
            self.log.count(Kind { channel: channel.clone(), reason: Some(*reason), is_final: true }, *delivery);
            self.writing.get_or_init(|| {
                let (log, end) = (Arc::clone(&self.log), CancellationToken::new());
                let guard = end.clone().drop_guard();
                tokio::spawn(async move { log.write(end).await });
                guard
            });
        }
    }
}

impl Drop for StandaloneFailureLog {
    fn drop(&mut self) {
        // The runtime may end before the task runs again.
        self.log.write_the_rest();
    }
}

fn warn((Kind { channel, reason, is_final }, Tally { count, latest, .. }): (Kind, Tally)) {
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

    fn fail(log: &FailureLog, channel: &str, error: &str) {
        let kind = Kind { channel: channel.parse().unwrap(), reason: error.parse().ok(), is_final: true };
        log.count(kind, "0190b5a4-8c7e-7c3a-9d52-3f1e6a7b8c9d".parse().unwrap());
    }

    fn counts(log: &FailureLog, seconds: u64) -> Vec<u64> {
        let lines = log.take(Instant::now() + Duration::from_secs(seconds));
        let mut counts: Vec<_> = lines.iter().map(|(_, tally)| tally.count).collect();
        counts.sort_unstable();
        counts
    }

    #[tokio::test(start_paused = true)]
    async fn each_channel_and_error_gets_one_line_a_minute_and_no_failure_is_left_out() {
        let log = FailureLog::default();
        (0..20).for_each(|_| fail(&log, "email", "554"));
        assert_eq!(counts(&log, 1), [20]);
        (0..7).for_each(|_| fail(&log, "email", "554"));
        fail(&log, "email", "tls");
        fail(&log, "announcement", "554");
        assert_eq!(counts(&log, 60), [1, 1]);
        assert_eq!(counts(&log, 61), [7]);
        assert!(counts(&log, 121).is_empty() && log.kinds.locked().is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn a_receiver_with_many_codes_neither_floods_the_log_nor_hides_another_kind() {
        let log = FailureLog::default();
        (400..900).for_each(|code| fail(&log, "webhook", &code.to_string()));
        fail(&log, "webhook", "tls");
        assert_eq!(counts(&log, 1), [&[1; 17][..], &[484]].concat());
    }
}
