//! A sender: performs attempts in its slots and sends their outcomes to the channel's claimer.
//!
//! Attempts are tasks in a set that the sender's state owns, so they are aborted if the sender dies for any reason. A
//! slot becomes free only when its attempt's outcome is settled, or when the attempt gives it away: if it got more time
//! than usual, or if its transport asks for that.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ractor::{Actor, ActorProcessingErr, ActorRef, ActorStatus};
use tokio::task::JoinSet;
use tokio::time::Instant;
use tracing::Instrument;

use crate::attempt_span::attempt_span;
use crate::child::SenderIndex;
use crate::config::EngineConfig;
use crate::current::in_attempt;
use crate::ids::ClaimToken;
use crate::ledger::{LeaseGuard, LeaseLedger, OutcomeGuard, UnwrittenOutcome};
use crate::messages::{ClaimerMsg, SenderMsg};
use crate::outcome::{Attempted, Outcome, Verdict};
use crate::policy::ChannelPolicy;
use crate::ports::{Ended, Timing, Transport};
use crate::reason::Reason;
use crate::report::Report;
use crate::running::{RunningAttempt, update_report};
use crate::stats::{ActorHandle, ActorStats};

/// The most attempts that a sender has beside its slots. Each may hold a connection.
const MAX_EXTENDED_ATTEMPTS: usize = 25;

pub(crate) struct Sender<E: Send + Sync + 'static> {
    pub(crate) index: SenderIndex,
    pub(crate) channel: ChannelPolicy,
    pub(crate) transport: Arc<dyn Transport<E>>,
    pub(crate) config: Arc<EngineConfig>,
    pub(crate) stats: Arc<ActorStats>,
}

pub(crate) struct SenderState<E: Send + Sync + 'static> {
    me: Arc<ActorHandle<SenderMsg<E>>>,
    claimer: Option<ActorHandle<ClaimerMsg<E>>>,
    attempts: JoinSet<()>,
    // By token, not by delivery: a delivery that an operator retried during an attempt can be here twice.
    unsettled: BTreeSet<ClaimToken>,
    /// Those of `unsettled` that gave their slots away.
    slotless: BTreeSet<ClaimToken>,
}

impl<E: Send + Sync + 'static> SenderState<E> {
    fn taken_slots(&self) -> usize {
        self.unsettled.len() - self.slotless.len()
    }
}

#[cfg_attr(feature = "ractor-async-trait", ractor::async_trait)]
impl<E: Clone + Send + Sync + 'static> Actor for Sender<E> {
    type Msg = SenderMsg<E>;
    type State = SenderState<E>;
    type Arguments = Option<ActorHandle<ClaimerMsg<E>>>;

    async fn pre_start(
        &self,
        me: ActorRef<Self::Msg>,
        claimer: Self::Arguments,
    ) -> Result<Self::State, ActorProcessingErr> {
        let state = SenderState {
            me: Arc::new(ActorHandle::new(me, Arc::clone(&self.stats))),
            claimer,
            attempts: JoinSet::new(),
            unsettled: BTreeSet::new(),
            slotless: BTreeSet::new(),
        };
        self.register(&state);
        Ok(state)
    }

    async fn handle(
        &self,
        _me: ActorRef<Self::Msg>,
        message: Self::Msg,
        state: &mut Self::State,
    ) -> Result<(), ActorProcessingErr> {
        let _handling = self.stats.track_message();
        match message {
            SenderMsg::Grant(granted) => self.fill_slots(granted.len(), granted, state),
            SenderMsg::AttemptExtended(token) => {
                let gives_slot = state.unsettled.contains(&token) && state.slotless.len() < MAX_EXTENDED_ATTEMPTS;
                if gives_slot && state.slotless.insert(token) {
                    self.request_leases(state, 1);
                }
            }
            SenderMsg::Settled { tokens, successors } => self.on_settled(&tokens, successors, state),
            SenderMsg::NewClaimer(claimer) => {
                state.claimer = Some(claimer);
                self.register(state);
            }
        }
        self.stats.set_in_flight(state.unsettled.len());
        Ok(())
    }
}

impl<E: Clone + Send + Sync + 'static> Sender<E> {
    fn register(&self, state: &SenderState<E>) {
        let free_slots = self.config.slots_per_sender.get().saturating_sub(state.taken_slots());
        self.send_to_claimer(
            state,
            ClaimerMsg::Register { sender: self.index, inbox: ActorHandle::clone(&state.me), free_slots },
        );
    }

    fn request_leases(&self, state: &SenderState<E>, free_slots: usize) {
        if free_slots > 0 {
            let actor = state.me.actor().get_id();
            self.send_to_claimer(state, ClaimerMsg::Ask { sender: self.index, actor, free_slots });
        }
    }

    /// Sends a message to the claimer. If the claimer is dead, the message is lost, but its successor gets the whole
    /// state again.
    fn send_to_claimer(&self, state: &SenderState<E>, message: ClaimerMsg<E>) {
        if let Some(claimer) = &state.claimer {
            claimer.send(message);
        }
    }

    fn on_settled(&self, tokens: &[ClaimToken], successors: Vec<LeaseGuard<E>>, state: &mut SenderState<E>) {
        let taken = state.taken_slots();
        for token in tokens {
            state.unsettled.remove(token);
            state.slotless.remove(token);
        }
        while state.attempts.try_join_next().is_some() {}
        self.fill_slots(taken - state.taken_slots(), successors, state);
    }

    /// Begins `leases` in `free` slots, and asks for leases for the rest. A lease that is not begun is released.
    fn fill_slots(&self, mut free: usize, leases: Vec<LeaseGuard<E>>, state: &mut SenderState<E>) {
        for granted in leases {
            // A successor finds no slot if the attempt before it gave its own away. The lease is checked a last time,
            // by elapsed time, because a process that stood still must not send after its lease.
            if free > 0 && granted.claimed_at.elapsed() <= self.config.max_lease_age_at_start() {
                free -= 1;
                self.spawn_attempt(granted, state);
            }
        }
        self.request_leases(state, free);
    }

    fn spawn_attempt(&self, mut granted: LeaseGuard<E>, state: &mut SenderState<E>) {
        state.unsettled.insert(granted.lease.token);
        let picked_up_after = granted.lease.waited.saturating_add(granted.claimed_at.elapsed());
        let max_age = self.channel.max_age;
        let lease = &mut granted.lease;
        let running =
            RunningAttempt::begin(&self.config, lease.delivery.id, granted.claimed_at, lease.time_left(max_age));
        lease.running = running.into();

        let guard = AttemptGuard {
            me: Arc::clone(&state.me),
            claimer: state.claimer.clone(),
            ledger: granted.begin_attempt(),
            granted,
            config: Arc::clone(&self.config),
            attempted: None,
            picked_up_after,
            sending_since: None,
        };
        // This runs the host's subscriber. If that kills the sender, the guard already counts the attempt.
        let span = attempt_span(&guard.granted.lease);
        let transport = Arc::clone(&self.transport);
        state.attempts.spawn(run_attempt(Box::new(guard), transport, max_age).instrument(span));
    }
}

/// Makes one attempt within its time limit. A delivery past its maximum age fails without a send.
async fn run_attempt<E: Send + Sync + 'static>(
    mut guard: Box<AttemptGuard<E>>, // boxed, because the runtime copies a task several times
    transport: Arc<dyn Transport<E>>,
    max_age: Duration,
) {
    if guard.granted.lease.age > max_age {
        guard.attempted = Some(Outcome::failed(Reason::Expired).into());
        return;
    }
    guard.sending_since = Some(Instant::now());

    let lease = &guard.granted.lease;
    let running = lease.running();
    let extended = || {
        guard.me.send(SenderMsg::AttemptExtended(lease.token));
    };
    let attempted = running.run_until_deadline(in_attempt(running, transport.attempt(lease)), extended).await;
    let attempted = attempted.unwrap_or_else(|| {
        // A host's own client reports nothing, and a slow request must not count as an unreachable receiver.
        update_report(running, |report| report.was_sent = report.was_sent.or(Some(true)));
        Outcome::retry(Reason::Timeout).into()
    });

    tracing::debug!(target: "postrider::delivery", outcome = ?attempted.outcome, "attempt ended");
    guard.attempted = Some(attempted);
}

/// Reports the end of the attempt when it drops, also after a panic or an abort. The transport's future
/// borrows from it, so that has been dropped by then.
struct AttemptGuard<E: Send + Sync + 'static> {
    me: Arc<ActorHandle<SenderMsg<E>>>,
    claimer: Option<ActorHandle<ClaimerMsg<E>>>,
    ledger: Arc<LeaseLedger<E>>,
    granted: LeaseGuard<E>,
    config: Arc<EngineConfig>,
    attempted: Option<Attempted<E>>,
    picked_up_after: Duration,
    sending_since: Option<Instant>,
}

impl<E: Send + Sync + 'static> AttemptGuard<E> {
    fn finish(&self, attempted: Attempted<E>) {
        let lease = &self.granted.lease;
        if lease.attempt > 1 {
            self.ledger.deaths.reset_streak(lease.delivery.id);
        }
        let verdict = self.config.backoff.verdict(attempted.outcome, lease.attempt_since_retry, &self.config.jitter);
        let outcome = OutcomeGuard::new(self.build_outcome(verdict, attempted.effect), &self.ledger);
        // If the claimer has died since the attempt began, the outcome is dropped, and so falls into the ledger.
        if let Some(claimer) = &self.claimer {
            claimer.send(ClaimerMsg::Outcome(outcome));
        }
    }

    fn abort(&self) {
        let delivery = &self.granted.lease.delivery;
        let wait = self.ledger.deaths.count_and_back_off(delivery.id, &self.config);
        let verdict = Verdict::Retry { reason: Reason::SENDER_DIED, wait, owner_waits: None };
        let outcome = self.build_outcome(verdict, None);
        match delivery.ordering_key {
            // The receiver may still work on the request. Only the lease keeps the key waiting for that: a cancel, a
            // newer delivery or an operator's "send now" would skip the wait before a retry.
            Some(_) => self.ledger.push_aborted(outcome, self.granted.lease.running().deadline()),
            None => self.ledger.push_outcome(outcome),
        }
    }

    fn build_outcome(&self, verdict: Verdict, effect: Option<E>) -> UnwrittenOutcome<E> {
        let running = self.granted.lease.running();
        let verdict = running.wait_limits().apply(verdict);

        let local_wait = running.local_wait();
        let sent_in = self.sending_since.map(|since| since.elapsed().saturating_sub(local_wait));
        let timing = Timing { picked_up_after: self.picked_up_after.saturating_add(local_wait), sent_in };
        let mut ended = Ended { effect, timing, ..self.granted.lease.ended(verdict) };
        ended.report.ended_at = Some(Instant::now());
        UnwrittenOutcome { ended, lease_ends: running.lease_ends(), sender: Arc::clone(&self.me) as _, write_at: None }
    }
}

impl<E: Send + Sync + 'static> Drop for AttemptGuard<E> {
    fn drop(&mut self) {
        if let Some(attempted) = self.attempted.take() {
            return self.finish(attempted);
        }

        // The receiver's response does not explain a fault of this process.
        update_report(self.granted.lease.running(), |report| *report = Report::default());
        // A transport can also panic while it is being aborted.
        if std::thread::panicking() && self.me.actor().get_status() == ActorStatus::Running {
            self.finish(Outcome::retry(Reason::Panicked).into());
        } else {
            self.abort();
        }
    }
}
