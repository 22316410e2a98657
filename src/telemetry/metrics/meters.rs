//! The metrics of the hot path. Each channel's handles are looked up once; after that, a delivery costs a few
//! atomic operations.

use std::collections::HashMap;
use std::future::Future;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use metrics::{Counter, Histogram, counter, histogram};
use postrider_actors::{ChannelName, Ended, QueueError, Settled, Status, Verdict};

use super::{ATTEMPTS, CALLS, CLAIMED, PICK_UP, RECORDED, SEND};
use crate::model::mutex::IgnorePoison;
use crate::telemetry::metrics::activity::ActivityCounts;
use crate::telemetry::metrics::errors::{Kind, count_error};

/// The outcome of an attempt, as the metrics count it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Counted {
    Succeeded,
    Retried,
    Deferred,
    Failed,
    Cancelled,
    LeaseLost,
}

impl Counted {
    const ALL: [(Self, &'static str); 6] = [
        (Self::Succeeded, "succeeded"),
        (Self::Retried, "retried"),
        (Self::Deferred, "deferred"),
        (Self::Failed, "failed"),
        (Self::Cancelled, "cancelled"),
        (Self::LeaseLost, "lease_lost"),
    ];

    /// Returns the outcome to count. An outcome whose effect failed is not recorded, so it is not counted.
    fn of(settled: Settled, verdict: Verdict) -> Option<Self> {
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
    attempts: [Counter; Counted::ALL.len()],
    send: Histogram,
    pick_up: Histogram,
    claimed: Histogram,
    recorded: Histogram,
    /// Attempts that are not written to the database yet.
    unwritten: Mutex<ActivityCounts>,
}

impl ChannelMeters {
    fn new(channel: &ChannelName) -> Self {
        let name = channel.to_string();
        let attempts = Counted::ALL.map(|(_, outcome)| {
            let counter = counter!(ATTEMPTS, "channel" => name.clone(), "outcome" => outcome);
            // This makes a rate exist before the first attempt.
            counter.increment(0);
            counter
        });
        Self {
            attempts,
            send: histogram!(SEND, "channel" => name.clone()),
            pick_up: histogram!(PICK_UP, "channel" => name.clone()),
            claimed: histogram!(CLAIMED, "channel" => name.clone()),
            recorded: histogram!(RECORDED, "channel" => name),
            unwritten: Mutex::default(),
        }
    }

    /// Notes the number of deliveries that one claim returned.
    pub(crate) fn claimed(&self, deliveries: usize) {
        self.claimed.record(deliveries as f64);
    }

    /// Notes the outcomes that one statement recorded.
    pub(crate) fn recorded<E>(&self, ended: &[Ended<E>], settled: &[Settled]) {
        self.recorded.record(ended.len() as f64);
        let mut counts = [0; Counted::ALL.len()];
        for (one, settled) in ended.iter().zip(settled) {
            let Some(counted) = Counted::of(*settled, one.verdict) else { continue };
            counts[counted as usize] += 1;
            match counted {
                Counted::Succeeded => {
                    self.unwritten
                        .locked()
                        .add_success(one.timing.picked_up_after + one.timing.sent_in.unwrap_or_default());
                }
                Counted::Retried => self.unwritten.locked().retried += 1,
                Counted::Failed => self.unwritten.locked().failed += 1,
                Counted::Deferred | Counted::Cancelled | Counted::LeaseLost => {}
            }
            self.pick_up.record(one.timing.picked_up_after);
            if let Some(sent_in) = one.timing.sent_in {
                self.send.record(sent_in);
            }
        }
        for (counter, count) in self.attempts.iter().zip(counts).filter(|(_, count)| *count > 0) {
            counter.increment(count);
        }
    }
}

/// A kind of call to the database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Call {
    Claim,
    Record,
    GiveBack,
    CleanUp,
    Count,
    Audit,
}

impl Call {
    const ALL: [(Self, &'static str); 6] = [
        (Self::Claim, "claim"),
        (Self::Record, "record"),
        (Self::GiveBack, "give_back"),
        (Self::CleanUp, "clean_up"),
        (Self::Count, "count"),
        (Self::Audit, "audit"),
    ];
}

/// The metric handles of a queue. They belong to the recorder that is installed when they are first used.
#[derive(Debug)]
pub(crate) struct Meters {
    channels: Mutex<HashMap<ChannelName, Arc<ChannelMeters>>>,
    calls: [Histogram; Call::ALL.len()],
}

impl Default for Meters {
    fn default() -> Self {
        Self { channels: Mutex::default(), calls: Call::ALL.map(|(_, call)| histogram!(CALLS, "call" => call)) }
    }
}

impl Meters {
    pub(crate) fn of(&self, channel: &ChannelName) -> Arc<ChannelMeters> {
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
    pub(crate) fn give_back_activity(&self, activity: &[(ChannelName, ActivityCounts)]) {
        for (channel, counts) in activity {
            self.of(channel).unwritten.locked().add(counts);
        }
    }

    /// Measures the duration of a call. A call that is dropped before it ends counts as an error.
    pub(crate) async fn time<T>(
        &self,
        call: Call,
        asking: impl Future<Output = Result<T, QueueError>>,
    ) -> Result<T, QueueError> {
        let mut timed = Timed { duration: &self.calls[call as usize], began: Instant::now(), ended: false };
        let answer = asking.await;
        timed.ended = true;
        answer
    }
}

struct Timed<'a> {
    duration: &'a Histogram,
    began: Instant,
    ended: bool,
}

impl Drop for Timed<'_> {
    fn drop(&mut self) {
        self.duration.record(self.began.elapsed());
        if !self.ended {
            count_error(Kind::GivenUp);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_is_counted_in_its_own_place() {
        assert!(Counted::ALL.iter().enumerate().all(|(place, (counted, _))| *counted as usize == place));
        assert!(Call::ALL.iter().enumerate().all(|(place, (call, _))| *call as usize == place));
    }
}
