//! `postrider demo` delivers, checks its results, and keeps out of databases that are in use.

use postrider::queue::{Listing, list};
use sqlx::Executor;

use support::program::{ProgramOutput, Serve, TIMEOUT, command, run, run_command};
use support::{TempDirExt, TestDatabase, eventually, temp_dir};

/// The results of the logouts, in the form of a page.
const LOGOUTS: &str = "```text
                                attempts arrived  result
prompt    answers 200                  1       1  succeeded                   ok
busy      503 with Retry-After, twice  3       3  succeeded                   ok
hanging   does not answer, once        2       2  succeeded                   ok
dropping  closes the connection, once  2       2  succeeded                   ok
refusing  answers 400                  1       1  failed: 400                 ok
moved     redirects                    1       1  failed: 302                 ok
impostor  has a wrong certificate      5       0  pending: tls                ok
inside    has a private address        1       0  failed: refused_destination ok
orphaned  its sender is killed         2       2  succeeded                   ok
no client heard of the sign-out that was rolled back                          ok
```";

async fn demo(database: &TestDatabase) -> ProgramOutput {
    run(&["demo", "--database-url", &database.url()]).await
}

/// A line without its times and counts, which differ from run to run.
fn steady(line: &str) -> Vec<&str> {
    line.split_whitespace().filter(|word| !word.parse::<f32>().is_ok_and(|number| number < 100.0)).collect()
}

/// The lines of the page's blocks of `text` that the demo did not print. The order varies, so it is not compared.
fn not_printed<'a>(page: &'a str, output: &str) -> Vec<&'a str> {
    let printed: Vec<_> = output.lines().map(steady).collect();
    let shown = page.split("```text\n").skip(1).flat_map(|block| block.split("```").next().unwrap().lines());
    shown.filter(|line| !line.ends_with('…') && !printed.contains(&steady(line))).collect()
}

#[tokio::test]
async fn the_demo_starts_its_own_database_and_all_results_are_the_expected_ones() {
    let scratch = temp_dir();
    let data = scratch.arg("data");
    let output = run(&["demo", "--data", &data]).await.ok();
    assert_eq!(output.lines().filter(|line| line.ends_with(" ok")).count(), 21, "{output}");
    for text in [
        "the supervisor restarts it",
        "| Subject: ",
        "Everything went as expected",
        r#""state": "running", "restarts": 1, "last_restart": "killed""#,
    ] {
        assert!(output.contains(text), "{text:?} is not in:\n{output}");
    }
    // Only a terminal gets the link cut and the commands broken.
    let is_whole = |line: &&str| line.contains("/email/verify/") || line.contains(&data);
    assert_eq!(output.lines().find(|line| line.chars().count() > 80 && !is_whole(line)), None);
    for page in [support::manual_page("README.md"), LOGOUTS] {
        assert_eq!(not_printed(page, &output), [""; 0], "the manual shows these lines, and the demo prints:\n{output}");
    }
    let listed = run(&["deliveries", "list", "--json", "--data", &data]).await.json();
    assert_eq!(listed.as_array().unwrap().len(), 17);

    assert!(output.ends_with(&format!(" demo --live --data {data}\n")), "{output}");
    let serve = Serve::of(&scratch, command(&["demo", "--admin", "--data", &data, "--listen", "127.0.0.1:0"])).await;
    let (status, _, page) = serve.get("/admin").await;
    assert!(status == 200 && page.contains("refusing") && page.contains("only shows a finished demo"), "{page}");
    assert!(!page.contains("No replica sends resets") && !page.contains("--send off"), "{page}");
    let log = serve.terminate().await;
    assert!(log.contains("only shows a finished demo") && !log.contains("--send"), "{log}");
    assert!(log.contains("INFO"), "the demo's log filter would hide the page's warnings: {log}");
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_second_demo_is_refused_while_the_first_runs_and_clears_what_that_left_when_it_was_interrupted() {
    let database = support::granted_database().await;
    let mut first = command(&["demo", "--database-url", &database.url()]);
    let first = first.stdout(std::process::Stdio::null()).spawn().unwrap();
    let mut connection = database.connect().await;
    eventually(TIMEOUT, "the first demo has reached its e-mail", async || {
        let listing = Listing { status: None, channel: "email".parse().ok(), limit: 1 };
        !list(&mut connection, &listing).await.unwrap().is_empty()
    })
    .await;
    // Frozen, it cannot end before the second one has tried.
    let signal = |signal| {
        let pid = rustix::process::Pid::from_raw(first.id().unwrap().try_into().unwrap()).unwrap();
        rustix::process::kill_process(pid, signal).unwrap();
    };
    signal(rustix::process::Signal::STOP);
    demo(&database).await.failed(1, &["another demo is running"]);
    signal(rustix::process::Signal::INT);
    signal(rustix::process::Signal::CONT);
    assert_eq!(first.wait_with_output().await.unwrap().status.code(), Some(130));
    eventually(TIMEOUT, "the server has released the first demo's lock", async || {
        let held = "select count(*) from pg_locks l join pg_database d on d.oid = l.database
                     where l.locktype = 'advisory' and d.datname = current_database()";
        sqlx::query_scalar::<_, i64>(held).fetch_one(&mut connection).await.unwrap() == 0
    })
    .await;
    assert_no_receiver_is_left(&database).await;
    assert!(demo(&database).await.ok().contains("Deleted the deliveries of an earlier demo"));
}

#[tokio::test]
async fn an_unexpected_result_is_marked_and_the_exit_code_is_1() {
    let database = support::granted_database().await;
    let spoil = "create function public.spoil() returns trigger language plpgsql as
                     'begin new.destination = ''http://127.0.0.1/''; return new; end';
                 create trigger spoil before insert on postrider.deliveries
                     for each row when (new.owner like '%-prompt') execute function public.spoil()";
    database.pool().execute(spoil).await.unwrap();
    let done = demo(&database).await;
    assert_eq!(done.code, Some(1), "{done:?}");
    let marked: Vec<&str> = done.stdout.lines().filter(|line| line.ends_with("DIFFERS")).collect();
    assert!(matches!(marked[..], [found, expected] if found.starts_with("prompt") && expected.contains("succeeded")));
    assert!(done.stderr.contains("unexpected results"), "{done:?}");
    assert!(done.stdout.lines().next().unwrap().contains(database.name()), "{done:?}");
    assert_no_receiver_is_left(&database).await;

    // Under the mark of `dev`, the name would be refused without a look-up.
    let url = database.url();
    let add = ["scim", "add", "--name=app", "--url=https://app.example/scim", "--authorization=env:APP"];
    run(&[&add[..], &["--database-url", &url]].concat()).await.ok();
    let mut sync = command(&["scim", "sync", "--read", "--dry-run", "--database-url", &url]);
    sync.args(["--name-server", "127.0.0.1:9"]).env("POSTRIDER_SECRET_APP", "Bearer a");
    run_command(sync).await.failed(1, &["failed with dns"]);
}

async fn assert_no_receiver_is_left(database: &TestDatabase) {
    assert_eq!(database.scalar::<i64>("select postrider.log_out('someone')::bigint").await, 0);
    let active = "select count(*) from postrider_identity.accounts where state = 'active'";
    assert_eq!(database.scalar::<i64>(active).await, 0);
}

#[tokio::test]
async fn a_database_of_another_program_is_refused() {
    for (what, insert) in [
        (
            "pending deliveries",
            "insert into postrider.deliveries (id, event_id, channel, owner, destination, payload)
             values (gen_random_uuid(), gen_random_uuid(), 'backchannel_logout', 'client', 'https://127.0.0.2/', '{}')",
        ),
        ("active accounts", "insert into postrider_identity.accounts (id, handle) values (gen_random_uuid(), 'ada')"),
        (
            "webhook endpoints",
            "insert into postrider.webhook_endpoints (id, owner, url, event_types)
             values (gen_random_uuid(), 'acme', 'https://127.0.0.2/', '{*}')",
        ),
    ] {
        let database = support::granted_database().await;
        database.pool().execute(insert).await.unwrap();
        demo(&database).await.failed(1, &[what, "use another database"]);
        let admin = ["demo", "--admin", "--listen", "127.0.0.1:0", "--database-url", &database.url()];
        run(&admin).await.failed(1, &["no demo has run"]);
        database
            .execute(
                "insert into postrider_identity.accounts (id, handle) values (gen_random_uuid(), 'postrider-demo-a')",
            )
            .await;
        run(&admin).await.failed(1, &[what]);
    }
}
