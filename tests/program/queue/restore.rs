//! A restored dump sends only new urgent mail, until an operator releases it.

use std::sync::{Arc, Mutex};

use postrider::channels::simple::{Attempt, Outcome, SimpleMessage};
use postrider::channels::webhook::{Webhook, WebhookKey};
use postrider::host::testing::{answer, deliver_all};
use postrider::local::mailbox::Mailbox;
use postrider::local::postgres::Binaries;
use postrider::outbound::{HttpsClient, HttpsConfig};
use postrider::queue::{self, Operator, fetch};
use postrider::{Channels, Key, Postrider, Settings};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::process::Command;

use crate::channels::webhook::{WebhookFixture, accepted};
use crate::fixtures::name_server;
use crate::queue::moves::load_only_data;
use crate::terminal::on_terminal;
use support::program::{ProgramOutput, Serve, TIMEOUT, command, run};
use support::{TempDirExt, TestDatabase, eventually};

const RELEASE: &str = "postrider deliveries release --restored";
const PENDING: &str = "select count(*) from postrider.deliveries where status = 'pending'";
const ATTEMPTED: &str = "select count(*) from postrider.deliveries where status = 'pending' and attempt > 0";

struct RestoreFixture {
    site: WebhookFixture,
    relay: Mailbox,
}

impl RestoreFixture {
    /// A service that has run and is stopped. A mail to `old` and a webhook wait.
    async fn production() -> Self {
        let this = Self { site: WebhookFixture::new(accepted()).await, relay: Mailbox::start(None).await.unwrap() };
        this.site.add("acme", &[]).await;
        this.serve(&[]).await.terminate().await;

        this.mail("old", "").await;
        this.site.send("acme", "invoice.paid", json!({})).await;
        this
    }

    async fn serve(&self, further: &[&str]) -> Serve {
        let relay = format!("smtp+plain://{}", self.relay.address());
        let flags = [&["--smtp-url", &relay, "--mail-from", "post@mill.example"], further].concat();
        self.site.serve_with("webhook=100ms..1s", &flags).await
    }

    fn database(&self) -> &TestDatabase {
        &self.site.database
    }

    async fn run(&self, words: &[&str]) -> ProgramOutput {
        run(&[words, &["--database-url", &self.database().url()]].concat()).await
    }

    async fn release(&self) -> ProgramOutput {
        self.run(&["deliveries", "release", "--restored"]).await
    }

    async fn mail(&self, to: &str, further: &str) {
        let send =
            format!("select postrider.send_mail(array['{to}@rcpt.example'], subject => 'A', text => 'B'{further})");
        self.database().execute(&send).await;
    }

    async fn dump(&self) {
        let file = self.site.scratch.arg("dump");
        postgres("pg_dump", &["--format=custom", "--file", &file, &self.database().superuser_url()]).await;
    }

    async fn load(&self, flags: &[&str]) {
        let (url, file) = (self.database().superuser_url(), self.site.scratch.arg("dump"));
        postgres("pg_restore", &[&["--exit-on-error", "--dbname", &url, &file], flags].concat()).await;
    }

    /// Goes on in a new database, with a dump of the present one.
    async fn restore(&mut self) {
        self.dump().await;
        self.site.database = support::empty_granted_database().await;
        self.load(&[]).await;
    }

    /// Goes on in a new database that has the present one as its template.
    async fn copy_as_template(&mut self) {
        let (copy, other) = (support::empty_granted_database().await, support::empty_database().await);
        self.database().pool().close().await;
        other.execute(&format!("drop database {} with (force)", copy.name())).await;
        other.execute(&format!("create database {} template {}", copy.name(), self.database().name())).await;
        self.site.database = copy;
    }

    fn recipients(&self) -> Vec<String> {
        let mut names = Vec::from_iter(self.relay.received().iter().map(|mail| mail.to.replace("@rcpt.example", "")));
        names.sort();
        names
    }

    fn webhooks(&self) -> usize {
        self.site.receiving.receiver.seen().len()
    }

    async fn wait_for_mail(&self, to: &str) {
        eventually(TIMEOUT, to, async || self.recipients().iter().any(|name| name == to)).await;
    }

    /// A new mail arrives, and no older delivery has had an attempt by then.
    async fn assert_only_new_mail_is_sent(&self, to: &str) {
        self.mail(to, "").await;
        self.wait_for_mail(to).await;

        let is_quiet = async || self.database().scalar::<i64>(ATTEMPTED).await == 0;
        eventually(TIMEOUT, "no attempt is in flight", is_quiet).await;
        assert!(!self.recipients().contains(&"old".to_owned()), "{:?}", self.recipients());
        assert_eq!(self.webhooks(), 0);
    }

    async fn assert_the_rest_is_sent_once(&self) {
        self.wait_for_mail("old").await;
        eventually(TIMEOUT, "the webhook arrives", async || self.webhooks() > 0).await;
        assert_eq!((self.relay.received_by("old@rcpt.example").len(), self.webhooks()), (1, 1));
    }
}

async fn postgres(program: &str, arguments: &[&str]) {
    let program = Binaries::find(None).unwrap().folder().join(program);
    ProgramOutput::of(Command::new(program).args(arguments).output().await.unwrap()).ok();
}

#[tokio::test]
async fn two_replicas_on_a_restored_dump_send_only_new_resets_until_the_release() {
    let mut site = RestoreFixture::production().await;
    site.restore().await;
    let least_privileges =
        format!("revoke insert, update, delete on postrider.compatibility from {}", support::role::NAME);
    site.database().execute(&least_privileges).await;
    site.mail("early", ", max_age => '30 minutes'").await;

    let (first, second) = tokio::join!(site.serve(&[]), site.serve(&[]));
    site.wait_for_mail("early").await;
    site.assert_only_new_mail_is_sent("new").await;

    site.release().await.ok();
    site.assert_the_rest_is_sent_once().await;
    assert_eq!(site.recipients(), ["early", "new", "old"]);
    for serve in [first, second] {
        let log = serve.terminate().await;
        assert!(log.contains(RELEASE), "{log}");
    }
}

#[tokio::test]
async fn every_view_names_the_command_and_the_monitor_gets_no_ping() {
    let mut site = RestoreFixture::production().await;
    site.restore().await;

    // No process has held the database yet.
    assert!(site.run(&["deliveries", "summary"]).await.ok().contains(RELEASE));
    assert!(site.run(&["doctor", "--name-server", name_server()]).await.stdout.contains(RELEASE));

    let monitor = format!("{}?ping", site.site.receiving.uri());
    let serve = site.serve(&["--monitor-url", &monitor]).await;
    eventually(TIMEOUT, "the pings stop", async || serve.stderr().contains("the monitor gets no pings")).await;
    assert_eq!(site.webhooks(), 0);

    let problems = site.run(&["deliveries", "summary", "--json"]).await.json();
    let fields =
        |problem: &Value| json!([problem["channel"], problem["state"], problem["deliveries"], problem["command"]]);
    let mut problems = Vec::from_iter(problems.as_array().unwrap().iter().map(fields));
    problems.sort_by_key(Value::to_string);
    let expected = [("announcement", 0), ("email", 1), ("webhook", 1)];
    assert_eq!(problems, expected.map(|(channel, count)| json!([channel, "held", count, RELEASE])));

    let summary = site.run(&["deliveries", "summary"]).await.ok();
    assert!(summary.contains(RELEASE) && !summary.contains("e-mails are not being delivered"), "{summary}");
    let ids: Vec<String> = site.database().scalar("select array_agg(id::text) from postrider.deliveries").await;
    for id in ids {
        let explained = site.run(&["deliveries", "explain", &id]).await.ok();
        assert!(explained.contains(RELEASE) && !explained.contains("maximum age"), "{explained}");
        let shown = site.run(&["deliveries", "show", &id, "--json"]).await.json();
        assert!(shown["due_at"].as_str().unwrap() < "3000", "{shown}");
    }

    let (_, _, page) = serve.get("/admin/holds").await;
    assert!(page.contains(RELEASE) && !page.contains("release-channel"), "{page}");
    serve.terminate().await;
}

#[tokio::test]
async fn the_release_ends_only_what_the_restore_caused_and_nothing_has_expired() {
    let mut site = RestoreFixture::production().await;
    site.mail("later", ", delay => '12 hours'").await;
    site.mail("held", "").await;
    site.run(&["deliveries", "hold", "--channel", "email", "--owner", "held@rcpt.example"]).await.ok();
    site.run(&["deliveries", "hold", "--channel", "announcement", "--all", "--by", "kim"]).await.ok();
    let two_days_old = "update postrider.deliveries set status_since = now() - interval '2 days' where due_at <= now()";
    site.database().execute(two_days_old).await;
    let times = "select array_agg(due_at::text || ready_at order by id) from postrider.deliveries";
    let times_before: Vec<String> = site.database().scalar(times).await;

    site.restore().await;
    site.serve(&[]).await.terminate().await;
    site.release().await.ok();

    assert_eq!(site.database().scalar::<Vec<String>>(times).await, times_before);
    let held = "select array_agg(name || ' by ' || held_by) from postrider.channels where held_since is not null";
    assert_eq!(site.database().scalar::<Vec<String>>(held).await, ["announcement by kim"]);
    let serve = site.serve(&[]).await;
    site.assert_the_rest_is_sent_once().await;
    eventually(TIMEOUT, "two mails wait", async || site.database().scalar::<i64>(PENDING).await == 2).await;
    assert_eq!(site.recipients(), ["old"]);
    serve.terminate().await;
}

#[tokio::test]
async fn no_other_command_releases_a_restored_database() {
    let mut site = RestoreFixture::production().await;
    site.database().execute("update postrider.deliveries set last_error = '421' where channel = 'email'").await;
    site.restore().await;
    let serve = site.serve(&[]).await;

    let whole_channel = |verb| ["deliveries", verb, "--channel", "webhook", "--all"];
    site.run(&whole_channel("release")).await.failed(3, &[RELEASE]);
    site.run(&["deliveries", "release", "--all-mail"]).await.failed(3, &[RELEASE]);
    site.run(&["deliveries", "make-due", "--channel", "email", "--error", "421"]).await;
    site.run(&whole_channel("hold")).await.ok();
    site.run(&whole_channel("release")).await.ok();
    site.assert_only_new_mail_is_sent("new").await;

    // An operator can keep a channel back for longer.
    site.run(&whole_channel("hold")).await.ok();
    site.release().await.ok();
    site.wait_for_mail("old").await;
    assert_eq!(site.webhooks(), 0);
    site.run(&whole_channel("release")).await.ok();
    site.assert_the_rest_is_sent_once().await;
    serve.terminate().await;
}

#[tokio::test]
async fn old_mail_neither_swallows_nor_holds_up_a_new_reset_to_the_same_person() {
    const RESET: &str = ", dedup_key => 'reset', max_age => '30 minutes'";
    let people = ["early", "erased", "later", "replacing", "snapshot"];
    let mut site = RestoreFixture::production().await;
    for person in people {
        site.mail(person, RESET).await;
    }
    site.restore().await;

    // The old mail is not set aside yet. A key still counts among new mail.
    site.mail("early", RESET).await;
    site.mail("early", RESET).await;
    let serve = site.serve(&[]).await;

    site.mail("later", RESET).await;
    site.mail("replacing", &format!("{RESET}, replace => true")).await;
    site.database().execute("select postrider.erase(address => 'erased@rcpt.example')").await;
    site.mail("erased", RESET).await;
    let in_snapshot = format!(
        "begin isolation level repeatable read;
         select postrider.send_mail(array['snapshot@rcpt.example'], subject => 'A', text => 'B'{RESET});
         commit"
    );
    site.database().execute(&in_snapshot).await;

    for person in people {
        site.wait_for_mail(person).await;
    }
    serve.terminate().await;
    assert_eq!(site.recipients(), people);

    // After the release, the old mail counts for its key again.
    site.release().await.ok();
    let pending: i64 = site.database().scalar(PENDING).await;
    site.mail("later", RESET).await;
    assert_eq!(site.database().scalar::<i64>(PENDING).await, pending);
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn old_mail_in_a_copy_of_a_template_swallows_no_new_reset() {
    let mut site = RestoreFixture::production().await;
    site.mail("ada", ", dedup_key => 'reset'").await;
    site.mail("bob", ", dedup_key => 'reset'").await;
    site.copy_as_template().await;

    // No process has held the copy yet.
    site.mail("early", "").await;
    site.mail("bob", ", dedup_key => 'reset'").await;
    let serve = site.serve(&[]).await;
    site.mail("ada", ", dedup_key => 'reset'").await;

    for person in ["ada", "bob", "early"] {
        site.wait_for_mail(person).await;
    }
    serve.terminate().await;
    assert_eq!(site.recipients(), ["ada", "bob", "early"]);
}

#[tokio::test]
async fn the_rows_of_a_dump_are_held_in_tables_that_a_running_sender_uses() {
    let mut site = RestoreFixture::production().await;
    site.dump().await;
    site.site.database = support::granted_database().await;
    let serve = site.serve(&[]).await;

    load_only_data(&site.site.scratch.join("dump"), &site.database().superuser_url()).await;
    site.assert_only_new_mail_is_sent("new").await;

    site.release().await.ok();
    site.assert_the_rest_is_sent_once().await;
    serve.terminate().await;
}

#[tokio::test]
async fn old_mail_that_a_slow_load_adds_after_the_hold_is_set_aside_too() {
    let mut site = RestoreFixture::production().await;
    site.dump().await;
    site.site.database = support::granted_database().await;
    let serve = site.serve(&[]).await;

    site.load(&["--data-only", "--table=database_marks", "--table=webhook_endpoints"]).await;
    let is_held = "select bool_and(restored_at is not null and served_in[1] <> 0) from postrider.channels";
    eventually(TIMEOUT, "the hold is complete", async || site.database().scalar(is_held).await).await;
    site.load(&["--data-only", "--table=deliveries", "--table=bodies"]).await;
    site.assert_only_new_mail_is_sent("new").await;
    let is_set_aside = "select exists (select from postrider.deliveries where ready_at > '3000-01-01')";
    eventually(TIMEOUT, "the mail is set aside", async || site.database().scalar(is_set_aside).await).await;

    site.release().await.ok();
    site.assert_the_rest_is_sent_once().await;
    serve.terminate().await;
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn on_a_terminal_the_release_names_the_receivers_and_the_backlog_and_asks() {
    let mut site = RestoreFixture::production().await;
    site.restore().await;
    let release = command(&["deliveries", "release", "--restored", "--database-url", &site.database().url()]);
    let is_held = async || site.run(&["deliveries", "summary"]).await.ok().contains(RELEASE);

    let refused = on_terminal(&release, "[y/N]", "\n").await;
    for part in ["the webhook endpoints acme at ", "waiting: 1 in email, 1 in webhook", "nothing was changed"] {
        assert!(refused.drawn.contains(part), "{part}: {refused:?}");
    }
    assert!(refused.code != 0 && is_held().await);

    assert_eq!(on_terminal(&release, "[y/N]", "y\n").await.code, 0);
    assert!(!is_held().await);
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_retry_leaves_the_old_mail_waiting_for_the_release_and_sends_the_new() {
    for is_template in [false, true] {
        let mut site = RestoreFixture::production().await;
        let of = |name| format!("payload::text like '%{name}@rcpt.example%'");
        let fail = |name| {
            let failed = "status = 'failed', status_since = now(), last_error = '421'";
            format!("update postrider.deliveries set {failed} where {}", of(name))
        };
        for name in ["failed", "single", "cancelled"] {
            site.mail(name, "").await;
        }
        site.database().execute(&format!("{}; {}", fail("failed"), fail("single"))).await;
        if is_template {
            site.copy_as_template().await
        } else {
            site.restore().await
        }
        site.serve(&[]).await.terminate().await;

        let id = async |name| -> String {
            site.database().scalar(&format!("select id::text from postrider.deliveries where {}", of(name))).await
        };
        site.mail("new", "").await;
        site.database().execute(&fail("new")).await;
        let retried = site.run(&["deliveries", "retry", &id("single").await]).await;
        assert!(retried.code == Some(0) && retried.stderr.contains(RELEASE), "{retried:?}");
        site.run(&["deliveries", "retry", "--channel", "email", "--error", "421", "--yes"]).await.ok();
        site.run(&["deliveries", "cancel", &id("cancelled").await]).await.ok();
        site.run(&["deliveries", "retry", &id("cancelled").await]).await.ok();

        let serve = site.serve(&[]).await;
        site.wait_for_mail("new").await;
        site.assert_only_new_mail_is_sent("newer").await;
        assert_eq!(site.recipients(), ["new", "newer"]);

        site.release().await.ok();
        eventually(TIMEOUT, "nothing waits", async || site.database().scalar::<i64>(PENDING).await == 0).await;
        assert_eq!(site.recipients(), ["cancelled", "failed", "new", "newer", "old", "single"]);
        serve.terminate().await;
    }
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn mail_that_was_cancelled_while_it_was_set_aside_is_sent_by_a_retry_after_the_release() {
    let mut site = RestoreFixture::production().await;
    site.restore().await;
    let serve = site.serve(&[]).await;
    let id: String = site.database().scalar("select id::text from postrider.deliveries where channel = 'email'").await;
    site.run(&["deliveries", "cancel", &id]).await.ok();

    site.release().await.ok();
    site.run(&["deliveries", "retry", "--channel", "email", "--status", "cancelled", "--yes"]).await.ok();
    site.assert_the_rest_is_sent_once().await;
    serve.terminate().await;
}

#[tokio::test]
async fn mail_that_is_moved_or_replaced_while_it_is_set_aside_gets_its_own_time_back() {
    let mut site = RestoreFixture::production().await;
    site.mail("later", ", delay => '12 hours'").await;
    site.mail("replaced", ", dedup_key => 'code', delay => '12 hours'").await;
    site.database().execute("select postrider.enqueue('email', 'kim', 'there', '1', ordering_key => 'kim')").await;
    let ids: Vec<String> = site.database().scalar("select array_agg(id::text) from postrider.deliveries").await;
    let times = format!(
        "select array_agg(status || due_at::text || (ready_at < '3000-01-01') order by id)
           from postrider.deliveries where id = any ('{{{}}}')",
        ids.join(",")
    );
    let times_before: Vec<String> = site.database().scalar(&times).await;

    site.restore().await;
    run(&["migrate", "--database-url", &site.database().superuser_url()]).await.ok();
    site.mail("replaced", ", dedup_key => 'code', replace => true").await;
    site.run(&["deliveries", "move", "email", "announcement", "--yes"]).await.ok();
    let is_held = "select held_since is not null from postrider.channels where name = 'announcement'";
    assert!(site.database().scalar::<bool>(is_held).await, "the new channel keeps the moved mail back");

    site.release().await.ok();
    site.run(&["deliveries", "retry", "--status", "cancelled", "--include", "replaced", "--yes"]).await.ok();
    assert_eq!(site.database().scalar::<Vec<String>>(&times).await, times_before);
}

#[tokio::test]
async fn send_now_sends_a_mail_that_is_set_aside() {
    let mut site = RestoreFixture::production().await;
    site.restore().await;
    let serve = site.serve(&[]).await;
    site.assert_only_new_mail_is_sent("new").await;

    let old = "select id::text from postrider.deliveries where channel = 'email' and status = 'pending'";
    let id = site.database().scalar::<String>(old).await.parse().unwrap();
    let by = Operator::new("kim").unwrap();
    assert!(queue::send_now(&mut site.database().connect().await, id, &by).await.unwrap());
    site.wait_for_mail("old").await;
    serve.terminate().await;
}

#[derive(Serialize, Deserialize)]
struct Sms(String);

impl SimpleMessage for Sms {
    const CHANNEL: &str = "sms";
}

#[tokio::test]
async fn an_embedded_postrider_holds_the_hosts_own_channel_until_the_host_releases_the_restore() {
    let mut site = RestoreFixture::production().await;
    let texts = Arc::new(Mutex::new(Vec::new()));
    let start = async |site: &RestoreFixture, send| {
        let mut settings = Settings::default();
        settings.database_url = Some(site.database().url());
        settings.migrate = false;
        settings.send = send;
        settings.name_server = name_server().parse().ok();
        settings.seal_keys = vec![Key::text("none")];
        settings.mail_from = Some("post@mill.example".into());
        settings.smtp_urls = vec![format!("smtp+plain://{}", site.relay.address())];

        let texts = texts.clone();
        let send_sms = move |Sms(text): Sms, _: Attempt| {
            texts.lock().unwrap().push(text);
            async { Outcome::Succeeded }
        };
        Postrider::builder(settings).simple_channel(send_sms).start().await.unwrap()
    };
    start(&site, true).await.shut_down().await;
    let post = start(&site, false).await;
    post.send(&mut site.database().connect().await, Sms("old".into())).await.unwrap();
    post.shut_down().await;
    site.mail("dumped", "").await;
    site.restore().await;

    let post = start(&site, true).await;
    let connection = &mut site.database().connect().await;
    post.send(&mut *connection, Sms("new".into())).await.unwrap();
    site.mail("new", "").await;
    site.wait_for_mail("new").await;
    assert_eq!(site.database().scalar::<i64>(&format!("{ATTEMPTED} and channel = 'sms'")).await, 0);
    assert!(texts.lock().unwrap().is_empty() && site.relay.received_by("dumped@rcpt.example").is_empty());

    assert!(queue::release_restored(connection, &Operator::new("kim").unwrap()).await.unwrap());
    site.wait_for_mail("dumped").await;
    eventually(TIMEOUT, "both texts are sent", async || texts.lock().unwrap().len() >= 2).await;
    post.shut_down().await;
    texts.lock().unwrap().sort();
    assert_eq!(*texts.lock().unwrap(), ["new", "old"]);
}

#[tokio::test]
async fn a_script_releases_a_move_before_the_first_start_and_may_repeat_that() {
    let mut site = RestoreFixture::production().await;
    site.restore().await;

    assert!(site.release().await.stderr.contains("released the restored database"));
    let again = site.release().await;
    assert!(again.code == Some(0) && again.stderr.contains("no restore holds"), "{again:?}");

    let serve = site.serve(&[]).await;
    site.assert_the_rest_is_sent_once().await;
    assert!(!serve.terminate().await.contains(RELEASE));
}

#[tokio::test]
async fn migrate_holds_a_large_backlog_in_a_way_that_the_last_release_obeys() {
    let mut site = RestoreFixture::production().await;
    let many = "select count(postrider.send_mail(array[n || '@rcpt.example'], subject => 'A', text => 'B'))
                  from generate_series(1, 2100) n";
    site.database().execute(many).await;
    site.restore().await;

    let migrated = run(&["migrate", "--database-url", &site.database().superuser_url()]).await;
    assert!(migrated.stderr.contains(RELEASE), "{migrated:?}");
    let claimable = "select count(*) from postrider.deliveries d join postrider.channels c on c.name = d.channel
                      where d.due_at <= now() and c.held_since is null";
    assert_eq!(site.database().scalar::<i64>(claimable).await, 0);

    let by = Operator::new("kim").unwrap();
    assert!(queue::release_restored(&mut site.database().connect().await, &by).await.unwrap());
    assert_eq!(site.database().scalar::<i64>(claimable).await, 2102);
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_copy_of_a_held_copy_is_held_and_one_release_is_enough() {
    let mut site = RestoreFixture::production().await;
    site.restore().await;
    site.serve(&[]).await.terminate().await;
    site.mail("second", "").await;
    site.restore().await;

    let serve = site.serve(&[]).await;
    site.assert_only_new_mail_is_sent("new").await;
    assert_eq!(site.recipients(), ["new"]);

    site.release().await.ok();
    site.wait_for_mail("second").await;
    site.assert_the_rest_is_sent_once().await;
    serve.terminate().await;
}

#[tokio::test]
async fn a_restore_under_a_running_sender_is_held() {
    let site = RestoreFixture::production().await;
    site.dump().await;
    site.database().execute("delete from postrider.deliveries").await;
    let serve = site.serve(&[]).await;

    // Only the claim's own check stands between the loaded rows and their receivers.
    serve.signal("STOP");
    site.database().end_sessions().await;
    site.load(&["--clean"]).await;
    serve.signal("CONT");
    site.assert_only_new_mail_is_sent("new").await;

    site.release().await.ok();
    site.assert_the_rest_is_sent_once().await;
    serve.terminate().await;
}

#[tokio::test]
async fn a_copy_of_a_used_template_is_held_with_the_channels_that_are_declared_later() {
    let mut site = RestoreFixture::production().await;
    site.database().execute("delete from postrider.deliveries where channel = 'webhook'").await;
    site.database().execute("delete from postrider.channels where name = 'webhook'").await;
    site.copy_as_template().await;
    run(&["migrate", "--database-url", &site.database().superuser_url()]).await.ok();
    site.site.send("acme", "invoice.paid", json!({})).await;

    let serve = site.serve(&[]).await;
    site.assert_only_new_mail_is_sent("new").await;
    site.release().await.ok();
    site.assert_the_rest_is_sent_once().await;
    serve.terminate().await;
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_dump_of_0_12_that_gets_the_same_oids_by_chance_is_held() {
    let site = RestoreFixture::production().await;
    site.database().execute("delete from postrider.database_marks").await;
    site.database().execute("update postrider.deliveries set recorded_on = null").await;
    let from_a_busier_server = "update postrider.channels set marked_by = (marked_by::text::bigint + 1e9)::text::xid8";
    site.database().execute(from_a_busier_server).await;

    let serve = site.serve(&[]).await;
    site.assert_only_new_mail_is_sent("new").await;
    site.release().await.ok();
    site.assert_the_rest_is_sent_once().await;
    serve.terminate().await;
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn rewritten_tables_and_a_template_that_no_sender_has_used_need_no_operator() {
    let site = RestoreFixture::production().await;
    site.database().execute("vacuum full postrider.deliveries, postrider.channels, postrider.database_marks").await;
    let as_pg_repack = "with rows as (delete from postrider.database_marks returning *)
                        insert into postrider.database_marks select * from rows";
    site.database().execute(as_pg_repack).await;
    // Some providers hide the server's identifier.
    site.database().execute("revoke execute on function pg_control_system() from public").await;
    let serve = site.serve(&[]).await;
    site.assert_the_rest_is_sent_once().await;
    serve.terminate().await;

    let mut site =
        RestoreFixture { site: WebhookFixture::new(accepted()).await, relay: Mailbox::start(None).await.unwrap() };
    site.site.add("acme", &[]).await;
    site.serve(&["--send", "off"]).await.terminate().await;
    site.mail("old", "").await;
    site.site.send("acme", "invoice.paid", json!({})).await;
    site.copy_as_template().await;
    let serve = site.serve(&[]).await;
    site.assert_the_rest_is_sent_once().await;
    serve.terminate().await;
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn dev_catches_the_mail_of_a_held_copy_and_the_next_real_sender_holds_it_again() {
    let mut site = RestoreFixture::production().await;
    site.site.send("acme", "invoice.paid", json!({})).await;
    site.database().execute("update postrider.deliveries set due_at = now() + '1 h' where channel = 'webhook'").await;
    site.restore().await;
    site.serve(&[]).await.terminate().await;

    let mut dev = command(&["dev", "--take-over", "--listen", "127.0.0.1:0"]);
    dev.current_dir(site.site.scratch.path());
    dev.env("DATABASE_URL", site.database().superuser_url()).env("POSTRIDER_NAME_SERVER", name_server());
    let dev = Serve::of(&site.site.scratch, dev).await;
    let caught = "select count(*) from postrider.deliveries where channel = 'email' and status = 'succeeded'";
    eventually(TIMEOUT, "dev catches the mail", async || site.database().scalar::<i64>(caught).await == 1).await;
    let dev_key = site.site.scratch.arg(".postrider/webhook.key");
    site.site.webhooks(&["secret", "acme", "--webhook-key", &dev_key]).await.ok();
    dev.terminate().await;

    site.database().execute("update postrider.deliveries set due_at = now() where channel = 'webhook'").await;
    let serve = site.serve(&[]).await;
    site.assert_only_new_mail_is_sent("new").await;
    assert!(serve.terminate().await.contains(RELEASE));
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn the_testing_kit_delivers_from_a_held_copy_and_leaves_it_a_copy() {
    let mut site = RestoreFixture::production().await;
    site.restore().await;
    site.serve(&[]).await.terminate().await;

    let key = WebhookKey::from_file(site.site.key.as_ref()).unwrap();
    let webhook = Webhook::new(HttpsClient::new(HttpsConfig::default()).unwrap(), key);
    let channels = Channels::new(vec![Arc::new(webhook)]).unwrap();
    assert_eq!(deliver_all(site.database().pool(), &channels, |_, _| answer(200)).await.unwrap().len(), 1);

    let serve = site.serve(&[]).await;
    site.assert_only_new_mail_is_sent("new").await;
    serve.terminate().await;
}

#[tokio::test]
async fn a_receiver_fetches_nothing_from_a_restored_database_even_before_a_sender_starts() {
    let mut site = RestoreFixture::production().await;
    let owner: String = site.database().scalar("select id::text from postrider.webhook_endpoints").await;
    site.restore().await;

    let mut connection = site.database().connect().await;
    let channel = "webhook".parse().unwrap();
    assert_eq!(fetch::waiting(&mut connection, &channel, &owner, fetch::Which::All, 9).await.unwrap(), []);
    site.release().await.ok();
    assert_eq!(fetch::waiting(&mut connection, &channel, &owner, fetch::Which::All, 9).await.unwrap().len(), 1);
}

#[tokio::test]
async fn a_held_customer_stays_held_after_the_manuals_move_to_another_database() {
    let (old, new) = (WebhookFixture::new(accepted()).await, support::granted_database().await);
    old.add("acme", &[]).await;
    old.add("globex", &[]).await;
    for customer in ["acme", "globex"] {
        let hold = ["deliveries", "hold", "--channel", "webhook", "--owner", customer];
        run(&[&hold[..], &["--database-url", &old.database.url()]].concat()).await.ok();
    }

    let (_, section) = support::manual_page("docs/failover.md").split_once("### Move a tenant").unwrap();
    let commands = section.split("```sh").nth(1).unwrap().split("```").next().unwrap();
    let path = format!("{}:{}", Binaries::find(None).unwrap().folder().display(), std::env::var("PATH").unwrap());
    let mut shell = Command::new("bash");
    shell.args(["-ec", commands]).current_dir(old.scratch.path()).env("PATH", path);
    shell.env("OLD", old.database.url()).env("NEW", new.url()).env("CUSTOMER", "acme");
    ProgramOutput::of(shell.output().await.unwrap()).ok();

    let held = "select array_agg(coalesce(customer, owner)) from postrider.delivery_holds";
    assert_eq!(new.scalar::<Vec<String>>(held).await, ["acme", "acme"]);
}
