//! Runs the decisions of `admission` for two replicas against relays with limits, on a simulated clock.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

use super::admission::{AdmissionControl, AdmissionDecision, RefusalAction};
use super::requests::ReplicaRequests;
use super::wait_queue::Ticket;
use super::{OWN_BULK_CONNECTIONS, REPLICA_POLL_INTERVAL};
use crate::channels::mail::relays::hint::RefusalHint;
use crate::channels::mail::relays::judge::{RelaySendError, SmtpStep, classify_unexpected_reply};
use crate::channels::mail::relays::limit::RelayLimit;
use crate::channels::mail::relays::timing::{MailProfile, Priority};

const TICK: Duration = Duration::from_millis(10);
/// The time to open a connection, and that to send a message.
const STEP_LATENCY: Duration = Duration::from_millis(100);
/// The time until a refused reset is back: after a deferral and half a poll, and after the longest first backoff.
const DEFERRAL_DELAY: Duration = Duration::from_secs(1);
const BACKOFF_DELAY: Duration = Duration::from_secs(10);
const RUN_SECONDS: u32 = 120;

#[derive(Debug, Clone, Copy)]
enum RelayCapacity {
    /// So many a second, and as many at once.
    Bucket(f64),
    /// So many in any second.
    Window(usize),
    Connections(usize),
}

struct LimitedRelay {
    capacity: RelayCapacity,
    tokens: f64,
    recently_accepted: VecDeque<Instant>,
    open: usize,
    accepted: u32,
    refused: u32,
    reset_latencies: Vec<Duration>,
}

impl LimitedRelay {
    fn try_connect(&mut self) -> bool {
        let is_full = matches!(self.capacity, RelayCapacity::Connections(max) if self.open >= max);
        self.refused += u32::from(is_full);
        self.open += usize::from(!is_full);
        !is_full
    }

    fn try_accept(&mut self, ticket: Ticket, now: Instant) -> bool {
        self.recently_accepted.retain(|at| now - *at < Duration::from_secs(1));
        let accepts = match self.capacity {
            RelayCapacity::Bucket(_) => self.tokens >= 1.0,
            RelayCapacity::Window(max) => self.recently_accepted.len() < max,
            RelayCapacity::Connections(_) => true,
        };
        if accepts {
            (self.tokens, self.accepted) = (self.tokens - 1.0, self.accepted + 1);
            self.recently_accepted.push_back(now);
            self.reset_latencies.extend(ticket.mail.recorded_at.map(|recorded| now - recorded));
        }
        self.refused += u32::from(!accepts);
        accepts
    }
}

fn limit_error(step: SmtpStep, limit: RelayLimit) -> RelaySendError {
    RelaySendError::new(step, classify_unexpected_reply(454), Some(RefusalHint::Limit(limit)))
}

fn mail_profile(priority: Priority, recipient: u64) -> MailProfile {
    MailProfile {
        priority,
        recipient_hash: recipient,
        domain_hash: 0,
        call_id: uuid::Uuid::nil(),
        recorded_at: None,
        is_first_try: true,
        is_retry: false,
        bypasses_throttle: priority == Priority::Fresh,
    }
}

/// Offers a mail of this priority over a kept connection. `None` if it gets no turn.
fn offer_mail(
    admission: &mut AdmissionControl,
    priority: Priority,
    refusal: Option<RelaySendError>,
    now: Instant,
) -> Option<RefusalAction> {
    let mut ticket = admission.issue_ticket(mail_profile(priority, 0), false, now);
    let action = (admission.try_admit(&mut ticket, 1, now) == AdmissionDecision::Admit).then(|| {
        admission.observe_connection(&mut ticket, false);
        let Some(error) = refusal else {
            admission.observe_acceptance(&ticket);
            return RefusalAction::CountAttempt;
        };
        admission.observe_refusal(&ticket, error, 0, now)
    });
    admission.release(&mut ticket);
    action
}

#[derive(Default)]
struct Replica {
    admission: AdmissionControl,
    idle: usize,
    /// The bulk mails in flight beyond the slots.
    lent: usize,
    waiting: Vec<Ticket>,
    /// Each with the start of its step, and whether it has a connection.
    running: VecDeque<(Ticket, Instant, bool)>,
}

impl Replica {
    fn enqueue_mail(&mut self, priority: Priority, now: Instant) {
        let mail = MailProfile {
            recorded_at: (priority == Priority::Fresh).then_some(now),
            ..mail_profile(priority, priority as u64)
        };
        self.waiting.push(self.admission.issue_ticket(mail, false, now));
    }

    /// Each loan frees a slot, which the next bulk mail takes.
    fn borrow_connections(&mut self, now: Instant) {
        let tickets = self.waiting.iter().chain(self.running.iter().map(|(ticket, ..)| ticket));
        let urgent = tickets.filter(|ticket| ticket.mail.is_urgent() && ticket.since <= now).count();
        while self.admission.loans.try_lend(urgent, now) {
            self.lent += 1;
            self.enqueue_mail(Priority::Bulk, now);
        }
    }

    /// Ends a bulk mail's attempt. Returns whether it had a loan, and so leaves no slot to the next.
    fn end_loan(&mut self, ticket: &Ticket) -> bool {
        let had_loan = ticket.mail.priority == Priority::Bulk && self.lent > 0;
        if had_loan {
            self.lent -= 1;
            self.admission.loans.end_loan();
        }
        had_loan
    }

    fn start_attempts(&mut self, now: Instant) {
        self.waiting.retain_mut(|ticket| {
            let goes =
                ticket.since <= now && self.admission.try_admit(ticket, self.idle, now) == AdmissionDecision::Admit;
            let is_connected = goes && self.idle > 0;
            if is_connected {
                self.idle -= 1;
                self.admission.observe_connection(ticket, false);
            }
            self.running.extend(goes.then_some((*ticket, now, is_connected)));
            !goes
        });
    }

    fn finish_attempts(&mut self, relay: &mut LimitedRelay, now: Instant) {
        while let Some((mut ticket, _, is_connected)) =
            self.running.front().copied().filter(|attempt| now - attempt.1 >= STEP_LATENCY)
        {
            self.running.pop_front();
            if !is_connected && relay.try_connect() {
                self.admission.observe_connection(&mut ticket, true);
                self.running.push_back((ticket, now, true));
                continue;
            }
            let is_accepted = is_connected && relay.try_accept(ticket, now);
            let mut comes_again = !is_accepted;
            if is_accepted {
                self.admission.observe_acceptance(&ticket);
                if ticket.mail.priority == Priority::Bulk {
                    self.admission.loans.observe_acceptance(now - ticket.since, now);
                }
                if ticket.mail.priority != Priority::Fresh && !self.end_loan(&ticket) {
                    self.enqueue_mail(ticket.mail.priority, now);
                }
            } else {
                let error = if is_connected {
                    limit_error(SmtpStep::EndOfData, RelayLimit::Rate)
                } else {
                    limit_error(SmtpStep::Greeting, RelayLimit::Connections)
                };
                let action = self.admission.observe_refusal(&ticket, error, self.idle, now);
                comes_again = action == RefusalAction::KeepWaiting || !self.end_loan(&ticket);
                // The next mail of a batch takes the slot at once.
                if action != RefusalAction::KeepWaiting && ticket.mail.priority == Priority::Fresh {
                    ticket.since = now + if action == RefusalAction::Defer { DEFERRAL_DELAY } else { BACKOFF_DELAY };
                    ticket.mail = MailProfile { is_first_try: false, bypasses_throttle: false, ..ticket.mail };
                }
            }
            match is_connected {
                true if self.admission.connections.surplus(self.idle, now) > 0 => relay.open -= 1,
                true => self.idle += 1,
                false => {}
            }
            self.admission.release(&mut ticket);
            self.waiting.extend(comes_again.then_some(ticket));
        }
    }
}

/// Each replica has an endless batch in `slots`. The second starts late, and so finds the relay taken.
fn run(capacity: RelayCapacity, batch: Priority, slots: usize) -> LimitedRelay {
    let mut relay = LimitedRelay {
        capacity,
        tokens: f64::MAX,
        recently_accepted: VecDeque::default(),
        open: 0,
        accepted: 0,
        refused: 0,
        reset_latencies: Vec::new(),
    };
    let (start, mut replicas) = (Instant::now(), [Replica::default(), Replica::default()]);
    let (mut priority, mut connection) = (start, start);
    for tick in 0..RUN_SECONDS * 100 {
        let now = start + TICK * tick;
        if let RelayCapacity::Bucket(rate) = capacity {
            relay.tokens = (relay.tokens + rate * TICK.as_secs_f64()).min(rate);
        }
        for (number, replica) in (0..).zip(&mut replicas) {
            if tick == number * 200 {
                (0..slots).for_each(|_| replica.enqueue_mail(batch, now));
            }
            if tick % 434 == number * 217 && tick < (RUN_SECONDS - 5) * 100 {
                replica.enqueue_mail(Priority::Fresh, now);
            }
            replica.finish_attempts(&mut relay, now);
            if (TICK * (tick + number * 7)).as_millis().is_multiple_of(REPLICA_POLL_INTERVAL.as_millis()) {
                let (all, own) = (
                    ReplicaRequests { priority: priority - now, connection: connection - now },
                    replica.admission.requests.own_requests(now),
                );
                (priority, connection) = (priority.max(now + own.priority), connection.max(now + own.connection));
                let closed = replica.admission.apply_replica_requests(all, replica.idle, now);
                (replica.idle, relay.open) = (replica.idle - closed, relay.open - closed);
            }
            replica.borrow_connections(now);
            replica.start_attempts(now);
        }
    }
    relay
}

/// `cases` has each relay with the messages that it can accept in a second.
fn assert_throughput_and_latency(
    batch: Priority,
    slots: usize,
    (min_used, max_refused): (f64, f64),
    cases: &[(RelayCapacity, u32)],
) {
    let results = cases.iter().map(|(allows, capacity)| {
        let LimitedRelay { accepted, refused, reset_latencies, .. } = run(*allows, batch, slots);
        let used = f64::from(accepted) / f64::from(capacity * RUN_SECONDS);
        let refused = f64::from(refused) / f64::from(refused + accepted);
        let slowest = reset_latencies.iter().max().copied().unwrap_or_default();
        let is_good = used >= min_used
            && refused < max_refused
            && reset_latencies.len() == 53
            && slowest <= Duration::from_secs(5);
        (
            is_good,
            format!(
                "{allows:?}: {used:.2} used, {refused:.2} refused, {} resets in {slowest:?}\n",
                reset_latencies.len()
            ),
        )
    });
    let (verdicts, table): (Vec<bool>, String) = results.unzip();

    assert!(!verdicts.contains(&false), "{table}");
}

#[test]
fn at_a_limited_rate_resets_come_first_and_bulk_mail_gets_the_rest() {
    let buckets = [10, 14, 50].map(|rate| (RelayCapacity::Bucket(f64::from(rate)), rate));
    assert_throughput_and_latency(Priority::Bulk, OWN_BULK_CONNECTIONS, (0.8, 0.1), &buckets);
    // These relays save up nothing during a stop, so each stop costs its second.
    assert_throughput_and_latency(Priority::Bulk, OWN_BULK_CONNECTIONS, (0.7, 0.1), &[(RelayCapacity::Window(50), 50)]);
    assert_throughput_and_latency(
        Priority::Bulk,
        OWN_BULK_CONNECTIONS,
        (0.45, 0.2),
        &[(RelayCapacity::Window(10), 10), (RelayCapacity::Window(14), 14)],
    );
}

#[test]
fn replicas_share_few_connections_and_use_them_all() {
    assert_throughput_and_latency(
        Priority::Bulk,
        OWN_BULK_CONNECTIONS,
        (0.9, 0.1),
        &[2, 3, 4].map(|max| (RelayCapacity::Connections(max as usize), max * 10)),
    );
}

#[test]
fn bulk_mail_borrows_connections_from_a_relay_without_limits() {
    let cases = [(RelayCapacity::Connections(usize::MAX), 360)];
    assert_throughput_and_latency(Priority::Bulk, OWN_BULK_CONNECTIONS, (0.95, 0.1), &cases);
}

/// Each of these relays has room for the slots of both replicas, but not for their loans.
#[test]
fn loans_that_meet_a_limit_delay_one_reset_at_most() {
    let connections = [10, 12, 18, 24, 30].map(RelayCapacity::Connections);
    for capacity in connections.into_iter().chain([RelayCapacity::Bucket(100.0), RelayCapacity::Window(200)]) {
        let relay = run(capacity, Priority::Bulk, OWN_BULK_CONNECTIONS);
        let late: Vec<_> = relay.reset_latencies.iter().filter(|latency| **latency > 3 * STEP_LATENCY).collect();
        assert_eq!(relay.reset_latencies.len(), 53, "{capacity:?}");
        assert!(late.len() <= 1 && late.iter().all(|latency| latency.as_secs() < 2), "{capacity:?}: {late:?}");
        assert!(relay.accepted >= 78 * RUN_SECONDS && relay.refused <= 36, "{capacity:?}: {} refused", relay.refused);
    }
}

#[test]
fn borrowed_connections_are_closed_when_another_replica_needs_one() {
    let admission = &mut AdmissionControl::default();
    let now = Instant::now();
    for _ in 0..200 {
        admission.loans.observe_acceptance(STEP_LATENCY, now);
    }
    assert_eq!(admission.apply_replica_requests(ReplicaRequests::default(), 18, now), 0);

    let request = ReplicaRequests { connection: STEP_LATENCY, ..ReplicaRequests::default() };
    assert_eq!(admission.apply_replica_requests(request, 18, now), 14);
    assert!(!admission.loans.try_lend(0, now));
}

#[test]
fn a_reset_passes_a_batch_that_is_not_marked_as_bulk() {
    assert_throughput_and_latency(
        Priority::Backlog,
        16,
        (0.8, 0.1),
        &[(RelayCapacity::Bucket(14.0), 14), (RelayCapacity::Connections(4), 40)],
    );
}

#[test]
fn a_relay_without_limits_keeps_every_slot_busy() {
    assert_throughput_and_latency(
        Priority::Bulk,
        OWN_BULK_CONNECTIONS,
        (0.99, 0.1),
        &[(RelayCapacity::Connections(usize::MAX), 80)],
    );
}

#[test]
fn a_reset_takes_the_earlier_mail_of_its_person_along_past_a_batch() {
    let (mut admission, mut now) = (AdmissionControl::default(), Instant::now());
    offer_mail(&mut admission, Priority::Bulk, Some(limit_error(SmtpStep::Mail, RelayLimit::Rate)), now);
    let [batch, earlier, reset] = [(Priority::Backlog, 1), (Priority::Backlog, 2), (Priority::Fresh, 2)]
        .map(|(priority, recipient)| admission.issue_ticket(mail_profile(priority, recipient), false, now));
    for mut ticket in [batch, earlier, reset] {
        assert_ne!(admission.try_admit(&mut ticket, 3, now), AdmissionDecision::Admit);
    }
    let goes = [reset, batch, earlier, batch, reset, batch].map(|mut ticket| {
        now += DEFERRAL_DELAY;
        admission.try_admit(&mut ticket, 3, now) == AdmissionDecision::Admit
    });
    assert_eq!(goes, [false, false, true, false, true, true]);
}

#[test]
fn large_mails_leave_one_of_few_connections_to_a_reset() {
    let (mut replica, now) = (Replica { idle: 3, ..Replica::default() }, Instant::now());
    assert_eq!(
        replica.admission.apply_replica_requests(
            ReplicaRequests { connection: STEP_LATENCY, ..ReplicaRequests::default() },
            4,
            now
        ),
        1
    );
    for priority in [Priority::Large, Priority::LargeBulk, Priority::LargeBulk, Priority::Fresh] {
        replica.enqueue_mail(priority, now);
        replica.start_attempts(now);
    }
    assert_eq!(replica.waiting.iter().map(|ticket| ticket.mail.priority).collect::<Vec<_>>(), [Priority::LargeBulk]);
}

#[test]
fn a_named_limit_stops_all_but_new_mail_for_a_second() {
    let (admission, now) = (&mut AdmissionControl::default(), Instant::now());
    offer_mail(admission, Priority::Bulk, Some(limit_error(SmtpStep::EndOfData, RelayLimit::Rate)), now);
    let mut go = |after| {
        [Priority::Fresh, Priority::Backlog, Priority::Bulk]
            .map(|priority| offer_mail(admission, priority, None, now + after).is_some())
    };
    assert_eq!(go(STEP_LATENCY), [true, false, false]);
    assert_eq!(go(DEFERRAL_DELAY), [true; 3]);
}

#[test]
fn bulk_mail_probes_a_lasting_limit_at_growing_intervals() {
    let unknown = RelaySendError::new(SmtpStep::Rcpt, classify_unexpected_reply(451), None);
    for (error, expected, holds_urgent_mail) in
        [(limit_error(SmtpStep::EndOfData, RelayLimit::Quota), 20..30, true), (unknown, 35..45, false)]
    {
        let (admission, start) = (&mut AdmissionControl::default(), Instant::now());
        let in_an_hour = (0..36_000).map(|nth| start + STEP_LATENCY * nth);
        let tries: Vec<_> =
            in_an_hour.filter(|now| offer_mail(admission, Priority::Bulk, Some(error), *now).is_some()).collect();
        assert!(expected.contains(&tries.len()), "{} tries", tries.len());
        assert_eq!(admission.is_paused(&mail_profile(Priority::Backlog, 1), tries[tries.len() - 1]), holds_urgent_mail);
    }
}

#[test]
fn urgent_mail_at_a_limit_stops_the_bulk_mail_of_another_replica() {
    for error in [
        limit_error(SmtpStep::EndOfData, RelayLimit::Quota),
        RelaySendError::new(SmtpStep::Rcpt, classify_unexpected_reply(451), None),
    ] {
        let (mut here, mut there, now) = (AdmissionControl::default(), AdmissionControl::default(), Instant::now());
        offer_mail(&mut here, Priority::Bulk, Some(error), now);
        assert_eq!(offer_mail(&mut here, Priority::Fresh, Some(error), now), Some(RefusalAction::Defer));
        there.apply_replica_requests(here.requests.own_requests(now), 0, now);
        for admission in [here, there] {
            let are_stopped = [Priority::Recent, Priority::Bulk]
                .map(|priority| admission.is_paused(&mail_profile(priority, 1), now + DEFERRAL_DELAY));
            assert_eq!(are_stopped, [false, true]);
        }
    }
}

/// Offers 64 mails, and returns how many of them the relay gets at once.
fn count_admitted(admission: &mut AdmissionControl, now: Instant) -> usize {
    let mut tickets: Vec<_> =
        (0..64).map(|nth| admission.issue_ticket(mail_profile(Priority::Bulk, nth), false, now)).collect();
    let decisions = tickets.iter_mut().map(|ticket| admission.try_admit(ticket, 1, now));
    let admitted = decisions.filter(|decision| *decision == AdmissionDecision::Admit).count();

    for ticket in &mut tickets {
        admission.release(ticket);
    }
    admitted
}

#[test]
fn a_throttle_ends_while_no_mail_is_sent() {
    let admission = &mut AdmissionControl::default();
    let start = Instant::now();
    offer_mail(admission, Priority::Bulk, Some(limit_error(SmtpStep::EndOfData, RelayLimit::Rate)), start);
    assert_eq!(count_admitted(admission, start), 0);
    assert_eq!(count_admitted(admission, start + Duration::from_secs(1)), 1);

    let later = start + Duration::from_secs(15);
    assert!(offer_mail(admission, Priority::Bulk, None, later).is_some());
    assert_eq!(count_admitted(admission, later), 64);
}

#[test]
fn a_ceiling_on_connections_rises_while_no_mail_is_sent() {
    let admission = &mut AdmissionControl::default();
    let start = Instant::now();
    admission.connections.set_ceiling(2, start);

    let admitted = [0, 20, 40].map(|seconds| count_admitted(admission, start + Duration::from_secs(seconds)));
    assert_eq!(admitted, [2, 10, 64]);
}
