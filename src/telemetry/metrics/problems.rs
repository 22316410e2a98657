//! Publishes what is wrong now. Labels name the channel, the state and the error, never a receiver.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::time::Duration;

use metrics::{Unit, describe_gauge, gauge};

use crate::model::mutex::IgnorePoison;

const PROBLEM_DELIVERIES_GAUGE: &str = "postrider_deliveries_in_trouble";
const PROBLEM_AGE_GAUGE: &str = "postrider_deliveries_in_trouble_age_seconds";
const BLOCKED_DELIVERIES_GAUGE: &str = "postrider_deliveries_blocked";
const OBSOLETE_DELIVERIES_GAUGE: &str = "postrider_deliveries_obsolete";
const CHANNEL_DOWN_GAUGE: &str = "postrider_channel_down";
const CHANNEL_DEGRADED_GAUGE: &str = "postrider_channel_degraded";
const CHANNEL_HELD_GAUGE: &str = "postrider_channel_held";

pub(super) fn describe_gauges() {
    describe_gauge!(
        CHANNEL_DOWN_GAUGE,
        "1 while nothing is being delivered in the channel, although deliveries are due."
    );
    describe_gauge!(
        CHANNEL_DEGRADED_GAUGE,
        "1 while a large share of the channel's deliveries fails, bounces, is late or is still being retried, and it is not down."
    );
    describe_gauge!(CHANNEL_HELD_GAUGE, "1 while an operator holds the whole channel.");
    describe_gauge!(
        PROBLEM_DELIVERIES_GAUGE,
        "Deliveries that are retrying, failed, held, held_by_customer, held_automatically, paused, unserved or late, by the last error."
    );
    describe_gauge!(PROBLEM_AGE_GAUGE, Unit::Seconds, "Seconds since the first of them was in trouble.");
    describe_gauge!(
        BLOCKED_DELIVERIES_GAUGE,
        "Deliveries that wait behind a retried or failed one with the same ordering key."
    );
    describe_gauge!(
        OBSOLETE_DELIVERIES_GAUGE,
        "Deliveries that failed over a day ago, are erased or past their own maximum age, and block no ordering key."
    );
}

/// A gauge's name and labels.
type SeriesKey = (&'static str, Vec<(&'static str, String)>);

/// The series of the last snapshot. A reload replaces the actors but not the gauges, so this belongs to the process.
static PUBLISHED_SERIES: Mutex<BTreeSet<SeriesKey>> = Mutex::new(BTreeSet::new());

/// The values of one snapshot.
#[derive(Debug, Default)]
pub(crate) struct ProblemGauges(BTreeMap<SeriesKey, f64>);

impl ProblemGauges {
    pub(crate) fn set_channel_state(&mut self, channel: &str, is_down: bool, is_held: bool, is_degraded: bool) {
        *self.value_mut(CHANNEL_DOWN_GAUGE, &[channel]) = is_down.into();
        *self.value_mut(CHANNEL_HELD_GAUGE, &[channel]) = is_held.into();
        *self.value_mut(CHANNEL_DEGRADED_GAUGE, &[channel]) = is_degraded.into();
        // Rules need a value before the first problem.
        self.add([channel, "retrying", ""], 0, 0, Duration::ZERO);
        self.add_obsolete(channel, "", 0);
    }

    pub(crate) fn add_obsolete(&mut self, channel: &str, error: &str, deliveries: u64) {
        let labels = vec![("channel", channel.to_owned()), ("error", error.to_owned())];
        *self.0.entry((OBSOLETE_DELIVERIES_GAUGE, labels)).or_default() += deliveries as f64;
    }

    /// The `labels` are a channel, a state and an error.
    pub(crate) fn add(&mut self, labels: [&str; 3], deliveries: u64, blocked: u64, age: Duration) {
        *self.value_mut(PROBLEM_DELIVERIES_GAUGE, &labels) += deliveries as f64;
        *self.value_mut(BLOCKED_DELIVERIES_GAUGE, &labels[..1]) += blocked as f64;
        let oldest = self.value_mut(PROBLEM_AGE_GAUGE, &labels);
        *oldest = oldest.max(age.as_secs_f64());
    }

    fn value_mut(&mut self, name: &'static str, labels: &[&str]) -> &mut f64 {
        let labels = ["channel", "state", "error"].into_iter().zip(labels.iter().map(ToString::to_string));
        self.0.entry((name, labels.collect())).or_default()
    }

    /// A problem that has ended becomes zero.
    pub(crate) fn publish(self) {
        let mut published = PUBLISHED_SERIES.locked();
        for series @ (name, labels) in published.iter().chain(self.0.keys()) {
            gauge!(*name, labels).set(self.0.get(series).copied().unwrap_or_default());
        }
        *published = self.0.into_keys().collect();
    }
}

/// Makes the gauges NaN when it is dropped, unless it is forgotten after a successful count.
pub(crate) struct ProblemGaugesGuard;

impl Drop for ProblemGaugesGuard {
    fn drop(&mut self) {
        for (name, labels) in PUBLISHED_SERIES.locked().iter() {
            gauge!(*name, labels).set(f64::NAN);
        }
    }
}
