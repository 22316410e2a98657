//! Part 3: three webhooks go to an ordered endpoint that fails at first.

use aws_lc_rs::hmac;
use axum::http::StatusCode;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use postrider::channels::webhook::{EndpointId, EndpointSettings, Endpoints, WebhookKey, endpoint, send};
use postrider::keys::link_key::LinkKey;
use postrider::local::https::{Answer, Receiver, Request};
use postrider::receivers::ReceiverKind;
use postrider::{Key, Settings};
use serde_json::{Value, json};
use sqlx::Connection;

use super::results::{ExpectedResult, ResultsTable, wait_until_settled};
use super::{DemoContext, LOOPBACK, Result, policy_allowing, print};

/// The types of the events, in the order of their recording.
const EVENT_TYPES: [&str; 3] = ["user.created", "user.renamed", "user.deleted"];
/// The number of requests that the endpoint answers with 500.
const FAILING_REQUEST_COUNT: usize = 2;

pub(super) struct WebhookDemo {
    key: WebhookKey,
}

impl WebhookDemo {
    pub(super) fn new(settings: &mut Settings) -> Result<Self> {
        let secret = LinkKey::generate()?;
        settings.webhook_key = vec![Key::text(secret.to_text())];
        Ok(Self { key: WebhookKey::new(&secret) })
    }

    pub(super) async fn run(&self, demo: &mut DemoContext) -> Result<bool> {
        print("\n3. Webhooks: an endpoint wants its events in order, and fails at first.\n");
        let narrator = demo.narrator;
        let customer = demo.unique_name("acme");
        let receiver = Receiver::start(demo.ca.certify(&[LOOPBACK]), move |request, earlier_requests| {
            let status = if earlier_requests < FAILING_REQUEST_COUNT {
                StatusCode::INTERNAL_SERVER_ERROR
            } else {
                StatusCode::NO_CONTENT
            };
            narrator.say(format_args!("acme gets {} and answers {}", event_type(request), status.as_u16()));
            Answer::with(status)
        });
        let receiver = receiver.await?;

        let mut settings = EndpointSettings::default();
        settings.customer = Some(customer.clone());
        settings.event_types = Some(vec!["user.*".to_owned()]);
        settings.is_ordered = Some(true);
        let url = receiver.url("/events");
        let policy = policy_allowing([127, 0, 0, 1]);
        let id = EndpointId(Endpoints.insert(&mut demo.connection, Some(&url), &settings, &policy).await?.parse()?);
        let added = endpoint(&mut demo.connection, id).await?.ok_or("the endpoint was removed")?;
        let secret = self.key.secret(id, added.generation).to_text();

        narrator.say(format_args!("one transaction records {}", EVENT_TYPES.join(", ")));
        let mut transaction = demo.connection.begin().await?;
        for event in EVENT_TYPES {
            send(&mut transaction, &customer, event, &json!({ "user": "erin" })).await?;
        }
        transaction.commit().await?;

        let deliveries = wait_until_settled(&mut demo.connection, &id.to_string(), "succeeded").await?;
        let requests = receiver.requests();
        let mut results = ResultsTable::default();
        for (index, (event, delivery)) in EVENT_TYPES.into_iter().zip(deliveries.chunks(1)).enumerate() {
            let expected = ExpectedResult::succeeds(if index == 0 { FAILING_REQUEST_COUNT + 1 } else { 1 });
            let arrivals =
                |id: &str| requests.iter().filter(|request| request.header("webhook-id") == Some(id)).count();
            results.check_delivery(("acme", event), expected, delivery, arrivals);
        }

        let mut arrived: Vec<String> = requests.iter().map(event_type).collect();
        arrived.dedup();
        results.check("no event overtook an earlier one", arrived == EVENT_TYPES);
        let are_signed = requests.iter().all(|request| verify_signature(request, &secret).is_some());
        results.check("each request is signed with the endpoint's secret", are_signed);
        Ok(results.print())
    }
}

fn event_type(request: &Request) -> String {
    let message: Value = serde_json::from_slice(&request.body).unwrap_or_default();
    message["type"].as_str().unwrap_or("an unreadable message").to_owned()
}

/// Checks the signature as Standard Webhooks describes.
fn verify_signature(request: &Request, secret: &str) -> Option<()> {
    let key = hmac::Key::new(hmac::HMAC_SHA256, &BASE64_STANDARD.decode(secret.strip_prefix("whsec_")?).ok()?);
    let start = format!("{}.{}.", request.header("webhook-id")?, request.header("webhook-timestamp")?);
    let signature = BASE64_STANDARD.decode(request.header("webhook-signature")?.strip_prefix("v1,")?).ok()?;
    hmac::verify(&key, &[start.as_bytes(), &request.body].concat(), &signature).ok()
}
