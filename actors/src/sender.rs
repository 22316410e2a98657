//! A sender: performs attempts in its slots and keeps each outcome until the claimer has settled it.
//!
//! Attempts are tasks in a set that the sender's state owns, so they are aborted if the sender dies for any reason. A
//! slot becomes free only when its attempt's outcome is settled, or when the attempt got more time than usual.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};

use ractor::{Actor, ActorProcessingErr, ActorRef};
use tokio::task::JoinSet;
use tokio::time::Instant;
use tracing::Instrument;

use crate::child::{ChildId, SenderIndex};
use crate::config::EngineConfig;
use crate::ids::ClaimToken;
use crate::messages::{ClaimerMsg, Granted, SenderMsg, SupervisorMsg, Unrecorded};
use crate::outcome::{Attempted, Outcome, Verdict};
use crate::policy::ChannelPolicy;
use crate::ports::{Ended, Lease, Timing, Transport};
use crate::reason::Reason;
use crate::running::RunningAttempt;
use crate::stats::{ActorStats, Inbox};

/// The most attempts with more time than usual that a sender has beside its slots. Each may hold a connection.
const MOST_EXTENDED: usize = 25;

pub(crate) struct Sender<E: Send + Sync + 'static> {
    pub(crate) index: SenderIndex,
    pub(crate) channel: ChannelPolicy,
    pub(crate) transport: Arc<dyn Transport<E>>,
    pub(crate) config: Arc<EngineConfig>,
    pub(crate) stats: Arc<ActorStats>,
    pub(crate) supervisor: Inbox<SupervisorMsg>,
}

/// The outcomes that a sender has not taken up yet. Attempts that end together share one message.
type Outcomes<E> = Arc<Mutex<Vec<Unrecorded<E>>>>;

pub(crate) struct SenderState<E: Send + Sync + 'static> {
    me: Inbox<SenderMsg<E>>,
    claimer: Option<Inbox<ClaimerMsg<E>>>,
    attempts: JoinSet<()>,
    outcomes: Outcomes<E>,
    // By token, not by delivery: a delivery that an operator retried during an attempt can be here twice.
    in_flight: BTreeSet<ClaimToken>,
    unsettled: BTreeMap<ClaimToken, Unrecorded<E>>,
    /// Leases that are being given back, because their attempts never began.
    returning: BTreeSet<ClaimToken>,
    /// Attempts that got more time and gave their slots away, and successors that found none. They stay here until they
    /// are settled.
    slotless: BTreeSet<ClaimToken>,
    draining: bool,
}

impl<E: Send + Sync + 'static> SenderState<E> {
    fn unfinished(&self) -> usize {
        self.in_flight.len() + self.unsettled.len() + self.returning.len()
    }

    fn taken_slots(&self) -> usize {
        self.unfinished() - self.slotless.len()
    }
}

impl<E: Clone + Send + Sync + 'static> Actor for Sender<E> {
    type Msg = SenderMsg<E>;
    type State = SenderState<E>;
    type Arguments = Option<Inbox<ClaimerMsg<E>>>;

    async fn pre_start(
        &self,
        me: ActorRef<Self::Msg>,
        claimer: Self::Arguments,
    ) -> Result<Self::State, ActorProcessingErr> {
        let state = SenderState {
            me: Inbox::new(me, Arc::clone(&self.stats)),
            claimer,
            attempts: JoinSet::new(),
            outcomes: Arc::default(),
            in_flight: BTreeSet::new(),
            unsettled: BTreeMap::new(),
            returning: BTreeSet::new(),
            slotless: BTreeSet::new(),
            draining: false,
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
        let _handling = self.stats.handling();
        match message {
            SenderMsg::Grant(granted) => granted.into_iter().for_each(|one| self.begin(one, state)),
            SenderMsg::AttemptExtended(token) => {
                let gives_slot = state.in_flight.contains(&token) && state.slotless.len() < MOST_EXTENDED;
                if gives_slot && state.slotless.insert(token) {
                    self.ask(state, 1);
                }
            }
            SenderMsg::AttemptsEnded => self.take_outcomes(state).await,
            SenderMsg::Settled { tokens, successors } => self.settled(&tokens, successors, state),
            SenderMsg::NewClaimer(claimer) => {
                state.claimer = Some(claimer);
                // The old claimer may not have given these leases back. They run out by themselves.
                state.slotless.retain(|token| !state.returning.contains(token));
                state.returning.clear();
                self.register(state);
                self.tell_claimer(state, ClaimerMsg::Ended(state.unsettled.values().cloned().collect()));
            }
            SenderMsg::Drain => state.draining = true,
        }
        self.stats.set_in_flight(state.in_flight.len() + state.unsettled.len());
        if state.draining && state.unfinished() == 0 {
            let child = ChildId::Sender(self.channel.name.clone(), self.index);
            self.supervisor.send(SupervisorMsg::Drained { child, actor: state.me.actor().get_id() });
        }
        Ok(())
    }
}

impl<E: Clone + Send + Sync + 'static> Sender<E> {
    fn register(&self, state: &SenderState<E>) {
        let free_slots = self.config.slots_per_sender.get().saturating_sub(state.taken_slots());
        self.tell_claimer(state, ClaimerMsg::Register { sender: self.index, inbox: state.me.clone(), free_slots });
    }

    fn ask(&self, state: &SenderState<E>, free_slots: usize) {
        if free_slots > 0 {
            let actor = state.me.actor().get_id();
            self.tell_claimer(state, ClaimerMsg::Ask { sender: self.index, actor, free_slots });
        }
    }

    /// Sends a message to the claimer. If the claimer is dead, the message is lost, but its successor gets the whole
    /// state again.
    fn tell_claimer(&self, state: &SenderState<E>, message: ClaimerMsg<E>) {
        if let Some(claimer) = &state.claimer {
            claimer.send(message);
        }
    }

    async fn take_outcomes(&self, state: &mut SenderState<E>) {
        if state.in_flight.len() > 1 {
            // Other attempts may be ready to end. The runtime would otherwise run this actor after each of them.
            tokio::task::yield_now().await;
        }
        let mut outcomes = std::mem::take(&mut *state.outcomes.lock().unwrap_or_else(PoisonError::into_inner));
        outcomes.retain(|one| state.in_flight.remove(&one.ended.token));
        state.unsettled.extend(outcomes.iter().map(|one| (one.ended.token, one.clone())));
        self.tell_claimer(state, ClaimerMsg::Ended(outcomes));
        while state.attempts.try_join_next().is_some() {}
    }

    /// Frees the slots of `tokens`, begins `successors` in them, and asks for leases for the rest.
    fn settled(&self, tokens: &[ClaimToken], successors: Vec<Granted>, state: &mut SenderState<E>) {
        let taken = state.taken_slots();
        for token in tokens {
            state.unsettled.remove(token);
            state.returning.remove(token);
            state.slotless.remove(token);
        }
        let mut freed = taken - state.taken_slots();
        for granted in successors {
            if freed > 0 {
                freed -= 1;
                self.begin(granted, state);
            } else {
                // The attempt before it had given its slot away, or was made before this sender restarted.
                state.slotless.insert(granted.lease.token);
                self.give_back(&granted.lease, state);
            }
        }
        self.ask(state, freed);
    }

    fn give_back(&self, lease: &Lease, state: &mut SenderState<E>) {
        let (delivery, token) = (lease.delivery.id, lease.token);
        state.returning.insert(token);
        self.tell_claimer(state, ClaimerMsg::GiveBack { sender: self.index, delivery, token });
    }

    fn begin(&self, granted: Granted, state: &mut SenderState<E>) {
        // Check the lease a last time before the send, by elapsed time, because a process that stood still must not
        // send after its lease.
        if state.draining || granted.claimed_at.elapsed() > self.config.latest_start() {
            return self.give_back(&granted.lease, state);
        }
        state.in_flight.insert(granted.lease.token);
        let span = span_of(&granted.lease);
        let picked_up_after = granted.lease.waited.saturating_add(granted.claimed_at.elapsed());
        let slot = Slot {
            me: state.me.clone(),
            outcomes: Arc::clone(&state.outcomes),
            sender: self.index,
            running: RunningAttempt::begin(&self.config, granted.claimed_at),
            granted,
            config: Arc::clone(&self.config),
            attempted: None,
            timing: Timing { picked_up_after, sent_in: None },
        };
        let (transport, max_age) = (Arc::clone(&self.transport), self.channel.max_age);
        state.attempts.spawn(attempt(Box::new(slot), transport, max_age).instrument(span));
    }
}

/// The tracing span of one attempt. With the events of the same target it follows a delivery from `record` to its
/// receipt.
fn span_of(lease: &Lease) -> tracing::Span {
    let Lease { delivery, attempt, .. } = lease;
    tracing::debug_span!(
        target: "postrider::delivery",
        "attempt",
        delivery = %delivery.id,
        channel = %delivery.channel,
        attempt,
        traceparent = delivery.traceparent.map(tracing::field::display),
    )
}

/// Makes one attempt within its time limit. A delivery past its maximum age fails without a send.
async fn attempt<E: Send + Sync + 'static>(
    mut slot: Box<Slot<E>>, // boxed, because the runtime copies a task several times
    transport: Arc<dyn Transport<E>>,
    max_age: std::time::Duration,
) {
    if slot.granted.lease.age > max_age {
        slot.attempted = Some(Outcome::failed(Reason::Expired).into());
        return;
    }
    let began = Instant::now();
    let extended = || {
        slot.me.send(SenderMsg::AttemptExtended(slot.granted.lease.token));
    };
    let send = transport.attempt_with(&slot.granted.lease, &slot.running);
    let attempted = slot.running.limit(send, extended).await;
    slot.timing.sent_in = Some(began.elapsed());
    let attempted = attempted.unwrap_or_else(|| Outcome::retry(Reason::Timeout).into());
    tracing::debug!(target: "postrider::delivery", outcome = ?attempted.outcome, "attempt ended");
    slot.attempted = Some(attempted);
}

/// Reports the end of the attempt when it drops, so that even a panic frees the slot.
struct Slot<E: Send + Sync + 'static> {
    me: Inbox<SenderMsg<E>>,
    outcomes: Outcomes<E>,
    sender: SenderIndex,
    granted: Granted,
    running: RunningAttempt,
    config: Arc<EngineConfig>,
    attempted: Option<Attempted<E>>,
    timing: Timing,
}

impl<E: Send + Sync + 'static> Drop for Slot<E> {
    fn drop(&mut self) {
        let attempted = match self.attempted.take() {
            Some(attempted) => attempted,
            None if std::thread::panicking() => Outcome::retry(Reason::Panicked).into(),
            // The attempt was aborted together with its sender, so the lease runs out.
            None => return,
        };
        let Granted { lease, claimed_at } = &self.granted;
        let mut verdict =
            self.config.backoff.verdict(attempted.outcome, lease.attempt_since_retry, &self.config.jitter);
        if let Verdict::Retry { wait, .. } = &mut verdict {
            *wait = (*wait).max(self.running.least_wait());
        }
        let ended = Ended { effect: attempted.effect, timing: self.timing, ..lease.ended(verdict) };
        // The claimer drops an outcome when its lease has ended. A renewed lease counts as claimed later.
        let claimed_at = self.running.lease_ends().checked_sub(self.config.lease).unwrap_or(*claimed_at);
        let mut outcomes = self.outcomes.lock().unwrap_or_else(PoisonError::into_inner);
        outcomes.push(Unrecorded { ended, claimed_at, sender: self.sender });
        if outcomes.len() == 1 {
            drop(outcomes);
            self.me.send(SenderMsg::AttemptsEnded);
        }
    }
}
