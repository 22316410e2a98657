//! Logs in at a relay with an access token that Postrider fetches.
//!
//! The operator names the issuer in the relay's URL. So it is reached as the relay is, and may be in a private network.

use http_body_util::Full;
use hyper::Request;
use mail_send::Credentials;
use postrider_actors::Reason;
use tokio::time::Instant;
use url::Position;

use super::connection::{RelayConnector, SmtpConnection};
use crate::channels::mail::relays::judge::{RelaySendError, SmtpStep, classify_unexpected_reply};
use crate::channels::mail::relays::login::{ClientSecret, RelayLogin};
use crate::channels::mail::relays::relay::Relay;
use crate::keys::secrets::read_line;
use crate::model::cause::ErrorCause;
use crate::outbound::connection::{HttpConnection, RequestError};
use crate::outbound::oauth::{self, ClientAuthentication, IssuedToken, TokenError, TokenSource};
use crate::outbound::set_last_code;

pub(crate) struct TokenLogin {
    pub(crate) relay: Relay,
    pub(crate) issuer: Relay,
    user: String,
    secret: ClientSecret,
    tokens: TokenSource,
}

impl TokenLogin {
    /// `None` if the relay has another kind of login.
    pub(crate) fn new(relay: &Relay) -> Option<Self> {
        let RelayLogin::OAuthClient { user, options, secret } = relay.login()? else { return None };
        Some(Self {
            relay: relay.clone(),
            issuer: Relay::https_server(&options.token_url)?,
            user: user.clone(),
            secret: secret.clone(),
            tokens: TokenSource::new(options.as_ref().clone()),
        })
    }

    /// Gets a token, and then opens a session with it. If the relay refuses a token from before this call, a second
    /// session tries a new one. So a revoked token costs no attempt, and a reported refusal is about permissions.
    ///
    /// Microsoft 365 delays a refusal by 5 to 7 s, so the time may end before it comes. That token is forgotten too,
    /// and the next attempt has its whole time for one login.
    pub(crate) async fn open(
        &self,
        connector: &RelayConnector,
        deadline: Instant,
    ) -> Result<SmtpConnection, RelaySendError> {
        let began = Instant::now();
        let mut was_refused = false;
        loop {
            // The relay gets the other half of the time.
            let fetch_by = deadline - (deadline - Instant::now()) / 2;
            let fetch = |authentication| self.fetch(connector, authentication, fetch_by);
            let token = self.tokens.get(fetch_by, fetch).await.map_err(to_login_error)?;

            let credentials = Credentials::XOauth2 { username: self.user.clone(), secret: token.text.to_string() };
            let refusal = match connector.open_with(&self.relay, Some(credentials), deadline).await {
                Err(error) if error.cause == Some(ErrorCause::LoginRefused) => error,
                // A delayed refusal may have used up the time, so a later timeout at any step counts as a slow login.
                Err(error) if error.reason == Reason::Timeout && (error.step == SmtpStep::Login || was_refused) => {
                    self.tokens.forget(&token);
                    return Err(RelaySendError::new(SmtpStep::Login, Reason::Timeout, None));
                }
                opened => return opened,
            };

            self.tokens.forget(&token);
            if token.received_at >= began {
                return Err(RelaySendError { cause: Some(ErrorCause::FreshTokenRefused), ..refusal });
            }
            was_refused = true;
        }
    }

    async fn fetch(
        &self,
        connector: &RelayConnector,
        authentication: ClientAuthentication,
        deadline: Instant,
    ) -> Result<IssuedToken, Reason> {
        let secret = self.read_secret()?;
        let url = &self.tokens.options.token_url;
        let (headers, form) = oauth::build_request(&self.tokens.options, &secret, authentication)?;
        let mut request = Request::post(&url[Position::BeforePath..])
            .header("host", url.authority())
            .header("user-agent", concat!("postrider/", env!("CARGO_PKG_VERSION")))
            .header("accept-encoding", "identity")
            .body(Full::new(form))
            .map_err(|_| Reason::Protocol)?;
        request.headers_mut().extend(headers);

        let tcp = connector.connect_tcp(&self.issuer, deadline).await?;
        let peer = tcp.peer_addr().map_err(|_| Reason::Connection)?;
        let tls = connector.handshake_tls(&self.issuer, tcp, deadline).await.map_err(|error| error.reason)?;
        match HttpConnection::new(tls, peer).await?.send(request).await {
            Ok(response) => {
                oauth::read_response(response.status().as_u16(), response.body(), &self.tokens.options, &secret)
            }
            Err(RequestError::Unsent) => Err(Reason::Connection),
            Err(RequestError::NoResponse(reason)) => Err(reason),
        }
    }

    /// Reads a file for each fetch, so that a new secret needs no restart.
    fn read_secret(&self) -> Result<String, Reason> {
        match &self.secret {
            ClientSecret::Given(secret) => Ok(secret.clone()),
            ClientSecret::File(file) => read_line(file).map_err(|error| {
                tracing::warn!(relay = %self.relay, %error, "the client secret of a mail relay cannot be read");
                Reason::Secret
            }),
        }
    }
}

/// Translates a failed fetch into a reply to AUTH, so that the rules keep the mail, try the spare and space out logins.
/// Operators never see that reply, because no server has sent it.
fn to_login_error(error: TokenError) -> RelaySendError {
    // The history must not show an earlier reply's code beside this error.
    set_last_code(None);
    let reason = match error {
        TokenError::Refused => classify_unexpected_reply(535),
        TokenError::Unavailable => classify_unexpected_reply(454),
        TokenError::NoSecret => Reason::Secret,
    };
    RelaySendError { api_reason: Some(error.reason()), ..RelaySendError::new(SmtpStep::Login, reason, None) }
}
