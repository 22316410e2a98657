//! Translates a provider's refusal into the SMTP reply that the rules for relays would treat in the same way.
//!
//! The rules must never see an HTTP status: they would fail a 503 for good, and take a 401 for the recipient's fault.
//! Operators must never see the SMTP reply, because no server has sent it. They get a kind of error with the real
//! status.

use postrider_actors::{Reason, ReplyCode};

use crate::channels::mail::relays::hint::RefusalHint;
use crate::channels::mail::relays::judge::{RelaySendError, SmtpStep};
use crate::channels::mail::relays::limit::RelayLimit;
use crate::model::error_kinds as kinds;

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
        use RefusalHint::{Limit, NoMailbox, RelayFault, SenderRefused, UnsupportedMessage};
        use RelayLimit::{Quota, Rate};
        use SmtpStep::{EndOfData, Mail, Rcpt};

        #[rustfmt::skip]
        let (step, code, hint, kind) = match self {
            // The mail is kept.
            Self::BadKey =>             (Mail,      535, None,                     &kinds::API_KEY_REFUSED),
            Self::MissingPermission =>  (Mail,      550, Some(SenderRefused),      &kinds::API_PERMISSION_MISSING),
            Self::UnverifiedSender =>   (Mail,      550, Some(SenderRefused),      &kinds::SENDER_UNVERIFIED),
            Self::Sandbox =>            (Mail,      550, Some(SenderRefused),      &kinds::ACCOUNT_IN_SANDBOX),
            Self::Suspended =>          (Mail,      550, Some(SenderRefused),      &kinds::ACCOUNT_SUSPENDED),
            Self::NoCredit =>           (Mail,      550, Some(SenderRefused),      &kinds::ACCOUNT_WITHOUT_CREDIT),
            Self::UnknownStream =>      (Mail,      550, Some(SenderRefused),      &kinds::API_STREAM_UNKNOWN),
            Self::Request =>            (Mail,      550, Some(SenderRefused),      &kinds::API_REQUEST_REFUSED),
            Self::Down =>               (EndOfData, 451, Some(RelayFault),         &kinds::API_UNAVAILABLE),
            Self::Unavailable =>        (EndOfData, 451, None,                     &kinds::API_UNAVAILABLE),
            // The mail is deferred.
            Self::Rate =>               (Mail,      454, Some(Limit(Rate)),        &kinds::RELAY_BUSY),
            Self::Quota =>              (Mail,      454, Some(Limit(Quota)),       &kinds::SENDING_LIMIT),
            // The mail fails.
            Self::Recipient =>          (Rcpt,      550, Some(NoMailbox),          &kinds::API_RECIPIENT_REFUSED),
            // The mail fails, but is kept from the third such refusal in a row on.
            Self::Message =>            (EndOfData, 554, None,                     &kinds::API_MESSAGE_REFUSED),
            // The mail goes to the next relay, or else fails.
            Self::TooLarge =>           (Mail,      552, Some(UnsupportedMessage), &kinds::TOO_LARGE),
            Self::UnsupportedMessage => (Mail,      552, Some(UnsupportedMessage), &kinds::API_UNSUPPORTED_MESSAGE),
            Self::UnsupportedAddress => (Mail,      552, Some(UnsupportedMessage), &kinds::API_UNSUPPORTED_ADDRESS),
        };

        let reason = |code: Option<u16>| match code.and_then(ReplyCode::new) {
            Some(code) => Reason::Code(code.with_kind(kind)),
            None => Reason::declared(kind),
        };
        RelaySendError { api_reason: Some(reason(status)), ..RelaySendError::new(step, reason(Some(code)), hint) }
    }
}
