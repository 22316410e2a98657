//! Gives the reason why a delivery waits or has ended, the party that has the problem, and the next step.
//!
//! The queue reads facts. `rule.rs` makes a [`Situation`] of them, this file gives it its words, and `flow.rs` judges a channel.
//! The admin page, the command line, the API and the metrics all read the result, so they cannot disagree. There is no clock and no SQL here.

mod evidence;
mod faults;
mod flow;
mod label;
mod rule;
mod serving;

use serde::Serialize;

pub(crate) use self::evidence::judge;
pub(crate) use self::faults::{Fault, ORDINARY_DEFERRALS};
pub use self::faults::{error_in_words, fault_in_words, how_to_read_refusal, split_advice};
pub(crate) use self::flow::{Flow, Outcomes, Successes};
pub use self::label::Label;
pub(crate) use self::rule::{DeliveryState, Facts, Finding, Restraint};
pub(crate) use self::serving::{CANNOT_SEND, SEND_OFF, UnservedCause};
pub use self::serving::{Unserved, how_to_send, how_to_serve};
use super::hold::HoldKind;
use super::names;
pub(crate) use super::names::BUILT_IN;

/// A backlog in this channel needs no operator. The diagnosis and the audit must agree on that.
pub(crate) const BULK_CHANNEL: &str = names::ANNOUNCEMENT;

/// The party that has the problem.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Party {
    /// Nothing is wrong.
    Nobody,
    /// Your service, its settings or its replicas.
    Service,
    /// An operator, who has held or limited the deliveries.
    Operator,
    /// The mail relay.
    Relay,
    /// The person that a mail is for.
    Person,
    /// The customer who has the webhook endpoint.
    Customer,
    /// The people who run the client, stream or destination.
    Receiver,
}

impl Party {
    /// The party at the other end of `channel`.
    pub(crate) fn far_end(channel: &str) -> Self {
        match channel {
            names::EMAIL | names::ANNOUNCEMENT => Self::Relay,
            names::WEBHOOK => Self::Customer,
            _ => Self::Receiver,
        }
    }
}

/// How urgent it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Severity {
    /// A whole channel is down.
    Critical,
    /// Some deliveries do not arrive.
    Warning,
    /// It is ordinary, like a bounce, or it is on purpose.
    Notice,
}

/// The act of an operator that helps once the cause is gone.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Remedy {
    /// Retry the failed deliveries.
    Retry,
    /// End the wait for the next attempt.
    Send,
    /// End the hold.
    Release,
    /// Resume the stream.
    Resume,
    /// Cancel the failed deliveries, because a retry is of no use.
    Cancel,
}

/// The reason why a retry of a failed delivery is of no use.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Obsolete {
    /// A retry of many leaves it out, unless the operator insists.
    PastOwnMaxAge,
    Erased,
}

/// The facts about a delivery, or about a group of deliveries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Situation {
    Delivered,
    /// It succeeded without a send.
    NotNeeded(Fault),
    /// By Postrider for this reason, or else by an operator.
    Cancelled(Option<Fault>),
    /// A test message had this fault, and was cancelled so that it does not arrive hours later.
    TestFailed(Fault),
    /// It was cancelled after this fault. That includes tests of endpoints and streams, which look like any other message.
    CancelledAfter(Fault),
    Failed(Fault),
    UnderWay,
    Delayed,
    Due,
    /// It waits behind a delivery of its ordering key that is not in trouble.
    Behind,
    /// The channel has put it off, as it ordinarily does.
    Deferred(Fault),
    Retrying(Fault),
    /// It waits behind a delivery of its ordering key that has this fault.
    Blocked {
        fault: Fault,
        has_failed: bool,
    },
    /// `last` is the fault that led to an automatic hold.
    Held {
        kind: HoldKind,
        by: Option<String>,
        is_whole_channel: bool,
        last: Option<Fault>,
    },
    Late(Obstacle),
    /// Two replicas differ in the setting that the text names.
    Disagreeing(String),
}

/// The reason why a due delivery gets no attempt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Obstacle {
    /// No replica sends in the channel, for this reason.
    Unserved(Unserved),
    /// The channel's actors are down in every replica.
    Actors,
    /// Other deliveries to its receiver fail, so the receiver gets few.
    Failing(Option<Fault>),
    AskedToWait,
    /// An operator or a customer has set a rate.
    Rate,
    /// None of these: the channel is working through its backlog.
    Backlog,
}

/// The reason for the state of a delivery, with the responsible party and the next step. The words may change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Diagnosis {
    /// One or two words, such as `retrying` or `held`.
    #[cfg_attr(feature = "http", schema(value_type = String))]
    pub label: Label,
    /// The reason, such as "The mail relay refuses the SMTP credentials (535)."
    pub sentence: String,
    /// The party that has the problem.
    pub party: Party,
    /// How urgent it is. The fault of a single delivery is at most a `warning`, because it shows no outage.
    pub severity: Severity,
    /// The next step for an operator, if there is one.
    #[cfg_attr(feature = "http", schema(required))]
    pub next_step: Option<String>,
    /// The act that helps once the cause is gone.
    #[serde(skip)]
    pub remedy: Option<Remedy>,
    /// The status code or kind of error behind the reason. It may be that of another delivery.
    #[serde(skip)]
    pub error: Option<String>,
    /// The reason as a clause, with the advice that belongs to its error.
    #[serde(skip)]
    pub(crate) cause: String,
    /// Says how to see the peer's own text.
    #[serde(skip)]
    refusal_hint: Option<&'static str>,
    /// A sentence about the remedy, with which the next step ends.
    #[serde(skip)]
    remedy_note: Option<&'static str>,
    #[serde(skip)]
    pub(crate) obsolete: Option<Obsolete>,
}

impl Diagnosis {
    fn new(label: Label, clause: impl Into<String>) -> Self {
        let cause = clause.into();
        let (party, severity) = (Party::Nobody, Severity::Notice);
        Self {
            label,
            sentence: sentence(&cause),
            party,
            severity,
            next_step: None,
            remedy: None,
            error: None,
            cause,
            refusal_hint: None,
            remedy_note: None,
            obsolete: None,
        }
    }

    fn of(self, party: Party, severity: Severity, step: &str) -> Self {
        Self { party, severity, next_step: Some(sentence(step)), ..self }
    }

    fn caused_by(self, channel: &str, fault: &Fault) -> Self {
        let refusal_hint = how_to_read_refusal(channel, &fault.error).filter(|_| !fault.is_wait_at_stated_rate());
        Self { error: Some(fault.error.clone()), refusal_hint, ..self }
    }

    fn ended_by(self, remedy: Remedy) -> Self {
        Self { remedy: Some(remedy), ..self }
    }

    /// Replaces the advice to retry.
    fn without_retry(self, obsolete: Obsolete, channel: &str, fault: &Fault) -> Self {
        let (consequence, note) = match obsolete {
            Obsolete::PastOwnMaxAge => (
                "Its own max_age has passed, so it is probably out of date.",
                "A cancel ends this warning, and a retry by its id would still send it.",
            ),
            Obsolete::Erased => {
                ("Its sealed content is erased, so the person must ask again.", "A cancel ends this warning.")
            }
        };
        let mut diagnosis = Self {
            sentence: format!("{} {consequence}", self.sentence),
            remedy: Some(Remedy::Cancel),
            remedy_note: Some(note),
            obsolete: Some(obsolete),
            ..self
        };
        let advice = fault.read(channel).advice;
        diagnosis
            .set_next_step(advice.as_deref().or(fault.advice_for_status(channel, false)).unwrap_or("fix the cause"));
        diagnosis
    }

    fn with_remedy_note(self, note: &'static str) -> Self {
        Self { next_step: self.next_step.map(|step| format!("{step} {note}")), remedy_note: Some(note), ..self }
    }

    fn set_next_step(&mut self, clause: &str) {
        let step = sentence(clause);
        self.next_step = Some(match self.remedy_note {
            Some(note) => format!("{step} {note}"),
            None => step,
        });
    }

    /// The remedy, unless the wait is ordinary and ends by itself.
    pub fn advised_remedy(&self) -> Option<Remedy> {
        let is_paused = self.error.as_deref().is_some_and(|error| Fault::of(error).is_pause());
        self.remedy.filter(|remedy| *remedy != Remedy::Send || self.severity != Severity::Notice || is_paused)
    }

    /// A sentence that says how to see the peer's own text, if the reason is a refusal.
    pub fn how_to_read_refusal(&self) -> Option<String> {
        self.refusal_hint.map(sentence)
    }

    /// Whether the reason needs an operator's attention or comes from an operator's act.
    pub fn is_trouble(&self) -> bool {
        self.party != Party::Nobody
    }
}

/// Makes a sentence of a clause.
pub(crate) fn sentence(clause: &str) -> String {
    let mut letters = clause.chars();
    let first = letters.next().map(|first| first.to_ascii_uppercase());
    first.into_iter().chain(letters).chain(['.']).collect()
}

impl Situation {
    pub(crate) fn diagnose(&self, channel: &str) -> Diagnosis {
        let ordinary = |label, fault: &Fault| Diagnosis::new(label, fault.read(channel).clause);
        match self {
            Self::Delivered if Party::far_end(channel) == Party::Relay => {
                Diagnosis::new(Label::Succeeded, "the mail relay has accepted it")
            }
            Self::Delivered => Diagnosis::new(Label::Succeeded, "it was delivered"),
            Self::NotNeeded(fault) => ordinary(Label::NotSent, fault),
            Self::Cancelled(Some(fault)) => ordinary(Label::Cancelled, fault),
            Self::Cancelled(None) => Diagnosis::new(Label::Cancelled, "an operator or your service cancelled it"),
            Self::TestFailed(fault) => failed_test(channel, fault),
            Self::CancelledAfter(fault) => {
                let error = fault.read(channel).clause;
                let clause = format!("an operator, a test or your service cancelled it after this error: {error}");
                let next_step = fault.advice_for_status(channel, true).map(sentence);
                Diagnosis { next_step, ..Diagnosis::new(Label::Cancelled, clause).caused_by(channel, fault) }
            }
            Self::UnderWay => Diagnosis::new(Label::BeingSent, "an attempt is under way"),
            Self::Delayed => Diagnosis::new(Label::Delayed, "it is not due yet"),
            Self::Due => Diagnosis::new(Label::Due, "the next free sender takes it"),
            Self::Behind => {
                Diagnosis::new(Label::Behind, "it waits for an earlier delivery with the same ordering key")
            }
            Self::Deferred(fault) if fault.is_wait_for_a_connection(channel) => {
                Diagnosis::new(Label::Deferred, "it waits for a free connection to the mail relay")
            }
            Self::Deferred(fault) => ordinary(Label::Deferred, fault),
            Self::Failed(fault) => with_fault(channel, fault, true),
            Self::Retrying(fault) => with_fault(channel, fault, false),
            Self::Blocked { fault, has_failed } => {
                Diagnosis { label: Label::Blocked, remedy: None, ..with_fault(channel, fault, *has_failed) }
            }
            Self::Held { kind, by, is_whole_channel, last } => {
                held(channel, *kind, by.as_deref(), *is_whole_channel, last.as_ref()).ended_by(Remedy::Release)
            }
            Self::Late(obstacle) => late(channel, obstacle),
            Self::Disagreeing(words) => Diagnosis::new(Label::Mismatch, words).of(
                Party::Service,
                Severity::Warning,
                "give both the same setting, or end the older replica if you are changing it",
            ),
        }
    }
}

fn with_fault(channel: &str, fault: &Fault, has_failed: bool) -> Diagnosis {
    let reading = fault.read(channel);
    let (party, is_paused) = (reading.party, fault.is_pause() && !has_failed);
    let is_bounce = has_failed && party == Party::Person;
    let is_ordinary =
        is_paused || matches!(party, Party::Person | Party::Operator) || fault.is_turn_of_bulk_mail(channel);
    let for_status = fault.advice_for_status(channel, has_failed);
    let step = match (reading.advice.as_deref().or(for_status), party, has_failed) {
        (Some(advice), ..) => advice,
        (None, Party::Person, true) => {
            "no action is needed; if a person misses a mail, check the address, and at a new provider that the sender is verified and the account has left its sandbox"
        }
        (None, Party::Person, false) => "no action is needed, because the mail is tried again",
        (None, Party::Relay, _) => "check that the mail relay runs, and its URL in --smtp-url",
        (None, Party::Customer, false) => "tell the customer to fix the endpoint; Postrider keeps trying meanwhile",
        (None, Party::Customer, true) => "tell the customer to fix the endpoint, and retry afterwards",
        (None, Party::Receiver, false) => "tell the receiver's operator; Postrider keeps trying meanwhile",
        (None, Party::Receiver, true) => "tell the receiver's operator, and retry when the receiver is fixed",
        (None, ..) => "read the log of your service, and fix the cause there",
    };
    let (label, remedy) = match (has_failed, is_paused) {
        _ if is_bounce => (Label::Bounced, None),
        (true, _) => (Label::Failed, Some(Remedy::Retry)),
        (false, true) if channel == names::SSF_PUSH => (Label::Paused, Some(Remedy::Resume)),
        (false, true) => (Label::Paused, Some(Remedy::Send)),
        // The delivery keeps its lease, so no command can make it due.
        (false, false) if fault.is_failed_effect() => (Label::Retrying, None),
        (false, false) => (Label::Retrying, Some(Remedy::Send)),
    };
    let severity = if is_ordinary { Severity::Notice } else { Severity::Warning };
    let diagnosis = Diagnosis::new(label, &reading.clause).of(party, severity, step);
    Diagnosis { remedy, cause: reading.whole(), ..diagnosis.caused_by(channel, fault) }
}

fn failed_test(channel: &str, fault: &Fault) -> Diagnosis {
    // Relays often refuse a sender only after they have heard the recipient.
    const AFTER_BOUNCE: &str = "check the address; if it is right, the cause is not known, but the usual ones are a sender that \
                                is not verified and an account in a sandbox";
    let reading = fault.read(channel);
    let is_bounce = reading.party == Party::Person && matches!(fault.error.parse::<u16>(), Ok(500..));
    let step = if is_bounce {
        Some(AFTER_BOUNCE)
    } else {
        reading.advice.as_deref().or(fault.advice_for_status(channel, true))
    };
    let diagnosis =
        Diagnosis::new(Label::Cancelled, format!("the test failed and is not repeated: {}", reading.clause));
    Diagnosis { next_step: step.map(sentence), ..diagnosis.caused_by(channel, fault) }
}

fn held(channel: &str, kind: HoldKind, by: Option<&str>, is_whole_channel: bool, last: Option<&Fault>) -> Diagnosis {
    let who = kind.words(by);
    let diagnosis = match kind {
        HoldKind::Automatic => {
            let why = last
                .map_or_else(|| "the receiver is gone or keeps failing".to_owned(), |last| last.read(channel).clause);
            let step = match Party::far_end(channel) {
                Party::Customer => "tell the customer to fix the endpoint, and release it afterwards",
                _ => "tell the receiver's operator, and release the receiver when it is fixed",
            };
            let diagnosis = Diagnosis::new(Label::Held, format!("{why}, so it is {who}"));
            let diagnosis = diagnosis.of(Party::far_end(channel), Severity::Warning, step);
            let diagnosis = Diagnosis { cause: format!("{who}: {why}"), ..diagnosis };
            return match last {
                Some(last) => diagnosis.caused_by(channel, last),
                None => diagnosis,
            };
        }
        HoldKind::Customer => Diagnosis::new(Label::Held, format!("the endpoint is {who}")).of(
            Party::Customer,
            Severity::Notice,
            "no action is needed, because the customer can release it",
        ),
        HoldKind::Operator => {
            let (what, severity) = if is_whole_channel {
                ("the whole channel is", Severity::Warning)
            } else {
                ("deliveries are", Severity::Notice)
            };
            Diagnosis::new(Label::Held, format!("{what} {who}")).of(
                Party::Operator,
                severity,
                "release the hold when its reason is gone",
            )
        }
    };
    Diagnosis { cause: who, ..diagnosis }
}

fn late(channel: &str, obstacle: &Obstacle) -> Diagnosis {
    let (far_end, noun) = (Party::far_end(channel), faults::far_end(channel));
    let waits = |clause: &str| Diagnosis::new(Label::Waiting, clause);
    match obstacle {
        Obstacle::Unserved(unserved) => {
            let (party, severity) = match unserved.cause {
                UnservedCause::SwitchedOff => (Party::Operator, Severity::Warning),
                UnservedCause::DatabaseFault | UnservedCause::NoSender => (Party::Service, Severity::Critical),
            };
            Diagnosis::new(Label::NotServed, &unserved.message).of(party, severity, &unserved.next_step(channel))
        }
        Obstacle::Actors => waits("the actors of this channel keep dying").of(
            Party::Service,
            Severity::Critical,
            "read the replica's log for the cause; the actors restart by themselves",
        ),
        Obstacle::Failing(Some(fault)) => {
            Diagnosis { label: Label::Waiting, remedy: None, ..with_fault(channel, fault, false) }
        }
        Obstacle::Failing(None) => waits(&format!("{noun} fails every attempt")).of(
            far_end,
            Severity::Warning,
            "tell the receiver's operator; Postrider keeps trying meanwhile",
        ),
        Obstacle::AskedToWait => waits(&format!("{noun} has asked for a wait (Retry-After)")).of(
            far_end,
            Severity::Warning,
            "no action is needed, because sending starts again when the wait ends",
        ),
        Obstacle::Rate => waits(&format!("{noun} has a rate limit, and has reached it")).of(
            Party::Operator,
            Severity::Notice,
            "raise the rate if the deliveries should go out faster",
        ),
        Obstacle::Backlog if channel == BULK_CHANNEL => waits("bulk mail goes out at the pace of the mail relay").of(
            Party::Service,
            Severity::Notice,
            "no action is needed, because password resets and codes are sent first",
        ),
        // The facts do not show which side is slow, and more replicas or slots would add to the load of a slow receiver.
        Obstacle::Backlog => Diagnosis::new(
            Label::Late,
            format!("deliveries come faster than {noun} or the replicas take them"),
        )
        .of(
            Party::Service,
            Severity::Warning,
            &format!(
                "if the backlog keeps growing, check how long attempts take; if {noun} is slow, it needs more capacity \
                     or fewer messages (docs/runbooks/behind.md has the other causes)"
            ),
        ),
    }
}
