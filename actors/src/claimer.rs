//! A channel's claimer: it claims leases, grants them to senders and writes outcomes. No other actor calls the queue
//! for the channel.
//!
//! The claimer claims no more deliveries than its senders have asked for, so no lease waits in a mailbox. It claims and
//! writes at the same time, so neither waits for the other. All of its state may be lost. Leases, outcomes and
//! calls belong to the channel, so the next claimer goes on with them: see [`ledger`](crate::ledger).

use std::collections::BTreeMap;
use std::iter::repeat;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ractor::{Actor, ActorId, ActorProcessingErr, ActorRef};
use tokio::time::Instant;

use crate::batch_limit::{BatchLimit, CallSize};
use crate::calls::{QueueCallResult, QueueCalls, SuccessorLeases};
use crate::child::{ChildId, SenderIndex};
use crate::config::EngineConfig;
use crate::fault::QueueError;
use crate::ids::DeliveryId;
use crate::ledger::{LeaseGuard, OutcomeBatch, SweepResult, UnwrittenOutcome};
use crate::messages::{ClaimerMsg, SenderMsg, SupervisorMsg};
use crate::outcome::{Settled, Verdict};
use crate::policy::ChannelPolicy;
use crate::ports::{Ended, Queue, RecordOptions, Recorded, Search, Successor};
use crate::reason::Reason;
use crate::stats::{AbortOnDropTask, ActorHandle, ActorStats, QueueCallKind, Timer};
use crate::store::OutageBackoff;

/// A claim covers at most one sender's slots, or this many if that is more, so that
/// one half of the slots can be claimed while the other half is written.
const MIN_BATCH_LIMIT: usize = 50;
/// A success may wait this long for others, because a statement costs ten times as much as a further row in it. If the
/// process dies meanwhile, the delivery is sent again.
const OUTCOME_BATCH_DELAY: Duration = Duration::from_millis(100);
/// Full searches take at most one part in this many of the time.
const FULL_SEARCH_INTERVAL_FACTOR: u32 = 20;
/// A search can also be slow because the machine stalled or no connection was free. That must not hide late commits for
/// long.
const MAX_FULL_SEARCH_INTERVAL: Duration = Duration::from_secs(3);

pub(crate) struct Claimer<Q: Queue> {
    pub(crate) queue: Arc<Q>,
    pub(crate) channel: ChannelPolicy,
    pub(crate) config: Arc<EngineConfig>,
    pub(crate) stats: Arc<ActorStats>,
    pub(crate) calls: Arc<QueueCalls<Q::Effect>>,
    pub(crate) supervisor: ActorHandle<SupervisorMsg>,
    /// True while a hint is on its way, so that a busy host cannot flood the mailbox.
    pub(crate) hint_pending: Arc<AtomicBool>,
    /// All channels poll at the same moments, counted from here, so that the process wakes once for all of them.
    pub(crate) poll_epoch: Instant,
}

struct SenderCapacity<E: Send + Sync + 'static> {
    inbox: ActorHandle<SenderMsg<E>>,
    free_slots: usize,
}

pub(crate) struct ClaimerState<E: Send + Sync + 'static> {
    me: ActorHandle<ClaimerMsg<E>>,
    senders: BTreeMap<SenderIndex, SenderCapacity<E>>,
    /// For writes of outcomes and releases of leases.
    write_backoff: OutageBackoff,
    claim_backoff: OutageBackoff,
    write_limit: BatchLimit,
    claim_limit: BatchLimit,
    /// The next search. Set if a delivery may be due: after a hint, a poll, a released key, or a claim that came back
    /// full.
    next_search: Option<Search>,
    /// The earliest time of the next full search by a poll. Until then polls search ahead, because a full search may
    /// take long.
    next_full_search_at: Instant,
    is_step_scheduled: bool,
    draining: bool,
    _ledger_watcher: AbortOnDropTask,
    _poll: Option<Timer>,
    _retry: Option<Timer>,
    _search_timer: Option<Timer>,
}

impl<E: Send + Sync + 'static> ClaimerState<E> {
    fn schedule_step(&mut self) {
        if !self.is_step_scheduled {
            self.is_step_scheduled = self.me.send(ClaimerMsg::Step);
        }
    }

    /// Requests a search at the next step. Of several requests, the one that looks back furthest wins.
    fn request_search(&mut self, search: Search) {
        self.next_search = self.next_search.max(Some(search));
    }

    fn sender_mut(&mut self, index: SenderIndex, actor: ActorId) -> Option<&mut SenderCapacity<E>> {
        self.senders.get_mut(&index).filter(|capacity| capacity.inbox.actor().get_id() == actor)
    }

    fn free_slots(&self) -> usize {
        self.senders.values().map(|capacity| capacity.free_slots).sum()
    }

    /// Whether keys may keep their slots. They may only while another slot is free, so that busy keys never shut other
    /// deliveries out.
    fn can_hand_over(&self) -> bool {
        !self.draining && self.free_slots() > 0
    }
}

#[cfg_attr(feature = "ractor-async-trait", ractor::async_trait)]
impl<Q: Queue> Actor for Claimer<Q> {
    type Msg = ClaimerMsg<Q::Effect>;
    type State = ClaimerState<Q::Effect>;
    type Arguments = ();

    async fn pre_start(&self, me: ActorRef<Self::Msg>, (): ()) -> Result<Self::State, ActorProcessingErr> {
        let me = ActorHandle::new(me, Arc::clone(&self.stats));
        me.send(ClaimerMsg::Poll);

        let ledger = Arc::clone(&self.calls.ledger);
        let inbox = me.clone();
        let ledger_watcher = AbortOnDropTask::spawn(async move {
            loop {
                ledger.wait_for_change().await;
                // Other attempts may be ready to end. The runtime would otherwise run this actor after each of them.
                tokio::task::yield_now().await;
                inbox.send(ClaimerMsg::Wake);
            }
        });

        let max_claim = self.config.slots_per_sender.get().max(MIN_BATCH_LIMIT).min(self.config.batch.get());
        Ok(ClaimerState {
            me,
            senders: BTreeMap::new(),
            write_backoff: OutageBackoff::default(),
            claim_backoff: OutageBackoff::default(),
            write_limit: BatchLimit::new(self.config.batch.get(), self.config.queue_timeout),
            claim_limit: BatchLimit::new(max_claim, self.config.queue_timeout),
            next_search: Some(Search::All),
            next_full_search_at: Instant::now(),
            is_step_scheduled: false,
            draining: false,
            _ledger_watcher: ledger_watcher,
            _poll: None,
            _retry: None,
            _search_timer: None,
        })
    }

    async fn handle(
        &self,
        _me: ActorRef<Self::Msg>,
        message: Self::Msg,
        state: &mut Self::State,
    ) -> Result<(), ActorProcessingErr> {
        let _handling = self.stats.track_message();
        match message {
            ClaimerMsg::Register { sender, inbox, free_slots } => {
                state.senders.insert(sender, SenderCapacity { inbox, free_slots });
                state.request_search(Search::All);
                state.schedule_step();
            }
            ClaimerMsg::Ask { sender, actor, free_slots } => {
                if let Some(capacity) = state.sender_mut(sender, actor) {
                    capacity.free_slots += free_slots;
                    state.schedule_step();
                }
            }
            // The ledger wakes the claimer once for all outcomes that arrive together, so that they share a write.
            ClaimerMsg::Outcome(mut outcome) => outcome.enter_in_ledger(),
            ClaimerMsg::SenderGone { sender, actor } => {
                if state.sender_mut(sender, actor).is_some() {
                    state.senders.remove(&sender);
                    state.schedule_step();
                }
            }
            ClaimerMsg::Hint => {
                self.hint_pending.store(false, Ordering::Release);
                state.request_search(Search::Ahead);
                state.schedule_step();
            }
            ClaimerMsg::Poll => {
                let is_full_search_due = Instant::now() >= state.next_full_search_at;
                state.request_search(if is_full_search_due { Search::All } else { Search::Ahead });
                state.schedule_step();
                state._poll = Some(state.me.send_after(self.until_next_poll(), ClaimerMsg::Poll));
            }
            ClaimerMsg::Wake => state.schedule_step(),
            ClaimerMsg::Step => {
                state.is_step_scheduled = false;
                self.handle_call_results(state)?;
                self.start_due_calls(state);
            }
            ClaimerMsg::Drain => {
                state.draining = true;
                state.schedule_step();
            }
        }
        Ok(())
    }
}

impl<Q: Queue> Claimer<Q> {
    fn until_next_poll(&self) -> Duration {
        let interval = self.config.poll_interval.as_nanos();
        let since = self.poll_epoch.elapsed().as_nanos() % interval;
        Duration::from_nanos(u64::try_from(interval - since).unwrap_or(u64::MAX))
    }

    fn handle_call_results(&self, state: &mut ClaimerState<Q::Effect>) -> Result<(), ActorProcessingErr> {
        for call in QueueCallKind::ALL {
            match self.calls.take_result(call, state.me.actor().get_id()) {
                Some((QueueCallResult::Released(result), _)) => self.on_leases_released(state, result),
                Some((QueueCallResult::Written { size, result }, Some(batch))) => {
                    state.write_limit.observe(size, result.is_ok());
                    self.on_outcomes_written(state, batch, result);
                }
                Some((QueueCallResult::Claimed { search, size, result }, _)) => {
                    state.claim_limit.observe(size, result.is_ok());
                    self.on_claimed(state, search, size, result);
                }
                Some((QueueCallResult::Panicked, _)) => return Err("a call to the queue panicked".into()),
                Some((QueueCallResult::Written { .. }, None)) | None => continue,
            }
            self.schedule_next_search(state);
        }
        Ok(())
    }

    /// Starts each call that is needed, unless one of its kind is in flight.
    fn start_due_calls(&self, state: &mut ClaimerState<Q::Effect>) {
        let SweepResult { newly_aborted, lapsed, again_in: aborted_write_delay } = self.calls.ledger.sweep();
        self.discard_expired_outcomes(&lapsed);
        // These attempts died with their sender. The queue can free the limits that they counted against.
        if !newly_aborted.is_empty() {
            self.queue.aborted(&self.channel.name, &newly_aborted);
            state.request_search(Search::Ahead);
        }

        let gather_delay = self.gather_outcomes(state);
        if state.write_backoff.remaining_delay().is_none() {
            self.release_unstarted_leases(state);
            if gather_delay.is_none() {
                self.write_outcomes(state, QueueCallKind::WriteOutcomes);
            }
            if state.claim_backoff.remaining_delay().is_none() {
                self.claim(state);
                self.write_outcomes_instead_of_claim(state);
            }
        }

        let delays = [
            state.write_backoff.remaining_delay(),
            state.claim_backoff.remaining_delay(),
            aborted_write_delay,
            gather_delay,
        ];
        let shortest_delay = delays.into_iter().flatten().min();
        state._retry = shortest_delay.map(|delay| state.me.send_after(delay, ClaimerMsg::Step));

        if state.draining && self.calls.is_drained() {
            let child = ChildId::Claimer(self.channel.name.clone());
            self.supervisor.send(SupervisorMsg::Drained { child, actor: state.me.actor().get_id() });
        }
    }

    /// Returns how long the outcomes may still wait for others. `None` if they must be written now.
    fn gather_outcomes(&self, state: &mut ClaimerState<Q::Effect>) -> Option<Duration> {
        if state.draining || state.write_backoff.is_failing() {
            return None;
        }
        let mut has_freed = false;
        let wait = self.calls.ledger.schedule_writes(MIN_BATCH_LIMIT.min(self.config.batch.get()), |ended| {
            let waits = self.queue.lets_wait(&self.channel.name, ended);
            has_freed |= waits;
            if waits { OUTCOME_BATCH_DELAY } else { Duration::ZERO }
        });
        if has_freed {
            self.schedule_next_search(state);
        }
        Some(wait).filter(|wait| !wait.is_zero())
    }

    /// Drops outcomes whose lease has ended while the queue was unreachable. They are logged, but not counted as lost
    /// leases.
    fn discard_expired_outcomes(&self, lapsed: &[UnwrittenOutcome<Q::Effect>]) {
        free_slots(lapsed, SuccessorLeases::new());
        if !lapsed.is_empty() {
            tracing::warn!(
                channel = %self.channel.name,
                deliveries = lapsed.len(),
                "outcomes lost: their leases expired before the database was reachable again; the deliveries will be \
                 sent again"
            );
        }
        for outcome in lapsed {
            tracing::debug!(
                target: "postrider::delivery",
                channel = %self.channel.name,
                delivery = %outcome.ended.delivery,
                "outcome lost"
            );
        }
    }

    fn release_unstarted_leases(&self, state: &ClaimerState<Q::Effect>) {
        if self.calls.is_in_flight(QueueCallKind::ReleaseLeases) {
            return;
        }
        let leases = self.calls.ledger.take_unstarted();
        if !leases.is_empty() {
            let queue = Arc::clone(&self.queue);
            let channel = self.channel.name.clone();
            let future = async move { queue.give_back(&channel, &leases).await };
            self.calls.spawn(
                (&state.me, self.config.queue_timeout),
                QueueCallKind::ReleaseLeases,
                None,
                future,
                QueueCallResult::Released,
            );
        }
    }

    fn on_leases_released(&self, state: &mut ClaimerState<Q::Effect>, result: Result<(), QueueError>) {
        let _ = state.write_backoff.observe(result, state.claim_backoff.is_failing(), &self.stats);
        // The deliveries are due again.
        state.request_search(Search::Ahead);
    }

    fn write_outcomes(&self, state: &ClaimerState<Q::Effect>, call: QueueCallKind) {
        if self.calls.is_in_flight(call) {
            return;
        }
        let Some(batch) = self.calls.ledger.take_batch(state.write_limit.rows()) else { return };
        let hand_over = state.can_hand_over().then_some(self.config.lease);
        let options = RecordOptions { hand_over, instead_of_claim: call == QueueCallKind::Claim };
        let ended: Vec<Ended<Q::Effect>> = batch.ended_attempts().cloned().collect();
        let rows = ended.len();
        let queue = Arc::clone(&self.queue);
        let channel = self.channel.clone();
        let ledger = Arc::clone(&self.calls.ledger);
        let claimed_at = Instant::now();
        let future = async move {
            let mut recorded = queue.record(&channel, &ended, options).await?;
            let successors = std::mem::take(&mut recorded.successors);
            let open = |Successor { after, lease }| (after, ledger.track_lease(lease, claimed_at));
            Ok((recorded, successors.into_iter().map(open).collect()))
        };
        let convert =
            move |result| QueueCallResult::Written { size: CallSize { rows, took: claimed_at.elapsed() }, result };
        self.calls.spawn((&state.me, self.config.queue_timeout), call, Some(batch), future, convert);
    }

    /// Makes a second write if many outcomes wait and no claim is needed. Writing is most of the work, and with
    /// busy keys all of it. Effects are left out, because they could delay the next claim for long.
    fn write_outcomes_instead_of_claim(&self, state: &ClaimerState<Q::Effect>) {
        let size = self.config.batch.get();
        if !self.calls.is_in_flight(QueueCallKind::Claim)
            && self.calls.ledger.unwritten_count() >= MIN_BATCH_LIMIT.min(size)
            && !self.calls.ledger.has_effect(size)
        {
            self.write_outcomes(state, QueueCallKind::Claim);
        }
    }

    /// Keeps each unsettled outcome for another write while its lease lasts, unless the queue itself goes on
    /// writing it.
    fn on_outcomes_written(
        &self,
        state: &mut ClaimerState<Q::Effect>,
        batch: OutcomeBatch<Q::Effect>,
        result: Result<(Recorded, SuccessorLeases<Q::Effect>), QueueError>,
    ) {
        let Some((recorded, successors)) =
            state.write_backoff.observe(result, state.claim_backoff.is_failing(), &self.stats)
        else {
            return;
        };
        // Deliveries that waited behind these in their ordering keys are claimable now.
        if recorded.released > 0 {
            state.request_search(Search::Ahead);
        }

        let mut are_done = Vec::with_capacity(recorded.settled.len());
        let settlements = recorded.settled.into_iter().chain(repeat(Settled::Unrecorded));
        for (ended, settled) in batch.ended_attempts().zip(settlements) {
            self.log_settlement(ended.delivery, settled);
            are_done.push(settled != Settled::Unrecorded || self.queue.keeps(ended.token));
            if matches!(ended.verdict, Verdict::Retry { reason: Reason::SENDER_DIED, .. }) {
                // The delivery may have kept its place in the queue, which a search ahead of the last claim would miss.
                state.request_search(Search::All);
            }
        }

        if are_done.contains(&false) {
            state.write_backoff.delay_next_call();
        }
        free_slots(&batch.take_finished(are_done), if state.draining { SuccessorLeases::new() } else { successors });

        if !self.has_unwritten_outcomes() {
            state.write_limit.reset();
        }
    }

    fn has_unwritten_outcomes(&self) -> bool {
        self.calls.ledger.unwritten_count() > 0 || self.calls.is_in_flight(QueueCallKind::WriteOutcomes)
    }

    /// Whether outcomes wait after a failed call. If none is left, no write follows that could clear the fault.
    fn are_writes_failing(&self, state: &ClaimerState<Q::Effect>) -> bool {
        state.write_backoff.is_failing() && self.has_unwritten_outcomes()
    }

    fn log_settlement(&self, delivery: DeliveryId, settled: Settled) {
        let channel = &self.channel.name;
        match settled {
            Settled::Recorded(status) => {
                tracing::debug!(target: "postrider::delivery", %delivery, %channel, %status, "outcome recorded");
            }
            Settled::Unrecorded => {}
            Settled::LeaseLost => {
                tracing::warn!(
                    %channel,
                    %delivery,
                    "outcome discarded: an operator changed the delivery, or another worker claimed it"
                );
            }
            Settled::EffectFailed => {
                tracing::warn!(
                    %channel,
                    %delivery,
                    "outcome not recorded because its effect failed; the delivery is sent again when its lease expires"
                );
            }
        }
    }

    fn claim(&self, state: &mut ClaimerState<Q::Effect>) {
        // Claims that are larger than writes would pile up outcomes until their leases end, and those are sent again.
        let max_write = if self.has_unwritten_outcomes() { state.write_limit.rows() } else { usize::MAX };
        let max_rows = state.claim_limit.rows().min(max_write);
        let Some(slots) = NonZeroUsize::new(state.free_slots().min(max_rows)) else { return };
        if state.draining || self.calls.is_in_flight(QueueCallKind::Claim) {
            return;
        }
        // Clear the request now. Deliveries that become due during this claim are for the next one.
        let Some(search) = state.next_search.take() else { return };
        let queue = Arc::clone(&self.queue);
        let channel = self.channel.name.clone();
        let lease = self.config.lease;
        let ledger = Arc::clone(&self.calls.ledger);
        let claimed_at = Instant::now();
        let future = async move {
            let leases = queue.claim(&channel, slots, lease, search).await?;
            Ok(leases.into_iter().map(|lease| ledger.track_lease(lease, claimed_at)).collect())
        };
        let convert = move |result| QueueCallResult::Claimed {
            search,
            size: CallSize { rows: slots.get(), took: claimed_at.elapsed() },
            result,
        };
        self.calls.spawn((&state.me, self.config.queue_timeout), QueueCallKind::Claim, None, future, convert);
    }

    fn on_claimed(
        &self,
        state: &mut ClaimerState<Q::Effect>,
        search: Search,
        CallSize { rows, took }: CallSize,
        result: Result<Vec<LeaseGuard<Q::Effect>>, QueueError>,
    ) {
        let Some(leases) = state.claim_backoff.observe(result, self.are_writes_failing(state), &self.stats) else {
            state.request_search(search);
            return;
        };
        if leases.len() == rows {
            // More deliveries may be due. They lie ahead of this claim.
            state.request_search(Search::Ahead);
        }
        if search == Search::All {
            state.next_full_search_at =
                Instant::now() + (took * FULL_SEARCH_INTERVAL_FACTOR).min(took + MAX_FULL_SEARCH_INTERVAL);
        }
        self.grant_leases(state, leases);
    }

    /// Schedules another search if the queue knows better than the poll when more can be claimed.
    fn schedule_next_search(&self, state: &mut ClaimerState<Q::Effect>) {
        state._search_timer = match self.queue.next_look(&self.channel.name) {
            None => None,
            Some(wait) if wait.is_zero() => {
                state.request_search(Search::Ahead);
                None
            }
            Some(wait) => {
                let spread = 1.0 + 0.2 * self.config.jitter.draw();
                Some(state.me.send_after(wait.mul_f64(spread), ClaimerMsg::Hint))
            }
        };
    }

    /// Spreads leases over the free slots. The sender with the most free slots comes first, so that one slow sender
    /// does not starve the other. Leases for the slots of a sender that has died are dropped, and so released.
    fn grant_leases(&self, state: &mut ClaimerState<Q::Effect>, leases: Vec<LeaseGuard<Q::Effect>>) {
        let mut shares: BTreeMap<SenderIndex, Vec<_>> = BTreeMap::new();
        for granted in leases {
            let roomiest = state.senders.iter_mut().max_by_key(|(_, capacity)| capacity.free_slots);
            if let Some((index, capacity)) = roomiest.filter(|(_, capacity)| capacity.free_slots > 0) {
                capacity.free_slots -= 1;
                shares.entry(*index).or_default().push(granted);
            }
        }
        for (index, share) in shares {
            if !state.senders.get(&index).is_some_and(|capacity| capacity.inbox.send(SenderMsg::Grant(share))) {
                state.senders.remove(&index);
            }
        }
    }
}

/// Frees the slots of `settled`, with one message for each sender.
fn free_slots<E>(settled: &[UnwrittenOutcome<E>], mut successors: SuccessorLeases<E>) {
    let mut left: Vec<_> = settled.iter().collect();
    while let Some(sender) = left.first().copied().map(|outcome| &outcome.sender) {
        let own = left.extract_if(.., |outcome| Arc::ptr_eq(&outcome.sender, sender));
        let tokens: Vec<_> = own.map(|outcome| outcome.ended.token).collect();
        let next = tokens.iter().filter_map(|token| successors.remove(token)).collect();
        sender.free(tokens, next);
    }
}
