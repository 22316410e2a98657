//! Runs the decisions of `admission` for two replicas against relays with limits, on a simulated clock.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

use super::LOOK_EVERY;
use super::admission::{Admission, Decision, Requests, Ticket};
use crate::channels::mail::smtp::attempt::Priority;
use crate::channels::mail::smtp::hint::Hint;
use crate::channels::mail::smtp::judge::{Refused, Step, unexpected};
use crate::channels::mail::smtp::limit::Limit;

const TICK: Duration = Duration::from_millis(10);
/// The time to open a connection, and that to send a message.
const STEP: Duration = Duration::from_millis(100);
const SECONDS: u32 = 120;

#[derive(Debug, Clone, Copy)]
enum Allows {
    /// So many a second, and as many at once.
    Bucket(f64),
    /// So many in any second.
    Window(usize),
    Connections(usize),
}

struct Relay {
    allows: Allows,
    tokens: f64,
    lately: VecDeque<Instant>,
    open: usize,
    accepted: u32,
    refused: u32,
    resets: Vec<Duration>,
}

impl Relay {
    fn connects(&mut self) -> bool {
        let is_full = matches!(self.allows, Allows::Connections(most) if self.open >= most);
        self.refused += u32::from(is_full);
        self.open += usize::from(!is_full);
        !is_full
    }

    fn accepts(&mut self, ticket: Ticket, now: Instant) -> bool {
        self.lately.retain(|at| now - *at < Duration::from_secs(1));
        let accepts = match self.allows {
            Allows::Bucket(_) => self.tokens >= 1.0,
            Allows::Window(most) => self.lately.len() < most,
            Allows::Connections(_) => true,
        };
        if accepts {
            (self.tokens, self.accepted) = (self.tokens - 1.0, self.accepted + 1);
            self.lately.push_back(now);
            self.resets.extend((ticket.priority == Priority::Fresh).then(|| now - ticket.since));
        }
        self.refused += u32::from(!accepts);
        accepts
    }
}

fn named(step: Step, limit: Limit) -> Refused {
    Refused::new(step, unexpected(454), Some(Hint::Limit(limit)))
}

/// Lets a mail of this priority meet a limit, and returns its ticket.
fn meet(admission: &mut Admission, priority: Priority, why: Refused, now: Instant) -> Ticket {
    let mut ticket = admission.ticket(priority, 0, false, false, now);
    assert!(turn(admission, &mut ticket, now) && admission.refused(&mut ticket, why, false, 0, now));
    admission.leave(&mut ticket);
    ticket
}

/// Asks for a turn over a kept connection.
fn turn(admission: &mut Admission, ticket: &mut Ticket, now: Instant) -> bool {
    let goes = admission.ask(ticket, 1, now) == Decision::Go;
    if goes {
        admission.connected(ticket, false);
    }
    goes
}

#[derive(Default)]
struct Replica {
    admission: Admission,
    idle: usize,
    waiting: Vec<Ticket>,
    /// Each with the start of its step, and whether it has a connection.
    running: VecDeque<(Ticket, Instant, bool)>,
}

impl Replica {
    fn add(&mut self, priority: Priority, now: Instant) {
        self.waiting.push(self.admission.ticket(priority, priority as u64, false, false, now));
    }

    fn begin(&mut self, now: Instant) {
        self.waiting.retain_mut(|ticket| {
            let goes = self.admission.ask(ticket, self.idle, now) == Decision::Go;
            let is_connected = goes && self.idle > 0;
            if is_connected {
                self.idle -= 1;
                self.admission.connected(ticket, false);
            }
            self.running.extend(goes.then_some((*ticket, now, is_connected)));
            !goes
        });
    }

    fn end(&mut self, relay: &mut Relay, now: Instant) {
        while let Some((mut ticket, _, is_connected)) = self.running.front().copied().filter(|one| now - one.1 >= STEP)
        {
            self.running.pop_front();
            if !is_connected && relay.connects() {
                self.admission.connected(&mut ticket, true);
                self.running.push_back((ticket, now, true));
                continue;
            }
            let is_accepted = is_connected && relay.accepts(ticket, now);
            if is_accepted {
                self.admission.accepted(&ticket, now);
                if ticket.priority != Priority::Fresh {
                    self.add(ticket.priority, now);
                }
            } else {
                let why = if is_connected {
                    named(Step::Dot, Limit::Rate)
                } else {
                    named(Step::Greeting, Limit::Connections)
                };
                self.admission.refused(&mut ticket, why, false, self.idle, now);
            }
            match is_connected {
                true if self.admission.surplus(self.idle) > 0 => relay.open -= 1,
                true => self.idle += 1,
                false => {}
            }
            self.admission.leave(&mut ticket);
            self.waiting.extend((!is_accepted).then_some(ticket));
        }
    }
}

/// Each replica has an endless batch in `slots`. The second starts late, and so finds the relay taken.
fn run(allows: Allows, batch: Priority, slots: usize) -> Relay {
    let (lately, resets) = Default::default();
    let mut relay = Relay { allows, tokens: f64::MAX, lately, open: 0, accepted: 0, refused: 0, resets };
    let (start, mut replicas) = (Instant::now(), [Replica::default(), Replica::default()]);
    let (mut priority, mut connection) = (start, start);
    for tick in 0..SECONDS * 100 {
        let now = start + TICK * tick;
        if let Allows::Bucket(rate) = allows {
            relay.tokens = (relay.tokens + rate * TICK.as_secs_f64()).min(rate);
        }
        for (number, replica) in (0..).zip(&mut replicas) {
            if tick == number * 200 {
                (0..slots).for_each(|_| replica.add(batch, now));
            }
            if tick % 434 == number * 217 && tick < (SECONDS - 2) * 100 {
                replica.add(Priority::Fresh, now);
            }
            replica.end(&mut relay, now);
            if (TICK * (tick + number * 7)).as_millis().is_multiple_of(LOOK_EVERY.as_millis()) {
                let (all, own) = (
                    Requests { priority: priority - now, connection: connection - now },
                    replica.admission.requests(now),
                );
                (priority, connection) = (priority.max(now + own.priority), connection.max(now + own.connection));
                let closed = replica.admission.hear(all, replica.idle, 0, now);
                (replica.idle, relay.open) = (replica.idle - closed, relay.open - closed);
            }
            replica.begin(now);
        }
    }
    relay
}

/// `cases` has each relay with the messages that it can accept in a second.
fn check(batch: Priority, slots: usize, least_used: f64, cases: &[(Allows, u32)]) {
    // Urgent mail outgrows a rate sooner, to find out whether it still holds.
    let most_refused = if batch.is_urgent() { 0.15 } else { 0.1 };
    let results = cases.iter().map(|(allows, capacity)| {
        let Relay { accepted, refused, resets, .. } = run(*allows, batch, slots);
        let used = f64::from(accepted) / f64::from(capacity * SECONDS);
        let refused = f64::from(refused) / f64::from(refused + accepted);
        let slowest = resets.iter().max().copied().unwrap_or_default();
        let is_good =
            used >= least_used && refused < most_refused && resets.len() == 55 && slowest <= Duration::from_secs(2);
        (is_good, format!("{allows:?}: {used:.2} used, {refused:.2} refused, {} resets in {slowest:?}\n", resets.len()))
    });
    let (verdicts, table): (Vec<bool>, String) = results.unzip();
    assert!(!verdicts.contains(&false), "{table}");
}

#[test]
fn at_a_limited_rate_resets_come_first_and_bulk_mail_gets_the_rest() {
    let buckets = [10, 14, 50].map(|rate| (Allows::Bucket(f64::from(rate)), rate));
    let windows = [10, 14, 50].map(|rate| (Allows::Window(rate as usize), rate));
    check(Priority::Bulk, 4, 0.8, &[&buckets[..], &windows].concat());
}

#[test]
fn replicas_share_few_connections_and_use_them_all() {
    check(Priority::Bulk, 4, 0.9, &[2, 3, 4].map(|most| (Allows::Connections(most as usize), most * 10)));
}

#[test]
fn a_reset_passes_a_batch_that_is_not_marked_as_bulk() {
    check(Priority::Backlog, 16, 0.8, &[(Allows::Bucket(14.0), 14), (Allows::Connections(4), 40)]);
}

#[test]
fn a_relay_without_limits_keeps_every_slot_busy() {
    check(Priority::Bulk, 4, 0.99, &[(Allows::Connections(usize::MAX), 80)]);
}

#[test]
fn a_reset_takes_the_earlier_mail_of_its_person_along_past_a_batch() {
    let (mut admission, mut now) = (Admission::default(), Instant::now());
    meet(&mut admission, Priority::Bulk, named(Step::Mail, Limit::Rate), now);
    let [batch, earlier, reset] = [(Priority::Backlog, 1), (Priority::Backlog, 2), (Priority::Fresh, 2)]
        .map(|(priority, recipient)| admission.ticket(priority, recipient, false, false, now));
    for mut ticket in [batch, earlier, reset] {
        assert_ne!(admission.ask(&mut ticket, 3, now), Decision::Go);
    }
    let goes = [reset, batch, earlier, batch, reset, batch].map(|mut ticket| {
        now += STEP * 2;
        admission.ask(&mut ticket, 3, now) == Decision::Go
    });
    assert_eq!(goes, [false, false, true, false, true, true]);
}

#[test]
fn large_mails_leave_one_of_few_connections_to_a_reset() {
    let (mut replica, now) = (Replica { idle: 3, ..Replica::default() }, Instant::now());
    assert!(replica.admission.was_one_too_many(false, 4, now));
    for priority in [Priority::Large, Priority::LargeBulk, Priority::LargeBulk, Priority::Fresh] {
        replica.add(priority, now);
        replica.begin(now);
    }
    assert_eq!(replica.waiting.iter().map(|ticket| ticket.priority).collect::<Vec<_>>(), [Priority::LargeBulk]);
}

#[test]
fn a_rate_binds_urgent_mail_for_four_seconds_and_a_new_mail_never() {
    let (mut admission, start) = (Admission::default(), Instant::now());
    let at = |millis| start + Duration::from_millis(millis);
    let mut sent = admission.ticket(Priority::Bulk, 0, false, false, start);
    assert!(turn(&mut admission, &mut sent, start));
    admission.accepted(&sent, start);
    // One message in ten seconds is the slowest rate.
    let mut refused = meet(&mut admission, Priority::Bulk, named(Step::Dot, Limit::Rate), at(1_000));
    assert!(turn(&mut admission, &mut refused, at(10_000)));
    admission.accepted(&refused, at(10_000));
    let mut goes = |priority, millis| {
        let mut ticket = admission.ticket(priority, millis, false, false, at(millis));
        let goes = turn(&mut admission, &mut ticket, at(millis));
        admission.leave(&mut ticket);
        goes
    };
    assert!(goes(Priority::Bulk, 10_000) && goes(Priority::Fresh, 10_000));
    assert!(!goes(Priority::Backlog, 11_000) && !goes(Priority::Backlog, 12_500));
    assert!(goes(Priority::Backlog, 14_000) && !goes(Priority::Bulk, 14_001));
}

#[test]
fn urgent_mail_at_a_quota_pauses_the_bulk_mail_of_another_replica() {
    let (mut here, mut there, now) = (Admission::default(), Admission::default(), Instant::now());
    meet(&mut here, Priority::Bulk, named(Step::Dot, Limit::Quota), now);
    meet(&mut here, Priority::Fresh, named(Step::Dot, Limit::Quota), now);
    there.hear(here.requests(now), 0, 0, now);
    let soon = now + Duration::from_secs(3);
    for admission in [here, there] {
        assert!(admission.paused(Priority::Fresh, soon).is_none() && admission.paused(Priority::Bulk, soon).is_some());
    }
}

#[test]
fn mail_that_has_waited_before_asks_other_replicas_to_give_way_at_once() {
    for has_waited in [false, true] {
        let (mut admission, now) = (Admission::default(), Instant::now());
        let mut first = admission.ticket(Priority::Bulk, 1, false, false, now);
        assert_eq!(admission.ask(&mut first, 0, now), Decision::Go);
        admission.connected(&mut first, true);
        assert!(admission.was_one_too_many(false, 0, now));
        let mut mail = admission.ticket(Priority::Recent, 2, false, false, now);
        mail.recorded = has_waited.then_some(std::cmp::Reverse(now));
        assert!(matches!(admission.ask(&mut mail, 0, now), Decision::Wait(_)));
        assert_eq!(admission.requests(now).priority.is_zero(), !has_waited);
    }
}
