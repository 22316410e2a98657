//! A second issuer and a mail catcher on a real service's database.

use postrider::local::mailbox::Mailbox;
use support::program::{Serve, TIMEOUT, command, run, run_command};
use support::{TempDirExt, TestDatabase, eventually, temp_dir};
use tempfile::TempDir;
use tokio::process::Command;

use crate::doctor::doctor;
use crate::fixtures::{RSA_KEY, name_server};

const OLD: &str = "https://old.example";
const NEW: &str = "https://new.example";
/// The tests' name server gives it no address.
const REAL_RELAY: &str = "smtps://relay.example:465";
const RESET: &str = "select postrider.send_mail('{ada@rcpt.example}', subject => 'Reset', text => 'Your link')";

type Variables<'a> = [(&'a str, &'a str)];

struct Site {
    scratch: TempDir,
    database: TestDatabase,
}

impl Site {
    async fn new() -> Self {
        Self { scratch: temp_dir(), database: support::granted_database().await }
    }

    fn command(&self, variables: &Variables<'_>) -> Command {
        let mut serve = command(&["serve", "--listen", "127.0.0.1:0", "--name-server", name_server()]);
        serve.env("DATABASE_URL", self.database.url()).envs(variables.iter().copied());
        serve
    }

    async fn serve(&self, variables: &Variables<'_>) -> Serve {
        Serve::of(&self.scratch, self.command(variables)).await
    }

    /// `doctor` fails `check`, and `serve` ends with the same `words`. Neither changes what the database has stored.
    async fn assert_refused(&self, variables: &Variables<'_>, check: &str, words: &[&str]) {
        let stored = "select last_settings::text from postrider.compatibility";
        let before: String = self.database.scalar(stored).await;

        let checked = doctor(&self.database, variables, check).await.concat();
        assert!(checked.starts_with("fail") && words.iter().all(|word| checked.contains(word)), "{checked}");
        run_command(self.command(variables)).await.failed(2, words);

        assert_eq!(self.database.scalar::<String>(stored).await, before);
    }
}

fn as_issuer<'a>(issuer: &'a str, take_over: &'a str) -> [(&'a str, &'a str); 3] {
    [("POSTRIDER_ISSUER", issuer), ("POSTRIDER_SIGNING_KEYS", RSA_KEY), ("POSTRIDER_TAKE_OVER", take_over)]
}

fn with_relays<'a>(urls: &'a str, take_over: &'a str) -> [(&'a str, &'a str); 4] {
    [
        ("POSTRIDER_SMTP_URLS", urls),
        ("POSTRIDER_MAIL_FROM", "post@mill.example"),
        ("POSTRIDER_SEAL_KEY", "none"),
        ("POSTRIDER_TAKE_OVER", take_over),
    ]
}

async fn catcher() -> (Mailbox, String) {
    let mailbox = Mailbox::start(None).await.unwrap();
    let url = format!("smtp+plain://{}", mailbox.address());
    (mailbox, url)
}

#[tokio::test]
async fn an_announced_change_of_the_issuer_rolls_and_then_ends() {
    let site = Site::new().await;
    let old = site.serve(&as_issuer(OLD, "")).await;
    site.assert_refused(&as_issuer(NEW, ""), "issuer", &[NEW, &format!("(POSTRIDER_TAKE_OVER) to {OLD}")]).await;
    assert_eq!(doctor(&site.database, &as_issuer(NEW, OLD), "issuer").await.concat(), "");

    let new = site.serve(&as_issuer(NEW, OLD)).await;
    old.terminate().await;
    // An old replica may restart until the change has ended.
    site.serve(&as_issuer(OLD, "")).await.terminate().await;
    new.terminate().await;

    site.serve(&as_issuer(NEW, "")).await.terminate().await;
    site.assert_refused(&as_issuer(OLD, ""), "issuer", &[&format!("belongs to the issuer {NEW}")]).await;
}

#[tokio::test]
async fn a_reload_with_a_second_issuer_keeps_the_old_settings() {
    let site = Site::new().await;
    let file = site.scratch.arg("settings");
    let write = |issuer| std::fs::write(&file, format!("POSTRIDER_ISSUER={issuer}\n")).unwrap();
    write(OLD);
    let serve = site.serve(&[("POSTRIDER_SETTINGS", &file), ("POSTRIDER_SIGNING_KEYS", RSA_KEY)]).await;

    write(NEW);
    serve.signal("HUP");
    eventually(TIMEOUT, "it is refused", async || serve.stderr().contains("belongs to the issuer")).await;
    assert!(!serve.terminate().await.contains("were read again"));
}

#[tokio::test]
async fn a_mail_catcher_takes_the_mail_of_a_real_relay_only_after_a_take_over() {
    let (site, (mailbox, url)) = (Site::new().await, catcher().await);
    site.serve(&with_relays(REAL_RELAY, "")).await.terminate().await;
    site.assert_refused(&with_relays(&url, ""), "mail catcher", &[&format!("TAKE_OVER) to {REAL_RELAY}")]).await;
    site.assert_refused(&with_relays(&url, "smtps://other.example:465"), "mail catcher", &[REAL_RELAY]).await;

    // A process that sends nothing needs no take-over, and neither does one with a real spare.
    site.serve(&[&with_relays(&url, "")[..], &[("POSTRIDER_SEND", "off")]].concat()).await.terminate().await;
    site.serve(&with_relays(&format!("{url},{REAL_RELAY}"), "")).await.terminate().await;

    site.serve(&with_relays(&url, REAL_RELAY)).await.terminate().await;
    let serve = site.serve(&with_relays(&url, "")).await;
    site.database.execute(RESET).await;
    eventually(TIMEOUT, "the reset arrives", async || mailbox.received().len() == 1).await;
    serve.terminate().await;
}

#[tokio::test]
async fn the_last_mail_shows_the_relay_of_an_earlier_release_also_before_the_migration() {
    let (site, (mailbox, url)) = (Site::new().await, catcher().await);
    let serve = site.serve(&with_relays(&url, "")).await;
    site.database.execute(RESET).await;
    eventually(TIMEOUT, "the reset arrives", async || mailbox.received().len() == 1).await;
    serve.terminate().await;
    assert_eq!(doctor(&site.database, &with_relays(&url, ""), "mail catcher").await.concat(), "");

    site.database.execute("update postrider.deliveries set relay = 'resend://api.relay.example:443'").await;
    site.assert_refused(&with_relays(&url, ""), "mail catcher", &["resend://api.relay.example:443"]).await;

    site.database.execute("update postrider.compatibility set queue_functions = queue_functions - 1").await;
    assert!(doctor(&site.database, &with_relays(&url, ""), "migrations").await.concat().starts_with("fail"));
    assert!(doctor(&site.database, &with_relays(&url, ""), "mail catcher").await.concat().starts_with("fail"));
}

#[tokio::test]
async fn a_held_copy_starts_with_its_own_issuer_and_a_mail_catcher_until_it_is_released() {
    let (site, (mailbox, url)) = (Site::new().await, catcher().await);
    let production = [&as_issuer(OLD, "")[..], &with_relays(REAL_RELAY, "")].concat();
    site.serve(&production).await.terminate().await;
    // The marks of a dump name another database.
    site.database.execute("update postrider.channels set served_in[1] = 0").await;

    let staging = [&as_issuer(NEW, "")[..], &with_relays(&url, "")].concat();
    let serve = site.serve(&staging).await;
    site.database.execute(RESET).await;
    eventually(TIMEOUT, "a new reset arrives", async || mailbox.received().len() == 1).await;
    serve.terminate().await;

    let release = ["deliveries", "release", "--restored", "--database-url", &site.database.url()];
    run(&release).await.ok();
    site.assert_refused(&staging, "mail catcher", &[REAL_RELAY]).await;
    site.serve(&production).await.terminate().await;
}
