//! Explains a stored error in the words of its channel. `error_kinds` has the facts about each kind.
//!
//! The text of an error is a clause. If the error has its own next step, the step follows a semicolon.

use postrider_actors::Reason;

use super::Party;
use crate::model::cause::{ErrorCause, FaultScope};
use crate::model::error_kinds::{AtFault, KindRow, KindTrait, RELAY_BUSY, TOKEN_REFUSED, reason_meaning};
use crate::model::http_statuses::StatusRow;
use crate::model::names;

/// No setting opens a private network to a customer's endpoint, so the general advice would mislead.
const REFUSED_ENDPOINT_MESSAGE: &str = "the endpoint's URL is not HTTPS, or leads to an address that is not public; have the customer \
                                correct the URL or its DNS entry, then run `postrider webhooks replay CUSTOMER --since TIME` \
                                (for an endpoint of your own, see docs/errors.md)";

const CUSTOM_CHANNEL_BOUNCE_MESSAGE: &str = "the recipient's number or address is not valid; no action is needed, unless the delivery \
                                     blocks an ordering key: then cancel it";

/// The error of an attempt, as it is stored.
#[derive(Debug, Clone, Default, PartialEq, Eq, sqlx::FromRow)]
pub(crate) struct AttemptError {
    /// A status code or a kind of error.
    pub(crate) error: String,
    /// The code of an [`ErrorCause`].
    pub(crate) cause: Option<String>,
    /// The meaning that the channel has declared for its own kind of error.
    pub(crate) meaning: Option<String>,
}

pub(super) struct ErrorExplanation {
    pub(super) clause: String,
    pub(super) advice: Option<String>,
    pub(super) party: Party,
}

impl ErrorExplanation {
    pub(super) fn full_message(&self) -> String {
        self.advice.as_ref().map_or_else(|| self.clause.clone(), |advice| format!("{}; {advice}", self.clause))
    }
}

/// The name of the other end of `channel`.
pub(super) fn peer_noun(channel: &str) -> &'static str {
    match channel {
        names::EMAIL | names::ANNOUNCEMENT => "the mail relay",
        names::WEBHOOK => "the endpoint",
        names::BACKCHANNEL_LOGOUT => "the client",
        names::SCIM => "the destination",
        _ => "the receiver",
    }
}

/// Splits the meaning of an error into its clause and its next step. Replicas of every release store both as one text.
pub fn split_advice(meaning: &str) -> (&str, Option<&str>) {
    meaning.split_once("; ").map_or((meaning, None), |(clause, advice)| (clause, Some(advice)))
}

/// Whether `channel` is a host's own. The name is empty if the caller does not know the channel.
fn is_custom_channel(channel: &str) -> bool {
    !channel.is_empty() && !names::BUILT_IN_CHANNELS.contains(&channel)
}

/// Explains an error of `channel` whose cause is not known.
pub fn describe_error(channel: &str, error: &str) -> String {
    AttemptError::new(error).describe(channel)
}

/// Explains the error of a delivery or an attempt, such as
/// [`DeliveryRow::last_error`](crate::queue::DeliveryRow::last_error). Returns a text that is no error of this release
/// as it is.
pub fn error_in_words(error: &str) -> String {
    ErrorCause::from_code(error).map_or_else(|| describe_error("", error), |cause| cause.message().to_owned())
}

/// Says how to see the text behind `error`. `None` unless the error is a refusal by a relay or a receiver.
pub fn how_to_read_refusal(channel: &str, error: &str) -> Option<&'static str> {
    let how = match Party::peer_of(channel) {
        Party::Relay if error == TOKEN_REFUSED.name() => {
            "to read the issuer's reply, run `postrider test email --direct --to ADDRESS` with your service's settings"
        }
        Party::Relay => {
            "to read the relay's reply, run `postrider test email --direct --to ADDRESS` with your service's settings"
        }
        _ => {
            "to log the text of refusals, add `POSTRIDER_LOG=info,postrider::refusals=debug` to the settings file and reload (in Rust, use that filter)"
        }
    };
    (error.parse::<u16>().is_ok() || KindTrait::Refusal.applies_to(error)).then_some(how)
}

impl AttemptError {
    pub(crate) fn new(error: &str) -> Self {
        Self { error: error.to_owned(), ..Self::default() }
    }

    /// The error of an attempt that is not stored.
    #[cfg(feature = "cli")]
    pub(crate) fn from_reason(reason: Reason, cause: Option<ErrorCause>) -> Self {
        let cause = cause.map(|cause| cause.as_str().to_owned());
        Self { error: reason.to_string(), cause, meaning: Some(reason_meaning(reason).to_owned()) }
    }

    #[cfg(feature = "http")]
    pub(crate) fn describe_without_advice(&self, channel: &str) -> String {
        self.explain(channel).clause
    }

    /// The clause and its advice.
    pub(crate) fn describe(&self, channel: &str) -> String {
        self.explain(channel).full_message()
    }

    pub(crate) fn is_failed_effect(&self) -> bool {
        self.error.parse() == Ok(Reason::EFFECT_FAILED)
    }

    pub(crate) fn is_receiver_paused(&self) -> bool {
        self.error.parse() == Ok(Reason::ReceiverPaused)
    }

    /// The scope of this error of a mail. A cause says more than its error.
    pub(crate) fn scope(&self) -> FaultScope {
        if let Some(cause) = self.cause.as_deref().and_then(ErrorCause::from_code) {
            cause.scope()
        } else if KindTrait::BeforeMessage.applies_to(&self.error) || matches!(self.error.parse(), Ok(530 | 534 | 535))
        {
            FaultScope::Session
        } else if KindTrait::AnyMessage.applies_to(&self.error) {
            FaultScope::AnyMessage
        } else {
            FaultScope::OneMessage
        }
    }

    pub(super) fn is_connection_wait(&self, channel: &str) -> bool {
        Party::peer_of(channel) == Party::Relay && self.error.parse() == Ok(Reason::Timeout)
    }

    pub(super) fn is_relay_busy(&self) -> bool {
        self.error == RELAY_BUSY.name()
    }

    pub(super) fn is_configured_rate_limit(&self) -> bool {
        self.cause.as_deref() == Some(ErrorCause::ConfiguredRateLimit.as_str())
    }

    pub(super) fn lacks_ipv6_route(&self) -> bool {
        self.cause.as_deref() == Some(ErrorCause::NoIpv6Route.as_str())
    }

    /// A newsletter may wait for hours at the relay's rate.
    pub(super) fn is_throttled_bulk_mail(&self, channel: &str) -> bool {
        channel == names::ANNOUNCEMENT && self.is_relay_busy()
    }

    /// The next step after a status.
    pub(super) fn advice_for_status(&self, channel: &str, is_final: bool) -> Option<String> {
        self.advice_to_check(channel, is_final).map(str::to_owned).or_else(|| self.advice_to_pass_on(channel))
    }

    /// The meaning of a status, and the fix to ask of the people who run the receiver.
    pub(super) fn advice_to_pass_on(&self, channel: &str) -> Option<String> {
        let StatusRow { meaning, fix, .. } = StatusRow::find(channel, &self.error)?;
        let whom = if channel == names::WEBHOOK { "the customer" } else { "the receiver's operator" };
        Some(format!("{meaning}. Tell {whom} to {fix}"))
    }

    /// The next step after a status whose cause may not lie with the receiver.
    pub(super) fn advice_to_check(&self, channel: &str, is_final: bool) -> Option<&'static str> {
        Some(match (channel, self.error.as_str()) {
            (names::BACKCHANNEL_LOGOUT | names::SSF_PUSH | names::SCIM, "403" | "404") if is_final => {
                "check the URL and the access with the receiver's operator, then send again; if a proxy or firewall gives this \
                 status only now and then, have it retried with --retry-statuses 403,404 (POSTRIDER_RETRY_STATUSES)"
            }
            (names::BACKCHANNEL_LOGOUT, "400" | "401") | (names::SSF_PUSH, "400") => {
                "run `postrider doctor` with your service's settings, to check that your signing key is published; if it is, \
                 tell the receiver's operator"
            }
            (names::SCIM, "400") => {
                "read the text of the refusal, which usually names an attribute; correct the account or group, or the \
                 destination's schema"
            }
            (names::SCIM, "301" | "302" | "303" | "307" | "308" | "404" | "405" | "protocol") => {
                "check the destination's base URL in `postrider scim list`; if it is right, tell the destination's operator"
            }
            (names::SCIM | names::SSF_PUSH, "401") => {
                "compare the secret for this receiver with the one that it expects"
            }
            (_, "401" | "402" | "403") if is_custom_channel(channel) => {
                "check the credentials that your channel sends, and your account's balance at the receiver"
            }
            _ => return None,
        })
    }

    /// Says in the words of `channel` what went wrong, what to do about it, and who is at fault.
    pub(super) fn explain(&self, channel: &str) -> ErrorExplanation {
        let code = self.error.parse::<u16>().ok();
        let is_mail = Party::peer_of(channel) == Party::Relay;
        let smtp_code = code.filter(|_| is_mail);

        // These codes are about the login or the session at any step (RFC 4954 6, RFC 5321 3.8).
        let cause_of_smtp_code = match smtp_code {
            Some(530 | 534 | 535) => Some(ErrorCause::LoginRefused),
            Some(421) => Some(ErrorCause::SessionRefused),
            _ => None,
        };
        let cause = self.cause.as_deref().and_then(ErrorCause::from_code).or(cause_of_smtp_code);

        let (message, party) = match (cause, smtp_code) {
            (Some(cause @ ErrorCause::NoIpv6Route), _) => (cause.message().to_owned(), Party::Service),
            (Some(cause), _) if is_mail => (cause.message_for_mail(), Party::Relay),
            (Some(cause), _) => (cause.message().to_owned(), Party::peer_of(channel)),
            (None, Some(500..)) => ("the recipient or the message was refused for good".to_owned(), Party::Person),
            (None, Some(_)) => ("the recipient or the message was refused for now".to_owned(), Party::Person),
            (None, None) => {
                let (message, party) = self.message_and_party_of_kind(channel);
                (message.to_owned(), party)
            }
        };

        let message = message.replace("the relay", "the mail relay").replace("the receiver", peer_noun(channel));
        let (clause, advice) = split_advice(&message);
        let clause = match code {
            Some(code) if is_mail || cause.is_some() => format!("{clause} ({code})"),
            // The meaning of a bare status code is the start of a clause, which the code completes.
            Some(code) => format!("{clause} {code}"),
            None => clause.to_owned(),
        };
        let advice = advice.or_else(|| KindRow::find(&self.error)?.advice);
        ErrorExplanation { clause, advice: advice.map(str::to_owned), party }
    }

    /// For an error that has neither a cause nor an SMTP code.
    fn message_and_party_of_kind(&self, channel: &str) -> (&str, Party) {
        let peer = Party::peer_of(channel);
        let is_mail = peer == Party::Relay;
        let kind_row = KindRow::find(&self.error);
        let party_of_kind = match kind_row.map(|kind_row| kind_row.at_fault) {
            None | Some(AtFault::Peer) => peer,
            Some(AtFault::Person) => Party::Person,
            Some(AtFault::Service) => Party::Service,
            Some(AtFault::Operator) => Party::Operator,
        };
        match self.error.parse::<Reason>() {
            Ok(Reason::RefusedDestination) if channel == names::WEBHOOK => (REFUSED_ENDPOINT_MESSAGE, peer),
            Ok(Reason::InvalidAddress) if is_custom_channel(channel) => (CUSTOM_CHANNEL_BOUNCE_MESSAGE, Party::Person),
            Ok(reason) => {
                let kind_message_for_mail = kind_row.and_then(|kind_row| kind_row.for_mail).filter(|_| is_mail);
                (kind_message_for_mail.unwrap_or(reason_meaning(reason)), party_of_kind)
            }
            Err(_) => {
                // A channel's stored declaration may be older than these kinds, and then has no meaning for them.
                let meaning = self.meaning.as_deref().or_else(|| KindTrait::NotSent.meaning_of(&self.error));
                let meaning = meaning.or_else(|| KindTrait::OtherDirectory.meaning_of(&self.error));
                (meaning.unwrap_or(&self.error), party_of_kind)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::error_kinds::{API_KEY_REFUSED, API_RECIPIENT_REFUSED, SENDER_UNVERIFIED};

    #[test]
    fn a_code_of_smtp_is_not_explained_as_a_status_of_http() {
        for channel in [names::EMAIL, names::ANNOUNCEMENT, "letters"] {
            assert_eq!(AttemptError::new("421").advice_for_status(channel, false), None);
        }
    }

    #[test]
    fn the_next_step_after_a_refusal_by_a_mail_api_names_the_usual_mistake() {
        for (kind, mistake) in [
            (API_KEY_REFUSED, "not SMTP credentials"),
            (SENDER_UNVERIFIED, "region"),
            (SENDER_UNVERIFIED, "the key is for that domain"),
            (API_RECIPIENT_REFUSED, "suppression list"),
        ] {
            let stored = AttemptError { meaning: Some(kind.meaning().to_owned()), ..AttemptError::new(kind.name()) };
            assert!(stored.explain(names::EMAIL).advice.is_some_and(|advice| advice.contains(mistake)), "{mistake}");
        }
    }
}
