//! The entry points of `fuzz/`, compiled only for it. They handle a relay's bytes without a network.

use std::time::Duration;

use mail_send::Credentials;
use postrider_actors::Outcome;
use smtp_proto::EXT_PIPELINING;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::Instant;

use super::attempt::FixedTime;
use super::config::StageTimeouts;
use super::connection::{Connection, Opener, State, Stream};
use super::envelope::Limits;
use super::judge::{Blame, Ruling};
pub use super::model::check_matching;
use super::resolver::Resolver;
use super::term::Term;
use crate::channels::mail::Message;
use crate::outbound::NameFiles;

/// A client without a network.
#[allow(missing_debug_implementations)] // only the fuzz targets see it
pub struct Session(Opener);

impl Session {
    /// Sets up a client. Nothing outside this process is used.
    ///
    /// # Errors
    /// None, because there is no name to look up.
    pub fn new() -> Result<Self, std::convert::Infallible> {
        Ok(Self(Opener {
            resolver: Resolver::new(None, NameFiles::default(), &[]),
            connector: None,
            helo: "client.example.org".into(),
            stages: StageTimeouts::default(),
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
        let (client, mut offers) = match self.0.greeted(stream, deadline).await {
            Ok(greeted) => greeted,
            Err(refused) => return Outcome::retry(refused.reason),
        };
        offers.capabilities &= !EXT_PIPELINING;
        let mut connection = Connection { client, offers, state: State::Ready };
        let login = Credentials::Plain { username: "mailer".into(), secret: "secret".into() };
        if let Err(reason) = self.0.log_in(&mut connection, &login, deadline).await {
            return Outcome::retry(reason);
        }
        let (reply, term) = (self.0.stages.reply, Term::begin(&FixedTime, Duration::from_secs(10)));
        match connection.transact(message, Limits { first_reply: reply, reply, begin_by: deadline }, &term).await {
            Ok(()) => Outcome::Succeeded,
            Err(refused) => match refused.ruling(Blame::Mail) {
                Ruling::Bounce | Ruling::Unfit => Outcome::failed(refused.reason),
                Ruling::Elsewhere | Ruling::Retry => Outcome::retry(refused.reason),
            },
        }
    }
}
