//! A host's first attempts: the ordinary ones start, and the mistakes show.

use std::time::Duration;

use postrider::identity::{AccountChanged, AccountId};
use postrider::{NewDelivery, Postrider, WebhookEvent};
use postrider_actors::laws::channel;
use serde_json::json;
use uuid::Uuid;

use super::{no_channel, sign, with_own_channel, with_relay};
use support::outbound::Captured;

#[tokio::test]
async fn an_event_for_a_channel_that_is_off_is_logged_once_with_the_missing_settings() {
    let database = support::database().await;
    let (mut settings, _relay, _dns) = with_relay(&database).await;
    let post = Postrider::builder(settings.clone()).start().await.unwrap();
    let lines = async || {
        let log = Captured::default();
        let _capturing = log.everything_of_ours();
        let changed = AccountChanged { account: AccountId(Uuid::new_v4()) };
        post.recorder().record(&mut database.connect().await, &changed).await.unwrap();
        Vec::from_iter(log.text().lines().filter(|line| line.contains("causes no delivery")).map(str::to_owned))
    };
    let first = lines().await;
    assert_eq!(first.len(), 1, "{first:?}");
    assert!(first[0].contains("account_changed") && first[0].contains("Settings.scim"), "{first:?}");
    assert!(lines().await.is_empty());

    settings.scim = true;
    post.reload(settings).await.unwrap();
    assert!(lines().await.is_empty());
    post.shut_down().await;
}

#[tokio::test]
async fn a_channel_of_ten_minutes_starts_with_the_inherited_backoff() {
    let database = support::database().await;
    let (mut settings, _dns) = no_channel().await;
    settings.max_age = vec![(channel().name, Duration::from_secs(600))];
    with_own_channel(&settings, &database).start().await.unwrap().shut_down().await;
}

#[tokio::test]
async fn an_http_issuer_is_accepted_only_on_this_machine() {
    let database = support::database().await;
    let (mut settings, _dns) = no_channel().await;
    sign(&mut settings);
    for issuer in ["http://idp.example", "http://localhost.example", "http://localhost:3000?x"] {
        settings.issuer = issuer.into();
        let failure = with_own_channel(&settings, &database).start().await.unwrap_err().to_string();
        assert!(failure.contains("is not a valid issuer"), "{failure}");
    }
    settings.issuer = "http://localhost:3000".into();
    with_own_channel(&settings, &database).start().await.unwrap().shut_down().await;
}

#[test]
fn a_message_that_is_printed_for_debugging_shows_no_content() {
    let content = json!({ "code": "493817" });
    let delivery = NewDelivery::new("acme", "+15550100", &content).unwrap();
    for shown in [format!("{delivery:?}"), format!("{:?}", WebhookEvent::new("acme", "code.sent", &content))] {
        assert!(shown.contains("acme") && !shown.contains("493817") && !shown.contains("5550100"), "{shown}");
    }
}
