//! One replica's connection to the queue, and the receiver. Both inject faults and record what happens in the history.

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use postrider_actors::checker::{Answer, Fault, Receipt, Scope, Settlement, Worker};
use postrider_actors::model::MarkEffect;
use postrider_actors::{
    Attempted, AuditPolicy, ChannelName, ChannelPolicy, ClaimToken, CleanedUp, DeliveryId, Ended, FindingCount, Lease,
    Outcome, PendingCount, Queue, QueueError, Reason, RecordOptions, Recorded, Retention, Search, Transport, Verdict,
};

use crate::healing::{Attempt, End, Flaw, Held};
use crate::nemesis;
use crate::world::{Gap, LEASE, World, millis};

const ABORTED: Verdict = Verdict::Retry { reason: Reason::SENDER_DIED, wait: Duration::ZERO, owner_waits: None };

pub struct SimQueue {
    pub world: Arc<World>,
    pub replica: u32,
}

impl SimQueue {
    fn error(during: &'static str) -> QueueError {
        QueueError::Unreachable { during, source: "a fault of the simulation".into() }
    }

    /// The request's way to the queue. A frozen replica sends nothing until it thaws, and an unreachable queue does
    /// nothing.
    async fn there(&self, during: &'static str) -> Result<(), QueueError> {
        self.world.pause(8).await;
        self.thaw().await;
        if self.world.now() < self.world.lock().trouble.unreachable_until {
            return Err(Self::error(during));
        }
        Ok(())
    }

    /// The answer's way back. The queue has done its work, but the answer may be lost.
    async fn back<T>(&self, during: &'static str, answer: T) -> Result<T, QueueError> {
        self.world.pause(8).await;
        self.thaw().await;
        let deaf = self.world.now() < self.world.lock().trouble.deaf_until;
        if deaf && self.world.below(2) == 0 { Err(Self::error(during)) } else { Ok(answer) }
    }

    fn note(&self, lease: &Lease) {
        let (claimed, claimed_by_queue) = (self.world.now(), self.world.queue.now());
        let held = Held {
            lease: lease.clone(),
            replica: self.replica,
            claimed,
            claimed_by_queue,
            attempt: None,
            is_aborted: false,
        };
        self.world.lock().leases.insert(lease.token, held);
    }

    /// The outcome as a replica with the run's flaw would record it.
    fn flawed(&self, mut ended: Ended<MarkEffect>) -> Ended<MarkEffect> {
        let now = self.world.now();
        let has_just_struck = |fault: &Fault| fault.scope == Scope::Claimer(self.replica) && fault.until > now;
        match (self.world.flaw, ended.verdict) {
            (Some(Flaw::AbortedLeftToRunOut), ABORTED) => ended.token = ClaimToken::from_uuid(Default::default()),
            (Some(Flaw::SuccessForgotten), Verdict::Succeeded)
                if self.world.lock().history.faults.iter().any(has_just_struck) =>
            {
                ended.verdict = ABORTED;
            }
            _ => {}
        }
        ended
    }

    async fn thaw(&self) {
        let until = self.world.lock().trouble.frozen.get(&self.replica).copied().unwrap_or_default();
        tokio::time::sleep(until.saturating_sub(self.world.now())).await;
    }
}

impl Queue for SimQueue {
    type Effect = MarkEffect;

    async fn claim(
        &self,
        channel: &ChannelName,
        slots: NonZeroUsize,
        lease: Duration,
        search: Search,
    ) -> Result<Vec<Lease>, QueueError> {
        self.there("claiming").await?;
        let leases = self.world.queue.claim(channel, slots, lease, search).await?;
        leases.iter().for_each(|lease| self.note(lease));
        if !leases.is_empty() {
            nemesis::reached(&self.world, self.replica, Gap::InClaim);
        }
        let leases = self.back("claiming", leases).await?;
        if !leases.is_empty() {
            nemesis::reached(&self.world, self.replica, Gap::BeforeSend);
        }
        Ok(leases)
    }

    /// Half of the successes, so that both kinds meet every fault.
    fn lets_wait(&self, _: &ChannelName, ended: &Ended<MarkEffect>) -> bool {
        ended.verdict == postrider_actors::Verdict::Succeeded
            && !ended.ordered
            && ended.delivery.as_uuid().as_u128().is_multiple_of(2)
    }

    async fn record(
        &self,
        channel: &ChannelPolicy,
        ended: &[Ended<MarkEffect>],
        options: RecordOptions,
    ) -> Result<Recorded, QueueError> {
        nemesis::reached(&self.world, self.replica, Gap::BeforeRecord);
        self.there("recording outcomes").await?;
        let ended: Vec<_> = ended.iter().map(|one| self.flawed(one.clone())).collect();
        let recorded = self.world.queue.record(channel, &ended, options).await?;
        recorded.successors.iter().for_each(|successor| self.note(&successor.lease));
        nemesis::reached(&self.world, self.replica, Gap::InRecord);
        let recorded = self.back("recording outcomes", recorded).await?;
        for (one, settled) in ended.iter().zip(&recorded.settled) {
            let settlement = Settlement { delivery: one.delivery, token: one.token, settled: *settled };
            self.world.lock().history.settlements.push(settlement);
        }
        nemesis::reached(&self.world, self.replica, Gap::AfterRecord);
        Ok(recorded)
    }

    fn aborted(&self, channel: &ChannelName, tokens: &[ClaimToken]) {
        tokens.iter().for_each(|token| self.world.lock().leases.get_mut(token).unwrap().is_aborted = true);
        if self.world.flaw == Some(Flaw::KeyFreedAtOnce) {
            let with_delivery = |token: &ClaimToken| (self.world.lock().leases[token].lease.delivery.id, *token);
            let leases: Vec<_> = tokens.iter().map(with_delivery).collect();
            let (queue, channel) = (Arc::clone(&self.world.queue), channel.clone());
            tokio::spawn(async move { queue.give_back(&channel, &leases).await });
        }
    }

    async fn give_back(&self, channel: &ChannelName, leases: &[(DeliveryId, ClaimToken)]) -> Result<(), QueueError> {
        self.there("giving leases back").await?;
        if self.world.flaw != Some(Flaw::UnstartedLeftToRunOut) {
            self.world.queue.give_back(channel, leases).await?;
        }
        self.back("giving leases back", ()).await
    }

    async fn clean_up(&self, retention: &Retention) -> Result<CleanedUp, QueueError> {
        self.there("cleaning up").await?;
        let cleaned = self.world.queue.clean_up(retention).await?;
        self.back("cleaning up", cleaned).await
    }

    async fn count_pending(&self, channels: &[ChannelName]) -> Result<Vec<PendingCount>, QueueError> {
        self.there("counting").await?;
        let counts = self.world.queue.count_pending(channels).await?;
        self.back("counting", counts).await
    }

    async fn audit(&self, policy: &AuditPolicy) -> Result<Vec<FindingCount>, QueueError> {
        self.there("auditing").await?;
        let found = self.world.queue.audit(policy).await?;
        self.back("auditing", found).await
    }
}

#[derive(Clone)]
pub struct Receiver {
    pub world: Arc<World>,
    pub worker: Worker,
    pub send_timeout: Duration,
}

impl Receiver {
    /// Records the receipt of a message. A message that was sent arrives even if its sender has died since.
    fn arrives(&self, lease: &Lease, answer: Answer, late: bool) {
        let (delivery, attempt) = (lease.delivery.id, lease.attempt);
        let at = self.world.now();
        let mut shared = self.world.lock();
        // No queue can prevent a late first arrival from a process that stood still past its lease, so it is left out.
        let known = shared.history.receipts.iter().any(|receipt| receipt.delivery == delivery);
        if !late || known {
            let content = u64::from_be_bytes(delivery.as_uuid().as_bytes()[8..].try_into().unwrap());
            shared.history.receipts.push(Receipt { delivery, attempt, worker: self.worker, content, at, answer });
        }
    }

    /// True if the queue's clock has leapt ahead since `claimed`. The leap ended the lease without the worker's
    /// knowledge, so the message is treated as lost on the way.
    fn outrun(&self, claimed: Duration) -> bool {
        self.world.lock().trouble.leapt.is_some_and(|leapt| leapt >= claimed)
    }

    fn frozen_for(&self) -> Duration {
        let until = self.world.lock().trouble.frozen.get(&self.worker.replica).copied().unwrap_or_default();
        until.saturating_sub(self.world.now())
    }
}

/// Notes an attempt when it drops, so that an aborted one is noted too.
struct Watched<'a> {
    receiver: &'a Receiver,
    token: ClaimToken,
    began: Duration,
    end: End,
}

impl Watched<'_> {
    fn returns(mut self, outcome: Outcome) {
        self.end = if outcome == Outcome::Succeeded { End::Succeeded } else { End::Otherwise };
    }
}

impl Drop for Watched<'_> {
    fn drop(&mut self) {
        let Receiver { world, send_timeout, .. } = self.receiver;
        let end = if std::thread::panicking() { End::Otherwise } else { self.end };
        let attempt = Attempt { began: self.began, deadline: self.began + *send_timeout, ended: world.now(), end };
        world.lock().leases.get_mut(&self.token).unwrap().attempt = Some(attempt);
    }
}

#[async_trait]
impl Transport<MarkEffect> for Receiver {
    async fn attempt(&self, lease: &Lease) -> Attempted<MarkEffect> {
        let watched = Watched { receiver: self, token: lease.token, began: self.world.now(), end: End::Dropped };
        let attempted = self.answer(lease).await;
        watched.returns(attempted.outcome);
        attempted
    }
}

impl Receiver {
    async fn answer(&self, lease: &Lease) -> Attempted<MarkEffect> {
        let world = &self.world;
        let claimed = world.lock().leases[&lease.token].claimed;
        nemesis::reached(world, self.worker.replica, Gap::MidSend);
        let act = world.below(100);
        if act < 4 {
            return Outcome::Deferred { reason: Reason::UnreadablePayload, wait: millis(100 + world.below(3_000)) }
                .into();
        }
        world.pause(150).await;
        let stalled = self.frozen_for();
        if !stalled.is_zero() {
            // The message leaves when the replica thaws. The attempt itself ends at the send timeout.
            let stalled_sender = self.clone();
            let stalled_lease = lease.clone();
            tokio::spawn(async move {
                tokio::time::sleep(stalled).await;
                // An attempt begins in the first half of its lease at the latest.
                let late = stalled > LEASE / 2 || stalled_sender.outrun(claimed);
                stalled_sender.arrives(&stalled_lease, Answer::Nothing, late);
            });
            return std::future::pending().await;
        }
        let receiver_is_ill = world.now() < world.lock().trouble.receiver_until;
        let over = world.lock().trouble.over;
        let act = if over {
            99
        } else if receiver_is_ill {
            act % 50
        } else {
            act
        };
        let answer = match act {
            0..=13 => Answer::Nothing,
            14..=24 => Answer::Retry,
            25..=30 => Answer::Refuse,
            _ => Answer::Success,
        };
        if self.outrun(claimed) {
            return std::future::pending().await;
        }
        self.arrives(lease, answer, false);
        match act {
            // The answer is lost: the connection breaks, no answer comes, or the transport panics.
            0..=4 => return Outcome::retry(Reason::Connection).into(),
            5..=10 => std::future::pending().await,
            11..=13 => std::panic::resume_unwind(Box::new("a transport that panics")),
            _ => {}
        }
        world.pause(50).await;
        tokio::time::sleep(self.frozen_for()).await;
        nemesis::reached(world, self.worker.replica, Gap::AfterAnswer);
        match answer {
            Answer::Success => Outcome::Succeeded.into(),
            Answer::Refuse => Outcome::failed(Reason::Protocol).into(),
            Answer::Retry | Answer::Nothing => Outcome::retry(Reason::Connection).into(),
        }
    }
}
