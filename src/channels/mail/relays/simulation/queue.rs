//! A model of the two mail channels with their default slots and backoff. Postrider or the plain rule makes the attempts.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Mutex;
use std::time::Duration;

use async_trait::async_trait;
use postrider_actors::internal::WaitLimits;
use postrider_actors::{Backoff, Outcome, Reason, Verdict};
use tokio::sync::{Notify, oneshot};
use tokio::task::{JoinSet, LocalSet};
use tokio::time::{Instant, sleep, timeout};

use super::outages::{OutageModel, timestamp};
use super::relays::{MailObservation, SimulatedRelays, Transaction};
use super::replicas::{self, Replica};
use super::world::{MailKind, SessionStep, World};
use crate::channels::mail::Message;
use crate::channels::mail::relays::OWN_BULK_CONNECTIONS;
use crate::channels::mail::relays::smtp::model;
use crate::channels::mail::relays::timing::{AttemptContext, AttemptInfo, ChannelSlots, RetryPace};
use crate::model::outage::EndedAttempt;
use crate::model::seeded_rng::SeededRng;

/// The plain rule's time for each relay, up to the message.
const SEND_TIMEOUT: Duration = Duration::from_millis(9500);
const REPLY_TIMEOUT: Duration = Duration::from_secs(600);
/// A claim looks for the latest mail among so many more than it has slots.
const NEWEST_CLAIM_LOOKAHEAD: usize = 64;
/// The default slots of urgent mail and of bulk mail.
const SLOTS: [usize; 2] = [32, OWN_BULK_CONNECTIONS];
const CLAIM_LATENCY: Duration = Duration::from_millis(5);

/// One attempt, for the checks and for the report of a violation.
#[derive(Debug, Clone, Copy)]
pub(super) struct AttemptTrace {
    pub(super) began: Duration,
    pub(super) ended: Duration,
    pub(super) outcome: Outcome,
    /// A relay refused, dropped or delayed this very mail.
    pub(super) was_hindered: bool,
    pub(super) was_unanswered: bool,
    /// The largest wait that the usual backoff could have drawn.
    pub(super) backoff: Duration,
}

pub(super) struct RunResult {
    pub(super) observed: Vec<MailObservation>,
    /// For each relay, the ends of its transactions in their order.
    pub(super) logs: Vec<Vec<Transaction>>,
    pub(super) attempts: Vec<Vec<AttemptTrace>>,
    pub(super) failed_sessions: usize,
    pub(super) max_connections: usize,
}

struct SimulatedChannel {
    ready: BTreeSet<(Duration, usize)>,
    /// One for each replica.
    claimers: Vec<SimulatedClaimer>,
    outages: OutageModel,
}

#[derive(Default)]
struct SimulatedClaimer {
    free_slots: usize,
    /// Every second claim in a backlog serves the mail that came last.
    prefers_latest: bool,
}

struct SimulatedQueue {
    relays: Rc<SimulatedRelays>,
    /// `None` for the plain rule.
    replicas: Option<Vec<Rc<Replica>>>,
    channels: [(RefCell<SimulatedChannel>, Notify); 2],
    /// Tells each due mail which replica has claimed it.
    claims: RefCell<Vec<Option<oneshot::Sender<usize>>>>,
}

struct SimulatedAttempt {
    info: AttemptInfo,
    pace: Mutex<RetryPace>,
    /// The attempt has got more time or a loan, so it gives its slot away.
    extended: Notify,
}

#[async_trait]
impl AttemptContext for SimulatedAttempt {
    async fn extend_deadline(&self, time: Duration) -> Option<Instant> {
        self.extended.notify_one();
        Some(Instant::now() + time)
    }

    fn slots_to_exceed(&self) -> Option<ChannelSlots> {
        let id = usize::from(self.info.is_bulk);
        Some(ChannelSlots { id, count: SLOTS[id] })
    }

    fn release_slot(&self) {
        self.extended.notify_one();
    }

    fn set_retry_pace(&self, pace: RetryPace) {
        *self.pace.lock().unwrap() = pace;
    }

    fn info(&self) -> AttemptInfo {
        self.info
    }
}

pub(super) fn run(world: &World, is_plain: bool) -> RunResult {
    run_on_replicas(1, world, is_plain)
}

pub(super) fn run_on_replicas(replicas: usize, world: &World, is_plain: bool) -> RunResult {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    LocalSet::new().block_on(&runtime, async {
        let channel = |free_slots| SimulatedChannel {
            ready: BTreeSet::new(),
            outages: OutageModel::default(),
            claimers: (0..replicas).map(|_| SimulatedClaimer { free_slots, ..SimulatedClaimer::default() }).collect(),
        };
        let queue = Rc::new(SimulatedQueue {
            relays: SimulatedRelays::start(world),
            replicas: (!is_plain).then(|| replicas::start(replicas, world.relays.len())),
            channels: SLOTS.map(|free_slots| (channel(free_slots).into(), Notify::new())),
            claims: world.mails.iter().map(|_| None).collect::<Vec<_>>().into(),
        });
        let mut deliveries = JoinSet::new();
        for channel in 0..2 {
            tokio::task::spawn_local(Rc::clone(&queue).run_claim_loop(channel));
        }
        for mail in 0..world.mails.len() {
            let queue = Rc::clone(&queue);
            deliveries.spawn_local(async move { (mail, queue.deliver(mail).await) });
        }
        let mut attempts = deliveries.join_all().await;
        attempts.sort_by_key(|(mail, _)| *mail);
        RunResult {
            logs: queue.relays.logs.take(),
            failed_sessions: queue.relays.failed_sessions.get(),
            max_connections: queue.relays.max_connections.get(),
            observed: queue.relays.stop(),
            attempts: attempts.into_iter().map(|(_, trace)| trace).collect(),
        }
    })
}

impl SimulatedQueue {
    async fn run_claim_loop(self: Rc<Self>, channel: usize) {
        let (channel, changed) = &self.channels[channel];
        let mut rng = SeededRng::from_seed(self.relays.world.seed);
        loop {
            changed.notified().await;
            sleep(CLAIM_LATENCY).await;
            let channel = &mut *channel.borrow_mut();
            let replicas = channel.claimers.len();
            let quickest = (rng.next_f64() * replicas as f64) as usize;
            for replica in (quickest..replicas).chain(0..quickest) {
                self.claim_for(replica, channel);
            }
        }
    }

    fn claim_for(&self, replica: usize, channel: &mut SimulatedChannel) {
        let claimer = &mut channel.claimers[replica];
        if claimer.free_slots == 0 {
            return;
        }
        let next: Vec<_> = if claimer.prefers_latest {
            let mut latest: Vec<_> =
                channel.ready.iter().rev().take(claimer.free_slots + NEWEST_CLAIM_LOOKAHEAD).copied().collect();
            latest.reverse();
            latest.sort_by_key(|(_, mail)| std::cmp::Reverse(self.relays.world.mails[*mail].recorded));
            latest
        } else {
            channel.ready.iter().take(claimer.free_slots).copied().collect()
        };
        for (at, mail) in next.into_iter().take(claimer.free_slots) {
            channel.ready.remove(&(at, mail));
            claimer.free_slots -= 1;
            self.claims.borrow_mut()[mail].take().unwrap().send(replica).unwrap();
        }
        claimer.prefers_latest = !claimer.prefers_latest && claimer.free_slots == 0;
    }

    async fn deliver(&self, mail: usize) -> Vec<AttemptTrace> {
        let (relays, backoff) = (&self.relays, Backoff::default());
        let plan = relays.world.mails[mail];
        let (is_bulk, last_at) = (plan.kind == MailKind::Newsletter, plan.recorded + plan.max_age);
        let (channel, changed) = &self.channels[usize::from(is_bulk)];
        let message =
            self.replicas.as_ref().map(|_| model::numbered_message_at(mail, relays.world.recipient_domain(mail)));
        // Both rules draw the same backoffs for this mail.
        let mut jitter = SeededRng::from_state(relays.world.seed << 16 | mail as u64);
        let (mut attempts, mut retries, mut wait) = (Vec::<AttemptTrace>::new(), 0, plan.recorded);
        sleep(wait).await;
        let ends = Instant::now() + plan.max_age;
        loop {
            let (claimed, is_claimed) = oneshot::channel();
            self.claims.borrow_mut()[mail] = Some(claimed);
            channel.borrow_mut().ready.insert((relays.now(), mail));
            changed.notify_one();
            let replica = is_claimed.await.unwrap();
            let (began, was_unanswered) = (relays.now(), attempts.iter().any(|trace| trace.was_unanswered));
            let info = AttemptInfo {
                reply_timeout: REPLY_TIMEOUT,
                is_bulk,
                age: Some(began - plan.recorded),
                expires_at: Some(ends),
                was_unanswered,
                call_id: Some(uuid::Uuid::from_u128(relays.world.call_id(mail) as u128)),
                has_error: !attempts.is_empty(),
                is_retry: retries > 0,
                can_extend: true,
            };
            let attempt = SimulatedAttempt { info, pace: Mutex::new(RetryPace::Usual), extended: Notify::new() };
            let mut sending = std::pin::pin!(self.attempt(replica, mail, message.as_ref(), &attempt));
            let ended = tokio::select! {
                biased;
                () = async {}, if began > last_at => Some(Outcome::failed(Reason::Expired)),
                outcome = &mut sending => Some(outcome),
                () = attempt.extended.notified() => None,
            };
            channel.borrow_mut().claimers[replica].free_slots += 1;
            changed.notify_one();
            let outcome = if let Some(outcome) = ended { outcome } else { sending.await };
            let (ended, pace) = (relays.now(), *attempt.pace.lock().unwrap());
            let was_hindered = relays.observed.borrow()[mail].last_hindered_at.is_some_and(|at| at >= began);
            let was_unanswered = pace == RetryPace::Unanswered && matches!(outcome, Outcome::Retry { .. });
            let trace = AttemptTrace {
                began,
                ended,
                outcome,
                was_hindered,
                was_unanswered,
                backoff: backoff.bound(retries + 1),
            };
            attempts.push(trace);
            let ended_attempt = EndedAttempt {
                number: retries + 1,
                recorded_at: timestamp(plan.recorded),
                claimed_at: timestamp(began),
            };
            let limits = WaitLimits {
                message_time_left: self.replicas.is_some().then(|| last_at.saturating_sub(ended)),
                max_backoff: info.max_retry_delay(pace, backoff, ended - began),
                min_wait: info.min_retry_delay(pace, backoff.cap),
                ..WaitLimits::default()
            };
            let verdict = match outcome {
                Outcome::Retry { reason, .. } => {
                    retries += 1;
                    Verdict::Retry { reason, wait: backoff.wait(retries, jitter.next_f64()), owner_waits: None }
                }
                Outcome::Deferred { reason, wait } => Verdict::Defer { reason, wait },
                _ => Verdict::Succeeded,
            };
            wait = match limits.apply(verdict) {
                Verdict::Defer { wait, .. } => wait,
                Verdict::Retry { wait, .. } => wait.min(channel.borrow().outages.max_backoff(mail, ended)),
                _ => Duration::ZERO,
            };
            let made_due = channel.borrow_mut().outages.schedule_retry(mail, &trace, wait);
            if self.replicas.is_some() {
                channel.borrow_mut().outages.observe_attempt(replica, ended_attempt, &trace);
            }
            let is_pending = matches!(outcome, Outcome::Deferred { .. } | Outcome::Retry { .. });
            if !is_pending || ended + wait > last_at {
                return attempts;
            }
            tokio::select! {
                biased;
                () = sleep(wait) => {}
                Ok(()) = made_due => {}
            }
        }
    }

    async fn attempt(
        &self,
        replica: usize,
        mail: usize,
        message: Option<&Message>,
        attempt: &SimulatedAttempt,
    ) -> Outcome {
        match self.replicas.as_ref().zip(message) {
            Some((replicas, message)) => replicas[replica].send(message, attempt).await,
            None => self.attempt_with_plain_rule(mail, attempt).await,
        }
    }

    /// The plain rule: a connection of its own to the first relay that opens a session. A 5xx from MAIL on fails the mail, and
    /// all else is retried. It waits as long as Postrider for the reply to the dot.
    async fn attempt_with_plain_rule(&self, mail: usize, attempt: &SimulatedAttempt) -> Outcome {
        let (relays, retry) = (&self.relays, Outcome::retry(Reason::Connection));
        let to_outcome = |reply: Option<&str>| match reply {
            Some(reply) if reply.starts_with('5') => Outcome::failed(Reason::Protocol),
            _ => retry,
        };
        for relay in 0..relays.world.relays.len() {
            let mut reached = SessionStep::Greeting;
            let envelope = async {
                for step in
                    [SessionStep::Greeting, SessionStep::Login, SessionStep::Mail, SessionStep::Rcpt, SessionStep::Data]
                {
                    reached = step;
                    relays.reply_to_step(relay, step, (step >= SessionStep::Mail).then_some(mail)).await?;
                }
                Ok(())
            };
            match timeout(SEND_TIMEOUT, envelope).await.unwrap_or(Err(None)) {
                Err(_) if reached < SessionStep::Mail => continue,
                Err(reply) => return to_outcome(reply),
                Ok(()) => {}
            }
            let out_of_time = async {
                sleep(SEND_TIMEOUT / 3).await;
                tokio::time::sleep_until(
                    attempt.extend_deadline(attempt.info.effective_reply_timeout()).await.unwrap(),
                )
                .await;
            };
            return tokio::select! {
                biased;
                result = relays.reply_to_step(relay, SessionStep::EndOfData, Some(mail)) => result.map_or_else(to_outcome, |()| Outcome::Succeeded),
                () = out_of_time => retry,
            };
        }
        retry
    }
}
