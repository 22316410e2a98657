//! The actions that only endpoints have: secret, rotation and replay.
//!
//! Each is checked in one step and done in another, so that the API can answer a repeated request between the two.

use sqlx::PgConnection;

use super::caller::Caller;
use super::error::ActionError;
use super::receivers::VisibleReceiver;
use crate::channels::webhook::{
    EndpointId, EndpointSecret, Replay, WebhookKey, endpoint_secret, rotate_endpoint_secret,
};
use crate::queue::replicas;

fn endpoint_id(endpoint: &VisibleReceiver) -> EndpointId {
    EndpointId(endpoint.id.parse().unwrap_or_default())
}

/// A caller's access to the secret of one endpoint.
pub(crate) struct SecretAccess<'a> {
    caller: &'a Caller,
    id: EndpointId,
    key: &'a WebhookKey,
}

impl<'a> SecretAccess<'a> {
    /// Refuses unless this process has the key that messages are signed with. A secret from another key would verify
    /// nothing.
    pub(crate) async fn check(
        caller: &'a Caller,
        connection: &mut PgConnection,
        endpoint: &VisibleReceiver,
    ) -> Result<Self, ActionError> {
        let replicas = replicas(connection).await?;
        let key = caller.config.webhook_key.as_ref().filter(|key| key.is_used_by(&replicas) != Some(false));
        let why = "this replica lacks the key that signs webhooks; give every replica the same --webhook-key (Settings.webhook_key)";
        let Some(key) = key else {
            // Only an operator can fix this, and a customer may be the only one who sees the refusal.
            tracing::warn!("cannot show or rotate an endpoint's secret: {why}");
            return Err(ActionError::Conflict(why.into()));
        };
        Ok(Self { caller, id: endpoint_id(endpoint), key })
    }

    pub(crate) async fn read(&self, connection: &mut PgConnection) -> Result<EndpointSecret, ActionError> {
        let secret = endpoint_secret(connection, self.key, self.id).await.map_err(ActionError::from_refused_state)?;
        secret.ok_or_else(|| ActionError::not_found("endpoint"))
    }

    pub(crate) async fn rotate(&self, transaction: &mut PgConnection) -> Result<(), ActionError> {
        let rotated = rotate_endpoint_secret(transaction, self.key, self.id, self.caller.author()).await;
        rotated.map(drop).map_err(ActionError::from_refused_state)
    }
}

/// A replay that the caller may ask for.
pub(crate) struct AllowedReplay<'a> {
    caller: &'a Caller,
    id: EndpointId,
    replay: Replay,
}

impl<'a> AllowedReplay<'a> {
    pub(crate) fn check(caller: &'a Caller, endpoint: &VisibleReceiver, replay: Replay) -> Result<Self, ActionError> {
        if replay.accepted || replay.cancelled {
            // The first reads every customer's messages while it blocks hosts, and the second would undo an operator's
            // cancel.
            caller.deny_customer("replay accepted or cancelled messages")?;
        }
        Ok(Self { caller, id: endpoint_id(endpoint), replay })
    }

    /// Returns how many messages are sent again. A customer's replay leaves out those of the endpoint's former
    /// customers.
    pub(crate) async fn send(self, transaction: &mut PgConnection) -> Result<usize, ActionError> {
        Ok(self.replay.send_for_customer(transaction, self.id, self.caller.customer(), self.caller.author()).await?)
    }
}
