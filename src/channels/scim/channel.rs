//! scim: other systems have the same accounts and groups (SCIM 2.0, RFC 7644).

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use postrider_actors::{Attempted, ChannelName, Lease, Transport};
use serde_json::{Value, json};
use sqlx::PgConnection;

use crate::channels::defer_to_newer_replica;
use crate::channels::origin::tables_for_event;
use crate::channels::scim::assignment::review::{attempt_review, review_payload};
use crate::channels::scim::destinations::{Recipient, find_audience};
pub use crate::channels::scim::order::ScimPayload;
use crate::channels::scim::order::{StoredPayload, new_deliveries};
use crate::channels::scim::provision::AttemptSettings;
use crate::channels::scim::receivers::TestRequested;
use crate::channels::scim::{ScimSender, Subject, SynchronisationRequested, destination};
use crate::host::channel::{Channel, ChannelPolicy};
use crate::identity::directory::ProvisioningDirectory;
use crate::identity::directory::events::{AccountChanged, AccountDisabled, AccountPurged, GroupChanged};
use crate::identity::directory::ids::DestinationId;
use crate::identity::reference_lookups::has_account;
use crate::keys::secrets::Secrets;
use crate::model::delivery::NewDelivery;
use crate::model::directory::DirectoryTables;
use crate::model::error_kinds::DeclaredBy;
use crate::model::event::Occurred;
use crate::model::event::RecordError;
use crate::model::limits::Limits;
use crate::model::names;
use crate::outbound::HttpsClient;
use crate::queue::{Effect, Reads, TEST_SUBJECT};

/// Each attempt reads the database, and its outcome takes a transaction.
const SLOTS_PER_SENDER: NonZeroUsize = NonZeroUsize::new(32).unwrap();

/// The channel `scim`. Deliveries are in order for each account and group at each destination, and fail after 24 h.
///
/// Each attempt sends the current state, so no change waits for the failure or the backoff of an earlier one. A failed
/// change stays failed until the result of a later one replaces it, or an operator retries or cancels it.
///
/// A host that calls the SQL function `put_account` records nothing else. If you change accounts with
/// [`identity`](crate::identity), call [`account_changed`](crate::identity::account_changed) in the transaction that
/// creates an account, or changes its handle, state or verified addresses:
///
/// ```no_run
/// use std::sync::Arc;
/// use postrider::channels::Scim;
/// use postrider::identity::{AccountId, AccountState, ReferenceDirectory, account_changed, set_state};
/// use postrider::outbound::{HttpsClient, HttpsConfig};
/// use postrider::keys::secrets::LocalSecrets;
/// use postrider::{Channels, Recorder};
///
/// async fn disable(pool: sqlx::PgPool, account: AccountId) -> Result<(), Box<dyn std::error::Error>> {
///     // Once, at start; with others in the same `Channels`.
///     let secrets = Arc::new(LocalSecrets::new(Some("/etc/idp/secrets".into())));
///     let scim = Scim::new(Arc::new(ReferenceDirectory), HttpsClient::new(HttpsConfig::default())?, secrets);
///     let recorder = Recorder::new(Channels::new(vec![Arc::new(scim)])?);
///
///     let mut transaction = pool.begin().await?;
///     set_state(&mut transaction, account, AccountState::Disabled).await?;
///     let changed = account_changed(&mut transaction, &recorder, account).await?;
///     transaction.commit().await?;
///     changed.committed();
///     Ok(())
/// }
/// ```
///
/// `delete_account` and the group functions, such as `join_group`, record their own changes. With your own tables,
/// record [`AccountChanged`], [`AccountPurged`] and [`GroupChanged`], and implement [`ProvisioningDirectory`], which
/// also chooses each destination's accounts. Leave the setting `scim` off, and add the channel yourself. Its client
/// then has the service's networks, roots and timeouts, also after a reload:
///
/// ```no_run
/// # #[cfg(feature = "embed")]
/// # mod example {
/// use std::sync::Arc;
/// use postrider::channels::Scim;
/// use postrider::identity::directory::ProvisioningDirectory;
/// use postrider::keys::secrets::LocalSecrets;
/// use postrider::service::Builder;
///
/// fn add_scim(builder: Builder, directory: Arc<dyn ProvisioningDirectory>) -> Builder {
///     let secrets = Arc::new(LocalSecrets::new(Some("/etc/idp/secrets".into())));
///     builder.channel_with_client(move |client| Scim::new(Arc::clone(&directory), client, secrets.clone()))
/// }
/// # }
/// ```
pub struct Scim {
    pub(super) directory: Arc<dyn ProvisioningDirectory>,
    pub(super) sender: Option<Arc<ScimSender>>,
    pub(super) linking_by_name: Vec<DestinationId>,
    pub(super) limits: Limits,
}

impl std::fmt::Debug for Scim {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Scim").field("limits", &self.limits).finish_non_exhaustive()
    }
}

impl Scim {
    /// Past this age a delivery fails unsent.
    pub const MAX_AGE: Duration = Duration::from_secs(24 * 3600);
    /// The fewest slots of each of the channel's two senders. A new destination gets all accounts at once, and most
    /// take some time for each.
    pub const LEAST_SLOTS_PER_SENDER: NonZeroUsize = const { NonZeroUsize::new(16).unwrap() };

    /// Sends with `client`, whose total timeout is the engine's send timeout; `secrets` has what destinations are shown
    /// for authorization.
    pub fn new(
        directory: Arc<dyn ProvisioningDirectory>,
        client: impl Into<Arc<HttpsClient>>,
        secrets: Arc<dyn Secrets>,
    ) -> Self {
        Self { sender: Some(Arc::new(ScimSender::new(client.into(), secrets))), ..Self::recording(directory) }
    }

    /// For a process that records changes and sends none. If it claims a delivery anyway, it defers it for another
    /// replica.
    pub fn recording(directory: Arc<dyn ProvisioningDirectory>) -> Self {
        Self { directory, sender: None, linking_by_name: Vec::new(), limits: Limits::default() }
    }

    /// Lets a name alone link an account that one of these destinations has already. Without this, a verified address
    /// must match too. Use it only if people cannot choose their own handles.
    pub fn linking_by_name(self, destinations: Vec<DestinationId>) -> Self {
        Self { linking_by_name: destinations, ..self }
    }

    /// Adds fixed limits over all replicas to the [adaptive](ChannelPolicy::with_adaptive_limits) ones.
    pub fn with_limits(self, limits: Limits) -> Self {
        Self { limits, ..self }
    }

    /// Its name.
    pub fn channel_name() -> ChannelName {
        names::parse_channel_name(names::SCIM)
    }
}

#[async_trait]
impl Channel for Scim {
    fn policy(&self) -> ChannelPolicy {
        let policy = ChannelPolicy::new(Self::channel_name())
            .with_default_slots_per_sender(SLOTS_PER_SENDER)
            .with_adaptive_limits(true)
            .with_max_age(Self::MAX_AGE)
            .with_limits(self.limits)
            .with_directory_tables(self.sender.is_some().then(|| self.directory.tables()));
        policy.with_least_slots_per_sender(Self::LEAST_SLOTS_PER_SENDER).with_errors(DeclaredBy::Scim.kinds())
    }

    /// Returns one delivery for each account or group that the event is about, and each destination that must hear of
    /// it.
    async fn deliveries(
        &self,
        connection: &mut PgConnection,
        event: &Occurred<'_>,
    ) -> Result<Vec<NewDelivery>, RecordError> {
        let (only_destination, subjects) = if let Some(AccountChanged { account }) = event.of().copied() {
            (None, vec![Subject::User(account)])
        } else if let Some(AccountDisabled { account, .. }) = event.of() {
            (None, vec![Subject::User(*account)])
        } else if let Some(GroupChanged { group }) = event.of().copied() {
            (None, vec![Subject::Group(group)])
        } else if let Some(AccountPurged { account, groups }) = event.of() {
            let groups = groups.iter().copied().map(Subject::Group);
            (None, [Subject::User(*account)].into_iter().chain(groups).collect())
        } else if let Some(SynchronisationRequested { destination, subjects }) = event.of() {
            (Some(*destination), subjects.clone())
        } else if let Some(TestRequested { destination: id }) = event.of() {
            let Some(found) = destination(connection, *id).await? else { return Ok(Vec::new()) };
            return Ok(vec![NewDelivery::new(id.to_string(), found.base_url, &test_payload())?.about(TEST_SUBJECT)?]);
        } else {
            return Ok(Vec::new());
        };

        let recipients = match only_destination {
            Some(id) => Vec::from_iter(destination(connection, id).await?.map(|found| Recipient::new(found, subjects))),
            None => find_audience(connection, &subjects).await?,
        };

        let mut tables = tables_for_event(event, self.directory.tables());
        // `account_changed` reads no table, so a host can call it for an account of its own.
        if let Some(AccountChanged { account }) = event.of().copied()
            && tables == DirectoryTables::Both
            && !recipients.is_empty()
            && !has_account(connection, account).await?
        {
            tables = DirectoryTables::Host;
        }

        new_deliveries(connection, &recipients, tables).await
    }

    fn transport(&self, reads: &Reads) -> Arc<dyn Transport<Effect>> {
        let directory = Arc::clone(&self.directory);
        let sender = self.sender.clone();
        let settings = AttemptSettings {
            linking_by_name: self.linking_by_name.clone(),
            has_rate_limit: self.limits.owner_per_second.is_some() || self.limits.channel_per_second.is_some(),
        };
        Arc::new(ScimTransport { directory, sender, settings, reads: reads.clone() })
    }
}

fn test_payload() -> Value {
    json!({ "test": true })
}

struct ScimTransport {
    directory: Arc<dyn ProvisioningDirectory>,
    sender: Option<Arc<ScimSender>>,
    settings: AttemptSettings,
    reads: Reads,
}

#[async_trait]
impl Transport<Effect> for ScimTransport {
    async fn attempt(&self, lease: &Lease) -> Attempted<Effect> {
        let Some(sender) = &self.sender else { return defer_to_newer_replica().into() };
        let payload = &lease.delivery.payload;
        match serde_json::from_str::<StoredPayload>(payload) {
            Ok(stored) => sender.attempt(&*self.directory, &self.reads, lease, stored, &self.settings).await,
            Err(_) if serde_json::from_str(payload).ok() == Some(test_payload()) => {
                sender.send_test(&self.reads, lease).await.unwrap_or_else(|outcome| outcome).into()
            }
            Err(_) if serde_json::from_str(payload).ok() == Some(review_payload()) => {
                attempt_review(&*self.directory, &self.reads, lease).await.into()
            }
            Err(_) => defer_to_newer_replica().into(),
        }
    }
}
