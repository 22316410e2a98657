//! Postrider ends the session of a call that it gave up, and never another one.

use std::sync::{Arc, Weak};
use std::time::Duration;

use postrider::queue::{PgQueue, Reads, connect_options, pool_options};
use postrider_actors::{Queue, Search};
use sqlx::postgres::PgConnectOptions;
use sqlx::{ConnectOptions, Connection, PgConnection};
use tokio::time::timeout;

use crate::surroundings::job::{TIMEOUT, channel_name};
use support::relay::{Line, Relay};
use support::rewriting::Rewriting;
use support::{TestDatabase, eventually};

#[derive(Clone, Copy)]
enum Call {
    /// On a connection that a queue keeps for itself.
    Claim,
    /// On a connection that is borrowed from a host's pool.
    Read,
}

/// Starts a call that does not end, and gives it up once the server runs it. The result lives as long as the pool, which
/// Postrider holds until it has closed that connection.
async fn give_up_a_call(call: Call, options: PgConnectOptions, database: &TestDatabase) -> Weak<()> {
    let in_pool = Arc::new(());
    let held = Arc::downgrade(&in_pool);
    // Calls may take longer than the test, so only a signal ends them.
    let pool = pool_options(TIMEOUT * 10).before_acquire(move |_, _| {
        let _owned = &in_pool;
        Box::pin(async { Ok(true) })
    });
    let pool = pool.connect_lazy_with(connect_options(options));
    let hanging = async {
        match call {
            Call::Claim => {
                let hang = "create function public.hang() returns trigger language plpgsql as $$ begin perform pg_sleep(300); end $$;
                            create trigger hang before update on postrider.deliveries execute function public.hang()";
                sqlx::raw_sql(hang).execute(database.pool()).await.unwrap();
                PgQueue::new(pool).claim(&channel_name(), 1.try_into().unwrap(), TIMEOUT, Search::All).await.unwrap();
            }
            Call::Read => {
                let mut reading = Reads::new(pool).connection().await.unwrap();
                sqlx::raw_sql("select pg_sleep(300)").execute(reading.get().unwrap()).await.unwrap();
            }
        }
    };
    tokio::select! {
        () = hanging => panic!("the call has ended"),
        () = eventually(TIMEOUT, "the server runs the call", async || is_running(database).await) => {}
    }
    held
}

async fn is_running(database: &TestDatabase) -> bool {
    let running =
        "select exists (select from pg_stat_activity where datname = current_database() and wait_event = 'PgSleep')";
    sqlx::query_scalar(running).fetch_one(database.pool()).await.unwrap()
}

async fn session(database: &TestDatabase, name: &str) -> (PgConnection, i32) {
    let mut connection = database.options().application_name(name).connect().await.unwrap();
    let pid = sqlx::query_scalar("select pg_backend_pid()").fetch_one(&mut connection).await.unwrap();
    (connection, pid)
}

async fn the_connection_is_closed(held: Weak<()>) {
    eventually(TIMEOUT, "the connection is closed", async || held.strong_count() == 0).await;
}

async fn ends_its_own_session_and_no_other(call: Call) {
    let (database, elsewhere) = (support::database().await, support::empty_database().await);
    let others =
        [session(&database, "host").await, session(&database, "postrider").await, session(&elsewhere, "host").await];
    let held = give_up_a_call(call, database.options(), &database).await;
    the_connection_is_closed(held).await;
    for (mut other, _) in others {
        other.ping().await.expect("another session lives on");
    }
    eventually(TIMEOUT, "the call has ended", async || !is_running(&database).await).await;
}

#[tokio::test]
async fn a_call_that_was_given_up_ends_its_own_session_and_no_other() {
    tokio::join!(ends_its_own_session_and_no_other(Call::Claim), ends_its_own_session_and_no_other(Call::Read));
}

/// The relay changes what Postrider learns about its own session, so that it names a living one with the given name.
async fn survives_with_the_same_process_id(call: Call, name: &str, server: &str, seen_at: &str) {
    const OWN: &str = "pg_backend_pid() as pid, pg_postmaster_start_time() as server, clock_timestamp() as seen_at";
    let database = support::database().await;
    let (mut other, pid) = session(&database, name).await;
    let instead = format!("{:1$}", format!("{pid} pid, {server} server, {seen_at} seen_at"), OWN.len());
    let relay = Rewriting::start(&database.options(), (OWN, &instead)).await;
    let held = give_up_a_call(call, relay.options.clone(), &database).await;
    the_connection_is_closed(held).await;
    other.ping().await.expect("the other session lives on");
}

#[tokio::test]
async fn a_session_that_reuses_a_backend_pid_is_not_terminated() {
    for call in [Call::Claim, Call::Read] {
        tokio::join!(
            // After a failover.
            survives_with_the_same_process_id(call, "postrider", "now()", "now()"),
            // The server has given the id to a later session.
            survives_with_the_same_process_id(
                call,
                "postrider",
                "pg_postmaster_start_time()",
                "now() - interval '1 h'"
            ),
            // A pooler has passed the process on.
            survives_with_the_same_process_id(call, "host", "pg_postmaster_start_time()", "now()"),
        );
    }
}

/// Tokio's clock is paused here, so it jumps ahead whenever the test waits only for time.
#[tokio::test]
async fn a_silent_server_is_asked_for_a_bounded_time() {
    for call in [Call::Claim, Call::Read] {
        let database = support::database().await;
        let relay = Relay::start(&database.options()).await;
        let held = give_up_a_call(call, relay.options(), &database).await;
        relay.set(Line::Swallows);
        tokio::time::pause();
        let closed = async {
            while held.strong_count() > 0 {
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
        };
        timeout(Duration::from_secs(120), closed).await.expect("the connection is closed");
        tokio::time::resume();
    }
}
