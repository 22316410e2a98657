//! How `postrider serve` and a host end.

use std::time::Instant;

use super::either::{Process, in_serve_and_host};
use crate::fixtures::{
    NO_TIMEOUTS, Receiving, has_left_the_list, in_full_size_within, sign_out, status, withheld_answer,
};
use support::outbound::receiver::Step;
use support::program::{TIMEOUT, command, key, signal};
use support::{TempDirExt, eventually, temp_dir};

in_serve_and_host!(sigterm_lets_attempts_finish_and_records_them);
async fn sigterm_lets_attempts_finish_and_records_them(process: Process) {
    for signal in ["TERM", "INT"] {
        let (scratch, database) = (temp_dir(), support::granted_database().await);
        let (answer, withholding) = withheld_answer();
        let receiving = Receiving::answering(&scratch, vec![answer]).await;
        let url = database.url();
        let mut serve =
            process.start(&scratch, &receiving, &[&["--database-url", &url][..], &NO_TIMEOUTS].concat()).await;
        let id = sign_out(&mut database.connect().await, &receiving.uri()).await;
        eventually(TIMEOUT, "the receiver has it", async || !receiving.claims().is_empty()).await;

        let started = Instant::now();
        serve.signal(signal);
        eventually(TIMEOUT, "not ready", async || {
            let (code, _, body) = serve.get("/health/ready").await;
            code == 503 && body.contains("draining")
        })
        .await;
        assert_eq!(serve.get("/health/live").await.0, 200);
        drop(withholding);
        let exit = serve.ended().await;
        assert_eq!(exit.code(), Some(0), "{}", serve.stderr());
        in_full_size_within(15, started);
        assert_eq!(status(&database, id).await, "succeeded");
        assert!(serve.try_get("/health/live").await.is_none());
    }
}

in_serve_and_host!(attempts_that_outlast_the_shutdown_deadline_are_aborted_and_stay_pending);
async fn attempts_that_outlast_the_shutdown_deadline_are_aborted_and_stay_pending(process: Process) {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let receiving = Receiving::answering(&scratch, vec![Step::AwaitClose]).await;
    let url = database.url();
    // No send outlasts the deadline, because its timeout may not be longer. Only the write of its outcome can.
    let refuse_outcomes = "
        create sequence public.refusals;
        create function public.refuse() returns trigger language plpgsql security definer
            as $$ begin perform nextval('public.refusals'); raise disk_full; end $$;
        create trigger refuse before update on postrider.deliveries
           for each row when (old.claim_token is not null and new.claim_token is null) execute function public.refuse()";
    sqlx::raw_sql(refuse_outcomes).execute(database.pool()).await.unwrap();
    let quick = ["--database-url", &url, "--send-timeout=1s", "--shutdown-deadline=1s", "--lease=30m"];
    let mut serve = process.start(&scratch, &receiving, &quick).await;
    let id = sign_out(&mut database.connect().await, &receiving.uri()).await;
    let is_refused = || sqlx::query_scalar("select is_called from public.refusals").fetch_one(database.pool());
    eventually(TIMEOUT, "its outcome is refused", async || is_refused().await.unwrap()).await;
    let started = Instant::now();
    serve.signal("TERM");
    assert_eq!(serve.ended().await.code(), Some(0), "{}", serve.stderr());
    in_full_size_within(8, started);
    assert!(serve.stderr().contains("aborted attempts at the shutdown deadline"), "{}", serve.stderr());
    assert_eq!(status(&database, id).await, "pending");
}

/// The start writes the first table in its last step, and reads the second one in its checks.
#[tokio::test]
async fn sigterm_during_the_start_exits_with_0_and_leaves_no_replica_behind() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let (url, key, log) = (database.url(), key(&scratch).await, scratch.join("serve.log"));
    let count =
        async |query: &'static str| sqlx::query_scalar::<_, i64>(query).fetch_one(database.pool()).await.unwrap();
    let said = || std::fs::read_to_string(&log).unwrap();
    for (lock, drains) in [("lock postrider.replicas in share mode", true), ("lock postrider.queue_migrations", false)]
    {
        eventually(TIMEOUT, "no replica is left behind", async || {
            let mut locking = database.pool().begin().await.unwrap();
            sqlx::raw_sql(lock).execute(&mut *locking).await.unwrap();
            let mut serve = command(&["serve", "--listen", "127.0.0.1:0", "--name-server", "127.0.0.1:9"]);
            serve.args(["--database-url", &url, "--issuer", "https://idp.example", "--signing-key", &key]);
            let mut serve = serve.args(NO_TIMEOUTS).stderr(std::fs::File::create(&log).unwrap()).spawn().unwrap();
            let waiting = "select count(*) from pg_locks l join pg_database d on d.oid = l.database
                        where not l.granted and d.datname = current_database()";
            eventually(TIMEOUT, "the start waits", async || count(waiting).await > 0).await;
            let signalled = Instant::now();
            signal(serve.id().unwrap(), "TERM");
            eventually(TIMEOUT, "it has the signal", async || said().contains("stopping during the start")).await;
            if drains {
                locking.rollback().await.unwrap();
            }
            let exit = tokio::time::timeout(TIMEOUT, serve.wait()).await.unwrap().unwrap();
            assert_eq!((exit.code(), said().contains("stopping in order")), (Some(0), drains), "{}", said());
            has_left_the_list(&database, signalled).await
        })
        .await;
    }
}

#[tokio::test]
async fn a_second_signal_stops_serve_immediately() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let receiving = Receiving::answering(&scratch, vec![Step::AwaitClose]).await;
    let url = database.url();
    let mut serve = receiving.serve(&scratch, &[&["--database-url", &url][..], &NO_TIMEOUTS].concat()).await;
    let id = sign_out(&mut database.connect().await, &receiving.uri()).await;
    eventually(TIMEOUT, "the receiver has it", async || !receiving.claims().is_empty()).await;
    serve.signal("TERM");
    eventually(TIMEOUT, "draining", async || serve.get("/health/ready").await.0 == 503).await;
    let started = Instant::now();
    serve.signal("TERM");
    assert_eq!(serve.ended().await.code(), Some(130), "{}", serve.stderr());
    in_full_size_within(3, started);
    assert_eq!(status(&database, id).await, "pending");
}

in_serve_and_host!(an_unreachable_database_does_not_block_shutdown);
async fn an_unreachable_database_does_not_block_shutdown(process: Process) {
    let scratch = temp_dir();
    let database = support::granted_database().await;
    let receiving = Receiving::content(&scratch).await;
    let mut serve = process.start(&scratch, &receiving, &["--database-url", &database.url()]).await;
    database.close().await;
    let started = Instant::now();
    serve.signal("TERM");
    assert_eq!(serve.ended().await.code(), Some(0), "{}", serve.stderr());
    in_full_size_within(20, started);
}
