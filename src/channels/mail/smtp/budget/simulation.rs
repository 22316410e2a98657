//! Drives the law of two replicas against relays with limits, on a simulated clock.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

use super::LOOK_EVERY;
use super::law::{Decision, Law, Requests, Ticket};
use super::pacer::Pacer;
use crate::channels::mail::smtp::limit::Limit;
use crate::channels::mail::smtp::patience::Priority;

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

#[derive(Default)]
struct Replica {
    law: Law,
    idle: usize,
    waiting: Vec<Ticket>,
    /// Each with the start of its step, and whether it has a connection.
    running: VecDeque<(Ticket, Instant, bool)>,
}

impl Replica {
    fn add(&mut self, priority: Priority, now: Instant) {
        self.waiting.push(self.law.ticket(priority, priority as u64, now));
    }

    fn begin(&mut self, now: Instant) {
        self.waiting.retain(|ticket| {
            let goes = self.law.ask(*ticket, self.idle, now) == Decision::Go;
            if goes {
                self.running.push_back((*ticket, now, self.idle > 0));
            }
            if goes && self.idle > 0 {
                self.idle -= 1;
                self.law.connected(false);
            }
            !goes
        });
    }

    fn end(&mut self, relay: &mut Relay, now: Instant) {
        while let Some((ticket, began, is_connected)) = self.running.front().copied().filter(|one| now - one.1 >= STEP)
        {
            self.running.pop_front();
            if !is_connected && relay.connects() {
                self.law.connected(true);
                self.running.push_back((ticket, now, true));
                continue;
            }
            if is_connected && relay.accepts(ticket, now) {
                self.law.accepted(ticket, began, now);
                if ticket.priority != Priority::Fresh {
                    self.add(ticket.priority, now);
                }
            } else {
                if is_connected || !self.law.was_one_too_many(false, self.idle, now) {
                    self.law.stop(if is_connected { Limit::Rate } else { Limit::Connections }, ticket.priority, now);
                }
                self.waiting.push(ticket);
            }
            match is_connected {
                true if self.law.surplus(self.idle) > 0 => relay.open -= 1,
                true => self.idle += 1,
                false => {}
            }
            self.law.ended(ticket.priority, is_connected);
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
                let (all, own) =
                    (Requests { priority: priority - now, connection: connection - now }, replica.law.requests(now));
                (priority, connection) = (priority.max(now + own.priority), connection.max(now + own.connection));
                let closed = replica.law.hear(all, replica.idle, 0, now);
                (replica.idle, relay.open) = (replica.idle - closed, relay.open - closed);
            }
            replica.begin(now);
        }
    }
    relay
}

/// `cases` has each relay with the messages that it can accept in a second.
fn check(batch: Priority, slots: usize, least_used: f64, cases: &[(Allows, u32)]) {
    let results = cases.iter().map(|(allows, capacity)| {
        let Relay { accepted, refused, resets, .. } = run(*allows, batch, slots);
        let used = f64::from(accepted) / f64::from(capacity * SECONDS);
        let refused = f64::from(refused) / f64::from(refused + accepted);
        let slowest = resets.iter().max().copied().unwrap_or_default();
        let is_good = used >= least_used && refused < 0.1 && resets.len() == 55 && slowest <= Duration::from_secs(2);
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
    let (mut law, mut now) = (Law::default(), Instant::now());
    law.stop(Limit::Rate, Priority::Bulk, now);
    let [batch, earlier, reset] = [(Priority::Backlog, 1), (Priority::Backlog, 2), (Priority::Fresh, 2)]
        .map(|(priority, recipient)| law.ticket(priority, recipient, now));
    for ticket in [batch, earlier, reset] {
        assert_ne!(law.ask(ticket, 3, now), Decision::Go);
    }
    let goes = [reset, batch, earlier, batch, reset, batch].map(|ticket| {
        now += STEP * 2;
        law.ask(ticket, 3, now) == Decision::Go
    });
    assert_eq!(goes, [false, false, true, false, true, true]);
}

#[test]
fn large_mails_leave_one_of_few_connections_to_a_reset() {
    let (mut replica, now) = (Replica { idle: 3, ..Replica::default() }, Instant::now());
    assert!(replica.law.was_one_too_many(false, 4, now));
    for priority in [Priority::Large, Priority::LargeBulk, Priority::LargeBulk, Priority::Fresh] {
        replica.add(priority, now);
        replica.begin(now);
    }
    assert_eq!(replica.waiting.iter().map(|ticket| ticket.priority).collect::<Vec<_>>(), [Priority::LargeBulk]);
}

#[test]
fn a_rate_that_was_measured_far_too_low_is_gone_within_a_minute() {
    let (mut pacer, start) = (Pacer::default(), Instant::now());
    pacer.accepted(start, start);
    pacer.refused(Limit::Rate, start);
    pacer.accepted(start + STEP, start + STEP);
    // Nothing was sent for long, so the next measurement finds two messages in 30 s.
    let mut now = start + Duration::from_secs(30);
    pacer.refused(Limit::Rate, now);
    let (end, mut sent) = (now + Duration::from_secs(60), 0);
    while now < end {
        now = pacer.next().unwrap_or(now).max(now + TICK);
        pacer.begin(now);
        pacer.accepted(now, now);
        sent += 1;
    }
    assert!(sent > 200, "{sent}");
}

#[test]
fn urgent_mail_keeps_to_a_rate_only_after_a_second_limit() {
    let (mut replica, mut now) = (Replica { idle: 99, ..Replica::default() }, Instant::now());
    let sent = replica.law.ticket(Priority::Fresh, 0, now);
    for is_paced in [false, true] {
        // Little was sent before the relay refused everything for 20 s.
        replica.law.accepted(sent, now, now);
        replica.law.stop(Limit::Rate, Priority::Fresh, now);
        (0..16).for_each(|_| replica.add(Priority::Backlog, now));
        replica.begin(now);
        now += Duration::from_secs(20);
        replica.law.accepted(sent, now, now);
        replica.begin(now);
        assert_eq!(!replica.waiting.is_empty(), is_paced);
    }
}

#[test]
fn urgent_mail_at_a_quota_pauses_the_bulk_mail_of_another_replica() {
    let (mut here, mut there, now) = (Law::default(), Law::default(), Instant::now());
    here.stop(Limit::Quota, Priority::Fresh, now);
    there.hear(here.requests(now), 0, 0, now);
    let soon = now + Duration::from_secs(3);
    for law in [here, there] {
        assert!(law.paused(Priority::Fresh, soon).is_none() && law.paused(Priority::Bulk, soon).is_some());
    }
}
