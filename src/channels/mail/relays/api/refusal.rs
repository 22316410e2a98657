//! Translates a provider's refusal into the SMTP reply that the rules for relays would treat in the same way.
//!
//! The rules must never see an HTTP status: they would fail a 503 for good, and take a 401 for the recipient's fault. Operators
//! must never see the SMTP reply, because no server has sent it. They get a kind of error with the real status.

use postrider_actors::{ErrorKind, Reason, ReplyCode};

use crate::channels::mail::relays::hint::{RefusalHint, TOO_LARGE};
use crate::channels::mail::relays::judge::{RelaySendError, SmtpStep};
use crate::channels::mail::relays::limit::{RELAY_BUSY, RelayLimit, SENDING_LIMIT};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ProviderRefusal {
    BadKey,
    MissingPermission,
    UnverifiedSender,
    Sandbox,
    Suspended,
    NoCredit,
    UnknownStream,
    /// The request is refused whatever its mail, for a reason that is not known.
    Request,
    /// The API says that it takes no requests now.
    Down,
    /// The request has failed at the provider, perhaps because of this one mail.
    Unavailable,
    Rate,
    Quota,
    Recipient,
    Message,
    TooLarge,
    UnsupportedMessage,
    UnsupportedAddress,
}

impl ProviderRefusal {
    /// Judges a response whose body names no known refusal.
    pub(super) const fn from_status(status: u16) -> Self {
        match status {
            400 | 422 => Self::Message,
            401 => Self::BadKey,
            402 => Self::NoCredit,
            413 => Self::TooLarge,
            429 => Self::Rate,
            503 => Self::Down,
            // A 2xx without an id is no proof that the provider has the mail.
            ..300 | 408 | 409 | 500.. => Self::Unavailable,
            _ => Self::Request,
        }
    }

    /// `status` is that of the response, or `None` if no request was made.
    pub(super) fn into_send_error(self, status: Option<u16>) -> RelaySendError {
        #[rustfmt::skip]
        let (step, code, hint, kind) = match self {
            // The mail is kept.
            Self::BadKey =>             (SmtpStep::Mail, 535, None,                            &API_KEY_REFUSED),
            Self::MissingPermission =>  (SmtpStep::Mail, 550, Some(RefusalHint::SenderRefused),       &API_PERMISSION_MISSING),
            Self::UnverifiedSender =>   (SmtpStep::Mail, 550, Some(RefusalHint::SenderRefused),       &SENDER_UNVERIFIED),
            Self::Sandbox =>            (SmtpStep::Mail, 550, Some(RefusalHint::SenderRefused),       &ACCOUNT_IN_SANDBOX),
            Self::Suspended =>          (SmtpStep::Mail, 550, Some(RefusalHint::SenderRefused),       &ACCOUNT_SUSPENDED),
            Self::NoCredit =>           (SmtpStep::Mail, 550, Some(RefusalHint::SenderRefused),       &ACCOUNT_WITHOUT_CREDIT),
            Self::UnknownStream =>      (SmtpStep::Mail, 550, Some(RefusalHint::SenderRefused),       &API_STREAM_UNKNOWN),
            Self::Request =>            (SmtpStep::Mail, 550, Some(RefusalHint::SenderRefused),       &API_REQUEST_REFUSED),
            Self::Down =>               (SmtpStep::EndOfData,  451, Some(RefusalHint::RelayFault),          &API_UNAVAILABLE),
            Self::Unavailable =>        (SmtpStep::EndOfData,  451, None,                            &API_UNAVAILABLE),
            // It is deferred.
            Self::Rate =>               (SmtpStep::Mail, 454, Some(RefusalHint::Limit(RelayLimit::Rate)),  &RELAY_BUSY),
            Self::Quota =>              (SmtpStep::Mail, 454, Some(RefusalHint::Limit(RelayLimit::Quota)), &SENDING_LIMIT),
            // It fails.
            Self::Recipient =>          (SmtpStep::Rcpt, 550, Some(RefusalHint::NoMailbox),           &API_RECIPIENT_REFUSED),
            // It fails, but is kept from the third such refusal in a row on.
            Self::Message =>            (SmtpStep::EndOfData,  554, None,                            &API_MESSAGE_REFUSED),
            // It goes to the next relay, or else fails.
            Self::TooLarge =>           (SmtpStep::Mail, 552, Some(RefusalHint::UnsupportedMessage),               &TOO_LARGE),
            Self::UnsupportedMessage => (SmtpStep::Mail, 552, Some(RefusalHint::UnsupportedMessage),               &API_UNSUPPORTED_MESSAGE),
            Self::UnsupportedAddress => (SmtpStep::Mail, 552, Some(RefusalHint::UnsupportedMessage),               &API_UNSUPPORTED_ADDRESS),
        };
        let reason = |code: Option<u16>| match code.and_then(ReplyCode::new) {
            Some(code) => Reason::Code(code.with_kind(kind)),
            None => Reason::declared(kind),
        };
        RelaySendError { api_reason: Some(reason(status)), ..RelaySendError::new(step, reason(Some(code)), hint) }
    }
}

pub(crate) const API_KEY_REFUSED: ErrorKind = ErrorKind::new(
    "api_key_refused",
    "the mail provider refuses the API key; correct the key in --smtp-url, and check that the host is in the key's region",
);
pub(crate) const API_PERMISSION_MISSING: ErrorKind = ErrorKind::new(
    "api_permission_missing",
    "the API key may not send this mail; allow it ses:SendEmail, ses:SendRawEmail and ses:ApplyTrackingConfigurationOverrides",
);
pub(crate) const SENDER_UNVERIFIED: ErrorKind = ErrorKind::new(
    "sender_unverified",
    "the mail provider has not verified the sender; check the From address, and verify its domain there (at Amazon SES, also \
     the --bounce-address, and in its sandbox the recipient)",
);
pub(crate) const ACCOUNT_IN_SANDBOX: ErrorKind = ErrorKind::new(
    "account_in_sandbox",
    "the account at the mail provider may only send test mail; verify your own domain there, and have the account approved",
);
pub(crate) const ACCOUNT_SUSPENDED: ErrorKind =
    ErrorKind::new("account_suspended", "the mail provider has stopped the account or its key; its dashboard says why");
pub(crate) const ACCOUNT_WITHOUT_CREDIT: ErrorKind =
    ErrorKind::new("account_without_credit", "the account at the mail provider has no credit left; buy more there");
pub(crate) const API_STREAM_UNKNOWN: ErrorKind = ErrorKind::new(
    "api_stream_unknown",
    "the server at Postmark cannot send through this message stream; create a broadcast stream there, and name it with \
     ?bulk-stream=NAME in --smtp-url",
);
pub(crate) const API_REQUEST_REFUSED: ErrorKind = ErrorKind::new(
    "api_request_refused",
    "the mail provider refuses the request; the cause is not known, so check the host in --smtp-url (for Mailgun, the \
     domain too), and the settings of your account there",
);
pub(crate) const API_UNAVAILABLE: ErrorKind = ErrorKind::new(
    "api_unavailable",
    "the mail provider's API has a fault, or did not confirm the mail; check its status page, and the host in --smtp-url",
);
pub(crate) const API_RECIPIENT_REFUSED: ErrorKind = ErrorKind::new(
    "api_recipient_refused",
    "the mail provider takes the recipient's address for invalid, or has suppressed it",
);
pub(crate) const API_MESSAGE_REFUSED: ErrorKind = ErrorKind::new(
    "api_message_refused",
    "the mail provider refuses the message; the cause is not known, but the usual ones are a header, an attachment or a \
     sender that it does not accept",
);
pub(crate) const API_UNSUPPORTED_MESSAGE: ErrorKind = ErrorKind::new(
    "api_unsupported_message",
    "the mail provider's API cannot carry this message unchanged; change the part that the log names, or add a relay that \
     takes MIME to --smtp-url",
);
pub(crate) const API_UNSUPPORTED_ADDRESS: ErrorKind = ErrorKind::new(
    "api_unsupported_address",
    "the mail provider's API takes no address with quotation marks, or with other characters than ASCII before the @",
);
