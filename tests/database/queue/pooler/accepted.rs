//! Everything works through a pooler in session mode as it does directly, whatever the pooler's other settings are.

use std::time::Duration;

use postrider::queue::pooler::connect_to_session;
use postrider::{Recorder, Subsystem, SubsystemConfig};
use postrider_actors::{DeliveryId, EngineConfig};
use sqlx::{Connection, PgConnection};

use crate::queue::pooler::channel::{Happened, Telling};
use crate::queue::pooler::load::load;
use support::bouncer::{Bouncer, Mode, Settings};
use support::{TestDatabase, eventually};

const SOON: Duration = Duration::from_secs(10);

/// Polls once an hour, so that only a wake-up can explain a delivery during a test.
fn rarely_polling() -> SubsystemConfig {
    let engine = EngineConfig { poll_interval: Duration::from_secs(3600), ..EngineConfig::default() };
    SubsystemConfig { engine, ..SubsystemConfig::default() }
}

/// Records in a transaction of a host that is connected directly.
async fn record(recorder: &Recorder, database: &TestDatabase) -> DeliveryId {
    let mut transaction = database.pool().begin().await.unwrap();
    let recorded = recorder.record(&mut transaction, &Happened).await.unwrap();
    transaction.commit().await.unwrap();
    let id = recorded.deliveries[0];
    recorded.committed();
    id
}

async fn is_delivered(database: &TestDatabase, delivery: DeliveryId) {
    eventually(SOON, "it is delivered", async || {
        let status = sqlx::query_scalar("select status from postrider.deliveries where id = $1");
        let status: String = status.bind(delivery.as_uuid()).fetch_one(database.pool()).await.unwrap();
        status == "succeeded"
    })
    .await;
}

async fn delivers_and_wakes_up(settings: Settings) {
    let database = support::database().await;
    let bouncer = Bouncer::start(&database, &settings).await;
    let options = bouncer.options(&database);
    let telling = Telling::default();
    let subsystem = Subsystem::spawn(options, telling.channels(), rarely_polling()).await.unwrap();
    eventually(SOON, "notifications are heard", async || subsystem.health().hears_other_processes).await;

    let woken_here = record(&subsystem.recorder(), &database).await;
    is_delivered(&database, woken_here).await;
    // Record as another process would. This process learns of the commit only by the notification.
    let elsewhere = record(&Recorder::new(telling.channels()), &database).await;
    sqlx::query("select pg_notify('postrider_wake', 'telling')").execute(database.pool()).await.unwrap();
    is_delivered(&database, elsewhere).await;

    let in_force = ["5s", "700ms", "read committed", "force_custom_plan", "off"].map(str::to_owned);
    let seen: Vec<_> = telling.settings.lock().unwrap().iter().cloned().collect();
    assert_eq!(seen, [in_force], "the settings of the actors' sessions");
    subsystem.shut_down().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs third-party programs: make test-peers"]
async fn a_delivery_goes_through_a_session_pool_and_its_settings_and_wake_ups_with_it() {
    delivers_and_wakes_up(Settings::new(Mode::Session, 5)).await;
}

/// Such a pool silently ignores the settings in start-up options.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs third-party programs: make test-peers"]
async fn delivery_works_if_a_session_pool_ignores_startup_options() {
    let more = "ignore_startup_parameters = extra_float_digits,options\nserver_round_robin = 1";
    delivers_and_wakes_up(Settings { more, ..Settings::new(Mode::Session, 20) }).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs third-party programs: make test-peers"]
async fn a_session_pool_is_never_refused() {
    let database = support::database().await;
    let bouncer = Bouncer::start(&database, &Settings::new(Mode::Session, 20)).await;
    let options = bouncer.options(&database);
    for clients in [0, 12] {
        let _load = load(&options, Mode::Session, clients);
        for _ in 0..20 {
            connect_to_session(&options).await.unwrap().close().await.unwrap();
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs third-party programs: make test-peers"]
async fn a_database_is_migrated_through_a_session_pool() {
    let database = support::empty_database().await;
    let bouncer = Bouncer::start(&database, &Settings::new(Mode::Session, 5)).await;
    let mut connection: PgConnection = connect_to_session(&bouncer.options(&database)).await.unwrap();
    postrider::migrate(&mut connection).await.unwrap();
    postrider::check_schema(&mut connection).await.unwrap();
}

/// Several poolers may share an address, and each further connection is a chance to meet the same one again.
#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn a_pooler_is_checked_over_more_connections_than_the_server_itself() {
    let database = support::empty_database().await;
    let bouncer = Bouncer::start(&database, &Settings::new(Mode::Session, 2)).await;
    for (options, connections) in [(database.options(), 2), (bouncer.options(&database), 5)] {
        let relay = support::relay::Relay::start(&options).await;
        connect_to_session(&relay.options()).await.unwrap();
        assert_eq!(relay.connections(), connections);
    }
}
