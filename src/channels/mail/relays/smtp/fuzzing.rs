//! The entry points of `fuzz/`, compiled only for it. They handle a relay's bytes without a network.

use std::time::Duration;

use mail_send::Credentials;
use postrider_actors::Outcome;
use smtp_proto::EXT_PIPELINING;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::Instant;

use super::connection::{RelayConnector, SmtpConnection, Stream, TransactionState};
use super::envelope::EnvelopeTimeouts;
pub use super::model::check_matching;
use crate::channels::mail::Message;
use crate::channels::mail::relays::api::DeniedTrackingOverrides;
use crate::channels::mail::relays::config::StageTimeouts;
use crate::channels::mail::relays::deadline::AttemptDeadline;
use crate::channels::mail::relays::judge::{Blame, RefusalVerdict};
use crate::channels::mail::relays::resolver::Resolver;
use crate::channels::mail::relays::timing::FixedDeadlineContext;
use crate::outbound::NameFiles;

/// A client without a network.
#[allow(missing_debug_implementations)] // only the fuzz targets see it
pub struct Session(RelayConnector);

impl Session {
    /// Sets up a client. Nothing outside this process is used.
    ///
    /// # Errors
    /// None, because there is no name to look up.
    pub fn new() -> Result<Self, std::convert::Infallible> {
        Ok(Self(RelayConnector {
            resolver: Resolver::new(None, NameFiles::default(), &[]),
            tls_connector: None,
            helo: "client.example.org".into(),
            stage_timeouts: StageTimeouts::default(),
            denied_overrides: DeniedTrackingOverrides::default(),
            token_logins: Vec::new(),
        }))
    }

    /// Runs a whole session over `stream`: greeting, EHLO, a login, one message. It sends one command at a time;
    /// [`check_matching`] is for groups.
    pub async fn run<S>(&self, stream: S, message: &Message) -> Outcome
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let deadline = Instant::now() + Duration::from_secs(10);
        let stream: Box<dyn Stream> = Box::new(stream);
        let (client, mut extensions) = match self.0.read_greeting_and_ehlo(stream, deadline).await {
            Ok(greeted) => greeted,
            Err(error) => return Outcome::retry(error.reason),
        };
        extensions.capabilities &= !EXT_PIPELINING;
        let mut connection = SmtpConnection { client, extensions, state: TransactionState::Ready, was_quick: false };

        let login = Credentials::Plain { username: "mailer".into(), secret: "secret".into() };
        if let Err(reason) = self.0.log_in(&mut connection, &login, deadline).await {
            return Outcome::retry(reason);
        }

        let reply_timeout = self.0.stage_timeouts.reply;
        let timeouts = EnvelopeTimeouts { first_reply: reply_timeout, reply: reply_timeout, deadline };
        let attempt_deadline = AttemptDeadline::start(&FixedDeadlineContext, Duration::from_secs(10));
        match connection.send_message(message, timeouts, &attempt_deadline, |_| None).await {
            Ok(_) => Outcome::Succeeded,
            Err(error) => match error.verdict(Blame::Mail) {
                RefusalVerdict::Bounce | RefusalVerdict::UnsupportedMessage => Outcome::failed(error.reason),
                RefusalVerdict::TryNextRelay | RefusalVerdict::Retry => Outcome::retry(error.reason),
            },
        }
    }
}
