//! webhook: posts events to the endpoints of the host's customers, signed as Standard Webhooks asks.

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use postrider_actors::internal::attempt_deadline;
use postrider_actors::{Attempted, ChannelName, Lease, Outcome, Reason, Transport};
use sqlx::PgConnection;
use tokio::time::timeout_at;
use uuid::Uuid;

use super::credentials::UnsealError;
use super::secret::signatures;
use super::targets::ENDPOINT_VERSION_SQL;
use crate::channels::start_queue::{StartQueue, defer_for_overload};
use crate::channels::webhook::{EndpointCache, FailureTracker, TargetEndpoint, WebhookKey};
use crate::host::channel::{Channel, ChannelPolicy};
use crate::model::delivery::NewDelivery;
use crate::model::error_kinds::{DeclaredBy, WEBHOOK_KEY_ERROR};
use crate::model::event::{Occurred, RecordError};
use crate::model::limits::Limits;
use crate::model::names;
use crate::outbound::header::{CONTENT_TYPE, HeaderName, HeaderValue};
use crate::outbound::{HeaderMap, HttpsClient, Reply, judge, pass_on_trace};
use crate::queue::{Effect, Reads, defer_after_read_error};

/// One server may get all of these at once, and the largest messages in all of them must fit into 512 MiB.
const SLOTS_PER_SENDER: NonZeroUsize = NonZeroUsize::new(384).unwrap();
/// With these, the slots keep two cores busy with many servers that take 100 ms.
const EXTRA_SLOTS_PER_SENDER: usize = 640;

const ID_HEADER: HeaderName = HeaderName::from_static("webhook-id");
const TIMESTAMP_HEADER: HeaderName = HeaderName::from_static("webhook-timestamp");
const SIGNATURE_HEADER: HeaderName = HeaderName::from_static("webhook-signature");
/// With the trace and those that the client adds.
const USUAL_HEADER_COUNT: usize = 10;

/// The status of an endpoint that wants no more messages.
pub(super) const HTTP_GONE: u16 = 410;

/// The channel. Hosts record its deliveries by sending a [`WebhookEvent`](crate::WebhookEvent), or in SQL. They
/// fail after a day.
pub struct Webhook {
    sender: WebhookSender,
    limits: Limits,
}

impl std::fmt::Debug for Webhook {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Webhook").field("limits", &self.limits).finish_non_exhaustive()
    }
}

#[derive(Clone)]
struct WebhookSender {
    client: Arc<HttpsClient>,
    key: WebhookKey,
    hold_after: Option<Duration>,
}

impl Webhook {
    /// The maximum age of its deliveries. Older ones fail unsent.
    pub const MAX_AGE: Duration = Duration::from_secs(24 * 3600);

    /// An endpoint that has accepted nothing for this long is held.
    pub const HOLD_AFTER: Duration = Duration::from_secs(3 * 24 * 3600);

    /// Sends with `client`. The secrets of endpoints come from `key`.
    ///
    /// [`Postrider`](crate::Postrider) builds this channel from its settings, so most hosts need only a
    /// [`WebhookEvent`](crate::WebhookEvent).
    ///
    /// ```
    /// use postrider::channels::webhook::{Webhook, WebhookKey};
    /// use postrider::outbound::{HttpsClient, HttpsConfig};
    ///
    /// # fn host() -> Result<(), Box<dyn std::error::Error>> {
    /// let key = WebhookKey::from_file("webhook.key".as_ref())?;
    /// let channel = Webhook::new(HttpsClient::new(HttpsConfig::default())?, key);
    /// # Ok(()) }
    /// ```
    pub fn new(client: HttpsClient, key: WebhookKey) -> Self {
        let sender = WebhookSender { client: Arc::new(client), key, hold_after: Some(Self::HOLD_AFTER) };
        Self { sender, limits: Limits::default() }
    }

    /// Adds fixed limits over all replicas to the [adaptive](ChannelPolicy::with_adaptive_limits) ones.
    pub fn with_limits(self, limits: Limits) -> Self {
        Self { limits, ..self }
    }

    /// Holds an endpoint that has accepted nothing for this long. It is held sooner if it answers 410, or if it is
    /// ordered and its oldest message has no attempt left. `None` holds no endpoint. The endpoints of the customer
    /// `postrider` get an event `endpoint.held`.
    pub fn with_hold_after(mut self, hold_after: Option<Duration>) -> Self {
        self.sender.hold_after = hold_after;
        self
    }

    /// The name of the channel.
    pub fn channel_name() -> ChannelName {
        names::parse_channel_name(names::WEBHOOK)
    }
}

#[async_trait]
impl Channel for Webhook {
    fn policy(&self) -> ChannelPolicy {
        ChannelPolicy::new(Self::channel_name())
            .with_default_slots_per_sender(SLOTS_PER_SENDER)
            .with_extra_slots_per_sender(EXTRA_SLOTS_PER_SENDER)
            .with_adaptive_limits(true)
            .with_receiver_version_sql(ENDPOINT_VERSION_SQL)
            .with_max_age(Self::MAX_AGE)
            .with_limits(self.limits)
            .with_errors(DeclaredBy::Webhook.kinds())
            .with_shared_settings([self.sender.key.shared_setting()])
    }

    /// None: an event of another channel is no webhook.
    async fn deliveries(&self, _: &mut PgConnection, _: &Occurred<'_>) -> Result<Vec<NewDelivery>, RecordError> {
        Ok(Vec::new())
    }

    fn transport(&self, reads: &Reads) -> Arc<dyn Transport<Effect>> {
        Arc::new(WebhookTransport {
            sender: self.sender.clone(),
            targets: EndpointCache::new(reads.clone()),
            failures: FailureTracker::default(),
            starts: StartQueue::default(),
        })
    }
}

/// A request ends this long before its sender would end it.
const TIMEOUT_MARGIN: Duration = Duration::from_millis(5);

struct WebhookTransport {
    sender: WebhookSender,
    targets: EndpointCache,
    failures: FailureTracker,
    starts: StartQueue,
}

#[async_trait]
impl Transport<Effect> for WebhookTransport {
    async fn attempt(&self, lease: &Lease) -> Attempted<Effect> {
        let target = match self.targets.get_for_lease(lease).await {
            Ok(Some(target)) => target,
            Ok(None) => return Outcome::Cancelled { reason: Reason::ReceiverRemoved }.into(),
            Err(error) => return defer_after_read_error("the endpoint", Some(lease), &error).into(),
        };
        let url = target.redirected_url(&lease.delivery).unwrap_or(&lease.delivery.destination);

        if let Err(error) = self.starts.wait_for_processor().await {
            return defer_for_overload(error).into();
        }
        // A missing key is not the endpoint's failure, so it does not lead to a hold.
        let Ok(headers) = self.sender.build_headers(lease, url, &target) else {
            return Outcome::retry(Reason::declared(&WEBHOOK_KEY_ERROR)).into();
        };

        // If the sender ended the attempt, a silent endpoint would never be held.
        let deadline = attempt_deadline(lease.running()) - TIMEOUT_MARGIN;
        let outcome = timeout_at(deadline, self.sender.post(lease, url, &target, headers)).await;
        let outcome = outcome.unwrap_or(Outcome::retry(Reason::Timeout));

        let effect = self.failures.effect_for_outcome(&self.targets, &target, lease, &outcome, self.sender.hold_after);
        Attempted { outcome, effect }
    }
}

impl WebhookSender {
    fn build_headers(&self, lease: &Lease, url: &str, target: &TargetEndpoint) -> Result<HeaderMap, UnsealError> {
        let mut headers = HeaderMap::with_capacity(USUAL_HEADER_COUNT);
        // `HeaderChanges` has checked these, and the signature's are printable ASCII.
        for (name, value) in target.credentials.headers(&self.key, url)? {
            if let Ok(name) = HeaderName::try_from(name)
                && let Ok(mut value) = HeaderValue::try_from(value)
            {
                value.set_sensitive(true);
                headers.insert(name, value);
            }
        }

        let mut id_buffer = Uuid::encode_buffer();
        let id = &*lease.delivery.id.as_uuid().hyphenated().encode_lower(&mut id_buffer);
        let timestamp = target.timestamp(lease).to_string();
        let signers = target.signers(&self.key, &lease.delivery)?;
        let signatures = signatures(&signers, id, &timestamp, &lease.delivery.payload);

        headers.insert(CONTENT_TYPE, const { HeaderValue::from_static("application/json") });
        for (name, text) in [(ID_HEADER, id), (TIMESTAMP_HEADER, &timestamp), (SIGNATURE_HEADER, &signatures)] {
            if let Ok(value) = HeaderValue::from_str(text) {
                headers.insert(name, value);
            }
        }
        pass_on_trace(&mut headers, &lease.delivery);
        Ok(headers)
    }

    async fn post(&self, lease: &Lease, url: &str, target: &TargetEndpoint, headers: HeaderMap) -> Outcome {
        let Some(destination) = target.destination(url, self.client.policy()) else {
            return Outcome::failed(Reason::RefusedDestination);
        };
        classify_response(&self.client.post(&destination, headers, lease.delivery.payload.clone().into()).await)
    }
}

/// Standard Webhooks: everything but 2xx is tried again, because endpoints answer 404 or 401 during a deployment. 410
/// means that the endpoint wants no more.
fn classify_response(response: &Result<Reply, Reason>) -> Outcome {
    match judge(response) {
        Outcome::Failed { reason: reason @ Reason::Code(status) } if status.get() != HTTP_GONE => {
            Outcome::retry(reason)
        }
        outcome => outcome,
    }
}
