//! Decides what each delivery in trouble says about its channel. A wrong "down" wakes an operator, so one person's mailbox, one
//! customer's endpoint and one refused mail say nothing about the others.

use std::collections::HashSet;

use chrono::{DateTime, TimeDelta, Utc};

use super::flow::{Flow, MANY_PEOPLE, Outcomes, SEVERAL, Successes};
use super::rule::Finding;
use super::{Fault, Obstacle, Party, Severity, Situation, sentence};
use crate::model::cause::Cause;
use crate::model::names;

/// With these answers, a receiver that works refuses one account.
const OF_ONE_ACCOUNT: [&str; 4] = ["uniqueness", "invalid_value", "mutability", "probably_logged_out"];
/// A fault that has lasted for this long has survived some retries.
const LASTING: TimeDelta = TimeDelta::minutes(2);
/// A relay that works and has a limit by the minute accepts the next mail within this time.
const BETWEEN_TURNS: TimeDelta = TimeDelta::seconds(90);

/// Adds a channel's `findings` to its `outcomes`, and judges it. The findings on which the verdict rests get its severity.
pub(crate) fn judge(outcomes: &mut Outcomes, findings: &mut [Finding], now: DateTime<Utc>) -> Flow {
    for finding in &*findings {
        finding.add_to(outcomes, now);
    }
    let mut witnesses = witnesses(findings, &outcomes.got_out);
    if now - outcomes.got_out.last_at < BETWEEN_TURNS {
        witnesses.retain(|one| !one.finding.facts.fault.is_wait_for_a_turn());
    }
    outcomes.has_common_fault = are_several(&witnesses, &outcomes.got_out, |party| party == Party::Relay)
        || witnesses.iter().any(|one| one.finding.is_of_the_session());
    let is_stalled =
        are_several(&witnesses, &outcomes.got_out, |party| party != Party::Person) || mails(&witnesses) >= MANY_PEOPLE;
    outcomes.stalled_since = witnesses.iter().map(|one| one.due_since).min().filter(|_| is_stalled);
    let ended_link = witnesses.iter().find(|one| one.finding.is_ended_link());
    outcomes.fault_of_ended_link = ended_link.map(|one| one.finding.facts.root_fault().in_words(names::EMAIL));
    let flow = outcomes.flow(now);

    let errors: HashSet<_> = witnesses.iter().filter_map(|one| one.finding.diagnosis.error.clone()).collect();
    let is_of_many = distinct(&witnesses, |finding| Some(&finding.facts.owner)) > 1;
    for finding in findings.iter_mut().filter(|finding| finding.should_have_got_out()) {
        let is_current = finding.current() > 0;
        let misses_many = outcomes.misses_many() || outcomes.misses_most();
        let is_common = outcomes.bounces_many() || (misses_many && !finding.is_bounce());
        // A backlog is the cause only if there is no other.
        let is_cause = finding.diagnosis.error.as_ref().map_or(errors.is_empty(), |error| errors.contains(error));
        let is_outage = flow == Flow::Down && !outcomes.is_stopped && is_cause && !finding.is_bounce();
        if is_outage && (is_current || finding.facts.counts.after_success > 0) {
            finding.raise_to(Severity::Critical, is_of_many);
        } else if is_current && is_common && finding.diagnosis.party == Party::Person {
            finding.raise_to(Severity::Warning, false);
        }
    }
    flow
}

/// Deliveries that should have got out after the channel's last success.
#[derive(Clone, Copy)]
struct Witness<'a> {
    finding: &'a Finding,
    deliveries: i64,
    due_since: DateTime<Utc>,
}

fn witnesses<'a>(findings: &'a [Finding], got_out: &Successes) -> Vec<Witness<'a>> {
    // These receivers failed while another one worked. Dead endpoints build up, and may get all the events of a night.
    let has_failed_alone = |Finding { facts, restraint, .. }: &&Finding| {
        let since = (facts.has_fault
            || (facts.status == "failed" && facts.counts.latest > got_out.last_at - TimeDelta::days(1)))
        .then_some(facts.counts.recorded)
        .or(restraint.held_since);
        let own_success = got_out.last_of_owner.get(&facts.owner).copied();
        !got_out.last_of_owner.is_empty() && own_success < since && since < Some(got_out.last_at - LASTING)
    };
    let broken: HashSet<_> = findings.iter().filter(has_failed_alone).map(|one| &one.facts.owner).collect();
    let witness = |finding: &'a Finding| {
        let (facts, counts) = (&finding.facts, &finding.facts.counts);
        // Bulk mail can wait, and a polled stream waits for its receiver. An expiry without an attempt may come from a hold.
        let may_wait = matches!(facts.channel.as_str(), names::ANNOUNCEMENT | names::SSF_POLL)
            || facts.root_fault().error == "expired";
        let is_of_one_account = finding.is_bounce() || OF_ONE_ACCOUNT.contains(&facts.fault.error.as_str());
        let is_of_relay = finding.party() == Party::Relay;
        if may_wait || !facts.is_head || is_of_one_account || (broken.contains(&facts.owner) && !is_of_relay) {
            return None;
        }
        if finding.is_unanswered() {
            let due_since = counts.ready_at.max(got_out.last_at);
            return Some(Witness { finding, deliveries: counts.deliveries, due_since });
        }
        let is_due_after_success = match finding.situation {
            Situation::Late(Obstacle::Backlog) => true,
            // The very receiver that took the last delivery has failed since.
            Situation::Retrying(_) => {
                counts.latest > got_out.last_at
                    && (is_of_relay || got_out.last_of_owner.get(&facts.owner) == Some(&got_out.last_at))
            }
            _ => false,
        };
        // Successes are quick and timeouts are slow. So another receiver's failure counts only for a later event than the last success.
        let (deliveries, due_since) = match is_due_after_success {
            true => (counts.deliveries, counts.since.max(got_out.last_at)),
            false => (counts.after_success, counts.first_after_success?),
        };
        Some(Witness { finding, deliveries, due_since })
    };
    let is_missed = |one: &&Finding| one.should_have_got_out() || one.is_ended_link() || one.is_unanswered();
    findings.iter().filter(is_missed).filter_map(witness).collect()
}

/// Whether the witnesses of some parties' faults are enough, and independent of each other.
fn are_several(witnesses: &[Witness<'_>], got_out: &Successes, counts: fn(Party) -> bool) -> bool {
    let witnesses: Vec<_> = witnesses.iter().copied().filter(|one| counts(one.finding.party())).collect();
    let Some(first) = witnesses.first() else { return false };
    let are_independent = match Party::far_end(&first.finding.facts.channel) {
        Party::Relay => mails(&witnesses) >= SEVERAL,
        // The subject of a webhook is its customer.
        Party::Customer => {
            let customers = distinct(&witnesses, |finding| finding.facts.counts.subject.as_ref());
            // No other alert watches endpoints, so a fault of our own network must show here.
            let are_unreached = have_errors(&witnesses, &["dns", "connection", "tls", "timeout"]);
            (customers > 1 && (are_unreached || stand_for_all(&witnesses, customers, got_out)))
                || witnesses.iter().any(|one| one.finding.facts.has_fault && one.finding.party() == Party::Service)
        }
        _ => stand_for_all(&witnesses, distinct(&witnesses, |finding| Some(&finding.facts.owner)), got_out),
    };
    are_independent && witnesses.iter().map(|one| one.deliveries).sum::<i64>() >= SEVERAL
}

/// Whether the trouble of this many `receivers` is that of the channel. At night, a staging client that is off may get all the
/// deliveries. So one or two receivers count only if they took most of the latest successes, or if the fault seems to be ours.
fn stand_for_all(witnesses: &[Witness<'_>], receivers: i64, got_out: &Successes) -> bool {
    let is_ours = |one: &Witness<'_>| one.finding.party() == Party::Service;
    // A backlog beside a receiver's fault may come from that fault.
    let has_own_fault = witnesses.iter().all(is_ours)
        || witnesses.iter().any(|one| is_ours(one) && one.finding.diagnosis.error.is_some());
    let failing: HashSet<&String> = witnesses.iter().map(|one| &one.finding.facts.owner).collect();
    let their_successes = got_out.owners.iter().filter(|owner| failing.contains(owner)).count();
    let took_most = got_out.owners.is_empty() || their_successes * 2 > got_out.owners.len();
    // A server that is switched off refuses the connection, but keeps its name.
    let may_be_off = have_errors(witnesses, &["connection"]);
    let lack_name_server = receivers > 1 && have_errors(witnesses, &["dns"]);
    (receivers >= SEVERAL && !may_be_off) || lack_name_server || took_most || has_own_fault
}

fn have_errors(witnesses: &[Witness<'_>], errors: &[&str]) -> bool {
    witnesses.iter().all(|one| errors.contains(&one.finding.facts.root_fault().error.as_str()))
}

/// Several mails to one person count once, and so does one mail to several people.
fn mails(witnesses: &[Witness<'_>]) -> i64 {
    distinct(witnesses, |one| Some(&one.facts.owner)).min(distinct(witnesses, |one| Some(&one.facts.counts.event)))
}

fn distinct(witnesses: &[Witness<'_>], key: fn(&Finding) -> Option<&String>) -> i64 {
    witnesses.iter().map(|one| key(one.finding)).collect::<HashSet<_>>().len() as i64
}

impl Finding {
    fn party(&self) -> Party {
        match self.situation {
            Situation::Failed(_) | Situation::NotNeeded(_) => self.facts.root_fault().read(&self.facts.channel).party,
            _ => self.diagnosis.party,
        }
    }

    fn is_ended_link(&self) -> bool {
        matches!(self.situation, Situation::NotNeeded(_))
    }

    /// An attempt under way is judged only if it [hangs](super::Facts::hangs).
    fn is_unanswered(&self) -> bool {
        self.situation == Situation::UnderWay
    }

    /// False for a wait that is ordinary or on purpose, and for a delivery that has expired in a paused stream.
    fn should_have_got_out(&self) -> bool {
        (self.diagnosis.severity < Severity::Notice || self.diagnosis.party == Party::Person)
            && !self.facts.root_fault().is_pause()
    }

    /// Whether the mailbox does not exist or is full. A mail that was put off until it expired is no bounce.
    fn is_bounce(&self) -> bool {
        self.party() == Party::Person && !self.facts.root_fault().error.starts_with('4')
    }

    /// The deliveries that still wait, or have failed lately.
    fn current(&self) -> i64 {
        match self.situation {
            Situation::Failed(_) | Situation::NotNeeded(_) | Situation::Held { .. } => self.facts.counts.lately,
            _ => self.facts.counts.deliveries,
        }
    }

    fn add_to(&self, outcomes: &mut Outcomes, now: DateTime<Utc>) {
        let (severity, counts) = (self.diagnosis.severity, &self.facts.counts);
        if self.is_unanswered() {
            outcomes.unanswered += counts.deliveries;
            outcomes.missing += counts.deliveries;
            outcomes.has_warning = true;
            return;
        }
        if !self.should_have_got_out() {
            outcomes.put_off += self.current();
            return;
        }
        let is_put_off = severity == Severity::Notice && self.facts.has_fault;
        if self.is_bounce() {
            outcomes.bounced += counts.lately;
            outcomes.bounced_people += counts.lately.min(1);
        } else if is_put_off && outcomes.got_out.last_at > counts.latest && now - counts.latest > TimeDelta::hours(1) {
            // A mistyped domain is put off for a day, but successes count only for an hour. So only many of these are trouble.
            outcomes.bounced += 1;
        } else if is_put_off && now - counts.since < LASTING {
            outcomes.put_off += counts.deliveries;
        } else if severity == Severity::Notice {
            // A person who gets no mail asks for it again.
            outcomes.missing += self.current().min(1);
        } else {
            outcomes.missing += self.current();
        }
        let is_recent = self.current() > 0 || now - counts.latest < TimeDelta::hours(1);
        // A small site may send nothing for hours, which does not show that the fault has ended.
        let is_latest_outcome = self.facts.status == "failed" && counts.after_success > 0 && !self.facts.is_old;
        outcomes.has_warning |= severity == Severity::Warning && (is_recent || is_latest_outcome);
        outcomes.is_stopped |= severity == Severity::Critical;
    }

    /// Whether the relay failed before it knew the message.
    fn is_of_the_session(&self) -> bool {
        let Fault { error, cause, .. } = self.facts.root_fault();
        self.facts.channel == names::EMAIL
            && match cause.as_deref().and_then(Cause::stored) {
                Some(cause) => !cause.may_be_of_one_message(),
                None => ["dns", "connection", "tls", "530", "534", "535"].contains(&error.as_str()),
            }
    }

    /// Many people or receivers do not fail at once by themselves, so the next step changes too.
    fn raise_to(&mut self, severity: Severity, is_of_many: bool) {
        let root = self.facts.root_fault();
        let before_expiry = format!("the fault before that: {}", root.in_words(&self.facts.channel));
        let (party, step) = match self.diagnosis.party {
            party if root.error != self.facts.fault.error => (party, Some(before_expiry.as_str())),
            Party::Person => (
                if is_of_many { Party::Relay } else { Party::Person },
                Some("look into the log of the mail relay if other people get this answer too"),
            ),
            Party::Customer | Party::Receiver if is_of_many => (
                Party::Service,
                Some("check your own network, name servers and keys, because no receiver gets anything"),
            ),
            party => (party, None),
        };
        let diagnosis = &mut self.diagnosis;
        (diagnosis.severity, diagnosis.party) = (severity, party);
        diagnosis.next_step = step.map(sentence).or(diagnosis.next_step.take());
    }
}
