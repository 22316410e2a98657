//! A destination can answer 200 and change nothing, so the outcomes of deliveries prove little. This simulation runs
//! the channel against destinations with seeded quirks, outages, edits and restores, and judges by their own stores.
//!
//! `SCIM_SEEDS=0..500` runs other seeds. `SCIM_SEEDS=17` prints that seed's journal, and `SCIM_SHRINK=yes` first drops
//! each step and quirk that its first violation does not need. `SCIM_SHRINK=LockedOut` chooses the violation.
//! The seeded tests are slow, so `cargo test` needs `-- --ignored` for them.

mod assignments;
mod clock;
mod destination;
mod host;
mod judge;
mod named_stories;
mod quirks;
mod reads;
mod reports;
mod scorecard;
mod sender;
mod stage;
mod store;
mod story;
mod world;
mod writes;

use self::stage::Stage;
use self::story::Story;
use self::world::play;
use support::sized;

fn seeds() -> Vec<u64> {
    let Ok(text) = std::env::var("SCIM_SEEDS") else { return sized(12..20, 0..160).collect() };
    match text.split_once("..") {
        Some((first, end)) => (first.parse().unwrap()..end.parse().unwrap()).collect(),
        None => text.split(',').map(|seed| seed.parse().unwrap()).collect(),
    }
}

/// A shorter story with the same violation: the first of this kind, or of any kind for "yes".
async fn shrink(stage: &mut Stage, mut story: Story, kind: &str) -> Story {
    let mut violations = play(stage, &story).await.score.violations.into_iter();
    let Some(violation) = violations.find(|one| kind == "yes" || format!("{one:?}").starts_with(kind)) else {
        return story;
    };

    // Most steps are needless, so they first go in runs.
    for length in [8, 3, 1] {
        for start in (0..story.steps.len()).step_by(length).rev() {
            let mut shorter = story.clone();
            shorter.steps.drain(start..story.steps.len().min(start + length));
            if play(stage, &shorter).await.score.violations.contains(&violation) {
                story = shorter;
            }
        }
    }

    for quirk in story.quirks.0.clone() {
        let mut plainer = story.clone();
        plainer.quirks.0.remove(&quirk);
        if play(stage, &plainer).await.score.violations.contains(&violation) {
            story = plainer;
        }
    }
    story
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn each_leaver_loses_access_or_is_named_and_nobody_else_is_harmed() {
    let seeds = seeds();
    let mut stage = Stage::new().await;
    let mut failed = Vec::new();

    for seed in &seeds {
        let mut story = Story::from_seed(*seed);
        if let Ok(kind) = std::env::var("SCIM_SHRINK") {
            story = shrink(&mut stage, story, &kind).await;
        }

        let played = play(&mut stage, &story).await;
        let has_failed = !played.score.violations.is_empty();
        if has_failed || seeds.len() == 1 {
            println!("{}", played.journal);
        }
        println!("seed {seed}: {:?}", played.score);
        if has_failed {
            failed.push(*seed);
        }
    }
    assert!(failed.is_empty(), "these seeds have violations: {failed:?}; repeat one with SCIM_SEEDS");
}
