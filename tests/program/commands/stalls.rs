//! Commands that stall in a transaction, or wait for an operator's answer.

use std::process::Stdio;

use sqlx::{AssertSqlSafe, Row};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::Command;
use tokio::time::timeout;

use support::program::{ProgramOutput, TIMEOUT, command, run, signal};
use support::relay::Relay;
use support::{TempDirExt, TestDatabase, eventually, temp_dir};

const MAIL: &str = "select postrider.send_mail(array['ida@rcpt.example'], 'Hello', 'Hello')";
const STATUS: &str = "select status from postrider.deliveries";
const REPEATING: &str = "rolled back its last transaction; repeating that";

async fn value(database: &TestDatabase, query: &str) -> String {
    sqlx::raw_sql(AssertSqlSafe(query)).fetch_one(database.pool()).await.unwrap().get_unchecked(0)
}

async fn sessions(database: &TestDatabase, condition: &str) -> String {
    let own = "datname = current_database() and application_name = 'postrider'";
    value(database, &format!("select count(*) from pg_stat_activity where {own} and {condition}")).await
}

async fn run_losing(commits: usize, database: &TestDatabase, line: &str) -> ProgramOutput {
    let relay = Relay::start(&database.options()).await;
    relay.lose_commits(commits);
    run(&format!("{line} --by ida --database-url {}", relay.url()).split(' ').collect::<Vec<_>>()).await
}

#[tokio::test]
async fn the_server_ends_a_stalled_transaction_and_the_command_repeats_it() {
    let database = support::database().await;
    value(&database, MAIL).await;
    let retry = format!("deliveries retry {}", value(&database, "select id from postrider.deliveries").await);
    for (line, act) in [
        ("deliveries cancel --channel email --yes", "deliveries_cancelled"),
        (&retry, "delivery_retried"),
        ("deliveries move email announcement --yes", "deliveries_moved"),
        ("clients add shop --logout-uri https://shop.example.com/out", "receiver_added"),
        ("clients remove shop", "receiver_removed"),
    ] {
        let done = run_losing(1, &database, line).await;
        assert!(done.code == Some(0) && done.stderr.contains(REPEATING), "{line}: {done:?}");
        let acts = format!("select count(*) from postrider.events where kind = '{act}'");
        assert_eq!(value(&database, &acts).await, "1", "{line}");
    }
}

#[tokio::test]
async fn a_command_that_stalls_twice_doubles_its_limit_on_silence() {
    let database = support::database().await;
    let note_limit = "alter table postrider.events
                        add silence interval default current_setting('idle_in_transaction_session_timeout')::interval";
    sqlx::raw_sql(note_limit).execute(database.pool()).await.unwrap();
    value(&database, MAIL).await;
    run_losing(2, &database, "deliveries cancel --channel email --yes").await.ok();
    // A busy machine adds stalls of its own.
    let doubled = "select silence between '1.4s' and '5s' from postrider.events where kind = 'deliveries_cancelled'";
    assert_eq!(value(&database, doubled).await, "t");
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_command_that_always_stalls_gives_up_and_says_why() {
    let database = support::database().await;
    value(&database, MAIL).await;
    let done = run_losing(usize::MAX, &database, "deliveries cancel --channel email --yes").await;
    assert!(done.code != Some(0) && done.stderr.contains("nearer to the database"), "{done:?}");
    assert_eq!(value(&database, STATUS).await, "pending");
}

/// Over a Unix socket, the process never reads why the server ended its session.
#[tokio::test]
async fn a_suspended_command_loses_its_locks_and_succeeds_when_it_continues() {
    let database = support::database().await;
    value(&database, MAIL).await;
    let mut host = database.pool().begin().await.unwrap();
    let lock = sqlx::query_scalar("select id::text from postrider.deliveries for update");
    let id: String = lock.fetch_one(&mut *host).await.unwrap();
    let mut cancel = command(&["deliveries", "cancel", &id, "--by", "ida", "--database-url", &database.url()]);
    let child = cancel.stderr(Stdio::piped()).spawn().unwrap();
    eventually(TIMEOUT, "it waits", async || sessions(&database, "wait_event_type = 'Lock'").await == "1").await;
    signal(child.id().unwrap(), "STOP");
    host.commit().await.unwrap();
    eventually(TIMEOUT, "the server ends its session", async || sessions(&database, "true").await == "0").await;
    signal(child.id().unwrap(), "CONT");
    ProgramOutput::of(timeout(TIMEOUT, child.wait_with_output()).await.unwrap().unwrap()).ok();
    assert_eq!(value(&database, STATUS).await, "cancelled");
}

/// On a terminal, which `script` makes.
#[tokio::test]
async fn no_transaction_is_open_while_a_command_asks() {
    let (scratch, database) = (temp_dir(), support::database().await);
    value(&database, MAIL).await;
    std::fs::write(scratch.join("text"), "We move.").unwrap();
    let announce = format!("announce --subject News --text-file {}", scratch.arg("text"));
    for line in [&announce, "deliveries move email announcement", "deliveries cancel --channel announcement"] {
        let asked =
            format!("'{}' {line} --by ida --database-url '{}'", env!("CARGO_BIN_EXE_postrider"), database.url());
        let mut terminal = Command::new("script");
        terminal.args(["--quiet", "--return", "--command", &asked, "/dev/null"]);
        let mut child = terminal.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
        let (mut keyboard, mut screen) = (child.stdin.take().unwrap(), BufReader::new(child.stdout.take().unwrap()));
        let mut shown = Vec::new();
        timeout(TIMEOUT, screen.read_until(b']', &mut shown)).await.unwrap().unwrap();
        assert!(shown.ends_with(b"[y/N]"), "{}", String::from_utf8_lossy(&shown));
        let is_idle = async || sessions(&database, "state = 'idle'").await == "1";
        eventually(TIMEOUT, "its session has no transaction", is_idle).await;
        keyboard.write_all(b"y\n").await.unwrap();
        assert!(timeout(TIMEOUT, child.wait()).await.unwrap().unwrap().success(), "{line}");
    }
}

#[tokio::test]
async fn commands_that_change_a_whole_backlog_may_take_an_hour() {
    let database = support::database().await;
    database
        .execute(
            "alter table postrider.events add time_limit interval default current_setting('statement_timeout')::interval;
             insert into postrider.webhook_endpoints (id, owner, url, event_types)
             values (gen_random_uuid(), 'acme', 'https://acme.example.com/in', '{*}');
             select postrider.send_webhook('acme', 'invoice.paid', '{}');
             update postrider.deliveries set attempt = 1, last_error = '503', due_at = now() + interval '1 hour'",
        )
        .await;
    let scratch = temp_dir();
    let webhook_key = support::program::secret(&scratch, "webhook.key");
    for (line, act) in [
        ("deliveries make-due --channel webhook", "deliveries_made_due"),
        (
            &format!(
                "webhooks set acme --url https://acme.example.com/new --redirect-waiting --webhook-key {webhook_key}"
            ),
            "receiver_changed",
        ),
    ] {
        run(&Vec::from_iter(format!("{line} --by ida --database-url {}", database.url()).split(' '))).await.ok();
        let has_an_hour = format!("select time_limit >= '1 hour' from postrider.events where kind = '{act}'");
        assert_eq!(value(&database, &has_an_hour).await, "t", "{line}");
    }
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_command_that_runs_out_of_time_blames_no_lock() {
    let database = support::database().await;
    database
        .execute(
            "create function public.linger() returns trigger language plpgsql as 'begin perform pg_sleep(600); end';
             create trigger linger before insert on postrider.delivery_holds execute function public.linger()",
        )
        .await;
    let hold = ["deliveries", "hold", "--channel", "webhook", "--owner", "acme", "--database-url", &database.url()];
    let ended = run(&hold).await.failed(7, &["did not finish within 30s", "a change that was committed stays"]);
    assert!(!ended.stderr.contains("lock"), "{ended:?}");
}
