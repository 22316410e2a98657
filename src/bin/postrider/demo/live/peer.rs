//! The names of the live demo's receivers.

use crate::database_guard::DEMO_NAME_PREFIX;

/// One of the receivers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Peer {
    Relay,
    Shop,
    Acme,
    Globex,
}

impl Peer {
    pub(super) const ALL: [Self; 4] = [Self::Relay, Self::Shop, Self::Acme, Self::Globex];

    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Relay => "the mail relay",
            Self::Shop => "shop",
            Self::Acme => "acme",
            Self::Globex => "globex",
        }
    }

    /// The id of a client or a customer in the database.
    pub(super) fn id(self) -> String {
        format!("{DEMO_NAME_PREFIX}{}", self.name())
    }

    pub(super) const fn channel(self) -> &'static str {
        match self {
            Self::Relay => "email",
            Self::Shop => "backchannel_logout",
            Self::Acme | Self::Globex => "webhook",
        }
    }

    /// The word for one of its messages.
    pub(super) const fn noun(self) -> &'static str {
        match self {
            Self::Relay => "e-mail",
            Self::Shop => "logout",
            Self::Acme | Self::Globex => "webhook",
        }
    }

    /// Such as "3 webhooks".
    pub(super) fn messages(self, count: usize) -> String {
        format!("{count} {}{}", self.noun(), if count == 1 { "" } else { "s" })
    }
}
