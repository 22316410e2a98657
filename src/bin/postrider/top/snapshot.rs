//! Reads the state and the metrics of a running `serve`. Unknown fields are ignored and missing ones get a default,
//! because `serve` may be of another release.

use std::collections::BTreeMap;
use std::time::Instant;

use serde::Deserialize;

use crate::failure::{Exit, Failure};
use crate::serve_client::ServeClient;

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct HealthJson {
    pub(super) version: String,
    pub(super) uptime_seconds: u64,
    pub(super) ready: bool,
    pub(super) reasons: Vec<String>,
    pub(super) connections: ConnectionsJson,
    pub(super) actors: Vec<ActorJson>,
    pub(super) channels: Vec<ChannelJson>,
    pub(super) hears_other_processes: bool,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct ConnectionsJson {
    pub(super) in_use: u32,
    pub(super) most: u32,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct ActorJson {
    pub(super) name: String,
    pub(super) kind: String,
    pub(super) channel: Option<String>,
    pub(super) state: String,
    pub(super) restarts: u64,
    pub(super) last_restart: Option<String>,
    pub(super) since_restart_seconds: Option<f64>,
    pub(super) mailbox_depth: usize,
    pub(super) in_flight: usize,
    pub(super) since_progress_seconds: f64,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct ChannelJson {
    pub(super) name: String,
    pub(super) state: String,
    pub(super) pending: Option<u64>,
    pub(super) oldest_pending_age_seconds: Option<f64>,
}

/// Attempts since the process started.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(super) struct AttemptMetrics {
    pub(super) succeeded: f64,
    /// Retried or failed.
    pub(super) unsuccessful: f64,
}

/// Deliveries of one channel that are retried, have failed or are held.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct ChannelProblem {
    pub(super) channel: String,
    pub(super) state: String,
    pub(super) error: String,
    pub(super) deliveries: f64,
    pub(super) age_seconds: f64,
}

/// The state of `serve` at one moment.
#[derive(Debug, Clone)]
pub(super) struct ServeSnapshot {
    pub(super) at: Instant,
    pub(super) tree: HealthJson,
    pub(super) attempts: BTreeMap<String, AttemptMetrics>,
    pub(super) problems: Vec<ChannelProblem>,
}

impl ServeSnapshot {
    pub(super) async fn fetch(client: &ServeClient) -> Result<Self, Failure> {
        let (_, tree) = client.get("/health/actors").await?;
        let (_, metrics) = client.get("/metrics").await?;
        let tree = serde_json::from_str(&tree).map_err(|error| {
            let what = format!("the server on {} is not `postrider serve`, or is still starting", client.address());
            Failure::new(Exit::Failed, what).because(&error)
        })?;
        Ok(Self { at: Instant::now(), tree, attempts: parse_attempts(&metrics), problems: parse_problems(&metrics) })
    }

    /// Attempts per second since `before`, or since the last start if the counters began again. `None` if the channel
    /// has made no attempt or no time has passed.
    pub(super) fn attempt_rates(&self, before: &Self, channel: &str) -> Option<AttemptMetrics> {
        let seconds = self.at.duration_since(before.at).as_secs_f64();
        let now = self.attempts.get(channel).copied()?;
        let then = before.attempts.get(channel).copied().unwrap_or_default();
        let rate = |now: f64, then: f64| (if now < then { now } else { now - then }) / seconds;
        (seconds > 0.0).then(|| AttemptMetrics {
            succeeded: rate(now.succeeded, then.succeeded),
            unsuccessful: rate(now.unsuccessful, then.unsuccessful),
        })
    }
}

/// The samples of a metric in the text of /metrics: labels and value.
fn parse_samples<'a>(metrics: &'a str, name: &'a str) -> impl Iterator<Item = (&'a str, f64)> {
    let of_metric = metrics.lines().filter_map(move |line| line.strip_prefix(name)?.strip_prefix('{'));
    of_metric.filter_map(|line| line.split_once("} ")).filter_map(|(labels, value)| Some((labels, value.parse().ok()?)))
}

fn label_value<'a>(labels: &'a str, name: &str) -> Option<&'a str> {
    let value = labels.split(',').find_map(|label| label.strip_prefix(name)?.strip_prefix("=\""));
    value.and_then(|value| value.strip_suffix('"'))
}

/// Reads what is wrong now, the most deliveries first.
fn parse_problems(metrics: &str) -> Vec<ChannelProblem> {
    let ages: BTreeMap<&str, f64> = parse_samples(metrics, "postrider_deliveries_in_trouble_age_seconds").collect();
    let problem = |(labels, deliveries): (&str, f64)| {
        let word = |name| label_value(labels, name).map(str::to_owned);
        let channel = word("channel")?;
        let state = word("state")?;
        let error = word("error")?;
        let age_seconds = ages.get(labels).copied().unwrap_or_default();
        // A hold shows before any delivery waits for it.
        (deliveries > 0.0 || (state == "held" && age_seconds > 0.0)).then_some(ChannelProblem {
            channel,
            state,
            error,
            deliveries,
            age_seconds,
        })
    };
    let mut problems: Vec<ChannelProblem> =
        parse_samples(metrics, "postrider_deliveries_in_trouble").filter_map(problem).collect();
    problems.sort_by(|left, right| right.deliveries.total_cmp(&left.deliveries));
    problems
}

/// Reads the attempts of each channel from the text of /metrics.
fn parse_attempts(metrics: &str) -> BTreeMap<String, AttemptMetrics> {
    let mut attempts: BTreeMap<String, AttemptMetrics> = BTreeMap::new();
    for (labels, value) in parse_samples(metrics, "postrider_deliveries_attempts_total") {
        let Some(channel) = label_value(labels, "channel") else { continue };
        let Some(outcome) = label_value(labels, "outcome") else { continue };
        let totals = attempts.entry(channel.to_owned()).or_default();
        match outcome {
            "succeeded" => totals.succeeded += value,
            "retried" | "failed" => totals.unsuccessful += value,
            _ => {}
        }
    }
    attempts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn problems_are_parsed_from_the_metrics() {
        let text = "postrider_deliveries_in_trouble{channel=\"email\",state=\"retrying\",error=\"535\"} 7\n\
                    postrider_deliveries_in_trouble{channel=\"email\",state=\"failed\",error=\"550\"} 0\n\
                    postrider_deliveries_in_trouble_age_seconds{channel=\"email\",state=\"retrying\",error=\"535\"} 90\n";
        let [channel, state, error] = ["email", "retrying", "535"].map(str::to_owned);
        let expected = ChannelProblem { channel, state, error, deliveries: 7.0, age_seconds: 90.0 };
        assert_eq!(parse_problems(text), [expected]);
    }

    #[test]
    fn attempts_are_read_out_of_the_metrics() {
        let text = "# TYPE postrider_deliveries_attempts_total counter\n\
                    postrider_deliveries_attempts_total{channel=\"email\",outcome=\"succeeded\"} 7\n\
                    postrider_deliveries_attempts_total{channel=\"email\",outcome=\"retried\"} 2\n\
                    postrider_deliveries_attempts_total{channel=\"email\",outcome=\"failed\"} 1\n\
                    postrider_deliveries_attempts_total{channel=\"email\",outcome=\"deferred\"} 9\n";
        let expected = AttemptMetrics { succeeded: 7.0, unsuccessful: 3.0 };
        assert_eq!(parse_attempts(text), BTreeMap::from([("email".to_owned(), expected)]));
    }
}
