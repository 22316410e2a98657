//! Short stories of single faults, so that no change of the seeds' worlds can lose them.

use super::destination::{self, Fault};
use super::host::Change::*;
use super::host::Subject;
use super::judge::Violation;
use super::quirks::Quirk::{self, *};
use super::quirks::Quirks;
use super::sender::Interruption;
use super::stage::Stage;
use super::story::Step::{self, *};
use super::story::Story;
use super::world::{Played, play};

/// Ada and Bea are hired and join the millers, and Cyd is hired. The steps follow two minutes later.
async fn play_after_start(quirks: &[Quirk], steps: &[Step]) -> Played {
    let hires = [Hire("ada"), Hire("bea"), Hire("cyd")].map(Host);
    let joins = [FoundGroup("millers"), Join("ada", "millers"), Join("bea", "millers")].map(Host);
    let steps = [&[BackUp], &hires[..], &joins[..], &[Pass(120)], steps].concat();
    let story = Story { seed: 0, quirks: Quirks(quirks.iter().copied().collect()), steps };
    play(&mut Stage::new().await, &story).await
}

/// No violation, no leaver with access, and no delivery in trouble but those of `failing`.
async fn assert_converges_except(failing: &[Subject], quirks: &[Quirk], steps: &[Step]) {
    let Played { score, in_trouble, journal } = play_after_start(quirks, steps).await;
    let found = (score.violations, score.named_leavers, Vec::from_iter(in_trouble));
    assert_eq!(found, (Vec::new(), 0, failing.to_vec()), "\n{journal}");
}

async fn assert_converges(quirks: &[Quirk], steps: &[Step]) {
    assert_converges_except(&[], quirks, steps).await;
}

/// A leaver may keep access if she is named.
async fn assert_no_violation(quirks: &[Quirk], steps: &[Step]) {
    let Played { score, journal, .. } = play_after_start(quirks, steps).await;
    assert_eq!(score.violations, [], "\n{journal}");
}

const fn outage(fault: Fault, max_requests: Option<u64>, seconds: u64) -> Step {
    Outage(destination::Outage { fault, spared_requests: 0, max_requests, seconds })
}

const fn lasting_defect(subject: Subject, spares_access: bool) -> Step {
    Defect(destination::Defect { subject, spares_access, seconds: u64::MAX })
}

#[tokio::test]
async fn the_judge_finds_the_harm_that_no_client_can_detect() {
    let played = play_after_start(&[HidesMembers, SilentlyKeepsOwner], &[Host(Leave("ada", "millers"))]).await;
    assert_eq!(played.score.violations, [Violation::UnnamedLeaver { who: "ada", group: Some("millers") }]);

    let found = play_after_start(&[], &[RestoreInSecret]).await.score.violations;
    assert!(found.contains(&Violation::LockedOut { who: "ada", group: None }), "{found:?}");
    assert!(found.contains(&Violation::Stale { subject: "millers", attribute: "existence" }), "{found:?}");

    let steps = [AddOwnMember("millers"), Host(Leave("bea", "millers"))];
    let played = play_after_start(&[HasNoPatch, HidesMembers], &steps).await;
    assert!(played.score.violations.contains(&Violation::ErasedMember("millers")), "{}", played.journal);
}

#[tokio::test]
async fn a_secret_restore_with_numbered_ids_harms_no_stranger() {
    let changes = [Disable("ada"), NewFamilyName("bea"), Delete("cyd"), RenameGroup("millers")].map(Host);
    let steps = [&[RestoreInSecret, AddStrangers, AddStrangers], &changes[..]].concat();
    let Played { score, journal, .. } = play_after_start(&[NumbersIds], &steps).await;
    assert!(!score.violations.iter().any(|one| matches!(one, Violation::ChangedStranger(_))), "{journal}");
}

#[tokio::test]
async fn a_member_who_returns_while_reads_lag_gets_her_group_back() {
    let steps = [Host(Leave("bea", "millers")), Pass(0), Host(Join("bea", "millers"))];
    assert_converges(&[ReadsLag(5), ConfirmsWith204], &steps).await;
}

#[tokio::test]
async fn an_account_that_returns_while_reads_lag_is_created_again() {
    assert_converges(&[ReadsLag(5)], &[Host(Delete("cyd")), Pass(0), Host(Hire("cyd"))]).await;
}

#[tokio::test]
async fn a_group_that_returns_while_reads_lag_is_created_again() {
    let returns = [FoundGroup("millers"), Join("ada", "millers"), Join("bea", "millers")].map(Host);
    assert_converges(&[ReadsLag(5)], &[&[Host(DeleteGroup("millers")), Pass(0)], &returns[..]].concat()).await;
}

#[tokio::test]
async fn a_member_who_was_removed_by_hand_can_return() {
    let steps = [Host(Leave("ada", "millers")), Pass(600), EndAccessAndCancel, Host(Join("ada", "millers"))];
    assert_converges(&[SilentlyKeepsOwner], &steps).await;
}

#[tokio::test]
async fn a_cancelled_failure_does_not_fail_the_later_changes_of_its_group() {
    let steps = [Host(Leave("ada", "millers")), Pass(600), CancelFailures, Host(Join("cyd", "millers"))];
    assert_converges(&[SilentlyKeepsOwner], &steps).await;
}

#[tokio::test]
async fn a_join_that_a_restart_of_the_database_interrupts_can_be_undone() {
    let restart = Interrupt(Interruption::DatabaseRestart, 0);
    assert_converges(&[], &[restart, Host(Join("cyd", "millers")), Pass(0), Host(Leave("cyd", "millers"))]).await;
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn changes_of_a_large_group_that_a_crash_interrupts_can_be_undone() {
    let crash = Interrupt(Interruption::Crash, 0);
    let joiner_leaves = [crash, Host(Join("cyd", "millers")), Pass(0), Host(Leave("cyd", "millers")), Pass(300)];
    let leaver_returns = [crash, Host(Leave("bea", "millers")), Pass(0), Host(Join("bea", "millers"))];
    let steps = [&[Host(HireCrowd("millers")), Pass(120)], &joiner_leaves[..], &leaver_returns[..]].concat();
    assert_converges(&[], &steps).await;
}

#[tokio::test]
async fn a_user_whose_outcome_is_lost_still_gets_her_groups() {
    let steps = [Interrupt(Interruption::LostOutcome, 0), Host(Hire("dov")), Host(Join("dov", "millers"))];
    assert_converges(&[], &steps).await;
}

#[tokio::test]
async fn a_refused_name_holds_up_no_revocation() {
    let changes = [NewUserName("cyd"), RenameGroup("millers")].map(Host);
    let steps = [&changes[..], &[Pass(60), Host(Disable("cyd")), Host(Leave("bea", "millers"))]].concat();
    assert_converges_except(&["cyd", "millers"], &[RefusesNewNames], &steps).await;
}

#[tokio::test]
async fn the_backoff_of_an_attribute_holds_up_no_revocation() {
    let spares_access = true;
    let defect = lasting_defect("cyd", spares_access);
    let steps = [defect, Host(NewFamilyName("cyd")), Pass(3000), Host(Disable("cyd")), Pass(300)];
    assert_converges_except(&["cyd"], &[], &steps).await;
}

#[tokio::test]
async fn an_account_that_gets_500_keeps_no_other_person_out_of_its_group() {
    let changes = [Hire("dov"), Join("dov", "millers"), Join("cyd", "millers")].map(Host);
    let spares_access = false;
    let steps = [&[lasting_defect("dov", spares_access)], &changes[..], &[Pass(300)]].concat();
    assert_converges_except(&["dov"], &[], &steps).await;
}

#[tokio::test]
async fn a_leaver_is_named_while_her_revocation_is_retried() {
    assert_no_violation(&[], &[outage(Fault::Unavailable, None, 1000), Host(Disable("cyd")), Pass(300)]).await;
}

#[tokio::test]
async fn a_leaver_whose_creation_has_expired_loses_access() {
    let creation = [Interrupt(Interruption::Crash, 0), Host(Hire("dov")), Pass(0), StopForADay, Pass(0)];
    assert_converges(&[], &[&creation[..], &[Host(Disable("dov"))]].concat()).await;
}

#[tokio::test]
async fn a_leaver_whose_revocation_expires_unsent_is_named() {
    assert_no_violation(&[], &[Host(Disable("cyd")), Host(Leave("bea", "millers")), StopForADay]).await;
}

#[tokio::test]
async fn a_retry_sends_no_attribute_that_the_change_has_not_touched() {
    let steps = [outage(Fault::Unavailable, None, 5), Host(NewFamilyName("cyd"))];
    assert_converges(&[StoresNoAddresses, IsPinnedToPatch], &steps).await;
}

#[tokio::test]
async fn a_leaver_is_not_invited_and_gets_her_group_when_she_returns() {
    let steps =
        [Host(Disable("bea")), Pass(60), Host(NewFamilyName("bea")), SyncAndRead, Pass(60), Host(Enable("bea"))];
    assert_converges(&[DisablingDeletes], &steps).await;
}

#[tokio::test]
async fn old_reads_empty_no_group() {
    assert_converges(&[ReadsLag(15), RemovesAllMembers, ConfirmsWith204], &[Host(Leave("bea", "millers"))]).await;
}

#[tokio::test]
async fn old_reads_erase_no_attribute() {
    assert_converges(&[ReadsLag(60), ConfirmsWith204], &[Host(Disable("cyd"))]).await;
}

#[tokio::test]
async fn a_put_keeps_the_attributes_and_members_of_the_destination() {
    let steps = [AddOwnMember("millers"), Host(NewFamilyName("cyd")), Host(Join("cyd", "millers"))];
    assert_converges(&[HasNoPatch], &steps).await;
}

#[tokio::test]
async fn a_group_of_the_destination_is_not_linked_by_its_name() {
    let steps = [AddGroupNamesake("weavers"), Host(FoundGroup("weavers")), Host(Join("cyd", "weavers"))];
    assert_converges_except(&["weavers"], &[], &steps).await;
}

#[tokio::test]
async fn an_attribute_that_returns_after_a_restart_of_the_database_is_sent_again() {
    let restart = Interrupt(Interruption::DatabaseRestart, 0);
    assert_converges(&[], &[restart, Host(NewFamilyName("cyd")), Pass(0), Host(Reset("cyd"))]).await;
}

#[tokio::test]
async fn a_leaver_whom_a_restore_returns_to_a_group_that_was_renamed_there_is_named() {
    let steps = [RenameGroupThere("millers"), BackUp, Host(Leave("bea", "millers")), Pass(60), Restore];
    assert_no_violation(&[HasNoExternalId, NumbersIds], &steps).await;
}

#[tokio::test]
async fn a_leaver_whom_a_restore_returns_to_a_group_with_its_former_name_is_named() {
    let steps = [BackUp, Host(RenameGroup("millers")), Host(Leave("bea", "millers")), Pass(60), Restore];
    assert_no_violation(&[HasNoExternalId, NumbersIds], &steps).await;
}

#[tokio::test]
async fn a_join_that_only_a_proxy_has_confirmed_twice_is_sent_again() {
    let proxy = outage(Fault::Empty200, Some(2), 5);
    assert_converges(&[ConfirmsWithEmpty200], &[proxy, Host(Join("cyd", "millers"))]).await;
}

#[tokio::test]
async fn a_return_that_a_restart_of_the_database_interrupts_can_be_undone() {
    let restart = Interrupt(Interruption::DatabaseRestart, 0);
    let steps = [Host(Disable("cyd")), Pass(60), restart, Host(Enable("cyd")), Pass(0), Host(Disable("cyd"))];
    assert_converges(&[], &steps).await;
}

#[tokio::test]
async fn a_removal_from_a_small_group_that_a_crash_interrupts_can_be_undone() {
    let crash = Interrupt(Interruption::Crash, 0);
    assert_converges(&[], &[crash, Host(Leave("bea", "millers")), Pass(0), Host(Join("bea", "millers"))]).await;
}

#[tokio::test]
async fn a_retried_join_erases_no_member_whom_the_destination_hides() {
    let steps = [AddOwnMember("millers"), outage(Fault::Empty200, None, 100), Host(Join("cyd", "millers"))];
    assert_converges(&[IsWriteOnly], &steps).await;
}

#[tokio::test]
async fn a_disabling_that_a_proxy_has_confirmed_is_not_proven_by_a_read_from_an_earlier_one() {
    let earlier = [Host(Disable("cyd")), Pass(120), Host(Enable("cyd")), Pass(0)];
    let steps = [outage(Fault::Empty200, Some(1), 5), Host(Disable("cyd"))];
    assert_converges(&[ConfirmsWith204, ReadsLag(5)], &[&earlier[..], &steps].concat()).await;
}
