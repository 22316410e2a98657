//! A channel's claimer: it claims leases, grants them to senders and records outcomes. No other actor calls the queue
//! for the channel.
//!
//! The claimer claims no more deliveries than its senders have asked for, so no lease waits in a mailbox. It claims and
//! records at the same time, so neither waits for the other. All of its state may be lost. Leases, outcomes and
//! calls belong to the channel, so the next claimer goes on with them: see [`ledger`](crate::ledger).

use std::collections::BTreeMap;
use std::iter::repeat;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ractor::{Actor, ActorId, ActorProcessingErr, ActorRef};
use tokio::time::Instant;

use crate::calls::{Answer, Calls, Successors};
use crate::child::{ChildId, SenderIndex};
use crate::config::EngineConfig;
use crate::fault::QueueError;
use crate::ids::DeliveryId;
use crate::ledger::{Batch, Granted, Review, Unrecorded};
use crate::messages::{ClaimerMsg, SenderMsg, SupervisorMsg};
use crate::outcome::{Settled, Verdict};
use crate::policy::ChannelPolicy;
use crate::ports::{Ended, Queue, RecordOptions, Recorded, Search, Successor};
use crate::reason::Reason;
use crate::stats::{ActorStats, Call, Inbox, Task, Timer};
use crate::store::Outage;

/// The smallest limit of one claim. A claim covers at most one sender's slots, or this many if that is more, so that
/// one half of the slots can be claimed while the other half is recorded.
const LEAST_HALF: usize = 50;
/// A success may wait this long for others, because a statement costs ten times as much as a further row in it. If the process
/// dies meanwhile, the delivery is sent again.
const GATHERED_FOR: Duration = Duration::from_millis(100);
/// Full searches take at most one part in this many of the time.
const SHARE_OF_SEARCHES: u32 = 20;
/// A search can also be slow because the machine stalled or no connection was free. That must not hide late commits for long.
const LONGEST_WITHOUT_SEARCH: Duration = Duration::from_secs(3);

pub(crate) struct Claimer<Q: Queue> {
    pub(crate) queue: Arc<Q>,
    pub(crate) channel: ChannelPolicy,
    pub(crate) config: Arc<EngineConfig>,
    pub(crate) stats: Arc<ActorStats>,
    pub(crate) calls: Arc<Calls<Q::Effect>>,
    pub(crate) supervisor: Inbox<SupervisorMsg>,
    /// True while a hint is on its way, so that a busy host cannot flood the mailbox.
    pub(crate) hinted: Arc<AtomicBool>,
    /// All channels poll at the same moments, counted from here, so that the process wakes once for all of them.
    pub(crate) polls_from: Instant,
}

struct Credit<E: Send + Sync + 'static> {
    inbox: Inbox<SenderMsg<E>>,
    free_slots: usize,
}

pub(crate) struct ClaimerState<E: Send + Sync + 'static> {
    me: Inbox<ClaimerMsg<E>>,
    senders: BTreeMap<SenderIndex, Credit<E>>,
    /// Whether the queue answers recordings and returns of leases.
    recording: Outage,
    claiming: Outage,
    /// The next search. Set if a delivery may be due: after a hint, a poll, a released key, or a claim that came back
    /// full.
    look: Option<Search>,
    /// The earliest time of the next full search by a poll. Until then polls search ahead, because a full search may
    /// take long.
    all_again_at: Instant,
    stepping: bool,
    draining: bool,
    _news: Task,
    _poll: Option<Timer>,
    _retry: Option<Timer>,
    _next_look: Option<Timer>,
}

impl<E: Send + Sync + 'static> ClaimerState<E> {
    fn step_soon(&mut self) {
        if !self.stepping {
            self.stepping = self.me.send(ClaimerMsg::Step);
        }
    }

    /// Requests a search at the next step. Of several requests, the one that looks back furthest wins.
    fn look(&mut self, search: Search) {
        self.look = self.look.max(Some(search));
    }

    fn sender(&mut self, index: SenderIndex, actor: ActorId) -> Option<&mut Credit<E>> {
        self.senders.get_mut(&index).filter(|credit| credit.inbox.actor().get_id() == actor)
    }

    fn free_slots(&self) -> usize {
        self.senders.values().map(|credit| credit.free_slots).sum()
    }

    /// Whether keys may keep their slots. They may only while another slot is free, so that busy keys never shut other
    /// deliveries out.
    fn may_hand_over(&self) -> bool {
        !self.draining && self.free_slots() > 0
    }
}

#[cfg_attr(feature = "ractor-async-trait", ractor::async_trait)]
impl<Q: Queue> Actor for Claimer<Q> {
    type Msg = ClaimerMsg<Q::Effect>;
    type State = ClaimerState<Q::Effect>;
    type Arguments = ();

    async fn pre_start(&self, me: ActorRef<Self::Msg>, (): ()) -> Result<Self::State, ActorProcessingErr> {
        let me = Inbox::new(me, Arc::clone(&self.stats));
        me.send(ClaimerMsg::Poll);
        let (ledger, inbox) = (Arc::clone(&self.calls.ledger), me.clone());
        let news = Task::spawn(async move {
            loop {
                ledger.news().await;
                // Other attempts may be ready to end. The runtime would otherwise run this actor after each of them.
                tokio::task::yield_now().await;
                inbox.send(ClaimerMsg::Wake);
            }
        });
        Ok(ClaimerState {
            me,
            senders: BTreeMap::new(),
            recording: Outage::default(),
            claiming: Outage::default(),
            look: Some(Search::All),
            all_again_at: Instant::now(),
            stepping: false,
            draining: false,
            _news: news,
            _poll: None,
            _retry: None,
            _next_look: None,
        })
    }

    async fn handle(
        &self,
        _me: ActorRef<Self::Msg>,
        message: Self::Msg,
        state: &mut Self::State,
    ) -> Result<(), ActorProcessingErr> {
        let _handling = self.stats.handling();
        match message {
            ClaimerMsg::Register { sender, inbox, free_slots } => {
                state.senders.insert(sender, Credit { inbox, free_slots });
                state.look(Search::All);
                state.step_soon();
            }
            ClaimerMsg::Ask { sender, actor, free_slots } => {
                if let Some(credit) = state.sender(sender, actor) {
                    credit.free_slots += free_slots;
                    state.step_soon();
                }
            }
            ClaimerMsg::SenderGone { sender, actor } => {
                if state.sender(sender, actor).is_some() {
                    state.senders.remove(&sender);
                    state.step_soon();
                }
            }
            ClaimerMsg::Hint => {
                self.hinted.store(false, Ordering::Release);
                state.look(Search::Ahead);
                state.step_soon();
            }
            ClaimerMsg::Poll => {
                let all_again = Instant::now() >= state.all_again_at;
                state.look(if all_again { Search::All } else { Search::Ahead });
                state.step_soon();
                state._poll = Some(state.me.send_after(self.until_next_poll(), ClaimerMsg::Poll));
            }
            ClaimerMsg::Wake => state.step_soon(),
            ClaimerMsg::Step => {
                state.stepping = false;
                self.take_answers(state)?;
                self.step(state);
            }
            ClaimerMsg::Drain => {
                state.draining = true;
                state.step_soon();
            }
        }
        Ok(())
    }
}

impl<Q: Queue> Claimer<Q> {
    fn until_next_poll(&self) -> Duration {
        let interval = self.config.poll_interval.as_nanos();
        let since = self.polls_from.elapsed().as_nanos() % interval;
        Duration::from_nanos(u64::try_from(interval - since).unwrap_or(u64::MAX))
    }

    fn take_answers(&self, state: &mut ClaimerState<Q::Effect>) -> Result<(), ActorProcessingErr> {
        for call in Call::ALL {
            match self.calls.take_answer(call, state.me.actor().get_id()) {
                Some((Answer::GivenBack(answer), _)) => self.given_back(state, answer),
                Some((Answer::Recorded(answer), Some(batch))) => self.recorded(state, batch, answer),
                Some((Answer::Claimed { search, slots, took, answer }, _)) => {
                    self.claimed(state, (search, slots, took), answer);
                }
                Some((Answer::Panicked, _)) => return Err("a call to the queue panicked".into()),
                Some((Answer::Recorded(_), None)) | None => continue,
            }
            self.look_again(state);
        }
        Ok(())
    }

    /// Starts each call that is needed, unless one of its kind is under way.
    fn step(&self, state: &mut ClaimerState<Q::Effect>) {
        let Review { newly_aborted, lapsed, again_in } = self.calls.ledger.review();
        self.give_up(&lapsed);
        if !newly_aborted.is_empty() {
            self.queue.aborted(&self.channel.name, &newly_aborted);
            state.look(Search::Ahead);
        }
        let gathers_for = self.gather(state);
        if state.recording.wait().is_none() {
            self.give_back(state);
            if gathers_for.is_none() {
                self.record(state, Call::Record);
            }
            if state.claiming.wait().is_none() {
                self.claim(state);
                self.record_instead_of_claim(state);
            }
        }
        let wait = [state.recording.wait(), state.claiming.wait(), again_in, gathers_for].into_iter().flatten().min();
        state._retry = wait.map(|wait| state.me.send_after(wait, ClaimerMsg::Step));
        if state.draining && self.calls.are_drained() {
            let child = ChildId::Claimer(self.channel.name.clone());
            self.supervisor.send(SupervisorMsg::Drained { child, actor: state.me.actor().get_id() });
        }
    }

    /// Returns how long the outcomes may still wait for others. `None` if they must be recorded now.
    fn gather(&self, state: &mut ClaimerState<Q::Effect>) -> Option<Duration> {
        if state.draining || state.recording.lasts() {
            return None;
        }
        let mut has_freed = false;
        let wait = self.calls.ledger.gather(LEAST_HALF.min(self.config.batch.get()), |ended| {
            let waits = self.queue.lets_wait(&self.channel.name, ended);
            has_freed |= waits;
            if waits { GATHERED_FOR } else { Duration::ZERO }
        });
        if has_freed {
            self.look_again(state);
        }
        Some(wait).filter(|wait| !wait.is_zero())
    }

    /// Drops outcomes whose lease has ended while the queue was unreachable. They are logged, but not counted as lost
    /// leases.
    fn give_up(&self, lapsed: &[Unrecorded<Q::Effect>]) {
        free_slots(lapsed, Successors::new());
        if !lapsed.is_empty() {
            tracing::warn!(channel = %self.channel.name, deliveries = lapsed.len(), "outcomes lost: their leases expired before the database was reachable again; the deliveries will be sent again");
        }
        for one in lapsed {
            tracing::debug!(target: "postrider::delivery", channel = %self.channel.name, delivery = %one.ended.delivery, "outcome lost");
        }
    }

    fn give_back(&self, state: &ClaimerState<Q::Effect>) {
        if self.calls.under_way(Call::GiveBack) {
            return;
        }
        let leases = self.calls.ledger.take_unstarted();
        if !leases.is_empty() {
            let (queue, channel) = (Arc::clone(&self.queue), self.channel.name.clone());
            let asking = async move { queue.give_back(&channel, &leases).await };
            self.calls.make((&state.me, self.config.queue_timeout), Call::GiveBack, None, asking, Answer::GivenBack);
        }
    }

    fn given_back(&self, state: &mut ClaimerState<Q::Effect>, answer: Result<(), QueueError>) {
        let _ = state.recording.heard(answer, state.claiming.lasts(), &self.stats);
        // The deliveries are due again.
        state.look(Search::Ahead);
    }

    fn record(&self, state: &ClaimerState<Q::Effect>, call: Call) {
        if self.calls.under_way(call) {
            return;
        }
        let Some(batch) = self.calls.ledger.take_batch(self.config.batch.get()) else { return };
        let hand_over = state.may_hand_over().then_some(self.config.lease);
        let options = RecordOptions { hand_over, instead_of_claim: call == Call::Claim };
        let ended: Vec<Ended<Q::Effect>> = batch.ended().cloned().collect();
        let (queue, channel) = (Arc::clone(&self.queue), self.channel.clone());
        let (ledger, claimed_at) = (Arc::clone(&self.calls.ledger), Instant::now());
        let asking = async move {
            let (recorded, successors) = queue.record_with(&channel, &ended, options).await?;
            let open = |Successor { after, lease }| (after, ledger.open(lease, claimed_at));
            Ok((recorded, successors.into_iter().map(open).collect()))
        };
        self.calls.make((&state.me, self.config.queue_timeout), call, Some(batch), asking, Answer::Recorded);
    }

    /// Makes a second recording if many outcomes wait and no claim is needed. Recording is most of the work, and with
    /// busy keys all of it. Effects are left out, because they could delay the next claim for long.
    fn record_instead_of_claim(&self, state: &ClaimerState<Q::Effect>) {
        let size = self.config.batch.get();
        if !self.calls.under_way(Call::Claim)
            && self.calls.ledger.unrecorded() >= LEAST_HALF.min(size)
            && !self.calls.ledger.has_effect(size, Q::needs_transaction)
        {
            self.record(state, Call::Claim);
        }
    }

    /// Keeps each unsettled outcome for another recording while its lease lasts, unless the queue itself goes on
    /// recording it.
    fn recorded(
        &self,
        state: &mut ClaimerState<Q::Effect>,
        batch: Batch<Q::Effect>,
        answer: Result<(Recorded, Successors<Q::Effect>), QueueError>,
    ) {
        let Some((recorded, successors)) = state.recording.heard(answer, state.claiming.lasts(), &self.stats) else {
            return;
        };
        if recorded.released > 0 {
            state.look(Search::Ahead);
        }
        let mut are_done = Vec::with_capacity(recorded.settled.len());
        for (ended, settled) in batch.ended().zip(recorded.settled.into_iter().chain(repeat(Settled::Unrecorded))) {
            self.log(ended.delivery, settled);
            are_done.push(settled != Settled::Unrecorded || self.queue.keeps(ended.token));
            if matches!(ended.verdict, Verdict::Retry { reason: Reason::SENDER_DIED, .. }) {
                // The delivery may have kept its place in the line, which lies behind the last claim.
                state.look(Search::All);
            }
        }
        if are_done.contains(&false) {
            state.recording.pause();
        }
        free_slots(&batch.close(are_done), if state.draining { Successors::new() } else { successors });
    }

    /// Whether outcomes wait after a failed call. If none is left, no recording follows that could clear the fault.
    fn cannot_record(&self, state: &ClaimerState<Q::Effect>) -> bool {
        state.recording.lasts() && (self.calls.ledger.unrecorded() > 0 || self.calls.under_way(Call::Record))
    }

    fn log(&self, delivery: DeliveryId, settled: Settled) {
        let channel = &self.channel.name;
        match settled {
            Settled::Recorded(status) => {
                tracing::debug!(target: "postrider::delivery", %delivery, %channel, %status, "outcome recorded");
            }
            Settled::Unrecorded => {}
            Settled::LeaseLost => {
                tracing::warn!(%channel, %delivery, "outcome discarded: an operator changed the delivery, or another worker claimed it");
            }
            Settled::EffectFailed => {
                tracing::warn!(%channel, %delivery, "outcome not recorded because its effect failed; the delivery is sent again when its lease expires");
            }
        }
    }

    fn claim(&self, state: &mut ClaimerState<Q::Effect>) {
        let most = self.config.slots_per_sender.get().max(LEAST_HALF).min(self.config.batch.get());
        let Some(slots) = NonZeroUsize::new(state.free_slots().min(most)) else { return };
        if state.draining || self.calls.under_way(Call::Claim) {
            return;
        }
        // Clear the request now. Deliveries that become due during this claim are for the next one.
        let Some(search) = state.look.take() else { return };
        let (queue, channel, lease) = (Arc::clone(&self.queue), self.channel.name.clone(), self.config.lease);
        let (ledger, claimed_at) = (Arc::clone(&self.calls.ledger), Instant::now());
        let asking = async move {
            let leases = queue.claim(&channel, slots, lease, search).await?;
            Ok(leases.into_iter().map(|lease| ledger.open(lease, claimed_at)).collect())
        };
        let answer = move |answer| Answer::Claimed { search, slots: slots.get(), took: claimed_at.elapsed(), answer };
        self.calls.make((&state.me, self.config.queue_timeout), Call::Claim, None, asking, answer);
    }

    fn claimed(
        &self,
        state: &mut ClaimerState<Q::Effect>,
        (search, slots, took): (Search, usize, Duration),
        answer: Result<Vec<Granted<Q::Effect>>, QueueError>,
    ) {
        let Some(leases) = state.claiming.heard(answer, self.cannot_record(state), &self.stats) else {
            state.look(search);
            return;
        };
        if leases.len() == slots {
            // More deliveries may be due. They lie ahead of this claim.
            state.look(Search::Ahead);
        }
        if search == Search::All {
            state.all_again_at = Instant::now() + (took * SHARE_OF_SEARCHES).min(took + LONGEST_WITHOUT_SEARCH);
        }
        self.grant(state, leases);
    }

    /// Schedules another search if the queue knows better than the poll when more can be claimed.
    fn look_again(&self, state: &mut ClaimerState<Q::Effect>) {
        state._next_look = match self.queue.next_look(&self.channel.name) {
            None => None,
            Some(wait) if wait.is_zero() => {
                state.look(Search::Ahead);
                None
            }
            Some(wait) => {
                let spread = 1.0 + 0.2 * self.config.jitter.draw();
                Some(state.me.send_after(wait.mul_f64(spread), ClaimerMsg::Hint))
            }
        };
    }

    /// Spreads leases over the free slots. The sender with the most free slots comes first, so that one slow sender
    /// does not starve the other. Leases for the slots of a sender that has died are dropped, and so given back.
    fn grant(&self, state: &mut ClaimerState<Q::Effect>, leases: Vec<Granted<Q::Effect>>) {
        let mut shares: BTreeMap<SenderIndex, Vec<_>> = BTreeMap::new();
        for granted in leases {
            let roomiest = state.senders.iter_mut().max_by_key(|(_, credit)| credit.free_slots);
            if let Some((index, credit)) = roomiest.filter(|(_, credit)| credit.free_slots > 0) {
                credit.free_slots -= 1;
                shares.entry(*index).or_default().push(granted);
            }
        }
        for (index, share) in shares {
            if !state.senders.get(&index).is_some_and(|credit| credit.inbox.send(SenderMsg::Grant(share))) {
                state.senders.remove(&index);
            }
        }
    }
}

/// Frees the slots of `settled`, with one message for each sender.
fn free_slots<E>(settled: &[Unrecorded<E>], mut successors: Successors<E>) {
    let mut left: Vec<_> = settled.iter().collect();
    while let Some(sender) = left.first().copied().map(|one| &one.sender) {
        let own = left.extract_if(.., |one| Arc::ptr_eq(&one.sender, sender));
        let tokens: Vec<_> = own.map(|one| one.ended.token).collect();
        let next = tokens.iter().filter_map(|token| successors.remove(token)).collect();
        sender.free(tokens, next);
    }
}
