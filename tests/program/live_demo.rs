//! `postrider demo --live` reports what really happens, also if its viewer interferes.

use std::fs::{File, read_to_string};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group, test_kill_process};
use tempfile::TempDir;
use tokio::process::Child;
use tokio::time::timeout;

use support::http::{FORM, Request};
use support::program::{ProgramOutput, TIMEOUT, command, run};
use support::{TempDirExt, TestDatabase, eventually, temp_dir};

/// Longer than the script takes from one fault to the next.
const FAULT_TIMEOUT: Duration = Duration::from_secs(120);

struct LiveDemo {
    child: Child,
    scratch: TempDir,
    address: String,
}

impl LiveDemo {
    async fn start(database_flags: &[&str]) -> Self {
        let scratch = temp_dir();
        let mut command = command(&["demo", "--live", "--listen", "127.0.0.1:0"]);
        command.args(database_flags).process_group(0);
        command.stdout(File::create(scratch.join("stdout")).unwrap());
        command.stderr(File::create(scratch.join("stderr")).unwrap());
        let mut demo = Self { child: command.spawn().unwrap(), scratch, address: String::new() };
        demo.wait_for_line("messages are arriving at all four receivers").await;
        demo.address = demo.read("stdout").split("http://").nth(1).unwrap().split('/').next().unwrap().to_owned();
        demo
    }

    fn read(&self, stream: &str) -> String {
        read_to_string(self.scratch.join(stream)).unwrap()
    }

    async fn wait_for_line(&mut self, text: &str) {
        eventually(FAULT_TIMEOUT, text, async || {
            assert_eq!(self.child.try_wait().unwrap(), None, "{}{}", self.read("stdout"), self.read("stderr"));
            self.read("stdout").contains(text)
        })
        .await;
    }

    async fn overview(&self) -> String {
        Request::new(&self.address, "GET /admin").send().await.body
    }

    async fn wait_for_overview(&self, text: &str) {
        eventually(TIMEOUT, text, async || self.overview().await.contains(text)).await;
    }

    /// Submits a form of the admin page.
    async fn submit(&self, path: &str, fields: &str) {
        let token = "a".repeat(32);
        let request = Request::new(&self.address, &format!("POST /admin{path}"))
            .header("Content-Type", FORM)
            .header("Sec-Fetch-Site", "same-origin")
            .header("Cookie", &format!("postrider_admin_token={token}"));
        let response = request.body(&format!("token={token}&{fields}")).send().await;
        assert!(response.status < 400, "{response:?}");
    }

    /// Signals the whole process group, as a terminal does.
    async fn stop(self, signal: Signal) -> ProgramOutput {
        kill_process_group(Pid::from_raw(self.child.id().unwrap().try_into().unwrap()).unwrap(), signal).unwrap();
        self.ended().await
    }

    async fn ended(mut self) -> ProgramOutput {
        let status = timeout(TIMEOUT, self.child.wait()).await.unwrap().unwrap();
        ProgramOutput { code: status.code(), stdout: self.read("stdout"), stderr: self.read("stderr") }
    }
}

/// A cell in the last row of the table at the end.
fn total(output: &str, column: &str) -> i64 {
    let row = |start| output.lines().find(|line| line.trim_start().starts_with(start)).unwrap().split_whitespace();
    let (_, count) = row("recorded").zip(row("total").skip(1)).find(|(name, _)| *name == column).unwrap();
    count.parse().unwrap()
}

async fn count(database: &TestDatabase, condition: &str) -> i64 {
    database.scalar(&format!("select count(*) from postrider.deliveries where {condition}")).await
}

async fn first_id(database: &TestDatabase, condition: &str) -> String {
    eventually(TIMEOUT, condition, async || count(database, condition).await > 0).await;
    database.scalar(&format!("select min(id::text) from postrider.deliveries where {condition}")).await
}

const HELD_CHANNELS: &str = "select count(held_since) from postrider.channels";
const HELD_MAIL: &str = "channel = 'email' and status = 'pending' and attempt = 0
                         and created_at > (select held_since from postrider.channels where name = 'email')";

#[tokio::test]
async fn it_counts_what_the_viewer_holds_and_cancels_and_the_next_demo_starts_healthy() {
    let database = support::granted_database().await;
    let flags = ["--database-url", &database.url()];
    let mut demo = LiveDemo::start(&flags).await;
    demo.submit("/holds", "act=hold-mail").await;
    demo.wait_for_line("held the channel email").await;
    demo.submit(&format!("/deliveries/{}/cancel", first_id(&database, HELD_MAIL).await), "").await;
    demo.submit("/receivers/endpoint", "customer=mine&url=https://127.0.0.1:9/&event_types=*").await;
    demo.wait_for_line("added endpoint mine").await;
    first_id(&database, HELD_MAIL).await;
    let output = demo.stop(Signal::TERM).await.ok();
    assert_eq!(total(&output, "recorded"), count(&database, "true").await, "{output}");
    // After a kill, one message may have arrived and still wait.
    let unconfirmed = total(&output, "arrived") - count(&database, "status = 'succeeded'").await;
    assert!((0..=1).contains(&unconfirmed), "{output}");
    assert_eq!(total(&output, "waiting") + 1 + unconfirmed, count(&database, "status = 'cancelled'").await, "{output}");
    let left = "select count(*) from postrider.webhook_endpoints where owner = 'mine'";
    assert_eq!(database.scalar::<i64>(left).await, 0);
    assert_eq!([total(&output, "cancelled"), total(&output, "lost")], [1, 0], "{output}");

    database
        .execute(
            "update postrider.deliveries set status = 'failed', last_error = '400' where status = 'succeeded';
             insert into postrider.replicas
             values ('killed', '0.8.0', '{\"email\": {}}', now(), now() - interval '1 minute');
             insert into postrider.deliveries (id, event_id, channel, owner, destination, payload, status)
             values (gen_random_uuid(), gen_random_uuid(), 'webhook', 'other', 'https://127.0.0.2/', '{}',
                     'succeeded')",
        )
        .await;
    let demo = LiveDemo::start(&flags).await;
    let page = demo.overview().await;
    assert!(page.contains("This is the live demo") && page.contains("Nothing is wrong now"), "{page}");
    assert_eq!([count(&database, "status = 'failed'").await, count(&database, "owner = 'other'").await], [0, 1]);

    run(&[&["clients", "remove", "postrider-demo-shop"], &flags[..]].concat()).await.ok();
    demo.submit("/holds", "act=hold-mail").await;
    let unsent = first_id(&database, HELD_MAIL).await;
    database.execute(&format!("update postrider.deliveries set status = 'succeeded' where id = '{unsent}'")).await;
    let done = demo.stop(Signal::TERM).await;
    assert_eq!((done.code, total(&done.stdout, "lost")), (Some(1), 1), "{done:?}");
    assert!(!done.stderr.contains("WARN"), "a removed client must not flood the terminal: {done:?}");
}

#[tokio::test]
async fn it_stops_for_a_real_service_and_leaves_it_nothing_to_send() {
    let database = support::granted_database().await;
    let demo = LiveDemo::start(&["--database-url", &database.url()]).await;
    demo.submit("/holds", "act=hold-mail").await;
    first_id(&database, HELD_MAIL).await;
    database.execute("update postrider.channels set declared_at = now() where name = 'email'").await;
    let done = demo.ended().await;
    assert!(done.code == Some(1) && done.stderr.contains("a real service has started"), "{done:?}");
    assert_eq!(count(&database, "status = 'pending'").await, 0);
    assert_eq!(database.scalar::<i64>(HELD_CHANNELS).await, 0);
    let again = run(&["demo", "--live", "--listen", "127.0.0.1:0", "--database-url", &database.url()]).await;
    again.failed(1, &["a real service has delivered"]);
}

#[tokio::test]
async fn it_stops_for_an_applications_mail_and_keeps_an_operators_hold() {
    let database = support::granted_database().await;
    let flags = ["--database-url", &database.url()];
    let demo = LiveDemo::start(&flags).await;
    run(&[&["deliveries", "hold", "--all-mail"], &flags[..]].concat()).await.ok();
    database.execute("select postrider.send_mail('{ida@rcpt.example}', 'Reset', 'Link')").await;
    let done = demo.ended().await;
    assert!(done.code == Some(1) && done.stderr.contains("another program has recorded"), "{done:?}");
    assert_eq!([count(&database, "status = 'pending'").await, database.scalar(HELD_CHANNELS).await], [1, 2]);
}

#[tokio::test]
async fn flags_that_do_not_fit_are_refused() {
    run(&["demo", "--live", "--admin"]).await.failed(2, &["--live", "--admin"]);
    run(&["demo", "--listen", "127.0.0.1:0"]).await.failed(2, &["--live", "--admin"]);
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn each_fault_shows_on_the_page_and_heals_and_ctrl_c_leaves_no_process() {
    let scratch = temp_dir();
    let data = scratch.arg("data");
    let mut demo = LiveDemo::start(&["--data", &data]).await;
    demo.wait_for_line("globex got it twice").await;
    demo.wait_for_overview("An actor has died. The supervisor has restarted it.").await;
    demo.wait_for_overview("The endpoint answered 503").await;
    demo.wait_for_line("Postrider retried: all").await;
    demo.wait_for_line("shop got it twice").await;
    demo.wait_for_line("e-mails arrived in").await;

    demo.wait_for_line("a logout stays failed").await;
    demo.wait_for_overview("Retry all").await;
    assert!(!demo.overview().await.contains("The endpoint answered 503"));
    let failed = run(&["deliveries", "list", "--status", "failed", "--json", "--data", &data]).await.json();
    demo.submit(&format!("/deliveries/{}/retry", failed[0]["id"].as_str().unwrap()), "").await;
    demo.wait_for_line("your retry worked").await;

    let server = read_to_string(scratch.join("data/pg/postmaster.pid")).unwrap();
    let server = Pid::from_raw(server.lines().next().unwrap().parse().unwrap()).unwrap();
    let output = demo.stop(Signal::INT).await.ok();
    assert!(test_kill_process(server).is_err(), "PostgreSQL still runs");
    assert_eq!(total(&output, "recorded"), total(&output, "arrived") + total(&output, "waiting"), "{output}");
    assert!(total(&output, "repeated") >= 2, "{output}");
    let manual = support::manual_page("docs/actors.md").split("```txt\n").nth(1).unwrap().split("```").next().unwrap();
    let outage = "
 0:24 BROKE  the demo took acme down: it answers 503                 Overview
 0:34 WAITS  PostgreSQL keeps 20 webhooks; other receivers got 58    Overview
 0:44 BACK   the demo brought acme back up                           Overview
 0:47 HEALED Postrider retried: all 40 webhooks arrived in 2.4s      Overview";
    // Numbers and ids differ from run to run.
    let words = |line: &str| line.chars().take(68).filter(char::is_ascii_alphabetic).collect::<String>();
    let printed: Vec<String> = output.lines().map(words).collect();
    assert_eq!(manual.lines().chain(outage.lines()).find(|line| !printed.contains(&words(line))), None, "{output}");
    // The first line has the folder's path.
    assert_eq!(output.lines().skip(1).find(|line| line.chars().count() > 80), None);
}
