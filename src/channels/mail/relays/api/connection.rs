//! Sends requests to a provider over one HTTPS connection, which the pool of the relays keeps between messages.

use std::time::Duration;

use http_body_util::Full;
use hyper::body::Bytes;
use mail_send::Credentials;
use postrider_actors::{Reason, ReplyCode};
use tokio::time::{Instant, timeout_at};

use super::ProviderApi;
use super::provider::{KeyStatus, OutgoingMail, ProviderAccount, ProviderRequest, ProviderResponse};
use super::refusal::ProviderRefusal;
use crate::channels::mail::Message;
use crate::channels::mail::message::decomposed::UnsupportedError;
use crate::channels::mail::relays::deadline::AttemptDeadline;
use crate::channels::mail::relays::judge::{RelaySendError, SmtpStep};
use crate::channels::mail::relays::relay::Relay;
use crate::channels::mail::relays::smtp::connection::{RelayConnector, read_credentials};
use crate::channels::mail::relays::timing::RetryPace;
use crate::channels::offload::{MIN_OFFLOAD_BYTES, offload};
use crate::model::receipt::ProviderMessageId;
use crate::outbound::connection::{HttpConnection, RequestError};
use crate::outbound::{refusal_log, set_last_code};

/// A request that times out may be delivered twice, so this is far longer than a provider usually takes.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// A request gets one more second for so many bytes.
const MIN_BYTES_PER_SECOND: usize = 50_000;

pub(in crate::channels::mail::relays) struct ApiConnection {
    http: HttpConnection,
    relay: Relay,
    api: ProviderApi,
}

impl ApiConnection {
    pub(crate) async fn open(
        opener: &RelayConnector,
        relay: &Relay,
        api: &ProviderApi,
        deadline: Instant,
    ) -> Result<Self, RelaySendError> {
        let tcp = opener.connect_tcp(relay, deadline).await.map_err(unsent_error)?;
        let peer = tcp.peer_addr().map_err(|_| unsent_error(Reason::Connection))?;
        let tls = opener.handshake_tls(relay, tcp, deadline).await.map_err(|error| match error.reason {
            Reason::Tls => error,
            other => unsent_error(other),
        })?;
        let http = HttpConnection::new(tls, peer).await.map_err(unsent_error)?;
        Ok(Self { http, relay: relay.clone(), api: api.clone() })
    }

    pub(crate) fn is_ready(&mut self) -> bool {
        self.http.is_ready()
    }

    /// Sends a message once. If the key may not override click tracking, that takes a second request.
    pub(crate) async fn send(
        &mut self,
        connector: &RelayConnector,
        message: &Message,
        deadline: &AttemptDeadline<'_>,
    ) -> Result<Option<ProviderMessageId>, RelaySendError> {
        let account = self.read_account()?;
        // Click tracking would rewrite the link of a password reset, so all but bulk mail turns it off if the key may.
        let overrides_tracking = !deadline.context.info().is_bulk && !connector.denied_overrides.contains(&self.relay);
        let mut response = self.post_message(message, overrides_tracking, &account, deadline).await?;

        let repeats_without_override = overrides_tracking && self.api.provider().may_deny_tracking_override(&response);
        if repeats_without_override {
            // A server may close the connection after a refusal.
            if !self.is_ready() {
                let open_by = deadline.step_deadline(deadline.base_timeout);
                *self = Box::pin(Self::open(connector, &self.relay, &self.api, open_by)).await?;
            }
            let overrides_tracking = false;
            response = self.post_message(message, overrides_tracking, &account, deadline).await?;
        }

        set_last_code(ReplyCode::new(response.status));
        if response.is_success() && self.api.provider().has_accepted(&response) {
            if repeats_without_override {
                connector.denied_overrides.insert_and_warn(&self.relay);
            }
            return Ok(self.api.provider().message_id(&response).and_then(ProviderMessageId::parse));
        }

        log_refusal("POST", &response, &account);
        let refusal = self.classify_refusal(&response);
        if refusal == ProviderRefusal::TooLarge {
            self.log_too_large(message);
        }
        Err(refusal.into_send_error(Some(response.status)))
    }

    async fn post_message(
        &mut self,
        message: &Message,
        overrides_tracking: bool,
        account: &ProviderAccount,
        deadline: &AttemptDeadline<'_>,
    ) -> Result<ProviderResponse, RelaySendError> {
        let built = self.build_request(message, overrides_tracking, account, deadline).await;
        let request = built.map_err(|refusal| refusal.into_send_error(None))?;
        deadline.ensure_time_to_send().await.map_err(unsent_error)?;
        let upload_time = Duration::from_secs((request.body.len() / MIN_BYTES_PER_SECOND) as u64);
        let time = upload_time + RESPONSE_TIMEOUT.min(deadline.context.info().effective_reply_timeout());
        // A quick repeat may go to a spare, which cannot recognise it. Bulk mail is not worth that risk.
        let is_safe_to_repeat = self.api.provider().is_idempotent() && !deadline.context.info().is_bulk;
        if !is_safe_to_repeat {
            deadline.context.set_retry_pace(RetryPace::Unanswered);
        }
        let exchanged = deadline.run_with_timeout(time, self.send_request(request, account)).await;
        deadline.context.set_retry_pace(RetryPace::Usual);
        exchanged.map_err(unanswered_error).flatten().map_err(|error| RelaySendError { is_safe_to_repeat, ..error })
    }

    /// Checks the key without sending mail.
    pub(crate) async fn check_key(&mut self, deadline: Instant) -> Result<KeyStatus, RelaySendError> {
        let account = self.read_account()?;
        let request = self.api.provider().build_key_check_request(&account);
        let method = request.method.clone();
        let response = match timeout_at(deadline, self.send_request(request, &account)).await {
            Ok(exchanged) => exchanged.map_err(|error| unsent_error(error.reason))?,
            Err(_) => return Err(unsent_error(Reason::Timeout)),
        };
        if let Some(status) = self.api.provider().parse_key_status(&response) {
            return Ok(status);
        }
        // A success describes the account, and Postmark's has its tokens.
        if !response.is_success() {
            log_refusal(method.as_str(), &response, &account);
        }
        match self.classify_refusal(&response) {
            ProviderRefusal::Sandbox => Ok(KeyStatus::InSandbox),
            ProviderRefusal::Down
            | ProviderRefusal::Unavailable
            | ProviderRefusal::Rate
            | ProviderRefusal::Message
            | ProviderRefusal::Recipient => Ok(KeyStatus::Unknown(response.status)),
            refusal => Err(refusal.into_send_error(Some(response.status))),
        }
    }

    /// Reads a key in a file for each request, so that a kept connection does not keep an old one.
    fn read_account(&self) -> Result<ProviderAccount, RelaySendError> {
        let Some(Credentials::Plain { username, secret }) = read_credentials(&self.relay)? else {
            return Err(unsent_error(Reason::Secret));
        };
        let host = match self.relay.port() {
            443 => self.relay.host().to_string(),
            port => format!("{}:{port}", self.relay.host()),
        };
        Ok(ProviderAccount { host, user: username, key: secret })
    }

    async fn build_request(
        &mut self,
        message: &Message,
        overrides_tracking: bool,
        account: &ProviderAccount,
        deadline: &AttemptDeadline<'_>,
    ) -> Result<ProviderRequest, ProviderRefusal> {
        let provider = self.api.provider();
        // Between quotation marks there can be a comma, at which an API might split one recipient into two.
        let is_quoted = message.to().local_part().starts_with('"');
        if is_quoted || (message.to().needs_smtputf8() && !provider.accepts_utf8_addresses()) {
            return Err(ProviderRefusal::UnsupportedAddress);
        }
        // A server may close the connection in the middle of a request that is too large, which would look like a lost
        // response.
        if message.bytes().len() > provider.max_message_bytes() {
            self.log_too_large(message);
            return Err(ProviderRefusal::TooLarge);
        }

        let delivery = deadline.context.delivery_id();
        let is_bulk = deadline.context.info().is_bulk;
        let mail = OutgoingMail { message: message.clone(), delivery, is_bulk, overrides_tracking };
        let api = self.api.clone();
        let account = account.clone();
        let build = move || api.provider().build_send_request(&account, &mail);

        // Encoding a large message here would block a thread that the host's requests need.
        let built = if message.bytes().len() < MIN_OFFLOAD_BYTES { build() } else { offload(build).await };
        built.map_err(|UnsupportedError(part)| {
            let delivery = delivery.map(tracing::field::display);
            tracing::warn!(
                relay = %self.relay,
                delivery,
                "a mail provider's API cannot carry a message that has {part}"
            );
            ProviderRefusal::UnsupportedMessage
        })
    }

    async fn send_request(
        &mut self,
        request: ProviderRequest,
        account: &ProviderAccount,
    ) -> Result<ProviderResponse, RelaySendError> {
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
        let request = builder.body(Full::new(Bytes::from(request.body))).map_err(|_| unsent_error(Reason::Secret))?;

        let response = self.http.send(request).await.map_err(|error| match error {
            RequestError::Unsent => RelaySendError { is_stale: true, ..unsent_error(Reason::Connection) },
            RequestError::NoResponse(reason) => unanswered_error(reason),
        })?;

        let (head, body) = response.into_parts();
        Ok(ProviderResponse {
            status: head.status.as_u16(),
            headers: head.headers,
            text: String::from_utf8_lossy(&body).into_owned(),
            json: serde_json::from_slice(&body).unwrap_or_default(),
        })
    }

    fn classify_refusal(&self, response: &ProviderResponse) -> ProviderRefusal {
        self.api.provider().parse_refusal(response).unwrap_or(ProviderRefusal::from_status(response.status))
    }

    fn log_too_large(&self, message: &Message) {
        let size = message.bytes().len();
        tracing::warn!(
            size,
            limit = self.api.provider().max_message_bytes(),
            "a message has more bytes than a mail relay accepts"
        );
    }
}

/// The provider surely does not have the message. The usual causes are left out, because they speak of SMTP.
fn unsent_error(reason: Reason) -> RelaySendError {
    RelaySendError { cause: None, ..RelaySendError::new(SmtpStep::Connect, reason, None) }
}

/// The provider may have the message.
fn unanswered_error(reason: Reason) -> RelaySendError {
    RelaySendError::new(SmtpStep::EndOfData, reason, None)
}

fn log_refusal(method: &str, response: &ProviderResponse, account: &ProviderAccount) {
    let text = format!("{} {}", response.status, response.text.replace(&account.key, "[hidden]"));
    refusal_log::write(method, text.as_bytes());
}
