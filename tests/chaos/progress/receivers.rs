//! The servers that receive, and their receipts.

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};

use axum::Router;
use axum::http::{HeaderMap, StatusCode};
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use postrider::channels::webhook::EndpointId;
use postrider::local::ca::Ca;
use postrider::local::https::Server;
use postrider::local::mailbox::{Mailbox, Received};
use serde_json::Value;
use uuid::Uuid;

use super::history::Receipt;
use super::plan::{Kind, REQUESTS, Receiver, TRAFFIC, Trouble};
use super::replicas::{ISSUER, webhook_key};

/// In a mail, the mark follows this word.
pub const BEFORE_MARK: &str = "mark:";

/// The clock of a run and the receipts of all its receivers.
#[derive(Default)]
pub struct Log {
    started: OnceLock<Instant>,
    requests: AtomicU32,
    pub receipts: Mutex<Vec<Receipt>>,
}

impl Log {
    /// The first call starts the clock.
    pub fn now(&self) -> Duration {
        self.started.get_or_init(Instant::now).elapsed()
    }

    /// The time that the plan has reached. In the small size the hosts' requests move it, so that each act and each
    /// trouble meets the same traffic on any machine.
    pub fn planned(&self) -> Duration {
        support::sized(TRAFFIC * self.requests.load(Ordering::SeqCst) / REQUESTS, self.now())
    }

    pub fn count_request(&self) {
        self.requests.fetch_add(1, Ordering::SeqCst);
    }

    /// Waits until the plan has reached `time`, or its end.
    pub async fn until(&self, time: Duration) {
        while self.planned() < time.min(TRAFFIC) {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    pub fn at(&self, moment: Instant) -> Duration {
        moment - *self.started.get_or_init(Instant::now)
    }

    fn keep(&self, receiver: usize, (mark, delivery, is_authentic): Read) {
        self.receipts.lock().unwrap().push(Receipt { receiver, mark, delivery, at: self.now(), is_authentic });
    }
}

/// The mark, the id of the delivery, and whether the message is authentic.
type Read = (Uuid, Uuid, bool);

/// Starts the HTTPS server of a receiver. `owner` is set once the receiver is registered.
pub async fn serve(ca: &Ca, index: usize, plan: Receiver, owner: Arc<OnceLock<String>>, log: Arc<Log>) -> Server {
    let answer = move |headers: HeaderMap, body: String| async move {
        match plan.trouble.filter(|(_, period)| period.contains(&log.planned())) {
            Some((Trouble::Silent, _)) => return std::future::pending().await,
            Some((Trouble::Refusing, _)) => return StatusCode::SERVICE_UNAVAILABLE,
            None => {}
        }
        let (read, status) = match plan.kind {
            Kind::Endpoint => (read_webhook(owner.get().unwrap(), &headers, &body), StatusCode::OK),
            Kind::Client => (read_token(&body, "/sid"), StatusCode::OK),
            _ => (read_token(&body, "/sub_id/session/id"), StatusCode::ACCEPTED),
        };
        log.keep(index, read);
        tokio::time::sleep(plan.answers_after).await;
        status
    };
    Server::start(ca.certify(&["127.0.0.1"]), |_| Router::new().fallback(answer)).await.unwrap()
}

/// The first secret must stay valid after a rotation, and the secret that the host knew must be valid already.
fn read_webhook(endpoint: &str, headers: &HeaderMap, body: &str) -> Read {
    let message: Value = serde_json::from_str(body).unwrap();
    let verifies = |generation: i64| {
        let secret = webhook_key(false).secret(EndpointId(endpoint.parse().unwrap()), generation as i32);
        standardwebhooks::Webhook::new(&secret.to_text()).unwrap().verify(body.as_bytes(), headers).is_ok()
    };
    let is_authentic = verifies(1) && verifies(message["data"]["generation"].as_i64().unwrap());
    (id(&message["data"]["mark"]), headers["webhook-id"].to_str().unwrap().parse().unwrap(), is_authentic)
}

fn read_token(body: &str, mark: &str) -> Read {
    let claims = BASE64_URL_SAFE_NO_PAD.decode(body.split('.').nth(1).unwrap()).unwrap();
    let claims: Value = serde_json::from_slice(&claims).unwrap();
    (id(claims.pointer(mark).unwrap()), id(&claims["jti"]), claims["iss"] == ISSUER)
}

fn id(text: &Value) -> Uuid {
    text.as_str().unwrap().parse().unwrap()
}

pub fn address(receiver: usize) -> String {
    format!("{receiver}@rcpt.example")
}

/// Writes a receipt for each mail. It never returns.
pub async fn watch(mailbox: &Mailbox, log: &Log) {
    let mut seen = 0;
    loop {
        mailbox.changed().await;
        for mail in &mailbox.received()[seen..] {
            log.keep(mail.to.split_once('@').unwrap().0.parse().unwrap(), read_mail(mail));
            seen += 1;
        }
    }
}

fn read_mail(mail: &Received) -> Read {
    let after = |text: String, start: &str| text.split_once(start).unwrap().1[..36].parse().unwrap();
    (after(mail.plain_text().unwrap(), BEFORE_MARK), after(mail.field("Message-ID").unwrap(), "<"), true)
}
