//! Says how to get a process that sends, with the flags of the built-in channels.

use crate::model::names;

/// The setting of a replica that sends nothing on purpose.
pub(crate) const SEND_OFF_FLAG: &str = "--send off";

/// Follows the name of a replica whose calls to the database fail.
pub(crate) const CANNOT_SEND_MESSAGE: &str = "cannot send";

/// The settings for which a replica can leave a channel to others. Replicas compare the flags, so those are stored.
const VARIABLES: [(&str, &str); 7] = [
    ("--issuer", "POSTRIDER_ISSUER"),
    ("--link-key", "POSTRIDER_LINK_KEY(S)"),
    ("--seal-key", "POSTRIDER_SEAL_KEY(S)"),
    (SEND_OFF_FLAG, "POSTRIDER_SEND=off"),
    ("--signing-key", "POSTRIDER_SIGNING_KEY(S)"),
    ("--smtp-url", "POSTRIDER_SMTP_URLS"),
    ("--webhook-key", "POSTRIDER_WEBHOOK_KEY"),
];

/// Adds its variable to each such flag in `text`, because a host that embeds Postrider has no flags.
pub(crate) fn with_variables(text: &str) -> String {
    let add = |text: String, (flag, variable): &(&str, &str)| text.replace(flag, &format!("{flag} or {variable}"));
    VARIABLES.iter().fold(text.to_owned(), add)
}

/// Says how to start a process that sends in `channel`.
pub fn how_to_serve(channel: &str) -> String {
    let flags = match channel {
        names::BACKCHANNEL_LOGOUT => "--issuer and --signing-key",
        names::EMAIL => "--smtp-url",
        names::ANNOUNCEMENT => "--smtp-url, and --link-key for announcements",
        names::SSF_PUSH | names::SSF_POLL => "--ssf",
        names::SCIM => "--scim",
        names::WEBHOOK => "--webhook-key",
        _ => return "start the program that registers this channel".to_owned(),
    };
    format!("start `postrider serve` with {flags}")
}

/// The reason why no replica sends in a channel. If replicas have different reasons, the first of these counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum UnservedCause {
    /// A replica would send, but cannot write to the database.
    DatabaseFault,
    /// No replica runs, has the channel, or has its settings.
    NoSender,
    SwitchedOff,
}

impl UnservedCause {
    /// A copy of production has sending off on purpose, so its operator must not be told to start a process that sends.
    fn next_step(self, channel: &str) -> String {
        match self {
            Self::DatabaseFault => "fix this fault of the database; the replicas then go on by themselves".to_owned(),
            Self::NoSender => how_to_serve(channel),
            Self::SwitchedOff => {
                format!("if these messages should reach their receivers, restart without {SEND_OFF_FLAG}")
            }
        }
    }
}

/// A channel in which no replica sends.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnservedChannel {
    pub(crate) cause: UnservedCause,
    pub(crate) has_switched_off_replica: bool,
    /// Names the replicas, each with its reason.
    pub message: String,
}

impl UnservedChannel {
    /// Says how to get a replica that sends in `channel`.
    pub fn next_step(&self, channel: &str) -> String {
        match self.cause {
            // The database may be a copy of production.
            UnservedCause::NoSender if self.has_switched_off_replica => {
                format!("{}, or {}", UnservedCause::SwitchedOff.next_step(channel), how_to_serve(channel))
            }
            cause => cause.next_step(channel),
        }
    }
}
