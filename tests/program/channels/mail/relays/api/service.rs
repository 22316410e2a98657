//! `serve` with a provider's API, or another mock, as its first relay.

use postrider::channels::mail::Mail;
use postrider::local::ca::Ca;
use postrider::send::Outbox;
use postrider::{Postrider, Settings};
use postrider_actors::DeliveryId;
use tempfile::TempDir;

use super::mock::MockApi;
use crate::fixtures::{RSA_KEY, name_server};
use support::program::{Serve, TIMEOUT, command, run, secret};
use support::{TestDatabase, eventually, temp_dir};

pub struct Service {
    pub database: TestDatabase,
    pub serve: Serve,
    pub scratch: TempDir,
}

impl Service {
    pub async fn start(api: &MockApi, flags: &[&str]) -> Self {
        Self::with_url(api, &api.url(), flags).await
    }

    pub async fn with_url(api: &MockApi, url: &str, flags: &[&str]) -> Self {
        Self::trusting(&api.ca, url, flags).await
    }

    pub async fn trusting(ca: &Ca, url: &str, flags: &[&str]) -> Self {
        let scratch = temp_dir();
        let database = support::granted_database().await;
        let mut serve = command(&["serve", "--listen", "127.0.0.1:0", "--database-url", &database.url()]);
        serve.args(["--smtp-url", url, "--name-server", name_server(), "--extra-roots"]).arg(ca.path());
        serve.args(["--mail-from", "Old Mill <post@mill.example>", "--bounce-address", "bounces@mill.example"]);
        serve.args(["--pages", "https://mill.example", "--link-key", &secret(&scratch, "link.key")]);
        serve.args(["--dkim-key", RSA_KEY, "--dkim-selector", "s1"]).args(flags);
        serve.env("POSTRIDER_LOG", "info,postrider=debug");
        serve.env("POSTRIDER_ADMIN_PAGE", "open");
        Self { serve: Serve::of(&scratch, serve).await, database, scratch }
    }

    pub async fn send(&self, mail: Mail<'_>) -> DeliveryId {
        Outbox::new().send(&mut self.database.pool().acquire().await.unwrap(), mail).await.unwrap()[0]
    }

    /// Records mails to `NAME1@rcpt.example` and so on, each by a call of its own.
    pub async fn record(&self, name: &str, count: u32, is_bulk: bool) {
        let call = format!("send_mail(array['{name}' || n || '@rcpt.example'], 'Hi', 'Text', bulk => {is_bulk})");
        self.database.execute(&format!("select postrider.{call} from generate_series(1, {count}) n")).await;
    }

    /// The deliveries by their status and error, such as "1 failed too_large, 2 succeeded".
    pub async fn states(&self) -> String {
        let read = "select string_agg(n || ' ' || state, ', ' order by state)
                      from (select concat_ws(' ', status, last_error), count(*) from postrider.deliveries group by 1) s (state, n)";
        self.database.scalar::<String>(read).await
    }

    pub async fn wait_for(&self, states: &str) {
        eventually(TIMEOUT, states, async || self.states().await == states).await;
    }

    /// Waits until the summary is critical, and returns it. An outage needs retries, so this brings them forward.
    pub async fn wait_for_outage(&self) -> String {
        eventually(TIMEOUT, "an outage", async || {
            self.deliveries(&["make-due", "--channel", "email"]).await;
            self.deliveries(&["summary", "--json"]).await.contains("\"critical\"")
        })
        .await;
        self.deliveries(&["summary"]).await
    }

    /// The output of `postrider deliveries ...`, in one line.
    pub async fn deliveries(&self, arguments: &[&str]) -> String {
        let done = run(&[&["deliveries"], arguments, &["--database-url", &self.database.url()]].concat()).await;
        done.stdout.split_whitespace().collect::<Vec<_>>().join(" ")
    }
}

/// Runs Postrider in this process, so that a test can pause or kill an attempt.
pub async fn start_embedded(api: &MockApi) -> (TestDatabase, Postrider) {
    start_embedded_trusting(&api.ca, api.url()).await
}

pub async fn start_embedded_trusting(ca: &Ca, url: String) -> (TestDatabase, Postrider) {
    let database = support::granted_database().await;
    let mut settings = Settings::default();
    settings.database_url = Some(database.url());
    settings.migrate = false;
    settings.smtp_urls = vec![url];
    settings.mail_from = Some("post@mill.example".into());
    settings.extra_roots = Some(ca.path().into());
    settings.name_server = Some(name_server().parse().unwrap());
    let post = Postrider::builder(settings).start().await.unwrap();
    (database, post)
}
