//! Lists the events that cause no delivery in a built-in channel, because the settings leave the channel off.

use std::sync::Once;

use postrider_actors::ChannelName;

use crate::host::switched_off::DisabledChannelWarning;
use crate::identity::directory::events::{
    AccountChanged, AccountDisabled, AccountEnabled, AccountPurged, AnnouncementSent, CredentialChangeRequired,
    CredentialChanged, GroupChanged, Notified, RecoveryInformationChanged, RecoveryRequested, SessionRevoked,
    StreamUpdated, StreamVerificationRequested, VerificationRequested,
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
        let is_optional = [names::SSF_PUSH, names::SCIM].contains(&channel);
        for event in events {
            switched_off.push(DisabledChannelWarning {
                event,
                channel,
                settings: needed.clone(),
                is_optional,
                logged: Once::new(),
            });
        }
    }
    switched_off
}

fn built_in_channels(settings: &Settings) -> [BuiltInChannel; 5] {
    const LINK_MAIL_FLAGS: &str = "--smtp-url, --link-key and --pages";
    // A process with an issuer and no relay records mail for other processes.
    let records_mail = settings.sends_links() || (settings.is_signing_enabled() && !settings.has_relay());
    [
        BuiltInChannel {
            channel: names::BACKCHANNEL_LOGOUT,
            is_enabled: settings.is_signing_enabled(),
            flags: "--issuer and --signing-key",
            events: &[SessionRevoked::KIND],
        },
        BuiltInChannel {
            channel: names::EMAIL,
            is_enabled: records_mail,
            flags: LINK_MAIL_FLAGS,
            events: &[VerificationRequested::KIND, RecoveryRequested::KIND, Notified::KIND],
        },
        BuiltInChannel {
            channel: names::ANNOUNCEMENT,
            is_enabled: records_mail,
            flags: LINK_MAIL_FLAGS,
            events: &[AnnouncementSent::KIND],
        },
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
