//! Defines and publishes Postrider's metrics. Labels are channel names and words from closed lists, never a
//! destination, client or user.
//!
//! Postrider installs no metrics recorder. The metrics go to the one that the host installed, or nowhere if there is
//! none. docs/monitoring.md describes each metric.
//!
//! These metrics have a match in OpenTelemetry's semantic conventions:
//!
//! | after `postrider_` | OpenTelemetry |
//! | --- | --- |
//! | `deliveries_attempts_total` | `messaging.client.sent.messages`, by `messaging.destination.name` and `error.type` |
//! | `deliveries_send_duration_seconds` | `messaging.client.operation.duration` of the operation `send` |
//! | `claim_deliveries` | `messaging.client.consumed.messages` |
//! | `database_call_duration_seconds` | `db.client.operation.duration` |
//! | `database_errors_total` | the count of `db.client.operation.duration`, by `error.type` |
//! | `database_connections` | `db.client.connection.count`, with the states `used` and `idle` |
//! | `database_connections_max` | `db.client.connection.max` |

mod activity;
mod errors;
mod meters;
mod problems;

use chrono::{DateTime, Utc};
use metrics::{Unit, counter, describe_counter, describe_gauge, describe_histogram, gauge};
use postrider_actors::{ChannelName, ChannelPolicy, FindingCount, FindingKind, PendingCount};

pub(crate) use self::activity::{ActivityCounts, LATENCY_BUCKETS_MS};
pub(crate) use self::errors::count_database_error;
pub(crate) use self::meters::{DatabaseCall, QueueMeters};
pub(crate) use self::problems::{ProblemGauges, ProblemGaugesGuard};

const ATTEMPTS_COUNTER: &str = "postrider_deliveries_attempts_total";
const PENDING_GAUGE: &str = "postrider_deliveries_pending";
const UNSENT_MAIL_COUNTER: &str = "postrider_mail_unsent_total";
const OLDEST_PENDING_AGE_GAUGE: &str = "postrider_deliveries_oldest_pending_age_seconds";
const SEND_DURATION_HISTOGRAM: &str = "postrider_deliveries_send_duration_seconds";
const PICK_UP_DELAY_HISTOGRAM: &str = "postrider_deliveries_pick_up_delay_seconds";
const CLAIM_SIZE_HISTOGRAM: &str = "postrider_claim_deliveries";
const OUTCOME_BATCH_SIZE_HISTOGRAM: &str = "postrider_record_deliveries";

const RELAY_CONNECTIONS_COUNTER: &str = "postrider_smtp_connections_opened_total";
const BULK_RELAY_CONNECTIONS_COUNTER: &str = "postrider_smtp_bulk_connections_opened_total";

const OBSERVER_CALLS_COUNTER: &str = "postrider_observers_heard_total";

const AUDIT_FINDINGS_GAUGE: &str = "postrider_audit_findings";
const LAST_AUDIT_TIME_GAUGE: &str = "postrider_audit_last_success_timestamp_seconds";

const DB_CALL_DURATION_HISTOGRAM: &str = "postrider_database_call_duration_seconds";
const DB_ERRORS_COUNTER: &str = "postrider_database_errors_total";
pub(crate) const DB_CONNECTIONS_GAUGE: &str = "postrider_database_connections";
pub(crate) const MAX_DB_CONNECTIONS_GAUGE: &str = "postrider_database_connections_max";

pub(crate) const ACTORS_GAUGE: &str = "postrider_actors";
pub(crate) const ACTOR_RESTARTS_COUNTER: &str = "postrider_actor_restarts_total";

const MAX_AGE_GAUGE: &str = "postrider_channel_max_age_seconds";
const BUILD_INFO_GAUGE: &str = "postrider_build_info";

/// The buckets of Postrider's histograms, in the unit of each metric. Pass them to the metrics recorder that the host
/// installs. Without buckets, a recorder may publish a histogram as a summary, which cannot be added up over replicas.
pub const HISTOGRAM_BUCKETS: [(&str, &[f64]); 5] = [
    (SEND_DURATION_HISTOGRAM, &[0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 7.5, 10.0, 30.0, 60.0]),
    (
        PICK_UP_DELAY_HISTOGRAM,
        &[0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0, 300.0, 1800.0, 3600.0],
    ),
    (DB_CALL_DURATION_HISTOGRAM, &[0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 60.0]),
    (CLAIM_SIZE_HISTOGRAM, &[0.0, 1.0, 2.0, 5.0, 10.0, 20.0, 50.0, 100.0, 200.0, 500.0]),
    (OUTCOME_BATCH_SIZE_HISTOGRAM, &[1.0, 2.0, 5.0, 10.0, 20.0, 50.0, 100.0, 200.0, 500.0]),
];

/// Describes the metrics, publishes the constant ones and sets the error counters to zero, so that a rate exists before
/// the first error.
pub(crate) fn register_metrics(channels: &[ChannelPolicy]) {
    describe_counter!(
        ATTEMPTS_COUNTER,
        "Attempts by outcome: succeeded, retried, deferred, failed, cancelled, lease_lost."
    );
    describe_histogram!(SEND_DURATION_HISTOGRAM, Unit::Seconds, "Duration of an attempt, until the receiver's answer.");
    describe_histogram!(
        PICK_UP_DELAY_HISTOGRAM,
        Unit::Seconds,
        "Time from when a delivery was ready until it was sent."
    );
    describe_histogram!(CLAIM_SIZE_HISTOGRAM, "Deliveries per claim. Idle claimers look every second and get none.");
    describe_histogram!(OUTCOME_BATCH_SIZE_HISTOGRAM, "Outcomes per write.");

    describe_counter!(
        RELAY_CONNECTIONS_COUNTER,
        "New sessions with a mail relay. Relays are numbered in the order of the settings, from 0."
    );
    describe_counter!(
        BULK_RELAY_CONNECTIONS_COUNTER,
        "New sessions for bulk mail, if it has its own relays. Those are numbered among themselves, from 0."
    );
    describe_counter!(
        UNSENT_MAIL_COUNTER,
        "E-mail deliveries that ended without a message: moot (nothing left to send), no_relay (dropped)."
    );

    describe_gauge!(PENDING_GAUGE, "Deliveries that wait or are being sent, over all replicas.");
    describe_gauge!(
        OLDEST_PENDING_AGE_GAUGE,
        "Seconds since the oldest pending delivery was created or last retried, over all replicas."
    );
    problems::describe_gauges();
    describe_gauge!(
        AUDIT_FINDINGS_GAUGE,
        "Problems that the last audit found in the queue, by kind. The same in all replicas."
    );
    describe_gauge!(LAST_AUDIT_TIME_GAUGE, "Time of the last completed audit, by the database's clock.");

    describe_histogram!(
        DB_CALL_DURATION_HISTOGRAM,
        Unit::Seconds,
        "Duration of the actors' calls to the database, by kind."
    );
    describe_counter!(DB_ERRORS_COUNTER, "Calls to the database that failed, by kind of error.");
    describe_gauge!(DB_CONNECTIONS_GAUGE, "The actors' connections to the database: in_use, idle.");
    describe_gauge!(MAX_DB_CONNECTIONS_GAUGE, "Limit of the actors' connections to the database.");

    describe_gauge!(ACTORS_GAUGE, "Actors of this process by kind and state.");
    describe_counter!(ACTOR_RESTARTS_COUNTER, "Restarts of actors after a failure, by kind.");
    describe_gauge!(MAX_AGE_GAUGE, "Maximum age of a channel's deliveries. Older ones fail unsent.");
    describe_gauge!(BUILD_INFO_GAUGE, "Always 1, with the running version as a label.");

    gauge!(BUILD_INFO_GAUGE, "version" => env!("CARGO_PKG_VERSION")).set(1);
    for channel in channels {
        gauge!(MAX_AGE_GAUGE, "channel" => channel.name.to_string()).set(channel.max_age.as_secs_f64());
    }
    errors::init_counters();
}

/// Sets the counters of a mail channel to zero.
pub(crate) fn init_mail_counters(channel: &ChannelName) {
    for reason in [UnsentReason::Moot, UnsentReason::NoRelay] {
        counter!(UNSENT_MAIL_COUNTER, "channel" => channel.to_string(), "reason" => reason.as_str()).increment(0);
    }
}

/// The lists have separate counters, because sessions for bulk mail would hide that resets go to a spare.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum RelayList {
    Main,
    Bulk,
}

impl RelayList {
    const fn counter_name(self) -> &'static str {
        match self {
            Self::Main => RELAY_CONNECTIONS_COUNTER,
            Self::Bulk => BULK_RELAY_CONNECTIONS_COUNTER,
        }
    }
}

pub(crate) fn init_relay_counters(list: RelayList, relays: usize) {
    for relay in 0..relays {
        counter!(list.counter_name(), "relay" => relay.to_string()).increment(0);
    }
}

/// Counts deliveries that their owner fetched, by the outcome that the owner reported.
pub(crate) fn count_fetched(channel: &ChannelName, succeeded: usize, failed: usize) {
    for (outcome, count) in [("succeeded", succeeded), ("failed", failed)] {
        counter!(ATTEMPTS_COUNTER, "channel" => channel.to_string(), "outcome" => outcome).increment(count as u64);
    }
}

/// Counts a new session with a mail relay. `relay` is the relay's position in its list.
pub(crate) fn count_relay_connection(list: RelayList, relay: usize) {
    counter!(list.counter_name(), "relay" => relay.to_string()).increment(1);
}

/// The reason that a mail delivery ended without a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum UnsentReason {
    /// There was nothing left to send when the delivery was due.
    Moot,
    /// No relay is configured.
    NoRelay,
}

impl UnsentReason {
    const fn as_str(self) -> &'static str {
        match self {
            Self::Moot => "moot",
            Self::NoRelay => "no_relay",
        }
    }
}

pub(crate) fn count_unsent(channel: &ChannelName, reason: UnsentReason) {
    counter!(UNSENT_MAIL_COUNTER, "channel" => channel.to_string(), "reason" => reason.as_str()).increment(1);
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ObserverCallResult {
    Notified,
    Failed,
    Panicked,
    TimedOut,
    /// The observer's queue was full, or the subsystem ended first.
    Missed,
}

impl ObserverCallResult {
    const ALL: [Self; 5] = [Self::Notified, Self::Failed, Self::Panicked, Self::TimedOut, Self::Missed];

    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Notified => "told",
            Self::Failed => "failed",
            Self::Panicked => "panicked",
            Self::TimedOut => "timed_out",
            Self::Missed => "missed",
        }
    }
}

/// Sets the counters of an observer to zero.
pub(crate) fn init_observer_counters(observer: &'static str) {
    describe_counter!(OBSERVER_CALLS_COUNTER, "Outcomes by the result of reporting them to an observer.");
    for result in ObserverCallResult::ALL {
        counter!(OBSERVER_CALLS_COUNTER, "observer" => observer, "outcome" => result.as_str()).increment(0);
    }
}

pub(crate) fn count_observer_call(observer: &'static str, result: ObserverCallResult) {
    counter!(OBSERVER_CALLS_COUNTER, "observer" => observer, "outcome" => result.as_str()).increment(1);
}

/// Publishes a count of pending deliveries. If this guard is dropped without a count, the gauges are NaN until the next
/// count.
pub(crate) struct PendingGaugesGuard<'a>(&'a [ChannelName]);

impl<'a> PendingGaugesGuard<'a> {
    pub(crate) fn new(channels: &'a [ChannelName]) -> Self {
        Self(channels)
    }

    pub(crate) fn publish(self, counts: &[PendingCount]) {
        for count in counts {
            set_pending_gauges(&count.channel, count.pending as f64, count.oldest_age.as_secs_f64());
        }
        std::mem::forget(self);
    }
}

impl Drop for PendingGaugesGuard<'_> {
    fn drop(&mut self) {
        self.0.iter().for_each(|channel| set_pending_gauges(channel, f64::NAN, f64::NAN));
    }
}

fn set_pending_gauges(channel: &ChannelName, pending: f64, oldest: f64) {
    gauge!(PENDING_GAUGE, "channel" => channel.to_string()).set(pending);
    gauge!(OLDEST_PENDING_AGE_GAUGE, "channel" => channel.to_string()).set(oldest);
}

/// Publishes the findings of an audit. If this guard is dropped without findings, the gauges are NaN until the next
/// complete audit.
pub(crate) struct AuditGaugesGuard;

impl AuditGaugesGuard {
    pub(crate) fn publish(self, findings: &[FindingCount], at: DateTime<Utc>) {
        for kind in FindingKind::ALL {
            let of_kind = findings.iter().filter(|finding| finding.kind == kind);
            set_findings_gauge(kind, of_kind.map(|finding| finding.found).sum::<u64>() as f64);
        }
        gauge!(LAST_AUDIT_TIME_GAUGE).set(at.timestamp_millis() as f64 / 1000.0);
        std::mem::forget(self);
    }
}

impl Drop for AuditGaugesGuard {
    fn drop(&mut self) {
        FindingKind::ALL.into_iter().for_each(|kind| set_findings_gauge(kind, f64::NAN));
    }
}

fn set_findings_gauge(kind: FindingKind, found: f64) {
    gauge!(AUDIT_FINDINGS_GAUGE, "kind" => kind.as_str()).set(found);
}
