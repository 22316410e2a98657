//! The metrics of the hot path. Each channel's handles are looked up once; after that, a delivery costs a few
//! atomic operations.

use std::collections::HashMap;
use std::future::Future;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use metrics::{Counter, Histogram, counter, histogram};
use postrider_actors::{ChannelName, Ended, QueueError, Settled, Status, Verdict};

use super::{
    ATTEMPTS_COUNTER, CLAIM_SIZE_HISTOGRAM, DB_CALL_DURATION_HISTOGRAM, OUTCOME_BATCH_SIZE_HISTOGRAM,
    PICK_UP_DELAY_HISTOGRAM, SEND_DURATION_HISTOGRAM,
};
use crate::model::mutex::IgnorePoison;
use crate::telemetry::metrics::activity::ActivityCounts;
use crate::telemetry::metrics::errors::{DatabaseErrorKind, count_error};

/// The outcome of an attempt, as the metrics count it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum OutcomeLabel {
    Succeeded,
    Retried,
    Deferred,
    Failed,
    Cancelled,
    LeaseLost,
}

impl OutcomeLabel {
    const ALL: [(Self, &'static str); 6] = [
        (Self::Succeeded, "succeeded"),
        (Self::Retried, "retried"),
        (Self::Deferred, "deferred"),
        (Self::Failed, "failed"),
        (Self::Cancelled, "cancelled"),
        (Self::LeaseLost, "lease_lost"),
    ];

    /// Returns the outcome to count. An outcome whose effect failed is not stored, so it is not counted.
    fn from_settled(settled: Settled, verdict: Verdict) -> Option<Self> {
        Some(match (settled, verdict) {
            (Settled::LeaseLost, _) => Self::LeaseLost,
            (Settled::EffectFailed | Settled::Unrecorded, _) => return None,
            (Settled::Recorded(Status::Pending), Verdict::Defer { .. }) => Self::Deferred,
            (Settled::Recorded(Status::Pending), _) => Self::Retried,
            (Settled::Recorded(Status::Succeeded), _) => Self::Succeeded,
            (Settled::Recorded(Status::Failed), _) => Self::Failed,
            (Settled::Recorded(Status::Cancelled), _) => Self::Cancelled,
        })
    }
}

/// The metric handles of one channel.
#[derive(Debug)]
pub(crate) struct ChannelMeters {
    attempts: [Counter; OutcomeLabel::ALL.len()],
    send_duration: Histogram,
    pick_up_delay: Histogram,
    claim_size: Histogram,
    write_size: Histogram,
    /// Attempts that are not written to the database yet.
    unwritten: Mutex<ActivityCounts>,
}

impl ChannelMeters {
    fn new(channel: &ChannelName) -> Self {
        let name = channel.to_string();
        let attempts = OutcomeLabel::ALL.map(|(_, outcome)| {
            let counter = counter!(ATTEMPTS_COUNTER, "channel" => name.clone(), "outcome" => outcome);
            // This makes a rate exist before the first attempt.
            counter.increment(0);
            counter
        });
        Self {
            attempts,
            send_duration: histogram!(SEND_DURATION_HISTOGRAM, "channel" => name.clone()),
            pick_up_delay: histogram!(PICK_UP_DELAY_HISTOGRAM, "channel" => name.clone()),
            claim_size: histogram!(CLAIM_SIZE_HISTOGRAM, "channel" => name.clone()),
            write_size: histogram!(OUTCOME_BATCH_SIZE_HISTOGRAM, "channel" => name),
            unwritten: Mutex::default(),
        }
    }

    /// Notes the number of deliveries that one claim returned.
    pub(crate) fn observe_claim(&self, deliveries: usize) {
        self.claim_size.record(deliveries as f64);
    }

    /// Notes the outcomes that one statement wrote.
    pub(crate) fn observe_outcomes<E>(&self, ended: &[Ended<E>], settled: &[Settled]) {
        self.write_size.record(ended.len() as f64);
        let mut counts = [0; OutcomeLabel::ALL.len()];
        for (attempt, settled) in ended.iter().zip(settled) {
            let Some(label) = OutcomeLabel::from_settled(*settled, attempt.verdict) else { continue };
            counts[label as usize] += 1;
            match label {
                OutcomeLabel::Succeeded => {
                    self.unwritten
                        .locked()
                        .add_success(attempt.timing.picked_up_after + attempt.timing.sent_in.unwrap_or_default());
                }
                OutcomeLabel::Retried => self.unwritten.locked().retried += 1,
                OutcomeLabel::Failed => self.unwritten.locked().failed += 1,
                OutcomeLabel::Deferred | OutcomeLabel::Cancelled | OutcomeLabel::LeaseLost => {}
            }
            self.pick_up_delay.record(attempt.timing.picked_up_after);
            if let Some(sent_in) = attempt.timing.sent_in {
                self.send_duration.record(sent_in);
            }
        }
        for (counter, count) in self.attempts.iter().zip(counts).filter(|(_, count)| *count > 0) {
            counter.increment(count);
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DatabaseCall {
    Claim,
    WriteOutcomes,
    ReleaseLeases,
    CleanUp,
    Count,
    Audit,
}

impl DatabaseCall {
    const ALL: [(Self, &'static str); 6] = [
        (Self::Claim, "claim"),
        (Self::WriteOutcomes, "record"),
        (Self::ReleaseLeases, "give_back"),
        (Self::CleanUp, "clean_up"),
        (Self::Count, "count"),
        (Self::Audit, "audit"),
    ];
}

/// The metric handles of a queue. They belong to the recorder that is installed when they are first used.
#[derive(Debug)]
pub(crate) struct QueueMeters {
    channels: Mutex<HashMap<ChannelName, Arc<ChannelMeters>>>,
    calls: [Histogram; DatabaseCall::ALL.len()],
}

impl Default for QueueMeters {
    fn default() -> Self {
        Self {
            channels: Mutex::default(),
            calls: DatabaseCall::ALL.map(|(_, call)| histogram!(DB_CALL_DURATION_HISTOGRAM, "call" => call)),
        }
    }
}

impl QueueMeters {
    pub(crate) fn for_channel(&self, channel: &ChannelName) -> Arc<ChannelMeters> {
        let mut channels = self.channels.locked();
        Arc::clone(channels.entry(channel.clone()).or_insert_with(|| Arc::new(ChannelMeters::new(channel))))
    }

    /// Takes the attempts of each channel that are not written to the database yet.
    pub(crate) fn take_activity(&self) -> Vec<(ChannelName, ActivityCounts)> {
        let channels = self.channels.locked();
        let taken =
            channels.iter().map(|(channel, meters)| (channel.clone(), std::mem::take(&mut *meters.unwritten.locked())));
        taken.filter(|(_, counts)| !counts.is_empty()).collect()
    }

    /// Keeps attempts that could not be written until the next time.
    pub(crate) fn restore_activity(&self, activity: &[(ChannelName, ActivityCounts)]) {
        for (channel, counts) in activity {
            self.for_channel(channel).unwritten.locked().merge(counts);
        }
    }

    /// Measures the duration of a call. A call that is dropped before it ends counts as an error.
    pub(crate) async fn time_call<T>(
        &self,
        call: DatabaseCall,
        future: impl Future<Output = Result<T, QueueError>>,
    ) -> Result<T, QueueError> {
        let mut timer = CallTimer { duration: &self.calls[call as usize], began: Instant::now(), ended: false };
        let result = future.await;
        timer.ended = true;
        result
    }
}

struct CallTimer<'a> {
    duration: &'a Histogram,
    began: Instant,
    ended: bool,
}

impl Drop for CallTimer<'_> {
    fn drop(&mut self) {
        self.duration.record(self.began.elapsed());
        if !self.ended {
            count_error(DatabaseErrorKind::GivenUp);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_are_listed_in_discriminant_order() {
        assert!(OutcomeLabel::ALL.iter().enumerate().all(|(index, (label, _))| *label as usize == index));
        assert!(DatabaseCall::ALL.iter().enumerate().all(|(index, (call, _))| *call as usize == index));
    }
}
