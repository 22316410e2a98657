//! Channels: the trait that a host implements for each kind of delivery, and the list of channels that it registers.

use std::sync::Arc;

use async_trait::async_trait;
use postrider_actors::{ConfigError, ErrorKind, Transport};
use sqlx::PgConnection;
use uuid::Uuid;

use crate::model::delivery::NewDelivery;
use crate::model::event::Occurred;
use crate::model::event::RecordError;
pub use crate::model::policy::ChannelPolicy;
use crate::queue::{Effect, Reads};

/// A kind of delivery with its own policy, its own workers and its own transport.
///
/// Implement it to turn one event into several deliveries, or to write an [`Effect`]. For anything else, a
/// [simple channel](crate::channels::simple) is shorter, and seals its content. An event is stored in clear, and by
/// default for ever.
///
/// This channel tells each partner of a disabled account.
/// [`Builder::channel_with_client`](crate::service::Builder::channel_with_client) gives it the client.
///
/// ```
/// use std::sync::Arc;
///
/// use postrider::actors::{Attempted, Lease, Outcome, Reason, Transport};
/// use postrider::identity::AccountDisabled;
/// use postrider::outbound::{Destination, HeaderMap, HttpsClient, judge};
/// use postrider::queue::{Effect, Reads};
/// use postrider::{Channel, ChannelPolicy, NewDelivery, Occurred, RecordError};
///
/// #[derive(Clone)]
/// struct Partners {
///     client: Arc<HttpsClient>,
/// }
///
/// #[async_trait::async_trait]
/// impl Channel for Partners {
///     fn policy(&self) -> ChannelPolicy {
///         ChannelPolicy::named("partners")
///     }
///
///     async fn deliveries(&self, db: &mut sqlx::PgConnection, event: &Occurred<'_>) -> Result<Vec<NewDelivery>, RecordError> {
///         let Some(disabled) = event.of::<AccountDisabled>() else { return Ok(Vec::new()) };
///         let partners: Vec<(String, String)> = sqlx::query_as("select name, url from partners").fetch_all(db).await?;
///         partners.into_iter().map(|(name, url)| Ok(NewDelivery::new(name, url, disabled)?)).collect()
///     }
///
///     fn transport(&self, _: &Reads) -> Arc<dyn Transport<Effect>> {
///         Arc::new(self.clone())
///     }
/// }
///
/// #[async_trait::async_trait]
/// impl Transport<Effect> for Partners {
///     async fn attempt(&self, lease: &Lease) -> Attempted<Effect> {
///         let Ok(url) = Destination::parse_with(&lease.delivery.destination, self.client.policy()) else {
///             return Outcome::failed(Reason::RefusedDestination).into();
///         };
///         judge(&self.client.post(&url, HeaderMap::new(), lease.delivery.payload.clone().into()).await).into()
///     }
/// }
/// ```
///
/// `examples/audit_witness.rs` is a whole program with an ordered channel.
///
/// # The policy
///
/// By default, the maximum age is one day, and the channel makes two attempts at once in each process, because each of
/// its two senders has one slot. `with_default_slots_per_sender` raises that. If third parties name the destinations,
/// add `with_adaptive_limits`, or one slow receiver can take every slot. If such a channel does not send through
/// `HttpsClient`, Postrider takes every timeout as a sign that the receiver is down.
///
/// List your own `ErrorKind` constants in `with_errors`, so that `postrider deliveries explain` and the admin page show
/// their sentences.
///
/// # The deliveries
///
/// Copy everything that the attempt needs into the payload, because the account or client may be gone by then. Instead
/// of a secret, store a reference to it: the payload is not sealed. `postrider.erase` finds a delivery only if
/// `NewDelivery::about` names the account, and you pass your channel in the argument `channels`. It does not find
/// events. A field of an event with `#[serde(skip)]` reaches your channel without being stored.
///
/// If a new message makes earlier ones pointless, call `queue::supersede` after you record it, in the same transaction.
/// It cancels the channel's older waiting deliveries with the same owner and subject, and does nothing if the new one
/// has no subject. Receivers can also fetch their messages through `queue::fetch`, as in `ssf_poll`.
///
/// # The attempt
///
/// Make one attempt. Do not retry, and leave nothing running. Send `lease.delivery.id` as an idempotency key, so that
/// receivers can drop duplicates. A timeout or a panic counts as a retry, unless you build with `panic = "abort"`. Run
/// code that blocks its thread in `spawn_blocking`. Such code goes on after a timeout or its sender's death, so it may
/// overlap with the next attempt. Await a request of `HttpsClient` in the attempt's own task: from a task that you
/// spawn, its status code does not reach the delivery's history.
///
/// | return | if | then the delivery |
/// | --- | --- | --- |
/// | `Outcome::Succeeded` | the receiver has the message, or no longer needs it | is done |
/// | `Outcome::retry(reason)` | a later attempt can succeed | waits for its backoff |
/// | `Outcome::Deferred { reason, wait }` | it is too early | waits, and this does not count as an attempt |
/// | `Outcome::failed(reason)` | no attempt can succeed | fails, and blocks its ordering key |
/// | `Outcome::Cancelled { reason }` | the receiver no longer exists | is cancelled, and blocks nothing |
///
/// The reason is a reply code, a kind that every channel knows, or a constant of yours, never a receiver's text. A
/// Retry-After that you pass on in `Outcome::Retry { reason, not_before }` applies to all deliveries of the owner.
///
/// # The database
///
/// An attempt uses the database through the [`Reads`] that [`transport`](Channel::transport) gets:
///
/// - `Reads::connection` lends a connection for one read. Give it back before you send.
/// - `Reads::prepare` begins a short transaction that may write before the send, for example to take the next number
///   from a counter. The attempt can be repeated, so the write must be safe to repeat.
/// - `Reads::extend` lets an attempt outlast the send timeout: `reads.extend(lease, time)`. Use it only when needed,
///   because the delivery waits for the longer lease if the process dies.
///
/// To write something together with the outcome, return an [`Effect`]. If it fails, the message is sent again, with the
/// error `effect_failed`. The transactions of `prepare` and of an effect may stay idle for `--queue-timeout`.
#[async_trait]
pub trait Channel: Send + Sync + 'static {
    /// The channel's name and the rules that its deliveries follow. Read once, when the channel is registered.
    fn policy(&self) -> ChannelPolicy;

    /// The deliveries that `event` causes in this channel; none if the event does not concern the channel. Called in
    /// the transaction that records the event.
    async fn deliveries(
        &self,
        connection: &mut PgConnection,
        event: &Occurred<'_>,
    ) -> Result<Vec<NewDelivery>, RecordError>;

    /// A page of deliveries, for an event that causes too many to hold in memory at once. The channel chooses the
    /// page's size. `after` is the last page's [`Page::last`], and this page begins after it. The recorder inserts each
    /// page before it asks for the next one, until the channel returns `None`. These deliveries are unordered.
    async fn page(
        &self,
        connection: &mut PgConnection,
        event: &Occurred<'_>,
        after: Option<Uuid>,
    ) -> Result<Option<Page>, RecordError> {
        let _ = (connection, event, after);
        Ok(None)
    }

    /// Creates the transport that performs attempts. It reads the host's tables through `reads`, before it sends.
    fn transport(&self, reads: &Reads) -> Arc<dyn Transport<Effect>>;
}

/// One page of an event's deliveries, see [`Channel::page`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Page {
    /// The page's deliveries.
    pub deliveries: Vec<NewDelivery>,
    /// The position that the next page begins after.
    pub last: Uuid,
}

/// The channels that a host registers. Each name is unique.
#[derive(Clone)]
pub struct Channels {
    registered: Arc<[RegisteredChannel]>,
    /// These get events too, but have no actors. A name may repeat that of a registered channel.
    recording_only: Arc<[RegisteredChannel]>,
}

#[derive(Clone)]
struct RegisteredChannel {
    channel: Arc<dyn Channel>,
    policy: ChannelPolicy,
}

impl Channels {
    /// Registers `channels` and reads the policy of each.
    ///
    /// # Errors
    /// If two channels have the same name.
    pub fn new(channels: Vec<Arc<dyn Channel>>) -> Result<Self, ConfigError> {
        let mut registered: Vec<RegisteredChannel> = Vec::with_capacity(channels.len());
        for channel in channels {
            let policy = channel.policy();
            if registered.iter().any(|earlier| earlier.policy.name() == policy.name()) {
                return Err(ConfigError::DuplicateChannel { channel: policy.name().to_string() });
            }
            registered.push(RegisteredChannel { channel, policy });
        }
        Ok(Self { registered: registered.into(), recording_only: Arc::default() })
    }

    /// Replaces the policy of each channel by the result of `change`, for example to apply an operator's settings. A
    /// channel keeps its name.
    pub fn with_policies(&self, change: impl Fn(ChannelPolicy) -> ChannelPolicy) -> Self {
        let changed = self.registered.iter().map(|RegisteredChannel { channel, policy }| RegisteredChannel {
            channel: Arc::clone(channel),
            policy: change(policy.clone()).with_name(policy.name()),
        });
        Self { registered: changed.collect(), ..self.clone() }
    }

    /// Iterates over the channels in the order of registration.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<dyn Channel>> {
        self.registered.iter().map(|registered| &registered.channel)
    }

    /// The number of channels.
    pub fn len(&self) -> usize {
        self.registered.len()
    }

    /// Whether no channel is registered.
    pub fn is_empty(&self) -> bool {
        self.registered.is_empty()
    }

    /// The channels' names, maximum ages and timings.
    pub fn policies(&self) -> Vec<postrider_actors::ChannelPolicy> {
        self.registered.iter().map(|registered| registered.policy.for_engine()).collect()
    }
}

impl Channels {
    /// Each channel with its policy.
    pub(crate) fn iter_with_policies(&self) -> impl Iterator<Item = (&Arc<dyn Channel>, &ChannelPolicy)> {
        self.registered.iter().map(|RegisteredChannel { channel, policy }| (channel, policy))
    }

    #[cfg(feature = "embed")]
    pub(crate) fn with_recording_only(self, channels: Vec<Arc<dyn Channel>>) -> Self {
        let channels = channels.into_iter().map(|channel| RegisteredChannel { policy: channel.policy(), channel });
        Self { recording_only: channels.collect(), ..self }
    }

    /// Each channel that turns events into deliveries, with its policy.
    pub(crate) fn iter_for_recording(&self) -> impl Iterator<Item = (&Arc<dyn Channel>, &ChannelPolicy)> {
        let all = self.registered.iter().chain(self.recording_only.iter());
        all.map(|RegisteredChannel { channel, policy }| (channel, policy))
    }

    /// Each channel with its own error kinds.
    pub(crate) fn policies_with_error_kinds(&self) -> Vec<(postrider_actors::ChannelPolicy, Vec<ErrorKind>)> {
        self.registered
            .iter()
            .map(|RegisteredChannel { policy, .. }| (policy.for_engine(), policy.all_errors()))
            .collect()
    }
}

impl std::fmt::Debug for Channels {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.registered.iter().map(|registered| registered.policy.name())).finish()
    }
}
