//! Observers hear the outcome of each attempt. An observer that fails, panics or hangs affects nothing else.

use std::error::Error;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use postrider::telemetry::observers::{Observer, Observers, PATIENCE, Transition, WAITING};
use postrider::{Subsystem, SubsystemConfig};
use postrider_actors::laws::{Harness, channel, wishes};
use postrider_actors::{DeliveryId, EngineConfig, Outcome, Reason, Status};
use tokio::sync::Semaphore;

use crate::queue::harness::{Postgres, postgres};
use crate::queue::scripted::{self, Script};
use support::{eventually, sized};

const SOON: Duration = Duration::from_secs(60);

/// An observer that keeps what it hears.
#[derive(Default)]
struct Noting(Mutex<Vec<Transition>>);

impl Noting {
    fn heard(&self) -> Vec<Transition> {
        self.0.lock().unwrap().clone()
    }
}

#[async_trait]
impl Observer for Noting {
    fn name(&self) -> &'static str {
        "noting"
    }

    async fn settled(&self, transition: &Transition) -> Result<(), Box<dyn Error + Send + Sync>> {
        self.0.lock().unwrap().push(transition.clone());
        Ok(())
    }
}

/// An observer that misbehaves and counts its calls.
struct Bad {
    deed: Deed,
    calls: Arc<Semaphore>,
}

#[derive(Debug, Clone, Copy)]
enum Deed {
    Fail,
    Panic,
    Hang,
}

#[async_trait]
impl Observer for Bad {
    fn name(&self) -> &'static str {
        "bad"
    }

    async fn settled(&self, _: &Transition) -> Result<(), Box<dyn Error + Send + Sync>> {
        self.calls.add_permits(1);
        match self.deed {
            Deed::Fail => Err("of no use".into()),
            Deed::Panic => panic!("an observer's own"),
            Deed::Hang => std::future::pending().await,
        }
    }
}

async fn observed(postgres: &Postgres, script: &Script, observers: Vec<Arc<dyn Observer>>) -> Subsystem {
    let engine = EngineConfig {
        slots_per_sender: 50.try_into().unwrap(),
        poll_interval: Duration::from_millis(100),
        ..EngineConfig::default()
    };
    let config = SubsystemConfig { engine, observers: Observers::new(observers), ..SubsystemConfig::default() };
    scripted::subsystem(postgres, script, config).await
}

async fn succeeded(postgres: &Postgres, ids: &[DeliveryId]) -> bool {
    let done = "select count(*) from postrider.deliveries where id = any ($1) and status = 'succeeded'";
    let ids: Vec<_> = ids.iter().map(|id| id.as_uuid()).collect();
    let done: i64 = sqlx::query_scalar(done).bind(&ids).fetch_one(postgres.database.pool()).await.unwrap();
    done == ids.len() as i64
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_observer_receives_every_committed_outcome() {
    let postgres = postgres().await;
    let before = AtomicUsize::new(0);
    let script = Script::new(move |_| {
        let first = before.fetch_add(1, Ordering::Relaxed) == 0;
        async move {
            match first {
                true => Outcome::Deferred { reason: Reason::Database, wait: Duration::ZERO },
                false => Outcome::failed(Reason::Tls),
            }
        }
    });
    let [one, other] = [Arc::new(Noting::default()), Arc::new(Noting::default())];
    let subsystem = observed(&postgres, &script, vec![one.clone(), other.clone()]).await;
    let id = postgres.record(wishes(1, None)).await[0];
    eventually(SOON, "both hear of both", async || one.heard().len() == 2 && other.heard().len() == 2).await;
    assert_eq!(postgres.look(id).await.unwrap().status, Status::Failed, "it is committed");
    let transition = |status, reason| Transition {
        delivery: id,
        channel: channel().name,
        owner: "owner".into(),
        subject: None,
        status,
        reason: Some(reason),
        attempt: 1,
    };
    let expected = [transition(Status::Pending, Reason::Database), transition(Status::Failed, Reason::Tls)];
    assert_eq!((one.heard(), other.heard()), (expected.to_vec(), expected.to_vec()));
    subsystem.shut_down().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_observer_that_fails_panics_or_hangs_delays_nobody_and_undoes_nothing() {
    let postgres = postgres().await;
    for deed in [Deed::Fail, Deed::Panic, Deed::Hang] {
        let script = Script::new(|_| async { Outcome::Succeeded });
        let (good, calls) = (Arc::new(Noting::default()), Arc::new(Semaphore::new(0)));
        let bad = Arc::new(Bad { deed, calls: Arc::clone(&calls) });
        let subsystem = observed(&postgres, &script, vec![bad, good.clone()]).await;
        let ids = postgres.record(wishes(20, None)).await;
        eventually(SOON, "all is delivered", async || succeeded(&postgres, &ids).await).await;
        eventually(SOON, "the other hears of all", async || good.heard().len() == ids.len()).await;
        let called = if matches!(deed, Deed::Hang) { 1 } else { ids.len() as u32 };
        let calls = tokio::time::timeout(SOON, calls.acquire_many(called)).await;
        assert!(calls.is_ok(), "{deed:?}: it is still called for later outcomes");
        let ending = Instant::now();
        subsystem.shut_down().await;
        assert!(ending.elapsed() < sized(SOON, Duration::from_secs(10)), "{deed:?}: the shutdown is bounded");
    }
}

#[tokio::test]
async fn a_slow_observer_drops_overflow_and_blocks_nothing() {
    let recorder = metrics_exporter_prometheus::PrometheusBuilder::new().build_recorder();
    let shown = recorder.handle();
    let _guard = metrics::set_default_local_recorder(&recorder);
    let postgres = postgres().await;
    let script = Script::new(|_| async { Outcome::Succeeded });
    let bad = Arc::new(Bad { deed: Deed::Hang, calls: Arc::new(Semaphore::new(0)) });
    let good = Arc::new(Noting::default());
    let subsystem = observed(&postgres, &script, vec![bad, good.clone()]).await;
    let began = Instant::now();
    let mut ids = Vec::new();
    // One burst of all could fill the other observer's queue too, before its task has had the thread.
    for _ in 0..2 {
        ids.extend(postgres.record(wishes(WAITING, None)).await);
        eventually(SOON, "all is delivered", async || succeeded(&postgres, &ids).await).await;
        eventually(SOON, "the other hears of all", async || good.heard().len() == ids.len()).await;
    }
    let counted = |observer: &str, outcome: &str| {
        let counter = format!("postrider_observers_heard_total{{observer=\"{observer}\",outcome=\"{outcome}\"}} ");
        let shown = shown.render();
        shown.lines().find_map(|line| line.strip_prefix(&counter)).map(|count| count.parse::<usize>().unwrap())
    };
    // Each call that is given up makes room for one more outcome.
    let calls = 1 + (began.elapsed().as_secs() / PATIENCE.as_secs()) as usize;
    assert!(counted("bad", "missed").is_some_and(|missed| missed >= WAITING - calls), "{}", shown.render());
    eventually(SOON, "each is counted", async || counted("noting", "told") == Some(ids.len())).await;
    assert_eq!(counted("noting", "missed"), Some(0));
    subsystem.shut_down().await;
    assert_eq!(counted("bad", "told"), Some(0));
}
