//! Sends requests to a provider over one HTTPS connection, which the pool of the relays keeps between messages.

use std::time::Duration;

use http_body_util::Full;
use hyper::body::Bytes;
use mail_send::Credentials;
use postrider_actors::{Reason, ReplyCode};
use tokio::time::{Instant, timeout_at};

use super::Api;
use super::provider::{Account, KeyStatus, Outgoing, Request, Response};
use super::refusal::Refusal;
use crate::channels::mail::Message;
use crate::channels::mail::message::decomposed::UnsupportedError;
use crate::channels::mail::relays::attempt::Pace;
use crate::channels::mail::relays::connection::{Opener, credentials};
use crate::channels::mail::relays::judge::{Refused, Step};
use crate::channels::mail::relays::relay::Relay;
use crate::channels::mail::relays::term::Term;
use crate::channels::offload::{SLOW_TO_ENCODE, offload};
use crate::outbound::connection::{HttpConnection, RequestError};
use crate::outbound::{note_code, refusal_log};

/// A request that times out may be delivered twice, so this is far longer than a provider usually takes.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// A request gets one more second for so many bytes.
const MIN_BYTES_PER_SECOND: usize = 50_000;

pub(in crate::channels::mail::relays) struct ApiConnection {
    http: HttpConnection,
    relay: Relay,
    api: Api,
}

impl ApiConnection {
    pub(crate) async fn open(opener: &Opener, relay: &Relay, api: &Api, deadline: Instant) -> Result<Self, Refused> {
        let tcp = opener.connect(relay, deadline).await.map_err(unsent)?;
        let peer = tcp.peer_addr().map_err(|_| unsent(Reason::Connection))?;
        let tls = opener.secure(relay, tcp, deadline).await.map_err(|refused| match refused.reason {
            Reason::Tls => refused,
            other => unsent(other),
        })?;
        let http = HttpConnection::new(tls, peer).await.map_err(unsent)?;
        Ok(Self { http, relay: relay.clone(), api: api.clone() })
    }

    pub(crate) fn is_ready(&mut self) -> bool {
        self.http.is_ready()
    }

    /// Sends a message once.
    pub(crate) async fn send(&mut self, message: &Message, term: &Term<'_>) -> Result<(), Refused> {
        let account = self.account()?;
        let request = self.request_for(message, &account, term).await.map_err(|refusal| refusal.translate(None))?;
        if Instant::now() > term.begin_by() {
            return Err(unsent(Reason::Timeout));
        }
        let upload_time = Duration::from_secs((request.body.len() / MIN_BYTES_PER_SECOND) as u64);
        let time = upload_time + RESPONSE_TIMEOUT.min(term.context.facts().time_for_answer());
        term.context.set_pace(Pace::Unanswered);
        let exchanged = term.allow(time, self.exchange(request, &account)).await;
        term.context.set_pace(Pace::Usual);
        let response = exchanged.map_err(unanswered)??;
        note_code(ReplyCode::new(response.status));
        if response.is_success() && self.api.provider().has_accepted(&response) {
            return Ok(());
        }
        log_refusal("POST", &response, &account);
        let refusal = self.refusal_in(&response);
        if refusal == Refusal::TooLarge {
            self.log_size(message);
        }
        Err(refusal.translate(Some(response.status)))
    }

    /// Checks the key without sending mail.
    pub(crate) async fn check_key(&mut self, deadline: Instant) -> Result<KeyStatus, Refused> {
        let account = self.account()?;
        let request = self.api.provider().check_request(&account);
        let method = request.method.clone();
        let response = match timeout_at(deadline, self.exchange(request, &account)).await {
            Ok(exchanged) => exchanged.map_err(|refused| unsent(refused.reason))?,
            Err(_) => return Err(unsent(Reason::Timeout)),
        };
        if let Some(status) = self.api.provider().key_status(&response) {
            return Ok(status);
        }
        // A success describes the account, and Postmark's has its tokens.
        if !response.is_success() {
            log_refusal(method.as_str(), &response, &account);
        }
        match self.refusal_in(&response) {
            Refusal::Sandbox => Ok(KeyStatus::InSandbox),
            Refusal::Down | Refusal::Unavailable | Refusal::Rate | Refusal::Message | Refusal::Recipient => {
                Ok(KeyStatus::Unknown(response.status))
            }
            refusal => Err(refusal.translate(Some(response.status))),
        }
    }

    /// Reads a key in a file for each request, so that a kept connection does not keep an old one.
    fn account(&self) -> Result<Account, Refused> {
        let Some(Credentials::Plain { username, secret }) = credentials(&self.relay)? else {
            return Err(unsent(Reason::Secret));
        };
        let host = match self.relay.port() {
            443 => self.relay.host().to_string(),
            port => format!("{}:{port}", self.relay.host()),
        };
        Ok(Account { host, user: username, key: secret })
    }

    async fn request_for(&mut self, message: &Message, account: &Account, term: &Term<'_>) -> Result<Request, Refusal> {
        let provider = self.api.provider();
        // Between quotation marks there can be a comma, at which an API might split one recipient into two.
        let is_quoted = message.to().local_part().starts_with('"');
        if is_quoted || (message.to().needs_smtputf8() && !provider.accepts_utf8_addresses()) {
            return Err(Refusal::UnsupportedAddress);
        }
        // A server may close the connection in the middle of a request that is too large, which would look like a lost answer.
        if message.bytes().len() > provider.max_bytes() {
            self.log_size(message);
            return Err(Refusal::TooLarge);
        }
        let delivery = term.context.delivery();
        let mail = Outgoing { message: message.clone(), delivery, is_bulk: term.context.facts().is_bulk };
        let api = self.api.clone();
        let account = account.clone();
        let build = move || api.provider().send_request(&account, &mail);
        // A large message would keep a thread from the host's requests.
        let built = if message.bytes().len() < SLOW_TO_ENCODE { build() } else { offload(build).await };
        built.map_err(|UnsupportedError(part)| {
            let delivery = delivery.map(tracing::field::display);
            tracing::warn!(relay = %self.relay, delivery, "a mail provider's API cannot carry a message that has {part}");
            Refusal::UnsupportedMessage
        })
    }

    async fn exchange(&mut self, request: Request, account: &Account) -> Result<Response, Refused> {
        let mut builder = hyper::Request::builder()
            .method(request.method)
            .uri(request.path)
            .header("host", &account.host)
            .header("user-agent", concat!("postrider/", env!("CARGO_PKG_VERSION")))
            .header("accept", "application/json")
            .header("accept-encoding", "identity");
        for (name, value) in request.headers {
            builder = builder.header(name, value);
        }
        // Only the key can make a header invalid.
        let request = builder.body(Full::new(Bytes::from(request.body))).map_err(|_| unsent(Reason::Secret))?;
        let response = self.http.send(request).await.map_err(|error| match error {
            RequestError::Unsent => Refused { is_stale: true, ..unsent(Reason::Connection) },
            RequestError::Unanswered(reason) => unanswered(reason),
        })?;
        let (head, body) = response.into_parts();
        Ok(Response {
            status: head.status.as_u16(),
            headers: head.headers,
            text: String::from_utf8_lossy(&body).into_owned(),
            json: serde_json::from_slice(&body).unwrap_or_default(),
        })
    }

    fn refusal_in(&self, response: &Response) -> Refusal {
        self.api.provider().refusal(response).unwrap_or(Refusal::of_status(response.status))
    }

    fn log_size(&self, message: &Message) {
        let size = message.bytes().len();
        tracing::warn!(
            size,
            limit = self.api.provider().max_bytes(),
            "a message has more bytes than a mail relay accepts"
        );
    }
}

/// The provider surely does not have the message. The usual causes are left out, because they speak of SMTP.
fn unsent(reason: Reason) -> Refused {
    Refused { cause: None, ..Refused::new(Step::Connect, reason, None) }
}

/// The provider may have the message.
fn unanswered(reason: Reason) -> Refused {
    Refused::new(Step::Dot, reason, None)
}

fn log_refusal(method: &str, response: &Response, account: &Account) {
    let text = format!("{} {}", response.status, response.text.replace(&account.key, "[hidden]"));
    refusal_log::write(method, text.as_bytes());
}
