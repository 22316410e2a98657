//! Handlers that send their head first and work afterwards.

use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use postrider::channels::mail::smtp::{Relay, Smtp, SmtpConfig};
use postrider::channels::mail::{Draft, EmailAddress, Mailbox, compose};
use postrider::channels::webhook::{Webhook, WebhookKey};
use postrider::outbound::{HttpsClient, HttpsConfig};
use postrider::{Channel, Channels, Limits, Subsystem, SubsystemConfig};
use postrider_actors::{DeliveryId, EngineConfig, Outcome};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::clock::{self, patient_engine, patient_smtp};
use support::outbound::{Ca, NEVER, Receiver, Step, config, http};
use support::program::{TIMEOUT, secret};
use support::{TestDatabase, eventually};

/// A time limit that a test reaches only by skipping it.
const SKIPPED: Duration = Duration::from_secs(200);

fn head(status: &str) -> Step {
    Step::Send(http(status, &["Transfer-Encoding: chunked"], "5\r\nbegun\r\n"))
}

/// A handler that ends its body when the test cancels `done`.
fn working(status: &str, done: &CancellationToken) -> Vec<Step> {
    vec![head(status), Step::Await(done.clone()), Step::Send(b"0\r\n\r\n".to_vec())]
}

fn quick() -> Step {
    Step::Send(http("200 OK", &["Content-Length: 0", "Connection: close"], ""))
}

struct Site {
    database: TestDatabase,
    ca: Ca,
    subsystem: Subsystem,
}

impl Site {
    async fn start(owner_in_flight: Option<u32>, engine: EngineConfig, total_timeout: Duration) -> Self {
        let database = support::database().await;
        let ca = Ca::new();
        let key = WebhookKey::from_file(secret(&support::temp_dir(), "webhook.key").as_ref()).unwrap();
        let client = HttpsClient::new(HttpsConfig { total_timeout, ..config(&ca) }).unwrap();
        let limits = Limits { owner_in_flight: owner_in_flight.and_then(NonZeroU32::new), ..Limits::default() };
        let webhook: Arc<dyn Channel> = Arc::new(Webhook::new(client, key).with_limits(limits));

        let config = SubsystemConfig { engine, ..SubsystemConfig::default() };
        let subsystem = Subsystem::spawn(database.options(), Channels::new(vec![webhook]).unwrap(), config).await;
        Self { database, ca, subsystem: subsystem.unwrap() }
    }

    async fn patient() -> Self {
        Self::start(None, patient_engine(), NEVER).await
    }

    async fn add(&self, customer: &str, is_ordered: bool, scripts: Vec<Vec<Step>>) -> Receiver {
        let receiver = Receiver::scripted(self.ca.certify(&["127.0.0.1"]), scripts).await;
        self.add_endpoint(customer, is_ordered, &receiver).await;
        receiver
    }

    async fn add_endpoint(&self, customer: &str, is_ordered: bool, receiver: &Receiver) {
        let add = format!(
            "insert into postrider.webhook_endpoints (id, owner, url, event_types, is_ordered)
             values (gen_random_uuid(), '{customer}', 'https://127.0.0.1:{}/', '{{*}}', {is_ordered})",
            receiver.port()
        );
        self.database.execute(&add).await;
    }

    async fn send(&self, customer: &str, count: usize) {
        let send =
            format!("select postrider.send_webhook('{customer}', 'a.b', '{{}}') from generate_series(1, {count})");
        self.database.execute(&send).await;
    }

    async fn count(&self, condition: &str) -> usize {
        let count = format!("select count(*) from postrider.deliveries where {condition}");
        usize::try_from(self.database.scalar::<i64>(&count).await).unwrap()
    }

    async fn wait_until_all_succeeded(&self) {
        eventually(TIMEOUT, "all succeed", async || self.count("status <> 'succeeded'").await == 0).await;
    }

    /// Sends webhooks to handlers that work, and asserts how far the sending gets before they end.
    async fn assert_sending_pauses_at(&self, is_ordered: bool, requests: usize, succeeded: usize) {
        let done = CancellationToken::new();
        let until_closed = vec![Step::Send(http("200 OK", &["Connection: close"], "begun")), Step::Await(done.clone())];
        let receiver = self.add("acme", is_ordered, vec![until_closed]).await;
        self.send("acme", requests + 1).await;
        eventually(TIMEOUT, "the handlers begin", async || receiver.seen().len() >= requests).await;

        // Another receiver is not held up, and its delivery shows that the sender had the time to go on.
        let _other = self.add("globex", false, vec![vec![quick()]]).await;
        self.send("globex", 1).await;
        let of_globex = "subject = 'globex' and status = 'succeeded'";
        eventually(TIMEOUT, "the other one succeeds", async || self.count(of_globex).await == 1).await;
        assert_eq!(receiver.seen().len(), requests);
        assert_eq!(self.count("subject = 'acme' and status = 'succeeded'").await, succeeded);

        done.cancel();
        self.wait_until_all_succeeded().await;
        assert_eq!(self.count("attempt > 1").await, 0);
    }
}

#[tokio::test]
async fn the_head_decides_and_frees_the_key_and_the_connection_is_kept_once_the_body_ends() {
    let site = Site::patient().await;
    for (customer, status) in [("acme", "200 OK"), ("globex", "500 Oops")] {
        let done = CancellationToken::new();
        let first = [working(status, &done), vec![Step::NextRequest, quick()]].concat();
        let receiver = site.add(customer, true, vec![first, vec![quick()]]).await;
        site.send(customer, 2).await;
        site.wait_until_all_succeeded().await;

        done.cancel();
        eventually(TIMEOUT, "the first connection carries another request", async || {
            site.send(customer, 1).await;
            site.wait_until_all_succeeded().await;
            receiver.seen().len() > receiver.connections()
        })
        .await;
    }
}

#[tokio::test]
async fn a_body_that_never_ends_is_left_at_its_size_limit_or_at_the_deadline() {
    let site = Site::start(None, patient_engine(), SKIPPED).await;
    let begin = CancellationToken::new();
    let flood = Step::Flood(format!("1000\r\n{}\r\n", "x".repeat(0x1000)).into_bytes());
    let flooding = site.add("acme", false, vec![vec![head("200 OK"), Step::Await(begin.clone()), flood]]).await;
    let silent = site.add("acme", false, vec![vec![head("200 OK"), Step::AwaitClose]]).await;
    site.send("acme", 1).await;
    site.wait_until_all_succeeded().await;

    begin.cancel();
    timeout(TIMEOUT, flooding.client_gone()).await.unwrap();
    assert!(timeout(Duration::ZERO, silent.client_gone()).await.is_err());

    clock::skip(SKIPPED).await;
    timeout(TIMEOUT, silent.client_gone()).await.unwrap();
}

#[tokio::test]
async fn a_response_without_a_length_blocks_no_server_with_one_worker() {
    let site = Site::patient().await;
    let steps = vec![Step::Send(http("200 OK", &[], "ok")), Step::AwaitClose];
    let receiver = Receiver::with_one_worker(site.ca.certify(&["127.0.0.1"]), steps).await;
    site.add_endpoint("acme", false, &receiver).await;

    site.send("acme", 4).await;
    site.wait_until_all_succeeded().await;
    assert_eq!(site.count("attempt > 1").await, 0);
}

#[tokio::test]
async fn a_receiver_with_64_open_responses_keeps_the_next_attempt_in_its_slot() {
    Site::patient().await.assert_sending_pauses_at(true, 65, 64).await;
}

#[tokio::test]
async fn the_head_frees_the_slot_under_a_fixed_limit_too() {
    Site::start(Some(1), patient_engine(), NEVER).await.assert_sending_pauses_at(false, 65, 64).await;
}

#[tokio::test]
async fn a_body_that_outlasts_its_slot_is_no_timeout() {
    let site = Site::start(Some(1), EngineConfig { send_timeout: SKIPPED, ..patient_engine() }, NEVER).await;
    let receiver = site.add("acme", true, vec![vec![head("200 OK"), Step::AwaitClose]]).await;
    site.send("acme", 65).await;
    eventually(TIMEOUT, "all handlers begin", async || receiver.seen().len() == 65).await;
    // The last attempt reads the head during this query.
    assert_eq!(site.count("status = 'pending'").await, 1);

    clock::skip(SKIPPED).await;
    site.wait_until_all_succeeded().await;
    assert_eq!(site.count("attempt = 1").await, 65);
    timeout(TIMEOUT, receiver.client_gone()).await.unwrap();
}

#[tokio::test]
async fn a_shutdown_waits_for_a_handler_until_its_deadline() {
    for does_handler_end in [true, false] {
        let engine = EngineConfig { send_timeout: SKIPPED, shutdown_deadline: SKIPPED, ..patient_engine() };
        let site = Site::start(None, engine, NEVER).await;
        let done = CancellationToken::new();
        let _receiver = site.add("acme", false, vec![working("200 OK", &done)]).await;
        site.send("acme", 1).await;
        site.wait_until_all_succeeded().await;

        let subsystem = site.subsystem.clone();
        let mut shutdown = tokio::spawn(async move { subsystem.shut_down().await });
        site.subsystem.ended().await;
        assert!(timeout(Duration::from_millis(300), &mut shutdown).await.is_err(), "the handler still works");

        if does_handler_end {
            done.cancel();
        } else {
            clock::skip(SKIPPED).await;
        }
        timeout(TIMEOUT, shutdown).await.unwrap().unwrap();
    }
}

#[tokio::test]
async fn a_mail_api_may_answer_slowly_and_its_5xx_counts_though_the_body_never_ends() {
    clock::simulate();
    let ca = Ca::new();
    let steps = vec![
        Step::Send(http("200 OK", &["Content-Length: 10"], "")),
        Step::Trickle(br#"{"id":"1"}"#.to_vec(), Duration::from_millis(10)),
        Step::NextRequest,
        head("503 Busy"),
        Step::AwaitClose,
    ];
    let api = Receiver::start(ca.certify(&["127.0.0.1"]), steps).await;
    let relay = Relay::parse(&format!("resend://api:key@127.0.0.1:{}", api.port())).unwrap();
    let client = Smtp::new(SmtpConfig { extra_roots: Some(ca.path().into()), ..patient_smtp(relay) }).unwrap();
    let address = EmailAddress::parse("ada@rcpt.example").unwrap();
    let draft = Draft {
        delivery: DeliveryId::from_uuid(uuid::Uuid::nil()),
        date: chrono::Utc::now(),
        from: &Mailbox { name: None, address: address.clone() },
        reply_to: None,
        to: &address,
        subject: "Hello",
        text: "Hello",
        html: "<p>Hello</p>",
        unsubscribe: None,
    };
    let message = compose(&draft).unwrap();
    assert_eq!(client.send(&message).await, Outcome::Succeeded);

    let skip_the_wait = async {
        api.all_said().await;
        // The simulated clock moves only after the client has read the head.
        tokio::time::sleep(Duration::from_millis(20)).await;
        tokio::time::advance(Duration::from_secs(10)).await;
    };
    let (outcome, ()) = tokio::join!(client.send(&message), skip_the_wait);
    assert!(matches!(outcome, Outcome::Retry { reason, .. } if reason.to_string() == "api_unavailable"), "{outcome:?}");
    assert_eq!(api.connections(), 1);
}
