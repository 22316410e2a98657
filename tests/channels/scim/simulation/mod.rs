//! A destination can answer 200 and change nothing, so the outcomes of deliveries prove little. This simulation runs
//! the channel against destinations with seeded quirks, outages, edits and restores, and judges by their own stores.
//!
//! `SCIM_SEEDS=0..500` runs other seeds. `SCIM_SEEDS=17` prints that seed's journal, and `SCIM_SHRINK=yes` first drops
//! each step and quirk that its violation does not need.

mod destination;
mod host;
mod judge;
mod quirks;
mod reads;
mod scorecard;
mod sender;
mod store;
mod story;
mod world;
mod writes;

use self::host::Change;
use self::judge::Violation;
use self::quirks::{Quirk, Quirks};
use self::story::{Step, Story};
use self::world::play;
use support::sized;

fn seeds() -> Vec<u64> {
    let Ok(text) = std::env::var("SCIM_SEEDS") else { return sized(0..4, 0..160).collect() };
    match text.split_once("..") {
        Some((first, end)) => (first.parse().unwrap()..end.parse().unwrap()).collect(),
        None => text.split(',').map(|seed| seed.parse().unwrap()).collect(),
    }
}

/// A shorter story with the same first violation.
async fn shrink(mut story: Story) -> Story {
    let Some(violation) = play(&story).await.score.violations.into_iter().next() else { return story };

    for index in (0..story.steps.len()).rev() {
        let mut shorter = story.clone();
        shorter.steps.remove(index);
        if play(&shorter).await.score.violations.contains(&violation) {
            story = shorter;
        }
    }

    for quirk in story.quirks.0.clone() {
        let mut plainer = story.clone();
        plainer.quirks.0.remove(&quirk);
        if play(&plainer).await.score.violations.contains(&violation) {
            story = plainer;
        }
    }
    story
}

#[tokio::test]
async fn each_leaver_loses_access_or_is_named_and_nobody_else_is_harmed() {
    let seeds = seeds();
    let mut failed = Vec::new();

    for seed in &seeds {
        let mut story = Story::from_seed(*seed);
        if std::env::var_os("SCIM_SHRINK").is_some() {
            story = shrink(story).await;
        }

        let played = play(&story).await;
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

/// Ada is hired and joins the millers. The steps follow a minute later.
async fn violations_after(quirks: &[Quirk], steps: &[Step]) -> Vec<Violation> {
    let start = [Change::Hire("ada"), Change::FoundGroup("millers"), Change::Join("ada", "millers")].map(Step::Host);
    let steps = [&[Step::BackUp], &start[..], &[Step::Pass(60)], steps].concat();
    let story = Story { seed: 0, quirks: Quirks(quirks.iter().copied().collect()), steps };
    play(&story).await.score.violations
}

#[tokio::test]
async fn the_judge_finds_the_harm_that_no_client_can_detect() {
    let leave = [Step::Host(Change::Leave("ada", "millers"))];
    let found = violations_after(&[Quirk::HidesMembers, Quirk::SilentlyKeepsOwner], &leave).await;
    assert_eq!(found, [Violation::UnnamedLeaver { who: "ada", group: Some("millers") }]);

    let found = violations_after(&[], &[Step::RestoreInSecret]).await;
    assert_eq!(found, [Violation::LockedOut { who: "ada", group: None }]);

    let disable = [Step::RestoreInSecret, Step::Host(Change::Disable("ada"))];
    let found = violations_after(&[Quirk::NumbersIds], &disable).await;
    assert_eq!(found, [Violation::ChangedStranger("guest1".to_owned())]);
}
