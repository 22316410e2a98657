//! Messages from `send` and from events arrive.

use axum::http::StatusCode;
use postrider::identity::directory::{Directory, SessionClient};
use postrider::identity::{AccountId, RevokedBy, SessionId, SessionRevoked};
use postrider::keys::signing::SigningAlgorithm;
use postrider::local::https::{Answer, Receiver};
use postrider::local::mailbox::Mailbox;
use postrider::{Key, Logout, Mail, Postrider, SendError, Settings, WebhookEvent};
use postrider_actors::laws::wishes;
use serde_json::json;
use sqlx::PgConnection;
use uuid::Uuid;

use super::{no_channel, secret, sign, with_own_channel};
use crate::queue::harness::Wished;
use support::outbound::Ca;
use support::program::TIMEOUT;
use support::{TestDatabase, eventually};

pub(super) async fn receiver(ca: &Ca, settings: &mut Settings) -> Receiver {
    sign(settings);
    settings.extra_roots = Some(ca.path().into());
    settings.networks.allow_network_for_tests_and_demos = vec!["127.0.0.1/32".parse().unwrap()];
    Receiver::start(ca.certify(&["127.0.0.1"]), |_, _| Answer::with(StatusCode::OK)).await.unwrap()
}

/// The paths that were called, once three deliveries have succeeded.
async fn paths_after_three(database: &TestDatabase, receiver: &Receiver) -> Vec<String> {
    eventually(TIMEOUT, "all have succeeded", async || {
        let all = sqlx::query_scalar("select count(*) = 3 from postrider.deliveries where status = 'succeeded'");
        all.fetch_one(database.pool()).await.unwrap()
    })
    .await;
    let mut paths: Vec<String> = receiver.requests().iter().map(|request| request.uri.to_string()).collect();
    paths.sort();
    paths
}

#[tokio::test]
async fn a_sealed_mail_a_webhook_and_a_logout_arrive_beside_a_refused_mail() {
    let (database, ca, (mut settings, _dns)) = (support::granted_database().await, Ca::new(), no_channel().await);
    let (receiver, mailbox) = (receiver(&ca, &mut settings).await, Mailbox::start(None).await.unwrap());
    settings.database_url = Some(database.url());
    settings.migrate = false;
    settings.smtp_urls = vec![format!("smtp+plain://{}", mailbox.address())];
    settings.seal_keys = vec![Key::text(secret())];
    settings.webhook_key = vec![Key::text(secret())];
    let post = Postrider::builder(settings).start().await.unwrap();

    let mut transaction = database.pool().begin().await.unwrap();
    support::receivers::add_endpoint(&mut transaction, "acme", &receiver.url("/hooks"), false).await;
    let mail = || Mail::new("Your code", "It is 493 817.");
    assert!(matches!(post.send(&mut transaction, mail().to("ada@rcpt,example")).await, Err(SendError::Refused(_))));
    post.send(&mut transaction, mail().to("ada@rcpt.example")).await.unwrap();
    let stored = sqlx::query_scalar("select payload::text from postrider.deliveries");
    let stored: String = stored.fetch_one(&mut *transaction).await.unwrap();
    assert!(stored.contains("sealed") && !support::reveals(&stored, "493 817"), "{stored}");
    post.send(&mut transaction, WebhookEvent::new("acme", "user.created", &json!({}))).await.unwrap();
    post.send(&mut transaction, Logout::client("shop", receiver.url("/logout")).subject(7_i64)).await.unwrap();
    transaction.commit().await.unwrap();

    assert_eq!(paths_after_three(&database, &receiver).await, ["/hooks", "/logout"]);
    assert!(mailbox.received_by("ada@rcpt.example")[0].text().contains("493 817"));
    post.shut_down().await;
}

/// Every session has one client, with this logout URI.
pub(super) struct OneClient(pub(super) String);

#[async_trait::async_trait]
impl Directory for OneClient {
    async fn session_clients(&self, _: &mut PgConnection, _: SessionId) -> sqlx::Result<Vec<SessionClient>> {
        Ok(vec![SessionClient {
            client_id: "wiki".into(),
            backchannel_logout_uri: self.0.clone(),
            sub: Some("7".into()),
            sid: None,
            algorithm: SigningAlgorithm::EdDsa,
        }])
    }
}

#[tokio::test]
async fn an_own_directory_and_an_own_channel_combine_with_send() {
    let (database, ca, (mut settings, _dns)) = (support::database().await, Ca::new(), no_channel().await);
    let receiver = receiver(&ca, &mut settings).await;
    let directory = OneClient(receiver.url("/from-directory"));
    let post = with_own_channel(&settings, &database).directory(directory).start().await.unwrap();

    let mut transaction = database.pool().begin().await.unwrap();
    let (session, account) = (SessionId(Uuid::new_v4()), AccountId(Uuid::new_v4()));
    let revoked = SessionRevoked { session, account, by: RevokedBy::SignOut };
    let revoked = post.recorder().record(&mut transaction, &revoked).await.unwrap();
    let wished = post.recorder().record(&mut transaction, &Wished(wishes(1, None))).await.unwrap();
    post.send(&mut transaction, Logout::client("shop", receiver.url("/from-send")).subject(7)).await.unwrap();
    transaction.commit().await.unwrap();
    revoked.committed();
    wished.committed();

    assert_eq!(paths_after_three(&database, &receiver).await, ["/from-directory", "/from-send"]);
    post.shut_down().await;
}

#[tokio::test]
async fn a_reload_waits_for_a_relay_that_answers_after_the_shutdown_deadline() {
    let database = support::database().await;
    let (mut settings, relay, _dns) = super::with_relay(&database).await;
    let deadline = std::time::Duration::from_secs(8);
    (settings.send_timeout, settings.shutdown_deadline) = (deadline, deadline);
    relay.answer_after(deadline + deadline / 2);
    let post = Postrider::builder(settings.clone()).start().await.unwrap();
    post.send(&mut database.connect().await, Mail::new("Code", "493 817").to("ada@rcpt.example")).await.unwrap();
    eventually(TIMEOUT, "the relay has the message", async || !relay.received().is_empty()).await;
    post.reload(settings).await.unwrap();
    let is_sent = "select status = 'succeeded' from postrider.deliveries";
    eventually(TIMEOUT, is_sent, async || sqlx::query_scalar(is_sent).fetch_one(database.pool()).await.unwrap()).await;
    assert_eq!(relay.received().len(), 1);
    post.shut_down().await;
}
