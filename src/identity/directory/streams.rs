//! The event streams that the SSF channels read from the host's tables.

use async_trait::async_trait;
use sqlx::PgConnection;

use crate::identity::directory::ids::{AccountId, StreamId};
use crate::identity::directory::signals::{EventType, RiscEvent, StreamStatus, SubjectClaim, SubjectFormat};
use crate::keys::secrets::SecretRef;
use crate::keys::signing::SigningAlgorithm;
use crate::model::directory::DirectoryTables;

/// How a stream's tokens reach its receiver.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StreamDelivery {
    /// Postrider posts the tokens to the receiver (RFC 8935).
    Push {
        /// An https URL.
        endpoint: String,
    },
    /// The receiver fetches the tokens (RFC 8936).
    Poll,
}

/// A stream of security events to one receiver.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EventStream {
    /// The stream's id, which is also the owner of its deliveries.
    pub id: StreamId,
    /// The `aud` of the stream's tokens.
    pub audience: String,
    /// How the tokens reach the receiver.
    pub delivery: StreamDelivery,
    /// Names the secret that holds the value of the Authorization header, scheme included. Postrider sends this header
    /// with each push, and a polling receiver must send it to fetch.
    pub authorization: Option<SecretRef>,
    /// The algorithm that signs the stream's tokens. Every receiver accepts RS256.
    pub algorithm: SigningAlgorithm,
    /// How events name the account that they are about.
    pub subject_format: SubjectFormat,
    /// The stream's current status.
    pub status: StreamStatus,
}

/// A stream that receives an event, with the receiver's names for the account.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamRecipient {
    /// The stream.
    pub stream: EventStream,
    /// The `sub` of the account's ID tokens at this receiver.
    pub sub: String,
    /// The account's primary address, if it has one and the stream's subject format needs it.
    pub email: Option<String>,
}

/// The host's streams, as the channels [`SsfPush`](crate::channels::SsfPush) and [`SsfPoll`](crate::channels::SsfPoll)
/// read them.
///
/// # Build the channels yourself
///
/// The setting `ssf` reads only Postrider's tables. For your own, implement this trait, including `streams_for_risc`
/// for RISC events. Then build the channels with your directory in place of `ReferenceDirectory`, and pass each to
/// `Builder::channel`:
///
/// ```no_run
/// use std::sync::Arc;
/// use postrider::Channels;
/// use postrider::channels::{SsfPoll, SsfPush};
/// use postrider::identity::ReferenceDirectory;
/// use postrider::outbound::{HttpsClient, HttpsConfig};
/// use postrider::keys::secrets::LocalSecrets;
/// use postrider::keys::signing::SigningKeys;
/// use postrider::channels::ssf::{Poll, router};
///
/// fn ssf(pool: sqlx::PgPool, keys: SigningKeys) -> Result<(Channels, axum::Router), Box<dyn std::error::Error>> {
///     let (directory, issuer) = (Arc::new(ReferenceDirectory), "https://idp.example".to_owned());
///     let secrets = Arc::new(LocalSecrets::new(Some("/etc/idp/secrets".into())));
///     let client = HttpsClient::new(HttpsConfig::default())?;
///     let push = SsfPush::new(directory.clone(), client, issuer.clone(), keys.clone(), secrets.clone());
///     let channels = Channels::new(vec![Arc::new(push), Arc::new(SsfPoll::new(directory.clone()))])?;
///     let poll = router(Poll::new(directory, issuer, keys, secrets, pool));
///     Ok((channels, axum::Router::new().nest("/ssf/poll", poll)))
/// }
/// ```
///
/// `ssf::management::router` lets receivers manage streams of the reference domain. Implement `AccessTokens` for opaque
/// tokens.
#[async_trait]
pub trait StreamDirectory: Send + Sync + 'static {
    /// Returns the streams that receive `event` for `account`: enabled and paused ones whose receivers asked for this
    /// event type. Called in the transaction that records the event.
    async fn streams_for(
        &self,
        connection: &mut PgConnection,
        event: EventType,
        account: AccountId,
    ) -> Result<Vec<StreamRecipient>, sqlx::Error>;

    /// Returns the streams that receive a RISC event without attributes for `account`, under the rules of
    /// [`streams_for`](Self::streams_for). By default, no stream receives them.
    async fn streams_for_risc(
        &self,
        connection: &mut PgConnection,
        event: RiscEvent,
        account: AccountId,
    ) -> Result<Vec<StreamRecipient>, sqlx::Error> {
        let _ = (connection, event, account);
        Ok(Vec::new())
    }

    /// Returns where the stream's tokens name the account that an event is about. Called in the transaction that
    /// records the event. The default is the `sub_id` of OpenID SSF 1.0.
    async fn subject_claim(
        &self,
        connection: &mut PgConnection,
        stream: StreamId,
    ) -> Result<SubjectClaim, sqlx::Error> {
        let _ = (connection, stream);
        Ok(SubjectClaim::SubId)
    }

    /// Returns a stream in any status. Called when an event is sent or fetched. Returns `None` if the stream was
    /// removed.
    async fn stream(&self, connection: &mut PgConnection, stream: StreamId)
    -> Result<Option<EventStream>, sqlx::Error>;

    /// Whether this directory reads Postrider's own tables. Return true if yours only wraps
    /// [`ReferenceDirectory`](crate::identity::ReferenceDirectory). It then shares all deliveries with
    /// `postrider serve`, and the `None` of either ends one. By default, each leaves the other's deliveries alone.
    fn reads_reference_tables(&self) -> bool {
        false
    }
}

impl dyn StreamDirectory {
    pub(crate) fn tables(&self) -> DirectoryTables {
        DirectoryTables::new(self.reads_reference_tables())
    }
}
