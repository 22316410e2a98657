//! Failed deliveries in the default log.

use postrider::local::mailbox::Mailbox;
use tempfile::TempDir;

use support::program::{Serve, TIMEOUT};
use support::{TestDatabase, eventually, temp_dir};

const ALL_FAILED: &str = "select bool_and(status = 'failed') from postrider.deliveries";

async fn serve_with(scratch: &TempDir, database: &TestDatabase, relay: &Mailbox, more: &[&str]) -> Serve {
    let (url, smtp) = (database.url(), format!("smtp+plain://{}", relay.address()));
    let flags = ["--database-url", &url, "--smtp-url", &smtp, "--mail-from=post@idp.example"];
    Serve::start(scratch, &[&flags, &["--name-server=127.0.0.1:9"][..], more].concat()).await
}

async fn send_to_ada(database: &TestDatabase, mails: i32) {
    let send = "select postrider.send_mail(array['ada@rcpt.example'], subject => 'Reset', text => 'Hi')
                  from generate_series(1, $1)";
    sqlx::query(send).bind(mails).execute(database.pool()).await.unwrap();
}

async fn holds(database: &TestDatabase, condition: &'static str) -> bool {
    sqlx::query_scalar(condition).fetch_one(database.pool()).await.unwrap()
}

fn counts<'a>(log: &'a str, line: &str) -> Vec<&'a str> {
    log.split(line).skip(1).filter_map(|rest| rest.split(' ').next()).collect()
}

#[tokio::test]
async fn refused_mail_is_counted_in_the_log_without_the_relays_words_or_an_address() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let relay = Mailbox::start(None).await.unwrap();
    relay.refuse_saying("ada@rcpt.example", "554 go away");
    let serve = serve_with(&scratch, &database, &relay, &[]).await;
    let line = "channel=email error=554 count=";
    for mails in [1, 5] {
        send_to_ada(&database, mails).await;
        eventually(TIMEOUT, "all have failed, and the log has a line", async || {
            holds(&database, ALL_FAILED).await && serve.stderr().contains(line)
        })
        .await;
    }
    let log = serve.terminate().await;
    assert_eq!(counts(&log, line), ["1", "5"], "{log}");
    assert!(log.contains("failed for good") && !log.contains("go away") && !log.contains("ada@"), "{log}");
}

#[tokio::test]
async fn deliveries_that_expire_during_an_automatic_hold_are_counted_in_the_log() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let relay = Mailbox::start(None).await.unwrap();
    relay.refuse("ada@rcpt.example", 450);
    let serve = serve_with(&scratch, &database, &relay, &["--hold-after=email=1"]).await;
    send_to_ada(&database, 1).await;
    let is_held = "select exists (select from postrider.delivery_holds)";
    eventually(TIMEOUT, "the recipient is held", async || holds(&database, is_held).await).await;
    send_to_ada(&database, 4).await;
    let two_days_later = "
        update postrider.deliveries set status_since = now() - interval '2 days', due_at = now(), ready_at = now();
        update postrider.delivery_lanes set turn_at = now()";
    sqlx::raw_sql(two_days_later).execute(database.pool()).await.unwrap();
    eventually(TIMEOUT, "all have failed", async || holds(&database, ALL_FAILED).await).await;
    let log = serve.terminate().await;
    assert_eq!(counts(&log, "channel=email error=expired count="), ["5"], "{log}");
}
