//! The rules on small histories with one receiver. Times are in seconds, and the bound is 5.

use std::time::Duration;

use uuid::Uuid;

use super::history::{History, Message, Receipt, Row, Service};
use super::plan::Plan;
use super::report::Report;
use super::rules::{Rule, judge};

fn at(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// A history of delivered messages on one key, each with the times of its commit and its arrival.
fn delivered(times: &[(u64, u64)]) -> History {
    let mut history = History { receivers: vec![Service::default()], ..History::default() };
    for &(commit, arrival) in times {
        let (receiver, mark, delivery) = (0, Uuid::new_v4(), Uuid::new_v4());
        history.messages.push(Message { receiver, mark, key: Some(0), commit: at(commit)..at(commit) });
        history.receipts.push(Receipt { receiver, mark, delivery, at: at(arrival), is_authentic: true });
        history.rows.push(Row { receiver, delivery, status: "succeeded".into(), last_error: None });
    }
    history.receipts.sort_by_key(|receipt| receipt.at);
    history
}

fn broken(history: &History) -> Vec<Rule> {
    judge(history, at(5)).into_iter().map(|violation| violation.rule).collect()
}

#[test]
fn a_message_is_late_only_past_the_bound() {
    assert_eq!(broken(&delivered(&[(1, 6)])), []);
    assert_eq!(broken(&delivered(&[(1, 7)])), [Rule::Late]);
}

#[test]
fn an_allowance_does_not_add_up_over_messages() {
    let mut history = delivered(&[(1, 9), (1, 10)]);
    history.receivers[0].allowance = at(3);
    assert_eq!(broken(&history), [Rule::Late]);
}

#[test]
fn excused_time_does_not_count_and_overlapping_excuses_count_once() {
    for (arrival, expected) in [(26, vec![]), (27, vec![Rule::Late])] {
        let mut history = delivered(&[(1, arrival)]);
        history.receivers[0].excused = vec![at(10)..at(22), at(2)..at(15), at(11)..at(12), at(40)..at(50)];
        assert_eq!(broken(&history), expected);
    }
}

#[test]
fn a_stall_explains_only_the_unexcused_part_of_a_wait_that_it_covers() {
    let with_stall = |stall| {
        let mut history = delivered(&[(10, 20)]);
        history.receivers[0].excused.push(at(17)..at(20));
        history.stalls.push(stall);
        broken(&history)
    };
    assert_eq!(with_stall(at(11)..at(13)), [Rule::TooBusyToJudge]);
    for stall in [at(11)..at(12), at(0)..at(10), at(17)..at(20), at(20)..at(30)] {
        assert_eq!(with_stall(stall), [Rule::Late]);
    }
}

#[test]
fn a_busy_machine_passes_no_late_message_and_hides_no_loss_or_disorder() {
    let verdict = |mut history: History| {
        history.stalls.push(at(0)..at(60));
        let mut report = Report::new(at(5));
        report.add(&Plan::new(1), Some(history));
        report.verdict()
    };
    assert_eq!(verdict(delivered(&[(1, 2)])), Ok(()));
    assert!(verdict(delivered(&[(1, 20)])).unwrap_err().contains("too busy to judge"));
    assert!(verdict(delivered(&[(1, 30), (2, 20)])).unwrap_err().contains("a rule was broken"));
    let mut lost = delivered(&[(1, 20), (2, 30)]);
    lost.receipts.pop();
    lost.rows.pop();
    assert!(verdict(lost).unwrap_err().contains("a rule was broken"));
}

#[test]
fn a_queue_that_trickles_is_late_unless_its_receiver_is_that_slow() {
    let mut history = delivered(&[(0, 3), (1, 6), (2, 9)]);
    assert_eq!(broken(&history), [Rule::Late]);
    history.receivers[0].each = at(3);
    assert_eq!(broken(&history), []);
}

#[test]
fn a_delivery_that_is_shown_as_delivered_needs_a_receipt_with_its_own_id() {
    let mut history = delivered(&[(1, 2)]);
    history.receipts[0].delivery = Uuid::new_v4();
    assert_eq!(broken(&history), [Rule::FalselyDelivered]);
    history.receipts.clear();
    assert_eq!(broken(&history), [Rule::Lost, Rule::FalselyDelivered]);
}

#[test]
fn a_removal_excuses_a_loss_but_not_the_wait_before_it() {
    let mut history = delivered(&[(1, 2)]);
    history.receipts.clear();
    history.rows[0].status = "cancelled".into();
    assert_eq!(broken(&history), [Rule::Lost]);
    history.receivers[0].removed_at = Some(at(3));
    assert_eq!(broken(&history), []);
    history.receivers[0].removed_at = Some(at(9));
    assert_eq!(broken(&history), [Rule::Late]);
}

#[test]
fn order_binds_only_within_a_key_and_between_commits_that_do_not_overlap() {
    let mut history = delivered(&[(1, 4), (2, 3)]);
    assert_eq!(broken(&history), [Rule::OutOfOrder]);
    history.messages[1].key = Some(1);
    assert_eq!(broken(&history), []);
    (history.messages[1].key, history.messages[1].commit.start) = (Some(0), at(0));
    assert_eq!(broken(&history), []);
}

#[test]
fn a_repeat_may_follow_the_newest_message_but_a_copy_may_not() {
    let mut history = delivered(&[(1, 2), (3, 4)]);
    history.receipts.push(Receipt { at: at(5), ..history.receipts[0].clone() });
    assert_eq!(broken(&history), []);
    history.receipts[2].delivery = Uuid::new_v4();
    assert_eq!(broken(&history), [Rule::OutOfOrder]);
}

#[test]
fn wrong_receipts_unfinished_deliveries_and_failed_calls_are_named() {
    let mut history = delivered(&[(1, 2)]);
    history.messages.clear();
    history.receipts[0].is_authentic = false;
    history.rows[0].status = "failed".into();
    history.errors.push("permission denied".into());
    assert_eq!(broken(&history), [Rule::Uncommitted, Rule::NotAuthentic, Rule::Unfinished, Rule::CallFailed]);
}
