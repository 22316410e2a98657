//! Decides what each delivery with a problem says about its channel. A wrong "down" wakes an operator, so one person's
//! mailbox, one customer's endpoint and one refused mail say nothing about the others.
//!
//! A [`Finding`] describes a group of deliveries that are alike. An [`OutageWitness`] is a finding that speaks against
//! the whole channel: its deliveries should have been delivered after the channel's last success. Witnesses can show an
//! outage in two ways, by a [common fault](has_common_fault) or by a [stall](stalled_since).
//! [`ChannelOutcomes::health`] calls the channel down for a common fault once the last success is 20 s old, and for a
//! stall after five minutes. A channel whose senders have stopped needs no witness. A small site may have only one
//! witness for hours, so one mail is enough unless its fault may be its own ([`FaultScope`]).
//!
//! # Known mistakes
//!
//! - Two faults of one recipient look like the account's, and count as an outage until another mail is accepted: an
//!   unverified recipient in the sandbox of Amazon SES, and a recipient's quota that the relay does not call a full
//!   mailbox.
//! - A mail that the relay has deferred for its recipient, as in greylisting, shows a later outage only after two more
//!   attempts. That can take an hour. A wait for our own database counts as one of them.
//! - The error of a reset that has ended unsent counts until another mail is delivered, so a cancel may not end an
//!   outage.
//! - A channel without a stored success is judged by its last day. So its outage ends after a day without new messages,
//!   although the fault remains.
//!
//! # Examples
//!
//! In each row, `main` got the channel's last success two hours ago. Since then, each of the named owners got one
//! message. The test `the_examples_of_the_verdict_are_true` stages these rows.
//!
//! | channel | owners | minutes ago | status | error | down | because |
//! | --- | --- | --- | --- | --- | --- | --- |
//! | email | ada | 1 | pending | 535 smtp_login | yes | the relay refused before it knew the message |
//! | email | ada | 1 | pending | api_unavailable | no | the fault may pass soon |
//! | email | ada | 6 | pending | api_unavailable | yes | the fault has lasted, and is not this mail's own |
//! | email | ada | 30 | pending | 450 | no | the address may be mistyped |
//! | email | ada | 30 | failed | 554 smtp_content | no | one message may be spam |
//! | email | ada ben eve | 1 | failed | 554 smtp_content | yes | the relay refused three people's messages |
//! | email | ada ben eve | 30 | failed | 550 | no | bounces say nothing about the relay |
//! | announcement | ada ben eve | 30 | pending | sending_limit | no | bulk mail can wait |
//! | backchannel_logout | main main main | 1 | pending | 502 | no | five minutes have not passed |
//! | backchannel_logout | main main main | 6 | pending | 502 | yes | this client took most successes |
//! | backchannel_logout | test test test | 30 | pending | connection | no | a small client may be switched off |
//! | backchannel_logout | test test test | 6 | pending | signing_key | yes | the fault is our own |
//! | webhook | main main main | 30 | pending | 503 | no | one customer never stands for all |
//! | webhook | main main main | 30 | pending | connection no_ipv6_route | no | endpoints with IPv4 still work |
//! | webhook | acme acme bolt | 6 | pending | dns | yes | two unreachable customers point to our network |

use std::collections::HashSet;

use chrono::{DateTime, TimeDelta, Utc};

use super::attempt_error::peer_noun;
use super::health::{
    ChannelOutcomes, DeliveryHealth, MIN_AFFECTED_DELIVERIES, MIN_AFFECTED_RECIPIENTS, RecentSuccesses,
};
use super::rule::{DeliveryState, Finding};
use super::{DelayCause, DeliverySituation, Party, Severity};
use crate::model::cause::FaultScope;
use crate::model::error_kinds::{API_UNAVAILABLE, KindTrait};
use crate::model::http_statuses::is_gateway_error;
use crate::model::names;

/// A fault that has lasted for this long has survived some retries.
const MIN_PERSISTENT_FAULT_AGE: TimeDelta = TimeDelta::minutes(2);
/// Just under the five minutes of a stall, so that a code with a life of five minutes counts.
const MIN_LONE_WITNESS_LIFE: TimeDelta = TimeDelta::seconds(270);
/// A relay that works and has a limit by the minute accepts the next mail within this time.
const MAX_RATE_LIMIT_WAIT: TimeDelta = TimeDelta::seconds(90);

/// Adds a channel's `findings` to its `outcomes`, and judges the channel's health. The findings that explain the
/// verdict get its severity. The [`replaced`](super::replaced) deliveries are only evidence of an outage, and do not
/// count as missing.
pub(crate) fn assess_channel_health(
    outcomes: &mut ChannelOutcomes,
    findings: &mut [Finding],
    replaced: &[Finding],
    now: DateTime<Utc>,
) -> DeliveryHealth {
    // 1. Count the deliveries that are missing, have bounced or only wait.
    for finding in &*findings {
        finding.add_to_outcomes(outcomes, now);
    }

    // 2. Find the evidence of an outage, and decide whether the problem concerns the whole channel.
    let witnesses = find_outage_witnesses(findings.iter().chain(replaced), &outcomes.delivered, now);
    outcomes.has_common_fault = has_common_fault(&witnesses, &outcomes.delivered);
    outcomes.stalled_since = stalled_since(&witnesses, &outcomes.delivered);
    outcomes.ended_link_error = describe_ended_link_error(&witnesses);

    // 3. Give the verdict.
    let health = outcomes.health(now);

    // 4. Raise the severity of the findings that explain the verdict.
    let is_outage = health == DeliveryHealth::Down && !outcomes.is_stopped;
    let errors: HashSet<_> = witnesses.iter().filter_map(|witness| witness.finding.diagnosis.error.clone()).collect();
    let outage_affects_many_owners = count_owners(&witnesses) > 1;
    for finding in findings.iter_mut().filter(|finding| finding.should_have_been_delivered()) {
        if is_outage && finding.explains_outage(&errors) {
            finding.raise_severity(Severity::Critical, outage_affects_many_owners);
        } else if finding.is_widespread_recipient_problem(outcomes) {
            let affects_many_owners = false;
            finding.raise_severity(Severity::Warning, affects_many_owners);
        }
    }
    health
}

/// Deliveries that should have been delivered after the channel's last success.
#[derive(Clone, Copy)]
struct OutageWitness<'a> {
    finding: &'a Finding,
    /// How many of the finding's deliveries count.
    deliveries: i64,
    due_since: DateTime<Utc>,
}

fn find_outage_witnesses<'a>(
    findings: impl Iterator<Item = &'a Finding> + Clone,
    successes: &RecentSuccesses,
    now: DateTime<Utc>,
) -> Vec<OutageWitness<'a>> {
    let broken_receivers: HashSet<_> = findings
        .clone()
        .filter(|finding| has_failed_while_others_worked(finding, successes))
        .map(|finding| &finding.group.owner)
        .collect();
    let is_of_broken_receiver = |finding: &Finding| {
        broken_receivers.contains(&finding.group.owner) && finding.responsible_party() != Party::Relay
    };
    findings
        .filter(|finding| finding.should_have_been_delivered() || finding.is_ended_link() || finding.is_hanging())
        .filter(|finding| !is_expected_to_wait(finding))
        .filter(|finding| !is_account_specific(finding))
        .filter(|finding| !is_of_broken_receiver(finding))
        .filter(|finding| !is_throttled_at_working_relay(finding, successes, now))
        .filter_map(|finding| witness_since_last_success(finding, successes))
        .collect()
}

/// Whether a receiver was already failing while another one worked. Dead endpoints build up, and may get all the events
/// of a night.
fn has_failed_while_others_worked(finding: &Finding, successes: &RecentSuccesses) -> bool {
    let Some(since) = failing_since(finding, successes) else { return false };
    let own_success = successes.last_of_owner.get(&finding.group.owner);
    let has_worked_since = own_success.is_some_and(|at| *at >= since);
    let channel_has_worked_since =
        !successes.last_of_owner.is_empty() && since < successes.last_at - MIN_PERSISTENT_FAULT_AGE;
    channel_has_worked_since && !has_worked_since
}

/// When the first of the failing deliveries was recorded, or else when their owner was held.
fn failing_since(finding: &Finding, successes: &RecentSuccesses) -> Option<DateTime<Utc>> {
    let group = &finding.group;
    let has_failed_lately =
        group.status == DeliveryState::Failed && group.counts.latest > successes.last_at - TimeDelta::days(1);
    if group.has_fault || has_failed_lately { Some(group.counts.recorded) } else { finding.restrictions.held_since }
}

/// Bulk mail can wait, a polled stream waits for its receiver, and an ordered delivery waits for the head of its key.
/// An expiry without an attempt may come from a hold.
fn is_expected_to_wait(finding: &Finding) -> bool {
    let group = &finding.group;
    matches!(group.channel.as_str(), names::ANNOUNCEMENT | names::SSF_POLL)
        || !group.is_head
        || group.root_cause().error == "expired"
}

fn is_account_specific(finding: &Finding) -> bool {
    finding.is_bounce() || KindTrait::OneAccount.applies_to(&finding.group.fault.error)
}

/// Whether a mail only waits for its turn, at a relay that has just accepted another mail.
fn is_throttled_at_working_relay(finding: &Finding, successes: &RecentSuccesses, now: DateTime<Utc>) -> bool {
    now - successes.last_at < MAX_RATE_LIMIT_WAIT && finding.group.fault.is_relay_busy()
}

/// The part of a finding that the channel's last success does not refute, if there is one.
fn witness_since_last_success<'a>(finding: &'a Finding, successes: &RecentSuccesses) -> Option<OutageWitness<'a>> {
    let counts = &finding.group.counts;
    let all_since = |since: DateTime<Utc>| OutageWitness {
        finding,
        deliveries: counts.deliveries,
        due_since: since.max(successes.last_at),
    };
    match finding.situation {
        DeliverySituation::InFlight => Some(all_since(counts.ready_at)),
        DeliverySituation::Late(DelayCause::Backlog) => Some(all_since(counts.since)),
        DeliverySituation::Retrying(_) if has_last_working_peer_failed(finding, successes) => {
            Some(all_since(counts.since))
        }
        // Successes are quick and timeouts are slow. So any other failure counts only for a later event than the last
        // success.
        _ => {
            let due_since = counts.first_after_success?;
            Some(OutageWitness { finding, deliveries: counts.after_success, due_since })
        }
    }
}

/// Whether the very relay or receiver that took the channel's last delivery has failed since.
fn has_last_working_peer_failed(finding: &Finding, successes: &RecentSuccesses) -> bool {
    let own_success = successes.last_of_owner.get(&finding.group.owner);
    let took_the_last = finding.responsible_party() == Party::Relay || own_success == Some(&successes.last_at);
    took_the_last && finding.group.counts.latest > successes.last_at
}

/// Whether a fault concerns all mail: the relay has failed for several mails, or once before it knew the message.
fn has_common_fault(witnesses: &[OutageWitness<'_>], successes: &RecentSuccesses) -> bool {
    let relay_witnesses: Vec<_> =
        witnesses.iter().copied().filter(|witness| witness.finding.responsible_party() == Party::Relay).collect();
    has_enough_witnesses(&relay_witnesses, successes)
        || witnesses.iter().any(|witness| witness.finding.mail_fault_scope() == Some(FaultScope::Session))
}

/// The time since which the first witness has been due, if there are enough witnesses, or if that one is enough.
/// Faults of people's own mailboxes count only if many people get no mail.
fn stalled_since(witnesses: &[OutageWitness<'_>], successes: &RecentSuccesses) -> Option<DateTime<Utc>> {
    let not_personal: Vec<_> =
        witnesses.iter().copied().filter(|witness| witness.finding.responsible_party() != Party::Person).collect();
    let is_stalled =
        has_enough_witnesses(&not_personal, successes) || count_independent_mails(witnesses) >= MIN_AFFECTED_RECIPIENTS;
    let counted = witnesses.iter().filter(|witness| is_stalled || witness.finding.shows_stall_alone());
    counted.map(|witness| witness.due_since).min()
}

fn describe_ended_link_error(witnesses: &[OutageWitness<'_>]) -> Option<String> {
    let ended_link = witnesses.iter().find(|witness| witness.finding.is_ended_link())?;
    Some(ended_link.finding.group.root_cause().describe(names::EMAIL))
}

/// Whether the witnesses have several deliveries, and speak for more than their own recipients.
fn has_enough_witnesses(witnesses: &[OutageWitness<'_>], successes: &RecentSuccesses) -> bool {
    let Some(first) = witnesses.first() else { return false };
    let speak_for_channel = match Party::peer_of(&first.finding.group.channel) {
        Party::Relay => count_independent_mails(witnesses) >= MIN_AFFECTED_DELIVERIES,
        Party::Customer => are_customer_errors_channel_wide(witnesses, successes),
        _ if first.finding.group.account.is_some() => are_account_errors_channel_wide(witnesses),
        _ => are_receiver_errors_channel_wide(witnesses, count_owners(witnesses), successes),
    };
    let deliveries: i64 = witnesses.iter().map(|witness| witness.deliveries).sum();
    speak_for_channel && deliveries >= MIN_AFFECTED_DELIVERIES
}

/// Whether the problem of a simple channel is more than that of one or two people, who may have asked for a code
/// several times.
fn are_account_errors_channel_wide(witnesses: &[OutageWitness<'_>]) -> bool {
    // A provider also answers 403 for one number that it has blocked.
    let is_provider_wide = |error: &str| {
        KindTrait::Unreached.applies_to(error)
            || error.parse().is_ok_and(|status| matches!(status, 401 | 402 | 500 | 503) || is_gateway_error(status))
    };
    count_distinct(witnesses, |finding| finding.group.account.as_ref()) >= MIN_AFFECTED_DELIVERIES
        || all_errors_match(witnesses, is_provider_wide)
        || is_local_fault(witnesses)
}

/// Whether the problem of webhooks is that of the channel. One customer is enough only if an attempt has met a fault of
/// our own.
fn are_customer_errors_channel_wide(witnesses: &[OutageWitness<'_>], successes: &RecentSuccesses) -> bool {
    if witnesses.iter().any(|witness| witness.finding.group.has_fault && witness.finding.is_general_local_fault()) {
        return true;
    }
    let customers = count_customers(witnesses);
    // No other alert watches endpoints, so a fault of our own network must show here.
    let are_unreached = all_errors_match(witnesses, |error| KindTrait::Unreached.applies_to(error));
    customers > 1 && (are_unreached || are_receiver_errors_channel_wide(witnesses, customers, successes))
}

/// Whether the problem of this many `receivers` is that of the channel. At night, staging clients that are off may get
/// all the deliveries. So one of these must be true:
///
/// - Several receivers fail, and not only with the error `connection`.
/// - Two or more fail, and only with the error `dns`.
/// - The failing receivers took most of the latest successes, or no success is known.
/// - The fault seems to be ours.
fn are_receiver_errors_channel_wide(
    witnesses: &[OutageWitness<'_>],
    receivers: i64,
    successes: &RecentSuccesses,
) -> bool {
    // A server that is switched off refuses the connection, but keeps its name.
    let may_be_off = all_errors_match(witnesses, |error| error == "connection");
    let lack_name_server = receivers > 1 && all_errors_match(witnesses, |error| error == "dns");
    (receivers >= MIN_AFFECTED_DELIVERIES && !may_be_off)
        || lack_name_server
        || owners_had_most_successes(witnesses, successes)
        || is_local_fault(witnesses)
}

fn owners_had_most_successes(witnesses: &[OutageWitness<'_>], successes: &RecentSuccesses) -> bool {
    let failing: HashSet<&String> = witnesses.iter().map(|witness| &witness.finding.group.owner).collect();
    let their_successes = successes.owners.iter().filter(|owner| failing.contains(owner)).count();
    successes.owners.is_empty() || their_successes * 2 > successes.owners.len()
}

/// An error of our own always counts. A backlog counts only alone, because beside a receiver's fault it may come from
/// that fault.
fn is_local_fault(witnesses: &[OutageWitness<'_>]) -> bool {
    let is_ours = |witness: &OutageWitness<'_>| witness.finding.is_general_local_fault();
    witnesses.iter().all(is_ours)
        || witnesses.iter().any(|witness| is_ours(witness) && witness.finding.diagnosis.error.is_some())
}

fn all_errors_match(witnesses: &[OutageWitness<'_>], matches: impl Fn(&str) -> bool) -> bool {
    witnesses.iter().all(|witness| matches(&witness.finding.group.root_cause().error))
}

/// Several mails to one person count once, and so does one mail to several people.
fn count_independent_mails(witnesses: &[OutageWitness<'_>]) -> i64 {
    let events = count_distinct(witnesses, |finding| Some(&finding.group.counts.event));
    count_owners(witnesses).min(events)
}

fn count_owners(witnesses: &[OutageWitness<'_>]) -> i64 {
    count_distinct(witnesses, |finding| Some(&finding.group.owner))
}

/// The subject of a webhook is its customer.
fn count_customers(witnesses: &[OutageWitness<'_>]) -> i64 {
    count_distinct(witnesses, |finding| finding.group.counts.subject.as_ref())
}

fn count_distinct(witnesses: &[OutageWitness<'_>], key: fn(&Finding) -> Option<&String>) -> i64 {
    witnesses.iter().map(|witness| key(witness.finding)).collect::<HashSet<_>>().len() as i64
}

impl Finding {
    /// The party that caused the problem. For a delivery that has ended, the fault that it met before decides.
    fn responsible_party(&self) -> Party {
        match self.situation {
            DeliverySituation::Failed(_) | DeliverySituation::NotNeeded(_) => {
                self.group.root_cause().explain(&self.group.channel).party
            }
            _ => self.diagnosis.party,
        }
    }

    /// Whether the fault is ours, and any receiver could meet it. A missing IPv6 route says nothing about other
    /// receivers, and one customer's URL must not be able to raise a critical alarm.
    fn is_general_local_fault(&self) -> bool {
        self.responsible_party() == Party::Service && !self.group.root_cause().lacks_ipv6_route()
    }

    fn is_ended_link(&self) -> bool {
        matches!(self.situation, DeliverySituation::NotNeeded(_))
    }

    /// An attempt in flight is judged only if it [hangs](super::DeliveryGroup::is_hanging).
    fn is_hanging(&self) -> bool {
        self.situation == DeliverySituation::InFlight
    }

    /// False for a wait that is ordinary or on purpose, and for a delivery that has expired in a paused stream.
    fn should_have_been_delivered(&self) -> bool {
        let needs_operator = matches!(self.diagnosis.severity, Severity::Critical | Severity::Warning);
        (needs_operator || self.diagnosis.party == Party::Person) && !self.group.root_cause().is_receiver_paused()
    }

    /// Whether the mailbox does not exist or is full. A mail that was deferred until it expired is no bounce.
    fn is_bounce(&self) -> bool {
        self.responsible_party() == Party::Person && !self.group.root_cause().error.starts_with('4')
    }

    /// The deliveries that still wait, or have failed lately.
    fn current_delivery_count(&self) -> i64 {
        match self.situation {
            DeliverySituation::Failed(_) | DeliverySituation::NotNeeded(_) | DeliverySituation::Held { .. } => {
                self.group.counts.lately
            }
            _ => self.group.counts.deliveries,
        }
    }

    /// Counts the deliveries as missing, bounced or deferred, and notes whether they need an operator.
    fn add_to_outcomes(&self, outcomes: &mut ChannelOutcomes, now: DateTime<Utc>) {
        let severity = self.diagnosis.severity;
        let counts = &self.group.counts;
        if self.is_hanging() {
            outcomes.hanging += counts.deliveries;
            outcomes.missing += counts.deliveries;
            outcomes.has_warning = true;
            return;
        }
        if !self.should_have_been_delivered() {
            outcomes.deferred += self.current_delivery_count();
            return;
        }

        let is_deferred = severity == Severity::Notice && self.group.has_fault;
        let missing_before = outcomes.missing;
        if self.is_bounce() {
            outcomes.bounced += counts.lately;
            outcomes.bounced_people += counts.lately.min(1);
            outcomes.has_declared_bounces |= self.group.account.is_some();
        } else if is_deferred && self.is_old_with_later_success(&outcomes.delivered, now) {
            // A mistyped domain is deferred for a day, but successes count only for an hour. So this counts as a
            // bounce, which is a problem only if there are many.
            outcomes.bounced += 1;
        } else if is_deferred && now - counts.since < MIN_PERSISTENT_FAULT_AGE {
            outcomes.deferred += counts.deliveries;
        } else if severity == Severity::Notice {
            // A person who gets no mail asks for it again, so all of these deliveries count as one.
            outcomes.missing += self.current_delivery_count().min(1);
        } else {
            outcomes.missing += self.current_delivery_count();
        }
        if outcomes.missing > missing_before {
            outcomes.missing_accounts.extend(self.group.account.clone());
        }

        outcomes.has_warning |= severity == Severity::Warning && self.is_still_relevant(now);
        // A finding is critical at this point only if nothing sends in its channel. Outages raise the severity later.
        outcomes.is_stopped |= severity == Severity::Critical;
    }

    /// Whether the problem began over an hour ago, and the channel has had a success since.
    fn is_old_with_later_success(&self, successes: &RecentSuccesses, now: DateTime<Utc>) -> bool {
        let latest = self.group.counts.latest;
        successes.last_at > latest && now - latest > TimeDelta::hours(1)
    }

    fn is_still_relevant(&self, now: DateTime<Utc>) -> bool {
        let counts = &self.group.counts;
        let is_recent = self.current_delivery_count() > 0 || now - counts.latest < TimeDelta::hours(1);
        // A small site may send nothing for hours, which does not show that the fault has ended.
        let is_latest_outcome =
            self.group.status == DeliveryState::Failed && counts.after_success > 0 && !self.group.is_old;
        is_recent || is_latest_outcome
    }

    /// `None` outside the channel `email`.
    fn mail_fault_scope(&self) -> Option<FaultScope> {
        (self.group.channel == names::EMAIL).then(|| self.group.root_cause().scope())
    }

    /// Whether these mails have waited for a fault that any other mail would have met too.
    fn shows_stall_alone(&self) -> bool {
        if self.mail_fault_scope() != Some(FaultScope::AnyMessage) {
            return false;
        }
        let group = &self.group;
        // A mistyped domain is retried for a day. If one retry meets a short fault, the next may be an hour away.
        let previous = group.previous_faults();
        let was_personal =
            !previous.is_empty() && previous.iter().all(|fault| fault.explain(&group.channel).party == Party::Person);
        // An API may answer 500 because of one mail.
        let codes = group.fault_codes();
        let may_be_own = group.root_cause().error == API_UNAVAILABLE.name()
            && !codes.is_empty()
            && !codes.iter().any(|code| *code == 503 || is_gateway_error(*code));
        // A code that lived for three minutes does not show that the fault lasted any longer.
        let life = group.counts.latest - group.counts.recorded;
        let has_lasted = match group.status {
            DeliveryState::Pending => true,
            // The mail that has replaced it shows whether the fault goes on.
            DeliveryState::CancelledByPostrider | DeliveryState::CancelPostponed => life >= MIN_PERSISTENT_FAULT_AGE,
            _ => life >= MIN_LONE_WITNESS_LIFE,
        };
        has_lasted && !was_personal && !may_be_own
    }

    /// Whether this finding is a cause of an outage whose witnesses have these `errors`.
    fn explains_outage(&self, errors: &HashSet<String>) -> bool {
        let is_cause = match &self.diagnosis.error {
            Some(error) => errors.contains(error),
            // A backlog is the cause only if there is no other.
            None => errors.is_empty(),
        };
        let is_during_outage = self.current_delivery_count() > 0 || self.group.counts.after_success > 0;
        is_cause && is_during_outage && !self.is_bounce()
    }

    /// Whether one person's problem deserves a warning, because much of the channel's mail bounces or is missing.
    fn is_widespread_recipient_problem(&self, outcomes: &ChannelOutcomes) -> bool {
        let misses_many = outcomes.has_many_undelivered() || outcomes.is_mostly_undelivered();
        let is_common = outcomes.has_many_bounces() || (misses_many && !self.is_bounce());
        self.diagnosis.party == Party::Person && self.current_delivery_count() > 0 && is_common
    }

    /// Many people or receivers do not fail at once by themselves, so the party and the next step change too.
    fn raise_severity(&mut self, severity: Severity, affects_many_owners: bool) {
        let root = self.group.root_cause();
        let has_earlier_fault = root.error != self.group.fault.error;
        let diagnosis = &mut self.diagnosis;
        diagnosis.severity = severity;
        if has_earlier_fault {
            let step = format!("the fault before that: {}", root.describe(&self.group.channel));
            diagnosis.set_next_step(&step);
        } else if diagnosis.party == Party::Person {
            let step =
                format!("look into the log of {} if other people get this answer too", peer_noun(&self.group.channel));
            diagnosis.set_next_step(&step);
            if affects_many_owners {
                diagnosis.party = Party::peer_of(&self.group.channel);
            }
        } else if affects_many_owners && matches!(diagnosis.party, Party::Customer | Party::Receiver) {
            let step = "check your own network, name servers and keys, because no receiver gets anything";
            diagnosis.set_next_step(step);
            diagnosis.party = Party::Service;
        }
    }
}
