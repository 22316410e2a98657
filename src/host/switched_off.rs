//! Warns a host that it records an event for a channel that is switched off. The call succeeds, so nothing else would
//! show it.

use std::sync::Once;

/// A kind of event that a built-in channel would turn into deliveries if it were on.
#[derive(Debug)]
pub(crate) struct DisabledChannelWarning {
    pub(crate) event: &'static str,
    pub(crate) channel: &'static str,
    /// The settings that switch the channel on.
    pub(crate) settings: String,
    pub(crate) logged: Once,
}

impl DisabledChannelWarning {
    pub(super) fn log_once(&self) {
        let Self { event, channel, settings, logged } = self;
        logged.call_once(|| {
            // Most services never want the channel, and record the event for another purpose.
            tracing::info!(
                "the event {event} causes no delivery in {channel}, because this process lacks a setting; to send it, \
                 set {settings}"
            );
        });
    }
}
