//! A connection to a relay of either kind, so that the pool and the rules need not tell them apart.

use tokio::time::Instant;

use super::api::{ApiConnection, KeyStatus};
use super::connection::{Connection, Opener};
use super::envelope::Limits;
use super::judge::Refused;
use super::relay::Relay;
use super::term::Term;
use crate::channels::mail::Message;
use crate::outbound::note_code;

pub(super) enum Session {
    Smtp(Box<Connection>),
    Api(Box<ApiConnection>),
}

impl Session {
    pub(super) async fn open(opener: &Opener, relay: &Relay, deadline: Instant) -> Result<Self, Refused> {
        Ok(match relay.api() {
            None => Self::Smtp(Box::new(opener.open(relay, deadline).await?)),
            Some(api) => Self::Api(Box::new(ApiConnection::open(opener, relay, api, deadline).await?)),
        })
    }

    /// Checks the relay and its credentials without sending mail.
    pub(super) async fn check(opener: &Opener, relay: &Relay, deadline: Instant) -> Result<KeyStatus, Refused> {
        match Self::open(opener, relay, deadline).await? {
            Self::Smtp(connection) => {
                connection.quit().await;
                Ok(KeyStatus::Valid)
            }
            Self::Api(mut connection) => connection.check_key(deadline).await,
        }
    }

    /// Sends a message once. The `limits` are those of SMTP's envelope.
    pub(super) async fn transact(&mut self, message: &Message, limits: Limits, term: &Term<'_>) -> Result<(), Refused> {
        // The history must not show an earlier relay's code beside this one's error.
        note_code(None);
        match self {
            Self::Smtp(connection) => connection.transact(message, limits, term).await,
            Self::Api(connection) => connection.send(message, term).await,
        }
    }

    /// Whether the session can carry another message.
    pub(super) fn can_go_on(&mut self) -> bool {
        match self {
            Self::Smtp(connection) => connection.can_go_on(),
            Self::Api(connection) => connection.is_ready(),
        }
    }

    pub(super) async fn quit(self) {
        if let Self::Smtp(connection) = self {
            connection.quit().await;
        }
    }
}
