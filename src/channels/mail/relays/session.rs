//! A connection to a relay of either kind, so that the pool and the rules need not tell them apart.

use tokio::time::Instant;

use super::api::{ApiConnection, KeyStatus};
use super::deadline::AttemptDeadline;
use super::judge::RelaySendError;
use super::relay::Relay;
use super::smtp::connection::{RelayConnector, SmtpConnection};
use super::smtp::envelope::EnvelopeTimeouts;
use crate::channels::mail::Message;
use crate::model::receipt::ProviderMessageId;
use crate::outbound::set_last_code;

pub(super) enum RelaySession {
    Smtp(Box<SmtpConnection>),
    Api(Box<ApiConnection>),
}

impl RelaySession {
    pub(super) async fn open(
        connector: &RelayConnector,
        relay: &Relay,
        deadline: Instant,
    ) -> Result<Self, RelaySendError> {
        Ok(match relay.api() {
            None => Self::Smtp(Box::new(connector.open(relay, deadline).await?)),
            Some(api) => Self::Api(Box::new(ApiConnection::open(connector, relay, api, deadline).await?)),
        })
    }

    /// Checks the relay and its credentials without sending mail.
    pub(super) async fn check(
        connector: &RelayConnector,
        relay: &Relay,
        deadline: Instant,
    ) -> Result<KeyStatus, RelaySendError> {
        match Self::open(connector, relay, deadline).await? {
            Self::Smtp(connection) => {
                connection.quit().await;
                Ok(KeyStatus::Valid)
            }
            Self::Api(mut connection) => connection.check_key(deadline).await,
        }
    }

    /// Sends a message once. The `timeouts` and `next_commands` concern only SMTP.
    pub(super) async fn send_message(
        &mut self,
        connector: &RelayConnector,
        message: &Message,
        timeouts: EnvelopeTimeouts,
        deadline: &AttemptDeadline<'_>,
        next_commands: impl FnOnce(&SmtpConnection) -> Option<String>,
    ) -> Result<Option<ProviderMessageId>, RelaySendError> {
        // The history must not show an earlier relay's code beside this one's error.
        set_last_code(None);
        match self {
            Self::Smtp(connection) => connection.send_message(message, timeouts, deadline, next_commands).await,
            Self::Api(connection) => connection.send(connector, message, deadline).await,
        }
    }

    /// Whether the session can carry another message.
    pub(super) fn is_reusable(&mut self) -> bool {
        match self {
            Self::Smtp(connection) => connection.is_reusable(),
            Self::Api(connection) => connection.is_ready(),
        }
    }

    pub(super) async fn quit(self) {
        if let Self::Smtp(connection) = self {
            connection.quit().await;
        }
    }
}
