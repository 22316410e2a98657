//! A channel of your own from a message type and one async function, for text messages or push notifications.
//!
//! ```no_run
//! use postrider::channels::simple::{Attempt, Outcome, SimpleMessage, judge_provider};
//!
//! #[derive(serde::Serialize, serde::Deserialize)]
//! struct Sms {
//!     to: String,
//!     text: String,
//! }
//!
//! impl SimpleMessage for Sms {
//!     const CHANNEL: &str = "sms";
//! }
//!
//! async fn send_sms(sms: Sms, attempt: Attempt) -> Outcome {
//!     let id = attempt.id().to_string();
//!     judge_provider(&attempt.post_json("https://sms.example/messages", &[("idempotency-key", &id)], &sms).await)
//! }
//!
//! # #[cfg(feature = "embed")]
//! # async fn host(pool: sqlx::PgPool) -> Result<(), Box<dyn std::error::Error>> {
//! let post = postrider::Postrider::from_env()?.simple_channel(send_sms).start().await?;
//!
//! let mut transaction = pool.begin().await?;
//! post.send(&mut transaction, Sms { to: "+15555550123".into(), text: "Your code is 493 817.".into() }).await?;
//! transaction.commit().await?;
//! # Ok(()) }
//! ```
//!
//! The guide is `docs/channels.md`. Implement [`Channel`](crate::Channel) instead if one event causes several
//! deliveries, or if an outcome must change your tables.

// Without the feature `embed`, a host can only record these messages.
#![cfg_attr(not(feature = "embed"), allow(dead_code))]

mod attempt;
pub(crate) mod channel;
mod message;
pub(crate) mod payload;
mod provider;
pub(crate) mod record;

#[doc(no_inline)]
pub use postrider_actors::Outcome;

pub use self::attempt::Attempt;
pub use self::message::SimpleMessage;
pub use self::provider::judge_provider;
#[doc(hidden)]
pub use crate::outbound::judge;
