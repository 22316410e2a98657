//! Says how to get a process that sends, with the flags of the built-in channels.

use crate::model::names;

/// The setting of a replica that sends nothing on purpose.
pub(crate) const SEND_OFF: &str = "--send off";

/// Follows the name of a replica whose calls to the database fail.
pub(crate) const CANNOT_SEND: &str = "cannot send";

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

/// Like [`how_to_serve`], if [`why_unserved`](crate::queue::Replicas::why_unserved) has given the reason `why`. A copy of
/// production has sending off on purpose, so its operator must not be told to start a process that sends.
pub fn how_to_send(channel: &str, why: &str) -> String {
    if why.contains(CANNOT_SEND) {
        return "fix this fault of the database; the replicas then go on by themselves".to_owned();
    }
    match why.contains(SEND_OFF) {
        true => format!("if these messages should reach their receivers, restart without {SEND_OFF}"),
        false => how_to_serve(channel),
    }
}
