//! Lists the events that cause no delivery in a built-in channel, because the settings leave the channel off.

use std::sync::Once;

use postrider_actors::ChannelName;

use crate::host::switched_off::SwitchedOff;
use crate::identity::directory::events::{
    AccountChanged, AccountDisabled, AccountEnabled, AccountPurged, AnnouncementSent, CredentialChangeRequired,
    CredentialChanged, GroupChanged, Notified, RecoveryInformationChanged, RecoveryRequested, SessionRevoked,
    StreamUpdated, StreamVerificationRequested, VerificationRequested,
};
use crate::model::event::Event;
use crate::model::names;
use crate::service::settings::Settings;

struct BuiltIn {
    channel: &'static str,
    is_on: bool,
    flags: &'static str,
    /// The events that are mainly meant for this channel.
    events: &'static [&'static str],
}

pub(in crate::service) fn events(settings: &Settings, host_channels: &[ChannelName]) -> Vec<SwitchedOff> {
    let mut switched_off = Vec::new();
    for BuiltIn { channel, is_on, flags, events } in built_in(settings) {
        if is_on || host_channels.iter().any(|own| own.as_str() == channel) {
            continue;
        }
        let needed = settings.naming.reword(flags);
        let is_optional = [names::SSF_PUSH, names::SCIM].contains(&channel);
        for event in events {
            switched_off.push(SwitchedOff {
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

fn built_in(settings: &Settings) -> [BuiltIn; 5] {
    const FOR_LINKS: &str = "--smtp-url, --link-key and --pages";
    // A process with an issuer and no relay records mail for other processes.
    let records_mail = settings.sends_links() || (settings.signs() && !settings.has_relay());
    [
        BuiltIn {
            channel: names::BACKCHANNEL_LOGOUT,
            is_on: settings.signs(),
            flags: "--issuer and --signing-key",
            events: &[SessionRevoked::KIND],
        },
        BuiltIn {
            channel: names::EMAIL,
            is_on: records_mail,
            flags: FOR_LINKS,
            events: &[VerificationRequested::KIND, RecoveryRequested::KIND, Notified::KIND],
        },
        BuiltIn {
            channel: names::ANNOUNCEMENT,
            is_on: records_mail,
            flags: FOR_LINKS,
            events: &[AnnouncementSent::KIND],
        },
        BuiltIn {
            channel: names::SSF_PUSH,
            is_on: settings.ssf,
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
        BuiltIn {
            channel: names::SCIM,
            is_on: settings.scim,
            flags: "--scim",
            events: &[AccountChanged::KIND, AccountPurged::KIND, GroupChanged::KIND],
        },
    ]
}
