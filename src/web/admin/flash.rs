//! The message that confirms an action. The page's address keeps the message's code, also after another operator has
//! undone the action. So a message either speaks only of the past, or has a condition on the present state.

use super::context::RequestContext;
use crate::channels::holds::{is_mail, notices};
use crate::queue::HeldChannel;

/// The holds that exist now, for the channel and the owner of a page.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct HoldState {
    is_owner_held: bool,
    is_channel_held: bool,
    is_restored: bool,
    is_any_mail_held: bool,
    is_all_mail_held: bool,
}

impl HoldState {
    /// Call this after the request has taken a connection, which reads the held channels.
    pub(super) fn new(context: &RequestContext, channel: Option<&str>, is_owner_held: bool) -> Self {
        let held: &[HeldChannel] = context.held_channels.get().map_or(&[], Vec::as_slice);
        let own = held.iter().find(|hold| Some(hold.channel.as_str()) == channel);
        Self {
            is_owner_held,
            is_channel_held: own.is_some(),
            is_restored: own.is_some_and(|hold| hold.is_restored),
            is_any_mail_held: held.iter().any(|hold| is_mail(&hold.channel)),
            is_all_mail_held: notices(held).iter().any(|notice| notice.channel.is_none()),
        }
    }

    const fn stops_deliveries(self) -> bool {
        self.is_owner_held || self.is_channel_held
    }
}

/// The message after a hold or a release, on any page.
pub(super) fn after_hold(code: &str, now: HoldState) -> Option<&'static str> {
    Some(match code {
        "held" if now.is_owner_held => "The hold has begun. Deliveries that are being sent may still arrive.",
        "held_unknown" if now.is_owner_held => {
            "Nothing was stopped, because nothing was stored for this name. Check its spelling. Later deliveries to it \
             are held."
        }
        "held_already" if now.is_owner_held => "Nothing was changed: the hold had already begun.",
        "released" if !now.stops_deliveries() => "The hold has ended. Waiting deliveries are sent, oldest first.",
        "still_held" if now.is_owner_held => {
            "This hold has ended, but deliveries still wait: the customer is held, or has paused the endpoint."
        }
        "channel_still_held" if now.is_channel_held && !now.is_owner_held => {
            "There is no separate hold now, but nothing is sent while the whole channel is held."
        }
        "not_held" if !now.is_owner_held => "Nothing was changed: there was no such hold.",

        "held_channel" if now.is_channel_held => "Channel held. Deliveries that are being sent may still arrive.",
        "held_channel_already" if now.is_channel_held => "Nothing was changed: the channel was already held.",
        "released_channel" if !now.is_channel_held => {
            "Channel released. Its deliveries are sent again, oldest first. Other holds in the channel stay."
        }
        "restored" if now.is_restored => "The channel is still held. Only the command above ends this hold.",
        "channel_not_held" if !now.is_channel_held => "Nothing was changed: the channel was not held.",

        "held_mail" if now.is_all_mail_held => "All mail is stopped. Mail that is being sent may still arrive.",
        "held_mail_already" if now.is_all_mail_held => "Nothing was changed: all mail was already held.",
        "released_mail" if !now.is_any_mail_held => "Mail is sent again, oldest first. Holds of single people stay.",
        "mail_not_held" if !now.is_any_mail_held => "Nothing was changed: no channel of mail was held.",
        _ => return None,
    })
}

/// The message on the page of a channel or a receiver that still exists.
pub(super) fn on_channel_page(code: &str, now: HoldState) -> Option<&'static str> {
    Some(match code {
        "send" if now.stops_deliveries() => "The retries were made due, but nothing is sent until the hold ends.",
        "send" => "The retries were made due.",
        "none_due" => "Nothing was changed: no delivery was waiting for a retry.",
        "added" => "Added. It gets the events that are recorded from now on.",
        "saved" => "Saved.",
        "redirected" => "Saved. Pending deliveries go to the new URL now, and failed ones when you retry them.",
        "unchanged" => "Nothing was changed.",
        "saved_without_key" => {
            "Saved. This page lacks the webhook key, so it cannot show the secret. Read it on the command line or \
             through the API."
        }
        "saved_without_secret" => {
            "Saved, but the secret could not be read. `postrider webhooks secret CUSTOMER --webhook-key KEY` prints it."
        }
        "secret_not_repeated" => {
            "This form was carried out before, and its secret is no longer shown. \
             `postrider webhooks secret CUSTOMER --webhook-key KEY` prints the current one."
        }
        _ => return after_hold(code, now),
    })
}

/// How far a delivery is now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DeliveryStage {
    Due,
    Held,
    /// It is being sent, or waits for a later attempt.
    Waiting,
    Cancelled,
    /// It has succeeded or failed.
    Ended,
}

/// The message on the page of a delivery.
pub(super) fn on_delivery_page(code: &str, stage: DeliveryStage, now: HoldState) -> Option<&'static str> {
    Some(match (code, stage) {
        ("retry" | "send", DeliveryStage::Held) => "It is not sent until the hold ends.",
        ("retry" | "send", DeliveryStage::Due) => "Due now. The next free sender takes it.",
        ("again", DeliveryStage::Held) => "This is the copy. It is not sent until the hold ends.",
        ("again", _) => "This is the copy.",
        ("unchanged", DeliveryStage::Due | DeliveryStage::Held | DeliveryStage::Waiting) => {
            "Nothing was changed: it was due already, or it was waiting for its ordering key."
        }
        ("cancel", DeliveryStage::Cancelled) => "Cancelled.",
        _ => return after_hold(code, now),
    })
}
