//! How `postrider serve` and a host end.

use std::time::Instant;

use super::either::{Process, in_serve_and_host};
use crate::world::{NO_TIMEOUTS, Receiving, in_full_size_within, sign_out, status, withheld_answer};
use support::eventually;
use support::outbound::receiver::Step;
use support::program::{PATIENCE, Scratch};

in_serve_and_host!(sigterm_lets_attempts_finish_and_records_them);
async fn sigterm_lets_attempts_finish_and_records_them(process: Process) {
    for signal in ["TERM", "INT"] {
        let (scratch, database) = (Scratch::new(), support::granted_database().await);
        let (answer, withholding) = withheld_answer();
        let receiving = Receiving::answering(&scratch, vec![answer]).await;
        let url = database.url();
        let mut serve =
            process.start(&scratch, &receiving, &[&["--database-url", &url][..], &NO_TIMEOUTS].concat()).await;
        let id = sign_out(&mut database.connect().await, &receiving.uri()).await;
        eventually(PATIENCE, "the receiver has it", async || !receiving.claims().is_empty()).await;

        let started = Instant::now();
        serve.signal(signal);
        eventually(PATIENCE, "not ready", async || {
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
    let (scratch, database) = (Scratch::new(), support::granted_database().await);
    let receiving = Receiving::answering(&scratch, vec![Step::AwaitClose]).await;
    let url = database.url();
    let quick = ["--database-url", &url, "--send-timeout", "2s", "--shutdown-deadline", "2s"];
    let mut serve = process.start(&scratch, &receiving, &quick).await;
    let id = sign_out(&mut database.connect().await, &receiving.uri()).await;
    eventually(PATIENCE, "the receiver has it", async || !receiving.claims().is_empty()).await;
    let started = Instant::now();
    serve.signal("TERM");
    assert_eq!(serve.ended().await.code(), Some(0), "{}", serve.stderr());
    in_full_size_within(8, started);
    assert_eq!(status(&database, id).await, "pending");
}

#[tokio::test]
async fn a_second_signal_ends_it_at_once() {
    let (scratch, database) = (Scratch::new(), support::granted_database().await);
    let receiving = Receiving::answering(&scratch, vec![Step::AwaitClose]).await;
    let url = database.url();
    let mut serve = receiving.serve(&scratch, &[&["--database-url", &url][..], &NO_TIMEOUTS].concat()).await;
    let id = sign_out(&mut database.connect().await, &receiving.uri()).await;
    eventually(PATIENCE, "the receiver has it", async || !receiving.claims().is_empty()).await;
    serve.signal("TERM");
    eventually(PATIENCE, "draining", async || serve.get("/health/ready").await.0 == 503).await;
    let started = Instant::now();
    serve.signal("TERM");
    assert_eq!(serve.ended().await.code(), Some(130), "{}", serve.stderr());
    in_full_size_within(3, started);
    assert_eq!(status(&database, id).await, "pending");
}

in_serve_and_host!(a_database_that_is_away_does_not_hold_up_the_end);
async fn a_database_that_is_away_does_not_hold_up_the_end(process: Process) {
    let scratch = Scratch::new();
    let database = support::granted_database().await;
    let receiving = Receiving::content(&scratch).await;
    let mut serve = process.start(&scratch, &receiving, &["--database-url", &database.url()]).await;
    database.close().await;
    let started = Instant::now();
    serve.signal("TERM");
    assert_eq!(serve.ended().await.code(), Some(0), "{}", serve.stderr());
    in_full_size_within(20, started);
}
