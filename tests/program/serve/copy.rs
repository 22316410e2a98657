//! `serve` on a copy of production.

use support::outbound::dns::{Dns, Found};
use support::program::{Scratch, Serve, run};

#[tokio::test]
async fn other_keys_get_a_warning_and_on_a_restored_database_hold_every_channel() {
    let (scratch, database) = (Scratch::new(), support::granted_database().await);
    let (url, dns) = (database.url(), Dns::saying(Found::at(&[])).await);
    let names = dns.address().to_string();
    let [first, second, third] = ["first", "second", "third"].map(|name| scratch.arg(name));
    for key in [&first, &second, &third] {
        run(&["keys", "generate-secret", key]).await.ok();
    }
    // Returns the log of a start, and whether webhooks are held afterwards.
    let start = async |flags: &[&str]| {
        let serve = Serve::start(&scratch, &[&["--database-url", &url, "--name-server", &names], flags].concat()).await;
        let log = serve.terminate().await;
        let is_held = "select held_since is not null from postrider.channels where name = 'webhook'";
        (log, sqlx::query_scalar::<_, bool>(is_held).fetch_one(database.pool()).await.unwrap())
    };
    // A restored dump has other object ids than the remembered ones.
    let restore = async || {
        let elsewhere = r#"update postrider.compatibility set last_settings = jsonb_set(last_settings, '{--webhook-key,place}', '"1/2"')"#;
        sqlx::query(elsewhere).execute(database.pool()).await.unwrap();
    };
    let is_quiet = |(log, is_held): (String, bool)| assert!(!log.contains("a copy") && !is_held, "{log}");

    is_quiet(start(&["--webhook-key", &first]).await);
    let (log, is_held) = start(&["--webhook-key", &second]).await;
    assert!(log.contains("if this database is a copy") && log.contains("--webhook-key is ") && !is_held, "{log}");
    // A recovery, during a rotation.
    restore().await;
    is_quiet(start(&["--webhook-key", &first, "--webhook-key", &second]).await);
    restore().await;
    is_quiet(start(&["--webhook-key", &third, "--send", "off"]).await);
    let (log, is_held) = start(&["--webhook-key", &third]).await;
    assert!(log.contains("all channels are held, because this database seems to be a copy") && is_held, "{log}");
}
