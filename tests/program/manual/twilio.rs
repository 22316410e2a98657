//! The example's channel at a mock that answers as Twilio documents it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::http::StatusCode;
use postrider::internal::diagnosis::{Severity, StatusReport, read_status};
use postrider::local::https::{Answer, Receiver};
use postrider::{Postrider, Settings};
use sqlx::AssertSqlSafe;

use super::examples::auth_service::sms::{Sms, Twilio, send_sms};
use crate::fixtures::name_server;
use support::outbound::Ca;
use support::program::TIMEOUT;
use support::{TestDatabase, eventually};

const PHONE: &str = "+15555550123";

struct SmsService {
    database: TestDatabase,
    post: Postrider,
    is_key_valid: Arc<AtomicBool>,
    _provider: (Receiver, Ca),
}

impl SmsService {
    async fn start(change: fn(&mut Settings)) -> Self {
        let database = support::granted_database().await;
        let ca = Ca::new();
        let is_key_valid = Arc::new(AtomicBool::new(true));
        let accepts_key = Arc::clone(&is_key_valid);
        let provider = Receiver::start(ca.certify(&["127.0.0.1"]), move |request, _| {
            Answer::with(if !accepts_key.load(Ordering::SeqCst) {
                (StatusCode::UNAUTHORIZED, r#"{"code": 20003, "status": 401}"#)
            } else if request.body == "From=%2B15555550100&To=%2B15555550123&Body=493817" {
                (StatusCode::CREATED, r#"{"status": "queued"}"#)
            } else {
                (StatusCode::BAD_REQUEST, r#"{"code": 21211, "status": 400}"#)
            })
        });
        let provider = provider.await.unwrap();
        let mut settings = Settings::default();
        settings.database_url = Some(database.url());
        settings.migrate = false;
        settings.name_server = Some(name_server().parse().unwrap());
        settings.extra_roots = Some(ca.path().into());
        settings.networks.allow_network_for_tests_and_demos = vec!["127.0.0.1/32".parse().unwrap()];
        change(&mut settings);
        let twilio = Twilio { url: provider.url("/"), authorization: "test".into(), from: "+15555550100".into() };
        let builder =
            Postrider::builder(settings).simple_channel(move |sms, attempt| send_sms(sms, attempt, twilio.clone()));
        Self { database, post: builder.start().await.unwrap(), is_key_valid, _provider: (provider, ca) }
    }

    async fn send_code(&self, account: u32, to: &str) {
        let sms = Sms { account: account.to_string(), to: to.into(), text: "493817".into() };
        self.post.send(&mut self.database.pool().acquire().await.unwrap(), sms).await.unwrap();
    }

    async fn wait_for(&self, within: Duration, aggregate: &str) {
        let query = format!("select ({aggregate}) is true from postrider.deliveries");
        eventually(within, aggregate, async || {
            sqlx::query_scalar(AssertSqlSafe(query.clone())).fetch_one(self.database.pool()).await.unwrap()
        })
        .await;
    }

    async fn status(&self) -> StatusReport {
        read_status(&mut self.database.connect().await, None, None).await.unwrap()
    }
}

/// The full size has the default backoff and four minutes of outage. The small size starts with long backoffs instead.
#[tokio::test]
async fn codes_outlast_a_refused_key_and_follow_the_first_success() {
    let service = SmsService::start(|settings| {
        if !support::is_full() {
            settings.backoff_first = Duration::from_secs(3600);
        }
    })
    .await;
    service.is_key_valid.store(false, Ordering::SeqCst);
    for account in 1..=40 {
        service.send_code(account, PHONE).await;
    }
    service.wait_for(TIMEOUT, "every(status = 'pending' and last_error is not distinct from '401')").await;
    let headline = service.status().await.headline;
    assert_eq!(headline.severity, Severity::Warning);
    assert!(headline.text.contains("in the channel sms are not being delivered"), "{}", headline.text);
    if support::is_full() {
        service.wait_for(TIMEOUT * 5, "now() - min(created_at) > '4 min'").await;
    }

    service.is_key_valid.store(true, Ordering::SeqCst);
    service.send_code(41, PHONE).await;
    service.wait_for(support::sized(TIMEOUT, Duration::from_secs(30)), "every(status = 'succeeded')").await;
    service.post.shut_down().await;
}

#[tokio::test]
async fn a_refused_key_is_an_outage_although_each_code_replaces_the_last() {
    let service = SmsService::start(|settings| settings.backoff_first = Duration::from_secs(3600)).await;
    service.is_key_valid.store(false, Ordering::SeqCst);
    for _ in 0..3 {
        service.send_code(7, PHONE).await;
        service.wait_for(TIMEOUT, "every(last_error is not null)").await;
    }
    service.wait_for(TIMEOUT, "count(*) filter (where last_error = 'superseded') = 2").await;
    let backdate =
        "update postrider.deliveries set created_at = created_at - interval '6 min' where status = 'cancelled'";
    service.database.execute(backdate).await;
    let headline = service.status().await.headline;
    assert!(headline.text.contains("Nothing is being delivered in the channel sms"), "{}", headline.text);
    service.post.shut_down().await;
}

#[tokio::test]
async fn five_tries_at_a_wrong_number_are_bounces() {
    let service = SmsService::start(|_| {}).await;
    for _ in 0..5 {
        service.send_code(7, "+1555").await;
        service.wait_for(TIMEOUT, "every(status = 'failed')").await;
    }
    let status = service.status().await;
    assert_eq!(status.headline.severity, Severity::Notice);
    assert_eq!(status.incidents[0].reasons[0].count_message, "5 deliveries have bounced.");
    service.post.shut_down().await;
}

#[tokio::test]
async fn a_payload_from_enqueue_is_shown_as_a_problem() {
    let service = SmsService::start(|_| {}).await;
    sqlx::query("select postrider.enqueue('sms', 'ada', 'phone', '{}')")
        .execute(service.database.pool())
        .await
        .unwrap();
    service.wait_for(TIMEOUT, "every(last_error = 'unreadable_payload')").await;
    let status = service.status().await;
    assert_eq!(status.incidents[0].reasons[0].diagnosis.sentence, "This release cannot read the payload.");
    service.post.shut_down().await;
}
