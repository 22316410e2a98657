//! The laws of a queue. Each law is a guarantee, and its name is the name of the test that runs it.
#![allow(missing_docs, clippy::unwrap_used)]

use std::collections::HashSet;
use std::num::NonZeroUsize;
use std::time::Duration;

use super::{Harness, Look, Wish, channel, channel_named, wishes};
use crate::ids::{ClaimToken, DeliveryId};
use crate::outcome::{Settled, Status, Verdict};
use crate::policy::Retention;
use crate::ports::{Ended, Lease, Queue, RecordOptions, Recorded, Search};
use crate::reason::Reason;

const LEASE_DURATION: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3600);
const DAY: Duration = Duration::from_secs(86_400);
/// Longer than clocks differ and tests take, but shorter than any time that a law measures.
const TIME_MARGIN: Duration = Duration::from_secs(20);
const CONNECTION_ERROR: Reason = Reason::Connection;

type EffectOf<H> = <<H as Harness>::Queue as Queue>::Effect;

async fn claim<H: Harness>(harness: &H, slots: usize) -> Vec<Lease> {
    let slots = NonZeroUsize::new(slots).unwrap_or(NonZeroUsize::MIN);
    harness.queue().claim(&channel().name, slots, LEASE_DURATION, Search::All).await.unwrap()
}

async fn claim_one<H: Harness>(harness: &H) -> Lease {
    let mut leases = claim(harness, 10).await;
    assert_eq!(leases.len(), 1, "one claimable delivery expected");
    leases.remove(0)
}

async fn assert_nothing_claimable<H: Harness>(harness: &H) {
    let ids: Vec<_> = claim(harness, 10).await.into_iter().map(|lease| lease.delivery.id).collect();
    assert_eq!(ids, [], "nothing should be claimable");
}

async fn write_outcomes<H: Harness>(harness: &H, ended: Vec<Ended<EffectOf<H>>>) -> Recorded {
    harness.queue().record(&channel(), &ended, RecordOptions::default()).await.unwrap()
}

async fn write_outcome<H: Harness>(harness: &H, lease: &Lease, verdict: Verdict) -> Settled {
    write_outcomes(harness, vec![lease.ended(verdict)]).await.settled[0]
}

async fn read_row<H: Harness>(harness: &H, id: DeliveryId) -> Look {
    harness.look(id).await.unwrap()
}

async fn status<H: Harness>(harness: &H, id: DeliveryId) -> Status {
    read_row(harness, id).await.status
}

fn retry_verdict(wait: Duration) -> Verdict {
    Verdict::Retry { reason: CONNECTION_ERROR, wait, owner_waits: None }
}

const FAILED_VERDICT: Verdict = Verdict::Failed { reason: CONNECTION_ERROR };

pub async fn a_claim_takes_the_longest_due_first_and_no_more_than_was_asked_for<H: Harness>(harness: H) {
    let mut recorded = Vec::new();
    for _ in 0..3 {
        recorded.extend(harness.record(wishes(1, None)).await);
        harness.let_pass(Duration::from_secs(1)).await;
    }
    let first: HashSet<_> = claim(&harness, 2).await.into_iter().map(|lease| lease.delivery.id).collect();
    assert_eq!(first, HashSet::from([recorded[0], recorded[1]]));
    assert_eq!(claim_one(&harness).await.delivery.id, recorded[2]);
}

pub async fn a_claim_gives_each_delivery_a_token_of_its_own_and_counts_the_attempt<H: Harness>(harness: H) {
    harness.record(wishes(5, None)).await;
    let leases = claim(&harness, 10).await;
    let tokens: HashSet<ClaimToken> = leases.iter().map(|lease| lease.token).collect();
    assert_eq!(tokens.len(), 5);
    for lease in &leases {
        assert_eq!((lease.attempt, lease.attempt_since_retry), (1, 1));
        assert!(lease.age < TIME_MARGIN);
        assert_eq!(read_row(&harness, lease.delivery.id).await.attempts, 1);
    }
}

pub async fn a_leased_delivery_is_claimed_again_only_when_its_lease_has_ended<H: Harness>(harness: H) {
    harness.record(wishes(1, None)).await;
    let first = claim_one(&harness).await;
    harness.let_pass(LEASE_DURATION - TIME_MARGIN).await;
    assert_nothing_claimable(&harness).await;
    harness.let_pass(TIME_MARGIN).await;
    let second = claim_one(&harness).await;
    assert_eq!(second.delivery, first.delivery);
    assert_eq!(second.attempt, 2);
    assert_ne!(second.token, first.token);
}

pub async fn an_outcome_is_recorded_only_where_its_token_still_holds_the_row<H: Harness>(harness: H) {
    harness.record(wishes(1, None)).await;
    let first = claim_one(&harness).await;
    harness.let_pass(LEASE_DURATION).await;
    let second = claim_one(&harness).await;
    assert_eq!(write_outcome(&harness, &first, FAILED_VERDICT).await, Settled::LeaseLost);
    assert_eq!(status(&harness, first.delivery.id).await, Status::Pending);
    assert_eq!(write_outcome(&harness, &second, Verdict::Succeeded).await, Settled::Recorded(Status::Succeeded));
    // The token that held the row holds it no longer.
    assert_eq!(write_outcome(&harness, &second, FAILED_VERDICT).await, Settled::LeaseLost);
    let row = read_row(&harness, first.delivery.id).await;
    assert_eq!(row, Look { status: Status::Succeeded, attempts: 2, last_error: None });
}

pub async fn one_batch_records_each_outcome_by_its_own_token<H: Harness>(harness: H) {
    harness.record(wishes(4, None)).await;
    let mut leases = claim(&harness, 4).await;
    let stolen = leases[1].clone();
    leases[1].token = ClaimToken::generate();
    let verdicts = [Verdict::Succeeded, Verdict::Succeeded, FAILED_VERDICT, retry_verdict(HOUR / 2)];
    let batch = leases.iter().zip(verdicts).map(|(lease, verdict)| lease.ended(verdict)).collect();
    let settled = write_outcomes(&harness, batch).await.settled;
    assert_eq!(
        settled,
        [
            Settled::Recorded(Status::Succeeded),
            Settled::LeaseLost,
            Settled::Recorded(Status::Failed),
            Settled::Recorded(Status::Pending)
        ]
    );
    assert_eq!(read_row(&harness, leases[2].delivery.id).await.last_error, Some(CONNECTION_ERROR));
    assert_eq!(write_outcome(&harness, &stolen, Verdict::Succeeded).await, Settled::Recorded(Status::Succeeded));
}

/// An operator cancels and retries a delivery during its attempt, so two attempts of it end together.
pub async fn two_attempts_of_one_delivery_are_recorded_each_by_its_own_token<H: Harness>(harness: H) {
    let id = harness.record(wishes(1, None)).await[0];
    let first = claim_one(&harness).await;
    assert!(harness.cancel(id).await && harness.retry(id).await);
    let second = claim_one(&harness).await;
    let both = vec![first.ended(FAILED_VERDICT), second.ended(Verdict::Succeeded)];
    let settled = write_outcomes(&harness, both).await.settled;
    assert_eq!(settled, [Settled::LeaseLost, Settled::Recorded(Status::Succeeded)]);
}

pub async fn a_retry_waits_its_time<H: Harness>(harness: H) {
    harness.record(wishes(1, None)).await;
    let first = claim_one(&harness).await;
    assert_eq!(write_outcome(&harness, &first, retry_verdict(HOUR / 2)).await, Settled::Recorded(Status::Pending));
    harness.let_pass(HOUR / 2 - TIME_MARGIN).await;
    assert_nothing_claimable(&harness).await;
    harness.let_pass(TIME_MARGIN).await;
    assert_eq!(claim_one(&harness).await.attempt, 2);
}

pub async fn a_retry_due_within_max_age_is_kept_and_one_later_fails<H: Harness>(harness: H) {
    harness.record(wishes(2, None)).await;
    let leases = claim(&harness, 2).await;
    harness.let_pass(HOUR / 2).await;
    let kept = write_outcome(&harness, &leases[0], retry_verdict(HOUR / 2 - TIME_MARGIN)).await;
    assert_eq!(kept, Settled::Recorded(Status::Pending));
    let later = write_outcome(&harness, &leases[1], retry_verdict(HOUR / 2 + Duration::from_millis(1))).await;
    assert_eq!(later, Settled::Recorded(Status::Failed));
    let row = read_row(&harness, leases[1].delivery.id).await;
    assert_eq!((row.status, row.last_error), (Status::Failed, Some(CONNECTION_ERROR)));
}

pub async fn a_deferral_gives_its_attempt_back_and_is_bounded_by_max_age<H: Harness>(harness: H) {
    let id = harness.record(wishes(1, None)).await[0];
    let first = claim_one(&harness).await;
    let defer = Verdict::Defer { reason: Reason::UnreadablePayload, wait: 10 * HOUR };
    assert_eq!(write_outcome(&harness, &first, defer).await, Settled::Recorded(Status::Pending));
    let deferred = read_row(&harness, id).await;
    let reason = Some(Reason::UnreadablePayload);
    assert_eq!(deferred, Look { status: Status::Pending, attempts: 0, last_error: reason });
    harness.let_pass(HOUR - TIME_MARGIN).await;
    assert_nothing_claimable(&harness).await;
    harness.let_pass(TIME_MARGIN).await;
    let second = claim_one(&harness).await;
    assert_eq!(second.attempt, 1);
    assert!(second.age >= HOUR);
}

pub async fn deliveries_of_a_key_are_claimed_one_at_a_time_in_commit_order<H: Harness>(harness: H) {
    let mut recorded = harness.record(wishes(2, Some("key"))).await;
    recorded.extend(harness.record(wishes(2, Some("key"))).await);
    for expected in recorded {
        let lease = claim_one(&harness).await;
        assert_eq!(lease.delivery.id, expected);
        assert_nothing_claimable(&harness).await;
        let recorded = write_outcomes(&harness, vec![lease.ended(Verdict::Succeeded)]).await;
        assert_eq!(recorded.settled, [Settled::Recorded(Status::Succeeded)]);
        harness.let_pass(Duration::from_secs(1)).await;
    }
    assert_nothing_claimable(&harness).await;
    // A key whose deliveries have all ended can be used again.
    let again = harness.record(wishes(1, Some("key"))).await[0];
    assert_eq!(claim_one(&harness).await.delivery.id, again);
}

pub async fn keys_and_unordered_deliveries_do_not_wait_for_each_other<H: Harness>(harness: H) {
    let one = harness.record(wishes(3, Some("one"))).await;
    let other = harness.record(wishes(3, Some("other"))).await;
    let unordered = harness.record(wishes(3, None)).await;
    let claimed: HashSet<_> = claim(&harness, 20).await.into_iter().map(|lease| lease.delivery.id).collect();
    let mut expected: HashSet<_> = unordered.into_iter().collect();
    expected.extend([one[0], other[0]]);
    assert_eq!(claimed, expected);
}

pub async fn a_waiting_retry_holds_back_its_key<H: Harness>(harness: H) {
    let recorded = harness.record(wishes(2, Some("key"))).await;
    let first = claim_one(&harness).await;
    let wait = retry_verdict(HOUR / 2);
    assert_eq!(write_outcome(&harness, &first, wait).await, Settled::Recorded(Status::Pending));
    harness.let_pass(HOUR / 4).await;
    assert_nothing_claimable(&harness).await;
    harness.let_pass(HOUR / 4).await;
    assert_eq!(claim_one(&harness).await.delivery.id, recorded[0]);
}

/// The receiver was removed. The delivery ends without a retry, and the next one of its key follows.
pub async fn what_nobody_is_there_to_have_ends_cancelled_and_holds_back_no_key<H: Harness>(harness: H) {
    let recorded = harness.record(wishes(2, Some("key"))).await;
    let head = claim_one(&harness).await;
    let nobody = Verdict::Cancelled { reason: Reason::ReceiverRemoved };
    let done = write_outcomes(&harness, vec![head.ended(nobody)]).await;
    assert_eq!((done.settled, done.released), (vec![Settled::Recorded(Status::Cancelled)], 1));
    let reason = Some(Reason::ReceiverRemoved);
    assert_eq!(
        read_row(&harness, recorded[0]).await,
        Look { status: Status::Cancelled, attempts: 1, last_error: reason }
    );
    assert_eq!(claim_one(&harness).await.delivery.id, recorded[1]);
}

async fn set_up_key_with_failed_head<H: Harness>(harness: &H) -> Vec<DeliveryId> {
    let recorded = harness.record(wishes(3, Some("key"))).await;
    let head = claim_one(harness).await;
    assert_eq!(write_outcome(harness, &head, FAILED_VERDICT).await, Settled::Recorded(Status::Failed));
    harness.let_pass(10 * DAY).await;
    assert_nothing_claimable(harness).await;
    recorded
}

pub async fn a_failure_holds_back_its_key_until_it_is_retried<H: Harness>(harness: H) {
    let recorded = set_up_key_with_failed_head(&harness).await;
    assert!(harness.retry(recorded[0]).await);
    let head = claim_one(&harness).await;
    assert_eq!(head.delivery.id, recorded[0]);
    let done = write_outcomes(&harness, vec![head.ended(Verdict::Succeeded)]).await;
    assert_eq!(done.released, 1);
    assert_eq!(claim_one(&harness).await.delivery.id, recorded[1]);
}

pub async fn a_failure_holds_back_its_key_until_it_is_cancelled<H: Harness>(harness: H) {
    let recorded = set_up_key_with_failed_head(&harness).await;
    assert!(harness.cancel(recorded[0]).await);
    assert_eq!(claim_one(&harness).await.delivery.id, recorded[1]);
}

pub async fn cancelling_one_that_waits_behind_a_failure_releases_nothing<H: Harness>(harness: H) {
    let recorded = set_up_key_with_failed_head(&harness).await;
    assert!(harness.cancel(recorded[1]).await);
    assert_nothing_claimable(&harness).await;
    assert!(harness.cancel(recorded[0]).await);
    assert_eq!(claim_one(&harness).await.delivery.id, recorded[2]);
}

/// Each attempt is counted at its claim. So a delivery that kills its worker every time still backs off.
pub async fn a_delivery_that_outlives_its_workers_backs_off_and_ends_by_max_age<H: Harness>(harness: H) {
    harness.record(wishes(1, None)).await;
    let mut lease = claim_one(&harness).await;
    let mut waited = Vec::new();
    while lease.age <= channel().max_age {
        let mut leases_passed = 0;
        lease = loop {
            harness.let_pass(LEASE_DURATION).await;
            leases_passed += 1;
            if let Some(next) = claim(&harness, 10).await.pop() {
                break next;
            }
        };
        waited.push(leases_passed);
    }
    assert_eq!(waited, [1, 2, 4, 8, 16, 32], "leases until the next attempt");
    let failed = Verdict::Failed { reason: Reason::Expired };
    assert_eq!(write_outcome(&harness, &lease, failed).await, Settled::Recorded(Status::Failed));
}

/// Retries that a receiver asked for do not lengthen leases. One lost worker costs one lease, whatever came before.
pub async fn a_worker_lost_after_many_retries_costs_one_lease<H: Harness>(harness: H) {
    harness.record(wishes(1, None)).await;
    for _ in 0..4 {
        let lease = claim_one(&harness).await;
        let retry = Verdict::Retry { reason: Reason::Connection, wait: Duration::from_secs(1), owner_waits: None };
        assert_eq!(write_outcome(&harness, &lease, retry).await, Settled::Recorded(Status::Pending));
        harness.let_pass(Duration::from_secs(2)).await;
    }
    claim_one(&harness).await;
    for leases in [1, 2] {
        harness.let_pass(LEASE_DURATION * leases - TIME_MARGIN).await;
        assert_nothing_claimable(&harness).await;
        harness.let_pass(TIME_MARGIN).await;
        claim_one(&harness).await;
    }
}

pub async fn cancelling_one_that_waits_leaves_the_head_alone<H: Harness>(harness: H) {
    let recorded = harness.record(wishes(3, Some("key"))).await;
    let head = claim_one(&harness).await;
    assert!(harness.cancel(recorded[1]).await);
    assert_nothing_claimable(&harness).await;
    assert_eq!(write_outcome(&harness, &head, Verdict::Succeeded).await, Settled::Recorded(Status::Succeeded));
    assert_eq!(claim_one(&harness).await.delivery.id, recorded[2]);
}

pub async fn a_head_cancelled_in_mid_attempt_holds_back_its_key_until_its_lease_ends<H: Harness>(harness: H) {
    let recorded = harness.record(wishes(2, Some("key"))).await;
    let head = claim_one(&harness).await;
    harness.let_pass(LEASE_DURATION / 2).await;
    assert!(harness.cancel(recorded[0]).await);
    assert_nothing_claimable(&harness).await;
    // The key stays blocked if the next delivery is cancelled too, or another one is recorded.
    assert!(harness.cancel(recorded[1]).await);
    let third = harness.record(wishes(1, Some("key"))).await[0];
    assert_nothing_claimable(&harness).await;
    assert_eq!(write_outcome(&harness, &head, Verdict::Succeeded).await, Settled::LeaseLost);
    assert_nothing_claimable(&harness).await;
    harness.let_pass(LEASE_DURATION / 2).await;
    assert_eq!(claim_one(&harness).await.delivery.id, third);
}

pub async fn an_operators_cancel_clears_the_claim_so_its_outcome_is_discarded<H: Harness>(harness: H) {
    let id = harness.record(wishes(1, None)).await[0];
    let lease = claim_one(&harness).await;
    assert!(harness.cancel(id).await);
    assert_eq!(write_outcome(&harness, &lease, Verdict::Succeeded).await, Settled::LeaseLost);
    assert_eq!(status(&harness, id).await, Status::Cancelled);
    harness.let_pass(LEASE_DURATION).await;
    assert_nothing_claimable(&harness).await;
}

pub async fn an_operators_retry_starts_max_age_and_backoff_over<H: Harness>(harness: H) {
    let id = harness.record(wishes(1, None)).await[0];
    let lease = claim_one(&harness).await;
    harness.let_pass(HOUR).await;
    assert_eq!(write_outcome(&harness, &lease, retry_verdict(HOUR / 2)).await, Settled::Recorded(Status::Failed));
    harness.let_pass(2 * HOUR).await;
    assert!(harness.retry(id).await);
    let again = claim_one(&harness).await;
    assert_eq!((again.attempt, again.attempt_since_retry), (2, 1));
    assert!(again.age < TIME_MARGIN, "age since the retry, not since creation");
    assert_eq!(write_outcome(&harness, &again, retry_verdict(HOUR / 2)).await, Settled::Recorded(Status::Pending));
    assert!(!harness.retry(id).await, "a pending delivery is not retried");
}

pub async fn a_cancelled_delivery_is_retried_only_if_it_is_unordered<H: Harness>(harness: H) {
    let unordered = harness.record(wishes(1, None)).await[0];
    assert!(harness.cancel(unordered).await);
    assert!(!harness.cancel(unordered).await, "cancelled once");
    assert!(harness.retry(unordered).await);
    assert_eq!(claim_one(&harness).await.delivery.id, unordered);

    let ordered = harness.record(wishes(1, Some("key"))).await[0];
    assert!(harness.cancel(ordered).await);
    assert!(!harness.retry(ordered).await, "final");
    assert_eq!(status(&harness, ordered).await, Status::Cancelled);
}

pub async fn a_succeeded_delivery_is_neither_retried_nor_cancelled<H: Harness>(harness: H) {
    let id = harness.record(wishes(1, None)).await[0];
    let lease = claim_one(&harness).await;
    assert_eq!(write_outcome(&harness, &lease, Verdict::Succeeded).await, Settled::Recorded(Status::Succeeded));
    assert!(!harness.retry(id).await);
    assert!(!harness.cancel(id).await);
    assert!(!harness.cancel(DeliveryId::generate()).await, "nor is one that does not exist");
    assert_eq!(status(&harness, id).await, Status::Succeeded);
}

pub async fn an_effect_commits_with_its_transition_or_not_at_all<H: Harness>(harness: H) {
    harness.record(wishes(1, None)).await;
    let lease = claim_one(&harness).await;
    let mut with_effect = lease.ended(Verdict::Succeeded);
    with_effect.effect = Some(harness.effect(true));
    assert_eq!(write_outcomes(&harness, vec![with_effect]).await.settled, [Settled::EffectFailed]);
    assert_eq!((status(&harness, lease.delivery.id).await, harness.marks().await), (Status::Pending, 0));

    harness.let_pass(LEASE_DURATION).await;
    let again = claim_one(&harness).await;
    let mut with_effect = again.ended(Verdict::Succeeded);
    with_effect.effect = Some(harness.effect(false));
    assert_eq!(write_outcomes(&harness, vec![with_effect]).await.settled, [Settled::Recorded(Status::Succeeded)]);
    assert_eq!(harness.marks().await, 1);
}

pub async fn an_effect_of_a_lost_lease_is_not_applied<H: Harness>(harness: H) {
    let id = harness.record(wishes(1, None)).await[0];
    let mut lost = claim_one(&harness).await.ended(Verdict::Succeeded);
    assert!(harness.cancel(id).await);
    lost.effect = Some(harness.effect(false));
    assert_eq!(write_outcomes(&harness, vec![lost]).await.settled, [Settled::LeaseLost]);
    assert_eq!(harness.marks().await, 0);
}

pub async fn a_lease_given_back_is_due_at_once_and_its_attempt_not_counted<H: Harness>(harness: H) {
    let id = harness.record(wishes(1, None)).await[0];
    let lease = claim_one(&harness).await;
    let stale = (id, ClaimToken::generate());
    harness.queue().give_back(&channel().name, &[stale]).await.unwrap();
    assert_nothing_claimable(&harness).await;
    harness.queue().give_back(&channel().name, &[(id, lease.token)]).await.unwrap();
    assert_eq!(read_row(&harness, id).await.attempts, 0);
    let again = claim_one(&harness).await;
    assert_eq!(again.attempt, 1);
    assert_eq!(write_outcome(&harness, &lease, FAILED_VERDICT).await, Settled::LeaseLost);
}

/// A search ahead finds deliveries that are new, come due, are given back, are retried, or follow in their key.
pub async fn a_search_ahead_finds_what_becomes_ready_and_one_of_all_also_what_ran_out<H: Harness>(harness: H) {
    let ahead = async || {
        let leases =
            harness.queue().claim(&channel().name, NonZeroUsize::MIN, LEASE_DURATION, Search::Ahead).await.unwrap();
        leases.into_iter().next().unwrap()
    };
    let lost = harness.record(wishes(1, None)).await[0];
    assert_eq!(claim_one(&harness).await.delivery.id, lost);
    harness.let_pass(LEASE_DURATION + TIME_MARGIN).await;

    let new = harness.record(wishes(1, None)).await[0];
    let lease = ahead().await;
    assert_eq!(lease.delivery.id, new);
    harness.queue().give_back(&channel().name, &[(new, lease.token)]).await.unwrap();
    let lease = ahead().await;
    assert_eq!(lease.delivery.id, new, "given back");
    let recorded = write_outcome(&harness, &lease, retry_verdict(Duration::from_millis(1))).await;
    assert_eq!(recorded, Settled::Recorded(Status::Pending));
    harness.let_pass(Duration::from_millis(1)).await;
    let lease = ahead().await;
    assert_eq!(lease.delivery.id, new, "a retry whose time has come");
    assert_eq!(write_outcome(&harness, &lease, FAILED_VERDICT).await, Settled::Recorded(Status::Failed));
    assert!(harness.retry(new).await);
    let lease = ahead().await;
    assert_eq!(lease.delivery.id, new, "retried by an operator");
    assert_eq!(write_outcome(&harness, &lease, Verdict::Succeeded).await, Settled::Recorded(Status::Succeeded));
    assert_eq!(claim_one(&harness).await.delivery.id, lost, "its lease ran out");
}

pub async fn what_follows_in_a_key_is_found_by_a_search_ahead_however_long_it_waited<H: Harness>(harness: H) {
    let key = harness.record(wishes(2, Some("key"))).await;
    harness.let_pass(HOUR).await;
    let head = claim_one(&harness).await;
    assert_eq!(head.delivery.id, key[0]);
    assert_eq!(write_outcome(&harness, &head, Verdict::Succeeded).await, Settled::Recorded(Status::Succeeded));
    let next = harness.queue().claim(&channel().name, NonZeroUsize::MIN, LEASE_DURATION, Search::Ahead).await.unwrap();
    assert_eq!(next.iter().map(|lease| lease.delivery.id).collect::<Vec<_>>(), [key[1]]);
}

pub async fn cleanup_deletes_by_age_and_nothing_sooner<H: Harness>(harness: H) {
    let ids = harness.record(wishes(4, None)).await;
    let leases = claim(&harness, 3).await;
    let (succeeded, failed, pending) = (leases[0].delivery.id, leases[1].delivery.id, leases[2].delivery.id);
    let cancelled = ids.into_iter().find(|id| ![succeeded, failed, pending].contains(id)).unwrap();
    assert_eq!(write_outcome(&harness, &leases[0], Verdict::Succeeded).await, Settled::Recorded(Status::Succeeded));
    assert_eq!(write_outcome(&harness, &leases[1], FAILED_VERDICT).await, Settled::Recorded(Status::Failed));
    assert!(harness.cancel(cancelled).await);
    let retention = Retention::default();
    let mut left = Vec::new();
    for days in [6, 1, 22, 1, 300] {
        harness.let_pass(days * DAY + TIME_MARGIN).await;
        harness.queue().clean_up(&retention).await.unwrap();
        let mut there = 0;
        for id in [succeeded, failed, cancelled, pending] {
            there += usize::from(harness.look(id).await.is_some());
        }
        left.push(there);
    }
    assert_eq!(left, [4, 3, 3, 1, 1], "after 6, 7, 29, 30 and 330 days");
    assert_eq!(status(&harness, pending).await, Status::Pending);
}

pub async fn cleanup_abandons_a_key_whose_failure_is_past_retention<H: Harness>(harness: H) {
    let recorded = set_up_key_with_failed_head(&harness).await;
    let other = harness.record(wishes(1, Some("other"))).await[0];
    let retention = Retention::default();
    let early = harness.queue().clean_up(&retention).await.unwrap();
    assert_eq!((early.abandoned_keys, early.deleted), (0, 0));
    harness.let_pass(20 * DAY + TIME_MARGIN).await;
    let cleaned = harness.queue().clean_up(&retention).await.unwrap();
    assert_eq!((cleaned.abandoned_keys, cleaned.cancelled), (1, 2));
    assert_eq!(harness.look(recorded[0]).await, None, "the failure is deleted");
    let waiting = read_row(&harness, recorded[1]).await;
    assert_eq!((waiting.status, waiting.last_error), (Status::Cancelled, Some(Reason::Abandoned)));
    assert!(!harness.retry(recorded[0]).await && !harness.cancel(recorded[0]).await, "gone for operators too");
    assert!(!harness.retry(recorded[1]).await, "none is ever sent out of order");
    // New deliveries of the key are sent. Other keys are not affected.
    let next = harness.record(wishes(1, Some("key"))).await[0];
    let claimed: HashSet<_> = claim(&harness, 10).await.into_iter().map(|lease| lease.delivery.id).collect();
    assert_eq!(claimed, HashSet::from([other, next]));
}

pub async fn pending_counts_what_waits_or_is_attempted_and_the_age_of_the_oldest<H: Harness>(harness: H) {
    let quiet = channel_named("quiet");
    let counted = [channel().name, quiet.name.clone()];
    harness.record(wishes(2, None)).await;
    harness.let_pass(HOUR).await;
    let mut more = wishes(2, Some("key"));
    more.push(Wish { channel: channel_named("uncounted").name, ordering_key: None });
    harness.record(more).await;
    let counts = harness.queue().count_pending(&counted).await.unwrap();
    assert_eq!(counts.iter().map(|count| count.pending).collect::<Vec<_>>(), [4, 0]);
    assert!(counts[0].oldest_age >= HOUR && counts[0].oldest_age < HOUR + TIME_MARGIN);
    assert_eq!(counts[1].oldest_age, Duration::ZERO);

    for lease in claim(&harness, 2).await {
        assert_eq!(write_outcome(&harness, &lease, Verdict::Succeeded).await, Settled::Recorded(Status::Succeeded));
    }
    let counts = harness.queue().count_pending(&counted).await.unwrap();
    assert_eq!(counts[0].pending, 2);
    assert!(counts[0].oldest_age < TIME_MARGIN, "the oldest are done");
}
