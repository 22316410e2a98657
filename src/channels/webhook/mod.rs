//! Webhooks in the form of Standard Webhooks: endpoints of the host's customers, their secrets, and events for them.
//!
//! A host that sends webhooks needs [`EndpointSettings`] and [`EndpointId`] from here. [`Postrider::builder`] builds
//! the channel.
//!
//! The host records a [`WebhookEvent`] in its own transaction. The channel [`Webhook`] sends the messages afterwards.
//!
//! Customers manage their own endpoints through [`Postrider::customer`](crate::Postrider::customer). The functions here
//! have an operator's rights, and do not check whose endpoint it is.
//!
#![doc = embed_link!("Postrider::builder")]

mod channel;
mod credentials;
mod effect_batcher;
mod endpoints;
mod failing;
mod headers;
mod key;
#[cfg(feature = "embed")]
pub(crate) mod key_check;
mod known_keys;
mod receivers;
mod replay;
mod sealing;
mod secret;
mod send;
mod targets;
mod twins;

pub use self::channel::Webhook;
#[cfg(any(feature = "embed", feature = "http"))]
pub(crate) use self::endpoints::endpoint_page;
#[cfg(feature = "http")]
pub(crate) use self::endpoints::validate_settings as check_endpoint;
pub use self::endpoints::{Endpoint, endpoint, endpoints};
pub(crate) use self::failing::FailureTracker;
#[cfg(any(feature = "embed", feature = "http"))]
pub(crate) use self::failing::SYSTEM_CUSTOMER;
pub use self::headers::HeaderChanges;
pub use self::key::WebhookKey;
pub use self::known_keys::confirm_key;
pub use self::receivers::{EndpointDetails, EndpointSettings, Endpoints};
pub use self::replay::{Replay, replay_accepted, replay_cancelled, replay_refused};
pub use self::sealing::{endpoint_secret, reseal, rotate_endpoint_secret};
pub use self::secret::EndpointSecret;
#[doc(no_inline)]
pub use self::send::WebhookEvent;
pub use self::send::{send, send_test};
pub(crate) use self::targets::{EndpointCache, TargetEndpoint};
pub use crate::identity::directory::ids::EndpointId;
