//! Webhooks in the form of Standard Webhooks: endpoints of the host's customers, their secrets, and events for them.
//!
//! The host calls [`send`], or `postrider.send_webhook` in SQL, in its own transaction. The channel
//! [`Webhook`] sends the messages afterwards.

mod channel;
mod endpoints;
mod failing;
mod key;
mod receivers;
mod replay;
mod send;
mod targets;

pub use self::channel::Webhook;
pub use self::endpoints::{
    Endpoint, EndpointRefused, NewEndpoint, add_endpoint, endpoint, endpoints, remove_endpoint, rotate_secret,
};
pub(crate) use self::failing::Failures;
pub use self::key::{EndpointSecret, WebhookKey};
pub use self::receivers::{EndpointSettings, Endpoints};
pub use self::replay::{replay_accepted, replay_cancelled, replay_refused};
pub use self::send::{WebhookEvent, send, send_test};
pub(crate) use self::targets::{Target, Targets};
pub use crate::identity::directory::ids::EndpointId;
