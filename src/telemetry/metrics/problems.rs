//! Publishes what is wrong now. Labels name the channel, the state and the error, never a receiver.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use metrics::{Unit, describe_gauge, gauge};
use postrider_actors::ChannelName;

const TROUBLED: &str = "postrider_deliveries_in_trouble";
const AGE: &str = "postrider_deliveries_in_trouble_age_seconds";
const BLOCKED: &str = "postrider_deliveries_blocked";
const DOWN: &str = "postrider_channel_down";

pub(super) fn describe() {
    describe_gauge!(
        DOWN,
        "1 while deliveries wait for a fault of the whole channel, such as a refused login at the mail relay."
    );
    describe_gauge!(
        TROUBLED,
        "Deliveries that are retrying, failed, held, held_by_customer, held_automatically, paused, unserved or late, by the last error."
    );
    describe_gauge!(AGE, Unit::Seconds, "Seconds since the first of them was in trouble.");
    describe_gauge!(BLOCKED, "Deliveries that wait behind a retried or failed one with the same ordering key.");
}

/// The deliveries of one channel with one state and error.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ProblemGroup {
    pub(crate) channel: String,
    pub(crate) state: &'static str,
    pub(crate) error: String,
    pub(crate) deliveries: u64,
    pub(crate) blocked: u64,
    pub(crate) is_critical: bool,
    pub(crate) age: Duration,
}

type Labels = (String, &'static str, String);

/// Remembers what was published, so that a problem that has ended becomes zero.
#[derive(Debug, Default)]
pub(crate) struct ProblemGauges(Mutex<BTreeSet<Labels>>);

impl ProblemGauges {
    /// Publishes the groups, and a zero for each of `channels`, so that rules have a value before the first problem.
    pub(crate) fn publish(&self, groups: &[ProblemGroup], channels: &[ChannelName]) {
        let mut now: BTreeMap<Labels, (u64, u64, Duration)> = BTreeMap::new();
        for channel in channels {
            now.insert((channel.to_string(), "retrying", String::new()), Default::default());
        }
        for ProblemGroup { channel, state, error, deliveries, blocked, age, .. } in groups {
            let sum = now.entry((channel.clone(), *state, error.clone())).or_default();
            *sum = (sum.0 + deliveries, sum.1 + blocked, sum.2.max(*age));
        }
        let mut published = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let ended = published.iter().filter(|labels| !now.contains_key(labels)).cloned();
        let ended: Vec<Labels> = ended.collect();
        let mut blocked: BTreeMap<&str, u64> = published.iter().map(|(channel, ..)| (channel.as_str(), 0)).collect();
        for (labels, (deliveries, behind, age)) in &now {
            set(labels, *deliveries as f64, age.as_secs_f64());
            *blocked.entry(&labels.0).or_default() += behind;
        }
        ended.iter().for_each(|labels| set(labels, 0.0, 0.0));
        for (channel, behind) in blocked {
            gauge!(BLOCKED, "channel" => channel.to_owned()).set(behind as f64);
            let is_down = groups.iter().any(|group| group.channel == channel && group.is_critical);
            gauge!(DOWN, "channel" => channel.to_owned()).set(u8::from(is_down));
        }
        *published = now.into_keys().collect();
    }
}

/// Makes the gauges NaN when it is dropped, unless it is forgotten after a successful count.
pub(crate) struct NoProblems<'a>(pub(crate) &'a ProblemGauges);

impl Drop for NoProblems<'_> {
    fn drop(&mut self) {
        for labels in self.0.0.lock().unwrap_or_else(PoisonError::into_inner).iter() {
            set(labels, f64::NAN, f64::NAN);
            gauge!(BLOCKED, "channel" => labels.0.clone()).set(f64::NAN);
            gauge!(DOWN, "channel" => labels.0.clone()).set(f64::NAN);
        }
    }
}

fn set((channel, state, error): &Labels, deliveries: f64, age: f64) {
    let labels = [("channel", channel.clone()), ("state", (*state).to_owned()), ("error", error.clone())];
    gauge!(TROUBLED, &labels).set(deliveries);
    gauge!(AGE, &labels).set(age);
}
