//! A model of the two mail channels with their default slots and backoff. Postrider or the plain rule makes the attempts.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Mutex;
use std::time::Duration;

use async_trait::async_trait;
use postrider_actors::{Backoff, Outcome, Reason};
use tokio::sync::{Notify, oneshot};
use tokio::task::{JoinSet, LocalSet};
use tokio::time::{Instant, sleep, timeout};

use super::outages::{Outages, timestamp};
use super::relays::{Relays, Seen, Transaction};
use super::replicas::{self, Replica};
use super::world::{Kind, Step, World};
use crate::channels::mail::Message;
use crate::channels::mail::relays::attempt::{AttemptContext, Facts, Pace};
use crate::channels::mail::relays::model;
use crate::model::outage::EndedAttempt;
use crate::model::seeded_rng::SeededRng;

/// The plain rule's time for each relay, up to the message.
const SEND_TIMEOUT: Duration = Duration::from_millis(9500);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(600);
/// A claim looks for the latest mail among so many more than it has slots.
const LATEST_BESIDES: usize = 64;
const CLAIM: Duration = Duration::from_millis(5);

/// One attempt, for the checks and for the report of a violation.
#[derive(Debug, Clone, Copy)]
pub(super) struct Tried {
    pub(super) began: Duration,
    pub(super) ended: Duration,
    pub(super) outcome: Outcome,
    /// A relay refused, dropped or delayed this very mail.
    pub(super) was_hindered: bool,
    pub(super) was_unanswered: bool,
    /// The largest wait that the usual backoff could have drawn.
    pub(super) backoff: Duration,
}

pub(super) struct Run {
    pub(super) seen: Vec<Seen>,
    /// For each relay, the ends of its transactions in their order.
    pub(super) logs: Vec<Vec<Transaction>>,
    pub(super) attempts: Vec<Vec<Tried>>,
    pub(super) failed_sessions: usize,
}

struct Channel {
    ready: BTreeSet<(Duration, usize)>,
    /// One for each replica.
    claimers: Vec<Claimer>,
    outages: Outages,
}

#[derive(Default)]
struct Claimer {
    free: usize,
    /// Every second claim in a backlog serves the mail that came last.
    prefers_latest: bool,
}

struct Queue {
    relays: Rc<Relays>,
    /// `None` for the plain rule.
    replicas: Option<Vec<Rc<Replica>>>,
    channels: [(RefCell<Channel>, Notify); 2],
    /// Tells each due mail which replica has claimed it.
    claims: RefCell<Vec<Option<oneshot::Sender<usize>>>>,
}

struct Attempt {
    facts: Facts,
    pace: Mutex<Pace>,
    /// The attempt has got more time, so it gives its slot away.
    extended: Notify,
}

#[async_trait]
impl AttemptContext for Attempt {
    async fn more_time(&self, time: Duration) -> Option<Instant> {
        self.extended.notify_one();
        Some(Instant::now() + time)
    }

    fn set_pace(&self, pace: Pace) {
        *self.pace.lock().unwrap() = pace;
    }

    fn facts(&self) -> Facts {
        self.facts
    }
}

pub(super) fn run(world: &World, is_plain: bool) -> Run {
    run_on(1, world, is_plain)
}

pub(super) fn run_on(replicas: usize, world: &World, is_plain: bool) -> Run {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    LocalSet::new().block_on(&runtime, async {
        let channel = |free| Channel {
            ready: BTreeSet::new(),
            outages: Outages::default(),
            claimers: (0..replicas).map(|_| Claimer { free, ..Claimer::default() }).collect(),
        };
        let queue = Rc::new(Queue {
            relays: Relays::start(world),
            replicas: (!is_plain).then(|| replicas::start(replicas, world.relays.len())),
            channels: [32, 4].map(|free| (channel(free).into(), Notify::new())),
            claims: world.mails.iter().map(|_| None).collect::<Vec<_>>().into(),
        });
        let mut deliveries = JoinSet::new();
        for channel in 0..2 {
            tokio::task::spawn_local(Rc::clone(&queue).claim(channel));
        }
        for mail in 0..world.mails.len() {
            let queue = Rc::clone(&queue);
            deliveries.spawn_local(async move { (mail, queue.deliver(mail).await) });
        }
        let mut attempts = deliveries.join_all().await;
        attempts.sort_by_key(|(mail, _)| *mail);
        Run {
            logs: queue.relays.logs.take(),
            failed_sessions: queue.relays.failed_sessions.get(),
            seen: queue.relays.stop(),
            attempts: attempts.into_iter().map(|(_, tried)| tried).collect(),
        }
    })
}

impl Queue {
    async fn claim(self: Rc<Self>, channel: usize) {
        let (channel, changed) = &self.channels[channel];
        let mut dice = SeededRng::from_seed(self.relays.world.seed);
        loop {
            changed.notified().await;
            sleep(CLAIM).await;
            let channel = &mut *channel.borrow_mut();
            let replicas = channel.claimers.len();
            let quickest = (dice.next_f64() * replicas as f64) as usize;
            for replica in (quickest..replicas).chain(0..quickest) {
                self.claim_for(replica, channel);
            }
        }
    }

    fn claim_for(&self, replica: usize, channel: &mut Channel) {
        let claimer = &mut channel.claimers[replica];
        if claimer.free == 0 {
            return;
        }
        let next: Vec<_> = if claimer.prefers_latest {
            let mut latest: Vec<_> = channel.ready.iter().rev().take(claimer.free + LATEST_BESIDES).copied().collect();
            latest.reverse();
            latest.sort_by_key(|(_, mail)| std::cmp::Reverse(self.relays.world.mails[*mail].recorded));
            latest
        } else {
            channel.ready.iter().take(claimer.free).copied().collect()
        };
        for (at, mail) in next.into_iter().take(claimer.free) {
            channel.ready.remove(&(at, mail));
            claimer.free -= 1;
            self.claims.borrow_mut()[mail].take().unwrap().send(replica).unwrap();
        }
        claimer.prefers_latest = !claimer.prefers_latest && claimer.free == 0;
    }

    async fn deliver(&self, mail: usize) -> Vec<Tried> {
        let (relays, backoff) = (&self.relays, Backoff::default());
        let plan = relays.world.mails[mail];
        let (is_bulk, last_at) = (plan.kind == Kind::Newsletter, plan.recorded + plan.max_age);
        let (channel, changed) = &self.channels[usize::from(is_bulk)];
        let message = self.replicas.as_ref().map(|_| model::message_at(mail, relays.world.domain_of(mail)));
        // Both rules draw the same backoffs for this mail.
        let mut jitter = SeededRng(relays.world.seed << 16 | mail as u64);
        let (mut attempts, mut retries, mut wait) = (Vec::<Tried>::new(), 0, plan.recorded);
        sleep(wait).await;
        let ends = Instant::now() + plan.max_age;
        loop {
            let (claimed, is_claimed) = oneshot::channel();
            self.claims.borrow_mut()[mail] = Some(claimed);
            channel.borrow_mut().ready.insert((relays.now(), mail));
            changed.notify_one();
            let replica = is_claimed.await.unwrap();
            let (began, was_unanswered) = (relays.now(), attempts.iter().any(|tried| tried.was_unanswered));
            let facts = Facts {
                answer_timeout: ANSWER_TIMEOUT,
                is_bulk,
                age: Some(began - plan.recorded),
                expires: Some(ends),
                was_unanswered,
                call: Some(uuid::Uuid::from_u128(relays.world.call_of(mail) as u128)),
                has_error: !attempts.is_empty(),
                is_retry: retries > 0,
                can_extend: true,
            };
            let attempt = Attempt { facts, pace: Mutex::new(Pace::Usual), extended: Notify::new() };
            let mut sending = std::pin::pin!(self.attempt(replica, mail, message.as_ref(), &attempt));
            let ended = tokio::select! {
                biased;
                () = async {}, if began > last_at => Some(Outcome::failed(Reason::Expired)),
                outcome = &mut sending => Some(outcome),
                () = attempt.extended.notified() => None,
            };
            channel.borrow_mut().claimers[replica].free += 1;
            changed.notify_one();
            let outcome = if let Some(outcome) = ended { outcome } else { sending.await };
            let (ended, pace) = (relays.now(), *attempt.pace.lock().unwrap());
            let was_hindered = relays.seen.borrow()[mail].hindered.is_some_and(|at| at >= began);
            let was_unanswered = pace == Pace::Unanswered && matches!(outcome, Outcome::Retry { .. });
            let tried =
                Tried { began, ended, outcome, was_hindered, was_unanswered, backoff: backoff.bound(retries + 1) };
            attempts.push(tried);
            let ended_attempt = EndedAttempt {
                number: retries + 1,
                recorded_at: timestamp(plan.recorded),
                claimed_at: timestamp(began),
            };
            let left = if self.replicas.is_some() { last_at.saturating_sub(ended) } else { Duration::MAX };
            let in_time = |wait| postrider_actors::internal::in_time(wait, left);
            wait = match outcome {
                Outcome::Deferred { wait, .. } => in_time(wait),
                Outcome::Retry { .. } => {
                    retries += 1;
                    let wait =
                        in_time(backoff.wait(retries, jitter.next_f64())).max(facts.least_wait(pace, backoff.cap));
                    wait.min(channel.borrow().outages.max_backoff(mail, ended))
                }
                _ => Duration::ZERO,
            };
            let made_due = channel.borrow_mut().outages.schedule(mail, &tried, wait);
            if self.replicas.is_some() {
                channel.borrow_mut().outages.note(replica, ended_attempt, &tried);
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

    async fn attempt(&self, replica: usize, mail: usize, message: Option<&Message>, attempt: &Attempt) -> Outcome {
        match self.replicas.as_ref().zip(message) {
            Some((replicas, message)) => replicas[replica].send(message, attempt).await,
            None => self.plain(mail, attempt).await,
        }
    }

    /// The plain rule: a connection of its own to the first relay that opens a session. A 5xx from MAIL on fails the mail, and
    /// all else is retried. It waits as long as Postrider for the answer to the dot.
    async fn plain(&self, mail: usize, attempt: &Attempt) -> Outcome {
        let (relays, retry) = (&self.relays, Outcome::retry(Reason::Connection));
        let judged = |reply: Option<&str>| match reply {
            Some(reply) if reply.starts_with('5') => Outcome::failed(Reason::Protocol),
            _ => retry,
        };
        for relay in 0..relays.world.relays.len() {
            let mut reached = Step::Greeting;
            let envelope = async {
                for step in [Step::Greeting, Step::Login, Step::Mail, Step::Rcpt, Step::Data] {
                    reached = step;
                    relays.answer(relay, step, (step >= Step::Mail).then_some(mail)).await?;
                }
                Ok(())
            };
            match timeout(SEND_TIMEOUT, envelope).await.unwrap_or(Err(None)) {
                Err(_) if reached < Step::Mail => continue,
                Err(reply) => return judged(reply),
                Ok(()) => {}
            }
            let out_of_time = async {
                sleep(SEND_TIMEOUT / 3).await;
                tokio::time::sleep_until(attempt.more_time(attempt.facts.time_for_answer()).await.unwrap()).await;
            };
            return tokio::select! {
                biased;
                answer = relays.answer(relay, Step::Dot, Some(mail)) => answer.map_or_else(judged, |()| Outcome::Succeeded),
                () = out_of_time => retry,
            };
        }
        retry
    }
}
