//! Hands messages to relays by SMTP (RFC 5321) or through a provider's HTTP API, and judges their replies. The mailer
//! calls it for each attempt.
//!
//! One attempt passes through these steps: `wire` (a last check of the message) -> `relay_order` (the order of the
//! relays) -> for each relay a `relay_attempt`: `line` and `budget` (whose turn it is) -> `pool` (a kept connection) ->
//! the client, which is `smtp` or a provider's `api` -> `blame` and `judge`.
//!
//! [`smtp`](super::smtp) has the public items and the guarantees.

mod api;
mod blame;
mod borrowing;
mod budget;
mod config;
mod configured_rate;
mod deadline;
mod hint;
mod judge;
mod limit;
mod line;
mod login;
mod names;
mod options;
mod pool;
mod relay;
mod relay_attempt;
mod relay_order;
mod resolver;
mod send;
mod session;
mod sharing;
#[cfg(test)]
mod simulation;
mod smtp;
mod timing;
mod wire;

#[cfg(feature = "embed")]
pub(crate) use self::api::{KeyStatus, example_url};
pub(crate) use self::budget::OWN_BULK_CONNECTIONS;
pub use self::config::{ConnectionLimits, SmtpConfig, SmtpSetupError, StageTimeouts};
pub use self::judge::Stage;
#[cfg(feature = "embed")]
pub(crate) use self::options::{BulkOption, find_option_error};
pub use self::relay::{MAX_CREDENTIAL_BYTES, Relay, RelayError, Security};
pub use self::send::Smtp;
#[cfg(fuzzing)]
pub use self::smtp::fuzzing;
pub use self::smtp::reply::{MAX_REPLY_BYTES, MAX_REPLY_LINES};
pub(crate) use self::timing::{AttemptContext, AttemptInfo, ChannelSlots, LARGE_MESSAGE_BYTES, RetryPace};
