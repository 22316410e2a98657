//! A host's first attempts: the ordinary ones start, and the mistakes show.

use std::time::Duration;

use postrider::{NewDelivery, WebhookEvent};
use postrider_actors::laws::channel;
use serde_json::json;

use super::{no_channel, sign, with_own_channel};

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
