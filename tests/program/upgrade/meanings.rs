//! Settings and calls that a release documented still do what they did there. [`names`](super::names) checks only that they exist.

use postrider::local::mailbox::Mailbox;
use sqlx::AssertSqlSafe;
use tempfile::TempDir;

use crate::channels::mail::content::folder::write;
use support::program::{Serve, TIMEOUT, command, run_command};
use support::{TempDirExt, TestDatabase, eventually, temp_dir};

struct SettingsFixture {
    scratch: TempDir,
    database: TestDatabase,
    relay: Mailbox,
}

impl SettingsFixture {
    async fn new() -> Self {
        Self {
            scratch: temp_dir(),
            database: support::granted_database().await,
            relay: Mailbox::start(None).await.unwrap(),
        }
    }

    fn command(&self, words: &[&str], variables: &[(&str, &str)]) -> tokio::process::Command {
        let mut command = command(words);
        command.current_dir(self.scratch.join("")).env("DATABASE_URL", self.database.url());
        command.env("POSTRIDER_NAME_SERVER", "127.0.0.1:9").env("POSTRIDER_LISTEN", "127.0.0.1:0");
        command.env("POSTRIDER_SMTP_URLS", format!("smtp+plain://{}", self.relay.address()));
        command.env("POSTRIDER_MAIL_FROM", "post@idp.example").envs(variables.iter().copied());
        command
    }

    async fn serve(&self, variables: &[(&str, &str)]) -> Serve {
        Serve::of(&self.scratch, self.command(&["serve"], variables)).await
    }

    /// Records mails with these further arguments.
    async fn record(&self, count: u32, arguments: &str) -> Result<(), String> {
        let send = format!(
            "select postrider.send_mail(array[n || '@rcpt.example'], {arguments}) from generate_series(1, {count}) n"
        );
        sqlx::raw_sql(AssertSqlSafe(send))
            .execute(self.database.pool())
            .await
            .map(drop)
            .map_err(|error| error.to_string())
    }
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_reminder_is_refused_only_by_its_own_maximum_age() {
    let (site, reminder) = (SettingsFixture::new().await, "'Trial ends', 'Hello', delay => '7 days'");
    site.record(1, reminder).await.unwrap();
    let too_short = site.record(1, &format!("{reminder}, max_age => '6 days'")).await;
    assert!(too_short.unwrap_err().contains("reaches the maximum age of 518400 s"));
    let mut dev = site.command(&["dev"], &[]);
    dev.env("DATABASE_URL", site.database.superuser_url());
    let dev = Serve::of(&site.scratch, dev).await;
    site.record(1, reminder).await.unwrap();
    dev.terminate().await;
    site.serve(&[]).await.terminate().await;
    site.record(1, reminder).await.unwrap();
    site.serve(&[("POSTRIDER_MAX_AGE", "email=8d")]).await.terminate().await;
    site.record(1, reminder).await.unwrap();
    let in_a_week = "select count(*) from postrider.deliveries where due_at > now() + '167 hours'";
    assert_eq!(sqlx::query_scalar::<_, i64>(in_a_week).fetch_one(site.database.pool()).await.unwrap(), 4);

    let week_and_an_hour = std::time::Duration::from_secs(169 * 3600);
    postrider::host::testing::let_pass(&mut site.database.connect().await, week_and_an_hour).await.unwrap();
    let _serve = site.serve(&[]).await;
    eventually(TIMEOUT, "all reminders arrive", async || site.relay.received().len() == 4).await;
}

#[tokio::test]
async fn a_rate_without_a_channel_holds_up_no_code_and_the_start_says_so() {
    let site = SettingsFixture::new().await;
    let serve = site.serve(&[("POSTRIDER_CHANNEL_PER_SECOND", "1")]).await;
    // At one a second, they would take longer than the test waits.
    let codes = 2 * TIMEOUT.as_secs() as usize;
    site.record(codes as u32, "'Your code', '123456'").await.unwrap();
    eventually(TIMEOUT, "all codes arrive", async || site.relay.received().len() == codes).await;
    assert!(serve.terminate().await.contains("--channel-per-second applies to email only if you name the channel"));
}

#[tokio::test]
async fn fallback_languages_apply_only_if_the_default_language_is_named() {
    let site = SettingsFixture::new().await;
    write(
        &site.scratch,
        &[
            ("sign_in.txt.hbs", "Subject: Anmelden\n\nText"),
            ("fr/sign_in.txt.hbs", "Subject: Connexion\n\nText"),
            ("sign_in.json", "{}"),
        ],
    );
    for (is_named, subject) in [(false, "Anmelden"), (true, "Connexion")] {
        if is_named {
            std::fs::create_dir(site.scratch.join("templates/en")).unwrap();
        }
        let serve = site.serve(&[("POSTRIDER_MAIL_TEMPLATES", "templates")]).await;
        site.record(1, "template => 'sign_in', language => 'de-CH,de;q=0.9,fr;q=0.8'").await.unwrap();
        eventually(TIMEOUT, "it arrives", async || !site.relay.received().is_empty()).await;
        assert_eq!(site.relay.take()[0].field("Subject").unwrap(), subject);
        assert_eq!(serve.terminate().await.contains("name it with an empty folder"), !is_named);
    }
}

#[tokio::test]
async fn a_variable_that_is_misnamed_or_has_a_comment_stops_nothing_and_gets_a_warning() {
    let site = SettingsFixture::new().await;
    let variables = [("POSTRIDER_SMTP_URL", "smtps://a:hunter2@b"), ("POSTRIDER_SERVICE_NAME", "Old Mill # ask Ida")];
    let served = site.serve(&variables).await.terminate().await;
    for told in [served, run_command(site.command(&["doctor"], &variables)).await.stderr] {
        assert!(
            told.contains("POSTRIDER_SMTP_URL, which is no setting")
                && told.contains("POSTRIDER_SERVICE_NAME, and its #"),
            "{told}"
        );
        assert!(!told.contains("hunter2"));
    }
}
