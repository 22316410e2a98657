//! The supervisor replaces a claimer whose call to the queue is stuck. The test needs real time, because the call
//! blocks a real thread.
#![allow(clippy::unwrap_used)]

mod loud;

use std::num::NonZeroUsize;
use std::sync::{Arc, Mutex, mpsc};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use postrider_actors::laws::{Harness, Wish, channel, channel_named, wishes};
use postrider_actors::model::{MarkEffect, Model, ModelQueue};
use postrider_actors::{
    ActorState, Attempted, AuditPolicy, ChannelName, ChannelPolicy, ChildId, ClaimToken, CleanedUp, DeliveryId, Ended,
    Engine, EngineChannel, EngineConfig, FindingCount, Lease, Outcome, PendingCount, Queue, QueueError, RecordOptions,
    Recorded, RestartReason, Retention, Search, Status, Transport,
};
use tokio::sync::Semaphore;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

use crate::loud::Loud;

const SOON: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Call {
    Claim,
    /// A claim that has taken its leases.
    FruitfulClaim,
    Record,
}

/// A queue that blocks the thread of one call for [`channel`], past any deadline, when the test asks for it.
struct Blocking {
    queue: Arc<ModelQueue>,
    next_waits_for: Mutex<Option<(Call, mpsc::Receiver<()>)>>,
}

impl Blocking {
    fn block(&self, call: Call, channel_name: &ChannelName) {
        let of_it = *channel_name == channel().name;
        let waits_for = self.next_waits_for.lock().unwrap().take_if(|(next, _)| of_it && *next == call);
        if let Some((_, let_go)) = waits_for {
            // Use `block_in_place`, because this thread may be the one that runs tokio's timers and sockets.
            tokio::task::block_in_place(|| let_go.recv_timeout(SOON * 2)).unwrap();
        }
    }
}

impl Queue for Blocking {
    type Effect = MarkEffect;

    async fn claim(
        &self,
        channel_name: &ChannelName,
        slots: NonZeroUsize,
        lease: Duration,
        search: Search,
    ) -> Result<Vec<Lease>, QueueError> {
        self.block(Call::Claim, channel_name);
        let leases = self.queue.claim(channel_name, slots, lease, search).await?;
        if !leases.is_empty() {
            self.block(Call::FruitfulClaim, channel_name);
        }
        Ok(leases)
    }

    async fn record(
        &self,
        channel: &ChannelPolicy,
        ended: &[Ended<MarkEffect>],
        _: RecordOptions,
    ) -> Result<Recorded, QueueError> {
        self.block(Call::Record, &channel.name);
        self.queue.record(channel, ended, RecordOptions::default()).await
    }

    async fn give_back(&self, channel: &ChannelName, leases: &[(DeliveryId, ClaimToken)]) -> Result<(), QueueError> {
        self.queue.give_back(channel, leases).await
    }

    async fn clean_up(&self, retention: &Retention) -> Result<CleanedUp, QueueError> {
        self.queue.clean_up(retention).await
    }

    async fn count_pending(&self, channels: &[ChannelName]) -> Result<Vec<PendingCount>, QueueError> {
        self.queue.count_pending(channels).await
    }

    async fn audit(&self, policy: &AuditPolicy) -> Result<Vec<FindingCount>, QueueError> {
        self.queue.audit(policy).await
    }
}

/// Succeeds when the gate has a permit. Deliveries of the channel `other` need none.
struct Gated {
    gate: Semaphore,
    sent: Mutex<Vec<DeliveryId>>,
}

#[async_trait]
impl Transport<MarkEffect> for Gated {
    async fn attempt(&self, lease: &Lease) -> Attempted<MarkEffect> {
        self.sent.lock().unwrap().push(lease.delivery.id);
        if lease.delivery.channel == channel().name {
            self.gate.acquire().await.unwrap().forget();
        }
        Outcome::Succeeded.into()
    }
}

async fn eventually(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let began = Instant::now();
    while !holds().await {
        assert!(began.elapsed() < SOON, "not in time: {what}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

async fn succeed(model: &Model, ids: &[DeliveryId]) {
    for id in ids {
        eventually("it is delivered", async || {
            model.look(*id).await.is_some_and(|look| look.status == Status::Succeeded)
        })
        .await;
    }
}

/// One test covers all calls, because the log is shared by the whole process.
#[tokio::test(flavor = "multi_thread", worker_threads = 6)]
async fn a_claimer_with_a_stuck_call_is_replaced_and_nothing_is_sent_twice() {
    let loud = Loud::default();
    tracing_subscriber::registry().with(loud.clone()).init();
    tokio::join!(blocked(Call::Claim), blocked(Call::Record), blocked_with_a_lease());
    let said = loud.said();
    assert_eq!(said.iter().filter(|message| message.contains("hangs")).count(), 3, "once for each: {said:?}");
}

async fn start() -> (Model, Arc<Blocking>, Arc<Gated>, Engine) {
    let model = Model(ModelQueue::new());
    let queue = Arc::new(Blocking { queue: model.queue(), next_waits_for: Mutex::default() });
    let transport = Arc::new(Gated { gate: Semaphore::new(0), sent: Mutex::default() });
    let channels = [channel(), channel_named("other")].map(|policy| {
        let transport: Arc<dyn Transport<MarkEffect>> = transport.clone();
        EngineChannel { policy, transport }
    });
    let (millis, seconds) = (Duration::from_millis, Duration::from_secs);
    let config = EngineConfig {
        lease: seconds(600),
        queue_timeout: millis(100),
        poll_interval: millis(50),
        send_timeout: seconds(300),
        shutdown_deadline: seconds(300),
        ..EngineConfig::default()
    };
    let engine = Engine::start(Arc::clone(&queue), channels.into(), config, None).await.unwrap();
    (model, queue, transport, engine)
}

/// The supervisor looks for stuck calls once a second. It allows a call the queue timeout and 5 s.
async fn replaced(engine: &Engine) {
    let claimer = ChildId::Claimer(channel().name);
    eventually("its successor runs", async || {
        let health = engine.health();
        let actor = health.actor(&claimer).unwrap();
        actor.state == ActorState::Running && (actor.restarts, actor.last_restart) == (1, Some(RestartReason::Stuck))
    })
    .await;
}

async fn blocked_with_a_lease() {
    let (model, queue, transport, engine) = start().await;
    let (let_go, wait) = mpsc::channel();
    *queue.next_waits_for.lock().unwrap() = Some((Call::FruitfulClaim, wait));
    transport.gate.add_permits(2);
    let id = model.record(wishes(1, None)).await[0];
    replaced(&engine).await;
    // The successor claims this one only after it has given the stuck call up.
    let next = model.record(wishes(1, None)).await[0];
    succeed(&model, &[next]).await;
    let_go.send(()).unwrap();
    succeed(&model, &[id]).await;
    assert_eq!(model.look(id).await.unwrap().attempts, 1, "its lease was given back");
    engine.shut_down().await;
}

async fn blocked(call: Call) {
    let (model, queue, transport, engine) = start().await;
    let id = model.record(wishes(1, None)).await[0];
    eventually("it is under way", async || transport.sent.lock().unwrap().contains(&id)).await;

    // The other sender has a free slot, so the claimer claims again.
    let (let_go, wait) = mpsc::channel();
    *queue.next_waits_for.lock().unwrap() = Some((call, wait));
    transport.gate.add_permits(1);
    eventually("the call is stuck", async || queue.next_waits_for.lock().unwrap().is_none()).await;
    if call == Call::Claim {
        succeed(&model, &[id]).await;
    } else {
        assert_eq!(model.look(id).await.unwrap().status, Status::Pending);
    }
    let others = model.record(vec![Wish { channel: channel_named("other").name, ordering_key: None }; 20]).await;
    succeed(&model, &others).await;

    replaced(&engine).await;
    succeed(&model, &[id]).await;
    let next = model.record(wishes(1, None)).await[0];
    transport.gate.add_permits(1);
    succeed(&model, &[next]).await;
    // The stuck call returns only now. It must not cause a second send.
    let_go.send(()).unwrap();
    let last = model.record(wishes(1, None)).await[0];
    transport.gate.add_permits(1);
    succeed(&model, &[last]).await;
    let sent = transport.sent.lock().unwrap().clone();
    assert_eq!([id, next, last].map(|id| sent.iter().filter(|sent| **sent == id).count()), [1, 1, 1]);
    let restarts: u64 = engine.health().actors.iter().map(|actor| actor.restarts).sum();
    assert_eq!(restarts, 1, "nobody else was");
    engine.shut_down().await;
}
