//! Charts of attempts, as SVG that needs no script. Horizontal positions are in percent, so that a chart fits any width
//! and its labels keep their size.

use std::collections::BTreeMap;
use std::time::Duration;

use chrono::{DateTime, Utc};
use serde_json::{Value, json};

use super::fields::{FormField, build_query};
use crate::queue::{Activity, Counted};

const PLOT_HEIGHT_PX: f64 = 120.0;
/// Replicas count attempts in periods of so many seconds.
const BUCKET_SECONDS: i64 = 300;

/// A range of time, and how it is divided. Times are in seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct TimeRange {
    name: &'static str,
    length: i64,
    /// The time of one bar, also in words.
    step: (i64, &'static str),
    /// The time between two labels, and their format.
    tick: (i64, &'static str),
}

const TIME_RANGES: [TimeRange; 3] = [
    TimeRange { name: "hour", length: 3_600, step: (BUCKET_SECONDS, "5 minutes"), tick: (600, "%H:%M") },
    TimeRange { name: "day", length: 86_400, step: (3_600, "hour"), tick: (10_800, "%H:%M") },
    TimeRange { name: "week", length: 604_800, step: (21_600, "6 hours"), tick: (86_400, "%b %-d") },
];

impl TimeRange {
    /// The range of this name, or the last hour.
    pub(super) fn from_name(name: Option<&str>) -> Self {
        TIME_RANGES.into_iter().find(|range| Some(range.name) == name).unwrap_or(TIME_RANGES[0])
    }

    pub(super) const fn name(self) -> &'static str {
        self.name
    }

    pub(super) const fn length(self) -> Duration {
        Duration::from_secs(self.length.unsigned_abs())
    }

    pub(super) const fn step(self) -> Duration {
        Duration::from_secs(self.step.0.unsigned_abs())
    }
}

/// The chart of the sum of `activity`. The links to other ranges keep `fields`.
pub(super) fn build_chart(activity: &[Activity], range: TimeRange, now: DateTime<Utc>, fields: &[FormField]) -> Value {
    let step = range.step.0;
    let first_period = (now.timestamp() - range.length + BUCKET_SECONDS).div_euclid(step);
    let last_period = now.timestamp().div_euclid(step);

    let mut periods: BTreeMap<i64, [i64; 3]> = BTreeMap::new();
    for bucket in activity {
        let [succeeded, retried, failed] = periods.entry(bucket.began_at.timestamp().div_euclid(step)).or_default();
        (*succeeded, *retried, *failed) =
            (*succeeded + bucket.succeeded, *retried + bucket.retried, *failed + bucket.failed);
    }
    periods.retain(|period, _| (first_period..=last_period).contains(period));

    let axis_max = y_axis_max(periods.values().map(|counts| counts.iter().sum()).max().unwrap_or(0));
    let width = 100.0 / (last_period - first_period + 1) as f64;
    let left_edge = |period: i64| (period - first_period) as f64 * width;
    let label = |period: i64, format: &str| {
        DateTime::from_timestamp(period * step, 0).unwrap_or_default().format(format).to_string()
    };

    let bars = periods.iter().map(|(period, counts)| {
        let [succeeded, retried, failed] = *counts;
        json!({
            "x": round_to_hundredths(left_edge(*period) + width * 0.12),
            "width": round_to_hundredths(width * 0.76),
            "parts": stack_bar_segments(*counts, axis_max),
            "from": label(*period, "%b %-d %H:%M"),
            "succeeded": format_count(succeeded),
            "retried": format_count(retried),
            "failed": format_count(failed),
        })
    });

    let (tick_seconds, format) = range.tick;
    let ticks = (first_period..=last_period).filter(|period| period * step % tick_seconds == 0).map(|period| {
        let minor = period * step / tick_seconds % 2 == 1;
        let x = round_to_hundredths(left_edge(period));
        json!({ "x": x, "below": PLOT_HEIGHT_PX + 4.0, "label": label(period, format), "minor": minor })
    });
    let levels = [(0, PLOT_HEIGHT_PX), (axis_max / 2, PLOT_HEIGHT_PX / 2.0), (axis_max, 0.0)];

    let ranges = TIME_RANGES.map(|TimeRange { name, .. }| {
        json!({ "name": name, "chosen": name == range.name, "query": build_query(fields, &[("range", name)]) })
    });
    let total = |outcome_index: usize| format_count(periods.values().map(|counts| counts[outcome_index]).sum());
    json!({
        "height": PLOT_HEIGHT_PX,
        "bars": bars.collect::<Value>(),
        "ticks": ticks.collect::<Value>(),
        "levels": levels.map(|(count, y)| json!({ "y": y, "label": format_compact_count(count) })),
        "range": range.name,
        "ranges": ranges,
        "step": range.step.1,
        "succeeded": total(0),
        "retried": total(1),
        "failed": total(2),
        "any": !periods.is_empty(),
        // `build_chart_with_latency` fills in `half` and `most`: the median and the 99th percentile.
        "half": null,
        "most": null,
        "limit": null,
    })
}

/// Like [`build_chart`], with the times from due to delivered, which are known for whole channels.
pub(super) fn build_chart_with_latency(activity: &[Activity], range: TimeRange, now: DateTime<Utc>) -> Value {
    let mut chart = build_chart(activity, range, now, &[]);
    if activity.iter().any(|bucket| bucket.succeeded > 0) {
        let all: Vec<&Activity> = activity.iter().collect();
        for (name, share) in [("half", 0.5), ("most", 0.99)] {
            chart[name] = format_latency_bound(Activity::quantile(&all, share)).into();
        }
    }
    chart
}

/// The parts of one bar, from the bottom up.
fn stack_bar_segments(counts: [i64; 3], top: i64) -> Value {
    let mut y = PLOT_HEIGHT_PX;
    let parts = ["succeeded", "retried", "failed"].into_iter().zip(counts).filter(|(_, count)| *count > 0);
    let part = |(name, count): (&str, i64)| {
        // A single failure among thousands is still visible.
        let height = (count as f64 / top as f64 * PLOT_HEIGHT_PX).max(2.0);
        y -= height;
        json!({ "name": name, "y": round_to_hundredths(y), "height": round_to_hundredths(height) })
    };
    parts.map(part).collect()
}

/// A round number at or above `highest` whose half is a whole number.
fn y_axis_max(highest: i64) -> i64 {
    let larger = (0..17).flat_map(|power| [10, 16, 20, 30, 40, 60, 80].map(|digits| digits * 10_i64.pow(power)));
    [2, 4, 6, 8].into_iter().chain(larger).find(|top| *top >= highest).unwrap_or(highest)
}

fn round_to_hundredths(number: f64) -> f64 {
    (number * 100.0).round() / 100.0
}

fn format_count(count: i64) -> String {
    Counted { least: count.unsigned_abs(), more: false }.to_string()
}

fn format_compact_count(count: i64) -> String {
    match count {
        ..1_000 => count.to_string(),
        1_000..1_000_000 => format!("{}k", count as f64 / 1e3),
        _ => format!("{}M", count as f64 / 1e6),
    }
}

fn format_latency_bound(bound: Option<Duration>) -> String {
    match bound.map(|bound| bound.as_millis()) {
        Some(millis @ 0..1_000) => format!("up to {millis} ms"),
        Some(millis) => format!("up to {} s", millis as f64 / 1_000.0),
        None => "over a minute".to_owned(),
    }
}
