//! The channels that Postrider ships.
//!
//! [`Postrider::builder`] builds them from the settings. A host comes here to write a [`simple`] channel, for a
//! channel's name or the settings of its receivers, and for [`owners_meant`].
//!
#![doc = embed_link!("Postrider::builder")]

pub(crate) mod about;
#[cfg(feature = "http")]
pub(crate) mod body_limit;
pub(crate) mod erase;
pub(crate) mod holds;
pub mod logout;
pub mod mail;
pub(crate) mod offload;
pub(crate) mod old_url;
pub(crate) mod origin;
pub(crate) mod receivers;
mod resend;
pub mod scim;
mod shared_read;
pub mod simple;
pub mod ssf;
mod start_queue;
pub mod webhook;

use std::time::Duration;

use postrider_actors::{ChannelPolicy, ErrorKind, Outcome, Reason};

#[cfg(feature = "http")]
pub(crate) use self::about::Withheld;
pub use self::logout::BackchannelLogout;
pub use self::mail::{Announcement, Email};
#[cfg(feature = "http")]
pub(crate) use self::old_url::old_url_note;
#[cfg(feature = "http")]
pub(crate) use self::old_url::old_url_note_for_row;
pub use self::receivers::owners_meant;
pub(crate) use self::receivers::{name_receivers, receiver_names, receivers_named, receivers_of};
pub use self::resend::{can_send_again, send_again};
pub use self::scim::Scim;
pub use self::ssf::{SsfPoll, SsfPush};
pub use self::webhook::Webhook;
use crate::keys::signing::SigningKeys;
use crate::model::service::SharedSetting;

/// The names and maximum ages of all of them.
pub fn built_in() -> Vec<ChannelPolicy> {
    [
        (BackchannelLogout::channel_name(), BackchannelLogout::MAX_AGE),
        (Email::channel_name(), Email::MAX_AGE),
        (Announcement::channel_name(), Announcement::MAX_AGE),
        (SsfPush::channel_name(), SsfPush::MAX_AGE),
        (SsfPoll::channel_name(), SsfPoll::MAX_AGE),
        (Scim::channel_name(), Scim::MAX_AGE),
        (Webhook::channel_name(), Webhook::MAX_AGE),
    ]
    .map(|(name, max_age)| ChannelPolicy::new(name, max_age))
    .into()
}

/// The settings that all processes must share if they sign tokens for one issuer.
fn shared_signing_settings(issuer: &str, keys: &SigningKeys) -> [SharedSetting; 2] {
    let kids = keys.iter().map(|key| key.kid());
    [SharedSetting::must_match("--issuer", issuer), SharedSetting::should_match("--signing-key", kids)]
}

/// Defers a delivery for which this process lacks a setting. The wait is short at first, because another replica may
/// have the setting and a code is wanted now.
fn defer_for_missing_setting(missing: &'static ErrorKind, age: Duration) -> Outcome {
    let wait = (age / 4).clamp(Duration::from_secs(1), Duration::from_secs(60));
    Outcome::Deferred { reason: Reason::declared(missing), wait }
}

/// How long a delivery that this process cannot send is left to others.
const UNREADABLE_PAYLOAD_DELAY: Duration = Duration::from_secs(60);

/// A newer release wrote the payload, and a replica of that release can read it.
fn defer_to_newer_replica() -> Outcome {
    Outcome::Deferred { reason: Reason::UnreadablePayload, wait: UNREADABLE_PAYLOAD_DELAY }
}
