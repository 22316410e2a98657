//! Nothing that only pretends to send takes a real service's message: the demo, `dev` and `deliver_all`.

use postrider::host::testing::{DeliverError, answer, deliver_all};
use postrider::local::mailbox::Mailbox;
use postrider::send::Outbox;
use postrider::{Mail, Postrider, Settings};
use sqlx::AssertSqlSafe;
use tempfile::TempDir;
use tokio::process::Command;

use crate::fixtures::name_server;
use support::program::{Serve, TIMEOUT, command, run, run_command};
use support::{TempDirExt, TestDatabase, eventually, releases, temp_dir};

const REAL_SERVICE: &[&str] = &["a real service has delivered", "use another database"];

struct Site {
    scratch: TempDir,
    database: TestDatabase,
    relay: Mailbox,
}

impl Site {
    async fn new() -> Self {
        let database = support::granted_database().await;
        Self { scratch: temp_dir(), database, relay: Mailbox::start(None).await.unwrap() }
    }

    fn command(&self, words: &[&str]) -> Command {
        let mut command = command(words);
        command.current_dir(self.scratch.path());
        command.env("DATABASE_URL", self.database.url()).env("POSTRIDER_NAME_SERVER", name_server());
        command
    }

    fn relay_url(&self) -> String {
        format!("smtp+plain://{}", self.relay.address())
    }

    async fn serve(&self, flags: &[&str]) -> Serve {
        let mut serve = self.command(&["serve", "--listen", "127.0.0.1:0", "--mail-from", "post@mill.example"]);
        serve.args(["--smtp-url", &self.relay_url()]).args(flags);
        Serve::of(&self.scratch, serve).await
    }

    async fn record_reset(&self) {
        Outbox::new()
            .send(&mut self.database.connect().await, Mail::new("Reset", "Link").to("ida@rcpt.example"))
            .await
            .unwrap();
    }

    async fn assert_demo_is_refused(&self) {
        run_command(self.command(&["demo"])).await.failed(1, REAL_SERVICE);
    }
}

#[tokio::test]
async fn the_demo_refuses_a_quiet_service_whether_that_runs_or_not() {
    let site = Site::new().await;
    let serve = site.serve(&[]).await;
    site.assert_demo_is_refused().await;
    serve.terminate().await;
    site.assert_demo_is_refused().await;
}

#[tokio::test]
async fn a_refused_database_of_an_earlier_release_is_not_migrated() {
    let scratch = temp_dir();
    for (release, file) in releases::dumps() {
        let database = support::empty_database().await;
        sqlx::raw_sql(AssertSqlSafe(releases::unpack(&file))).execute(&mut database.connect().await).await.unwrap();
        let migrations = async || database.scalar::<i64>("select count(*) from postrider.queue_migrations").await;
        let before = migrations().await;
        let url = database.superuser_url();
        run(&["demo", "--database-url", &url]).await.failed(1, &["use another database"]);
        let dev = ["dev", "--listen", "127.0.0.1:0", "--folder", &scratch.arg("dev"), "--database-url", &url];
        run(&dev).await.failed(2, REAL_SERVICE);
        assert_eq!(migrations().await, before, "{release}");
    }
}

#[tokio::test]
async fn a_demo_follows_other_demos_but_no_service_that_came_after_them() {
    let site = Site::new().await;
    let open_admin_page = async || {
        Serve::of(&site.scratch, site.command(&["demo", "--admin", "--listen", "127.0.0.1:0"])).await.terminate().await
    };
    run_command(site.command(&["demo"])).await.ok();
    open_admin_page().await;
    run_command(site.command(&["demo"])).await.ok();
    let deliveries: i64 = site.database.scalar("select count(*) from postrider.deliveries").await;
    assert_eq!(deliveries, 17, "those of one demo");

    site.serve(&[]).await.terminate().await;
    site.assert_demo_is_refused().await;
}

#[tokio::test]
async fn the_demo_stops_if_a_service_starts() {
    let site = Site::new().await;
    let declare_as_a_service_does = async {
        let has_begun = "select exists (select from postrider.deliveries)";
        eventually(TIMEOUT, "the demo has begun", async || site.database.scalar::<bool>(has_begun).await).await;
        site.database.execute("update postrider.channels set declared_at = now() where name = 'email'").await;
    };
    let (done, ()) = tokio::join!(run_command(site.command(&["demo"])), declare_as_a_service_does);
    assert!(done.code == Some(1) && done.stderr.contains("a real service has started"), "{done:?}");
}

#[tokio::test]
async fn dev_keeps_the_demo_out_and_notices_a_service_that_started_at_the_same_time() {
    let site = Site::new().await;
    let mut dev = Serve::of(&site.scratch, site.command(&["dev", "--listen", "127.0.0.1:0"])).await;
    run_command(site.command(&["demo"])).await.failed(1, &["a `postrider dev` is running"]);
    // The mark lies in the future during a start.
    site.database.execute("update postrider.compatibility set dev_started_at = now() + interval '1 hour'").await;
    let serve = site.serve(&[]).await;
    assert_eq!(dev.ended().await.code(), Some(1));
    serve.terminate().await;
    site.assert_demo_is_refused().await;
}

#[tokio::test]
async fn deliver_all_refuses_only_while_another_process_sends() {
    let site = Site::new().await;
    let mut settings = Settings::default();
    settings.migrate = false;
    settings.name_server = name_server().parse().ok();
    settings.mail_from = Some("post@mill.example".into());
    settings.smtp_urls = vec![site.relay_url()];
    let post = Postrider::builder(settings).database_of(site.database.pool()).start().await.unwrap();
    let channels = post.subsystem().channels();
    let deliver = async || deliver_all(site.database.pool(), &channels, |_, _| answer(200)).await;
    assert_eq!(deliver().await.unwrap(), [], "the test's own actors do not count");
    post.shut_down().await;

    let sending = site.serve(&[]).await;
    assert!(matches!(deliver().await, Err(DeliverError::DatabaseInUse)));
    sending.kill().await;
    let idle = site.serve(&["--send", "off"]).await;
    site.database.execute("update postrider.replicas set seen_at = now() - interval '11 s'").await;
    site.record_reset().await;
    assert_eq!(deliver().await.unwrap().len(), 1);
    idle.terminate().await;
}
