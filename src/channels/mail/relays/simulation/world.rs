//! Draws a world from a seed: the mail, and the faults of its relays.

use std::ops::Range;
use std::time::Duration;

use crate::model::seeded_rng::SeededRng;

/// Refusals in words that no table has.
const FOR_NOW: [&str; 4] =
    ["451 4.7.1 The filter is asleep", "452 4.3.1 No room in the loft", "450 Come back after tea", "421 Closing up"];
const FOR_GOOD: [&str; 3] = ["554 5.7.0 That is enough for this hour", "550 The account is resting", "554 Not today"];
/// Limits of the sender, in the words of Postfix and Amazon SES.
pub(super) const KNOWN: [&str; 2] =
    ["450 4.7.1 Error: too much mail from 127.0.0.1", "454 Daily message quota exceeded"];
/// Stalwart says this of a sender, and of one mailbox too.
pub(super) const VAGUE: &str = "452 4.4.5 Rate limit exceeded";
/// The refusals to relay of Postfix, Exim, OpenSMTPD and Stalwart.
const NO_RELAYING: [&str; 4] = [
    "454 4.7.1 Relay access denied",
    "550 relay not permitted",
    "550 Invalid recipient",
    "550 5.1.2 Relay not allowed.",
];
/// A refusal to relay in the words for a dead address.
pub(super) const NO_SUCH_USER: &str = "550 No such user here";
/// How Stalwart, OpenSMTPD and Exim end the messages of a session.
const SESSION_ENDS: [(Step, &str); 3] = [
    (Step::Data, "452 4.4.5 This session has carried enough"),
    (Step::Mail, "452 4.5.3 Too many messages sent"),
    (Step::Mail, "421 too many messages in this connection"),
];
const SPAM: Fate = Fate::Unwanted(Step::Dot, "554 5.7.1 This looks like spam");
const DEAD_DOMAIN: Fate = Fate::Unwanted(Step::Rcpt, "450 4.1.2 Domain not found");
const STEPS: [Step; 6] = [Step::Greeting, Step::Login, Step::Mail, Step::Rcpt, Step::Data, Step::Dot];

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Step {
    Greeting,
    Login,
    Mail,
    Rcpt,
    Data,
    Dot,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Act {
    Accept,
    AcceptAfter(Duration),
    Refuse(&'static str),
    HangUp,
    FallSilent,
}

/// A relay does this to all mail for a time.
#[derive(Debug, Clone)]
pub(super) struct Fault {
    pub(super) during: Range<Duration>,
    pub(super) step: Step,
    pub(super) act: Act,
}

impl Fault {
    pub(super) fn denies_relaying(&self) -> bool {
        matches!(self.act, Act::Refuse(reply) if NO_RELAYING.contains(&reply) || reply == NO_SUCH_USER)
    }
}

/// A relay accepts `most` messages in each period, and refuses further ones.
#[derive(Debug, Clone, Copy)]
pub(super) struct Share {
    pub(super) most: usize,
    pub(super) period: Duration,
    /// The part of the first period that has passed when the world begins.
    pub(super) passed: Duration,
    pub(super) step: Step,
    pub(super) reply: &'static str,
}

/// A relay refuses each address for a time after it first hears of it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Greylist {
    pub(super) delay: Duration,
    pub(super) reply: &'static str,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Relay {
    pub(super) greets_after: Duration,
    pub(super) is_pipelined: bool,
    pub(super) faults: Vec<Fault>,
    /// Messages a second, and the refusal of further ones.
    pub(super) rate: Option<(f64, Step, &'static str)>,
    /// Refused tries count against the rate too, as with Exim's `strict`.
    pub(super) is_strict: bool,
    pub(super) share: Option<Share>,
    pub(super) greylist: Option<Greylist>,
    /// The most messages of a session, and the refusal of further ones.
    pub(super) session: Option<(u32, (Step, &'static str))>,
    /// It leaves the eleventh and later messages of a session for its next queue run.
    pub(super) is_exim: bool,
    /// Only mail with [`Fate::Limited`] meets this.
    pub(super) for_some: Option<Fault>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// A person has asked for it, and waits.
    Reset,
    /// Part of a burst that is not marked as bulk mail.
    Batch,
    Newsletter,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fate {
    Welcome,
    /// The recipient is in the relays' own domain, so the mail needs no relaying.
    Local,
    /// The recipient's mailbox or domain has a limit.
    Limited,
    /// Every relay refuses it with this reply: a dead address at RCPT, or spam after the dot.
    Unwanted(Step, &'static str),
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Mail {
    pub(super) recorded: Duration,
    pub(super) max_age: Duration,
    pub(super) kind: Kind,
    pub(super) fate: Fate,
    /// One call has recorded all such mails of this kind.
    pub(super) shares_call: bool,
}

#[derive(Debug, Clone)]
pub(super) struct World {
    pub(super) seed: u64,
    pub(super) relays: Vec<Relay>,
    pub(super) mails: Vec<Mail>,
}

impl SeededRng {
    fn limit(&mut self) -> &'static str {
        if self.one_in(2) { self.pick(&[KNOWN[0], KNOWN[1], VAGUE]) } else { self.pick(&FOR_NOW[..3]) }
    }

    fn fault(&mut self) -> Fault {
        let (from, longest) = (self.duration_up_to(50.0), self.pick(&[1.0, 5.0, 20.0, 20.0, 120.0, 900.0]));
        let acts = [
            Act::Refuse(self.pick(&FOR_NOW)),
            Act::Refuse(self.pick(&FOR_GOOD)),
            Act::Refuse(KNOWN[0]),
            Act::Refuse(self.limit()),
            Act::HangUp,
            Act::FallSilent,
            Act::AcceptAfter(self.duration_up_to(8.0)),
        ];
        let (step, act) = if self.one_in(8) {
            (Step::Rcpt, Act::Refuse(self.pick(&NO_RELAYING)))
        } else {
            (self.pick(&STEPS), self.pick(&acts))
        };
        Fault { during: from..from + self.duration_up_to(longest), step, act }
    }

    fn relay(&mut self) -> Relay {
        let mut faults: Vec<Fault> = (0..self.pick(&[0, 1, 1, 2])).map(|_| self.fault()).collect();
        // Faults tend to come back.
        for again in faults.clone().into_iter().filter(|_| self.one_in(3)).collect::<Vec<_>>() {
            let later = again.during.end - again.during.start + self.duration_up_to(10.0);
            faults.push(Fault { during: again.during.start + later..again.during.end + later, ..again });
        }
        let (step, act) =
            (self.pick(&[Step::Rcpt, Step::Rcpt, Step::Dot]), Act::Refuse(self.pick(&[FOR_NOW[0], FOR_NOW[2], VAGUE])));
        let for_some = Some(Fault { during: Duration::ZERO..self.duration_up_to(200.0), step, act });
        let rate = (self.pick(&[1.0, 5.0, 14.0]), self.pick(&[Step::Mail, Step::Rcpt, Step::Dot]), self.limit());
        Relay {
            greets_after: if self.one_in(8) { self.duration_up_to(8.0) } else { Duration::ZERO },
            is_pipelined: !self.one_in(4),
            faults,
            rate: self.one_in(6).then_some(rate),
            for_some,
            is_strict: self.one_in(3),
            session: self.one_in(4).then(|| (self.pick(&[3, 10]), self.pick(&SESSION_ENDS))),
            is_exim: self.one_in(4),
            ..Relay::default()
        }
    }
}

impl World {
    pub(super) fn domain_of(&self, index: usize) -> &'static str {
        match self.mails[index].fate {
            Fate::Local => "company.example",
            _ => ["a.example", "b.example", "c.example", "d.example", "e.example"][index % 5],
        }
    }

    pub(super) fn call_of(&self, index: usize) -> usize {
        let mail = self.mails[index];
        if mail.shares_call { self.mails.len() + mail.kind as usize } else { index }
    }

    pub(super) fn of(seed: u64) -> Self {
        let dice = &mut SeededRng::from_seed(seed);
        let relays = (0..dice.pick(&[1, 1, 2])).map(|_| dice.relay()).collect();
        let mut mails = Vec::new();
        let limited = dice.pick(&[0.0, 0.0, 0.1, 0.7]);
        let are_single_calls = dice.one_in(2);
        let mut add = |dice: &mut SeededRng, recorded, kind, fate| {
            let fate = if fate == Fate::Welcome && dice.next_f64() < limited { Fate::Limited } else { fate };
            let max_age = Duration::from_secs(if kind == Kind::Reset { dice.pick(&[600, 3600]) } else { 86_400 });
            mails.push(Mail { recorded, max_age, kind, fate, shares_call: are_single_calls && kind != Kind::Reset });
        };
        for _ in 0..dice.pick(&[2, 8, 8, 30]) {
            let recorded = dice.duration_up_to(70.0);
            let fate = if dice.one_in(8) { dice.pick(&[Fate::Local, SPAM, DEAD_DOMAIN]) } else { Fate::Welcome };
            add(dice, recorded, Kind::Reset, fate);
        }
        for kind in [Kind::Batch, Kind::Newsletter] {
            let (recorded, count) = (dice.duration_up_to(60.0), dice.pick(&[0, 0, 0, 0, 10, 10, 40, 120]));
            let dead = Fate::Unwanted(Step::Rcpt, dice.pick(&["550 5.1.1 Nobody here", "550 Nobody here"]));
            let (share, fate) = dice.pick(&[(0.0, dead), (0.0, dead), (0.2, dead), (0.9, dead), (1.0, SPAM)]);
            for _ in 0..count {
                let fate = if dice.next_f64() < share { fate } else { Fate::Welcome };
                add(dice, recorded, kind, fate);
            }
            if count > 0 {
                let behind = recorded + dice.duration_up_to(6.0);
                add(dice, behind, Kind::Reset, Fate::Welcome);
            }
        }
        Self { seed, relays, mails }
    }
}
