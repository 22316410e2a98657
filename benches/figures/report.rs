//! Collects the figures with their goals, and writes target/bench.json.

use std::path::Path;

use serde::Serialize;
use serde_json::json;

use crate::settings::Settings;
use crate::table;

#[derive(Default)]
pub struct Report {
    figures: Vec<Figure>,
}

#[derive(Debug, Clone, Serialize)]
pub struct Figure {
    pub case: &'static str,
    pub name: String,
    pub unit: &'static str,
    pub median: f64,
    pub min: f64,
    pub max: f64,
    /// The single results, in the order of measurement.
    pub repeats: Vec<f64>,
    pub goal: Option<Goal>,
    pub reached: Option<bool>,
}

#[derive(Debug, Clone, Copy, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Goal {
    AtLeast(f64),
    AtMost(f64),
}

impl Report {
    pub fn add(
        &mut self,
        case: &'static str,
        name: impl Into<String>,
        unit: &'static str,
        repeats: &[f64],
    ) -> &mut Figure {
        let mut sorted = repeats.to_vec();
        sorted.sort_by(f64::total_cmp);
        let (min, max) = (sorted[0], sorted[sorted.len() - 1]);
        let median = (sorted[(sorted.len() - 1) / 2] + sorted[sorted.len() / 2]) / 2.0;
        let (name, repeats) = (name.into(), repeats.to_vec());
        let figure = Figure { case, name, unit, median, min, max, repeats, goal: None, reached: None };
        eprintln!(
            "   {}: {} {unit} ({} to {})",
            figure.name,
            table::number(median),
            table::number(min),
            table::number(max)
        );
        self.figures.push(figure);
        self.figures.last_mut().unwrap()
    }

    /// Adds the ratio of each pair of results that were measured one after the other.
    pub fn ratio(&mut self, case: &'static str, name: impl Into<String>, of: &[f64], to: &[f64]) -> &mut Figure {
        let ratios: Vec<f64> = of.iter().zip(to).map(|(of, to)| of / to).collect();
        self.add(case, name, "×", &ratios)
    }

    /// Prints the table and writes the file.
    pub async fn finish(self, settings: &Settings) {
        println!("{}", table::of(&self.figures));
        let database = support::empty_database().await;
        let server: String = sqlx::query_scalar("select version()").fetch_one(database.pool()).await.unwrap();
        database.close().await;
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("target/bench.json");
        let machine = json!({
            "cores": std::thread::available_parallelism().unwrap(),
            "processor": first("/proc/cpuinfo", "model name"),
            "memory": first("/proc/meminfo", "MemTotal"),
            "kernel": std::fs::read_to_string("/proc/sys/kernel/osrelease").unwrap().trim(),
            "postgresql": server,
        });
        let all = json!({
            "at": chrono::Utc::now(),
            "machine": machine,
            "scale": settings.scale(),
            "figures": self.figures,
        });
        std::fs::write(&file, format!("{all:#}\n")).unwrap();
        let missed = self.figures.iter().filter(|figure| figure.reached == Some(false)).count();
        println!("goals missed: {missed}; every figure with its repeats: {}", file.display());
    }
}

impl Figure {
    pub fn at_least(&mut self, least: f64) {
        (self.goal, self.reached) = (Some(Goal::AtLeast(least)), Some(self.median >= least));
    }

    /// Like [`at_least`](Self::at_least), for every repeat instead of the median.
    pub fn always_at_least(&mut self, least: f64) {
        (self.goal, self.reached) = (Some(Goal::AtLeast(least)), Some(self.min >= least));
    }

    pub fn at_most(&mut self, most: f64) {
        (self.goal, self.reached) = (Some(Goal::AtMost(most)), Some(self.median <= most));
    }
}

/// The value in the first line that begins with `name`.
fn first(file: &str, name: &str) -> String {
    let text = std::fs::read_to_string(file).unwrap_or_default();
    let line = text.lines().find(|line| line.starts_with(name)).and_then(|line| line.split_once(':'));
    line.map_or_else(String::new, |(_, value)| value.trim().to_owned())
}
