//! The message for each error, and whose fault it is.
//!
//! The text of an error is a clause. If the error has its own next step, the step follows a semicolon.

use postrider_actors::Reason;

use super::Party;
use crate::model::cause::ErrorCause;
use crate::model::{directory, names, not_sent};

/// With these deferrals, a built-in channel only waits for its turn. Any other deferral of a built-in channel is a problem.
pub(crate) const ROUTINE_DEFERRAL_REASONS: &[&str] = &[
    "timeout",
    "unfetched",
    "earlier_event",
    "waiting_for_members",
    "waiting_for_name",
    "waiting_to_sign",
    "left_to_host",
];

/// The refusals that are stored as a word instead of their code: by relays, by clients, by receivers of security events, and by SCIM destinations.
#[rustfmt::skip]
const REFUSAL_ERROR_NAMES: &[&str] = &[
    "mailbox_full", "relay_busy", "relaying_denied", "sender_refused", "sending_limit", "too_many_logins",
    "account_in_sandbox", "account_suspended", "account_without_credit", "api_key_refused", "api_message_refused",
    "api_permission_missing", "api_recipient_refused", "api_request_refused", "api_stream_unknown", "api_unavailable", "sender_unverified",
    "probably_logged_out",
    "access_denied", "authentication_failed", "invalid_audience", "invalid_issuer", "invalid_key", "invalid_request", "invalid_state",
    "invalid_filter", "invalid_path", "invalid_syntax", "invalid_value", "invalid_version", "mutability", "no_target", "sensitive",
    "too_many", "uniqueness",
];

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

/// Explains the error of a delivery or an attempt, such as [`DeliveryRow::last_error`](crate::queue::DeliveryRow::last_error).
/// Returns a text that is no error of this release as it is.
pub fn error_in_words(error: &str) -> String {
    ErrorCause::from_code(error).map_or_else(|| describe_error("", error), |cause| cause.message().to_owned())
}

/// Says how to see the text behind `error`. `None` unless the error is a refusal by a relay or a receiver.
pub fn how_to_read_refusal(channel: &str, error: &str) -> Option<&'static str> {
    let how = match Party::peer_of(channel) {
        Party::Relay => {
            "to read the relay's reply, run `postrider test email --direct --to ADDRESS` with your service's settings"
        }
        _ => {
            "to log the text of refusals, add `POSTRIDER_LOG=info,postrider::refusals=debug` to the settings file and reload (in Rust, use that filter)"
        }
    };
    (error.parse::<u16>().is_ok() || REFUSAL_ERROR_NAMES.contains(&error)).then_some(how)
}

impl AttemptError {
    pub(crate) fn new(error: &str) -> Self {
        Self { error: error.to_owned(), ..Self::default() }
    }

    /// The error of an attempt that is not stored.
    #[cfg(feature = "cli")]
    pub(crate) fn from_reason(reason: Reason, cause: Option<ErrorCause>) -> Self {
        let cause = cause.map(|cause| cause.as_str().to_owned());
        Self { error: reason.to_string(), cause, meaning: Some(reason_message(reason).to_owned()) }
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

    pub(super) fn is_connection_wait(&self, channel: &str) -> bool {
        Party::peer_of(channel) == Party::Relay && self.error.parse() == Ok(Reason::Timeout)
    }

    pub(super) fn is_relay_busy(&self) -> bool {
        self.error == "relay_busy"
    }

    pub(super) fn is_configured_rate_limit(&self) -> bool {
        self.cause.as_deref() == Some(ErrorCause::ConfiguredRateLimit.as_str())
    }

    /// A newsletter may wait for hours at the relay's rate.
    pub(super) fn is_throttled_bulk_mail(&self, channel: &str) -> bool {
        channel == names::ANNOUNCEMENT && self.is_relay_busy()
    }

    /// The next step after a status whose cause may not lie with the receiver.
    pub(super) fn advice_for_status(&self, channel: &str, is_final: bool) -> Option<&'static str> {
        Some(match (channel, self.error.as_str()) {
            (names::BACKCHANNEL_LOGOUT | names::SSF_PUSH | names::SCIM, "403" | "404") if is_final => {
                "check the URL and the access with the receiver's operator, then send again; if a proxy or firewall gives this \
                 status only now and then, have it retried with --retry-statuses 403,404"
            }
            (names::BACKCHANNEL_LOGOUT, "400" | "401") | (names::SSF_PUSH, "400") => {
                "run `postrider doctor` with your service's settings, to check that your signing key is published; if it is, \
                 tell the receiver's operator"
            }
            (names::SCIM, "301" | "302" | "404" | "405" | "protocol") => {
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

    pub(super) fn explain(&self, channel: &str) -> ErrorExplanation {
        let peer = Party::peer_of(channel);
        let (code, is_mail) = (self.error.parse::<u16>().ok(), peer == Party::Relay);
        // These codes are about the login or the session at any step (RFC 4954 6, RFC 5321 3.8).
        let cause = self.cause.as_deref().and_then(ErrorCause::from_code).or(match code.filter(|_| is_mail) {
            Some(530 | 534 | 535) => Some(ErrorCause::LoginRefused),
            Some(421) => Some(ErrorCause::SessionRefused),
            _ => None,
        });
        let for_mail = cause.filter(|_| is_mail).map(ErrorCause::message_for_mail);
        let (text, party) = match (cause, self.error.parse::<Reason>(), code) {
            (Some(cause), ..) => (for_mail.as_deref().unwrap_or(cause.message()), peer),
            (None, _, Some(500..)) if is_mail => ("the recipient or the message was refused for good", Party::Person),
            (None, _, Some(_)) if is_mail => ("the recipient or the message was refused for now", Party::Person),
            (None, Ok(Reason::RefusedDestination), _) if channel == names::WEBHOOK => (REFUSED_ENDPOINT_MESSAGE, peer),
            (None, Ok(Reason::InvalidAddress), _) if is_custom_channel(channel) => {
                (CUSTOM_CHANNEL_BOUNCE_MESSAGE, Party::Person)
            }
            (None, Ok(reason), _) => (reason_message(reason), responsible_party(&self.error).unwrap_or(peer)),
            (None, Err(_), _) => {
                let meaning = self.meaning.as_deref().or_else(|| not_sent::reason_meaning(&self.error));
                let meaning = meaning.or_else(|| directory::error_meaning(&self.error));
                (meaning.unwrap_or(&self.error), responsible_party(&self.error).unwrap_or(peer))
            }
        };
        let text = text.replace("the relay", "the mail relay").replace("the receiver", peer_noun(channel));
        let (clause, advice) = split_advice(&text);
        let clause = match code {
            Some(code) if is_mail || cause.is_some() => format!("{clause} ({code})"),
            Some(code) => format!("{clause} {code}"),
            None => clause.to_owned(),
        };
        ErrorExplanation { clause, advice: advice.or_else(|| fallback_advice(&self.error)).map(str::to_owned), party }
    }
}

/// The party of an error that does not come from the other end of its channel.
fn responsible_party(error: &str) -> Option<Party> {
    Some(match error {
        "invalid_address" | "smtputf8" | "mailbox_full" | "api_recipient_refused" | "api_unsupported_address" => {
            Party::Person
        }
        "bulk_limit" => Party::Operator,
        "signing_key"
        | "link_key"
        | "webhook_key"
        | "secret"
        | "database"
        | "unreadable_payload"
        | "panicked"
        | "sender_died"
        | "effect_failed"
        | "expired"
        | "no_relay"
        | "missing_seal_key"
        | "missing_link_key"
        | "missing_mail_domain"
        | "missing_template"
        | "missing_directory"
        | "missing_reference_tables"
        | "left_to_host"
        | "waiting_to_sign"
        | "template_fields"
        | "invalid_message"
        | "invalid_content"
        | "invalid_subject"
        | "invalid_header"
        | "invalid_attachment"
        | "invalid_line"
        | "unreadable_message"
        | "unsendable_request"
        | "broken_seal"
        | "erased"
        | "too_large"
        | "api_unsupported_message"
        | "no_8bitmime" => Party::Service,
        _ => return None,
    })
}

/// The next step for an error that a built-in channel declares without one.
fn fallback_advice(error: &str) -> Option<&'static str> {
    Some(match error {
        "relay_busy" | "too_many_logins" => {
            "no action is needed unless password resets wait too; then ask the relay's provider for a higher limit"
        }
        "sending_limit" => "have the limit of your account at the mail relay raised, or add a second --smtp-url",
        "sender_refused" => "check that your account at the mail relay may send mail, and may use this From address",
        "bulk_limit" => "no action is needed, because the rest goes out as the limit allows",
        "no_relay" => "start `postrider serve` with --smtp-url",
        "missing_link_key" | "missing_mail_domain" | "missing_template" => "give every replica this setting",
        _ => return None,
    })
}

fn reason_message(reason: Reason) -> &'static str {
    match reason {
        Reason::Code(code) => code.kind().map_or("the receiver answered", |kind| kind.meaning()),
        Reason::Dns => "the receiver's host name could not be resolved",
        Reason::Connection => "the receiver could not be reached, or closed the connection without an answer",
        Reason::Timeout => "the receiver did not answer in time",
        Reason::Tls => "no secure connection: the receiver's certificate is not valid, or the TLS handshake failed",
        Reason::Protocol => "the answer was not in the expected protocol; a proxy may have answered instead",
        Reason::RefusedDestination => {
            "the receiver's URL is not HTTPS, or leads to an address that is not public; `serve` allows a network of your own \
             with --private-network, and this machine with --allow-network-for-tests-and-demos 127.0.0.0/8"
        }
        Reason::SigningKey => "no signing key has the algorithm that the receiver needs; add one with --signing-key",
        Reason::LinkKey => "no link key of this replica made the link; give all replicas the same link keys",
        Reason::InvalidAddress => "the e-mail address is not valid; correct it",
        Reason::InvalidMessage => "the message has a header or line that no mail system accepts; correct its text",
        Reason::Smtputf8 => "the e-mail address is not ASCII, and the relay does not support SMTPUTF8",
        Reason::Database => "the attempt could not read its data from the database; the log says why",
        Reason::UnreadablePayload => {
            "this release cannot read the payload; finish the upgrade if a newer release wrote it, or else cancel it and \
             correct the program that recorded it"
        }
        Reason::Expired => "it reached its maximum age before it could be sent; fix the cause that its attempts show",
        Reason::Abandoned => {
            "it waited for 30 days behind a failed delivery of its ordering key, or for a receiver that held it back"
        }
        Reason::Superseded => "a newer delivery replaced it",
        Reason::Panicked => "the channel's code panicked; the log has the place",
        Reason::InvalidFilter => "the receiver cannot search by the attribute that identifies the resource",
        Reason::TooMany => "the search matched more resources than the receiver returns",
        Reason::Uniqueness => "another resource at the receiver already has this name",
        Reason::Mutability => "the receiver does not allow a change of this attribute",
        Reason::InvalidSyntax => "the receiver did not understand the request",
        Reason::InvalidPath => "the receiver does not have the attribute to change",
        Reason::NoTarget => "the receiver does not have the value to change",
        Reason::InvalidValue => "the receiver requires a value that is missing, or does not accept one",
        Reason::InvalidVersion => "the receiver uses another version of SCIM",
        Reason::Sensitive => "the receiver does not accept personal data in a URL",
        Reason::Secret => "the secret for this receiver is missing or unusable; the log names its file or variable",
        Reason::ReceiverPaused => "the receiver is paused; resume it to send",
        Reason::ReceiverDisabled => "the receiver was disabled",
        Reason::ReceiverRemoved => "the receiver was removed",
        Reason::Unfetched => "the receiver has not fetched it yet",
        Reason::InvalidRequest => "the receiver found the token malformed",
        Reason::InvalidKey => "the receiver does not know the signing key; it must reload /jwks.json",
        Reason::InvalidIssuer => "the receiver expects another issuer; compare it with --issuer",
        Reason::InvalidAudience => "the receiver expects another audience; compare it with the stream's --audience",
        Reason::AuthenticationFailed => "the receiver did not accept the Authorization header; compare the secret",
        Reason::AccessDenied => "the receiver does not allow you to send to it",
        Reason::InvalidState => "the receiver did not ask for this verification",
    }
}
