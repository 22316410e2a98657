//! Reads how deliveries ended, and prints that beside the expected results.

use std::io::stdout;
use std::time::{Duration, Instant};

use clap::builder::styling::{AnsiColor, Style};
use sqlx::PgConnection;

use super::{Result, STEP_TIMEOUT, print};
use crate::colour;

/// The width of the table, which is that of a common terminal.
const TABLE_WIDTH: usize = 80;

/// The result that a delivery must have.
#[derive(Clone, Copy)]
pub(super) struct ExpectedResult {
    /// The status, and the last error unless it succeeded: `failed: 400`.
    pub(super) result: &'static str,
    /// How often its message reaches the receiver. More often is no fault, because delivery is at least once.
    pub(super) arrivals: usize,
}

impl ExpectedResult {
    pub(super) const fn succeeds(arrivals: usize) -> Self {
        Self { result: "succeeded", arrivals }
    }

    pub(super) const fn new(result: &'static str, arrivals: usize) -> Self {
        Self { result, arrivals }
    }
}

/// A delivery as it stands in the queue.
#[derive(sqlx::FromRow)]
pub(super) struct DeliveryResult {
    pub(super) id: String,
    result: String,
    attempts: i32,
}

/// Reads an owner's deliveries, in the order of recording. Waits until each has ended or has the `expected` result.
pub(super) async fn wait_until_settled(
    connection: &mut PgConnection,
    owner: &str,
    expected: &str,
) -> Result<Vec<DeliveryResult>> {
    let started_at = Instant::now();
    loop {
        let found: Vec<DeliveryResult> = sqlx::query_as(
            "select d.id::text, d.attempt as attempts,
                    concat_ws(': ', d.status, case when d.status <> 'succeeded' then d.last_error end) as result
               from postrider.deliveries d
              where d.owner = $1
              order by d.ordinal, d.id",
        )
        .bind(owner)
        .fetch_all(&mut *connection)
        .await?;
        let is_settled =
            |delivery: &DeliveryResult| delivery.result == expected || !delivery.result.starts_with("pending");
        if found.iter().all(is_settled) || started_at.elapsed() > STEP_TIMEOUT {
            return Ok(found);
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// The table at the end of a part.
#[derive(Default)]
pub(super) struct ResultsTable(Vec<(String, bool)>);

impl ResultsTable {
    /// Adds the line of a receiver that must have exactly one delivery. `arrivals` counts the messages with a
    /// delivery's id.
    pub(super) fn check_delivery(
        &mut self,
        (name, behaviour): (&str, &str),
        expected: ExpectedResult,
        found: &[DeliveryResult],
        arrivals: impl Fn(&str) -> usize,
    ) {
        let [DeliveryResult { id, result, attempts }] = found else {
            return self.check(&format!("{name} has {} deliveries instead of one", found.len()), false);
        };
        let arrivals = arrivals(id);
        let has_arrived = if expected.arrivals == 0 { arrivals == 0 } else { arrivals >= expected.arrivals };
        let is_expected = *result == expected.result && has_arrived;
        self.check(&format!("{name:10}{behaviour:28}{attempts:>2}{arrivals:>8}  {result}"), is_expected);
        if !is_expected {
            self.check(&format!("{:10}{:30}{:>8}  {}", "", "expected:", expected.arrivals, expected.result), false);
        }
    }

    /// Adds a statement that must be true.
    pub(super) fn check(&mut self, statement: &str, holds: bool) {
        self.0.push((statement.to_owned(), holds));
    }

    /// Prints the table, and returns whether all results are the expected ones.
    pub(super) fn print(self) -> bool {
        print(format_args!("\n{:32}attempts arrived  result", ""));
        for (line, is_expected) in &self.0 {
            let (verdict, colour) = if *is_expected { ("ok", AnsiColor::Green) } else { ("DIFFERS", AnsiColor::Red) };
            let style = if colour::is_enabled(&stdout()) { colour.on_default().bold() } else { Style::new() };
            print(format_args!("{line:width$} {style}{verdict}{style:#}", width = TABLE_WIDTH - 1 - verdict.len()));
        }
        self.0.iter().all(|(_, is_expected)| *is_expected)
    }
}
