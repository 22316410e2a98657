//! Charts of the attempts in a channel, as SVG that needs no script.

use std::time::Duration;

use chrono::{DateTime, Utc};
use serde_json::{Value, json};

use crate::queue::Activity;

/// The size of a chart, in its own units.
const WIDTH: f64 = 720.0;
const HEIGHT: f64 = 120.0;

/// The ranges that the page offers: name, length and the period of one bar.
const RANGES: [(&str, u64, u64); 3] = [("hour", 3_600, 300), ("day", 86_400, 3_600), ("week", 604_800, 21_600)];

/// A range of time, and how it is divided.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Range {
    pub(super) name: &'static str,
    pub(super) length: Duration,
    pub(super) step: Duration,
}

impl Range {
    /// The range of this name, or the last hour.
    pub(super) fn named(name: Option<&str>) -> Self {
        let (name, length, step) = RANGES.into_iter().find(|(known, ..)| Some(*known) == name).unwrap_or(RANGES[0]);
        Self { name, length: Duration::from_secs(length), step: Duration::from_secs(step) }
    }

    /// Links for the page to choose from.
    pub(super) fn choices(self) -> Value {
        RANGES.iter().map(|(name, ..)| json!({ "name": name, "chosen": *name == self.name })).collect()
    }
}

/// The chart of one channel.
pub(super) fn chart(activity: &[Activity], range: Range, now: DateTime<Utc>) -> Value {
    let step = i64::try_from(range.step.as_secs()).unwrap_or(1);
    let bars = i64::try_from(range.length.as_secs()).unwrap_or(0) / step + 1;
    let last = now.timestamp().div_euclid(step);
    let highest = activity.iter().map(|one| one.succeeded + one.retried + one.failed).max().unwrap_or(0).max(1);
    let width = WIDTH / bars as f64;
    let bar = |one: &Activity| {
        let place = bars - 1 - (last - one.began_at.timestamp().div_euclid(step));
        let mut top = HEIGHT;
        let parts =
            [("succeeded", one.succeeded), ("retried", one.retried), ("failed", one.failed)].map(|(name, count)| {
                // A single failure among thousands is still visible.
                let height = if count == 0 { 0.0 } else { (count as f64 / highest as f64 * (HEIGHT - 8.0)).max(2.0) };
                top -= height;
                json!({ "name": name, "y": round(top), "height": round(height) })
            });
        json!({
            "x": round(place as f64 * width + 1.0),
            "width": round(width - 2.0),
            "parts": parts,
            "from": one.began_at.format("%Y-%m-%d %H:%M").to_string(),
            "succeeded": one.succeeded,
            "retried": one.retried,
            "failed": one.failed,
            "shown": (0..bars).contains(&place),
        })
    };
    let all: Vec<&Activity> = activity.iter().collect();
    let total = |count: fn(&Activity) -> i64| activity.iter().map(count).sum::<i64>();
    let took = |share| Activity::quantile(&all, share).map_or_else(|| "over 60 s".to_owned(), length);
    json!({
        "width": WIDTH,
        "height": HEIGHT,
        "bars": activity.iter().map(bar).filter(|bar| bar["shown"] == true).collect::<Value>(),
        "range": range.name,
        "ranges": range.choices(),
        "succeeded": total(|one| one.succeeded),
        "retried": total(|one| one.retried),
        "failed": total(|one| one.failed),
        "any": !activity.is_empty(),
        "half": (total(|one| one.succeeded) > 0).then(|| took(0.5)),
        "most": (total(|one| one.succeeded) > 0).then(|| took(0.99)),
    })
}

fn round(number: f64) -> f64 {
    (number * 10.0).round() / 10.0
}

fn length(duration: Duration) -> String {
    match duration.as_millis() {
        millis @ 0..1_000 => format!("{millis} ms"),
        millis => format!("{} s", millis as f64 / 1_000.0),
    }
}
