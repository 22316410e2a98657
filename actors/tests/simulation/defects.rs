//! Tests the checker itself: it must find every deliberate defect of the model queue, by the rule that the defect
//! breaks.

use std::collections::BTreeSet;

use postrider_actors::model::Defect;

use crate::healing::{Broken, Flaw};
use crate::world::{run, run_with};

const MOST_SEEDS: u64 = 300;

/// The violation that must be found for this defect. Others may be found too.
fn breaks(defect: Defect) -> &'static str {
    match defect {
        Defect::RecordWithoutToken | Defect::TokenKept => "IllegalChange",
        Defect::LateOutcomeOverwrites | Defect::RecordedInNameOnly => "RecordedWithoutHolding",
        Defect::ClaimPastHead | Defect::FailureReleasesKey | Defect::SequenceOrder | Defect::RetryMovesToTheEnd => {
            "ClaimedOutOfTurn"
        }
        Defect::HeldKeyIgnored => "ClaimedUnderAnothersLease",
        Defect::ClaimBeforeLeaseEnds => "ClaimedWhileHeld",
        Defect::ClaimBeforeDue => "ClaimedBeforeDue",
        Defect::AttemptNotCounted => "SentWithoutClaim",
        Defect::LeaseByAnothersClock | Defect::SucceededClaimedAgain => "UnexplainedRepeat",
        Defect::LapsedNeverReclaimed | Defect::NextNotWoken => "Stuck",
        Defect::FirstOutcomeForAll | Defect::RetryEndsIt => "SucceededUnsent",
        Defect::GivenBackDropped | Defect::CancelKeepsClaim => "IllegalChange",
        Defect::CancelDropped => "ActWithoutEffect",
        Defect::RolledBackVisible => "RolledBackYetThere",
        Defect::CommitLost => "Lost",
    }
}

/// Runs seeds from 1 on until the expected violation is found. Returns a line for the table, or `None` if no seed finds
/// it.
fn found(defect: Defect) -> Option<String> {
    let mut others = BTreeSet::new();
    (1..=MOST_SEEDS).find_map(|seed| {
        let kinds: BTreeSet<String> = run(seed, Some(defect)).report.violations.iter().map(|one| one.kind()).collect();
        let by_its_rule = kinds.contains(breaks(defect));
        others.extend(kinds.into_iter().filter(|kind| kind != breaks(defect)));
        let others = || others.iter().cloned().collect::<Vec<_>>().join(", ");
        by_its_rule.then(|| format!("{:<24} {:<28} {seed:<6} {}", format!("{defect:?}"), breaks(defect), others()))
    })
}

#[test]
#[ignore = "slow: make test-long"]
fn every_seeded_defect_is_found_by_the_rule_it_breaks() {
    println!("{:<24} {:<28} {:<6} also found by", "defect", "found by", "seeds");
    let mut missed = Vec::new();
    for defect in Defect::ALL {
        match found(defect) {
            Some(line) => println!("{line}"),
            None => missed.push(defect),
        }
    }
    assert!(missed.is_empty(), "not found: {missed:?}");
}

#[test]
fn every_flaw_in_healing_is_found_by_the_rule_it_breaks() {
    for (flaw, rule) in [
        (Flaw::AbortedLeftToRunOut, Broken::NotHealed),
        (Flaw::UnstartedLeftToRunOut, Broken::NotHealed),
        (Flaw::KeyFreedAtOnce, Broken::KeyWentOnEarly),
        (Flaw::SuccessForgotten, Broken::KnownOutcomeLost),
    ] {
        let finds = |seed: &u64| run_with(*seed, None, Some(flaw)).healing.iter().any(|(broken, _)| *broken == rule);
        let seed = (1..=MOST_SEEDS).find(finds);
        println!("{flaw:?}: {rule:?} in seed {seed:?}");
        assert!(seed.is_some(), "not found: {flaw:?}");
    }
}
