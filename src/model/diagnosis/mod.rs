//! Gives the reason why a delivery waits or has ended, the party that has the problem, and the next step.
//!
//! The queue reads facts. `rule.rs` makes a [`DeliverySituation`] of them, this file describes it, and `health.rs`
//! judges a channel. The admin page, the command line, the API and the metrics all read the result, so they cannot
//! disagree. There is no clock and no SQL here.

mod attempt_error;
mod evidence;
mod health;
mod label;
mod replaced;
mod restore;
mod rule;
mod serving;
#[cfg(any(feature = "embed", feature = "http"))]
mod test_result;

use serde::Serialize;

pub(crate) use self::attempt_error::AttemptError;
pub use self::attempt_error::{describe_error, error_in_words, how_to_read_refusal, split_advice};
pub(crate) use self::evidence::assess_channel_health;
pub use self::health::max_backoff_before_stall;
pub(crate) use self::health::{ChannelOutcomes, DeliveryHealth, LOGIN_CRITICAL_CHANNELS, RecentSuccesses};
pub use self::label::StateLabel;
pub(crate) use self::replaced::{counts_replaced, first_replaced_faults, retain_unrefuted};
pub use self::restore::RELEASE_RESTORED_COMMAND;
pub(crate) use self::restore::{
    RESTORE_HOLD_AUTHOR, RESTORED_MESSAGE, URGENT_MAIL_CHANNEL, describe_restore, restore_advice,
};
pub(crate) use self::rule::{
    DeliveryGroup, DeliveryState, Finding, KnownDiagnoses, MAX_NORMAL_REPLY_TIME, OwnerRestrictions,
};
pub(crate) use self::serving::{CANNOT_SEND_MESSAGE, SEND_OFF_FLAG, UnservedCause, with_variables};
pub use self::serving::{UnservedChannel, how_to_serve};
#[cfg(any(feature = "embed", feature = "http"))]
pub(crate) use self::test_result::{describe_for_customer, describe_test_error};
use super::hold::HoldKind;
use super::names;
pub(crate) use super::names::BUILT_IN_CHANNELS;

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
    pub(crate) fn peer_of(channel: &str) -> Self {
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

/// The action of an operator that helps once the cause is gone.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Remedy {
    /// Retry the failed deliveries.
    Retry,
    /// End the wait for the next attempt.
    Send,
    /// End the hold.
    Release,
    /// End the holds that a restore of the database has caused.
    ReleaseRestored,
    /// Resume the stream.
    Resume,
    /// Cancel the failed deliveries, because a retry is of no use.
    Cancel,
}

/// The reason why a retry of a failed delivery is of no use.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ObsoleteReason {
    /// A retry of many leaves it out, unless the operator insists.
    PastOwnMaxAge,
    Erased,
}

/// The facts about a delivery, or about a group of deliveries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum DeliverySituation {
    Delivered,
    /// It succeeded without a send.
    NotNeeded(AttemptError),
    /// By Postrider for this reason, or else by an operator.
    Cancelled(Option<AttemptError>),
    /// A test message had this fault, and was cancelled so that it does not arrive hours later.
    TestFailed(AttemptError),
    /// It was cancelled after this fault. That includes tests of endpoints and streams, which look like any other
    /// message.
    CancelledAfter(AttemptError),
    Failed(AttemptError),
    InFlight,
    Delayed,
    Due,
    /// It waits behind a delivery of its ordering key that has no problem.
    Behind,
    /// The channel has deferred it, as it ordinarily does.
    Deferred(AttemptError),
    Retrying(AttemptError),
    /// It waits behind a delivery of its ordering key that has this fault.
    Blocked {
        fault: AttemptError,
        has_failed: bool,
    },
    /// `last_error` led to an automatic hold.
    Held {
        kind: HoldKind,
        by: Option<String>,
        is_whole_channel: bool,
        last_error: Option<AttemptError>,
    },
    /// It is held because the database was restored.
    Restored,
    Late(DelayCause),
    /// Two replicas differ in the setting that the text names.
    SettingMismatch(String),
}

/// The reason why a due delivery gets no attempt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum DelayCause {
    /// No replica sends in the channel, for this reason.
    Unserved(UnservedChannel),
    /// The channel's actors are down in every replica.
    ActorsDown,
    /// Other deliveries to its receiver fail, so the receiver gets few.
    ReceiverFailing(Option<AttemptError>),
    RetryAfter,
    /// An operator or a customer has set a rate.
    RateLimit,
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
    pub label: StateLabel,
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
    pub(crate) obsolete: Option<ObsoleteReason>,
    /// The time ran out, and the sentence also has the error of the attempt before.
    #[serde(skip)]
    pub(crate) names_root_cause: bool,
}

impl Diagnosis {
    fn new(label: StateLabel, clause: impl Into<String>) -> Self {
        let cause = clause.into();
        let party = Party::Nobody;
        let severity = Severity::Notice;
        Self {
            label,
            sentence: to_sentence(&cause),
            party,
            severity,
            next_step: None,
            remedy: None,
            error: None,
            cause,
            refusal_hint: None,
            remedy_note: None,
            obsolete: None,
            names_root_cause: false,
        }
    }

    fn with_advice(self, party: Party, severity: Severity, step: &str) -> Self {
        Self { party, severity, next_step: Some(to_sentence(step)), ..self }
    }

    fn with_error(self, channel: &str, fault: &AttemptError) -> Self {
        let refusal_hint = how_to_read_refusal(channel, &fault.error).filter(|_| !fault.is_configured_rate_limit());
        Self { error: Some(fault.error.clone()), refusal_hint, ..self }
    }

    fn with_remedy(self, remedy: Remedy) -> Self {
        Self { remedy: Some(remedy), ..self }
    }

    /// Adds the fault that used up the time of a failed delivery. That fault is the one to fix.
    fn with_root_cause(self, channel: &str, fault: &AttemptError) -> Self {
        let has_failed = true;
        let earlier = diagnose_error(channel, fault, has_failed);
        let clause = fault.explain(channel).clause;
        let (expiry, _) = split_advice(&self.cause);
        Self {
            sentence: format!("{} Before that, {clause}.", self.sentence),
            cause: format!("{expiry}, and before that {}", earlier.cause),
            next_step: earlier.next_step,
            names_root_cause: true,
            ..self
        }
    }

    /// Replaces the advice to retry.
    fn without_retry_advice(self, obsolete: ObsoleteReason, channel: &str, fault: &AttemptError) -> Self {
        let (consequence, note) = match obsolete {
            ObsoleteReason::PastOwnMaxAge => (
                "Its own max_age has passed, so it is probably out of date.",
                "A cancel ends this warning, and a retry by its id would still send it.",
            ),
            ObsoleteReason::Erased => {
                ("Its content is erased, so the person must ask again.", "A cancel ends this warning.")
            }
        };
        let mut diagnosis = Self {
            sentence: format!("{} {consequence}", self.sentence),
            remedy: Some(Remedy::Cancel),
            remedy_note: Some(note),
            obsolete: Some(obsolete),
            ..self
        };
        let advice = fault.advice_for_status(channel, false).or(fault.explain(channel).advice);
        let fallback = if diagnosis.party == Party::Person { "check the address" } else { "fix the cause" };
        diagnosis.set_next_step(advice.as_deref().unwrap_or(fallback));
        diagnosis
    }

    fn with_remedy_note(self, note: &'static str) -> Self {
        Self { next_step: self.next_step.map(|step| format!("{step} {note}")), remedy_note: Some(note), ..self }
    }

    fn set_next_step(&mut self, clause: &str) {
        let step = to_sentence(clause);
        self.next_step = Some(match self.remedy_note {
            Some(note) => format!("{step} {note}"),
            None => step,
        });
    }

    /// The remedy, unless the wait is ordinary and ends by itself.
    pub fn advised_remedy(&self) -> Option<Remedy> {
        let is_paused = self.error.as_deref().is_some_and(|error| AttemptError::new(error).is_receiver_paused());
        self.remedy.filter(|remedy| *remedy != Remedy::Send || self.severity != Severity::Notice || is_paused)
    }

    /// A sentence that says how to see the peer's own text, if the reason is a refusal.
    pub fn how_to_read_refusal(&self) -> Option<String> {
        self.refusal_hint.map(to_sentence)
    }

    /// Whether the reason needs an operator's attention or comes from an operator's action.
    pub fn is_problem(&self) -> bool {
        self.party != Party::Nobody
    }
}

/// Makes a sentence of a clause.
pub(crate) fn to_sentence(clause: &str) -> String {
    let mut sentence = [clause, "."].concat();
    if let Some(first) = sentence.get_mut(..1) {
        first.make_ascii_uppercase();
    }
    sentence
}

impl DeliverySituation {
    pub(crate) fn diagnose(&self, channel: &str) -> Diagnosis {
        let without_advice = |label, fault: &AttemptError| Diagnosis::new(label, fault.explain(channel).clause);
        match self {
            Self::Delivered if Party::peer_of(channel) == Party::Relay => {
                let advice = "Postrider does not learn whether it arrived. If it is missing, check the provider's log \
                              and suppression list";
                Diagnosis::new(StateLabel::Succeeded, "the mail relay has accepted it").with_advice(
                    Party::Nobody,
                    Severity::Notice,
                    advice,
                )
            }
            Self::Delivered => Diagnosis::new(StateLabel::Succeeded, "it was delivered"),
            Self::NotNeeded(fault) => without_advice(StateLabel::NotSent, fault),
            Self::Cancelled(Some(fault)) => without_advice(StateLabel::Cancelled, fault),
            Self::Cancelled(None) => Diagnosis::new(StateLabel::Cancelled, "an operator or your service cancelled it"),
            Self::TestFailed(fault) => diagnose_failed_test(channel, fault),
            Self::CancelledAfter(fault) => {
                let error = fault.explain(channel).clause;
                let clause = format!("an operator, a test or your service cancelled it after this error: {error}");
                let is_final = true;
                let next_step = fault.advice_for_status(channel, is_final).as_deref().map(to_sentence);
                Diagnosis { next_step, ..Diagnosis::new(StateLabel::Cancelled, clause).with_error(channel, fault) }
            }
            Self::InFlight => Diagnosis::new(StateLabel::BeingSent, "an attempt is under way"),
            Self::Delayed => Diagnosis::new(StateLabel::Delayed, "it is not due yet"),
            Self::Due => Diagnosis::new(StateLabel::Due, "the next free sender takes it"),
            Self::Behind => {
                Diagnosis::new(StateLabel::Behind, "it waits for an earlier delivery with the same ordering key")
            }
            Self::Deferred(fault) if fault.is_connection_wait(channel) => {
                Diagnosis::new(StateLabel::Deferred, "it waits for a free connection to the mail relay")
            }
            Self::Deferred(fault) => without_advice(StateLabel::Deferred, fault),
            Self::Failed(fault) | Self::Retrying(fault) => {
                let has_failed = matches!(self, Self::Failed(_));
                diagnose_error(channel, fault, has_failed)
            }
            Self::Blocked { fault, has_failed } => {
                Diagnosis { label: StateLabel::Blocked, remedy: None, ..diagnose_error(channel, fault, *has_failed) }
            }
            Self::Held { kind, by, is_whole_channel, last_error } => {
                diagnose_hold(channel, *kind, by.as_deref(), *is_whole_channel, last_error.as_ref())
                    .with_remedy(Remedy::Release)
            }
            Self::Restored => restore::diagnose_restore(channel),
            Self::Late(cause) => diagnose_delay(channel, cause),
            Self::SettingMismatch(message) => Diagnosis::new(StateLabel::Mismatch, message).with_advice(
                Party::Service,
                Severity::Warning,
                "give both the same setting, or end the older replica if you are changing it",
            ),
        }
    }
}

fn diagnose_error(channel: &str, fault: &AttemptError, has_failed: bool) -> Diagnosis {
    let explanation = fault.explain(channel);
    let party = explanation.party;
    let is_paused = fault.is_receiver_paused() && !has_failed;
    // A mail fails with a temporary refusal if it has no time left. Its address may be right.
    let is_bounce = has_failed && party == Party::Person && !fault.error.starts_with('4');
    let is_ordinary =
        is_paused || matches!(party, Party::Person | Party::Operator) || fault.is_throttled_bulk_mail(channel);

    let afterwards = if has_failed { "Retry afterwards" } else { "Postrider keeps trying meanwhile" };
    let advice_to_pass_on = fault.advice_to_pass_on(channel).map(|advice| format!("{advice}. {afterwards}"));
    let advice_for_status = fault.advice_to_check(channel, has_failed).or(advice_to_pass_on.as_deref());
    let specific_advice = advice_for_status.or(explanation.advice.as_deref());
    let next_step = match (specific_advice, party, has_failed) {
        (Some(advice), ..) => advice,
        (None, Party::Person, true) if !is_bounce => "check the address, and retry if it is right",
        (None, Party::Person, true) => {
            "no action is needed; if a person misses a mail, check the address, and at a new provider that the sender is verified and the account has left its sandbox"
        }
        (None, Party::Person, false) => "no action is needed, because the mail is tried again",
        (None, Party::Relay, _) => "check that the mail relay runs, and its URL in --smtp-url (POSTRIDER_SMTP_URLS)",
        (None, Party::Customer, false) => "tell the customer to fix the endpoint; Postrider keeps trying meanwhile",
        (None, Party::Customer, true) => "tell the customer to fix the endpoint, and retry afterwards",
        (None, Party::Receiver, false) => "tell the receiver's operator; Postrider keeps trying meanwhile",
        (None, Party::Receiver, true) if channel == names::SCIM => {
            "correct the account or group, or tell the destination's operator. Its next change or a retry sends its \
             current state"
        }
        (None, Party::Receiver, true) => "tell the receiver's operator, and retry when the receiver is fixed",
        (None, ..) => "read the log of your service, and fix the cause there",
    };

    let (label, remedy) = match (has_failed, is_paused) {
        _ if is_bounce => (StateLabel::Bounced, None),
        (true, _) => (StateLabel::Failed, Some(Remedy::Retry)),
        (false, true) if channel == names::SSF_PUSH => (StateLabel::Paused, Some(Remedy::Resume)),
        (false, true) => (StateLabel::Paused, Some(Remedy::Send)),
        // The delivery keeps its lease, so no command can make it due.
        (false, false) if fault.is_failed_effect() => (StateLabel::Retrying, None),
        (false, false) => (StateLabel::Retrying, Some(Remedy::Send)),
    };
    let severity = if is_ordinary { Severity::Notice } else { Severity::Warning };
    let diagnosis = Diagnosis::new(label, &explanation.clause).with_advice(party, severity, next_step);
    Diagnosis { remedy, cause: explanation.full_message(), ..diagnosis.with_error(channel, fault) }
}

fn diagnose_failed_test(channel: &str, fault: &AttemptError) -> Diagnosis {
    // Relays often refuse a sender only after they have seen the recipient.
    const BOUNCE_ADVICE: &str = "check the address; if it is right, the cause is not known, but the usual ones are a sender that \
                                is not verified and an account in a sandbox";
    let explanation = fault.explain(channel);
    let is_bounce = explanation.party == Party::Person && matches!(fault.error.parse::<u16>(), Ok(500..));
    let step = if is_bounce {
        Some(BOUNCE_ADVICE.to_owned())
    } else {
        fault.advice_for_status(channel, true).or(explanation.advice)
    };
    let diagnosis =
        Diagnosis::new(StateLabel::Cancelled, format!("the test failed and is not repeated: {}", explanation.clause));
    Diagnosis { next_step: step.as_deref().map(to_sentence), ..diagnosis.with_error(channel, fault) }
}

fn diagnose_hold(
    channel: &str,
    kind: HoldKind,
    by: Option<&str>,
    is_whole_channel: bool,
    last_error: Option<&AttemptError>,
) -> Diagnosis {
    let held_by_whom = kind.words(by);
    let diagnosis = match kind {
        HoldKind::Automatic => {
            let reason = last_error.map_or_else(
                || "the receiver is gone or keeps failing".to_owned(),
                |last_error| last_error.explain(channel).clause,
            );
            let (party, next_step) = advise_on_automatic_hold(channel, last_error);
            let diagnosis = Diagnosis::new(StateLabel::Held, format!("{reason}, so it is {held_by_whom}"));
            let diagnosis = diagnosis.with_advice(party, Severity::Warning, &next_step);
            let diagnosis = Diagnosis { cause: format!("{held_by_whom}: {reason}"), ..diagnosis };
            return match last_error {
                Some(last_error) => diagnosis.with_error(channel, last_error),
                None => diagnosis,
            };
        }
        HoldKind::Customer => Diagnosis::new(StateLabel::Held, format!("the endpoint is {held_by_whom}")).with_advice(
            Party::Customer,
            Severity::Notice,
            "no action is needed, because the customer can release it",
        ),
        HoldKind::Operator => {
            let (subject, severity) = if is_whole_channel {
                ("the whole channel is", Severity::Warning)
            } else {
                ("deliveries are", Severity::Notice)
            };
            Diagnosis::new(StateLabel::Held, format!("{subject} {held_by_whom}")).with_advice(
                Party::Operator,
                severity,
                "release the hold when its reason is gone",
            )
        }
    };
    Diagnosis { cause: held_by_whom, ..diagnosis }
}

/// The party that must act before a release, and the next step.
fn advise_on_automatic_hold(channel: &str, last_error: Option<&AttemptError>) -> (Party, String) {
    let (party, advice) = match last_error {
        Some(fault) if fault.lacks_ipv6_route() => (Party::Service, fault.explain(channel).advice),
        _ => (Party::peer_of(channel), last_error.and_then(|fault| fault.advice_to_pass_on(channel))),
    };

    let step = match (advice, party) {
        (Some(advice), _) => format!("{advice}. Then release {}", attempt_error::peer_noun(channel)),
        (None, Party::Customer) => "tell the customer to fix the endpoint, and release it afterwards".to_owned(),
        (None, _) => "tell the receiver's operator, and release the receiver when it is fixed".to_owned(),
    };
    (party, step)
}

fn diagnose_delay(channel: &str, cause: &DelayCause) -> Diagnosis {
    let peer = Party::peer_of(channel);
    let noun = attempt_error::peer_noun(channel);
    let waiting_because = |clause: &str| Diagnosis::new(StateLabel::Waiting, clause);
    match cause {
        DelayCause::Unserved(unserved) => {
            let (party, severity) = match unserved.cause {
                UnservedCause::SwitchedOff => (Party::Operator, Severity::Warning),
                UnservedCause::DatabaseFault | UnservedCause::NoSender => (Party::Service, Severity::Critical),
            };
            Diagnosis::new(StateLabel::NotServed, &unserved.message).with_advice(
                party,
                severity,
                &unserved.next_step(channel),
            )
        }
        DelayCause::ActorsDown => waiting_because("the actors of this channel keep dying").with_advice(
            Party::Service,
            Severity::Critical,
            "read the replica's log for the cause; the actors restart by themselves",
        ),
        DelayCause::ReceiverFailing(Some(fault)) => {
            let has_failed = false;
            Diagnosis { label: StateLabel::Waiting, remedy: None, ..diagnose_error(channel, fault, has_failed) }
        }
        DelayCause::ReceiverFailing(None) => waiting_because(&format!("{noun} fails every attempt")).with_advice(
            peer,
            Severity::Warning,
            "tell the receiver's operator; Postrider keeps trying meanwhile",
        ),
        DelayCause::RetryAfter => waiting_because(&format!("{noun} has asked for a wait (Retry-After)")).with_advice(
            peer,
            Severity::Warning,
            "no action is needed, because sending starts again when the wait ends",
        ),
        DelayCause::RateLimit => waiting_because(&format!("{noun} has a rate limit, and has reached it")).with_advice(
            Party::Operator,
            Severity::Notice,
            "raise the rate if the deliveries should go out faster",
        ),
        DelayCause::Backlog if channel == BULK_CHANNEL => {
            waiting_because("bulk mail goes out at the pace of the mail relay").with_advice(
                Party::Service,
                Severity::Notice,
                "no action is needed, because password resets and codes are sent first",
            )
        }
        // The facts do not show which side is slow, and more replicas or slots would add to the load of a slow
        // receiver.
        DelayCause::Backlog => Diagnosis::new(
            StateLabel::Late,
            format!("deliveries come faster than {noun} or the replicas take them"),
        )
        .with_advice(
            Party::Service,
            Severity::Warning,
            &format!(
                "if the backlog keeps growing, check how long attempts take; if {noun} is slow, it needs more capacity \
                     or fewer messages (docs/runbooks/behind.md has the other causes)"
            ),
        ),
    }
}
