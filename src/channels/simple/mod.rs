//! A channel of your own from a message type and one async function, for text messages or push notifications.
//!
//! A host needs this module to send anything for which Postrider has no channel.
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
//!
//! # Limits and errors of your own
//!
//! This channel sends push notifications, with a rate limit of 10 a second across all replicas. The provider reports an
//! empty balance with 422:
//!
//! ```
//! use std::num::NonZeroU32;
//!
//! use postrider::actors::{ErrorKind, Reason};
//! use postrider::channels::simple::{Attempt, Outcome, SimpleMessage, judge_provider};
//! use postrider::{ChannelPolicy, Limits};
//!
//! const NO_CREDIT: ErrorKind = ErrorKind::new("no_credit", "the account at the push provider has no credit");
//!
//! #[derive(serde::Serialize, serde::Deserialize)]
//! struct Push {
//!     device: String,
//!     text: String,
//! }
//!
//! impl SimpleMessage for Push {
//!     const CHANNEL: &str = "push";
//!
//!     fn policy(default: ChannelPolicy) -> ChannelPolicy {
//!         let limits = Limits { channel_per_second: NonZeroU32::new(10), ..Limits::default() };
//!         default.with_limits(limits).with_errors(&[NO_CREDIT])
//!     }
//! }
//!
//! async fn send_push(push: Push, attempt: Attempt, bearer: String) -> Outcome {
//!     let id = attempt.id().to_string();
//!     let headers = [("authorization", bearer.as_str()), ("idempotency-key", id.as_str())];
//!     match attempt.post_json("https://push.example/v1/send", &headers, &push).await {
//!         Ok(reply) if reply.status.get() == 422 => Outcome::retry(Reason::declared(&NO_CREDIT)),
//!         response => judge_provider(&response),
//!     }
//! }
//! ```
//!
//! All messages have the owner `provider`, so a Retry-After delays all of them. If your provider sends that header
//! about a single recipient, return `Outcome::retry(Reason::Code(reply.status))`, which ignores it.
//!
//! With an ordering key, cancel a message whose recipient is gone. If a push provider answers 410 for an old device,
//! [`judge_provider`] fails the message, and all later ones with its key wait. Match that status as above, and return
//! `Outcome::Cancelled { reason: Reason::Code(reply.status) }`.
//!
//! # If a message cannot be read
//!
//! If a stored message no longer fits your type, Postrider does not call your function. The delivery is retried with
//! the error `unreadable_message` until its maximum age. Deploy a type that reads the message, and run `postrider
//! deliveries retry ID` if the delivery has failed meanwhile.
//!
//! A sealed message fails with `broken_seal` if it was moved to another channel. Move it back, and retry it. Record
//! only with `send` or `statement`: a payload from your own call of `enqueue` waits with `unreadable_payload`.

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
