//! A host stores no message in clear by accident.

use postrider::channels::simple::{Outcome, SimpleMessage};
use postrider::{Key, Mail, Postrider, Settings};

use super::builder::is_alone_with;
use super::{no_channel, secret, with_relay};
use support::TestDatabase;

#[derive(serde::Serialize, serde::Deserialize)]
struct Sms;

impl SimpleMessage for Sms {
    const CHANNEL: &str = "sms";
}

async fn seals(post: &Postrider, database: &TestDatabase) -> bool {
    let mut transaction = database.pool().begin().await.unwrap();
    post.send(&mut transaction, Mail::new("Your code", "It is 493 817.").to("ada@rcpt.example")).await.unwrap();
    let stored = sqlx::query_scalar("select payload::text from postrider.deliveries");
    let stored: String = stored.fetch_one(&mut *transaction).await.unwrap();
    !support::reveals(&stored, "493 817")
}

async fn refusal(settings: &Settings) -> String {
    Postrider::builder(settings.clone()).start().await.unwrap_err().to_string()
}

#[tokio::test]
async fn a_host_with_a_real_relay_starts_only_with_a_key_or_none() {
    let database = support::database().await;
    let (mut settings, _relay, _dns) = with_relay(&database).await;
    let mock = settings.smtp_urls[0].clone();
    // These starts end before they connect to anything.
    for real in ["smtp+plain://127.0.0.1:25", "smtp://localhost", "smtps://relay.example:2465"] {
        settings.smtp_urls = vec![mock.clone(), real.to_owned()];
        let told = refusal(&settings).await;
        let parts = ["there is no seal key", "backups", "openssl rand", "Settings.seal_keys", "Key::text(\"none\")"];
        assert!(parts.iter().all(|part| told.contains(part)), "{real}: {told}");
    }

    settings.smtp_urls = vec!["smtps://relay.example".into()];
    for (key, is_sealed) in [(Key::text(secret()), true), (Key::text("none\n"), false), (Key::file("none"), false)] {
        settings.seal_keys = vec![key];
        let post = Postrider::builder(settings.clone()).start().await.unwrap();
        assert_eq!(seals(&post, &database).await, is_sealed);
        post.shut_down().await;
    }
}

#[tokio::test]
async fn a_host_with_a_simple_channel_needs_a_key_or_none_outside_tests() {
    let database = support::database().await;
    let start = async |settings: &Settings| {
        let builder = Postrider::builder(settings.clone()).database_of(database.pool());
        builder.simple_channel(async |_: Sms, _| Outcome::Succeeded).start().await
    };
    let (mut settings, _dns) = no_channel().await;
    assert!(start(&settings).await.unwrap_err().to_string().contains("there is no seal key"));

    settings.seal_keys = vec![Key::text("none")];
    start(&settings).await.unwrap().shut_down().await;

    let (with_mock, _relay, _dns) = with_relay(&database).await;
    start(&with_mock).await.unwrap().shut_down().await;
}

#[tokio::test]
async fn none_beside_a_key_is_refused() {
    let database = support::database().await;
    let (mut settings, _relay, _dns) = with_relay(&database).await;
    settings.seal_keys = vec![Key::text(secret()), Key::text("none")];
    assert!(refusal(&settings).await.contains("Settings.seal_keys has both `none` and a key"));
}

#[tokio::test]
async fn a_reload_ends_the_sealing_only_with_none() {
    let database = support::database().await;
    let (mut settings, _relay, _dns) = with_relay(&database).await;
    settings.seal_keys = vec![Key::text(secret())];
    let post = Postrider::builder(settings.clone()).start().await.unwrap();

    settings.seal_keys.clear();
    let told = post.reload(settings.clone()).await.unwrap_err().to_string();
    assert!(told.contains("the new settings have no seal key"), "{told}");
    assert!(seals(&post, &database).await);

    settings.seal_keys = vec![Key::text("none")];
    post.reload(settings.clone()).await.unwrap();
    assert!(!seals(&post, &database).await);

    settings.seal_keys.clear();
    settings.smtp_urls = vec!["smtps://relay.example".into()];
    assert!(post.reload(settings).await.unwrap_err().to_string().contains("there is no seal key"));
    post.shut_down().await;
}

#[tokio::test]
async fn both_variables_take_none_and_the_refusal_names_the_one_for_keys() {
    for variable in ["POSTRIDER_SEAL_KEY", "POSTRIDER_SEAL_KEYS"] {
        let relay = [("POSTRIDER_SMTP_URLS", "smtps://relay.example"), ("POSTRIDER_MAIL_FROM", "no-reply@idp.example")];
        if is_alone_with(&[relay[0], relay[1], (variable, "none")]).await {
            let database = support::database().await;
            let (local, _dns) = no_channel().await;
            let mut settings = Settings::from_env().unwrap();
            settings.name_server = local.name_server;
            settings.database_url = Some(database.url());
            let post = Postrider::builder(settings.clone()).start().await.unwrap();
            assert!(!seals(&post, &database).await);
            post.shut_down().await;

            settings.seal_keys.clear();
            let told = refusal(&settings).await;
            assert!(told.contains("in POSTRIDER_SEAL_KEY ") && told.contains("POSTRIDER_SEAL_KEY=none"), "{told}");
            return;
        }
    }
}
