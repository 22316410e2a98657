//! The actors hold no more connections than their work needs, and hold up no login with them.

use std::time::{Duration, Instant};

use postrider::primary::Primary;
use postrider::queue::Effect;
use postrider::{Subsystem, SubsystemConfig};
use postrider_actors::laws::{Harness, channel, wishes};
use postrider_actors::{Outcome, Queue, RecordOptions, Search, Settled, Verdict};
use sqlx::postgres::PgPoolOptions;

use crate::queue::by_hand::delivery;
use crate::queue::harness::{Postgres, postgres};
use crate::queue::scripted::{Script, patient, subsystem};
use support::eventually;
use support::relay::Relay;

const SOON: Duration = Duration::from_secs(60);

fn open(subsystem: &Subsystem) -> u32 {
    let connections = subsystem.health().connections;
    connections.in_use + connections.idle
}

/// Runs `action` in the session of each statement that changes a delivery and meets `condition`.
async fn on_update(postgres: &Postgres, condition: &str, action: &str) {
    let trigger = format!(
        "create function public.act() returns trigger language plpgsql as $$ begin {action}; return new; end $$;
         create trigger act before update on postrider.deliveries for each row when ({condition}) execute function public.act()"
    );
    sqlx::raw_sql(sqlx::AssertSqlSafe(trigger)).execute(postgres.database.pool()).await.unwrap();
}

#[tokio::test]
async fn a_busy_replica_opens_more_connections_and_an_idle_one_keeps_three() {
    let (postgres, script) = (postgres().await, Script::new(|_| async { Outcome::Succeeded }));
    on_update(&postgres, "true", "perform pg_sleep(0.05)").await;
    let subsystem = subsystem(&postgres, &script, patient()).await;
    let mut recorded = 0;
    // On a busy machine, one backlog may be gone before the replica needs a further connection.
    eventually(SOON, "more are open", async || {
        if script.log().len() == recorded {
            for channel in ["laws", "other"] {
                postgres.ask(channel, vec![delivery("acme", "event"); 40]).await;
                recorded += 40;
            }
        }
        open(&subsystem) > 3
    })
    .await;
    eventually(SOON, "they are closed again", async || script.log().len() == recorded && open(&subsystem) <= 3).await;
    subsystem.shut_down().await;
}

#[tokio::test]
async fn in_the_smallest_pool_a_channel_that_hangs_starves_no_other() {
    let (postgres, script) = (postgres().await, Script::new(|_| async { Outcome::Succeeded }));
    on_update(
        &postgres,
        "new.channel = 'laws' and (new.subject = 'late' or new.status <> 'pending')",
        "perform pg_sleep(600)",
    )
    .await;
    let mut config = SubsystemConfig { pool_size: Some(4), ..patient() };
    config.engine.queue_timeout = SOON * 2;
    config.engine.recording_margin = SOON * 5;
    let subsystem = subsystem(&postgres, &script, config).await;
    let hanging = "select count(*) from pg_stat_activity where datname = current_database() and wait_event = 'PgSleep'";
    for (subject, calls) in [("early", 1), ("late", 2)] {
        postgres.ask("laws", vec![delivery("acme", subject)]).await;
        let count = async || sqlx::query_scalar::<_, i64>(hanging).fetch_one(postgres.database.pool()).await.unwrap();
        eventually(SOON, "a call hangs", async || count().await == calls).await;
    }
    postgres.ask("other", vec![delivery("acme", "event"); 200]).await;
    eventually(SOON, "the other channel sends", async || {
        assert!(open(&subsystem) <= 4);
        script.log().len() == 201
    })
    .await;
}

#[tokio::test]
async fn the_actors_sessions_limit_a_silent_transaction_to_less_than_a_second() {
    let (postgres, script) = (postgres().await, Script::new(|_| async { Outcome::Succeeded }));
    on_update(&postgres, "true", "new.subject := current_setting('idle_in_transaction_session_timeout')").await;
    postgres.ask("laws", vec![delivery("acme", "event")]).await;
    let subsystem = subsystem(&postgres, &script, patient()).await;
    eventually(SOON, "it is sent", async || script.log().len() == 1).await;
    subsystem.shut_down().await;
    let limit = sqlx::query_scalar::<_, String>("select subject from postrider.deliveries");
    assert_eq!(limit.fetch_one(postgres.database.pool()).await.unwrap(), "700ms");
}

#[tokio::test]
async fn claims_and_recordings_share_a_connection_without_changing_its_settings() {
    let postgres = postgres().await;
    // Each claim notes the session's setting, and leaves a value that any change of the settings would replace.
    let note = "new.subject := current_setting('lock_timeout'); set lock_timeout = '7s'";
    on_update(&postgres, "new.claim_token is not null", note).await;
    let queue = postrider::queue::PgQueue::new(postrider::queue::pool(&postgres.database.options().into(), SOON, 2));
    postgres.record(wishes(2, None)).await;
    for _ in 0..2 {
        let leases = queue.claim(&channel().name, 1.try_into().unwrap(), SOON, Search::All).await.unwrap();
        queue.record(&channel(), &[leases[0].ended(Verdict::Succeeded)], RecordOptions::default()).await.unwrap();
    }
    let noted = sqlx::query_scalar::<_, String>("select subject from postrider.deliveries order by 1");
    assert_eq!(noted.fetch_all(postgres.database.pool()).await.unwrap(), ["0", "7s"]);
}

#[tokio::test]
async fn a_recording_with_many_slow_effects_returns_those_that_it_has_committed() {
    let postgres = postgres().await;
    let queue = postrider::queue::PgQueue::new(postrider::queue::pool(
        &postgres.database.options().into(),
        Duration::from_secs(5),
        2,
    ));
    postgres.record(wishes(20, None)).await;
    let leases = queue.claim(&channel().name, 20.try_into().unwrap(), SOON, Search::All).await.unwrap();
    let slow = Effect::new(|connection| {
        // The server's limit on an effect would end the sleep on a busy machine.
        let slow = sqlx::raw_sql("set local statement_timeout = 0; select pg_sleep(0.3)");
        Box::pin(async move { Ok(slow.execute(connection).await.map(drop)?) })
    });
    let mut left: Vec<_> = leases
        .iter()
        .map(|lease| {
            let mut ended = lease.ended(Verdict::Succeeded);
            ended.effect = Some(slow.clone());
            ended
        })
        .collect();
    for _ in 0..2 {
        let settled = queue.record(&channel(), &left, RecordOptions::default()).await.unwrap().settled;
        let done = settled.iter().take_while(|settled| matches!(settled, Settled::Recorded(_))).count();
        assert!((1..10).contains(&done) && settled[done] == Settled::Unrecorded, "{settled:?}");
        left.drain(..=done);
    }
}

#[tokio::test]
async fn a_pool_for_a_host_lends_no_connection_inside_a_transaction() {
    let database = support::database().await;
    let pool = Primary::from(database.options()).pool(PgPoolOptions::new().max_connections(1));
    sqlx::raw_sql("begin; set local application_name = 'forgotten'").execute(&pool).await.unwrap();
    let name: String = sqlx::query_scalar("show application_name").fetch_one(&pool).await.unwrap();
    assert_ne!(name, "forgotten");
    sqlx::raw_sql("begin; select 1 / 0").execute(&pool).await.unwrap_err();
    sqlx::raw_sql("select").execute(&pool).await.expect("no failed transaction is left");
}

/// Claims after the connection has been idle for long enough that a poll tests it. Returns the number of leases.
async fn claim_after_pause(queue: &postrider::queue::PgQueue, search: Search) -> usize {
    let began = Instant::now();
    eventually(SOON, "the connection is idle", async || began.elapsed() > Duration::from_millis(110)).await;
    queue.claim(&channel().name, 1.try_into().unwrap(), SOON, search).await.unwrap().len()
}

#[tokio::test]
async fn a_poll_tests_its_idle_connection_and_a_claim_after_a_hint_does_not() {
    let postgres = postgres().await;
    let relay = Relay::start(&postgres.database.options()).await;
    let queue = postrider::queue::PgQueue::new(postrider::queue::pool(&relay.options().into(), SOON, 2));
    let round_trips = async |search| {
        let before = relay.exchanges();
        claim_after_pause(&queue, search).await;
        relay.exchanges() - before
    };

    // The first claim prepares its statement, and a stall of the machine can add a test.
    let has_saved_one = async || [round_trips(Search::All).await, round_trips(Search::Ahead).await] == [2, 1];
    eventually(SOON, "only the poll needs a second round trip", has_saved_one).await;
}

#[tokio::test]
async fn a_claim_after_a_hint_replaces_a_session_that_was_ended() {
    let postgres = postgres().await;
    // Over a Unix socket the write would fail, and such a call is always repeated.
    let relay = Relay::start(&postgres.database.options()).await;
    let queue = postrider::queue::PgQueue::new(postrider::queue::pool(&relay.options().into(), SOON, 2));
    postgres.record(wishes(2, None)).await;
    assert_eq!(claim_after_pause(&queue, Search::All).await, 1);

    let end = "select bool_and(pg_terminate_backend(pid, 60000)) from pg_stat_activity
                where datname = current_database() and query like '-- Leases due deliveries%'";
    assert!(postgres.database.scalar::<bool>(end).await);
    assert_eq!(claim_after_pause(&queue, Search::Ahead).await, 1);
}
