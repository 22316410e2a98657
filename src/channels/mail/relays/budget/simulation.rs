//! Runs the decisions of `admission` for two replicas against relays with limits, on a simulated clock.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

use super::LOOK_EVERY;
use super::admission::{Admission, Advice, Decision};
use super::line::Ticket;
use super::requests::Requests;
use crate::channels::mail::relays::attempt::{Candidate, Priority};
use crate::channels::mail::relays::hint::Hint;
use crate::channels::mail::relays::judge::{Refused, Step, unexpected};
use crate::channels::mail::relays::limit::Limit;

const TICK: Duration = Duration::from_millis(10);
/// The time to open a connection, and that to send a message.
const STEP: Duration = Duration::from_millis(100);
/// The time until a refused reset is back: after a deferral and half a poll, and after the longest first backoff.
const DEFERRAL: Duration = Duration::from_secs(1);
const BACKOFF: Duration = Duration::from_secs(10);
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
            self.resets.extend(ticket.mail.recorded.map(|recorded| now - recorded));
        }
        self.refused += u32::from(!accepts);
        accepts
    }
}

fn named(step: Step, limit: Limit) -> Refused {
    Refused::new(step, unexpected(454), Some(Hint::Limit(limit)))
}

fn mail(priority: Priority, recipient: u64) -> Candidate {
    Candidate {
        priority,
        recipient,
        domain: 0,
        call: uuid::Uuid::nil(),
        recorded: None,
        is_first_try: true,
        is_retry: false,
        passes_throttle: priority == Priority::Fresh,
    }
}

/// Offers a mail of this priority over a kept connection. `None` if it gets no turn.
fn offer(admission: &mut Admission, priority: Priority, refusal: Option<Refused>, now: Instant) -> Option<Advice> {
    let mut ticket = admission.ticket(mail(priority, 0), false, now);
    let advice = (admission.ask(&mut ticket, 1, now) == Decision::Go).then(|| {
        admission.connected(&mut ticket, false);
        let Some(why) = refusal else {
            admission.accepted(&ticket);
            return Advice::Count;
        };
        admission.refused(&ticket, why, 0, now)
    });
    admission.leave(&mut ticket);
    advice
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
        let mail =
            Candidate { recorded: (priority == Priority::Fresh).then_some(now), ..mail(priority, priority as u64) };
        self.waiting.push(self.admission.ticket(mail, false, now));
    }

    fn begin(&mut self, now: Instant) {
        self.waiting.retain_mut(|ticket| {
            let goes = ticket.since <= now && self.admission.ask(ticket, self.idle, now) == Decision::Go;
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
                self.admission.accepted(&ticket);
                if ticket.mail.priority != Priority::Fresh {
                    self.add(ticket.mail.priority, now);
                }
            } else {
                let why = if is_connected {
                    named(Step::Dot, Limit::Rate)
                } else {
                    named(Step::Greeting, Limit::Connections)
                };
                let advice = self.admission.refused(&ticket, why, self.idle, now);
                // The next mail of a batch takes the slot at once.
                if advice != Advice::StayInLine && ticket.mail.priority == Priority::Fresh {
                    ticket.since = now + if advice == Advice::Defer { DEFERRAL } else { BACKOFF };
                    ticket.mail = Candidate { is_first_try: false, passes_throttle: false, ..ticket.mail };
                }
            }
            match is_connected {
                true if self.admission.connections.surplus(self.idle, now) > 0 => relay.open -= 1,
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
            if tick % 434 == number * 217 && tick < (SECONDS - 5) * 100 {
                replica.add(Priority::Fresh, now);
            }
            replica.end(&mut relay, now);
            if (TICK * (tick + number * 7)).as_millis().is_multiple_of(LOOK_EVERY.as_millis()) {
                let (all, own) = (
                    Requests { priority: priority - now, connection: connection - now },
                    replica.admission.requests.own(now),
                );
                (priority, connection) = (priority.max(now + own.priority), connection.max(now + own.connection));
                let closed = replica.admission.hear(all, replica.idle, now);
                (replica.idle, relay.open) = (replica.idle - closed, relay.open - closed);
            }
            replica.begin(now);
        }
    }
    relay
}

/// `cases` has each relay with the messages that it can accept in a second.
fn check(batch: Priority, slots: usize, (least_used, most_refused): (f64, f64), cases: &[(Allows, u32)]) {
    let results = cases.iter().map(|(allows, capacity)| {
        let Relay { accepted, refused, resets, .. } = run(*allows, batch, slots);
        let used = f64::from(accepted) / f64::from(capacity * SECONDS);
        let refused = f64::from(refused) / f64::from(refused + accepted);
        let slowest = resets.iter().max().copied().unwrap_or_default();
        let is_good =
            used >= least_used && refused < most_refused && resets.len() == 53 && slowest <= Duration::from_secs(5);
        (is_good, format!("{allows:?}: {used:.2} used, {refused:.2} refused, {} resets in {slowest:?}\n", resets.len()))
    });
    let (verdicts, table): (Vec<bool>, String) = results.unzip();

    assert!(!verdicts.contains(&false), "{table}");
}

#[test]
fn at_a_limited_rate_resets_come_first_and_bulk_mail_gets_the_rest() {
    let buckets = [10, 14, 50].map(|rate| (Allows::Bucket(f64::from(rate)), rate));
    check(Priority::Bulk, 4, (0.8, 0.1), &buckets);
    // These relays save up nothing during a stop, so each stop costs its second.
    check(Priority::Bulk, 4, (0.7, 0.1), &[(Allows::Window(50), 50)]);
    check(Priority::Bulk, 4, (0.45, 0.2), &[(Allows::Window(10), 10), (Allows::Window(14), 14)]);
}

#[test]
fn replicas_share_few_connections_and_use_them_all() {
    check(Priority::Bulk, 4, (0.9, 0.1), &[2, 3, 4].map(|most| (Allows::Connections(most as usize), most * 10)));
}

#[test]
fn a_reset_passes_a_batch_that_is_not_marked_as_bulk() {
    check(Priority::Backlog, 16, (0.8, 0.1), &[(Allows::Bucket(14.0), 14), (Allows::Connections(4), 40)]);
}

#[test]
fn a_relay_without_limits_keeps_every_slot_busy() {
    check(Priority::Bulk, 4, (0.99, 0.1), &[(Allows::Connections(usize::MAX), 80)]);
}

#[test]
fn a_reset_takes_the_earlier_mail_of_its_person_along_past_a_batch() {
    let (mut admission, mut now) = (Admission::default(), Instant::now());
    offer(&mut admission, Priority::Bulk, Some(named(Step::Mail, Limit::Rate)), now);
    let [batch, earlier, reset] = [(Priority::Backlog, 1), (Priority::Backlog, 2), (Priority::Fresh, 2)]
        .map(|(priority, recipient)| admission.ticket(mail(priority, recipient), false, now));
    for mut ticket in [batch, earlier, reset] {
        assert_ne!(admission.ask(&mut ticket, 3, now), Decision::Go);
    }
    let goes = [reset, batch, earlier, batch, reset, batch].map(|mut ticket| {
        now += DEFERRAL;
        admission.ask(&mut ticket, 3, now) == Decision::Go
    });
    assert_eq!(goes, [false, false, true, false, true, true]);
}

#[test]
fn large_mails_leave_one_of_few_connections_to_a_reset() {
    let (mut replica, now) = (Replica { idle: 3, ..Replica::default() }, Instant::now());
    assert_eq!(replica.admission.hear(Requests { connection: STEP, ..Requests::default() }, 4, now), 1);
    for priority in [Priority::Large, Priority::LargeBulk, Priority::LargeBulk, Priority::Fresh] {
        replica.add(priority, now);
        replica.begin(now);
    }
    assert_eq!(replica.waiting.iter().map(|ticket| ticket.mail.priority).collect::<Vec<_>>(), [Priority::LargeBulk]);
}

#[test]
fn a_named_limit_stops_all_but_new_mail_for_a_second() {
    let (admission, now) = (&mut Admission::default(), Instant::now());
    offer(admission, Priority::Bulk, Some(named(Step::Dot, Limit::Rate)), now);
    let mut go = |after| {
        [Priority::Fresh, Priority::Backlog, Priority::Bulk]
            .map(|priority| offer(admission, priority, None, now + after).is_some())
    };
    assert_eq!(go(STEP), [true, false, false]);
    assert_eq!(go(DEFERRAL), [true; 3]);
}

#[test]
fn bulk_mail_probes_a_lasting_limit_at_growing_intervals() {
    let unknown = Refused::new(Step::Rcpt, unexpected(451), None);
    for (why, expected, holds_urgent_mail) in [(named(Step::Dot, Limit::Quota), 20..30, true), (unknown, 35..45, false)]
    {
        let (admission, start) = (&mut Admission::default(), Instant::now());
        let in_an_hour = (0..36_000).map(|nth| start + STEP * nth);
        let tries: Vec<_> =
            in_an_hour.filter(|now| offer(admission, Priority::Bulk, Some(why), *now).is_some()).collect();
        assert!(expected.contains(&tries.len()), "{} tries", tries.len());
        assert_eq!(admission.is_stopped(&mail(Priority::Backlog, 1), tries[tries.len() - 1]), holds_urgent_mail);
    }
}

#[test]
fn urgent_mail_at_a_limit_stops_the_bulk_mail_of_another_replica() {
    for why in [named(Step::Dot, Limit::Quota), Refused::new(Step::Rcpt, unexpected(451), None)] {
        let (mut here, mut there, now) = (Admission::default(), Admission::default(), Instant::now());
        offer(&mut here, Priority::Bulk, Some(why), now);
        assert_eq!(offer(&mut here, Priority::Fresh, Some(why), now), Some(Advice::Defer));
        there.hear(here.requests.own(now), 0, now);
        for admission in [here, there] {
            let are_stopped = [Priority::Recent, Priority::Bulk]
                .map(|priority| admission.is_stopped(&mail(priority, 1), now + DEFERRAL));
            assert_eq!(are_stopped, [false, true]);
        }
    }
}
