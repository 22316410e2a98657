//! The supervisor's own start, death and shutdown.

use std::sync::Arc;
use std::time::Duration;

use postrider_actors::laws::{Harness, channel, wishes};
use postrider_actors::model::{MarkEffect, Model};
use postrider_actors::{
    ActorState, Attempted, ChildId, Engine, EngineChannel, EngineConfig, Lease, Reason, RestartReason, Status,
    Transport,
};
use ractor::{Actor, ActorProcessingErr, ActorRef, SupervisionEvent};
use tokio::time::Instant;
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};
use tracing_subscriber::util::SubscriberInitExt;

use crate::loud::Loud;
use crate::{Brief, model, start};

const ROOT: &ChildId = &ChildId::Supervisor;

async fn pass(millis: u64) {
    tokio::time::sleep(Duration::from_millis(millis)).await;
}

fn states(engine: &Engine) -> Vec<ActorState> {
    engine.health().actors.iter().map(|actor| actor.state).collect()
}

fn restarts(engine: &Engine) -> (u64, Option<RestartReason>) {
    engine.health().actor(ROOT).map(|root| (root.restarts, root.last_restart)).unwrap()
}

fn logging(layer: impl Layer<tracing_subscriber::Registry> + Send + Sync) -> impl Sized {
    // With only one subscriber, tracing disables a log line for good if a thread without it reaches the line first.
    (tracing::Dispatch::new(tracing_subscriber::registry()), tracing_subscriber::registry().with(layer).set_default())
}

struct Silent;

#[async_trait::async_trait]
impl Transport<MarkEffect> for Silent {
    async fn attempt(&self, _lease: &Lease) -> Attempted<MarkEffect> {
        std::future::pending().await
    }
}

async fn start_silent(model: &Model) -> Engine {
    let channels = vec![EngineChannel { policy: channel(), transport: Arc::new(Silent) }];
    let mut config = EngineConfig::default();
    // The default is too short to tell from the time that a shutdown takes.
    config.restart_intensity.first_wait = Duration::from_secs(5);
    let engine = Engine::start(model.queue(), channels, config, None).await.unwrap();
    pass(100).await;
    engine
}

#[tokio::test(start_paused = true)]
async fn health_lists_every_actor_as_soon_as_the_start_returns() {
    assert_eq!(states(&start(&model().await).await), [ActorState::Running; 6]);
}

#[tokio::test(start_paused = true)]
async fn at_whichever_step_the_supervisor_dies_its_leases_come_back() {
    for millis in 0..12 {
        let model = model().await;
        let (ordered, unordered) = (model.record(wishes(3, Some("key"))).await, model.record(wishes(4, None)).await);
        let channels = vec![EngineChannel { policy: channel(), transport: Arc::new(Brief) }];
        let config = EngineConfig { slots_per_sender: 2.try_into().unwrap(), ..EngineConfig::default() };
        let engine = Engine::start(model.queue(), channels, config, None).await.unwrap();
        pass(millis).await;
        engine.crash(ROOT);
        for (ids, wait) in [(unordered, 200), (ordered, 10_000)] {
            pass(wait).await;
            for id in ids {
                assert_eq!(model.look(id).await.unwrap().status, Status::Succeeded, "at {millis} ms");
            }
        }
        assert_eq!(restarts(&engine), (1, Some(RestartReason::Killed)));
        assert_eq!(engine.shut_down().await.aborted_attempts, 0);
    }
}

#[tokio::test(start_paused = true)]
async fn a_hint_during_the_restart_blocks_no_later_one() {
    let model = model().await;
    let engine = start(&model).await;
    engine.crash(ROOT);
    pass(10).await;
    engine.hint(&channel().name);
    pass(200).await;
    let id = model.record(wishes(1, None)).await[0];
    engine.hint(&channel().name);
    pass(50).await;
    assert_eq!(model.look(id).await.unwrap().status, Status::Succeeded);
}

#[tokio::test(start_paused = true)]
async fn each_death_is_logged_and_past_the_limit_all_actors_are_down_for_the_longest_wait() {
    let loud = Loud::default();
    let _logging = logging(loud.clone());
    let engine = start(&model().await).await;
    for state in [ActorState::Restarting; 5].into_iter().chain([ActorState::Down]) {
        engine.crash(ROOT);
        pass(10).await;
        assert_eq!(states(&engine), [state; 6]);
        pass(1_000).await;
    }
    assert!(!engine.health().is_well() && !engine.has_ended());
    pass(9_000).await;
    assert_eq!(states(&engine), [ActorState::Running; 6]);
    let said = loud.said();
    assert!(said.len() == 6 && said[0].contains("restarting all") && said[5].contains("keeps ending"), "{said:?}");
}

struct PanicsAtWarnings;

impl<S: tracing::Subscriber> Layer<S> for PanicsAtWarnings {
    fn on_event(&self, event: &tracing::Event<'_>, _context: Context<'_, S>) {
        assert!(*event.metadata().level() > tracing::Level::WARN, "the host's log is broken");
    }
}

#[tokio::test(start_paused = true)]
async fn a_supervisor_that_panics_in_the_hosts_log_is_restarted() {
    let _logging = logging(PanicsAtWarnings);
    let engine = start(&model().await).await;
    engine.kill(&ChildId::Gauge);
    pass(100).await;
    assert_eq!(restarts(&engine), (1, Some(RestartReason::Failed)));
    assert_eq!(states(&engine), [ActorState::Running; 6]);
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_skips_the_wait_for_a_restart_and_ends_the_dead_trees_leases() {
    let model = model().await;
    let id = model.record(wishes(1, None)).await[0];
    let engine = start_silent(&model).await;
    engine.crash(ROOT);
    pass(1).await;
    let began = Instant::now();
    assert_eq!(engine.shut_down().await.aborted_attempts, 0);
    assert!(began.elapsed() < Duration::from_secs(1));
    assert_eq!(model.look(id).await.unwrap().last_error, Some(Reason::SENDER_DIED));
}

#[tokio::test(start_paused = true)]
async fn a_death_during_the_shutdown_ends_the_tree_and_reports_the_aborted_attempts() {
    let model = model().await;
    model.record(wishes(1, None)).await;
    let engine = start_silent(&model).await;
    let (report, ()) = tokio::join!(engine.shut_down(), async {
        pass(10).await;
        engine.crash(ROOT);
    });
    assert_eq!((report.aborted_attempts, restarts(&engine).0), (1, 0));
}

#[tokio::test(start_paused = true)]
async fn a_claimer_that_is_down_does_not_hold_up_the_shutdown() {
    let engine = start(&model().await).await;
    for _ in 0..6 {
        engine.kill(&ChildId::Claimer(channel().name));
        pass(1_000).await;
    }
    assert!(!engine.health().is_well());
    tokio::time::timeout(Duration::from_secs(1), engine.shut_down()).await.unwrap();
}

struct Parent;

impl Actor for Parent {
    type Msg = ();
    type State = ();
    type Arguments = ();

    async fn pre_start(&self, _me: ActorRef<()>, (): ()) -> Result<(), ActorProcessingErr> {
        Ok(())
    }

    async fn handle_supervisor_evt(
        &self,
        _me: ActorRef<()>,
        _event: SupervisionEvent,
        (): &mut (),
    ) -> Result<(), ActorProcessingErr> {
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn a_tree_that_the_host_supervises_or_kills_stays_ended_and_says_so() {
    let (loud, model) = (Loud::default(), model().await);
    let _logging = logging(loud.clone());
    let parent = Actor::spawn(None, Parent, ()).await.unwrap().0.get_cell();
    let linked = Engine::start(model.queue(), Vec::new(), EngineConfig::default(), Some(parent)).await.unwrap();
    let alone = start(&model).await;
    linked.crash(ROOT);
    alone.crash(ROOT);
    pass(10).await;
    alone.kill(ROOT);
    pass(10).await;
    assert!(linked.has_ended() && alone.has_ended());
    let said = loud.said().concat();
    assert!(said.contains("until its parent starts") && said.contains("the host killed"), "{said}");
}

#[tokio::test(start_paused = true)]
async fn a_retired_tree_claims_nothing_more_and_reports_no_aborted_attempts() {
    let loud = Loud::default();
    let _logging = logging(loud.clone());
    let model = model().await;
    let engine = start(&model).await;
    postrider_actors::internal::begin_drain(&engine);
    pass(100).await;
    let id = model.record(wishes(1, None)).await[0];
    pass(5000).await;
    assert_eq!(model.look(id).await.unwrap().attempts, 0);
    assert_eq!(loud.said(), [""; 0]);
}
