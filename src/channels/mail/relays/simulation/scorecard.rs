//! The worlds of the table "Mail relays" in `tests/scorecard.md`. Most rows have three: with one, two and three replicas.
//!
//! Every second reset is a code that is good for ten minutes, and the others last an hour. A spare has no faults and no limits.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use super::queue::{self, Run};
use super::world::{Act, Fate, Fault, Greylist, KNOWN, Kind, Mail, NO_SUCH_USER, Relay, Share, Step, World};
use crate::model::scorecard::{MessageTimeline, Score, ScorecardRow, check_rows};
use crate::model::seeded_rng::SeededRng;

const MINUTE: Duration = Duration::from_secs(60);
const DAY: Duration = Duration::from_secs(86_400);
const UNKNOWN_LIMIT: &str = "451 That is enough for now";
/// RFC 5321's text for 550.
pub(super) const UNAVAILABLE: &str = "550 Requested action not taken: mailbox unavailable";
/// OpenSMTPD says this of a dead address, and if it does not relay.
const INVALID: &str = "550 Invalid recipient";
pub(super) const GREYLISTED: &str = "450 4.2.0 Recipient address rejected: Greylisted";

pub(super) const OUTAGES: [(&str, Step, Act); 7] = [
    ("no connection", Step::Greeting, Act::HangUp),
    ("421", Step::Greeting, Act::Refuse("421 Service not available")),
    ("421 \"too much load\"", Step::Greeting, Act::Refuse("421 Too much load")),
    ("silence", Step::Greeting, Act::FallSilent),
    ("refused login", Step::Login, Act::Refuse("535 5.7.8 Authentication failed")),
    ("451 to all", Step::Rcpt, Act::Refuse("451 Temporary local problem")),
    ("554 to all", Step::Dot, Act::Refuse("554 The account is suspended")),
];

impl World {
    /// One sound relay, and no mail.
    pub(super) fn empty(seed: u64) -> Self {
        Self { seed, relays: vec![Relay { is_pipelined: true, ..Relay::default() }], mails: Vec::new() }
    }

    pub(super) fn with_spares(mut self, spares: usize) -> Self {
        self.relays.resize(1 + spares, Relay::default());
        self
    }

    /// Adds single calls at random times within these seconds.
    pub(super) fn with_calls(mut self, count: usize, seconds: Range<u32>, kind: Kind, fate: Fate) -> Self {
        let mut dice = SeededRng::from_seed(self.seed << 16 | self.mails.len() as u64);
        for nth in 0..count {
            let recorded = Duration::from_secs(seconds.start.into()) + dice.duration_up_to(seconds.len() as f64);
            let max_age = if kind == Kind::Reset { [10 * MINUTE, 60 * MINUTE][nth % 2] } else { DAY };
            self.mails.push(Mail { recorded, max_age, kind, fate, shares_call: false });
        }
        self
    }

    pub(super) fn with_resets(self, count: usize, seconds: Range<u32>) -> Self {
        self.with_calls(count, seconds, Kind::Reset, Fate::Welcome)
    }

    pub(super) fn with_newsletter(mut self, readers: usize) -> Self {
        let mail = Mail {
            recorded: Duration::ZERO,
            max_age: 3 * DAY,
            kind: Kind::Newsletter,
            fate: Fate::Welcome,
            shares_call: true,
        };
        self.mails.extend(std::iter::repeat_n(mail, readers));
        self
    }

    pub(super) fn with_outage(mut self, minutes: u32, step: Step, act: Act) -> Self {
        self.relays[0].faults.push(Fault { during: Duration::ZERO..minutes * MINUTE, step, act });
        self
    }

    fn with_share(mut self, share: Share) -> Self {
        self.relays[0].share = Some(share);
        self
    }
}

fn ten_a_second(seed: u64, reply: &'static str) -> World {
    let mut world = World::empty(seed).with_newsletter(100).with_resets(12, 0..12);
    world.relays[0].rate = Some((10.0, Step::Dot, reply));
    world
}

pub(super) fn thirty_a_minute(seed: u64, reply: &'static str) -> World {
    let share = Share { most: 30, period: MINUTE, passed: Duration::ZERO, step: Step::Mail, reply };
    World::empty(seed).with_share(share).with_newsletter(150).with_resets(12, 2..120)
}

/// A newsletter spends the quota a quarter of an hour before the day ends. The next day has room for all other mail.
fn daily_quota(seed: u64, reply: &'static str) -> World {
    let share = Share { most: 30, period: DAY, passed: DAY - 15 * MINUTE, step: Step::Dot, reply };
    World::empty(seed).with_share(share).with_newsletter(48).with_resets(12, 2..1000)
}

/// The quota of the last 24 hours is spent, and frees two mails a minute.
pub(super) fn rolling_quota(seed: u64, reply: &'static str) -> World {
    let share = Share { most: 2, period: MINUTE, passed: Duration::ZERO, step: Step::Dot, reply };
    World::empty(seed).with_share(share).with_newsletter(12).with_resets(6, 2..300)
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
        world = world.with_calls(12, start..start + 10, Kind::Reset, Fate::Unwanted(Step::Rcpt, reply));
    }
    world
}

/// The relay refuses every recipient for a quarter of an hour, which outlasts a code.
pub(super) fn all_refused(seed: u64, reply: &'static str) -> World {
    World::empty(seed).with_outage(15, Step::Rcpt, Act::Refuse(reply)).with_resets(24, 0..1000)
}

/// Fifty resets wait at a relay that accepts only its own domain for a quarter of an hour. That domain gets a mail each minute.
pub(super) fn only_local_mail(seed: u64) -> World {
    let mut world = World::empty(seed).with_outage(15, Step::Rcpt, Act::Refuse(NO_SUCH_USER)).with_resets(50, 0..60);
    for minute in 1..15 {
        world = world.with_calls(1, 60 * minute..60 * minute + 1, Kind::Reset, Fate::Local);
    }
    world
}

/// The relay refuses all mail for longer than these resets last, and no mail follows them.
pub(super) fn last_resets_refused(seed: u64, resets: usize) -> World {
    World::empty(seed).with_spares(1).with_outage(70, Step::Rcpt, Act::Refuse(UNAVAILABLE)).with_resets(resets, 0..110)
}

/// One urgent mail gets the words of a limit for a whole day. Bulk mail follows it after a minute.
pub(super) fn limit_of_one_mail(seed: u64) -> World {
    let world = World::empty(seed).with_calls(1, 0..1, Kind::Batch, Fate::Unwanted(Step::Dot, KNOWN[1]));
    world.with_calls(5, 60..61, Kind::Newsletter, Fate::Welcome)
}

fn add(score: &mut Score, world: &World, run: &Run) {
    let wanted = world.mails.iter().zip(&run.seen).filter(|(mail, _)| !matches!(mail.fate, Fate::Unwanted(..)));
    let journeys = wanted.map(|(mail, seen)| MessageTimeline {
        recorded_at: mail.recorded,
        expires_at: mail.recorded + mail.max_age,
        arrived_at: seen.arrived,
        is_urgent: mail.kind == Kind::Reset,
    });
    let tries = run.failed_sessions + run.logs.iter().map(Vec::len).sum::<usize>();
    let at_spare: BTreeSet<_> = run.logs[1..].iter().flatten().map(|offer| offer.mail).collect();
    score.add_run(&journeys.collect::<Vec<_>>(), tries, at_spare.len());
}

fn row(name: &str, seeds: Range<u64>, world_of: impl Fn(u64) -> World) -> ScorecardRow {
    let mut row = ScorecardRow { world: name.to_owned(), ..ScorecardRow::default() };
    for seed in seeds {
        let world = world_of(seed);
        let replicas = 1 + seed as usize % 3;
        add(&mut row.ours, &world, &queue::run_on(replicas, &world, false));
        add(&mut row.baseline, &world, &queue::run_on(replicas, &world, true));
    }
    row
}

fn outages() -> Vec<ScorecardRow> {
    let mut rows = Vec::new();
    for (look, step, act) in OUTAGES {
        let world = |seed| World::empty(seed).with_outage(10, step, act).with_resets(24, 0..660);
        rows.push(row(&format!("ten-minute outage: {look}"), 0..3, world));
    }
    let down = |seed| World::empty(seed).with_outage(10, Step::Greeting, Act::HangUp).with_resets(24, 0..660);
    rows.push(row("ten-minute outage, with a spare", 0..3, |seed| down(seed).with_spares(1)));
    let backlog = |seed| down(seed).with_calls(1000, 0..600, Kind::Batch, Fate::Welcome);
    rows.push(row("ten-minute outage, 1,000 waiting", 1..2, backlog));
    rows
}

fn limits() -> Vec<ScorecardRow> {
    vec![
        row("10 a second, known words", 0..3, |seed| ten_a_second(seed, "454 Maximum sending rate exceeded")),
        row("10 a second, unknown words", 0..3, |seed| ten_a_second(seed, UNKNOWN_LIMIT)),
        row("30 a minute, known words", 0..3, |seed| thirty_a_minute(seed, KNOWN[0])),
        row("30 a minute, unknown words", 0..3, |seed| thirty_a_minute(seed, UNKNOWN_LIMIT)),
        row("daily quota, known words", 0..3, |seed| daily_quota(seed, KNOWN[1])),
        row("daily quota, unknown words", 0..3, |seed| daily_quota(seed, UNKNOWN_LIMIT)),
        row("rolling daily quota, known words", 0..3, |seed| rolling_quota(seed, KNOWN[1])),
        row("a quota that only one mail meets", 0..3, limit_of_one_mail),
        row("greylisting, known words", 0..2, |seed| greylisting(seed, GREYLISTED)),
        row("greylisting, unknown words", 0..2, |seed| greylisting(seed, "451 4.7.1 Try again later")),
    ]
}

fn refused_recipients() -> Vec<ScorecardRow> {
    let mut rows = Vec::new();
    for (spares, suffix) in [(0, ""), (1, ", with a spare")] {
        let unavailable = ("\"mailbox unavailable\"", UNAVAILABLE);
        let invalid = ("\"invalid recipient\"", INVALID);
        for (words, reply) in [("5.1.1", "550 5.1.1 Nobody here"), unavailable, invalid] {
            let world = |seed| dead_addresses(seed, reply).with_spares(spares);
            rows.push(row(&format!("dead addresses: {words}{suffix}"), 0..3, world));
        }
        let world = |seed| all_refused(seed, UNAVAILABLE).with_spares(spares);
        rows.push(row(&format!("all mail refused: \"mailbox unavailable\"{suffix}"), 0..3, world));
        let world =
            |seed| all_refused(seed, INVALID).with_calls(2, 0..900, Kind::Reset, Fate::Local).with_spares(spares);
        rows.push(row(&format!("all but local mail refused: \"invalid recipient\"{suffix}"), 0..3, world));
        let world = |seed| only_local_mail(seed).with_spares(spares);
        rows.push(row(&format!("all but local mail refused: \"no such user\"{suffix}"), 0..3, world));
    }
    rows.push(row("ten resets refused, then no mail, with a spare", 0..3, |seed| last_resets_refused(seed, 10)));
    rows
}

#[test]
#[ignore = "slow: make test-long"]
fn the_scorecard_is_up_to_date() {
    let healthy = |seed| World::empty(seed).with_spares(1).with_newsletter(60).with_resets(12, 0..60);
    let mut rows = vec![row("a healthy day", 0..3, healthy)];
    rows.extend(outages());
    rows.extend(limits());
    rows.extend(refused_recipients());
    rows.push(row("random faults and limits", 0..15, World::of));
    check_rows("Mail relays", &rows);
}
