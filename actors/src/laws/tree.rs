//! The laws of the actor tree on a queue. Each law is a guarantee, and its name is the name of the test that runs it.
#![allow(missing_docs, clippy::unwrap_used, clippy::panic)]

use std::collections::{HashMap, HashSet};
use std::num::NonZeroUsize;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::edges::TransportBug;
use super::{Harness, Wish, channel, channel_named, wishes};
use crate::backoff::{Backoff, Jitter};
use crate::child::{ChildId, SenderIndex};
use crate::config::{EngineConfig, RestartIntensity};
use crate::engine::{Engine, EngineChannel};
use crate::health::{ActorState, RestartReason};
use crate::ids::DeliveryId;
use crate::outcome::{Attempted, Outcome, Status};
use crate::ports::{Lease, Queue, Transport};
use crate::reason::Reason;

/// The longest wait for an event. Only a law that fails waits this long.
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);
/// The send timeout of the laws that wait for it. An attempt that answers at once never exceeds it.
pub(super) const SHORT_SEND_TIMEOUT: Duration = Duration::from_millis(300);
const LEASE_DURATION: Duration = Duration::from_secs(600);
pub(super) const RETRY_WAIT: Duration = Duration::from_secs(300);

/// No lease and no timeout ends by itself during a law, however slow the machine is.
pub(super) fn config() -> EngineConfig {
    EngineConfig {
        lease: LEASE_DURATION,
        send_timeout: WAIT_TIMEOUT * 2,
        recording_margin: WAIT_TIMEOUT,
        queue_timeout: WAIT_TIMEOUT,
        poll_interval: Duration::from_millis(50),
        shutdown_deadline: WAIT_TIMEOUT * 2,
        restart_intensity: RestartIntensity {
            first_wait: Duration::from_millis(10),
            cap: Duration::from_millis(100),
            ..RestartIntensity::default()
        },
        ..EngineConfig::default()
    }
}

/// A retry comes only when the law moves the clock. A wait with jitter could be near zero.
pub(super) fn long_backoff_config() -> EngineConfig {
    EngineConfig {
        backoff: Backoff { first: RETRY_WAIT, cap: RETRY_WAIT },
        jitter: Jitter::from_fn(|| 0.0),
        ..config()
    }
}

/// For a law whose shutdown lasts until its deadline.
fn short_shutdown_config() -> EngineConfig {
    EngineConfig { send_timeout: SHORT_SEND_TIMEOUT, shutdown_deadline: SHORT_SEND_TIMEOUT, ..config() }
}

/// The receiver's reaction to an attempt.
#[derive(Debug, Clone, Copy)]
pub(super) enum ReceiverAction {
    Respond(Outcome),
    /// Answers with success when the gate has a permit.
    Wait,
    /// Never answers.
    Stall,
    Panic,
    /// Fails in the transport's code.
    Poison(TransportBug),
}

/// A receiver that follows a script and logs the attempts.
pub(super) struct ScriptedReceiver {
    script: Box<dyn Fn(&Lease) -> ReceiverAction + Send + Sync>,
    gate: Semaphore,
    log: Mutex<Vec<(DeliveryId, u32)>>,
    in_flight: AtomicUsize,
    max_in_flight: AtomicUsize,
    busy_keys: Mutex<HashSet<String>>,
}

impl ScriptedReceiver {
    pub(super) fn new(script: impl Fn(&Lease) -> ReceiverAction + Send + Sync + 'static) -> Arc<Self> {
        Arc::new(Self {
            script: Box::new(script),
            gate: Semaphore::new(0),
            log: Mutex::default(),
            in_flight: AtomicUsize::new(0),
            max_in_flight: AtomicUsize::new(0),
            busy_keys: Mutex::default(),
        })
    }

    fn attempt_log(&self) -> Vec<(DeliveryId, u32)> {
        self.log.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(super) fn attempt_count(&self, delivery: DeliveryId) -> usize {
        self.attempt_log().iter().filter(|(sent, _)| *sent == delivery).count()
    }

    pub(super) fn in_flight(&self) -> usize {
        self.in_flight.load(Ordering::SeqCst)
    }

    /// Lets this many waiting attempts end.
    pub(super) fn unblock(&self, attempts: usize) {
        self.gate.add_permits(attempts);
    }
}

/// Marks an attempt as ended when it drops, so that aborted attempts count too.
struct InFlightGuard<'a>(&'a ScriptedReceiver, Option<String>);

impl Drop for InFlightGuard<'_> {
    fn drop(&mut self) {
        self.0.in_flight.fetch_sub(1, Ordering::SeqCst);
        if let Some(key) = &self.1 {
            self.0.busy_keys.lock().unwrap_or_else(PoisonError::into_inner).remove(key);
        }
    }
}

#[async_trait]
impl<E: Send + Sync + 'static> Transport<E> for ScriptedReceiver {
    async fn attempt(&self, lease: &Lease) -> Attempted<E> {
        let key = lease.delivery.ordering_key.clone();
        if let Some(key) = &key {
            let alone = self.busy_keys.lock().unwrap_or_else(PoisonError::into_inner).insert(key.clone());
            assert!(alone, "two attempts of one key at a time");
        }
        let now = self.in_flight.fetch_add(1, Ordering::SeqCst) + 1;
        self.max_in_flight.fetch_max(now, Ordering::SeqCst);
        let _in_flight = InFlightGuard(self, key);
        self.log.lock().unwrap_or_else(PoisonError::into_inner).push((lease.delivery.id, lease.attempt));
        match (self.script)(lease) {
            ReceiverAction::Respond(outcome) => outcome.into(),
            ReceiverAction::Wait => {
                self.gate.acquire().await.unwrap().forget();
                Outcome::Succeeded.into()
            }
            ReceiverAction::Stall => std::future::pending().await,
            ReceiverAction::Panic => panic!("a transport that panics"),
            ReceiverAction::Poison(poison) => poison.trigger().await.into(),
        }
    }
}

pub(super) async fn eventually(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let deadline = Instant::now() + WAIT_TIMEOUT;
    while !holds().await {
        assert!(Instant::now() < deadline, "not in time: {what}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

pub(super) async fn start_engine<H: Harness>(
    harness: &H,
    receiver: &Arc<ScriptedReceiver>,
    config: EngineConfig,
) -> Engine {
    let transport: Arc<dyn Transport<<H::Queue as Queue>::Effect>> = receiver.clone();
    let channels =
        [channel(), channel_named("other")].map(|policy| EngineChannel { policy, transport: Arc::clone(&transport) });
    Engine::start(harness.queue(), channels.into(), config, None).await.unwrap()
}

pub(super) async fn wait_for_status<H: Harness>(harness: &H, ids: &[DeliveryId], status: Status) {
    for id in ids {
        eventually(&format!("{} deliveries become {status}", ids.len()), async || {
            harness.look(*id).await.is_some_and(|row| row.status == status)
        })
        .await;
    }
}

pub(super) async fn wait_for_last_error<H: Harness>(harness: &H, id: DeliveryId, reason: Reason) {
    eventually(&format!("{reason} is recorded"), async || {
        harness.look(id).await.is_some_and(|row| row.last_error == Some(reason))
    })
    .await;
}

pub(super) fn total_restarts(engine: &Engine) -> u64 {
    engine.health().actors.iter().map(|actor| actor.restarts).sum()
}

pub(super) fn sender_id(index: usize) -> ChildId {
    ChildId::Sender(channel().name, SenderIndex::BOTH[index])
}

pub(super) fn claimer_id() -> ChildId {
    ChildId::Claimer(channel().name)
}

pub async fn everything_recorded_is_sent_once_when_nothing_fails<H: Harness>(harness: H) {
    let receiver = ScriptedReceiver::new(|_| ReceiverAction::Respond(Outcome::Succeeded));
    let slots_per_sender = NonZeroUsize::new(8).unwrap();
    let engine = start_engine(&harness, &receiver, EngineConfig { slots_per_sender, ..config() }).await;
    let mut ids = harness.record(wishes(30, None)).await;
    engine.hint(&channel().name);
    ids.extend(harness.record(wishes(10, Some("key"))).await);
    wait_for_status(&harness, &ids, Status::Succeeded).await;
    assert_eq!(receiver.attempt_log().len(), 40);
    assert!(ids.iter().all(|id| receiver.attempt_count(*id) == 1));
    assert!(engine.health().is_well());
    engine.shut_down().await;
}

pub async fn deliveries_of_a_key_reach_the_receiver_one_at_a_time_in_commit_order<H: Harness>(harness: H) {
    // Every third attempt has to be repeated. The receiver itself refuses two attempts of a key at once.
    let count = AtomicUsize::new(0);
    let receiver = ScriptedReceiver::new(move |_| match count.fetch_add(1, Ordering::SeqCst) % 3 {
        2 => ReceiverAction::Respond(Outcome::retry(Reason::Connection)),
        _ => ReceiverAction::Respond(Outcome::Succeeded),
    });
    let slots_per_sender = NonZeroUsize::new(8).unwrap();
    let backoff = Backoff { first: Duration::from_millis(50), cap: Duration::from_millis(50) };
    let engine = start_engine(&harness, &receiver, EngineConfig { slots_per_sender, backoff, ..config() }).await;
    let mut by_key: HashMap<&str, Vec<DeliveryId>> = HashMap::new();
    for round in 0..4 {
        for key in ["a", "b", "c"] {
            let ids = harness.record(wishes(1 + round % 2, Some(key))).await;
            by_key.entry(key).or_default().extend(ids);
        }
    }
    let all: Vec<DeliveryId> = by_key.values().flatten().copied().collect();
    wait_for_status(&harness, &all, Status::Succeeded).await;
    let mut first_receipts = receiver.attempt_log();
    let mut seen = HashSet::new();
    first_receipts.retain(|(id, _)| seen.insert(*id));
    for ids in by_key.values() {
        let received: Vec<_> = first_receipts.iter().map(|(id, _)| *id).filter(|id| ids.contains(id)).collect();
        assert_eq!(received, *ids);
    }
    engine.shut_down().await;
}

pub async fn the_next_of_a_key_goes_out_as_soon_as_its_head_has_ended<H: Harness>(harness: H) {
    let receiver = ScriptedReceiver::new(|_| ReceiverAction::Respond(Outcome::Succeeded));
    let rarely = EngineConfig { poll_interval: Duration::from_secs(3600), ..config() };
    let engine = start_engine(&harness, &receiver, rarely).await;
    eventually("the first look is over", async || engine.health().is_well()).await;
    let ids = harness.record(wishes(6, Some("key"))).await;
    engine.hint(&channel().name);
    wait_for_status(&harness, &ids, Status::Succeeded).await;
    engine.shut_down().await;
}

pub async fn busy_keys_never_shut_other_deliveries_out<H: Harness>(harness: H) {
    let receiver = ScriptedReceiver::new(|_| ReceiverAction::Wait);
    harness.record([wishes(20, Some("a")), wishes(20, Some("b"))].concat()).await;
    let engine = start_engine(&harness, &receiver, config()).await;
    eventually("the keys have both slots", async || receiver.in_flight() == 2).await;
    let other = harness.record(wishes(1, None)).await;
    receiver.unblock(1);
    eventually("a third attempt begins", async || receiver.attempt_log().len() == 3).await;
    assert_eq!(receiver.attempt_count(other[0]), 1, "it was ready before the key's next delivery");
    receiver.unblock(100);
    engine.shut_down().await;
}

pub async fn many_busy_keys_are_sent_once_and_within_the_slots<H: Harness>(harness: H) {
    let receiver = ScriptedReceiver::new(|lease| match lease.delivery.ordering_key {
        Some(_) => ReceiverAction::Respond(Outcome::Succeeded),
        None => ReceiverAction::Wait,
    });
    let ids = harness.record((0..12).flat_map(|key| wishes(12, Some(&key.to_string()))).collect()).await;
    // Small batches make the claimer record two of them at once.
    let (slots_per_sender, batch) = (NonZeroUsize::new(8).unwrap(), NonZeroUsize::new(3).unwrap());
    let engine = start_engine(&harness, &receiver, EngineConfig { slots_per_sender, batch, ..config() }).await;
    wait_for_status(&harness, &ids, Status::Succeeded).await;
    assert_eq!(receiver.attempt_log().len(), ids.len());
    harness.record(wishes(40, None)).await;
    eventually("no slot was lost", async || receiver.in_flight() >= 16).await;
    receiver.unblock(40);
    engine.shut_down().await;
    assert_eq!(receiver.max_in_flight.load(Ordering::SeqCst), 16);
}

pub async fn a_key_goes_on_at_once_after_an_attempt_that_gave_its_slot_away<H: Harness>(harness: H) {
    struct LeaseExtendingTransport;

    #[async_trait]
    impl<E: Send + Sync + 'static> Transport<E> for LeaseExtendingTransport {
        async fn attempt(&self, lease: &Lease) -> Attempted<E> {
            lease.running().extend(Instant::now(), LEASE_DURATION / 2);
            tokio::task::yield_now().await;
            Outcome::Succeeded.into()
        }
    }

    let ids = harness.record(wishes(6, Some("key"))).await;
    let channels = vec![EngineChannel { policy: channel(), transport: Arc::new(LeaseExtendingTransport) }];
    let rarely = EngineConfig { poll_interval: Duration::from_secs(3600), ..config() };
    let engine = Engine::start(harness.queue(), channels, rarely, None).await.unwrap();
    wait_for_status(&harness, &ids, Status::Succeeded).await;
    engine.shut_down().await;
}

pub async fn no_more_is_claimed_than_there_are_free_slots<H: Harness>(harness: H) {
    let receiver = ScriptedReceiver::new(|_| ReceiverAction::Wait);
    let engine = start_engine(&harness, &receiver, config()).await;
    let ids = harness.record(wishes(7, None)).await;
    eventually("both senders are busy", async || receiver.in_flight() == 2).await;
    // Polls go on during this time, but must claim nothing.
    tokio::time::sleep(config().poll_interval * 5).await;
    let mut claimed = 0;
    for id in &ids {
        claimed += harness.look(*id).await.unwrap().attempts;
    }
    assert_eq!(claimed, 2);
    receiver.gate.add_permits(ids.len());
    wait_for_status(&harness, &ids, Status::Succeeded).await;
    assert_eq!(receiver.max_in_flight.load(Ordering::SeqCst), 2);
    engine.shut_down().await;
}

pub async fn a_retried_delivery_keeps_its_id_and_counts_its_attempts<H: Harness>(harness: H) {
    let receiver = ScriptedReceiver::new(|lease| match lease.attempt {
        1 => ReceiverAction::Respond(Outcome::retry(Reason::Connection)),
        2 => ReceiverAction::Respond(Outcome::retry(Reason::Timeout)),
        _ => ReceiverAction::Respond(Outcome::Succeeded),
    });
    let engine = start_engine(&harness, &receiver, long_backoff_config()).await;
    let id = harness.record(wishes(1, None)).await[0];
    for (attempt, reason) in [(1, Reason::Connection), (2, Reason::Timeout)] {
        wait_for_last_error(&harness, id, reason).await;
        assert_eq!(receiver.attempt_count(id), attempt);
        harness.let_pass(RETRY_WAIT).await;
    }
    wait_for_status(&harness, &[id], Status::Succeeded).await;
    assert_eq!(receiver.attempt_log(), [(id, 1), (id, 2), (id, 3)]);
    engine.shut_down().await;
}

pub async fn a_delivery_past_max_age_fails_unsent<H: Harness>(harness: H) {
    let id = harness.record(wishes(1, None)).await[0];
    harness.let_pass(channel().max_age + Duration::from_secs(1)).await;
    let receiver = ScriptedReceiver::new(|_| ReceiverAction::Respond(Outcome::Succeeded));
    let engine = start_engine(&harness, &receiver, config()).await;
    wait_for_status(&harness, &[id], Status::Failed).await;
    assert_eq!(harness.look(id).await.unwrap().last_error, Some(Reason::Expired));
    assert_eq!(receiver.attempt_log(), []);
    engine.shut_down().await;
}

pub async fn a_stalled_receiver_is_retried_once_its_time_is_spent<H: Harness>(harness: H) {
    let receiver = ScriptedReceiver::new(|lease| {
        if lease.attempt == 1 { ReceiverAction::Stall } else { ReceiverAction::Respond(Outcome::Succeeded) }
    });
    let id = harness.record(wishes(1, None)).await[0];
    let began = Instant::now();
    let engine =
        start_engine(&harness, &receiver, EngineConfig { send_timeout: SHORT_SEND_TIMEOUT, ..long_backoff_config() })
            .await;
    eventually("the attempt ends", async || receiver.attempt_count(id) == 1 && receiver.in_flight() == 0).await;
    assert!(began.elapsed() >= SHORT_SEND_TIMEOUT, "not before");
    wait_for_last_error(&harness, id, Reason::Timeout).await;
    assert_eq!(harness.look(id).await.unwrap().status, Status::Pending);
    engine.shut_down().await;
}

pub async fn a_panic_fails_its_attempt_alone_and_frees_its_slot<H: Harness>(harness: H) {
    let ids = harness.record(wishes(20, None)).await;
    let poison = ids[..3].to_vec();
    let receiver = ScriptedReceiver::new(move |lease| match poison.contains(&lease.delivery.id) {
        true => ReceiverAction::Panic,
        false => ReceiverAction::Respond(Outcome::Succeeded),
    });
    let engine = start_engine(&harness, &receiver, config()).await;
    wait_for_status(&harness, &ids[3..], Status::Succeeded).await;
    for id in &ids[..3] {
        wait_for_last_error(&harness, *id, Reason::Panicked).await;
    }
    eventually("every slot is free", async || engine.health().actors.iter().all(|actor| actor.in_flight == 0)).await;
    assert_eq!(total_restarts(&engine), 0, "no actor pays for it");
    engine.shut_down().await;
}

pub async fn a_sender_that_dies_aborts_its_attempt_and_another_sends_again_under_the_same_id<H: Harness>(harness: H) {
    let receiver = ScriptedReceiver::new(|lease| {
        if lease.attempt == 1 { ReceiverAction::Stall } else { ReceiverAction::Respond(Outcome::Succeeded) }
    });
    let engine = start_engine(&harness, &receiver, config()).await;
    let ids = harness.record(wishes(2, None)).await;
    eventually("both attempts are under way", async || receiver.in_flight() == 2).await;
    engine.kill(&sender_id(0));
    engine.kill(&sender_id(1));
    eventually("the attempts are aborted", async || receiver.in_flight() == 0).await;
    eventually("the senders are there again", async || {
        let health = engine.health();
        [sender_id(0), sender_id(1)].iter().all(|child| {
            let actor = health.actor(child).unwrap();
            actor.restarts == 1 && actor.state == ActorState::Running
        })
    })
    .await;
    assert_eq!(engine.health().actor(&sender_id(0)).unwrap().last_restart, Some(RestartReason::Killed));
    wait_for_status(&harness, &ids, Status::Succeeded).await;
    assert!(ids.iter().all(|id| receiver.attempt_count(*id) == 2));
    engine.shut_down().await;
}

pub async fn a_claimer_that_dies_loses_no_outcome<H: Harness>(harness: H) {
    let receiver = ScriptedReceiver::new(|_| ReceiverAction::Wait);
    let engine = start_engine(&harness, &receiver, config()).await;
    let ids = harness.record(wishes(2, None)).await;
    eventually("both attempts are under way", async || receiver.in_flight() == 2).await;
    // One outcome arrives while the claimer is dead or dying, the other when its successor runs.
    engine.kill(&claimer_id());
    receiver.gate.add_permits(1);
    eventually("the claimer is there again", async || {
        let health = engine.health();
        let claimer = health.actor(&claimer_id()).unwrap();
        claimer.restarts == 1 && claimer.state == ActorState::Running
    })
    .await;
    receiver.gate.add_permits(1);
    wait_for_status(&harness, &ids, Status::Succeeded).await;
    assert!(ids.iter().all(|id| receiver.attempt_count(*id) == 1), "none was sent twice");
    let more = harness.record(wishes(2, None)).await;
    receiver.gate.add_permits(2);
    wait_for_status(&harness, &more, Status::Succeeded).await;
    engine.shut_down().await;
}

pub async fn a_delivery_that_an_operator_retries_in_mid_attempt_loses_no_slot<H: Harness>(harness: H) {
    let receiver = ScriptedReceiver::new(|_| ReceiverAction::Wait);
    let slots_per_sender = NonZeroUsize::new(2).unwrap();
    let engine = start_engine(&harness, &receiver, EngineConfig { slots_per_sender, ..config() }).await;
    let ids = harness.record(wishes(3, None)).await;
    eventually("all are under way", async || receiver.in_flight() == 3).await;
    assert!(harness.cancel(ids[0]).await && harness.retry(ids[0]).await);
    eventually("it is under way twice", async || receiver.in_flight() == 4).await;
    receiver.gate.add_permits(4);
    wait_for_status(&harness, &ids, Status::Succeeded).await;
    eventually("every slot is free", async || engine.health().actors.iter().all(|actor| actor.in_flight == 0)).await;
    let more = harness.record(wishes(8, None)).await;
    eventually("all four slots are used", async || receiver.in_flight() == 4).await;
    receiver.gate.add_permits(8);
    wait_for_status(&harness, &more, Status::Succeeded).await;
    engine.shut_down().await;
}

pub async fn an_unreachable_queue_is_a_state_and_restarts_nothing<H: Harness>(harness: H) {
    let receiver = ScriptedReceiver::new(|_| ReceiverAction::Wait);
    let engine = start_engine(&harness, &receiver, config()).await;
    let id = harness.record(wishes(1, None)).await[0];
    eventually("the attempt is under way", async || receiver.in_flight() == 1).await;
    harness.set_reachable(false).await;
    receiver.gate.add_permits(1);
    eventually("the outage is seen", async || {
        engine.health().channels.iter().all(|channel| channel.state == ActorState::DatabaseUnreachable)
    })
    .await;
    assert!(!engine.health().is_well());
    assert_eq!(total_restarts(&engine), 0);
    harness.set_reachable(true).await;
    wait_for_status(&harness, &[id], Status::Succeeded).await;
    assert_eq!(receiver.attempt_count(id), 1, "its outcome was kept while the lease lasted");
    let more = harness.record(wishes(1, None)).await;
    receiver.gate.add_permits(1);
    wait_for_status(&harness, &more, Status::Succeeded).await;
    eventually("all is well again", async || engine.health().is_well()).await;
    assert_eq!(total_restarts(&engine), 0);
    engine.shut_down().await;
}

fn is_channel_down(engine: &Engine) -> bool {
    engine.health().channels.iter().any(|health| health.channel == channel().name && health.state == ActorState::Down)
}

/// Starts an engine, and kills its claimer until the channel is down for the time `cap`.
async fn start_and_bring_down<H: Harness>(harness: &H, receiver: &Arc<ScriptedReceiver>, cap: Duration) -> Engine {
    let restart_intensity = RestartIntensity { cap, ..config().restart_intensity };
    let config = EngineConfig { restart_intensity, ..short_shutdown_config() };
    let engine = start_engine(harness, receiver, config).await;
    eventually("the channel is down", async || {
        engine.kill(&claimer_id());
        is_channel_down(&engine)
    })
    .await;
    engine
}

pub async fn past_the_restart_limit_a_channel_is_down_and_the_others_run<H: Harness>(harness: H) {
    let receiver = ScriptedReceiver::new(|_| ReceiverAction::Respond(Outcome::Succeeded));
    let engine = start_and_bring_down(&harness, &receiver, Duration::from_secs(3600)).await;
    let other = vec![Wish { channel: channel_named("other").name, ordering_key: None }; 3];
    let others = harness.record(other).await;
    wait_for_status(&harness, &others, Status::Succeeded).await;
    assert!(is_channel_down(&engine), "still, while the others deliver");
    engine.shut_down().await;
    // The channel is restarted again, and works once the kills stop.
    let engine = start_and_bring_down(&harness, &receiver, Duration::from_millis(200)).await;
    let ids = harness.record(wishes(3, None)).await;
    wait_for_status(&harness, &ids, Status::Succeeded).await;
    engine.shut_down().await;
}

pub async fn shutdown_lets_attempts_finish_and_records_them<H: Harness>(harness: H) {
    let receiver = ScriptedReceiver::new(|_| ReceiverAction::Wait);
    let engine = start_engine(&harness, &receiver, config()).await;
    let ids = harness.record(wishes(5, None)).await;
    eventually("both attempts are under way", async || receiver.in_flight() == 2).await;
    let stopping = tokio::spawn({
        let engine = engine.clone();
        async move { engine.shut_down().await }
    });
    eventually("it drains", async || engine.health().actors.iter().any(|actor| actor.state == ActorState::Draining))
        .await;
    receiver.gate.add_permits(5);
    assert_eq!(stopping.await.unwrap().aborted_attempts, 0);
    assert!(engine.has_ended(), "when it is answered, it is over");
    let mut statuses = Vec::new();
    for id in &ids {
        let row = harness.look(*id).await.unwrap();
        statuses.push((row.status, row.attempts));
    }
    statuses.sort();
    let (pending, succeeded) = ((Status::Pending, 0), (Status::Succeeded, 1));
    assert_eq!(
        statuses,
        [pending, pending, pending, succeeded, succeeded],
        "what was begun is recorded, no more is begun"
    );
    assert!(engine.health().actors.iter().all(|actor| actor.state == ActorState::Stopped));
}

pub async fn shutdown_is_bounded_though_the_queue_is_unreachable<H: Harness>(harness: H) {
    /// Lets an attempt outlast the send timeout, which cannot be longer than the shutdown deadline.
    struct ExtendedTimeoutTransport(Arc<ScriptedReceiver>);

    #[async_trait]
    impl<E: Send + Sync + 'static> Transport<E> for ExtendedTimeoutTransport {
        async fn attempt(&self, lease: &Lease) -> Attempted<E> {
            lease.running().keep_slot();
            lease.running().extend(Instant::now(), LEASE_DURATION / 2);
            Transport::<E>::attempt(&*self.0, lease).await
        }
    }

    let receiver = ScriptedReceiver::new(|_| ReceiverAction::Wait);
    let channels =
        vec![EngineChannel { policy: channel(), transport: Arc::new(ExtendedTimeoutTransport(Arc::clone(&receiver))) }];
    let engine = Engine::start(harness.queue(), channels, short_shutdown_config(), None).await.unwrap();
    let id = harness.record(wishes(1, None)).await[0];
    eventually("the attempt is under way", async || receiver.in_flight() == 1).await;
    harness.set_reachable(false).await;
    receiver.gate.add_permits(1);
    eventually("the attempt has ended", async || receiver.in_flight() == 0).await;
    let began = Instant::now();
    let report = engine.shut_down().await;
    assert!(began.elapsed() < WAIT_TIMEOUT, "bounded by the deadline, not by the lease");
    assert_eq!(report.aborted_attempts, 1, "its outcome could not be recorded");
    harness.set_reachable(true).await;
    assert_eq!(harness.look(id).await.unwrap().status, Status::Pending, "so its lease runs out and another sends it");
}

pub async fn shutdown_twice_is_one_shutdown<H: Harness>(harness: H) {
    let receiver = ScriptedReceiver::new(|_| ReceiverAction::Respond(Outcome::Succeeded));
    let engine = start_engine(&harness, &receiver, config()).await;
    let (one, two) = tokio::join!(engine.shut_down(), engine.shut_down());
    assert_eq!(one, two);
    assert_eq!(engine.shut_down().await.aborted_attempts, 0);
    assert!(engine.has_ended());
}

pub async fn the_supervisors_end_ends_every_actor<H: Harness>(harness: H) {
    let receiver = ScriptedReceiver::new(|_| ReceiverAction::Stall);
    let engine = start_engine(&harness, &receiver, config()).await;
    harness.record(wishes(2, None)).await;
    eventually("both attempts are under way", async || receiver.in_flight() == 2).await;
    engine.kill(&ChildId::Supervisor);
    engine.ended().await;
    eventually("nothing is left running", async || receiver.in_flight() == 0).await;
    assert!(engine.health().actors.iter().all(|actor| actor.state == ActorState::Stopped));
    assert_eq!(engine.shut_down().await.aborted_attempts, 0);
}
