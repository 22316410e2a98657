//! The subsystem as a host embeds it.

mod credentials;
mod healing;
mod networks;
mod supervision;
mod tasks;

use std::sync::Arc;
use std::time::Duration;

use postrider::host::testing::{answer, deliver_all};
use postrider::queue::{self, Operator};
use postrider::{Channel, Channels, SetupError, Subsystem, SubsystemConfig};
use postrider_actors::laws::{Harness, channel, channel_named, wishes};
use postrider_actors::{ActorState, ChildId, ConfigError, EngineConfig, Queue, RecordOptions, Search, Status};

use crate::queue::harness::{Postgres, Wished, Wishing, postgres};
use support::eventually;

const SOON: Duration = Duration::from_secs(60);

pub fn channels(names: &[&str]) -> Channels {
    let channels = names.iter().map(|name| Arc::new(Wishing(channel_named(name).name)) as Arc<dyn Channel>);
    Channels::new(channels.collect()).unwrap()
}

async fn subsystem(postgres: &Postgres, config: SubsystemConfig) -> Subsystem {
    Subsystem::spawn(postgres.database.options(), channels(&["laws", "other"]), config).await.unwrap()
}

/// Polls once an hour, so that only a wake-up can explain a delivery during a test.
fn rarely_polling() -> SubsystemConfig {
    let engine = EngineConfig { poll_interval: Duration::from_secs(3600), ..EngineConfig::default() };
    SubsystemConfig { engine, ..SubsystemConfig::default() }
}

async fn is_succeeded(postgres: &Postgres, delivery: postrider_actors::DeliveryId) -> bool {
    postgres.look(delivery).await.is_some_and(|look| look.status == Status::Succeeded)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_commit_wakes_the_claimers_of_its_own_process_and_of_others() {
    let postgres = postgres().await;
    let here = subsystem(&postgres, rarely_polling()).await;
    eventually(SOON, "notifications are heard", async || here.health().hears_other_processes).await;
    let mut connection = postgres.database.connect().await;
    let recorded = here.recorder().record(&mut connection, &Wished(wishes(1, None))).await.unwrap();
    let id = recorded.deliveries[0];
    recorded.committed();
    eventually(SOON, "its own claimers are awake", async || is_succeeded(&postgres, id).await).await;

    // Another process records while one of its senders is being restarted. Either process may deliver.
    let elsewhere = subsystem(&postgres, rarely_polling()).await;
    let recorder = elsewhere.recorder();
    eventually(SOON, "its first poll is over", async || elsewhere.health().tree.is_well()).await;
    elsewhere.kill(&ChildId::Sender(channel().name, postrider_actors::SenderIndex::BOTH[0]));
    let recorded = recorder.record(&mut connection, &Wished(wishes(1, None))).await.unwrap();
    let id = recorded.deliveries[0];
    recorded.committed();
    eventually(SOON, "it is delivered", async || is_succeeded(&postgres, id).await).await;
    here.shut_down().await;
    elsewhere.shut_down().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_notification_alone_wakes_a_process_that_did_not_record() {
    let postgres = postgres().await;
    let here = subsystem(&postgres, rarely_polling()).await;
    eventually(SOON, "notifications are heard", async || here.health().hears_other_processes).await;
    let id = postgres.record(wishes(1, None)).await[0];
    let notify = sqlx::query("select pg_notify('postrider_wake', 'laws')");
    notify.execute(postgres.database.pool()).await.unwrap();
    eventually(SOON, "it is delivered", async || is_succeeded(&postgres, id).await).await;
    here.shut_down().await;
}

/// With `deliver_all`, a host's test sends nothing and controls the time.
#[tokio::test]
async fn a_test_lets_deliveries_run_to_their_end_and_answers_for_the_receivers() {
    let postgres = postgres().await;
    let (pool, laws) = (postgres.database.pool(), channels(&["laws"]));
    let once = postgres.record(wishes(1, None)).await[0];
    let ordered = postgres.record(wishes(2, Some("key"))).await;
    let attempts = deliver_all(pool, &laws, |delivery, attempt| {
        answer(if delivery.id == once && attempt < 4 { 503 } else { 200 })
    });
    let attempts = attempts.await.unwrap();
    let of = |id| attempts.iter().filter(|one| one.delivery.id == id).map(|one| one.number).collect::<Vec<_>>();
    assert_eq!([of(once), of(ordered[0]), of(ordered[1])], [vec![1, 2, 3, 4], vec![1], vec![1]]);
    for id in [once, ordered[0], ordered[1]] {
        assert!(is_succeeded(&postgres, id).await);
    }

    // One that is refused for good, one that times out until its maximum age, and one whose owner is held.
    let (refused, silent) = (postgres.record(wishes(1, None)).await[0], postgres.record(wishes(1, None)).await[0]);
    let attempts = deliver_all(pool, &laws, |delivery, _| answer(if delivery.id == refused { 400 } else { 504 }));
    assert!(attempts.await.unwrap().len() > 5);
    for id in [refused, silent] {
        assert_eq!(postgres.look(id).await.unwrap().status, Status::Failed);
    }
    let held = postgres.record(wishes(1, None)).await[0];
    let mut connection = postgres.database.connect().await;
    let owner = queue::get(&mut connection, held).await.unwrap().unwrap().owner;
    queue::hold(&mut connection, &channel().name, &owner, &Operator::new("kim").unwrap()).await.unwrap();
    assert!(deliver_all(pool, &laws, |_, _| answer(200)).await.unwrap().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn without_wake_ups_polling_alone_delivers() {
    let postgres = postgres().await;
    let here = subsystem(&postgres, SubsystemConfig { wake_ups: false, ..SubsystemConfig::default() }).await;
    let id = postgres.record(wishes(1, None)).await[0];
    eventually(SOON, "it is delivered", async || is_succeeded(&postgres, id).await).await;
    assert!(!here.health().hears_other_processes);
    here.shut_down().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn health_lists_every_actor_of_the_supervision_tree() {
    let postgres = postgres().await;
    let here = subsystem(&postgres, SubsystemConfig::default()).await;
    eventually(SOON, "all is well", async || here.health().tree.actors.len() == 9 && here.health().tree.is_well())
        .await;
    let health = here.health().tree;
    let names: Vec<String> = health.actors.iter().map(|actor| actor.child.to_string()).collect();
    assert_eq!(
        names,
        [
            "supervisor",
            "laws/claimer",
            "other/claimer",
            "laws/sender 0",
            "laws/sender 1",
            "other/sender 0",
            "other/sender 1",
            "cleanup",
            "gauge"
        ]
    );
    eventually(SOON, "the gauge has counted", async || {
        here.health()
            .tree
            .channels
            .iter()
            .all(|channel| channel.pending.as_ref().is_some_and(|count| count.pending == 0))
    })
    .await;
    here.shut_down().await;
    assert!(here.health().tree.actors.iter().all(|actor| actor.state == ActorState::Stopped));
}

async fn refused(postgres: &Postgres, config: SubsystemConfig) -> SetupError {
    Subsystem::spawn(postgres.database.options(), channels(&["laws"]), config).await.unwrap_err()
}

fn engine(change: impl FnOnce(&mut EngineConfig)) -> SubsystemConfig {
    let mut config = SubsystemConfig::default();
    change(&mut config.engine);
    config
}

#[tokio::test]
async fn settings_that_cannot_keep_a_guarantee_are_refused_with_both_named() {
    let postgres = postgres().await;
    let seconds = Duration::from_secs;
    for (config, named) in [
        (engine(|engine| engine.send_timeout = seconds(50)), ["send timeout", "lease"]),
        (engine(|engine| engine.queue_timeout = seconds(11)), ["queue timeout", "recording margin"]),
        (engine(|engine| engine.shutdown_deadline = seconds(9)), ["shutdown deadline", "send timeout"]),
        (engine(|engine| engine.backoff.first = seconds(3601)), ["first backoff", "backoff cap"]),
        (engine(|engine| engine.poll_interval = seconds(0)), ["poll interval", "zero"]),
    ] {
        let refused = refused(&postgres, config).await;
        assert!(matches!(refused, SetupError::Config(_)));
        assert!(named.iter().all(|setting| refused.to_string().contains(setting)), "{refused}");
    }
    let small = refused(&postgres, SubsystemConfig { pool_size: Some(3), ..SubsystemConfig::default() }).await;
    assert!(small.to_string().contains("pool size (3)") && small.to_string().contains("at least 4"), "{small}");
    let exact = engine(|engine| engine.send_timeout = seconds(50) - Duration::from_nanos(1));
    let exact = SubsystemConfig { engine: EngineConfig { shutdown_deadline: seconds(50), ..exact.engine }, ..exact };
    let allowed = Subsystem::spawn(postgres.database.options(), channels(&["laws"]), exact).await.unwrap();
    allowed.shut_down().await;
}

#[tokio::test]
async fn a_database_that_is_not_there_or_not_migrated_is_refused() {
    let empty = support::empty_database().await;
    let config = SubsystemConfig::default;
    let unmigrated = Subsystem::spawn(empty.options(), channels(&["laws"]), config()).await.unwrap_err();
    assert!(unmigrated.to_string().contains("postrider migrate"), "{unmigrated}");
    let missing = empty.options().database("no_such_database");
    let unreachable = Subsystem::spawn(missing, channels(&["laws"]), config()).await.unwrap_err();
    assert!(matches!(unreachable, SetupError::Unreachable(_)));
    let twice = ConfigError::DuplicateChannel { channel: "laws".into() };
    assert_eq!(twice.to_string(), "channel laws is registered twice");
}

/// A call to the database that is dropped halfway leaves nothing behind.
#[tokio::test(flavor = "multi_thread")]
async fn an_actor_killed_inside_a_database_call_leaves_no_connection_in_an_open_transaction() {
    let postgres = postgres().await;
    let pool = crate::queue::harness::pool(postgres.database.options());
    let queue = Arc::new(postrider::queue::PgQueue::new(pool.clone()));
    postgres.record(wishes(20, Some("key"))).await;
    let slots = 10.try_into().unwrap();
    let lease = queue.claim(&channel().name, slots, Duration::from_secs(60), Search::All).await.unwrap().remove(0);
    // A trigger stops the recording inside its transaction, where it is dropped. A row's lock would stop it for only 100 ms.
    let pause = "create function pause() returns trigger language plpgsql set lock_timeout = 0
                     as 'begin perform pg_advisory_xact_lock(1); return new; end';
                 create trigger pause before update on postrider.deliveries for each row execute function pause()";
    sqlx::raw_sql(pause).execute(postgres.database.pool()).await.unwrap();
    let mut blocker = postgres.database.pool().begin().await.unwrap();
    sqlx::query("select pg_advisory_xact_lock(1)").execute(&mut *blocker).await.unwrap();
    let ended = lease.ended(postrider_actors::Verdict::Succeeded);
    let recording = tokio::spawn({
        let queue = Arc::clone(&queue);
        async move { queue.record(&channel(), &[ended], RecordOptions::default()).await.map(|_| ()) }
    });
    let state = |wanted: &'static str| {
        let pool = postgres.database.pool().clone();
        async move {
            let count = "select count(*) from pg_stat_activity where application_name = 'postrider'
                            and datname = current_database() and state = $1";
            sqlx::query_scalar::<_, i64>(count).bind(wanted).fetch_one(&pool).await.unwrap()
        }
    };
    let mut backend: Option<i32> = None;
    eventually(SOON, "the recording waits", async || {
        let waits = "select pid from pg_stat_activity where application_name = 'postrider'
                        and datname = current_database() and wait_event_type = 'Lock'";
        backend = sqlx::query_scalar(waits).fetch_optional(postgres.database.pool()).await.unwrap();
        backend.is_some()
    })
    .await;
    recording.abort();
    assert!(recording.await.unwrap_err().is_cancelled());
    blocker.rollback().await.unwrap();
    eventually(SOON, "no transaction is left open", async || {
        state("idle in transaction").await == 0 && state("active").await == 0
    })
    .await;
    eventually(SOON, "its connection is closed and not used again", async || {
        let there = "select exists (select from pg_stat_activity where pid = $1)";
        !sqlx::query_scalar::<_, bool>(there).bind(backend).fetch_one(postgres.database.pool()).await.unwrap()
    })
    .await;
    // Every connection of the pool still works.
    let calls = (0..16).map(|_| {
        let queue = Arc::clone(&queue);
        tokio::spawn(async move { queue.count_pending(&[channel().name]).await.unwrap() })
    });
    for call in calls.collect::<Vec<_>>() {
        call.await.unwrap();
    }
    // The outcome may or may not have been recorded before the server noticed the drop. The row is whole either way.
    let look = postgres.look(lease.delivery.id).await.unwrap();
    assert!(matches!(look.status, Status::Pending | Status::Succeeded));
}
