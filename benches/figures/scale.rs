//! Measures a large installation: four replicas drain a million deliveries of 10,000 owners beside 10 million finished
//! ones. It needs 15 GB of disk.

use crate::drain::{MIB, once_with};
use crate::growth;
use crate::report::Report;
use crate::rows::{Rows, State};
use crate::settings::Settings;

const OWNERS: i64 = 10_000;
pub const REPLICAS: usize = 4;

pub async fn run(settings: &Settings, report: &mut Report) {
    let (few, million) = (settings.rows(100_000), settings.rows(1_000_000));
    let of_many = |count, state| Rows { owners: OWNERS, ..Rows::of(count, state) };
    let small = async || once_with(&[Rows::due(few)], few, REPLICAS, |_| ()).await.rate;
    let before = small().await;
    let rows = [of_many(10 * million, State::Succeeded), of_many(million, State::Due)];
    let large = once_with(&rows, million, REPLICAS, |_| ()).await;
    let small = [before, small().await];
    report.add("scale", "drain of 1 million beside 10 million finished", "/s", &[large.rate]);
    report
        .ratio("scale", "time for each, to 100,000 in an empty queue", &small, &[large.rate; 2])
        .at_most(growth::GOAL);
    report.add("scale", "peak memory of a replica", "MiB", &[large.memory / MIB]);
}
