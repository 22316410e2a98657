//! Opens a connection to a relay: look-up, TCP, TLS, EHLO and login, until the relay can take a message.

use std::time::Duration;

use mail_send::{Credentials, SmtpClient};
use postrider_actors::Reason;
use smtp_proto::{AUTH_LOGIN, AUTH_PLAIN, AUTH_XOAUTH2, EXT_START_TLS, EhloResponse};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_rustls::TlsConnector;

use super::config::StageTimeouts;
use super::guard::Guarded;
use super::judge::{Refused, Step, reason_of, unexpected};
use super::relay::{Relay, Security};
use super::resolver::Resolver;
use crate::keys::text_file;
use crate::model::cause::ErrorCause;
use crate::outbound::connect::{dial, handshake};
use crate::outbound::last_cause;

/// A TCP stream, with or without TLS.
pub(super) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

pub(super) type Client<S> = SmtpClient<Guarded<S>>;
/// A client, and the relay's answer to its EHLO.
type Greeted<S> = (Client<S>, EhloResponse<String>);

/// A session that is past EHLO, TLS and AUTH.
pub(super) struct Connection {
    pub(super) client: Client<Box<dyn Stream>>,
    /// The extensions that the relay offers. With TLS, only the list that it gave under TLS counts (RFC 3207 4.2).
    pub(super) offers: EhloResponse<String>,
    pub(super) state: State,
}

/// How the last transaction has left a connection.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    /// There was none, or the relay accepted its message.
    Ready,
    /// The relay refused it, and may remember its sender until RSET (RFC 5321 4.1.1.5).
    Refused,
    /// It is under way or was broken off, so the connection cannot carry another.
    Busy,
}

/// The settings and tools that every new connection needs.
pub(super) struct Opener {
    pub(super) resolver: Resolver,
    /// `None` if no relay uses TLS.
    pub(super) connector: Option<TlsConnector>,
    pub(super) helo: String,
    pub(super) stages: StageTimeouts,
}

/// Runs one step within its own limit and the attempt's.
pub(super) async fn within<T>(
    deadline: Instant,
    stage: Duration,
    step: impl Future<Output = Result<T, Reason>>,
) -> Result<T, Reason> {
    timeout_at(deadline.min(Instant::now() + stage), step).await.unwrap_or(Err(Reason::Timeout))
}

/// The relay's credentials as they are now, if it has any.
pub(super) fn credentials(relay: &Relay) -> Result<Option<Credentials<String>>, Refused> {
    let Some(login) = relay.login() else { return Ok(None) };
    login.read().map(Some).map_err(|error| {
        let file = login.file().map(|file| text_file::shown(file).display().to_string());
        tracing::warn!(%relay, file, %error, "the password or token of a mail relay cannot be read from its file");
        Refused::new(Step::Login, Reason::Secret, None)
    })
}

impl Opener {
    /// Connects and sets up a session. If a step fails, the connection is dropped without QUIT. Until then no part of a
    /// message has gone out, and a login only over TLS or to this machine.
    pub(super) async fn open(&self, relay: &Relay, deadline: Instant) -> Result<Connection, Refused> {
        let (client, offers) = self.session(relay, deadline).await?;
        let mut connection = Connection { client, offers, state: State::Ready };
        let Some(credentials) = credentials(relay)? else { return Ok(connection) };
        let Err(reason) = self.log_in(&mut connection, &credentials, deadline).await else { return Ok(connection) };
        let (refused, offered) =
            (connection.client.stream.refused(Step::Login, reason), connection.offers.auth_mechanisms);
        let is_token = matches!(credentials, Credentials::XOauth2 { .. });
        let is_offered = offered & if is_token { AUTH_XOAUTH2 } else { AUTH_PLAIN | AUTH_LOGIN } != 0;
        let cause = match if is_offered { refused.cause } else { Some(ErrorCause::AuthNotOffered) } {
            Some(ErrorCause::LoginRefused | ErrorCause::AuthNotOffered) if !is_token && offered & AUTH_XOAUTH2 != 0 => {
                Some(ErrorCause::TokenRequired)
            }
            cause => cause,
        };
        Err(Refused { cause, ..refused })
    }

    async fn session(&self, relay: &Relay, deadline: Instant) -> Result<Greeted<Box<dyn Stream>>, Refused> {
        #[cfg(test)]
        if let Some(simulated) = super::simulation::connect(relay.port()) {
            return self.greeted(Box::new(simulated) as Box<dyn Stream>, deadline).await;
        }
        let tcp = self.connect(relay, deadline).await.map_err(|reason| Refused::new(Step::Connect, reason, None))?;
        match relay.security() {
            Security::Implicit => self.greeted(self.secure(relay, tcp, deadline).await?, deadline).await,
            Security::StartTls => self.start_tls(relay, tcp, deadline).await,
            Security::Plain => self.greeted(Box::new(tcp) as Box<dyn Stream>, deadline).await,
        }
    }

    pub(super) async fn connect(&self, relay: &Relay, deadline: Instant) -> Result<TcpStream, Reason> {
        let deadline = deadline.min(Instant::now() + self.stages.connect);
        let addresses = timeout_at(deadline, self.resolver.resolve(relay)).await.unwrap_or(Err(Reason::Dns))?;
        dial(&addresses, deadline).await
    }

    pub(super) async fn secure(
        &self,
        relay: &Relay,
        tcp: TcpStream,
        deadline: Instant,
    ) -> Result<Box<dyn Stream>, Refused> {
        let secured = match (&self.connector, relay.server_name()) {
            (Some(connector), Some(name)) => within(deadline, self.stages.tls, handshake(connector, &name, tcp)).await,
            _ => Err(Reason::Tls),
        };
        match secured {
            Ok(stream) => Ok(Box::new(stream)),
            Err(Reason::Tls) => Err(Refused { cause: last_cause(), ..Refused::new(Step::Greeting, Reason::Tls, None) }),
            Err(reason) => Err(Refused::new(Step::Greeting, reason, None)),
        }
    }

    /// Reads the greeting of a new connection and says EHLO.
    pub(super) async fn greeted<S: Stream>(&self, stream: S, deadline: Instant) -> Result<Greeted<S>, Refused> {
        let mut client = client(Guarded::awaiting_greeting(stream));
        within(deadline, self.stages.reply, async {
            let greeting = client.read().await.map_err(|error| reason_of(&error))?;
            if greeting.is_positive_completion() { Ok(()) } else { Err(unexpected(greeting.code)) }
        })
        .await
        .map_err(|reason| client.stream.refused(Step::Greeting, reason))?;
        self.say_ehlo(client, deadline).await
    }

    async fn say_ehlo<S: Stream>(&self, mut client: Client<S>, deadline: Instant) -> Result<Greeted<S>, Refused> {
        let ehlo = async { client.ehlo(&self.helo).await.map_err(|error| reason_of(&error)) };
        let offers = within(deadline, self.stages.reply, ehlo).await;
        offers.map_err(|reason| client.stream.refused(Step::Greeting, reason)).map(|offers| (client, offers))
    }

    /// Switches to TLS. The offers made in clear are forgotten, and bytes in clear after the reply end the session (RFC
    /// 3207 4.2).
    async fn start_tls(
        &self,
        relay: &Relay,
        tcp: TcpStream,
        deadline: Instant,
    ) -> Result<Greeted<Box<dyn Stream>>, Refused> {
        let (mut in_clear, offers_in_clear) = self.greeted(tcp, deadline).await?;
        let failed = |reason| Refused::new(Step::Greeting, reason, None);
        if !offers_in_clear.has_capability(EXT_START_TLS) {
            return Err(Refused { cause: Some(ErrorCause::NoStartTls), ..failed(Reason::Tls) });
        }
        let agreed = within(deadline, self.stages.reply, command(&mut in_clear, "STARTTLS\r\n")).await;
        agreed.map_err(|reason| in_clear.stream.refused(Step::Greeting, reason))?;
        let is_exim = in_clear.stream.is_exim;
        let tcp = in_clear.stream.into_inner().map_err(|fault| failed(fault.reason()))?;
        let mut secured = Guarded::after_start_tls(self.secure(relay, tcp, deadline).await?);
        secured.is_exim = is_exim;
        self.say_ehlo(client(secured), deadline).await
    }

    /// Logs in by XOAUTH2 with a token. With a password, uses AUTH PLAIN if it is offered, and otherwise LOGIN (RFC 4954
    /// 4). [`Reason::Protocol`] if the relay does not offer what is needed.
    pub(super) async fn log_in(
        &self,
        connection: &mut Connection,
        credentials: &Credentials<String>,
        deadline: Instant,
    ) -> Result<(), Reason> {
        let Connection { client, offers, .. } = connection;
        if matches!(credentials, Credentials::XOauth2 { .. }) {
            let is_offered = offers.auth_mechanisms & AUTH_XOAUTH2 != 0;
            let login =
                async { if is_offered { present_token(client, credentials).await } else { Err(Reason::Protocol) } };
            return within(deadline, self.stages.reply, login).await;
        }
        // Offer mail-send a single mechanism, because after a refusal it would try the next one.
        let offered = offers.auth_mechanisms;
        let chosen = if offered & AUTH_PLAIN == 0 { AUTH_LOGIN } else { AUTH_PLAIN };
        let choice = EhloResponse { auth_mechanisms: offered & chosen, ..EhloResponse::new(String::new()) };
        let login = async { client.authenticate(credentials, &choice).await.map(|_| ()).map_err(|e| reason_of(&e)) };
        within(deadline, self.stages.reply, login).await
    }
}

impl Connection {
    /// Ends the session in order (RFC 5321 4.1.1.10) without waiting: a QUIT that cannot be written at once is dropped,
    /// and the answer is never read.
    pub(super) async fn quit(mut self) {
        let goodbye = async {
            self.client.stream.write_all(b"QUIT\r\n").await?;
            self.client.stream.flush().await?;
            self.client.stream.shutdown().await
        };
        let _ = timeout(Duration::ZERO, goodbye).await;
    }
}

/// Sends a command that the relay must answer with 2xx.
async fn command<S: Stream>(client: &mut Client<S>, line: &str) -> Result<(), Reason> {
    let reply = client.cmd(line).await.map_err(|error| reason_of(&error))?;
    if reply.is_positive_completion() { Ok(()) } else { Err(unexpected(reply.code)) }
}

/// Logs in with a token. Relays explain a refusal in a challenge, which wants an empty answer before the 535
/// (developers.google.com/workspace/gmail/imap/xoauth2-protocol). mail-send would send the token again.
async fn present_token<S: Stream>(client: &mut Client<S>, credentials: &Credentials<String>) -> Result<(), Reason> {
    let token = credentials.encode(AUTH_XOAUTH2, "").map_err(|_| Reason::Secret)?;
    let mut reply = client.cmd(format!("AUTH XOAUTH2 {token}\r\n")).await.map_err(|error| reason_of(&error))?;
    if reply.code == 334 {
        reply = client.cmd("\r\n").await.map_err(|error| reason_of(&error))?;
    }
    if reply.code == 235 { Ok(()) } else { Err(unexpected(reply.code)) }
}

/// Makes a client with a time limit that never counts, because [`within`] limits every step.
fn client<S>(stream: Guarded<S>) -> Client<S>
where
    Guarded<S>: AsyncRead + AsyncWrite,
{
    SmtpClient { stream, timeout: Duration::from_secs(3600) }
}

/// A session over any stream, after an EHLO that offered `capabilities`.
#[cfg(any(test, fuzzing))]
pub(super) fn over(stream: impl Stream + 'static, capabilities: u32) -> Connection {
    let offers = EhloResponse { capabilities, ..EhloResponse::new(String::new()) };
    Connection { client: client(Guarded::after_start_tls(Box::new(stream))), offers, state: State::Ready }
}
