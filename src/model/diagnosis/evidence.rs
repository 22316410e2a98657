//! Decides what each delivery in trouble says about its channel. A wrong "down" wakes an operator, so one person's mailbox, one
//! customer's endpoint and one refused mail say nothing about the others.
//!
//! A [`Finding`] describes a group of deliveries that are alike. A [`Witness`] is a finding that speaks against the whole channel:
//! its deliveries should have been delivered after the channel's last success. Witnesses can show an outage in two ways, by a
//! [common fault](has_common_fault) or by a [stall](stalled_since). [`Outcomes::flow`] calls the channel down for a common fault
//! once the last success is 20 s old, and for a stall after five minutes. A channel whose senders have stopped needs no witness.
//!
//! # Examples
//!
//! In each row, `main` got the channel's last success two hours ago. Since then, each of the named owners got one message. The test
//! `the_examples_of_the_verdict_are_true` stages these rows.
//!
//! | channel | owners | minutes ago | status | error | down | because |
//! | --- | --- | --- | --- | --- | --- | --- |
//! | email | ada | 1 | pending | 535 smtp_login | yes | the relay refused before it knew the message |
//! | email | ada | 30 | failed | 554 smtp_content | no | one message may be spam |
//! | email | ada ben eve | 1 | failed | 554 smtp_content | yes | the relay refused three people's messages |
//! | email | ada ben eve | 30 | failed | 550 | no | bounces say nothing about the relay |
//! | announcement | ada ben eve | 30 | pending | sending_limit | no | bulk mail can wait |
//! | backchannel_logout | main main main | 1 | pending | 502 | no | five minutes have not passed |
//! | backchannel_logout | main main main | 6 | pending | 502 | yes | this client took most successes |
//! | backchannel_logout | test test test | 30 | pending | connection | no | a small client may be switched off |
//! | backchannel_logout | test test test | 6 | pending | signing_key | yes | the fault is our own |
//! | webhook | main main main | 30 | pending | 503 | no | one customer never stands for all |
//! | webhook | acme acme bolt | 6 | pending | dns | yes | two unreachable customers point to our network |

use std::collections::HashSet;

use chrono::{DateTime, TimeDelta, Utc};

use super::faults::far_end;
use super::flow::{Flow, MANY_PEOPLE, Outcomes, SEVERAL, Successes};
use super::rule::{DeliveryState, Finding};
use super::{Fault, Obstacle, Party, Severity, Situation};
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
    // 1. Count the deliveries that are missing, have bounced or only wait.
    for finding in &*findings {
        finding.add_to(outcomes, now);
    }

    // 2. Ask the witnesses whether the trouble concerns the whole channel.
    let witnesses = witnesses(findings, &outcomes.got_out, now);
    outcomes.has_common_fault = has_common_fault(&witnesses, &outcomes.got_out);
    outcomes.stalled_since = stalled_since(&witnesses, &outcomes.got_out);
    outcomes.fault_of_ended_link = fault_of_ended_link(&witnesses);

    // 3. Give the verdict.
    let flow = outcomes.flow(now);

    // 4. Raise the severity of the findings that explain the verdict.
    let is_outage = flow == Flow::Down && !outcomes.is_stopped;
    let errors: HashSet<_> = witnesses.iter().filter_map(|one| one.finding.diagnosis.error.clone()).collect();
    let is_of_many = count_owners(&witnesses) > 1;
    for finding in findings.iter_mut().filter(|finding| finding.should_have_got_out()) {
        if is_outage && finding.explains_outage(&errors) {
            finding.raise_to(Severity::Critical, is_of_many);
        } else if finding.is_one_of_many_people(outcomes) {
            finding.raise_to(Severity::Warning, false);
        }
    }
    flow
}

/// Deliveries that should have been delivered after the channel's last success.
#[derive(Clone, Copy)]
struct Witness<'a> {
    finding: &'a Finding,
    /// How many of the finding's deliveries count.
    deliveries: i64,
    due_since: DateTime<Utc>,
}

fn witnesses<'a>(findings: &'a [Finding], got_out: &Successes, now: DateTime<Utc>) -> Vec<Witness<'a>> {
    let broken_receivers: HashSet<_> =
        findings.iter().filter(|one| has_failed_alone(one, got_out)).map(|one| &one.facts.owner).collect();
    let is_of_broken_receiver =
        |one: &Finding| broken_receivers.contains(&one.facts.owner) && one.party() != Party::Relay;
    findings
        .iter()
        .filter(|one| one.should_have_got_out() || one.is_ended_link() || one.is_unanswered())
        .filter(|one| !may_wait(one))
        .filter(|one| !is_of_one_account(one))
        .filter(|one| !is_of_broken_receiver(one))
        .filter(|one| !waits_at_working_relay(one, got_out, now))
        .filter_map(|one| since_last_success(one, got_out))
        .collect()
}

/// Whether a receiver was already failing while another one worked. Dead endpoints build up, and may get all the events of a night.
fn has_failed_alone(finding: &Finding, got_out: &Successes) -> bool {
    let Some(since) = failing_since(finding, got_out) else { return false };
    let own_success = got_out.last_of_owner.get(&finding.facts.owner);
    let has_worked_since = own_success.is_some_and(|at| *at >= since);
    let channel_has_worked_since = !got_out.last_of_owner.is_empty() && since < got_out.last_at - LASTING;
    channel_has_worked_since && !has_worked_since
}

/// When the first of the failing deliveries was recorded, or else when their owner was held.
fn failing_since(finding: &Finding, got_out: &Successes) -> Option<DateTime<Utc>> {
    let facts = &finding.facts;
    let has_failed_lately =
        facts.status == DeliveryState::Failed && facts.counts.latest > got_out.last_at - TimeDelta::days(1);
    if facts.has_fault || has_failed_lately { Some(facts.counts.recorded) } else { finding.restraint.held_since }
}

/// Bulk mail can wait, a polled stream waits for its receiver, and an ordered delivery waits for the head of its key. An expiry
/// without an attempt may come from a hold.
fn may_wait(finding: &Finding) -> bool {
    let facts = &finding.facts;
    matches!(facts.channel.as_str(), names::ANNOUNCEMENT | names::SSF_POLL)
        || !facts.is_head
        || facts.root_fault().error == "expired"
}

fn is_of_one_account(finding: &Finding) -> bool {
    finding.is_bounce() || OF_ONE_ACCOUNT.contains(&finding.facts.fault.error.as_str())
}

/// Whether a mail only waits for its turn, at a relay that has just accepted another mail.
fn waits_at_working_relay(finding: &Finding, got_out: &Successes, now: DateTime<Utc>) -> bool {
    now - got_out.last_at < BETWEEN_TURNS && finding.facts.fault.is_wait_for_a_turn()
}

/// The part of a finding that the channel's last success does not refute, if there is one.
fn since_last_success<'a>(finding: &'a Finding, got_out: &Successes) -> Option<Witness<'a>> {
    let counts = &finding.facts.counts;
    let all_since = |since: DateTime<Utc>| Witness {
        finding,
        deliveries: counts.deliveries,
        due_since: since.max(got_out.last_at),
    };
    match finding.situation {
        Situation::UnderWay => Some(all_since(counts.ready_at)),
        Situation::Late(Obstacle::Backlog) => Some(all_since(counts.since)),
        Situation::Retrying(_) if has_failed_after_taking_the_last(finding, got_out) => Some(all_since(counts.since)),
        // Successes are quick and timeouts are slow. So any other failure counts only for a later event than the last success.
        _ => {
            let due_since = counts.first_after_success?;
            Some(Witness { finding, deliveries: counts.after_success, due_since })
        }
    }
}

/// Whether the very relay or receiver that took the channel's last delivery has failed since.
fn has_failed_after_taking_the_last(finding: &Finding, got_out: &Successes) -> bool {
    let own_success = got_out.last_of_owner.get(&finding.facts.owner);
    let took_the_last = finding.party() == Party::Relay || own_success == Some(&got_out.last_at);
    took_the_last && finding.facts.counts.latest > got_out.last_at
}

/// Whether a fault concerns all mail: the relay has failed for several mails, or once before it knew the message.
fn has_common_fault(witnesses: &[Witness<'_>], got_out: &Successes) -> bool {
    let of_relay: Vec<_> = witnesses.iter().copied().filter(|one| one.finding.party() == Party::Relay).collect();
    are_enough(&of_relay, got_out) || witnesses.iter().any(|one| one.finding.is_of_the_session())
}

/// The time since which the first witness has been due, if there are enough witnesses. Faults of people's own mailboxes count only
/// if many people get no mail.
fn stalled_since(witnesses: &[Witness<'_>], got_out: &Successes) -> Option<DateTime<Utc>> {
    let not_personal: Vec<_> = witnesses.iter().copied().filter(|one| one.finding.party() != Party::Person).collect();
    let is_stalled = are_enough(&not_personal, got_out) || count_mails(witnesses) >= MANY_PEOPLE;
    if is_stalled { witnesses.iter().map(|one| one.due_since).min() } else { None }
}

fn fault_of_ended_link(witnesses: &[Witness<'_>]) -> Option<String> {
    let ended_link = witnesses.iter().find(|one| one.finding.is_ended_link())?;
    Some(ended_link.finding.facts.root_fault().in_words(names::EMAIL))
}

/// Whether the witnesses have several deliveries, and speak for more than their own recipients.
fn are_enough(witnesses: &[Witness<'_>], got_out: &Successes) -> bool {
    let Some(first) = witnesses.first() else { return false };
    let speak_for_channel = match Party::far_end(&first.finding.facts.channel) {
        Party::Relay => count_mails(witnesses) >= SEVERAL,
        Party::Customer => customers_stand_for_all(witnesses, got_out),
        _ if first.finding.facts.account.is_some() => accounts_stand_for_all(witnesses),
        _ => receivers_stand_for_all(witnesses, count_owners(witnesses), got_out),
    };
    let deliveries: i64 = witnesses.iter().map(|one| one.deliveries).sum();
    speak_for_channel && deliveries >= SEVERAL
}

/// Whether the trouble of a simple channel is more than that of one or two people, who may have asked for a code several times.
fn accounts_stand_for_all(witnesses: &[Witness<'_>]) -> bool {
    const OF_THE_PROVIDER: [&str; 11] =
        ["dns", "connection", "tls", "timeout", "401", "402", "403", "500", "502", "503", "504"];
    count_distinct(witnesses, |finding| finding.facts.account.as_ref()) >= SEVERAL
        || all_have_one_of(witnesses, &OF_THE_PROVIDER)
        || is_our_fault(witnesses)
}

/// Whether the trouble of webhooks is that of the channel. One customer is enough only if an attempt has met a fault of our own.
fn customers_stand_for_all(witnesses: &[Witness<'_>], got_out: &Successes) -> bool {
    if witnesses.iter().any(|one| one.finding.facts.has_fault && one.finding.party() == Party::Service) {
        return true;
    }
    let customers = count_customers(witnesses);
    // No other alert watches endpoints, so a fault of our own network must show here.
    let are_unreached = all_have_one_of(witnesses, &["dns", "connection", "tls", "timeout"]);
    customers > 1 && (are_unreached || receivers_stand_for_all(witnesses, customers, got_out))
}

/// Whether the trouble of this many `receivers` is that of the channel. At night, staging clients that are off may get all the
/// deliveries. So one of these must be true:
///
/// - Several receivers fail, and not only with the error `connection`.
/// - Two or more fail, and only with the error `dns`.
/// - The failing receivers took most of the latest successes, or no success is known.
/// - The fault seems to be ours.
fn receivers_stand_for_all(witnesses: &[Witness<'_>], receivers: i64, got_out: &Successes) -> bool {
    // A server that is switched off refuses the connection, but keeps its name.
    let may_be_off = all_have_one_of(witnesses, &["connection"]);
    let lack_name_server = receivers > 1 && all_have_one_of(witnesses, &["dns"]);
    (receivers >= SEVERAL && !may_be_off)
        || lack_name_server
        || took_most_successes(witnesses, got_out)
        || is_our_fault(witnesses)
}

fn took_most_successes(witnesses: &[Witness<'_>], got_out: &Successes) -> bool {
    let failing: HashSet<&String> = witnesses.iter().map(|one| &one.finding.facts.owner).collect();
    let their_successes = got_out.owners.iter().filter(|owner| failing.contains(owner)).count();
    got_out.owners.is_empty() || their_successes * 2 > got_out.owners.len()
}

/// An error of our own always counts. A backlog counts only alone, because beside a receiver's fault it may come from that fault.
fn is_our_fault(witnesses: &[Witness<'_>]) -> bool {
    let is_ours = |one: &Witness<'_>| one.finding.party() == Party::Service;
    witnesses.iter().all(is_ours) || witnesses.iter().any(|one| is_ours(one) && one.finding.diagnosis.error.is_some())
}

fn all_have_one_of(witnesses: &[Witness<'_>], errors: &[&str]) -> bool {
    witnesses.iter().all(|one| errors.contains(&one.finding.facts.root_fault().error.as_str()))
}

/// Several mails to one person count once, and so does one mail to several people.
fn count_mails(witnesses: &[Witness<'_>]) -> i64 {
    let events = count_distinct(witnesses, |finding| Some(&finding.facts.counts.event));
    count_owners(witnesses).min(events)
}

fn count_owners(witnesses: &[Witness<'_>]) -> i64 {
    count_distinct(witnesses, |finding| Some(&finding.facts.owner))
}

/// The subject of a webhook is its customer.
fn count_customers(witnesses: &[Witness<'_>]) -> i64 {
    count_distinct(witnesses, |finding| finding.facts.counts.subject.as_ref())
}

fn count_distinct(witnesses: &[Witness<'_>], key: fn(&Finding) -> Option<&String>) -> i64 {
    witnesses.iter().map(|one| key(one.finding)).collect::<HashSet<_>>().len() as i64
}

impl Finding {
    /// The party that caused the trouble. For a delivery that has ended, the fault that it met before decides.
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
        let needs_operator = matches!(self.diagnosis.severity, Severity::Critical | Severity::Warning);
        (needs_operator || self.diagnosis.party == Party::Person) && !self.facts.root_fault().is_pause()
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

    /// Counts the deliveries as missing, bounced or deferred, and notes whether they need an operator.
    fn add_to(&self, outcomes: &mut Outcomes, now: DateTime<Utc>) {
        let severity = self.diagnosis.severity;
        let counts = &self.facts.counts;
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
        } else if is_put_off && self.is_old_and_overtaken(&outcomes.got_out, now) {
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
        outcomes.has_warning |= severity == Severity::Warning && self.still_matters(now);
        outcomes.is_stopped |= severity == Severity::Critical;
    }

    /// Whether the trouble began over an hour ago, and the channel has had a success since.
    fn is_old_and_overtaken(&self, got_out: &Successes, now: DateTime<Utc>) -> bool {
        let latest = self.facts.counts.latest;
        got_out.last_at > latest && now - latest > TimeDelta::hours(1)
    }

    fn still_matters(&self, now: DateTime<Utc>) -> bool {
        let counts = &self.facts.counts;
        let is_recent = self.current() > 0 || now - counts.latest < TimeDelta::hours(1);
        // A small site may send nothing for hours, which does not show that the fault has ended.
        let is_latest_outcome =
            self.facts.status == DeliveryState::Failed && counts.after_success > 0 && !self.facts.is_old;
        is_recent || is_latest_outcome
    }

    /// Whether the relay failed before it knew the message.
    fn is_of_the_session(&self) -> bool {
        if self.facts.channel != names::EMAIL {
            return false;
        }
        let Fault { error, cause, .. } = self.facts.root_fault();
        match cause.as_deref().and_then(Cause::stored) {
            // One timeout can come from a few lost packets, and at the stated rate the relay was not asked.
            Some(Cause::ConnectTimeout | Cause::StatedRate) => false,
            Some(cause) => !cause.may_be_of_one_message(),
            None => ["dns", "connection", "tls", "530", "534", "535", "api_key_refused"].contains(&error.as_str()),
        }
    }

    /// Whether this finding is a cause of an outage whose witnesses have these `errors`.
    fn explains_outage(&self, errors: &HashSet<String>) -> bool {
        let is_cause = match &self.diagnosis.error {
            Some(error) => errors.contains(error),
            // A backlog is the cause only if there is no other.
            None => errors.is_empty(),
        };
        let is_during_outage = self.current() > 0 || self.facts.counts.after_success > 0;
        is_cause && is_during_outage && !self.is_bounce()
    }

    /// Whether one person's trouble deserves a warning, because much of the channel's mail bounces or is missing.
    fn is_one_of_many_people(&self, outcomes: &Outcomes) -> bool {
        let misses_many = outcomes.misses_many() || outcomes.misses_most();
        let is_common = outcomes.bounces_many() || (misses_many && !self.is_bounce());
        self.diagnosis.party == Party::Person && self.current() > 0 && is_common
    }

    /// Many people or receivers do not fail at once by themselves, so the party and the next step change too.
    fn raise_to(&mut self, severity: Severity, is_of_many: bool) {
        let root = self.facts.root_fault();
        let has_earlier_fault = root.error != self.facts.fault.error;
        let diagnosis = &mut self.diagnosis;
        diagnosis.severity = severity;
        if has_earlier_fault {
            let step = format!("the fault before that: {}", root.in_words(&self.facts.channel));
            diagnosis.set_next_step(&step);
        } else if diagnosis.party == Party::Person {
            let step =
                format!("look into the log of {} if other people get this answer too", far_end(&self.facts.channel));
            diagnosis.set_next_step(&step);
            if is_of_many {
                diagnosis.party = Party::far_end(&self.facts.channel);
            }
        } else if is_of_many && matches!(diagnosis.party, Party::Customer | Party::Receiver) {
            let step = "check your own network, name servers and keys, because no receiver gets anything";
            diagnosis.set_next_step(step);
            diagnosis.party = Party::Service;
        }
    }
}
