//! Hands the evidence of a run to the checker, in the checker's own types.

use std::collections::HashSet;
use std::time::Duration;

use postrider_actors::checker::{self, History, Report, Rules, Violation};
use postrider_actors::{ClaimToken, DeliveryId, Settled};
use uuid::Uuid;

use crate::channel::name;
use crate::fault::Scope;
use crate::hosts::Fate;
use crate::journal::{RowState, Transition};
use crate::operator::{Came, Kind};
use crate::receiver::Answer;
use crate::report::Summary;
use crate::settings::{BACKOFF_CAP, lease, send_timeout};
use crate::worker_log::{self, Line};

pub fn judge(seen: &Summary, journal: &[Transition], lines: &[Line], queue_ended_at: i64, margin: Duration) -> Report {
    let rules = Rules {
        send_timeout: send_timeout(),
        drained_within: lease() + BACKOFF_CAP + margin,
        expires: false,
        abandons: false,
        // The run itself checks that all wanted faults happened.
        wanted_faults: Default::default(),
    };
    let history = History {
        commits: seen.commits.iter().chain(&seen.login_commits).map(commit).collect(),
        receipts: receipts(seen, journal, lines),
        transitions: journal.iter().map(transition).collect(),
        settlements: lines.iter().filter_map(settlement).collect(),
        acts: seen.acts.iter().map(act).collect(),
        faults: seen.faults.iter().filter_map(fault).collect(),
        ended: micros(queue_ended_at),
    };
    let mut report = checker::check(&history, &rules);
    // Beside other tests, the machine itself can stall a replica. That fault is in no log, so go by its effect.
    if !support::is_full() {
        let overrun = overrun(journal, lines);
        report.violations.retain(|violation| match violation {
            Violation::UnexplainedRepeat { delivery, .. } | Violation::UnexplainedLateRepeat { delivery, .. } => {
                !overrun.contains(&delivery.as_uuid())
            }
            _ => true,
        });
    }
    report
}

/// The deliveries with a lease that ran out, or with an attempt that ended without an answer.
fn overrun(journal: &[Transition], lines: &[Line]) -> HashSet<Uuid> {
    let unanswered: HashSet<Uuid> = lines
        .iter()
        .filter_map(|line| match line {
            Line::Ended { token, answered: false, .. } | Line::Dropped { token, .. } => Some(*token),
            _ => None,
        })
        .collect();
    let overran = |one: &Transition| {
        let before = one.before.as_ref()?;
        (unanswered.contains(&before.token?) || one.at >= before.due).then_some(one.delivery)
    };
    journal.iter().filter_map(overran).collect()
}

fn micros(time: i64) -> Duration {
    Duration::from_micros(time.try_into().unwrap())
}

fn commit(one: &crate::hosts::Commit) -> checker::Commit {
    checker::Commit {
        delivery: DeliveryId::from_uuid(one.delivery),
        channel: name(one.channel),
        key: one.key.clone(),
        place: one.place,
        fate: match one.fate {
            Fate::Committed => checker::Fate::Committed,
            Fate::RolledBack => checker::Fate::RolledBack,
            Fate::Unknown => checker::Fate::Unknown,
        },
    }
}

/// If the worker logged that it got no answer, the answer was lost on the way. The receiver cannot see that.
fn receipts(seen: &Summary, journal: &[Transition], lines: &[Line]) -> Vec<checker::Receipt> {
    let unanswered: HashSet<Uuid> = lines
        .iter()
        .filter_map(|line| match line {
            Line::Ended { token, answered: false, .. } => Some(*token),
            _ => None,
        })
        .collect();
    let claims = journal.iter().filter_map(|one| Some((one.delivery, one.after.as_ref()?)));
    let lost: HashSet<(Uuid, u32)> = claims
        .filter(|(_, after)| after.token.is_some_and(|token| unanswered.contains(&token)))
        .map(|(delivery, after)| (delivery, after.attempt))
        .collect();
    let receipt = |one: &crate::receiver::Received| checker::Receipt {
        delivery: DeliveryId::from_uuid(one.delivery),
        attempt: one.attempt,
        worker: checker::Worker { replica: one.replica, sender: u32::try_from(one.channel).unwrap() },
        content: one.content,
        at: one.at,
        answer: match one.answer {
            _ if lost.contains(&(one.delivery, one.attempt)) => checker::Answer::Nothing,
            Answer::Success => checker::Answer::Success,
            Answer::Retry => checker::Answer::Retry,
            Answer::Refuse => checker::Answer::Refuse,
            Answer::Nothing => checker::Answer::Nothing,
        },
    };
    seen.received.iter().map(receipt).collect()
}

fn transition(one: &Transition) -> checker::Transition {
    let state = |row: &RowState| checker::RowState {
        status: row.status.parse().unwrap(),
        token: row.token.map(ClaimToken::from_uuid),
        attempt: row.attempt,
        due: micros(row.due),
        claimable: row.claimable,
    };
    checker::Transition {
        delivery: DeliveryId::from_uuid(one.delivery),
        at: micros(one.at),
        before: one.before.as_ref().map(state),
        after: one.after.as_ref().map(state),
    }
}

fn settlement(line: &Line) -> Option<checker::Settlement> {
    let Line::Settled { delivery, token, settled, .. } = line else { return None };
    Some(checker::Settlement {
        delivery: DeliveryId::from_uuid(*delivery),
        token: ClaimToken::from_uuid(*token),
        settled: match settled {
            worker_log::Came::Recorded(status) => Settled::Recorded(status.parse().unwrap()),
            worker_log::Came::LeaseLost => Settled::LeaseLost,
            worker_log::Came::EffectFailed => Settled::EffectFailed,
            worker_log::Came::Unrecorded => Settled::Unrecorded,
        },
    })
}

fn act(one: &crate::operator::Act) -> checker::OperatorAct {
    checker::OperatorAct {
        delivery: DeliveryId::from_uuid(one.delivery),
        act: match one.kind {
            Kind::Retry => checker::Act::Retry,
            Kind::Cancel => checker::Act::Cancel,
        },
        result: match one.result {
            Came::Done => checker::ActResult::Done,
            Came::Refused => checker::ActResult::Refused,
            Came::Unknown => checker::ActResult::Unknown,
        },
    }
}

/// Harmless faults explain nothing, so the checker gets none. A channel's two senders look like one from outside.
fn fault(one: &crate::fault::Fault) -> Option<checker::Fault> {
    let scope = match one.scope {
        Scope::Senders { replica, channel } => {
            checker::Scope::Sender(checker::Worker { replica, sender: u32::try_from(channel).unwrap() })
        }
        Scope::Claimer { replica } => checker::Scope::Claimer(replica),
        Scope::Replica { replica } => checker::Scope::Replica(replica),
        Scope::Database => checker::Scope::Database,
        // Outcomes of all replicas may stay unwritten. Unlike a crash of the database, this loses no claim.
        Scope::Receiver | Scope::Commits => checker::Scope::Receiver,
        Scope::Harmless => return None,
    };
    Some(checker::Fault { kind: one.kind.name().to_owned(), scope, from: one.from, until: one.until })
}
