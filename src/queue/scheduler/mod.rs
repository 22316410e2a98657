//! Decides which deliveries of a channel go next. A [`Scheduler`] holds all that this process knows of one channel. It reads no
//! clock and runs no SQL, so a seeded simulation can drive it.
//!
//! A claim repeats three steps: the scheduler [plans](Scheduler::plan) a statement, the caller runs the statement, and the caller
//! [reports](Scheduler::report) the result. Losing the scheduler's state loses no delivery, because a full search finds the
//! deliveries again.

mod attention;
mod lane;
mod outages;
mod plan;
mod positions;
mod receiver;
mod retry_after;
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

use self::attention::Attention;
pub(super) use self::attention::PROMISE;
pub(super) use self::lane::{BETWEEN_PROBES, FIRST_PROBE, Lane, LaneState, Turn};
pub(super) use self::outages::{EndedOutages, Recovered};
pub(super) use self::plan::Claim;
use self::positions::Cursors;
pub(super) use self::receiver::{Change, FAILURES, Heard};
use self::retry_after::wait_of_delivery;
pub(super) use self::retry_after::wait_of_owner;
pub(super) use self::statement::*;
use self::turns::{Prefer, Turns};
use self::window::Began;
use crate::model::limits::Limits;
use crate::model::outage::OutageDetector;
use crate::queue::outcome::effect::{Effect, answer_of};

/// A body with more bytes is large. The first byte is not content.
pub(super) const LARGE: i32 = (1 << 20) + 1;
/// No further large body begins while this many are under way, or this many bytes of them. The others stay in the database.
const MOST_LARGE: usize = 4;
const MOST_BYTES: i64 = 24 << 20;

/// The part of a channel's policy that decides when its deliveries go.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Policy {
    pub(super) limits: Limits,
    /// `None` for a channel that is not registered here.
    pub(super) max_age: Option<Duration>,
    /// The slots of both senders.
    pub(super) slots: u32,
    /// The host has chosen their number, so one receiver may grow into all of them.
    pub(super) are_slots_set: bool,
    /// Each owner is a receiver, whose window and pause follow its answers.
    pub(super) adapts: bool,
    /// Each owner is a person: `postrider.earlier_mail` keeps the order, and the latest mail passes a backlog.
    pub(super) is_for_people: bool,
    /// All deliveries go to the mail relays, or to the provider of a simple channel.
    pub(super) has_one_provider: bool,
}

#[derive(Debug, Default)]
pub(super) struct Scheduler {
    policy: Policy,
    attempts: HashMap<ClaimToken, Attempt>,
    /// The suspect that is under way. It may be the reason why processes end, so there is one at a time.
    suspect: Option<(DeliveryId, ClaimToken)>,
    turns: Turns,
    cursors: Cursors,
    /// As the last statement saw them.
    facts: ChannelFacts,
    /// The time from which a claim may prefer the latest mail. `None` unless the last claim left a backlog.
    latest_from: Option<Instant>,
    latest_rests_until: Option<Instant>,
    look_at: Option<Instant>,
    attention: Attention,
    /// Used if the channel has one provider. Otherwise each receiver has its own.
    provider_outage: OutageDetector,
    ended_outages: EndedOutages,
}

/// An attempt whose outcome is not written yet.
#[derive(Debug)]
struct Attempt {
    owner: Arc<str>,
    /// It counts from 1, since the recording or an operator's retry.
    number: u32,
    /// `None` once its owner's slot is free again.
    began: Option<Began>,
    /// An attempt whose outcome is never recorded counts until then.
    lease_ends: Instant,
    claimed_at: Instant,
    facts: RowFacts,
    /// Its transport allows no retry sooner.
    least_wait: Duration,
}

impl Scheduler {
    pub(super) fn new(policy: Policy) -> Self {
        Self { policy, turns: Turns::new(policy), ..Self::default() }
    }

    /// Counts leases that a claim or a handover has committed.
    fn begin_attempts(&mut self, claimed: Vec<Claimed>, lease: Duration, now: Instant) -> Vec<Lease> {
        if let Some(wait) = self.attention.claimed(claimed.len(), now) {
            self.look_in(wait, now);
        }
        // All of them count first, so that each sees how much of its window is in use.
        let owners: Vec<_> = claimed.iter().map(|one| self.turns.add_attempt(&one.lease.delivery.owner)).collect();
        let begin = |(Claimed { lease: mut granted, facts }, owner): (Claimed, Arc<str>)| {
            let began = self.turns.begin(&owner);
            if self.turns.receiver(&owner).is_some_and(|receiver| receiver.is_paused) {
                // The wait of a probe says nothing about this process, and must not raise the alert for slow claims.
                granted.waited = Duration::ZERO;
            }
            self.suspect = facts.is_suspect.then_some((granted.delivery.id, granted.token)).or(self.suspect);
            let attempt = Attempt {
                owner,
                number: granted.attempt_since_retry,
                began,
                lease_ends: now + lease,
                claimed_at: now,
                facts,
                least_wait: Duration::ZERO,
            };
            self.attempts.insert(granted.token, attempt);
            granted
        };
        claimed.into_iter().zip(owners).map(begin).collect()
    }

    /// Learns from the answers whose outcomes are recorded. Returns what the lanes of their owners must be told.
    pub(super) fn hear<'a>(
        &mut self,
        ended: &'a [Ended<Effect>],
        settled: &[Settled],
        now: Instant,
    ) -> BTreeMap<&'a str, Heard> {
        let mut heard = BTreeMap::<_, Heard>::new();
        for (one, _) in ended.iter().zip(settled).filter(|(_, settled)| matches!(settled, Settled::Recorded(_))) {
            self.watch_for_outage(one);
            let answer = answer_of(one);
            let receiver = self.turns.receiver(&one.owner).filter(|receiver| self.policy.adapts || receiver.is_paused);
            let change = receiver.and_then(|receiver| receiver.hear(answer, now));
            let asked = if let Verdict::Retry { owner_waits, .. } = one.verdict { owner_waits } else { None };
            if asked.is_some() || change.is_some() || self.policy.limits.hold_after.is_some() {
                heard.entry(one.owner.as_str()).or_default().add(answer, asked, change);
            }
        }
        heard
    }

    /// Frees the slots of attempts that have ended, after their lanes were told. Returns the leases of their `successors`.
    pub(super) fn end(
        &mut self,
        ended: &[Ended<Effect>],
        settled: &[Settled],
        successors: Vec<Claimed>,
        lease: Duration,
        now: Instant,
    ) -> Vec<Lease> {
        for (one, settled) in ended.iter().zip(settled) {
            if let (Verdict::Retry { reason: Reason::SENDER_DIED, .. }, Some(attempt)) =
                (one.verdict, self.attempts.get(&one.token))
            {
                // The delivery has kept its place. A claim that is under way may deal its slot, so the owners go back at once.
                self.cursors.go_back(Some(attempt.facts.ready_at), true);
                self.turns.go_back(Some(attempt.facts.ready_at));
            }
            self.free_slot(one.token, Some(one), now);
            // No sooner, because the next suspect may end this process before the outcome is written.
            if *settled != Settled::Unrecorded {
                self.forget(one.token, now);
            }
        }
        let leases = if successors.is_empty() { Vec::new() } else { self.begin_attempts(successors, lease, now) };
        self.look_at_next_turn(now);
        leases
    }

    /// Frees the slot of a success before it is recorded, unless other deliveries or replicas wait for that recording, as a
    /// person's next mail would.
    pub(super) fn lets_wait(&mut self, ended: &Ended<Effect>, now: Instant) -> bool {
        let Policy { limits, adapts, .. } = self.policy;
        let waits = adapts
            && limits.owner_in_flight.or(limits.hold_after).is_none()
            && ended.verdict == Verdict::Succeeded
            && !ended.ordered
            && self.attempts.get(&ended.token).is_some_and(|attempt| !attempt.facts.is_suspect)
            && !self.turns.receiver(&ended.owner).is_some_and(|receiver| receiver.is_paused);
        if waits {
            self.free_slot(ended.token, Some(ended), now);
            if self.turns.must_yield(&ended.owner) {
                self.look_in(Duration::ZERO, now);
            }
        }
        waits
    }

    /// Gives an attempt's slot to another delivery of its owner. Without an outcome, the window keeps its size.
    pub(super) fn free_slot(&mut self, token: ClaimToken, ended: Option<&Ended<Effect>>, now: Instant) {
        if let Some(Attempt { owner, began, .. }) = self.attempts.get_mut(&token)
            && let Some(began) = began.take()
        {
            let end = ended.map(|ended| (answer_of(ended), ended.timing.sent_in.unwrap_or_default()));
            self.turns.end(owner, began, end, now);
        }
    }

    /// Forgets an attempt whose outcome is written, or which never began. Deliveries that waited for it may go now.
    pub(super) fn forget(&mut self, token: ClaimToken, now: Instant) {
        self.free_slot(token, None, now);
        if let Some(Attempt { facts, .. }) = self.attempts.remove(&token).filter(|_| self.policy.is_for_people) {
            // A small mail never waits for a large one.
            self.cursors.go_back(Some(facts.ready_at), facts.body_bytes <= LARGE);
            self.look_in(Duration::ZERO, now);
        }
        if self.suspect.take_if(|(_, suspects)| *suspects == token).is_some() {
            self.go_back(None);
            self.look_in(Duration::ZERO, now);
        }
    }

    pub(super) fn renew(&mut self, token: ClaimToken, lease: Duration, now: Instant) {
        self.attempts.entry(token).and_modify(|attempt| attempt.lease_ends = attempt.lease_ends.max(now + lease));
    }

    /// The facts of a delivery under way, and the time of its claim by this process's clock.
    pub(super) fn facts_of(&self, token: ClaimToken) -> Option<(RowFacts, Instant)> {
        self.attempts.get(&token).map(|attempt| (attempt.facts, attempt.claimed_at))
    }

    pub(super) fn note_least_wait(&mut self, token: ClaimToken, wait: Duration) {
        self.attempts.entry(token).and_modify(|attempt| attempt.least_wait = wait);
    }

    /// The time until the next attempt of a delivery.
    pub(super) fn wait_after(&self, ended: &Ended<Effect>, max_age: Duration, now: Instant) -> Duration {
        // Without senders, the caller of the queue has chosen the wait, and it is no backoff.
        let has_senders = self.policy.slots > 0;
        match (ended.verdict, self.attempts.get(&ended.token)) {
            (Verdict::Retry { wait, owner_waits, .. }, Some(attempt)) if has_senders || owner_waits.is_some() => {
                let left = attempt.facts.time_left(max_age).saturating_sub(now - attempt.claimed_at);
                wait_of_delivery(wait, owner_waits.unwrap_or_default(), left).max(attempt.least_wait)
            }
            (Verdict::Retry { wait, .. } | Verdict::Defer { wait, .. }, _) => wait,
            _ => Duration::ZERO,
        }
    }

    /// Whether a key of this owner must give its slot back, and gets no handover.
    pub(super) fn must_yield(&self, owner: &str) -> bool {
        self.turns.must_yield(owner)
    }

    /// Makes the next claim begin no later than `to`, or at the front.
    pub(super) fn go_back(&mut self, to: Option<DateTime<Utc>>) {
        self.cursors.go_back(to, true);
    }

    /// The scheduler's knowledge of the channel's rows. Other statements than a claim's add to it.
    pub(super) fn facts(&mut self) -> &mut ChannelFacts {
        &mut self.facts
    }

    pub(super) fn is_idle(&self) -> bool {
        self.attempts.is_empty()
    }

    /// Whether claims go by owner. If not, they take the longest due of the whole channel.
    pub(super) fn takes_turns(&self) -> bool {
        self.facts.has_lanes || self.turns.are_needed()
    }

    /// Large bodies are limited only if the owners are people. They leave at least one slot to other mail.
    fn has_room_for_large(&self, now: Instant) -> bool {
        if !self.policy.is_for_people {
            return true;
        }
        let running = self.attempts.values().filter(|attempt| attempt.lease_ends > now);
        let large = running.map(|attempt| attempt.facts.body_bytes).filter(|bytes| *bytes > LARGE);
        let most = (self.policy.slots as usize).saturating_sub(1).clamp(1, MOST_LARGE);
        large.clone().count() < most && large.map(i64::from).sum::<i64>() < MOST_BYTES
    }

    fn prefers(&self, now: Instant) -> Prefer {
        if self.latest_from.is_some_and(|from| from <= now) { Prefer::Latest } else { Prefer::LongestWaiting }
    }

    pub(super) fn look_in(&mut self, wait: Duration, now: Instant) {
        self.look_at = self.look_at.into_iter().chain([now + wait]).min();
    }

    fn look_at_next_turn(&mut self, now: Instant) {
        if let Some(wait) = self.takes_turns().then(|| self.turns.next_turn(now)).flatten() {
            self.look_in(wait, now);
        }
    }

    /// Notes that a claim begins, which will decide when to look again.
    pub(super) fn forget_next_look(&mut self) {
        self.look_at = None;
    }

    /// How long until another claim is worthwhile.
    pub(super) fn next_look(&self, now: Instant) -> Option<Duration> {
        self.look_at.map(|at| at.saturating_duration_since(now))
    }

    /// Whether to [promise](attention) hosts now that this process looks for deliveries by itself.
    pub(super) fn takes_promise(&mut self, now: Instant) -> bool {
        self.attention.takes_promise(now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEASE: Duration = Duration::from_secs(3600);

    fn for_people(slots: u32) -> Scheduler {
        Scheduler::new(Policy { slots, is_for_people: true, ..Policy::default() })
    }

    /// Begins attempts with bodies of this size while there is room, 10 at most.
    fn fill(scheduler: &mut Scheduler, body_bytes: i32, now: Instant) -> Vec<ClaimToken> {
        let begin = |_| {
            let (lease, facts) = (
                simulation::lease(0, 0, uuid::Uuid::new_v4().as_u128()),
                RowFacts { body_bytes, ..RowFacts::default() },
            );
            scheduler
                .has_room_for_large(now)
                .then(|| scheduler.begin_attempts(vec![Claimed { lease, facts }], LEASE, now)[0].token)
        };
        (0..10).map_while(begin).collect()
    }

    #[test]
    fn large_bodies_are_limited_by_their_number_their_bytes_and_the_slots() {
        for (slots, bytes, most) in [(32, LARGE, 10), (32, LARGE + 1, 4), (32, 16 << 20, 2), (2, LARGE + 1, 1)] {
            assert_eq!(fill(&mut for_people(slots), bytes, Instant::now()).len(), most, "{slots} slots, {bytes} bytes");
        }
    }

    #[test]
    fn a_large_body_counts_until_its_attempt_or_its_renewed_lease_ends() {
        let (scheduler, now) = (&mut for_people(32), Instant::now());
        let tokens = fill(scheduler, LARGE + 1, now);
        scheduler.forget(tokens[0], now);
        assert_eq!(fill(scheduler, LARGE + 1, now).len(), 1);
        scheduler.renew(tokens[1], 2 * LEASE, now);
        assert_eq!(fill(scheduler, LARGE + 1, now + LEASE).len(), 3);
    }

    fn for_receivers() -> Scheduler {
        Scheduler::new(Policy { slots: 32, adapts: true, ..Policy::default() })
    }

    /// Begins an attempt, and returns its outcome.
    fn attempt(scheduler: &mut Scheduler, verdict: Verdict) -> Ended<Effect> {
        let claimed = Claimed { lease: simulation::lease(0, 0, 1), facts: RowFacts::default() };
        scheduler.begin_attempts(vec![claimed], LEASE, Instant::now())[0].ended(verdict)
    }

    #[test]
    fn only_an_unordered_success_at_a_receiver_may_wait_for_its_recording() {
        let may_wait = |mut scheduler: Scheduler, verdict, ordered| {
            let mut ended = attempt(&mut scheduler, verdict);
            ended.ordered = ordered;
            scheduler.lets_wait(&ended, Instant::now())
        };
        assert!(may_wait(for_receivers(), Verdict::Succeeded, false));
        assert!(!may_wait(for_receivers(), Verdict::Succeeded, true));
        assert!(!may_wait(for_receivers(), Verdict::Failed { reason: Reason::Connection }, false));
        assert!(!may_wait(for_people(32), Verdict::Succeeded, false));
    }

    #[test]
    fn the_end_of_an_outage_brings_no_retry_before_its_retry_after() {
        let mut scheduler = for_receivers();
        let asked = Some(Duration::from_secs(30));
        let ended =
            attempt(&mut scheduler, Verdict::Retry { reason: Reason::Timeout, wait: LEASE, owner_waits: asked });
        assert_eq!(scheduler.least_wait_after(&ended), asked);
    }

    #[test]
    fn a_suspect_without_an_outcome_gives_way_when_its_lease_has_ended() {
        let mut scheduler = for_receivers();
        let now = Instant::now();
        let facts = RowFacts { is_suspect: true, ..RowFacts::default() };
        scheduler.begin_attempts(vec![Claimed { lease: simulation::lease(0, 0, 1), facts }], LEASE, now);
        scheduler.begin_claim(32, postrider_actors::Search::All, now + LEASE / 2);
        assert!(scheduler.suspect.is_some());
        scheduler.begin_claim(32, postrider_actors::Search::All, now + LEASE);
        assert!(scheduler.suspect.is_none());
        assert!(scheduler.attempts.is_empty());
    }

    #[test]
    fn without_a_backlog_the_longest_waiting_mail_goes_first() {
        let mut scheduler = for_people(32);
        let now = Instant::now();
        let claim = scheduler.begin_claim(32, postrider_actors::Search::All, now);
        scheduler.finish(claim, LEASE, now);
        assert_eq!(scheduler.prefers(now), Prefer::LongestWaiting);
        assert_eq!(scheduler.next_look(now), None, "an empty claim asks for no other");
    }
}
