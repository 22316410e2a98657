//! backchannel_logout: tells each client that has tokens from a session that it ended (OIDC Back-Channel Logout 1.0).
//!
//! A host needs [`Clients`] and [`ClientSettings`] only to register clients in Postrider's tables. It records a
//! [`Logout`](crate::Logout), and [`Postrider::builder`] builds the channel.
//!
#![doc = embed_link!("Postrider::builder")]

pub(crate) mod form;
mod payload;
mod receivers;
pub(crate) mod record;
mod repeat;
mod token;
mod transport;

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use postrider_actors::{ChannelName, Transport};
use sqlx::PgConnection;

pub(crate) use self::form::{FORM_CONTENT_TYPE, logout_token_form};
pub use self::payload::LogoutPayload;
use self::payload::RecordedPayload;
pub use self::receivers::{ClientSettings, Clients, send_test};
pub use self::token::{
    BACKCHANNEL_LOGOUT_EVENT, InvalidSubject, LOGOUT_TOKEN_LIFETIME, LOGOUT_TOKEN_TYPE, LogoutSubject, LogoutToken,
};
use self::transport::{LogoutTransport, Signer};
use crate::channels::offload::SigningThreads;
use crate::channels::shared_signing_settings;
use crate::channels::start_queue::StartQueue;
use crate::host::channel::{Channel, ChannelPolicy};
use crate::identity::directory::Directory;
use crate::identity::directory::events::SessionRevoked;
use crate::keys::signing::SigningKeys;
use crate::model::delivery::{InvalidDelivery, NewDelivery};
use crate::model::error_kinds::DeclaredBy;
use crate::model::event::Occurred;
use crate::model::event::RecordError;
use crate::model::limits::Limits;
use crate::model::names;
use crate::outbound::HttpsClient;
use crate::queue::{Effect, Reads};

/// Enough for 5,000 tokens a second to clients that take 100 ms.
const SLOTS_PER_SENDER: NonZeroUsize = NonZeroUsize::new(256).unwrap();

/// The channel: no order, MAX_AGE 1 h.
pub struct BackchannelLogout {
    directory: Arc<dyn Directory>,
    client: Arc<HttpsClient>,
    signer: Signer,
    limits: Limits,
}

impl std::fmt::Debug for BackchannelLogout {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("BackchannelLogout").field("limits", &self.limits).finish_non_exhaustive()
    }
}

impl BackchannelLogout {
    /// Past this age a delivery fails unsent: a logout that comes an hour late is of no use.
    pub const MAX_AGE: Duration = Duration::from_secs(3600);

    /// Sends with `client`, as `issuer` (byte-equal to `iss` of the ID tokens), signed with `keys`.
    pub fn new(directory: Arc<dyn Directory>, client: HttpsClient, issuer: String, keys: SigningKeys) -> Self {
        let signer = Signer { issuer: issuer.into(), keys };
        Self { directory, client: Arc::new(client), signer, limits: Limits::default() }
    }

    /// Adds fixed limits over all replicas to the [adaptive](ChannelPolicy::with_adaptive_limits) ones.
    pub fn with_limits(self, limits: Limits) -> Self {
        Self { limits, ..self }
    }

    /// Its name.
    pub fn channel_name() -> ChannelName {
        names::parse_channel_name(names::BACKCHANNEL_LOGOUT)
    }
}

#[async_trait]
impl Channel for BackchannelLogout {
    fn policy(&self) -> ChannelPolicy {
        ChannelPolicy::new(Self::channel_name())
            .with_default_slots_per_sender(SLOTS_PER_SENDER)
            .with_adaptive_limits(true)
            .with_max_age(Self::MAX_AGE)
            .with_limits(self.limits)
            .with_errors(DeclaredBy::Logout.kinds())
            .with_shared_settings(shared_signing_settings(&self.signer.issuer, &self.signer.keys))
    }

    async fn deliveries(
        &self,
        connection: &mut PgConnection,
        event: &Occurred<'_>,
    ) -> Result<Vec<NewDelivery>, RecordError> {
        deliveries_for_event(&*self.directory, connection, event).await
    }

    fn transport(&self, reads: &Reads) -> Arc<dyn Transport<Effect>> {
        let client = Arc::clone(&self.client);
        let signer = self.signer.clone();
        Arc::new(LogoutTransport {
            client,
            signer,
            threads: SigningThreads::default(),
            starts: StartQueue::default(),
            reads: reads.clone(),
        })
    }
}

/// One for each client that received tokens from the session and registered a logout URI.
pub(crate) async fn deliveries_for_event(
    directory: &dyn Directory,
    connection: &mut PgConnection,
    event: &Occurred<'_>,
) -> Result<Vec<NewDelivery>, RecordError> {
    let Some(revoked) = event.of::<SessionRevoked>() else { return Ok(Vec::new()) };
    let clients = directory.session_clients_with_options(connection, revoked.session).await?;
    let mut deliveries = Vec::with_capacity(clients.len());
    for (client, options) in clients {
        // A token cannot have an empty claim.
        let [sub, sid] = [client.sub, client.sid].map(|claim| claim.filter(|text| !text.is_empty()));
        if sub.is_none() && sid.is_none() {
            return Err(
                InvalidDelivery::Empty { field: "a logout needs a sub or a sid from the Directory, but each" }.into()
            );
        }
        let algorithm = client.algorithm;
        let payload = LogoutPayload { client_id: client.client_id.clone(), sub, sid, algorithm };
        let payload = RecordedPayload { payload, options };
        let delivery = NewDelivery::new(client.client_id, client.backchannel_logout_uri, &payload)?;
        deliveries.push(delivery.about(revoked.account.0.to_string())?);
    }
    Ok(deliveries)
}
