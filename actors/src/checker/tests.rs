//! Tests the checker on small histories. Each is clean, or breaks a rule that the checker must name.
#![allow(clippy::unwrap_used)]

use uuid::Uuid;

use super::*;
use crate::ids::{ClaimToken, DeliveryId};
use crate::outcome::{Settled, Status};

const WORKER: Worker = Worker { replica: 1, sender: 0 };

fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn id(number: u128) -> DeliveryId {
    DeliveryId::from_uuid(Uuid::from_u128(number))
}

fn token(number: u128) -> ClaimToken {
    ClaimToken::from_uuid(Uuid::from_u128(number))
}

fn row(status: Status, claim: Option<u128>, attempt: u32, due: u64) -> Option<RowState> {
    Some(RowState { status, token: claim.map(token), attempt, due: secs(due), claimable: true })
}

impl History {
    fn with_commit(mut self, delivery: u128, key: Option<&str>, fate: Fate) -> Self {
        let (delivery, channel, place) = (id(delivery), "c".parse().unwrap(), self.commits.len() as u64);
        self.commits.push(Commit { delivery, channel, key: key.map(Into::into), place, fate });
        self
    }

    fn with_transition(mut self, delivery: u128, at: u64, after: Option<RowState>) -> Self {
        let delivery = id(delivery);
        let before = self
            .transitions
            .iter()
            .rev()
            .find(|transition| transition.delivery == delivery)
            .and_then(|transition| transition.after);
        self.transitions.push(Transition { delivery, at: secs(at), before, after });
        self
    }

    fn with_delivery(self, delivery: u128, key: Option<&str>) -> Self {
        self.with_commit(delivery, key, Fate::Committed).with_transition(delivery, 0, row(Status::Pending, None, 0, 0))
    }

    fn with_claim(self, delivery: u128, at: u64, claim: u128, attempt: u32) -> Self {
        self.with_transition(delivery, at, row(Status::Pending, Some(claim), attempt, at + 60))
    }

    fn with_receipt(mut self, delivery: u128, attempt: u32, at: u64, answer: Answer) -> Self {
        let delivery = id(delivery);
        self.receipts.push(Receipt { delivery, attempt, worker: WORKER, content: 7, at: secs(at), answer });
        self
    }

    fn with_successful_attempt(self, delivery: u128, at: u64, claim: u128, attempt: u32) -> Self {
        self.with_claim(delivery, at, claim, attempt)
            .with_receipt(delivery, attempt, at + 1, Answer::Success)
            .with_transition(delivery, at + 2, row(Status::Succeeded, None, attempt, at + 60))
    }

    fn with_fault(mut self, scope: Scope, from: u64, until: u64) -> Self {
        self.faults.push(Fault { kind: "test".into(), scope, from: secs(from), until: secs(until) });
        self
    }

    #[track_caller]
    fn assert_violations(mut self, kinds: &[&str]) {
        self.ended = secs(1000);
        let report = check(&self, &rules());
        let found: Vec<String> = report.violations.iter().map(Violation::kind).collect();
        assert_eq!(found, kinds, "{report}");
    }
}

fn rules() -> Rules {
    Rules {
        send_timeout: secs(10),
        drained_within: secs(60),
        expires: false,
        abandons: false,
        wanted_faults: BTreeMap::new(),
    }
}

fn history_with_one_delivery() -> History {
    History::default().with_delivery(1, None)
}

#[test]
fn a_delivery_sent_once_has_no_violations() {
    history_with_one_delivery().with_successful_attempt(1, 1, 1, 1).assert_violations(&[]);
    History::default()
        .with_commit(1, None, Fate::RolledBack)
        .with_commit(2, None, Fate::Unknown)
        .assert_violations(&[]);
}

#[test]
fn lost_stuck_and_phantom_deliveries_are_found() {
    History::default().with_commit(1, None, Fate::Committed).assert_violations(&["Lost"]);
    history_with_one_delivery().assert_violations(&["Stuck"]);
    history_with_one_delivery().with_claim(1, 1, 1, 1).assert_violations(&["Stuck"]);
    History::default().with_receipt(1, 1, 1, Answer::Success).assert_violations(&["Phantom", "SentWithoutClaim"]);
    let rolled_back = History::default().with_commit(1, None, Fate::RolledBack);
    rolled_back.with_transition(1, 1, row(Status::Pending, None, 0, 2000)).assert_violations(&["RolledBackYetThere"]);
    let asleep = RowState { claimable: false, due: secs(999), ..row(Status::Pending, None, 0, 0).unwrap() };
    History::default()
        .with_commit(1, Some("k"), Fate::Committed)
        .with_transition(1, 0, Some(asleep))
        .assert_violations(&["WaitsBehindNothing"]);
}

#[test]
fn order_within_a_key_is_that_of_commits() {
    let two = || History::default().with_delivery(1, Some("k")).with_delivery(2, Some("k"));
    two().with_successful_attempt(1, 1, 1, 1).with_successful_attempt(2, 10, 2, 1).assert_violations(&[]);
    two()
        .with_successful_attempt(2, 1, 2, 1)
        .with_successful_attempt(1, 10, 1, 1)
        .assert_violations(&["ClaimedOutOfTurn", "FirstArrivalOutOfOrder"]);
}

#[test]
fn a_repeat_needs_a_cause_that_covers_its_worker() {
    let first = |answer| history_with_one_delivery().with_claim(1, 1, 1, 1).with_receipt(1, 1, 2, answer);
    first(Answer::Success).with_successful_attempt(1, 61, 2, 2).assert_violations(&["UnexplainedRepeat"]);
    first(Answer::Nothing).with_successful_attempt(1, 61, 2, 2).assert_violations(&[]);
    first(Answer::Success)
        .with_fault(Scope::Replica(1), 3, 4)
        .with_successful_attempt(1, 61, 2, 2)
        .assert_violations(&[]);
    first(Answer::Success)
        .with_fault(Scope::Replica(2), 3, 4)
        .with_successful_attempt(1, 61, 2, 2)
        .assert_violations(&["UnexplainedRepeat"]);
    let late = || {
        history_with_one_delivery().with_claim(1, 1, 1, 1).with_successful_attempt(1, 61, 2, 2).with_receipt(
            1,
            1,
            70,
            Answer::Success,
        )
    };
    late().assert_violations(&["UnexplainedLateRepeat"]);
    late().with_fault(Scope::Replica(1), 2, 69).assert_violations(&[]);
}

#[test]
fn a_crash_of_the_database_may_forget_a_claim_of_what_has_no_order() {
    let twice = |key| {
        History::default()
            .with_delivery(1, key)
            .with_receipt(1, 1, 2, Answer::Success)
            .with_successful_attempt(1, 4, 1, 1)
    };
    twice(None).assert_violations(&["SentTwiceInOneAttempt", "UnexplainedRepeat"]);
    twice(None).with_fault(Scope::Database, 2, 3).assert_violations(&[]);
    twice(Some("k")).with_fault(Scope::Database, 2, 3).assert_violations(&["SentTwiceInOneAttempt"]);
}

#[test]
fn a_claim_respects_leases_tokens_and_counts() {
    let held = || history_with_one_delivery().with_claim(1, 1, 1, 1);
    held().with_successful_attempt(1, 60, 2, 2).assert_violations(&["ClaimedWhileHeld"]);
    held().with_claim(1, 61, 2, 2).with_successful_attempt(1, 121, 1, 3).assert_violations(&["TokenUsedTwice"]);
    held().with_successful_attempt(1, 61, 2, 1).assert_violations(&["IllegalChange"]);
}

#[test]
fn illegal_endings_and_changed_content_are_found() {
    history_with_one_delivery()
        .with_successful_attempt(1, 1, 1, 1)
        .with_transition(1, 5, row(Status::Cancelled, None, 1, 61))
        .assert_violations(&["IllegalChange"]);
    history_with_one_delivery()
        .with_transition(1, 5, row(Status::Cancelled, None, 0, 0))
        .assert_violations(&["NobodyAskedForIt"]);
    history_with_one_delivery()
        .with_claim(1, 1, 1, 1)
        .with_transition(1, 2, row(Status::Succeeded, None, 1, 61))
        .assert_violations(&["SucceededUnsent"]);
    let mut changed = history_with_one_delivery()
        .with_claim(1, 1, 1, 1)
        .with_receipt(1, 1, 2, Answer::Nothing)
        .with_successful_attempt(1, 61, 2, 2);
    changed.receipts[1].content = 8;
    changed.assert_violations(&["ContentChanged"]);
}

#[test]
fn a_confirmed_write_without_a_change_is_found() {
    let mut history = history_with_one_delivery().with_successful_attempt(1, 1, 1, 1);
    let settled = Settled::Recorded(Status::Succeeded);
    history.settlements.push(Settlement { delivery: id(1), token: token(9), settled });
    history.assert_violations(&["RecordedWithoutHolding"]);
    let mut history = history_with_one_delivery().with_successful_attempt(1, 1, 1, 1);
    history.acts.push(OperatorAct { delivery: id(1), act: Act::Cancel, result: ActResult::Done });
    history.assert_violations(&["ActWithoutEffect"]);
}

#[test]
fn a_run_without_its_faults_is_vacuous() {
    let rules = Rules { wanted_faults: BTreeMap::from([("kill".into(), 1)]), ..rules() };
    let mut history = history_with_one_delivery().with_successful_attempt(1, 1, 1, 1);
    history.ended = secs(1000);
    assert_eq!(check(&history, &rules).violations[0].kind(), "Vacuous");
}
