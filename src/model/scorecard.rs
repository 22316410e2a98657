//! Keeps `tests/scorecard.md` equal to the results of the simulations, so that every change of a rule shows as a diff.
//!
//! Each simulation owns the table under one heading. `make scorecard` writes the tables anew.

use std::time::Duration;

use support::scorecard::check_table;

/// The end of one message that its receiver would accept in good times.
#[derive(Debug, Clone, Copy)]
pub(crate) struct MessageTimeline {
    pub(crate) recorded_at: Duration,
    pub(crate) expires_at: Duration,
    pub(crate) arrived_at: Option<Duration>,
    /// A person waits for it.
    pub(crate) is_urgent: bool,
}

impl MessageTimeline {
    /// A lost message counts until its maximum age, so that losing it never improves a delay.
    fn ended_at(&self) -> Duration {
        self.arrived_at.unwrap_or(self.expires_at)
    }
}

/// The results of one rule in all worlds of one kind.
#[derive(Debug, Default)]
pub(crate) struct Score {
    messages: usize,
    lost: usize,
    urgent_delays: Vec<Duration>,
    /// For each world, the time of its last arrival.
    last_arrivals: Vec<Duration>,
    tries: usize,
    tries_at_spare_relay: usize,
}

impl Score {
    /// Adds a world. `tries` and `at_spare` also count the messages that no receiver wants.
    pub(crate) fn add_run(&mut self, timelines: &[MessageTimeline], tries: usize, at_spare: usize) {
        self.messages += timelines.len();
        self.lost += timelines.iter().filter(|timeline| timeline.arrived_at.is_none()).count();
        let urgent = timelines.iter().filter(|timeline| timeline.is_urgent);
        self.urgent_delays.extend(urgent.map(|timeline| timeline.ended_at() - timeline.recorded_at));
        self.last_arrivals.extend(timelines.iter().filter_map(|timeline| timeline.arrived_at).max());
        self.tries += tries;
        self.tries_at_spare_relay += at_spare;
    }

    fn format_cells(&self) -> [String; 6] {
        [
            self.lost.to_string(),
            format_seconds(mean(&self.urgent_delays)),
            format_seconds(self.urgent_delays.iter().max().copied()),
            format_seconds(mean(&self.last_arrivals)),
            self.tries.to_string(),
            self.tries_at_spare_relay.to_string(),
        ]
    }
}

fn mean(times: &[Duration]) -> Option<Duration> {
    times.iter().sum::<Duration>().checked_div(times.len() as u32)
}

fn format_seconds(time: Option<Duration>) -> String {
    time.map_or_else(|| "-".to_owned(), |time| format!("{:.0}", time.as_secs_f64()))
}

/// One kind of world.
#[derive(Debug, Default)]
pub(crate) struct ScorecardRow {
    pub(crate) world: String,
    pub(crate) ours: Score,
    pub(crate) baseline: Score,
}

/// Fails unless the scorecard has these rows under the heading.
pub(crate) fn check_rows(heading: &str, rows: &[ScorecardRow]) {
    let columns =
        ["world", "messages", "lost", "urgent, mean", "urgent, worst", "backlog gone", "tries", "at the spare"];
    let cells = |row: &ScorecardRow| {
        let pairs = row.ours.format_cells().into_iter().zip(row.baseline.format_cells());
        let figures = pairs.map(|(ours, baseline)| format!("{ours} ({baseline})"));
        [row.world.clone(), row.ours.messages.to_string()].into_iter().chain(figures).collect()
    };
    check_table(heading, &columns, &rows.iter().map(cells).collect::<Vec<_>>());
}
