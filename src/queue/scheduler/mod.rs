//! Decides which deliveries of a channel go next. A [`Scheduler`] holds all that this process knows of one channel. It
//! reads no clock and runs no SQL, so a seeded simulation can drive it.
//!
//! A claim repeats three steps: the scheduler [plans](Scheduler::next_statement) a statement, the caller runs the
//! statement, and the caller [reports](Scheduler::apply_result) the result. Losing the scheduler's state loses no
//! delivery, because a full search finds the deliveries again.

mod body_size;
mod busy_polling;
mod extension;
mod extra_slots;
mod hint;
mod lane;
mod outages;
mod plan;
mod positions;
mod receiver;
mod refusals;
mod retry_after;
mod servers;
#[cfg(test)]
mod simulation;
mod statement;
mod turns;
mod window;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use chrono::{DateTime, Utc};
use postrider_actors::{ClaimToken, DeliveryId, Ended, Lease, Reason, Settled, Verdict};

pub(super) use self::body_size::LARGE_BODY_BYTES;
pub(crate) use self::body_size::MEDIUM_BODY_BYTES;
use self::body_size::{BodyRoom, BodySize};
use self::busy_polling::BusyPolling;
pub(super) use self::busy_polling::POLLING_PROMISE_DURATION;
use self::extension::SLOW_RESPONSE;
use self::extra_slots::CountedRequest;
use self::hint::Hint;
pub(super) use self::lane::{FIRST_PROBE_DELAY, Lane, LaneState, LaneUpdate, PROBE_INTERVAL};
pub(super) use self::outages::{EndedOutages, OutageScope};
pub(super) use self::plan::ClaimProgress;
use self::positions::ClaimCursors;
pub(super) use self::receiver::{FAILURES_BEFORE_PAUSE, PauseChange, SignalSummary};
pub(super) use self::refusals::RefusalJudgement;
pub(super) use self::retry_after::cap_owner_wait;
pub(super) use self::statement::*;
use self::turns::{OwnerPreference, SlotAllocator};
use self::window::WindowSnapshot;
use crate::model::limits::Limits;
use crate::model::outage::OutageDetector;
use crate::queue::outcome::effect::Effect;
use crate::queue::outcome::report::receiver_signal;

/// The part of a channel's policy that decides when its deliveries go.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct SchedulerPolicy {
    pub(super) limits: Limits,
    /// `None` for a channel that is not registered here.
    pub(super) max_age: Option<Duration>,
    /// The base slots of both senders.
    pub(super) slots: u32,
    /// The [further slots](extra_slots) of both, which only healthy receivers at other servers can use.
    pub(super) extra_slots: u32,
    /// The host has chosen their number, so one receiver may grow into all of them.
    pub(super) are_slots_set: bool,
    /// Each owner is a receiver, whose window and pause follow its responses.
    pub(super) is_adaptive: bool,
    /// Each owner is a person: `postrider.earlier_mail` keeps the order, and the latest mail passes a backlog.
    pub(super) is_mail: bool,
    /// All deliveries go to the mail relays, or to the provider of a simple channel.
    pub(super) has_one_provider: bool,
    /// Attempts may give their slots away while their receiver has room.
    pub(super) can_exceed_slots: bool,
    /// The channel's part of `claim.sql`.
    pub(super) receiver_version_sql: Option<&'static str>,
}

#[derive(Debug, Default)]
pub(super) struct Scheduler {
    policy: SchedulerPolicy,
    attempts: HashMap<ClaimToken, InFlightAttempt>,
    /// The suspect that is in flight. It may be the reason why processes end, so there is one at a time.
    suspect: Option<(DeliveryId, ClaimToken)>,
    turns: SlotAllocator,
    cursors: ClaimCursors,
    /// As the last statement saw them.
    facts: ChannelFacts,
    /// The time from which a claim may prefer the latest mail. `None` unless the last claim left a backlog.
    prefer_latest_from: Option<Instant>,
    latest_cooldown_until: Option<Instant>,
    /// The last claim of the longest due mail has filled all free slots.
    has_mail_backlog: bool,
    next_poll_at: Option<Instant>,
    busy_polling: BusyPolling,
    hint: Hint,
    /// Used if the channel has one provider. Otherwise each receiver has its own.
    provider_outage: OutageDetector,
    ended_outages: EndedOutages,
}

/// An attempt whose outcome is not written yet.
#[derive(Debug)]
struct InFlightAttempt {
    owner: Arc<str>,
    /// It counts from 1, since the recording or an operator's retry.
    number: u32,
    /// `None` once its owner's slot is free again.
    window_at_start: Option<WindowSnapshot>,
    /// `None` by then too, and in a channel without extra slots.
    request: Option<CountedRequest>,
    /// An attempt whose outcome is never stored counts until then.
    lease_ends: Instant,
    claimed_at: Instant,
    facts: ClaimedRowFacts,
}

impl Scheduler {
    pub(super) fn new(policy: SchedulerPolicy) -> Self {
        Self { policy, turns: SlotAllocator::new(policy), ..Self::default() }
    }

    /// Counts leases that a claim or a handover has committed.
    fn begin_attempts(&mut self, claimed: Vec<ClaimedDelivery>, lease: Duration, now: Instant) -> Vec<Lease> {
        if let Some(wait) = self.busy_polling.observe_claim(claimed.len(), now) {
            self.poll_after(wait, now);
        }
        // All of them count first, so that each sees how much of its window is in use.
        let owners: Vec<_> = claimed.iter().map(|row| self.turns.add_attempt(&row.lease.delivery.owner)).collect();
        let begin = |(ClaimedDelivery { lease: mut granted, facts }, owner): (ClaimedDelivery, Arc<str>)| {
            let window_at_start = self.turns.begin_attempt(&owner);
            let request = self.turns.count_request(&owner, &granted.delivery);
            self.turns.observe_request(&owner, &granted.delivery, now);
            if self.turns.receiver_mut(&owner).is_some_and(|receiver| receiver.is_paused) {
                // The wait of a probe says nothing about this process, and must not raise the alert for slow claims.
                granted.waited = Duration::ZERO;
            }
            self.suspect = facts.is_suspect.then_some((granted.delivery.id, granted.token)).or(self.suspect);
            let attempt = InFlightAttempt {
                owner,
                number: granted.attempt_since_retry,
                window_at_start,
                request,
                lease_ends: now + lease,
                claimed_at: now,
                facts,
            };
            self.attempts.insert(granted.token, attempt);
            granted
        };
        claimed.into_iter().zip(owners).map(begin).collect()
    }

    /// Learns from the responses whose outcomes are stored. Returns the signals for their owners' lanes.
    pub(super) fn observe_outcomes<'a>(
        &mut self,
        ended: &'a [Ended<Effect>],
        settled: &[Settled],
        now: Instant,
    ) -> BTreeMap<&'a str, SignalSummary> {
        let mut signals = BTreeMap::<_, SignalSummary>::new();
        for (outcome, _) in ended.iter().zip(settled).filter(|(_, settled)| matches!(settled, Settled::Recorded(_))) {
            self.track_outage(outcome);
            let signal = receiver_signal(outcome);
            let receiver = self
                .turns
                .receiver_mut(&outcome.owner)
                .filter(|receiver| self.policy.is_adaptive || receiver.is_paused);
            let change = receiver.and_then(|receiver| receiver.observe(signal, now));
            let retry_after = if let Verdict::Retry { owner_waits, .. } = outcome.verdict { owner_waits } else { None };
            if retry_after.is_some() || change.is_some() || self.policy.limits.hold_after.is_some() {
                signals.entry(outcome.owner.as_str()).or_default().add(signal, retry_after, change);
            }
        }
        signals
    }

    /// Frees the slots of attempts that have ended, after their lanes were updated. Returns the leases of their
    /// `successors`.
    pub(super) fn end_attempts(
        &mut self,
        ended: &[Ended<Effect>],
        settled: &[Settled],
        successors: Vec<ClaimedDelivery>,
        lease: Duration,
        now: Instant,
    ) -> Vec<Lease> {
        for (outcome, settled) in ended.iter().zip(settled) {
            if matches!(outcome.verdict, Verdict::Retry { reason: Reason::SENDER_DIED, .. })
                && let Some(attempt) = self.attempts.get(&outcome.token)
            {
                // The delivery has kept its place. A claim that is in flight may allocate its slot, so the owners
                // rewind at once.
                self.cursors.request_rewind(Some(attempt.facts.ready_at), BodySize::Small);
                self.turns.rewind(Some(attempt.facts.ready_at));
            }
            self.free_slot(outcome.token, Some(outcome), now);
            // No sooner, because the next suspect may end this process before the outcome is written.
            if *settled != Settled::Unrecorded {
                self.remove_attempt(outcome.token, now);
            }
        }
        let leases = if successors.is_empty() { Vec::new() } else { self.begin_attempts(successors, lease, now) };
        self.poll_at_next_turn(now);
        leases
    }

    /// Frees the slot of a success before it is stored, unless other deliveries or replicas wait for that write.
    ///
    /// A person's next mail waits for it too, so mail is gathered only in a backlog. A body with files counts against
    /// the room for such bodies until the write, so it is never gathered.
    pub(super) fn try_free_slot_early(&mut self, ended: &Ended<Effect>, now: Instant) -> bool {
        let SchedulerPolicy { limits, is_adaptive, .. } = self.policy;
        let Some(InFlightAttempt { facts, .. }) = self.attempts.get(&ended.token) else { return false };

        let is_small_mail_in_backlog = self.has_mail_backlog && BodySize::of(facts.body_bytes) == BodySize::Small;
        let waits = (is_adaptive || is_small_mail_in_backlog)
            && limits.owner_in_flight.or(limits.hold_after).is_none()
            && ended.verdict == Verdict::Succeeded
            && !ended.ordered
            && !facts.is_suspect
            && !self.turns.receiver_mut(&ended.owner).is_some_and(|receiver| receiver.is_paused);
        if waits {
            self.free_slot(ended.token, Some(ended), now);
            if self.turns.must_yield(&ended.owner) {
                self.poll_after(Duration::ZERO, now);
            }
        }
        waits
    }

    /// Gives an attempt's slot to another delivery of its owner. Without an outcome, the window keeps its size.
    pub(super) fn free_slot(&mut self, token: ClaimToken, ended: Option<&Ended<Effect>>, now: Instant) {
        let Some(attempt) = self.attempts.get_mut(&token) else { return };
        let Some(window_at_start) = attempt.window_at_start.take() else { return };
        let owner = Arc::clone(&attempt.owner);
        if let Some(request) = attempt.request.take() {
            self.turns.end_request(&owner, &request, ended.and_then(|ended| ended.report.addresses.as_ref()));
        }

        let end = ended.map(|ended| (receiver_signal(ended), ended.timing.sent_in.unwrap_or_default()));
        let is_slow = |other: &InFlightAttempt| {
            other.window_at_start.is_some() && other.claimed_at + SLOW_RESPONSE <= now && other.owner == owner
        };
        self.turns.end_attempt(&owner, window_at_start, end, || self.attempts.values().any(is_slow), now);
    }

    /// Forgets an attempt whose outcome is written, or which never began. Deliveries that waited for it may go now.
    pub(super) fn remove_attempt(&mut self, token: ClaimToken, now: Instant) {
        self.free_slot(token, None, now);
        if let Some(InFlightAttempt { facts, .. }) = self.attempts.remove(&token).filter(|_| self.policy.is_mail) {
            // A claim that has no room for this mail lets no other mail wait for it.
            self.cursors.request_rewind(Some(facts.ready_at), BodySize::of(facts.body_bytes));
            self.poll_after(Duration::ZERO, now);
        }
        if self.suspect.take_if(|(_, suspects)| *suspects == token).is_some() {
            self.rewind_cursors(None);
            self.poll_after(Duration::ZERO, now);
        }
    }

    pub(super) fn renew_lease(&mut self, token: ClaimToken, lease: Duration, now: Instant) {
        self.attempts.entry(token).and_modify(|attempt| attempt.lease_ends = attempt.lease_ends.max(now + lease));
    }

    /// Whether a key of this owner must give its slot back, and gets no handover.
    pub(super) fn must_yield(&self, owner: &str) -> bool {
        self.turns.must_yield(owner)
    }

    /// Notes a notification, and the owner that it names.
    pub(super) fn note_hint(&mut self, owner: Option<&str>) {
        self.hint.add(owner);
    }

    /// Makes the next claim begin no later than `to`, or at the front.
    pub(super) fn rewind_cursors(&mut self, to: Option<DateTime<Utc>>) {
        self.cursors.request_rewind(to, BodySize::Small);
    }

    /// The scheduler's knowledge of the channel's rows. Other statements than a claim's add to it.
    pub(super) fn channel_facts_mut(&mut self) -> &mut ChannelFacts {
        &mut self.facts
    }

    /// Notes how many other replicas send in the channel.
    pub(super) fn set_other_replicas(&mut self, count: usize) {
        self.turns.other_replicas = count.try_into().unwrap_or(u32::MAX);
    }

    pub(super) fn is_idle(&self) -> bool {
        self.attempts.is_empty()
    }

    /// Whether claims go by owner. If not, they take the longest due of the whole channel.
    pub(super) fn is_claiming_by_owner(&self) -> bool {
        self.facts.has_lanes || self.turns.is_needed()
    }

    /// Bodies are limited only in a mail channel.
    fn room_for_bodies(&self, now: Instant) -> BodyRoom {
        if !self.policy.is_mail {
            return BodyRoom::UNLIMITED;
        }
        let running = self.attempts.values().filter(|attempt| attempt.lease_ends > now);
        BodyRoom::beside(running.map(|attempt| attempt.facts.body_bytes), self.policy.slots as usize)
    }

    fn owner_preference(&self, now: Instant) -> OwnerPreference {
        if self.prefer_latest_from.is_some_and(|from| from <= now) {
            OwnerPreference::Latest
        } else {
            OwnerPreference::LongestWaiting
        }
    }

    pub(super) fn poll_after(&mut self, wait: Duration, now: Instant) {
        self.next_poll_at = self.next_poll_at.into_iter().chain([now + wait]).min();
    }

    fn poll_at_next_turn(&mut self, now: Instant) {
        if let Some(wait) = self.is_claiming_by_owner().then(|| self.turns.time_until_next_turn(now)).flatten() {
            self.poll_after(wait, now);
        }
    }

    /// Notes that a claim begins, which will decide when to poll again.
    pub(super) fn clear_next_poll(&mut self) {
        self.next_poll_at = None;
    }

    /// How long until another claim is worthwhile.
    pub(super) fn time_until_next_poll(&self, now: Instant) -> Option<Duration> {
        self.next_poll_at.map(|at| at.saturating_duration_since(now))
    }

    /// Whether to [promise](busy_polling) hosts now that this process polls for deliveries by itself.
    pub(super) fn renew_promise_if_due(&mut self, now: Instant) -> bool {
        self.busy_polling.renew_promise_if_due(self.turns.other_replicas > 0, now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEASE_DURATION: Duration = Duration::from_secs(3600);

    fn mail_scheduler(slots: u32) -> Scheduler {
        Scheduler::new(SchedulerPolicy { slots, is_mail: true, ..SchedulerPolicy::default() })
    }

    /// Begins attempts with bodies of this size while there is room, 10 at most.
    fn begin_attempts_until_full(scheduler: &mut Scheduler, body_bytes: i32, now: Instant) -> Vec<ClaimToken> {
        let begin = |_| {
            let (lease, facts) = (
                simulation::fake_lease(0, 0, uuid::Uuid::new_v4().as_u128()),
                ClaimedRowFacts { body_bytes, ..ClaimedRowFacts::default() },
            );
            (scheduler.room_for_bodies(now).largest == BodySize::Large)
                .then(|| scheduler.begin_attempts(vec![ClaimedDelivery { lease, facts }], LEASE_DURATION, now)[0].token)
        };
        (0..10).map_while(begin).collect()
    }

    #[test]
    fn large_bodies_are_limited_by_their_number_their_bytes_and_the_slots() {
        for (slots, bytes, limit) in
            [(32, LARGE_BODY_BYTES, 10), (32, LARGE_BODY_BYTES + 1, 4), (32, 16 << 20, 2), (2, LARGE_BODY_BYTES + 1, 1)]
        {
            assert_eq!(
                begin_attempts_until_full(&mut mail_scheduler(slots), bytes, Instant::now()).len(),
                limit,
                "{slots} slots, {bytes} bytes"
            );
        }
    }

    #[test]
    fn a_large_body_counts_until_its_attempt_or_its_renewed_lease_ends() {
        let (scheduler, now) = (&mut mail_scheduler(32), Instant::now());
        let tokens = begin_attempts_until_full(scheduler, LARGE_BODY_BYTES + 1, now);
        scheduler.remove_attempt(tokens[0], now);
        assert_eq!(begin_attempts_until_full(scheduler, LARGE_BODY_BYTES + 1, now).len(), 1);
        scheduler.renew_lease(tokens[1], 2 * LEASE_DURATION, now);
        assert_eq!(begin_attempts_until_full(scheduler, LARGE_BODY_BYTES + 1, now + LEASE_DURATION).len(), 3);
    }

    fn adaptive_scheduler() -> Scheduler {
        Scheduler::new(SchedulerPolicy { slots: 32, is_adaptive: true, ..SchedulerPolicy::default() })
    }

    /// Begins an attempt, and returns its outcome.
    fn ended_attempt(scheduler: &mut Scheduler, verdict: Verdict) -> Ended<Effect> {
        let claimed = ClaimedDelivery { lease: simulation::fake_lease(0, 0, 1), facts: ClaimedRowFacts::default() };
        scheduler.begin_attempts(vec![claimed], LEASE_DURATION, Instant::now())[0].ended(verdict)
    }

    #[test]
    fn only_an_unordered_success_at_a_receiver_frees_its_slot_early() {
        let may_wait = |mut scheduler: Scheduler, verdict, ordered| {
            let mut ended = ended_attempt(&mut scheduler, verdict);
            ended.ordered = ordered;
            scheduler.try_free_slot_early(&ended, Instant::now())
        };
        assert!(may_wait(adaptive_scheduler(), Verdict::Succeeded, false));
        assert!(!may_wait(adaptive_scheduler(), Verdict::Succeeded, true));
        assert!(!may_wait(adaptive_scheduler(), Verdict::Failed { reason: Reason::Connection }, false));
        assert!(!may_wait(mail_scheduler(32), Verdict::Succeeded, false));
    }

    /// Runs a claim for `slots` that finds one mail with a body of this size.
    fn claim_one_mail(scheduler: &mut Scheduler, slots: usize, body_bytes: i32) -> Lease {
        let now = Instant::now();
        let lease = simulation::fake_lease(0, 0, uuid::Uuid::new_v4().as_u128());
        let claimed = vec![ClaimedDelivery { lease, facts: ClaimedRowFacts { body_bytes, ..Default::default() } }];

        let mut claim = scheduler.begin_claim(slots, postrider_actors::Search::All, now);
        let leased = LeaseResult { claimed, facts: ChannelFacts::default(), singles_left: false, searched_at: None };
        scheduler.apply_result(&mut claim, StatementResult::Leased(leased), now);
        scheduler.finish_claim(claim, LEASE_DURATION, now).remove(0)
    }

    #[test]
    fn the_success_of_a_small_mail_is_gathered_until_the_backlog_ends() {
        let scheduler = &mut mail_scheduler(32);
        let is_gathered = |scheduler: &mut Scheduler, slots, body_bytes| {
            let ended = claim_one_mail(scheduler, slots, body_bytes).ended(Verdict::Succeeded);
            scheduler.try_free_slot_early(&ended, Instant::now())
        };

        assert!(!is_gathered(scheduler, 32, 0), "a single reset");
        assert!(is_gathered(scheduler, 1, 0), "a backlog");
        assert!(!is_gathered(scheduler, 1, MEDIUM_BODY_BYTES + 1), "a mail with files");
        assert!(!is_gathered(scheduler, 32, 0), "the backlog has ended");
    }

    #[test]
    fn the_end_of_an_outage_brings_no_retry_before_its_retry_after() {
        let mut scheduler = adaptive_scheduler();
        let retry_after = Some(Duration::from_secs(30));
        let ended = ended_attempt(
            &mut scheduler,
            Verdict::Retry { reason: Reason::Timeout, wait: LEASE_DURATION, owner_waits: retry_after },
        );
        assert_eq!(scheduler.policy.min_wait_after_outage(&ended), retry_after);
    }

    #[test]
    fn a_suspect_without_an_outcome_gives_way_when_its_lease_has_ended() {
        let mut scheduler = adaptive_scheduler();
        let now = Instant::now();
        let facts = ClaimedRowFacts { is_suspect: true, ..ClaimedRowFacts::default() };
        scheduler.begin_attempts(
            vec![ClaimedDelivery { lease: simulation::fake_lease(0, 0, 1), facts }],
            LEASE_DURATION,
            now,
        );
        scheduler.begin_claim(32, postrider_actors::Search::All, now + LEASE_DURATION / 2);
        assert!(scheduler.suspect.is_some());
        scheduler.begin_claim(32, postrider_actors::Search::All, now + LEASE_DURATION);
        assert!(scheduler.suspect.is_none());
        assert!(scheduler.attempts.is_empty());
    }

    #[test]
    fn without_a_backlog_the_longest_waiting_mail_goes_first() {
        let mut scheduler = mail_scheduler(32);
        let now = Instant::now();
        let claim = scheduler.begin_claim(32, postrider_actors::Search::All, now);
        scheduler.finish_claim(claim, LEASE_DURATION, now);
        assert_eq!(scheduler.owner_preference(now), OwnerPreference::LongestWaiting);
        assert_eq!(scheduler.time_until_next_poll(now), None, "an empty claim asks for no other");
    }
}
