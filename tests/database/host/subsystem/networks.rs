//! C42: a relay between the subsystem and PostgreSQL breaks connections in each way that a network can.

use std::time::{Duration, Instant};

use postrider::{Subsystem, SubsystemConfig};
use postrider_actors::laws::{Harness, wishes};
use postrider_actors::{ActorState, DeliveryId, EngineConfig, Status};
use tokio::time::timeout;

use crate::host::subsystem::channels;
use crate::queue::harness::{Postgres, postgres};
use support::relay::{Line, Relay};
use support::{eventually, sized};

/// Long enough for a few polls, timeouts and reconnects.
const SOON: Duration = Duration::from_secs(60);
const SHUTDOWN: Duration = Duration::from_secs(2);

fn config() -> SubsystemConfig {
    let engine = EngineConfig {
        send_timeout: Duration::from_secs(1),
        shutdown_deadline: SHUTDOWN,
        poll_interval: Duration::from_millis(sized(250, 1000)),
        ..EngineConfig::default()
    };
    let listening_check_interval = Duration::from_millis(500);
    SubsystemConfig { engine, listening_check_interval, ..SubsystemConfig::default() }
}

/// Gives a silent call up after a second.
fn impatient() -> SubsystemConfig {
    let engine = EngineConfig { queue_timeout: Duration::from_secs(1), ..config().engine };
    SubsystemConfig { engine, ..config() }
}

/// Polls once an hour, so that only a wake-up can explain a delivery during a test.
fn rarely_polling() -> SubsystemConfig {
    let engine = EngineConfig { poll_interval: Duration::from_secs(3600), ..config().engine };
    SubsystemConfig { engine, ..config() }
}

struct NetworkFixture {
    postgres: Postgres,
    relay: Relay,
    subsystem: Subsystem,
}

async fn world(config: SubsystemConfig) -> NetworkFixture {
    let postgres = postgres().await;
    let relay = Relay::start(&postgres.database.options()).await;
    let mut subsystem = None;
    eventually(SOON, "it starts", async || {
        match Subsystem::spawn(relay.options(), channels(&["laws", "other"]), config.clone()).await {
            Ok(started) => subsystem = Some(started),
            // On a busy machine, the checks of the start can take longer than an impatient call may.
            Err(error) => assert!(format!("{error:?}").contains("57014"), "{error:?}"),
        }
        subsystem.is_some()
    })
    .await;
    let world = NetworkFixture { postgres, relay, subsystem: subsystem.unwrap() };
    world.hears(true).await;
    world
}

impl NetworkFixture {
    async fn hears(&self, hears: bool) {
        let what = if hears { "notifications are heard" } else { "the dead listening connection is noticed" };
        eventually(SOON, what, async || self.subsystem.health().hears_other_processes == hears).await;
    }

    async fn record(&self) -> DeliveryId {
        self.postgres.record(wishes(1, None)).await[0]
    }

    async fn is_delivered(&self, id: DeliveryId) {
        eventually(SOON, "it is delivered", async || {
            self.postgres.look(id).await.is_some_and(|look| look.status == Status::Succeeded)
        })
        .await;
    }

    /// Returns a delivery that stayed unclaimed while the listener tried in vain to listen again.
    ///
    /// The start of the claimers and the start of the listener each cause a claim. Those may still be under way, and
    /// rightly take what they find. They are few, and nothing else causes a claim.
    async fn record_a_missed_one(&self) -> DeliveryId {
        for _ in 0..10 {
            let id = self.record().await;
            let tries = self.relay.listens() + sized(1, 2);
            eventually(SOON, "the listener tries again", async || self.relay.listens() >= tries).await;
            let look = self.postgres.look(id).await.unwrap();
            if (look.status, look.attempts) == (Status::Pending, 0) {
                return id;
            }
        }
        panic!("claims go on without a poll or a notification");
    }

    async fn states_become(&self, state: ActorState) {
        let all = async || self.subsystem.health().tree.channels.iter().all(|channel| channel.state == state);
        eventually(SOON, &format!("every channel is {}", state.as_str()), all).await;
    }

    fn restarted_nothing(&self) {
        assert!(self.subsystem.health().tree.actors.iter().all(|actor| actor.restarts == 0));
    }

    /// A shutdown that waited for a dead connection would never end. The full size allows only the shutdown deadline and
    /// the time that closing a pool may take.
    async fn shuts_down_in_time(&self) {
        let bound = sized(SOON, SHUTDOWN + Duration::from_secs(8));
        timeout(bound, self.subsystem.shut_down()).await.expect("shutdown ends within its deadline");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: make test-long"]
async fn c42_a_listening_connection_that_is_silently_dead_is_noticed_and_polling_delivers_meanwhile() {
    let world = world(config()).await;
    world.relay.set_listening(Line::Swallows);
    let id = world.record().await;
    world.is_delivered(id).await;
    world.hears(false).await;
    let id = world.record().await;
    world.is_delivered(id).await;
    world.relay.set_listening(Line::Passes);
    world.hears(true).await;
    world.restarted_nothing();
    world.shuts_down_in_time().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn c42_a_killed_listener_reconnects_and_polls_for_missed_work() {
    let world = world(rarely_polling()).await;
    // End the listening session and cut every new one, so that no notification of the next delivery arrives.
    let (began, before) = (Instant::now(), world.relay.listens());
    let end = "select pg_terminate_backend(pid) from pg_stat_activity
                where datname = current_database() and application_name = 'postrider' and query like 'LISTEN%'";
    let pool = world.postgres.database.pool();
    assert_eq!(sqlx::query(end).execute(pool).await.unwrap().rows_affected(), 1);
    world.relay.set_listening(Line::Resets);
    world.hears(false).await;
    let missed = world.record_a_missed_one().await;
    let (tries, seconds) = (world.relay.listens() - before, began.elapsed().as_secs());
    // The listener may have come back before the relay began to cut it off.
    assert!(tries as u64 <= 2 + seconds, "tried {tries} times in {seconds} s");
    world.relay.set_listening(Line::Passes);
    world.is_delivered(missed).await;
    world.hears(true).await;
    let id = world.record().await;
    sqlx::query("select pg_notify('postrider_wake', 'laws')").execute(pool).await.unwrap();
    world.is_delivered(id).await;
    world.restarted_nothing();
    world.shuts_down_in_time().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: make test-long"]
async fn c42_a_database_that_was_away_is_found_again_by_itself_without_a_busy_loop() {
    let world = world(impatient()).await;
    for away in [Line::Resets, Line::Closes, Line::Swallows] {
        world.relay.set(away);
        world.states_become(ActorState::DatabaseUnreachable).await;
        let (began, before) = (Instant::now(), world.relay.connections());
        let id = world.record().await;
        tokio::time::sleep(Duration::from_secs(sized(1, 4))).await;
        let (tries, seconds) = (world.relay.connections() - before, began.elapsed().as_secs());
        // The pauses start short, so most tries fall into the first seconds.
        assert!(tries as u64 <= 20 * seconds.max(4), "{away:?}: {tries} connections in {seconds} s");
        world.relay.set(Line::Passes);
        world.is_delivered(id).await;
        world.hears(true).await;
        world.states_become(ActorState::Running).await;
    }
    world.restarted_nothing();
    world.shuts_down_in_time().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: make test-long"]
async fn c42_a_shutdown_ends_within_its_deadline_though_every_connection_is_silently_dead() {
    let world = world(impatient()).await;
    world.relay.set(Line::Swallows);
    world.shuts_down_in_time().await;
    assert!(world.subsystem.health().tree.actors.iter().all(|actor| actor.state == ActorState::Stopped));
}
