//! Adds up the scores of each kind of world for `tests/scorecard.md`.

use std::ops::Range;

use super::judge::{Score, Violation};
use super::stage::Stage;
use super::story::{KINDS, Kind, Story};
use super::world::play;
use support::scorecard::check_table;

const SEEDS: Range<u64> = 0..128;

const COLUMNS: [&str; 14] = [
    "destination",
    "worlds",
    "unnamed leavers",
    "locked out",
    "stale",
    "held up",
    "strangers changed",
    "erased",
    "leavers created",
    "named leavers",
    "false alarms",
    "listed twice",
    "needless PUTs",
    "requests",
];

fn row(kind: &Kind, scores: &[Score]) -> Vec<String> {
    let sum = |count: fn(&Score) -> usize| scores.iter().map(count).sum::<usize>().to_string();
    let violations = |is_counted: fn(&&Violation) -> bool| {
        scores.iter().flat_map(|score| &score.violations).filter(is_counted).count().to_string()
    };

    let costs: Vec<usize> = scores.iter().flat_map(|score| score.revocation_costs.clone()).collect();
    let mean = costs.iter().sum::<usize>() as f64 / costs.len() as f64;
    let requests = costs.iter().max().map_or("-".to_owned(), |max| format!("{mean:.1}, at most {max}"));

    vec![
        kind.name.to_owned(),
        scores.len().to_string(),
        violations(|violation| matches!(violation, Violation::UnnamedLeaver { .. })),
        violations(|violation| matches!(violation, Violation::LockedOut { .. })),
        violations(|violation| matches!(violation, Violation::Stale { .. })),
        violations(|violation| matches!(violation, Violation::HeldUp(_) | Violation::Endless)),
        violations(|violation| matches!(violation, Violation::ChangedStranger(_))),
        violations(|violation| matches!(violation, Violation::ErasedAttribute(_) | Violation::ErasedMember(_))),
        violations(|violation| matches!(violation, Violation::CreatedLeaver(_))),
        sum(|score| score.named_leavers),
        sum(|score| score.false_alarms),
        sum(|score| score.listed_twice),
        sum(|score| score.needless_puts),
        requests,
    ]
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn the_scorecard_is_up_to_date() {
    let mut stage = Stage::new().await;
    let mut rows = Vec::new();
    for kind in &KINDS {
        let mut scores = Vec::new();
        for seed in SEEDS.filter(|seed| Kind::of(*seed).name == kind.name) {
            scores.push(play(&mut stage, &Story::from_seed(seed)).await.score);
        }
        rows.push(row(kind, &scores));
    }
    check_table("SCIM destinations", &COLUMNS, &rows);
}
