//! A setting that cannot be is refused with its name before anything is changed.

use tokio::net::TcpListener;

use crate::commands::migrate::has_schema;
use crate::fixtures::name_server;
use support::program::{ProgramOutput, key, run};
use support::{TempDirExt, TestDatabase, temp_dir};

/// Runs `serve --migrate` on an empty database, which must stay as it is.
async fn refused(database: &TestDatabase, arguments: &[&str], code: i32, words: &[&str]) -> ProgramOutput {
    let url = database.url();
    let mut all = vec!["serve", "--migrate", "--database-url", &url, "--name-server", name_server()];
    all.extend(arguments);
    if !arguments.contains(&"--listen") {
        all.extend(["--listen", "127.0.0.1:0"]);
    }
    let done = run(&all).await.failed(code, words);
    assert!(!has_schema(database).await, "{arguments:?} changed the database");
    done
}

#[tokio::test]
async fn what_serve_needs_is_named() {
    let (scratch, database) = (temp_dir(), support::empty_granted_database().await);
    let key = key(&scratch).await;
    refused(&database, &["--signing-key", &key], 2, &["--issuer"]).await;
    refused(&database, &["--issuer", "https://id.example"], 2, &["--signing-key", "postrider keys generate"]).await;
    for issuer in ["", "id.example", "http://id.example", "https://id.example?x", "https://id.example#x", "https:// x"]
    {
        refused(&database, &["--issuer", issuer, "--signing-key", &key], 2, &["--issuer"]).await;
    }
}

#[tokio::test]
async fn an_unusable_key_or_roots_file_is_named_with_its_setting() {
    let (scratch, database) = (temp_dir(), support::empty_granted_database().await);
    let key = key(&scratch).await;
    let text = scratch.arg("not-a-key");
    std::fs::write(&text, "correct horse battery staple").unwrap();
    let issuer = ["--issuer", "https://id.example"];
    for file in [scratch.arg("absent"), text.clone()] {
        let words = ["--signing-key (POSTRIDER_SIGNING_KEYS)", file.as_str()];
        refused(&database, &[&issuer[..], &["--signing-key", &file]].concat(), 2, &words).await;
        let words = ["--extra-roots (POSTRIDER_EXTRA_ROOTS)", file.as_str()];
        let roots = ["--signing-key", &key, "--extra-roots", &file];
        refused(&database, &[&issuer[..], &roots].concat(), 2, &words).await;
    }
    let twice = ["--signing-key", &key, "--signing-key", &key];
    refused(&database, &[&issuer[..], &twice].concat(), 2, &["the same signing key"]).await;
}

#[tokio::test]
async fn only_a_private_network_can_be_opened_to_receivers() {
    for network in ["169.254.0.0/16", "127.0.0.0/8", "0.0.0.0/0"] {
        run(&["serve", "--private-network", network])
            .await
            .failed(2, &[network, "not a private network", "10.0.0.0/8"]);
    }
}

#[tokio::test]
async fn timing_that_cannot_hold_is_refused_with_both_settings() {
    let (scratch, database) = (temp_dir(), support::empty_granted_database().await);
    let key = key(&scratch).await;
    let cases: [(&[&str], &[&str]); 7] = [
        (&["--lease", "20s"], &["send timeout (10s)", "recording margin (10s)", "lease (20s)", "--lease"]),
        (&["--queue-timeout", "11s"], &["queue timeout (11s)", "recording margin (10s)", "--queue-timeout"]),
        (&["--shutdown-deadline", "9s"], &["shutdown deadline (9s)", "send timeout (10s)", "--shutdown-deadline"]),
        (
            &["--max-age", "email=30m", "--backoff", "email=10s..1h"],
            &["backoff cap (3600s)", "maximum age of channel email (1800s)", "--max-age"],
        ),
        (
            &["--backoff", "email=1m..2d"],
            &["backoff cap (172800s)", "maximum age of channel email (86400s)", "--backoff"],
        ),
        (&["--poll-interval", "0s"], &["poll interval must be longer than zero"]),
        (&["--actors-pool-size", "3"], &["pool size (3)", "at least 4", "--actors-pool-size"]),
    ];
    for (flags, words) in cases {
        let all = [&["--issuer", "https://id.example", "--signing-key", &key][..], flags].concat();
        refused(&database, &all, 2, words).await;
    }
    for (flags, words) in [
        (["--lease", "60"], ["--lease", "the unit is missing: write 60s"]),
        (["--lease", "a while"], ["--lease", "such as 250ms, 10s or 1h30m"]),
        (["--slots-per-sender", "0"], ["--slots-per-sender", "0"]),
        (["--wake-ups", "maybe"], ["--wake-ups", "maybe"]),
        (["--max-age", "mail=12h"], ["no channel \"mail\"", "backchannel_logout, email, announcement"]),
        (["--max-age", "12h"], ["--max-age", "email=12h"]),
        (["--max-age", "email=12"], ["--max-age", "write 12s"]),
        (["--backoff", "email=30s"], ["--backoff", "30s..2h"]),
        (["--backoff", "email=2h..30s"], ["--backoff", "not longer than CAP"]),
        (["--backoff", "scim=0s..30s"], ["--backoff", "longer than zero"]),
        (["--allow-network-for-tests-and-demos", "loopback"], ["--allow-network-for-tests-and-demos", "loopback"]),
    ] {
        let all = [&["--issuer", "https://id.example", "--signing-key", &key][..], &flags].concat();
        refused(&database, &all, 2, &words).await;
    }
}

#[tokio::test]
async fn invalid_mail_settings_are_named_without_the_password() {
    let (scratch, database) = (temp_dir(), support::empty_granted_database().await);
    let key = key(&scratch).await;
    let link = scratch.arg("link.key");
    run(&["keys", "generate-secret", &link]).await.ok();
    let usual = ["--issuer", "https://id.example", "--signing-key", &key];
    let relay = ["--smtp-url", "smtps://mailer:hunter2@relay.example"];
    let links = ["--link-key", &link];
    let absent = scratch.arg("absent");
    let cases: [(&[&[&str]], &[&str]); 18] = [
        (&[&relay, &["--seal-key", &absent]], &["--seal-key (POSTRIDER_SEAL_KEYS)", "postrider keys generate-secret"]),
        (
            &[&relay, &["--mail-domain", "shop.example:s1"]],
            &["--mail-domain (POSTRIDER_MAIL_DOMAINS)", "SELECTOR:KEYFILE"],
        ),
        (&[&relay, &["--mail-templates", &absent]], &["--mail-templates (POSTRIDER_MAIL_TEMPLATES)", "absent"]),
        (&[&relay, &["--link-key", &absent]], &["--link-key (POSTRIDER_LINK_KEYS)", "absent"]),
        (
            &[&["--smtp-url", "http://u:hunter2@relay.example"], &links],
            &["--smtp-url (POSTRIDER_SMTP_URLS) number 1", "smtps://"],
        ),
        (&[&relay, &["--smtp-url", "smtp://u:hunter2@"], &links], &["--smtp-url (POSTRIDER_SMTP_URLS) number 2"]),
        (
            &[&["--smtp-url", "smtps://mailer:hunter2/x@relay.example"], &links],
            &["--smtp-url (POSTRIDER_SMTP_URLS) number 1", "percent-encode", "/ is %2F"],
        ),
        (
            &[&["--smtp-url", "smtps://mailer:hunter2,x@relay.example"], &links],
            &["--smtp-url (POSTRIDER_SMTP_URLS) number 1", "percent-encode", "a comma is %2C"],
        ),
        (
            &[&["--smtp-url", "smtp+plain://relay.example"], &links],
            &["--smtp-url (POSTRIDER_SMTP_URLS) number 1", "this machine", "--allow-plain-smtp-to-any-host"],
        ),
        (
            &[&["--smtp-url", "smtp+plain://u:hunter2@relay.example", "--allow-plain-smtp-to-any-host"], &links],
            &["password in clear"],
        ),
        (&[&relay, &links, &["--mail-from", "a b@id.example"]], &["--mail-from (POSTRIDER_MAIL_FROM)"]),
        (&[&relay, &links, &["--smtp-helo", "a\r\nb"]], &["--smtp-helo (POSTRIDER_SMTP_HELO)", "--mail-from"]),
        (&[&relay, &links, &["--mail-from", "a@localhost"]], &["--smtp-helo (POSTRIDER_SMTP_HELO)", "--mail-from"]),
        (&[&relay, &links, &["--mail-from", "a@[IPv6:::1%1]"]], &["--mail-from (POSTRIDER_MAIL_FROM)"]),
        (&[&["--pages", "http://id.example"]], &["--pages (POSTRIDER_PAGES)", "https"]),
        (&[&["--alerts-page", "alerts"]], &["--alerts-page (POSTRIDER_ALERTS_PAGE)"]),
        (&[&relay, &links, &["--dkim-selector", "s"]], &["--dkim-key (POSTRIDER_DKIM_KEY)", "need each other"]),
        (
            &[&relay, &links, &["--dkim-key", &absent, "--dkim-selector", "s"]],
            &["--dkim-key (POSTRIDER_DKIM_KEY)", "absent"],
        ),
    ];
    for (flags, words) in cases {
        let all = [&usual[..], &flags.concat()].concat();
        let done = refused(&database, &all, 2, words).await;
        assert!(!done.stderr.contains("hunter2"), "{}", done.stderr);
    }
}

#[tokio::test]
async fn a_port_that_is_taken_is_named() {
    let (scratch, database) = (temp_dir(), support::empty_granted_database().await);
    let key = key(&scratch).await;
    let taken = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let all = ["--issuer", "https://id.example", "--signing-key", &key, "--listen", &address];
    refused(&database, &all, 1, &["--listen (POSTRIDER_LISTEN)", &address, "another process uses this port"]).await;
}

#[tokio::test]
async fn serve_and_list_refuse_an_unmigrated_database() {
    let database = support::empty_granted_database().await;
    let scratch = temp_dir();
    let key = key(&scratch).await;
    let serve = ["serve", "--issuer", "https://id.example", "--signing-key", &key, "--listen", "127.0.0.1:0"];
    for command in [&serve[..], &["deliveries", "list"]] {
        let done = run(&[command, &["--database-url", &database.url()]].concat()).await;
        done.failed(2, &["not migrated", "postrider migrate"]);
    }
    assert!(!has_schema(&database).await);
}

#[tokio::test]
async fn an_invalid_database_url_is_refused_without_its_password() {
    for url in
        ["mysql://u:hunter2@h/d", "hunter2", "postgresql://u:hunter2@h:port/d", "postgresql://u:hunter2@h/d?port=x"]
    {
        let done = run(&["deliveries", "list", "--database-url", url]).await;
        let done = done.failed(2, &["--database-url (DATABASE_URL)", "postgresql://"]);
        assert!(!done.stderr.contains("hunter2"), "{}", done.stderr);
    }
    let unknown = "postgresql://127.0.0.1:1/d?pasword=hunter2";
    let done = run(&["deliveries", "list", "--database-url", unknown, "--log", "trace"]).await;
    let done = done.failed(7, &["pasword", "ignoring an unknown parameter"]);
    assert!(!done.stderr.contains("hunter2"), "{}", done.stderr);
}

#[tokio::test]
async fn a_fraction_of_a_mail_a_second_is_answered_with_the_rate_by_the_minute() {
    let database = support::empty_granted_database().await;
    for (per_second, per_minute) in [("0.5", 30), ("0.333", 20), ("0.51", 30), ("2.05", 123), ("0.001", 1)] {
        let advice = format!("set --smtp-per-minute (POSTRIDER_SMTP_PER_MINUTE) to {per_minute} instead");
        refused(&database, &["--smtp-per-second", per_second], 2, &["--smtp-per-second", &advice]).await;
    }
    for flag in ["--smtp-per-second", "--smtp-per-minute"] {
        refused(&database, &[flag, "0"], 2, &[flag]).await;
    }
}

#[tokio::test]
async fn only_a_4xx_can_be_named_as_a_status_to_retry() {
    let database = support::empty_granted_database().await;
    for statuses in ["399", "403,500", "4xx", "200", "70000"] {
        refused(&database, &["--retry-statuses", statuses], 2, &["--retry-statuses", "from 400 to 499"]).await;
    }
    let mut settings = postrider::Settings::default();
    settings.database_url = Some(database.url());
    settings.webhook_key = vec![postrider::Key::file("unread.key")];
    settings.retry_statuses = vec![404, 302];
    let failure = postrider::Postrider::builder(settings).start().await.unwrap_err().to_string();
    assert!(failure.contains("Settings.retry_statuses cannot have 302"), "{failure}");
}
