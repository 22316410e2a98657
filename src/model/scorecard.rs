//! Keeps `tests/scorecard.md` equal to the results of the simulations, so that every change of a rule shows as a diff.
//!
//! Each simulation owns the table under one heading. `make scorecard` writes the tables anew.

use std::time::Duration;

use support::scorecard::check_table;

/// The end of one message that its receiver would accept in good times.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Journey {
    pub(crate) recorded: Duration,
    pub(crate) expires: Duration,
    pub(crate) arrived: Option<Duration>,
    /// A person waits for it.
    pub(crate) is_urgent: bool,
}

impl Journey {
    /// A lost message counts until its maximum age, so that losing it never improves a delay.
    fn end(&self) -> Duration {
        self.arrived.unwrap_or(self.expires)
    }
}

/// The results of one rule in all worlds of one kind.
#[derive(Debug, Default)]
pub(crate) struct Score {
    messages: usize,
    lost: usize,
    urgent_delays: Vec<Duration>,
    /// For each world, the time of its last arrival.
    ends: Vec<Duration>,
    tries: usize,
    at_spare: usize,
}

impl Score {
    /// Adds a world. `tries` and `at_spare` also count the messages that no receiver wants.
    pub(crate) fn add(&mut self, journeys: &[Journey], tries: usize, at_spare: usize) {
        self.messages += journeys.len();
        self.lost += journeys.iter().filter(|journey| journey.arrived.is_none()).count();
        let urgent = journeys.iter().filter(|journey| journey.is_urgent);
        self.urgent_delays.extend(urgent.map(|journey| journey.end() - journey.recorded));
        self.ends.extend(journeys.iter().filter_map(|journey| journey.arrived).max());
        self.tries += tries;
        self.at_spare += at_spare;
    }

    fn cells(&self) -> [String; 6] {
        [
            self.lost.to_string(),
            seconds(mean(&self.urgent_delays)),
            seconds(self.urgent_delays.iter().max().copied()),
            seconds(mean(&self.ends)),
            self.tries.to_string(),
            self.at_spare.to_string(),
        ]
    }
}

fn mean(times: &[Duration]) -> Option<Duration> {
    times.iter().sum::<Duration>().checked_div(times.len() as u32)
}

fn seconds(time: Option<Duration>) -> String {
    time.map_or_else(|| "-".to_owned(), |time| format!("{:.0}", time.as_secs_f64()))
}

/// One kind of world.
#[derive(Debug, Default)]
pub(crate) struct Row {
    pub(crate) world: String,
    pub(crate) ours: Score,
    pub(crate) plain: Score,
}

/// Fails unless the scorecard has these rows under the heading.
pub(crate) fn check_rows(heading: &str, rows: &[Row]) {
    let columns =
        ["world", "messages", "lost", "urgent, mean", "urgent, worst", "backlog gone", "tries", "at the spare"];
    let cells = |row: &Row| {
        let pairs = row.ours.cells().into_iter().zip(row.plain.cells());
        let figures = pairs.map(|(ours, plain)| format!("{ours} ({plain})"));
        [row.world.clone(), row.ours.messages.to_string()].into_iter().chain(figures).collect()
    };
    check_table(heading, &columns, &rows.iter().map(cells).collect::<Vec<_>>());
}
