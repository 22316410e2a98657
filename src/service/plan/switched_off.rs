//! Lists the events that cause no security event or SCIM change, because the settings leave those channels off.

use std::sync::Once;

use postrider_actors::ChannelName;

use crate::host::switched_off::DisabledChannelWarning;
use crate::identity::directory::events::{
    AccountChanged, AccountDisabled, AccountEnabled, AccountPurged, CredentialChangeRequired, CredentialChanged,
    GroupChanged, RecoveryInformationChanged, StreamUpdated, StreamVerificationRequested,
};
use crate::model::event::Event;
use crate::model::names;
use crate::service::settings::Settings;

struct BuiltInChannel {
    channel: &'static str,
    is_enabled: bool,
    flags: &'static str,
    /// The events that are mainly meant for this channel.
    events: &'static [&'static str],
}

pub(in crate::service) fn events_of_disabled_channels(
    settings: &Settings,
    host_channels: &[ChannelName],
) -> Vec<DisabledChannelWarning> {
    let mut switched_off = Vec::new();
    for BuiltInChannel { channel, is_enabled, flags, events } in built_in_channels(settings) {
        if is_enabled || host_channels.iter().any(|own| own.as_str() == channel) {
            continue;
        }
        let needed = settings.naming.rewrite_flags(flags);
        for event in events {
            switched_off.push(DisabledChannelWarning { event, channel, settings: needed.clone(), logged: Once::new() });
        }
    }
    switched_off
}

fn built_in_channels(settings: &Settings) -> [BuiltInChannel; 2] {
    [
        BuiltInChannel {
            channel: names::SSF_PUSH,
            is_enabled: settings.ssf,
            flags: "--ssf",
            events: &[
                AccountDisabled::KIND,
                AccountEnabled::KIND,
                CredentialChanged::KIND,
                CredentialChangeRequired::KIND,
                RecoveryInformationChanged::KIND,
                StreamUpdated::KIND,
                StreamVerificationRequested::KIND,
            ],
        },
        BuiltInChannel {
            channel: names::SCIM,
            is_enabled: settings.scim,
            flags: "--scim",
            events: &[AccountChanged::KIND, AccountPurged::KIND, GroupChanged::KIND],
        },
    ]
}
