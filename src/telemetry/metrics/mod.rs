//! Defines and publishes Postrider's metrics. Labels are channel names and words from closed lists, never a
//! destination, client or user.
//!
//! Postrider installs no metrics recorder. The metrics go to the one that the host installed, or nowhere if there is
//! none. docs/metrics.md describes each metric.

mod activity;
mod errors;
mod meters;
mod problems;

use chrono::{DateTime, Utc};
use metrics::{Unit, counter, describe_counter, describe_gauge, describe_histogram, gauge};
use postrider_actors::{ChannelName, ChannelPolicy, FindingCount, FindingKind, PendingCount};

pub(crate) use self::activity::{ActivityCounts, BOUNDS};
pub(crate) use self::errors::count_database_error;
pub(crate) use self::meters::{Call, Meters};
pub(crate) use self::problems::{NoProblems, ProblemGauges};

const ATTEMPTS: &str = "postrider_deliveries_attempts_total";
const PENDING: &str = "postrider_deliveries_pending";
const UNSENT: &str = "postrider_mail_unsent_total";
const OLDEST: &str = "postrider_deliveries_oldest_pending_age_seconds";
const SEND: &str = "postrider_deliveries_send_duration_seconds";
const PICK_UP: &str = "postrider_deliveries_pick_up_delay_seconds";
const CLAIMED: &str = "postrider_claim_deliveries";
const RECORDED: &str = "postrider_record_deliveries";

const RELAY_CONNECTIONS: &str = "postrider_smtp_connections_opened_total";

const OBSERVERS: &str = "postrider_observers_heard_total";

const FINDINGS: &str = "postrider_audit_findings";
const AUDITED_AT: &str = "postrider_audit_last_success_timestamp_seconds";

const CALLS: &str = "postrider_database_call_duration_seconds";
const ERRORS: &str = "postrider_database_errors_total";
pub(crate) const CONNECTIONS: &str = "postrider_database_connections";
pub(crate) const MOST_CONNECTIONS: &str = "postrider_database_connections_max";

pub(crate) const ACTORS: &str = "postrider_actors";
pub(crate) const RESTARTS: &str = "postrider_actor_restarts_total";

const MAX_AGE: &str = "postrider_channel_max_age_seconds";
const BUILD: &str = "postrider_build_info";

/// The buckets of Postrider's histograms, in the unit of each metric. Pass them to the metrics recorder that the host
/// installs. Without buckets, a recorder may publish a histogram as a summary, which cannot be added up over replicas.
pub const HISTOGRAM_BUCKETS: [(&str, &[f64]); 5] = [
    (SEND, &[0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 7.5, 10.0, 30.0, 60.0]),
    (PICK_UP, &[0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0, 300.0, 1800.0, 3600.0]),
    (CALLS, &[0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 60.0]),
    (CLAIMED, &[0.0, 1.0, 2.0, 5.0, 10.0, 20.0, 50.0, 100.0, 200.0, 500.0]),
    (RECORDED, &[1.0, 2.0, 5.0, 10.0, 20.0, 50.0, 100.0, 200.0, 500.0]),
];

/// Describes the metrics, publishes the constant ones and sets the error counters to zero, so that a rate exists before
/// the first error.
pub(crate) fn describe(channels: &[ChannelPolicy]) {
    describe_counter!(ATTEMPTS, "Attempts by outcome: succeeded, retried, deferred, failed, cancelled, lease_lost.");
    describe_histogram!(SEND, Unit::Seconds, "Duration of an attempt, until the receiver's answer.");
    describe_histogram!(PICK_UP, Unit::Seconds, "Time from when a delivery was ready until it was sent.");
    describe_histogram!(CLAIMED, "Deliveries per claim. Idle claimers look every second and get none.");
    describe_histogram!(RECORDED, "Outcomes per write.");
    describe_counter!(
        RELAY_CONNECTIONS,
        "New sessions with a mail relay. Relays are numbered in the order of the settings, from 0."
    );
    describe_counter!(
        UNSENT,
        "E-mail deliveries that ended without a message: moot (nothing left to send), no_relay (dropped)."
    );
    describe_gauge!(PENDING, "Deliveries that wait or are being sent, over all replicas.");
    describe_gauge!(
        OLDEST,
        "Seconds since the oldest pending delivery was created or last retried, over all replicas."
    );
    problems::describe();
    describe_gauge!(FINDINGS, "Problems that the last audit found in the queue, by kind. The same in all replicas.");
    describe_gauge!(AUDITED_AT, "Time of the last completed audit, by the database's clock.");
    describe_histogram!(CALLS, Unit::Seconds, "Duration of the actors' calls to the database, by kind.");
    describe_counter!(ERRORS, "Calls to the database that failed, by kind of error.");
    describe_gauge!(CONNECTIONS, "The actors' connections to the database: in_use, idle.");
    describe_gauge!(MOST_CONNECTIONS, "Limit of the actors' connections to the database.");
    describe_gauge!(ACTORS, "Actors of this process by kind and state.");
    describe_counter!(RESTARTS, "Restarts of actors after a failure, by kind.");
    describe_gauge!(MAX_AGE, "Maximum age of a channel's deliveries. Older ones fail unsent.");
    describe_gauge!(BUILD, "Always 1, with the running version as a label.");
    gauge!(BUILD, "version" => env!("CARGO_PKG_VERSION")).set(1);
    for channel in channels {
        gauge!(MAX_AGE, "channel" => channel.name.to_string()).set(channel.max_age.as_secs_f64());
    }
    errors::start();
}

/// Sets the counters of a mail channel to zero.
pub(crate) fn start_mail(channel: &ChannelName, relays: usize) {
    for why in [Unsent::Moot, Unsent::NoRelay] {
        counter!(UNSENT, "channel" => channel.to_string(), "reason" => why.as_str()).increment(0);
    }
    for relay in 0..relays {
        counter!(RELAY_CONNECTIONS, "relay" => relay.to_string()).increment(0);
    }
}

/// Counts deliveries that their owner fetched, by the outcome that the owner reported.
pub(crate) fn count_fetched(channel: &ChannelName, succeeded: usize, failed: usize) {
    for (outcome, count) in [("succeeded", succeeded), ("failed", failed)] {
        counter!(ATTEMPTS, "channel" => channel.to_string(), "outcome" => outcome).increment(count as u64);
    }
}

/// Counts a new session with a mail relay. `relay` is the relay's position in the settings.
pub(crate) fn count_relay_connection(relay: usize) {
    counter!(RELAY_CONNECTIONS, "relay" => relay.to_string()).increment(1);
}

/// The reason that a mail delivery ended without a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Unsent {
    /// There was nothing left to send when the delivery was due.
    Moot,
    /// No relay is configured.
    NoRelay,
}

impl Unsent {
    const fn as_str(self) -> &'static str {
        match self {
            Self::Moot => "moot",
            Self::NoRelay => "no_relay",
        }
    }
}

pub(crate) fn count_unsent(channel: &ChannelName, why: Unsent) {
    counter!(UNSENT, "channel" => channel.to_string(), "reason" => why.as_str()).increment(1);
}

/// The result of calling an observer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Heard {
    Told,
    Failed,
    Panicked,
    TimedOut,
    /// The observer's queue was full, or the subsystem ended first.
    Missed,
}

impl Heard {
    const ALL: [Self; 5] = [Self::Told, Self::Failed, Self::Panicked, Self::TimedOut, Self::Missed];

    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Told => "told",
            Self::Failed => "failed",
            Self::Panicked => "panicked",
            Self::TimedOut => "timed_out",
            Self::Missed => "missed",
        }
    }
}

/// Sets the counters of an observer to zero.
pub(crate) fn describe_observer(observer: &'static str) {
    describe_counter!(OBSERVERS, "Outcomes by the result of reporting them to an observer.");
    for heard in Heard::ALL {
        counter!(OBSERVERS, "observer" => observer, "outcome" => heard.as_str()).increment(0);
    }
}

pub(crate) fn count_heard(observer: &'static str, heard: Heard) {
    counter!(OBSERVERS, "observer" => observer, "outcome" => heard.as_str()).increment(1);
}

/// Publishes a count of pending deliveries. If this guard is dropped without a count, the gauges are NaN until the next
/// count.
pub(crate) struct NoNumbers<'a>(&'a [ChannelName]);

impl<'a> NoNumbers<'a> {
    pub(crate) fn unless_counted(channels: &'a [ChannelName]) -> Self {
        Self(channels)
    }

    pub(crate) fn counted(self, counts: &[PendingCount]) {
        for count in counts {
            publish(&count.channel, count.pending as f64, count.oldest_age.as_secs_f64());
        }
        std::mem::forget(self);
    }
}

impl Drop for NoNumbers<'_> {
    fn drop(&mut self) {
        self.0.iter().for_each(|channel| publish(channel, f64::NAN, f64::NAN));
    }
}

fn publish(channel: &ChannelName, pending: f64, oldest: f64) {
    gauge!(PENDING, "channel" => channel.to_string()).set(pending);
    gauge!(OLDEST, "channel" => channel.to_string()).set(oldest);
}

/// Publishes the findings of an audit. If this guard is dropped without findings, the gauges are NaN until the next
/// complete audit.
pub(crate) struct NoFindings;

impl NoFindings {
    pub(crate) fn audited(self, findings: &[FindingCount], at: DateTime<Utc>) {
        for kind in FindingKind::ALL {
            let of_kind = findings.iter().filter(|finding| finding.kind == kind);
            publish_findings(kind, of_kind.map(|finding| finding.found).sum::<u64>() as f64);
        }
        gauge!(AUDITED_AT).set(at.timestamp_millis() as f64 / 1000.0);
        std::mem::forget(self);
    }
}

impl Drop for NoFindings {
    fn drop(&mut self) {
        FindingKind::ALL.into_iter().for_each(|kind| publish_findings(kind, f64::NAN));
    }
}

fn publish_findings(kind: FindingKind, found: f64) {
    gauge!(FINDINGS, "kind" => kind.as_str()).set(found);
}
