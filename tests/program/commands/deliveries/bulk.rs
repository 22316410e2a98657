//! `postrider deliveries` on many at once.

use std::process::Stdio;
use std::time::Duration;

use serde_json::Value;
use sqlx::AssertSqlSafe;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};
use tokio::process::Command;

use support::program::{ProgramOutput, TIMEOUT, command, run, signal};
use support::{TestDatabase, eventually, sized};

/// `count` deliveries of the channel e-mail for each of two owners, failed with 503; and one for a third that waits.
async fn failed(count: u32) -> TestDatabase {
    let database = support::granted_database().await;
    let fill = format!(
        "insert into postrider.deliveries (id, event_id, channel, owner, subject, destination, payload, status, attempt, last_error, status_since, due_at)
         select gen_random_uuid(), gen_random_uuid(), 'email', o.owner, 'subject-' || n % 3, 'destination', '{{}}'::jsonb, 'failed', 3, '503',
                now() - interval '1 hour', now()
           from generate_series(1, {count}) n cross join unnest(array['ann', 'bob']) o (owner)
          union all
         select gen_random_uuid(), gen_random_uuid(), 'email', 'cat', null, 'destination', '{{}}'::jsonb, 'pending', 0, null, now(), now() + interval '1 hour'"
    );
    sqlx::raw_sql(AssertSqlSafe(fill)).execute(database.pool()).await.unwrap();
    database
}

async fn count(database: &TestDatabase, status: &str) -> i64 {
    let count = sqlx::query_scalar("select count(*) from postrider.deliveries where status = $1").bind(status);
    count.fetch_one(database.pool()).await.unwrap()
}

async fn deliveries(database: &TestDatabase, arguments: &str) -> ProgramOutput {
    let url = database.url();
    let arguments: Vec<&str> = ["deliveries"].into_iter().chain(arguments.split(' ')).collect();
    run(&[&arguments[..], &["--database-url", &url]].concat()).await
}

#[tokio::test]
async fn a_bulk_retry_by_filter_has_a_dry_run_and_needs_confirmation() {
    let database = failed(600).await;
    let which = "--channel email --owner ann --error 503 --older-than 30m";
    assert_eq!(deliveries(&database, &format!("retry {which} --dry-run")).await.ok(), "would retry 600 deliveries\n");
    let unasked = deliveries(&database, &format!("retry {which}")).await;
    unasked.failed(2, &["confirmation needed", "Retry 600 deliveries?", "--yes"]);
    assert_eq!(count(&database, "failed").await, 1200);

    let retried = deliveries(&database, &format!("retry {which} --yes --by Ada")).await;
    assert_eq!(retried.ok(), "retried 600 deliveries\n");
    assert_eq!((count(&database, "failed").await, count(&database, "pending").await), (600, 601));
    let events: Vec<(Value, Value)> = sqlx::query_as(
        "select payload->'by', to_jsonb(jsonb_array_length(payload->'deliveries')) from postrider.events
          where kind = 'deliveries_retried' order by recorded_at",
    )
    .fetch_all(database.pool())
    .await
    .unwrap();
    assert_eq!(events, [("Ada".into(), 500.into()), ("Ada".into(), 100.into())]);
    let again = deliveries(&database, &format!("retry {which} --yes")).await;
    assert!(again.stderr.contains("no deliveries match"), "{again:?}");
    assert_eq!(again.ok(), "");

    assert_eq!(deliveries(&database, "cancel --status failed --yes").await.ok(), "cancelled 600 deliveries\n");
    assert_eq!((count(&database, "failed").await, count(&database, "cancelled").await), (0, 600));
}

#[tokio::test]
async fn one_invalid_id_refuses_the_whole_bulk_retry() {
    let database = failed(2).await;
    let ids: Vec<uuid::Uuid> = sqlx::query_scalar("select id from postrider.deliveries order by status, id")
        .fetch_all(database.pool())
        .await
        .unwrap();
    let [one, two, .., pending] = ids[..] else { panic!("{ids:?}") };
    let absent = uuid::Uuid::nil();
    deliveries(&database, &format!("retry {one} {absent} --yes")).await.failed(3, &["there is no delivery"]);
    deliveries(&database, &format!("retry {one} {pending} --yes"))
        .await
        .failed(5, &["is pending", "cannot be retried"]);
    assert_eq!(count(&database, "failed").await, 4);
    assert_eq!(deliveries(&database, &format!("retry {one} {two} {one} --yes")).await.ok(), "retried 2 deliveries\n");
    deliveries(&database, &format!("retry {one} --channel email")).await.failed(2, &["both ids and filters"]);
    deliveries(&database, "cancel --yes").await.failed(2, &["neither ids nor filters"]);
    deliveries(&database, "cancel --status succeeded").await.failed(2, &["succeeded deliveries cannot be cancelled"]);
    deliveries(&database, "retry --error 99").await.failed(2, &["--error"]);
}

/// The first batch cannot end until the program has noticed the interrupt.
#[tokio::test]
async fn an_interrupt_ends_after_the_batch_says_what_was_done_and_the_next_run_goes_on() {
    let database = failed(sized(260, 1000)).await;
    let (all, mut gate) = (count(&database, "failed").await, database.connect().await);
    let slow = "create function slow() returns trigger language plpgsql as $$ begin
                    while not pg_try_advisory_xact_lock(7) loop perform pg_sleep(0.02); end loop;
                    return new;
                end $$;
                create trigger slow before insert on postrider.events for each row execute function slow();
                select pg_advisory_lock(7)";
    sqlx::raw_sql(slow).execute(&mut gate).await.unwrap();
    let mut retrying =
        command(&["deliveries", "retry", "--status", "failed", "--yes", "--database-url", &database.url()]);
    let mut child = retrying.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let waits =
        "select exists (select from pg_stat_activity where datname = current_database() and wait_event = 'PgSleep')";
    eventually(TIMEOUT, "a batch is under way", async || {
        sqlx::query_scalar(waits).fetch_one(database.pool()).await.unwrap()
    })
    .await;
    signal(child.id().unwrap(), "INT");
    let (mut said, mut stderr) = (BufReader::new(child.stderr.take().unwrap()), String::new());
    while !stderr.contains("stopping after this batch") {
        let read = tokio::time::timeout(TIMEOUT, said.read_line(&mut stderr)).await.unwrap().unwrap();
        assert!(read > 0, "{stderr}");
    }
    drop(gate);
    let output = tokio::time::timeout(TIMEOUT, child.wait_with_output()).await.unwrap().unwrap();
    said.read_to_string(&mut stderr).await.unwrap();
    let left = count(&database, "failed").await;
    assert_eq!((output.status.code(), output.stdout.len()), (Some(130), 0), "{stderr}");
    assert_eq!(left, all - 500);
    assert!(stderr.contains(&format!("interrupted: retried 500 of {all} deliveries")), "{stderr}");
    let rest = deliveries(&database, "retry --status failed --yes").await.ok();
    assert_eq!(rest, format!("retried {left} deliveries\n"));
}

/// On a terminal, which `script` makes.
#[tokio::test]
async fn a_bulk_cancel_on_a_terminal_asks_for_confirmation() {
    let database = failed(3).await;
    let program = env!("CARGO_BIN_EXE_postrider");
    let asked = format!("'{program}' deliveries cancel --owner ann --database-url '{}'", database.url());
    for (answer, code, left) in [("n\n", 1, 6), ("y\n", 0, 3)] {
        let mut terminal = Command::new("script");
        terminal.args(["--quiet", "--return", "--command", &asked, "/dev/null"]);
        terminal.env_remove("DATABASE_URL").stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
        let mut child = terminal.spawn().unwrap();
        let mut stdin = child.stdin.take().unwrap();
        tokio::io::AsyncWriteExt::write_all(&mut stdin, answer.as_bytes()).await.unwrap();
        let output = tokio::time::timeout(TIMEOUT, child.wait_with_output()).await.unwrap().unwrap();
        drop(stdin);
        let shown = String::from_utf8(output.stdout).unwrap();
        assert!(shown.contains("Cancel 3 deliveries? [y/N]"), "{shown}");
        assert_eq!((output.status.code(), count(&database, "failed").await), (Some(code), left), "{shown}");
    }
}

#[tokio::test]
async fn owners_are_listed_and_make_due_ends_the_backoffs_of_one_but_no_delay() {
    let database = failed(4).await;
    let table = deliveries(&database, "owners --channel email").await.ok();
    let rows: Vec<Vec<&str>> = table.lines().map(|line| line.split_whitespace().collect()).collect();
    assert_eq!(rows[0], ["OWNER", "PENDING", "FAILED", "CANCELLED", "SUCCEEDED", "NAME"]);
    assert_eq!(rows[1..], [["ann", "0", "4", "0", "0"], ["bob", "0", "4", "0", "0"], ["cat", "1", "0", "0", "0"]]);
    let json = deliveries(&database, "owners --channel email --after ann --limit 1 --json").await.json();
    let counts = serde_json::json!([{ "status": "failed", "deliveries": 4, "subjects": 3, "capped": false }]);
    assert_eq!(json, serde_json::json!([{ "owner": "bob", "counts": counts }]));

    assert_eq!(deliveries(&database, "make-due --channel email --owner cat").await.ok(), "0 due now\n", "a delay");
    database.execute("update postrider.deliveries set attempt = 1, last_error = '451' where owner = 'cat'").await;
    assert_eq!(deliveries(&database, "make-due --channel email --owner cat").await.ok(), "1 due now\n");
    assert_eq!(deliveries(&database, "make-due --channel email --owner cat").await.ok(), "0 due now\n");
    let listed = deliveries(&database, "list --owner cat --json").await.json();
    assert_eq!(listed.as_array().map(Vec::len), Some(1));
    let due = chrono::DateTime::parse_from_rfc3339(listed[0]["due_at"].as_str().unwrap()).unwrap();
    assert!(due < chrono::Utc::now() + Duration::from_secs(60));
    let listed = deliveries(&database, "list --owner ann --subject subject-1 --json").await.json();
    assert_eq!(listed.as_array().map(Vec::len), Some(2));
}

#[tokio::test]
async fn deliveries_move_to_a_channel_that_took_over() {
    let database = failed(2).await;
    let moved = deliveries(&database, "move email post --dry-run").await;
    assert!(moved.stderr.contains("channel post is not registered here"), "{moved:?}");
    assert_eq!(moved.ok(), "would move 5 deliveries from email to post\n");
    deliveries(&database, "move email post").await.failed(2, &["Move 5 deliveries from email to post?", "--yes"]);
    assert_eq!(deliveries(&database, "move email post --yes").await.ok(), "moved 5 deliveries from email to post\n");
    let listed = deliveries(&database, "list --channel post --json").await.json();
    assert_eq!(listed.as_array().map(Vec::len), Some(5));
    deliveries(&database, "move emial post --yes").await.failed(2, &["FROM emial", "there is no such channel"]);
    deliveries(&database, "move post post").await.failed(2, &["use two channels"]);
}

#[tokio::test]
async fn a_list_says_how_many_matches_it_leaves_out() {
    let database = failed(60).await;
    for (arguments, told) in [
        ("list --status failed", "listed the newest 100 of 120 matches; raise --limit, or add a filter\n"),
        ("list --owner ann --limit 59 --json", "listed the newest 59 of 60 matches; raise --limit, or add a filter\n"),
        ("list --owner ann --limit 60", ""),
    ] {
        assert_eq!(deliveries(&database, arguments).await.stderr, told);
    }
}

#[tokio::test]
async fn a_removal_can_be_tried_first_and_cancels_a_backlog_in_short_transactions() {
    let database = failed(600).await;
    let url = database.url();
    let clients = async |words: &[&str]| run(&[&["clients"], words, &["--database-url", &url]].concat()).await;
    clients(&["add", "wiki"]).await.ok();
    let backlog =
        "update postrider.deliveries set channel = 'backchannel_logout', owner = 'wiki' where status = 'failed'";
    sqlx::query(backlog).execute(database.pool()).await.unwrap();

    let tried = clients(&["remove", "wiki", "--dry-run"]).await;
    assert!(tried.stderr.contains("1200 failed in backchannel_logout") && tried.stderr.contains("cannot be undone"));
    assert_eq!(tried.ok(), "would remove client wiki and cancel 1200 deliveries\n");
    assert_eq!(count(&database, "failed").await, 1200);
    let removed = clients(&["remove", "wiki"]).await;
    assert!(removed.stderr.contains("deliveries cancelled: 1200"), "{removed:?}");
    let largest =
        "select count(*) from postrider.deliveries where status = 'cancelled' group by status_since order by 1 desc";
    assert_eq!(sqlx::query_scalar::<_, i64>(largest).fetch_one(database.pool()).await.unwrap(), 500);
}
