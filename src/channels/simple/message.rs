//! The trait that makes a host's type a message.

use std::any::type_name;
use std::time::Duration;

use postrider_actors::{ChannelName, TraceParent};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::model::names;
use crate::model::policy::ChannelPolicy;

/// The message of a [simple channel](super). `send` and `statement` take it as they take a [`Mail`](crate::Mail).
///
/// The whole value is stored as JSON, and sealed if there is a seal key. The results of the methods are stored in
/// clear. Messages can wait across a deployment, so give a new field `#[serde(default)]`.
///
/// ```
/// use std::time::Duration;
///
/// #[derive(serde::Serialize, serde::Deserialize)]
/// struct Sms {
///     user: i64,
///     to: String,
///     text: String,
/// }
///
/// impl postrider::channels::simple::SimpleMessage for Sms {
///     const CHANNEL: &str = "sms";
///
///     fn account(&self) -> Option<String> {
///         Some(self.user.to_string())
///     }
///
///     fn max_age(&self) -> Option<Duration> {
///         Some(Duration::from_secs(600))
///     }
/// }
/// ```
pub trait SimpleMessage: Serialize + DeserializeOwned + Send + 'static {
    /// The channel's [name](ChannelName) in rows, metrics and the command line. Each type needs its own, and none may
    /// have the name of a built-in channel.
    const CHANNEL: &'static str;

    /// The id of the account that the message is about. It becomes the subject, by which `postrider.erase` finds the
    /// message.
    fn account(&self) -> Option<String> {
        None
    }

    /// The message fails unsent after this time, unless the channel's maximum age is shorter.
    fn max_age(&self) -> Option<Duration> {
        None
    }

    /// Messages with the same key are sent one at a time, in commit order. A failed or expired one blocks its key until
    /// an operator retries or cancels it.
    fn ordering_key(&self) -> Option<String> {
        None
    }

    /// The message cancels the waiting ones with the same key and [account](Self::account), so an old code does not
    /// arrive after a new one. `send` refuses such a message if it has no account, or has an ordering key.
    ///
    /// A message that is being sent may still arrive. Your role needs `execute` on `postrider.enqueue_replacing`.
    fn replacement_key(&self) -> Option<String> {
        None
    }

    /// The trace of the request that causes the message, for [`continue_traces`](crate::telemetry::continue_traces).
    /// `send` calls this in your request's span.
    ///
    /// With a replacement key, your role then needs `execute` on `postrider.enqueue_replacing_within`.
    fn traceparent(&self) -> Option<TraceParent> {
        None
    }

    /// Changes the channel's rules, except its name. `default` has a maximum age of a day, and 16 attempts at once in
    /// each process.
    fn policy(default: ChannelPolicy) -> ChannelPolicy {
        default
    }
}

/// The channel of `M`, or a sentence that says why the name cannot be used.
pub(super) fn parse_channel_name<M: SimpleMessage>() -> Result<ChannelName, String> {
    let what = format!("cannot use {:?} as the CHANNEL of {}", M::CHANNEL, type_name::<M>());
    if names::BUILT_IN_CHANNELS.contains(&M::CHANNEL) {
        return Err(format!("{what}: a built-in channel has this name, so choose another"));
    }
    M::CHANNEL.parse().map_err(|error| format!("{what}: {error}"))
}
