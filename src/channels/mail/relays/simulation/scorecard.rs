//! The worlds of the table "Mail relays" in `tests/scorecard.md`. Most rows have three: with one, two and three replicas.
//!
//! Every second reset is a code that is good for ten minutes, and the others last an hour. A spare has no faults and no limits.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use super::queue::{self, RunResult};
use super::world::{
    Greylist, InjectedFault, KNOWN_LIMIT_REPLIES, MailFate, MailKind, MailSpec, NO_SUCH_USER_REPLY, PeriodQuota,
    RelayAction, RelaySpec, SessionStep, World,
};
use crate::model::scorecard::{MessageTimeline, Score, ScorecardRow, check_rows};
use crate::model::seeded_rng::SeededRng;

const MINUTE: Duration = Duration::from_secs(60);
const DAY: Duration = Duration::from_secs(86_400);
const UNKNOWN_LIMIT_REPLY: &str = "451 That is enough for now";
/// RFC 5321's text for 550.
pub(super) const MAILBOX_UNAVAILABLE_REPLY: &str = "550 Requested action not taken: mailbox unavailable";
/// OpenSMTPD says this of a dead address, and if it does not relay.
const INVALID_RECIPIENT_REPLY: &str = "550 Invalid recipient";
pub(super) const GREYLISTED_REPLY: &str = "450 4.2.0 Recipient address rejected: Greylisted";

pub(super) const OUTAGES: [(&str, SessionStep, RelayAction); 7] = [
    ("no connection", SessionStep::Greeting, RelayAction::HangUp),
    ("421", SessionStep::Greeting, RelayAction::Refuse("421 Service not available")),
    ("421 \"too much load\"", SessionStep::Greeting, RelayAction::Refuse("421 Too much load")),
    ("silence", SessionStep::Greeting, RelayAction::FallSilent),
    ("refused login", SessionStep::Login, RelayAction::Refuse("535 5.7.8 Authentication failed")),
    ("451 to all", SessionStep::Rcpt, RelayAction::Refuse("451 Temporary local problem")),
    ("554 to all", SessionStep::EndOfData, RelayAction::Refuse("554 The account is suspended")),
];

impl World {
    /// One sound relay, and no mail.
    pub(super) fn empty(seed: u64) -> Self {
        Self { seed, relays: vec![RelaySpec { is_pipelined: true, ..RelaySpec::default() }], mails: Vec::new() }
    }

    pub(super) fn with_spares(mut self, spares: usize) -> Self {
        self.relays.resize(1 + spares, RelaySpec::default());
        self
    }

    /// Adds single calls at random times within these seconds.
    pub(super) fn with_single_mails(
        mut self,
        count: usize,
        seconds: Range<u32>,
        kind: MailKind,
        fate: MailFate,
    ) -> Self {
        let mut rng = SeededRng::from_seed(self.seed << 16 | self.mails.len() as u64);
        for nth in 0..count {
            let recorded = Duration::from_secs(seconds.start.into()) + rng.duration_up_to(seconds.len() as f64);
            let max_age = if kind == MailKind::Reset { [10 * MINUTE, 60 * MINUTE][nth % 2] } else { DAY };
            self.mails.push(MailSpec { recorded, max_age, kind, fate, shares_call: false });
        }
        self
    }

    pub(super) fn with_resets(self, count: usize, seconds: Range<u32>) -> Self {
        self.with_single_mails(count, seconds, MailKind::Reset, MailFate::Welcome)
    }

    pub(super) fn with_newsletter(mut self, readers: usize) -> Self {
        let mail = MailSpec {
            recorded: Duration::ZERO,
            max_age: 3 * DAY,
            kind: MailKind::Newsletter,
            fate: MailFate::Welcome,
            shares_call: true,
        };
        self.mails.extend(std::iter::repeat_n(mail, readers));
        self
    }

    pub(super) fn with_outage(mut self, minutes: u32, step: SessionStep, action: RelayAction) -> Self {
        self.relays[0].faults.push(InjectedFault { during: Duration::ZERO..minutes * MINUTE, step, action });
        self
    }

    fn with_quota(mut self, quota: PeriodQuota) -> Self {
        self.relays[0].quota = Some(quota);
        self
    }
}

fn ten_a_second(seed: u64, reply: &'static str) -> World {
    let mut world = World::empty(seed).with_newsletter(100).with_resets(12, 0..12);
    world.relays[0].rate = Some((10.0, SessionStep::EndOfData, reply));
    world
}

/// Four connections for each replica stay below the relay's rate, and borrowed ones exceed it. The relay's words for that
/// are permanent and unknown.
pub(super) fn rate_above_four_connections(seed: u64, replicas: usize) -> World {
    let delay = RelayAction::AcceptAfter(Duration::from_millis(550));
    let mut world = World::empty(seed)
        .with_outage(3 * 24 * 60, SessionStep::EndOfData, delay)
        .with_newsletter(600 * replicas)
        .with_resets(24, 10..70);
    world.relays[0].rate = Some((9.0 * replicas as f64, SessionStep::Rcpt, "550 5.7.1 You are sending too fast"));
    world
}

pub(super) fn thirty_a_minute(seed: u64, reply: &'static str) -> World {
    let quota =
        PeriodQuota { max_messages: 30, period: MINUTE, passed: Duration::ZERO, step: SessionStep::Mail, reply };
    World::empty(seed).with_quota(quota).with_newsletter(150).with_resets(12, 2..120)
}

/// A newsletter spends the quota a quarter of an hour before the day ends. The next day has room for all other mail.
fn daily_quota(seed: u64, reply: &'static str) -> World {
    let quota =
        PeriodQuota { max_messages: 30, period: DAY, passed: DAY - 15 * MINUTE, step: SessionStep::EndOfData, reply };
    World::empty(seed).with_quota(quota).with_newsletter(48).with_resets(12, 2..1000)
}

/// The quota of the last 24 hours is spent, and frees two mails a minute.
pub(super) fn rolling_quota(seed: u64, reply: &'static str) -> World {
    let quota =
        PeriodQuota { max_messages: 2, period: MINUTE, passed: Duration::ZERO, step: SessionStep::EndOfData, reply };
    World::empty(seed).with_quota(quota).with_newsletter(12).with_resets(6, 2..300)
}

pub(super) fn greylisting(seed: u64, reply: &'static str) -> World {
    let mut world = World::empty(seed).with_newsletter(200).with_resets(4, 0..120);
    world.relays[0].greylist = Some(Greylist { delay: 5 * MINUTE, reply });
    world
}

/// Bots sign up in three bursts, between the resets of people.
pub(super) fn dead_addresses(seed: u64, reply: &'static str) -> World {
    let mut world = World::empty(seed).with_resets(30, 0..600);
    for start in [30, 180, 330] {
        world = world.with_single_mails(
            12,
            start..start + 10,
            MailKind::Reset,
            MailFate::Unwanted(SessionStep::Rcpt, reply),
        );
    }
    world
}

/// The relay refuses every recipient for a quarter of an hour, which outlasts a code.
pub(super) fn all_refused(seed: u64, reply: &'static str) -> World {
    World::empty(seed).with_outage(15, SessionStep::Rcpt, RelayAction::Refuse(reply)).with_resets(24, 0..1000)
}

/// Fifty resets wait at a relay that accepts only its own domain for a quarter of an hour. That domain gets a mail each minute.
pub(super) fn only_local_mail(seed: u64) -> World {
    let mut world = World::empty(seed)
        .with_outage(15, SessionStep::Rcpt, RelayAction::Refuse(NO_SUCH_USER_REPLY))
        .with_resets(50, 0..60);
    for minute in 1..15 {
        world = world.with_single_mails(1, 60 * minute..60 * minute + 1, MailKind::Reset, MailFate::Local);
    }
    world
}

/// The relay refuses all mail for longer than these resets last, and no mail follows them.
pub(super) fn last_resets_refused(seed: u64, resets: usize) -> World {
    World::empty(seed)
        .with_spares(1)
        .with_outage(70, SessionStep::Rcpt, RelayAction::Refuse(MAILBOX_UNAVAILABLE_REPLY))
        .with_resets(resets, 0..110)
}

/// One urgent mail gets the words of a limit for a whole day. Bulk mail follows it after a minute.
pub(super) fn limit_of_one_mail(seed: u64) -> World {
    let world = World::empty(seed).with_single_mails(
        1,
        0..1,
        MailKind::Batch,
        MailFate::Unwanted(SessionStep::EndOfData, KNOWN_LIMIT_REPLIES[1]),
    );
    world.with_single_mails(5, 60..61, MailKind::Newsletter, MailFate::Welcome)
}

fn add_run_to_score(score: &mut Score, world: &World, run: &RunResult) {
    let wanted = world.mails.iter().zip(&run.observed).filter(|(mail, _)| !matches!(mail.fate, MailFate::Unwanted(..)));
    let journeys = wanted.map(|(mail, seen)| MessageTimeline {
        recorded_at: mail.recorded,
        expires_at: mail.recorded + mail.max_age,
        arrived_at: seen.arrived,
        is_urgent: mail.kind == MailKind::Reset,
    });
    let tries = run.failed_sessions + run.logs.iter().map(Vec::len).sum::<usize>();
    let at_spare: BTreeSet<_> = run.logs[1..].iter().flatten().map(|offer| offer.mail).collect();
    score.add_run(&journeys.collect::<Vec<_>>(), tries, at_spare.len());
}

fn score_row(name: &str, seeds: Range<u64>, world_of: impl Fn(u64) -> World) -> ScorecardRow {
    let mut row = ScorecardRow { world: name.to_owned(), ..ScorecardRow::default() };
    for seed in seeds {
        let world = world_of(seed);
        let replicas = 1 + seed as usize % 3;
        add_run_to_score(&mut row.ours, &world, &queue::run_on_replicas(replicas, &world, false));
        add_run_to_score(&mut row.baseline, &world, &queue::run_on_replicas(replicas, &world, true));
    }
    row
}

fn outage_rows() -> Vec<ScorecardRow> {
    let mut rows = Vec::new();
    for (symptom, step, action) in OUTAGES {
        let world = |seed| World::empty(seed).with_outage(10, step, action).with_resets(24, 0..660);
        rows.push(score_row(&format!("ten-minute outage: {symptom}"), 0..3, world));
    }
    let down =
        |seed| World::empty(seed).with_outage(10, SessionStep::Greeting, RelayAction::HangUp).with_resets(24, 0..660);
    rows.push(score_row("ten-minute outage, with a spare", 0..3, |seed| down(seed).with_spares(1)));
    let backlog = |seed| down(seed).with_single_mails(1000, 0..600, MailKind::Batch, MailFate::Welcome);
    rows.push(score_row("ten-minute outage, 1,000 waiting", 1..2, backlog));
    rows
}

fn limit_rows() -> Vec<ScorecardRow> {
    vec![
        score_row("10 a second, known words", 0..3, |seed| ten_a_second(seed, "454 Maximum sending rate exceeded")),
        score_row("10 a second, unknown words", 0..3, |seed| ten_a_second(seed, UNKNOWN_LIMIT_REPLY)),
        score_row("9 a second, then 550; one replica", 0..1, |seed| rate_above_four_connections(seed, 1)),
        score_row("18 a second, then 550; two replicas", 1..2, |seed| rate_above_four_connections(seed, 2)),
        score_row("30 a minute, known words", 0..3, |seed| thirty_a_minute(seed, KNOWN_LIMIT_REPLIES[0])),
        score_row("30 a minute, unknown words", 0..3, |seed| thirty_a_minute(seed, UNKNOWN_LIMIT_REPLY)),
        score_row("daily quota, known words", 0..3, |seed| daily_quota(seed, KNOWN_LIMIT_REPLIES[1])),
        score_row("daily quota, unknown words", 0..3, |seed| daily_quota(seed, UNKNOWN_LIMIT_REPLY)),
        score_row("rolling daily quota, known words", 0..3, |seed| rolling_quota(seed, KNOWN_LIMIT_REPLIES[1])),
        score_row("a quota that only one mail meets", 0..3, limit_of_one_mail),
        score_row("greylisting, known words", 0..2, |seed| greylisting(seed, GREYLISTED_REPLY)),
        score_row("greylisting, unknown words", 0..2, |seed| greylisting(seed, "451 4.7.1 Try again later")),
    ]
}

fn refused_recipient_rows() -> Vec<ScorecardRow> {
    let mut rows = Vec::new();
    for (spares, suffix) in [(0, ""), (1, ", with a spare")] {
        let unavailable = ("\"mailbox unavailable\"", MAILBOX_UNAVAILABLE_REPLY);
        let invalid = ("\"invalid recipient\"", INVALID_RECIPIENT_REPLY);
        for (words, reply) in [("5.1.1", "550 5.1.1 Nobody here"), unavailable, invalid] {
            let world = |seed| dead_addresses(seed, reply).with_spares(spares);
            rows.push(score_row(&format!("dead addresses: {words}{suffix}"), 0..3, world));
        }
        let world = |seed| all_refused(seed, MAILBOX_UNAVAILABLE_REPLY).with_spares(spares);
        rows.push(score_row(&format!("all mail refused: \"mailbox unavailable\"{suffix}"), 0..3, world));
        let world = |seed| {
            all_refused(seed, INVALID_RECIPIENT_REPLY)
                .with_single_mails(2, 0..900, MailKind::Reset, MailFate::Local)
                .with_spares(spares)
        };
        rows.push(score_row(&format!("all but local mail refused: \"invalid recipient\"{suffix}"), 0..3, world));
        let world = |seed| only_local_mail(seed).with_spares(spares);
        rows.push(score_row(&format!("all but local mail refused: \"no such user\"{suffix}"), 0..3, world));
    }
    rows.push(score_row("ten resets refused, then no mail, with a spare", 0..3, |seed| last_resets_refused(seed, 10)));
    rows
}

#[test]
#[ignore = "slow: make test-long"]
fn the_scorecard_is_up_to_date() {
    let healthy = |seed| World::empty(seed).with_spares(1).with_newsletter(60).with_resets(12, 0..60);
    let mut rows = vec![score_row("a healthy day", 0..3, healthy)];
    rows.extend(outage_rows());
    rows.extend(limit_rows());
    rows.extend(refused_recipient_rows());
    rows.push(score_row("random faults and limits", 0..15, World::from_seed));
    check_rows("Mail relays", &rows);
}
