//! Draws a world from a seed: the mail, and the faults of its relays.

use std::ops::Range;
use std::time::Duration;

use crate::model::seeded_rng::SeededRng;

/// Refusals in words that no table has.
const TRANSIENT_REPLIES: [&str; 4] =
    ["451 4.7.1 The filter is asleep", "452 4.3.1 No room in the loft", "450 Come back after tea", "421 Closing up"];
const PERMANENT_REPLIES: [&str; 3] =
    ["554 5.7.0 That is enough for this hour", "550 The account is resting", "554 Not today"];
/// Limits of the sender, in the words of Postfix and Amazon SES.
pub(super) const KNOWN_LIMIT_REPLIES: [&str; 2] =
    ["450 4.7.1 Error: too much mail from 127.0.0.1", "454 Daily message quota exceeded"];
/// Stalwart says this of a sender, and of one mailbox too.
pub(super) const AMBIGUOUS_LIMIT_REPLY: &str = "452 4.4.5 Rate limit exceeded";
/// The refusals to relay of Postfix, Exim, OpenSMTPD and Stalwart.
const RELAYING_DENIED_REPLIES: [&str; 4] = [
    "454 4.7.1 Relay access denied",
    "550 relay not permitted",
    "550 Invalid recipient",
    "550 5.1.2 Relay not allowed.",
];
/// A refusal to relay in the words for a dead address.
pub(super) const NO_SUCH_USER_REPLY: &str = "550 No such user here";
/// How Stalwart, OpenSMTPD and Exim end the messages of a session.
const SESSION_LIMIT_REPLIES: [(SessionStep, &str); 3] = [
    (SessionStep::Data, "452 4.4.5 This session has carried enough"),
    (SessionStep::Mail, "452 4.5.3 Too many messages sent"),
    (SessionStep::Mail, "421 too many messages in this connection"),
];
const SPAM: MailFate = MailFate::Unwanted(SessionStep::EndOfData, "554 5.7.1 This looks like spam");
const DEAD_DOMAIN: MailFate = MailFate::Unwanted(SessionStep::Rcpt, "450 4.1.2 Domain not found");
const STEPS: [SessionStep; 6] = [
    SessionStep::Greeting,
    SessionStep::Login,
    SessionStep::Mail,
    SessionStep::Rcpt,
    SessionStep::Data,
    SessionStep::EndOfData,
];

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SessionStep {
    Greeting,
    Login,
    Mail,
    Rcpt,
    Data,
    EndOfData,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RelayAction {
    Accept,
    AcceptAfter(Duration),
    Refuse(&'static str),
    HangUp,
    FallSilent,
}

/// A relay does this to all mail for a time.
#[derive(Debug, Clone)]
pub(super) struct InjectedFault {
    pub(super) during: Range<Duration>,
    pub(super) step: SessionStep,
    pub(super) action: RelayAction,
}

impl InjectedFault {
    pub(super) fn denies_relaying(&self) -> bool {
        matches!(self.action, RelayAction::Refuse(reply) if RELAYING_DENIED_REPLIES.contains(&reply) || reply == NO_SUCH_USER_REPLY)
    }
}

/// A relay accepts `max_messages` in each period, and refuses further ones.
#[derive(Debug, Clone, Copy)]
pub(super) struct PeriodQuota {
    pub(super) max_messages: usize,
    pub(super) period: Duration,
    /// The part of the first period that has passed when the world begins.
    pub(super) passed: Duration,
    pub(super) step: SessionStep,
    pub(super) reply: &'static str,
}

/// A relay refuses each address for a time after it first sees it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Greylist {
    pub(super) delay: Duration,
    pub(super) reply: &'static str,
}

#[derive(Debug, Clone, Default)]
pub(super) struct RelaySpec {
    pub(super) greets_after: Duration,
    pub(super) is_pipelined: bool,
    pub(super) faults: Vec<InjectedFault>,
    /// Messages a second, and the refusal of further ones.
    pub(super) rate: Option<(f64, SessionStep, &'static str)>,
    /// Refused tries count against the rate too, as with Exim's `strict`.
    pub(super) is_strict: bool,
    pub(super) quota: Option<PeriodQuota>,
    pub(super) greylist: Option<Greylist>,
    /// The most messages of a session, and the refusal of further ones.
    pub(super) session_limit: Option<(u32, (SessionStep, &'static str))>,
    /// It leaves the eleventh and later messages of a session for its next queue run.
    pub(super) is_exim: bool,
    /// Only mail with [`MailFate::Limited`] meets this.
    pub(super) recipient_fault: Option<InjectedFault>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MailKind {
    /// A person has asked for it, and waits.
    Reset,
    /// Part of a burst that is not marked as bulk mail.
    Batch,
    Newsletter,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MailFate {
    Welcome,
    /// The recipient is in the relays' own domain, so the mail needs no relaying.
    Local,
    /// The recipient's mailbox or domain has a limit.
    Limited,
    /// Every relay refuses it with this reply: a dead address at RCPT, or spam after the dot.
    Unwanted(SessionStep, &'static str),
}

#[derive(Debug, Clone, Copy)]
pub(super) struct MailSpec {
    pub(super) recorded: Duration,
    pub(super) max_age: Duration,
    pub(super) kind: MailKind,
    pub(super) fate: MailFate,
    /// One call has recorded all such mails of this kind.
    pub(super) shares_call: bool,
}

#[derive(Debug, Clone)]
pub(super) struct World {
    pub(super) seed: u64,
    pub(super) relays: Vec<RelaySpec>,
    pub(super) mails: Vec<MailSpec>,
}

impl SeededRng {
    fn random_limit_reply(&mut self) -> &'static str {
        if self.one_in(2) {
            self.pick(&[KNOWN_LIMIT_REPLIES[0], KNOWN_LIMIT_REPLIES[1], AMBIGUOUS_LIMIT_REPLY])
        } else {
            self.pick(&TRANSIENT_REPLIES[..3])
        }
    }

    fn random_fault(&mut self) -> InjectedFault {
        let (from, max_seconds) = (self.duration_up_to(50.0), self.pick(&[1.0, 5.0, 20.0, 20.0, 120.0, 900.0]));
        let actions = [
            RelayAction::Refuse(self.pick(&TRANSIENT_REPLIES)),
            RelayAction::Refuse(self.pick(&PERMANENT_REPLIES)),
            RelayAction::Refuse(KNOWN_LIMIT_REPLIES[0]),
            RelayAction::Refuse(self.random_limit_reply()),
            RelayAction::HangUp,
            RelayAction::FallSilent,
            RelayAction::AcceptAfter(self.duration_up_to(8.0)),
        ];
        let (step, action) = if self.one_in(8) {
            (SessionStep::Rcpt, RelayAction::Refuse(self.pick(&RELAYING_DENIED_REPLIES)))
        } else {
            (self.pick(&STEPS), self.pick(&actions))
        };
        InjectedFault { during: from..from + self.duration_up_to(max_seconds), step, action }
    }

    fn random_relay(&mut self) -> RelaySpec {
        let mut faults: Vec<InjectedFault> = (0..self.pick(&[0, 1, 1, 2])).map(|_| self.random_fault()).collect();
        // Faults tend to come back.
        for again in faults.clone().into_iter().filter(|_| self.one_in(3)).collect::<Vec<_>>() {
            let later = again.during.end - again.during.start + self.duration_up_to(10.0);
            faults.push(InjectedFault { during: again.during.start + later..again.during.end + later, ..again });
        }
        let (step, action) = (
            self.pick(&[SessionStep::Rcpt, SessionStep::Rcpt, SessionStep::EndOfData]),
            RelayAction::Refuse(self.pick(&[TRANSIENT_REPLIES[0], TRANSIENT_REPLIES[2], AMBIGUOUS_LIMIT_REPLY])),
        );
        let recipient_fault = Some(InjectedFault { during: Duration::ZERO..self.duration_up_to(200.0), step, action });
        let rate = (
            self.pick(&[1.0, 5.0, 14.0]),
            self.pick(&[SessionStep::Mail, SessionStep::Rcpt, SessionStep::EndOfData]),
            self.random_limit_reply(),
        );
        RelaySpec {
            greets_after: if self.one_in(8) { self.duration_up_to(8.0) } else { Duration::ZERO },
            is_pipelined: !self.one_in(4),
            faults,
            rate: self.one_in(6).then_some(rate),
            recipient_fault,
            is_strict: self.one_in(3),
            session_limit: self.one_in(4).then(|| (self.pick(&[3, 10]), self.pick(&SESSION_LIMIT_REPLIES))),
            is_exim: self.one_in(4),
            ..RelaySpec::default()
        }
    }
}

impl World {
    pub(super) fn recipient_domain(&self, index: usize) -> &'static str {
        match self.mails[index].fate {
            MailFate::Local => "company.example",
            _ => ["a.example", "b.example", "c.example", "d.example", "e.example"][index % 5],
        }
    }

    pub(super) fn call_id(&self, index: usize) -> usize {
        let mail = self.mails[index];
        if mail.shares_call { self.mails.len() + mail.kind as usize } else { index }
    }

    pub(super) fn from_seed(seed: u64) -> Self {
        let rng = &mut SeededRng::from_seed(seed);
        let relays = (0..rng.pick(&[1, 1, 2])).map(|_| rng.random_relay()).collect();
        let mut mails = Vec::new();
        let limited = rng.pick(&[0.0, 0.0, 0.1, 0.7]);
        let are_single_calls = rng.one_in(2);
        let mut add = |rng: &mut SeededRng, recorded, kind, fate| {
            let fate = if fate == MailFate::Welcome && rng.next_f64() < limited { MailFate::Limited } else { fate };
            let max_age = Duration::from_secs(if kind == MailKind::Reset { rng.pick(&[600, 3600]) } else { 86_400 });
            mails.push(MailSpec {
                recorded,
                max_age,
                kind,
                fate,
                shares_call: are_single_calls && kind != MailKind::Reset,
            });
        };
        for _ in 0..rng.pick(&[2, 8, 8, 30]) {
            let recorded = rng.duration_up_to(70.0);
            let fate = if rng.one_in(8) { rng.pick(&[MailFate::Local, SPAM, DEAD_DOMAIN]) } else { MailFate::Welcome };
            add(rng, recorded, MailKind::Reset, fate);
        }
        for kind in [MailKind::Batch, MailKind::Newsletter] {
            let (recorded, count) = (rng.duration_up_to(60.0), rng.pick(&[0, 0, 0, 0, 10, 10, 40, 120]));
            let dead = MailFate::Unwanted(SessionStep::Rcpt, rng.pick(&["550 5.1.1 Nobody here", "550 Nobody here"]));
            let (share, fate) = rng.pick(&[(0.0, dead), (0.0, dead), (0.2, dead), (0.9, dead), (1.0, SPAM)]);
            for _ in 0..count {
                let fate = if rng.next_f64() < share { fate } else { MailFate::Welcome };
                add(rng, recorded, kind, fate);
            }
            if count > 0 {
                let behind = recorded + rng.duration_up_to(6.0);
                add(rng, behind, MailKind::Reset, MailFate::Welcome);
            }
        }
        Self { seed, relays, mails }
    }
}
