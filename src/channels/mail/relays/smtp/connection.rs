//! Opens a connection to a relay: look-up, TCP, TLS, EHLO and login, until the relay can take a message.

use std::time::Duration;

use mail_send::{Credentials, SmtpClient};
use postrider_actors::Reason;
use smtp_proto::{AUTH_LOGIN, AUTH_PLAIN, AUTH_XOAUTH2, EXT_START_TLS, EhloResponse};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_rustls::TlsConnector;

use super::guard::GuardedStream;
use super::token_login::TokenLogin;
use crate::channels::mail::relays::api::DeniedTrackingOverrides;
use crate::channels::mail::relays::config::StageTimeouts;
use crate::channels::mail::relays::judge::{RelaySendError, SmtpStep, classify_smtp_error, classify_unexpected_reply};
use crate::channels::mail::relays::relay::{Relay, Security};
use crate::channels::mail::relays::resolver::Resolver;
use crate::keys::text_file;
use crate::model::cause::ErrorCause;
use crate::outbound::connect::{dial, handshake};
use crate::outbound::last_cause;

/// A TCP stream, with or without TLS.
pub(crate) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

pub(crate) type Client<S> = SmtpClient<GuardedStream<S>>;
/// A client, and the relay's reply to its EHLO.
type GreetedClient<S> = (Client<S>, EhloResponse<String>);

/// A session that is past EHLO, TLS and AUTH.
pub(crate) struct SmtpConnection {
    pub(crate) client: Client<Box<dyn Stream>>,
    /// The extensions that the relay offers. With TLS, only the list that it gave under TLS counts (RFC 3207 4.2).
    pub(crate) extensions: EhloResponse<String>,
    pub(crate) state: TransactionState,
    /// The relay has accepted the last message without a delay.
    pub(crate) was_quick: bool,
}

/// How the last transaction has left a connection.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum TransactionState {
    /// There was none, or the relay accepted its message.
    Ready,
    /// The relay refused it, and may remember its sender until RSET (RFC 5321 4.1.1.5).
    Refused,
    /// The relay accepted its message, and has the envelope of the next. The replies to that are still to be read.
    EnvelopeSent,
    /// It is in flight or was broken off, so the connection cannot carry another.
    Busy,
}

/// The settings and tools that every new connection needs.
pub(crate) struct RelayConnector {
    pub(crate) resolver: Resolver,
    /// `None` if no relay uses TLS.
    pub(crate) tls_connector: Option<TlsConnector>,
    pub(crate) helo: String,
    pub(crate) stage_timeouts: StageTimeouts,
    pub(crate) denied_overrides: DeniedTrackingOverrides,
    pub(crate) token_logins: Vec<TokenLogin>,
}

/// Runs one step within its own limit and the attempt's.
pub(crate) async fn with_stage_timeout<T>(
    deadline: Instant,
    stage: Duration,
    step: impl Future<Output = Result<T, Reason>>,
) -> Result<T, Reason> {
    timeout_at(deadline.min(Instant::now() + stage), step).await.unwrap_or(Err(Reason::Timeout))
}

/// The relay's credentials as they are now, if it has any.
pub(crate) fn read_credentials(relay: &Relay) -> Result<Option<Credentials<String>>, RelaySendError> {
    let Some(login) = relay.login() else { return Ok(None) };
    login.read_credentials().map(Some).map_err(|error| {
        let file = login.secret_file().map(|file| text_file::shown(file).display().to_string());
        tracing::warn!(%relay, file, %error, "the password or token of a mail relay cannot be read from its file");
        RelaySendError::new(SmtpStep::Login, Reason::Secret, None)
    })
}

impl RelayConnector {
    /// Connects and sets up a session. If a step fails, the connection is dropped without QUIT. Until then no part of a
    /// message has gone out, and a login only over TLS or to this machine.
    pub(crate) async fn open(&self, relay: &Relay, deadline: Instant) -> Result<SmtpConnection, RelaySendError> {
        match self.token_logins.iter().find(|login| login.relay == *relay) {
            // Boxed, because its state is large, and most relays have no use for it.
            Some(login) => Box::pin(login.open(self, deadline)).await,
            None => self.open_with(relay, None, deadline).await,
        }
    }

    /// Like [`open`](Self::open). Without a `token`, it logs in with the relay's own credentials, if there are any.
    pub(crate) async fn open_with(
        &self,
        relay: &Relay,
        token: Option<Credentials<String>>,
        deadline: Instant,
    ) -> Result<SmtpConnection, RelaySendError> {
        let (client, extensions) = self.open_session(relay, deadline).await?;
        let mut connection = SmtpConnection { client, extensions, state: TransactionState::Ready, was_quick: false };
        let credentials = if token.is_some() { token } else { read_credentials(relay)? };
        let Some(credentials) = credentials else { return Ok(connection) };
        let Err(reason) = self.log_in(&mut connection, &credentials, deadline).await else { return Ok(connection) };
        let error = connection.client.stream.report_failure(SmtpStep::Login, reason);
        let offered = connection.extensions.auth_mechanisms;
        let is_token = matches!(credentials, Credentials::XOauth2 { .. });
        let is_offered = offered & if is_token { AUTH_XOAUTH2 } else { AUTH_PLAIN | AUTH_LOGIN } != 0;
        let cause = match if is_offered { error.cause } else { Some(ErrorCause::AuthNotOffered) } {
            Some(ErrorCause::LoginRefused | ErrorCause::AuthNotOffered) if !is_token && offered & AUTH_XOAUTH2 != 0 => {
                Some(ErrorCause::TokenRequired)
            }
            cause => cause,
        };
        Err(RelaySendError { cause, ..error })
    }

    async fn open_session(
        &self,
        relay: &Relay,
        deadline: Instant,
    ) -> Result<GreetedClient<Box<dyn Stream>>, RelaySendError> {
        #[cfg(test)]
        if let Some(simulated) = crate::channels::mail::relays::simulation::connect(relay.port()) {
            return self.read_greeting_and_ehlo(Box::new(simulated) as Box<dyn Stream>, deadline).await;
        }
        let tcp = self
            .connect_tcp(relay, deadline)
            .await
            .map_err(|reason| RelaySendError::new(SmtpStep::Connect, reason, None))?;
        match relay.security() {
            Security::Implicit => {
                self.read_greeting_and_ehlo(self.handshake_tls(relay, tcp, deadline).await?, deadline).await
            }
            Security::StartTls => self.start_tls(relay, tcp, deadline).await,
            Security::Plain => self.read_greeting_and_ehlo(Box::new(tcp) as Box<dyn Stream>, deadline).await,
        }
    }

    pub(crate) async fn connect_tcp(&self, relay: &Relay, deadline: Instant) -> Result<TcpStream, Reason> {
        let deadline = deadline.min(Instant::now() + self.stage_timeouts.connect);
        let addresses = timeout_at(deadline, self.resolver.resolve(relay)).await.unwrap_or(Err(Reason::Dns))?;
        dial(&addresses, deadline).await
    }

    pub(crate) async fn handshake_tls(
        &self,
        relay: &Relay,
        tcp: TcpStream,
        deadline: Instant,
    ) -> Result<Box<dyn Stream>, RelaySendError> {
        let secured = match (&self.tls_connector, relay.server_name()) {
            (Some(connector), Some(name)) => {
                with_stage_timeout(deadline, self.stage_timeouts.tls, handshake(connector, &name, tcp)).await
            }
            _ => Err(Reason::Tls),
        };
        match secured {
            Ok(stream) => Ok(Box::new(stream)),
            Err(Reason::Tls) => Err(RelaySendError {
                cause: last_cause(),
                ..RelaySendError::new(SmtpStep::Greeting, Reason::Tls, None)
            }),
            Err(reason) => Err(RelaySendError::new(SmtpStep::Greeting, reason, None)),
        }
    }

    /// Reads the greeting of a new connection and says EHLO.
    pub(crate) async fn read_greeting_and_ehlo<S: Stream>(
        &self,
        stream: S,
        deadline: Instant,
    ) -> Result<GreetedClient<S>, RelaySendError> {
        let mut client = new_client(GuardedStream::awaiting_greeting(stream));
        with_stage_timeout(deadline, self.stage_timeouts.reply, async {
            let greeting = client.read().await.map_err(|error| classify_smtp_error(&error))?;
            if greeting.is_positive_completion() { Ok(()) } else { Err(classify_unexpected_reply(greeting.code)) }
        })
        .await
        .map_err(|reason| client.stream.report_failure(SmtpStep::Greeting, reason))?;
        self.send_ehlo(client, deadline).await
    }

    async fn send_ehlo<S: Stream>(
        &self,
        mut client: Client<S>,
        deadline: Instant,
    ) -> Result<GreetedClient<S>, RelaySendError> {
        let ehlo = async { client.ehlo(&self.helo).await.map_err(|error| classify_smtp_error(&error)) };
        let extensions = with_stage_timeout(deadline, self.stage_timeouts.reply, ehlo).await;
        extensions
            .map_err(|reason| client.stream.report_failure(SmtpStep::Greeting, reason))
            .map(|extensions| (client, extensions))
    }

    /// Switches to TLS. The offers made in clear are forgotten, and bytes in clear after the reply end the session (RFC
    /// 3207 4.2).
    async fn start_tls(
        &self,
        relay: &Relay,
        tcp: TcpStream,
        deadline: Instant,
    ) -> Result<GreetedClient<Box<dyn Stream>>, RelaySendError> {
        let (mut in_clear, offers_in_clear) = self.read_greeting_and_ehlo(tcp, deadline).await?;
        let failed = |reason| RelaySendError::new(SmtpStep::Greeting, reason, None);
        if !offers_in_clear.has_capability(EXT_START_TLS) {
            return Err(RelaySendError { cause: Some(ErrorCause::NoStartTls), ..failed(Reason::Tls) });
        }
        let agreed =
            with_stage_timeout(deadline, self.stage_timeouts.reply, send_command(&mut in_clear, "STARTTLS\r\n")).await;
        agreed.map_err(|reason| in_clear.stream.report_failure(SmtpStep::Greeting, reason))?;
        let is_exim = in_clear.stream.is_exim;
        let tcp = in_clear.stream.into_inner().map_err(|error| failed(error.reason()))?;
        let mut secured = GuardedStream::after_start_tls(self.handshake_tls(relay, tcp, deadline).await?);
        secured.is_exim = is_exim;
        self.send_ehlo(new_client(secured), deadline).await
    }

    /// Logs in by XOAUTH2 with a token. With a password, uses AUTH PLAIN if it is offered, and otherwise LOGIN (RFC
    /// 4954 4). [`Reason::Protocol`] if the relay does not offer what is needed.
    pub(crate) async fn log_in(
        &self,
        connection: &mut SmtpConnection,
        credentials: &Credentials<String>,
        deadline: Instant,
    ) -> Result<(), Reason> {
        let SmtpConnection { client, extensions, .. } = connection;
        if matches!(credentials, Credentials::XOauth2 { .. }) {
            let is_offered = extensions.auth_mechanisms & AUTH_XOAUTH2 != 0;
            let login =
                async { if is_offered { log_in_with_token(client, credentials).await } else { Err(Reason::Protocol) } };
            return with_stage_timeout(deadline, self.stage_timeouts.reply, login).await;
        }
        // Offer mail-send a single mechanism, because after a refusal it would try the next one.
        let offered = extensions.auth_mechanisms;
        let chosen = if offered & AUTH_PLAIN == 0 { AUTH_LOGIN } else { AUTH_PLAIN };
        let choice = EhloResponse { auth_mechanisms: offered & chosen, ..EhloResponse::new(String::new()) };
        let login =
            async { client.authenticate(credentials, &choice).await.map(|_| ()).map_err(|e| classify_smtp_error(&e)) };
        with_stage_timeout(deadline, self.stage_timeouts.reply, login).await
    }
}

impl SmtpConnection {
    /// Ends the session in order (RFC 5321 4.1.1.10) without waiting: a QUIT that cannot be written at once is dropped,
    /// and the reply is never read.
    pub(crate) async fn quit(mut self) {
        let goodbye = async {
            self.client.stream.write_all(b"QUIT\r\n").await?;
            self.client.stream.flush().await?;
            self.client.stream.shutdown().await
        };
        let _ = timeout(Duration::ZERO, goodbye).await;
    }
}

/// Sends a command that the relay must answer with 2xx.
async fn send_command<S: Stream>(client: &mut Client<S>, line: &str) -> Result<(), Reason> {
    let reply = client.cmd(line).await.map_err(|error| classify_smtp_error(&error))?;
    if reply.is_positive_completion() { Ok(()) } else { Err(classify_unexpected_reply(reply.code)) }
}

/// Logs in with a token. Relays explain a refusal in a challenge, which wants an empty response before the 535
/// (developers.google.com/workspace/gmail/imap/xoauth2-protocol). mail-send would send the token again.
async fn log_in_with_token<S: Stream>(client: &mut Client<S>, credentials: &Credentials<String>) -> Result<(), Reason> {
    let token = credentials.encode(AUTH_XOAUTH2, "").map_err(|_| Reason::Secret)?;
    let mut reply =
        client.cmd(format!("AUTH XOAUTH2 {token}\r\n")).await.map_err(|error| classify_smtp_error(&error))?;
    if reply.code == 334 {
        reply = client.cmd("\r\n").await.map_err(|error| classify_smtp_error(&error))?;
    }
    if reply.code == 235 { Ok(()) } else { Err(classify_unexpected_reply(reply.code)) }
}

/// Makes a client with a time limit that never counts, because [`with_stage_timeout`] limits every step.
fn new_client<S>(stream: GuardedStream<S>) -> Client<S>
where
    GuardedStream<S>: AsyncRead + AsyncWrite,
{
    SmtpClient { stream, timeout: Duration::from_secs(3600) }
}

/// A session over any stream, after an EHLO that offered `capabilities`.
#[cfg(any(test, fuzzing))]
pub(crate) fn connection_from_stream(stream: impl Stream + 'static, capabilities: u32) -> SmtpConnection {
    let extensions = EhloResponse { capabilities, ..EhloResponse::new(String::new()) };
    SmtpConnection {
        client: new_client(GuardedStream::after_start_tls(Box::new(stream))),
        extensions,
        state: TransactionState::Ready,
        was_quick: false,
    }
}
