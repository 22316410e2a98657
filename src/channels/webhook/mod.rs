//! Webhooks in the form of Standard Webhooks: endpoints of the host's customers, their secrets, and events for them.
//!
//! The host calls [`send`], or `postrider.send_webhook` in SQL, in its own transaction. The channel
//! [`Webhook`] sends the messages afterwards.

mod channel;
mod compat;
mod credentials;
mod endpoints;
mod failing;
mod headers;
mod key;
#[cfg(feature = "embed")]
pub(crate) mod key_fit;
mod receivers;
mod replay;
mod sealing;
mod secret;
mod send;
mod shared_effect;
mod targets;

pub use self::channel::Webhook;
pub use self::compat::{remove_endpoint, rotate_secret};
pub use self::endpoints::{Endpoint, EndpointRefused, NewEndpoint, add_endpoint, endpoint, endpoints};
#[cfg(feature = "http")]
pub(crate) use self::endpoints::{check as check_endpoint, endpoint_page};
pub(crate) use self::failing::Failures;
#[cfg(feature = "http")]
pub(crate) use self::failing::POSTRIDER;
pub use self::headers::HeaderChanges;
pub use self::key::WebhookKey;
#[cfg(feature = "http")]
pub(crate) use self::receivers::has_former_customer;
pub use self::receivers::{EndpointDetails, EndpointSettings, Endpoints};
pub use self::replay::{Replay, replay_accepted, replay_cancelled, replay_refused};
pub use self::sealing::{endpoint_secret, reseal, rotate_endpoint_secret};
pub use self::secret::EndpointSecret;
#[doc(no_inline)]
pub use self::send::WebhookEvent;
pub use self::send::{send, send_test};
pub(crate) use self::targets::{Target, Targets};
pub use crate::identity::directory::ids::EndpointId;
