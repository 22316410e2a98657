//! Shared signals: tells other services about security events of an account (OpenID Shared Signals Framework 1.0, CAEP
//! 1.0, RISC 1.0).
//!
//! A host needs this module only for security events: to register [`Streams`], or to build the channels on its own
//! tables. For the reference domain, [`Postrider::builder`] builds them.
//!
//! A *stream* leads to one receiver. Each event that its receiver asked for becomes a security event token (RFC 8417).
//! The channel [`SsfPush`] pushes it to the receiver (RFC 8935), or the channel [`SsfPoll`] keeps it until the receiver
//! fetches it (RFC 8936) from this module's `router`, which needs the feature `http`. A token is signed again each time
//! it is handed out. All its claims come from the delivery's row, so they never change.
//!
//! Streams belong to the host: see [`StreamDirectory`](crate::identity::directory::StreamDirectory), and
//! [`add_stream`](crate::identity::add_stream) of the reference domain.
//!
//! Any host can record an event with the SQL function `tell_streams`. For accounts in Postrider's tables, Rust records
//! them like this. With your own tables, these events need a `StreamDirectory` of yours, or the token's `sub` is the
//! UUID of the `AccountId`.
//!
//! | event | recorded by |
//! | --- | --- |
//! | `session-revoked` | `revoke_sessions` |
//! | `credential-change` | notices about passkeys; record `CredentialChanged` for other credentials |
//! | `account-disabled`, `account-enabled`, `account-purged` | `disable_account`, `enable_account`, `delete_account` |
//! | `recovery-activated` | `request_recovery` |
//! | `recovery-information-changed` | the event `RecoveryInformationChanged` |
//! | `account-credential-change-required` | the event `CredentialChangeRequired` |
//! | `verification`, `stream-updated` | `request_stream_verification`, `set_stream_status` |
//!
#![doc = embed_link!("Postrider::builder")]

mod fan_out;
#[cfg(feature = "http")]
pub mod management;
mod order;
mod payload;
#[cfg(feature = "http")]
mod poll;
mod poll_channel;
mod push_channel;
mod receivers;
mod response;
mod stream_events;
mod stream_key;
mod stream_reader;
mod subject;

pub use self::payload::SetPayload;
#[cfg(feature = "http")]
pub use self::poll::{Poll, router};
pub use self::poll_channel::SsfPoll;
pub use self::push_channel::SsfPush;
pub use self::receivers::{StreamDetails, StreamSettings, Streams};
pub use self::stream_key::StreamKey;
pub use self::subject::{Subject, User};
pub use crate::identity::directory::signals::{
    AccountDisabledReason, Credential, CredentialChange, EventType, Initiator, RiscEvent, SecurityEvent, StreamStatus,
    SubjectClaim, SubjectFormat, UnknownEventType, UnknownFormat, UnknownRiscEvent, UnknownStatus, UnknownSubjectClaim,
};

pub(crate) use self::fan_out::build_stream_messages;
#[cfg(feature = "embed")]
pub(crate) use self::fan_out::{account_of, concerns_streams};
pub(crate) use self::order::{build_ordered_deliveries, with_ordering_effect};
pub(crate) use self::payload::StoredSetPayload;
pub(crate) use self::response::classify_push_response;
