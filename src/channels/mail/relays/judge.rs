//! Decides what becomes of a refused mail. A refusal before RCPT is the relay's. A later one is the mail's, unless its
//! words or the refusals of other mail show that it is the relay's. Only a refusal that is the relay's sends the mail
//! to the next relay.

use mail_send::Error;
use postrider_actors::internal::EnhancedStatus;
use postrider_actors::{Reason, ReplyCode};

use super::hint::RefusalHint;
use super::limit::RelayLimit;
use super::smtp::guard::SmtpStreamError;
use super::timing::RetryPace;
use crate::model::cause::{ErrorCause, FaultScope};
use crate::model::diagnosis::AttemptError;
use crate::outbound::connect::is_tls_error;

/// The point that an attempt had reached. No public function takes or returns one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    /// Before MAIL. A reply is about the relay or this client, never about the message.
    Session,
    /// MAIL, RCPT and DATA. Nothing of the message has been sent.
    Envelope,
    /// From the 354 on. The relay may have the message, whatever its reply was.
    Data,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SmtpStep {
    Connect,
    /// The greeting, EHLO and TLS.
    Greeting,
    Login,
    Mail,
    Rcpt,
    /// DATA and the message.
    Data,
    /// The reply to the whole message.
    EndOfData,
}

/// Why a relay did not accept a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct RelaySendError {
    pub(super) step: SmtpStep,
    pub(super) reason: Reason,
    pub(super) hint: Option<RefusalHint>,
    pub(super) status: Option<EnhancedStatus>,
    /// An operator sees this beside the reason.
    pub(super) cause: Option<ErrorCause>,
    /// The session ended before the message. A kept connection may only have been idle for too long, or have carried
    /// enough.
    pub(super) is_stale: bool,
    /// The relay has just refused other mail in this way too.
    pub(super) affects_other_mail: bool,
    /// The relay may have the message, but would recognise a repeat.
    pub(super) is_safe_to_repeat: bool,
    /// The refusal of an API with its HTTP status, or of a token issuer. `reason` is then only its translation.
    pub(super) api_reason: Option<Reason>,
}

/// The party that a refusal concerns, judged by the refusals of other mail.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Blame {
    /// Nothing shows that it concerns other mail.
    Mail,
    /// It may concern all mail, which is a reason to keep the mail, but not to pass by the relay's verdict.
    Unclear,
    /// The relay refuses all mail.
    Relay,
}

/// The fate of a refused message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RefusalVerdict {
    /// It goes to the next relay, or else is retried.
    TryNextRelay,
    /// It goes to the next relay, and fails if it fits none.
    UnsupportedMessage,
    /// It is retried, and no other relay gets it now.
    Retry,
    /// It fails at once.
    Bounce,
}

impl RelaySendError {
    /// Drops a `hint` that does not fit the step and the code, and derives the kind and the cause that operators see.
    pub(super) fn new(step: SmtpStep, reason: Reason, hint: Option<RefusalHint>) -> Self {
        let hint = hint.filter(|hint| matches!(reason, Reason::Code(code) if hint.applies_to(step, code.get())));
        let reason = match (reason, hint.and_then(|hint| hint.error_kind(step))) {
            (Reason::Code(code), Some(kind))
                if !is_auth_failure(code) || matches!(hint, Some(RefusalHint::Limit(_))) =>
            {
                Reason::Code(code.with_kind(kind))
            }
            _ => reason,
        };

        let cause = match (step, reason) {
            // The kind already names the cause.
            (_, Reason::Declared(_)) => None,
            (_, Reason::Code(code)) if code.kind().is_some() => None,
            (SmtpStep::Login, Reason::Code(code)) if code.get() >= 500 => Some(ErrorCause::LoginRefused),
            (SmtpStep::Greeting | SmtpStep::Login, Reason::Code(_)) => Some(ErrorCause::SessionRefused),
            (_, Reason::Code(code)) if is_auth_failure(code) => Some(ErrorCause::LoginRefused),
            (SmtpStep::Mail, Reason::Code(code)) if code.get() != 552 => Some(ErrorCause::MailRefused),
            (_, Reason::Code(_)) => None,
            (SmtpStep::EndOfData, _) => Some(ErrorCause::NoReplyAfterData),
            (SmtpStep::Connect, Reason::Timeout) => Some(ErrorCause::ConnectTimeout),
            (SmtpStep::Greeting, Reason::Timeout) => Some(ErrorCause::SlowGreeting),
            (SmtpStep::Login, Reason::Timeout) => Some(ErrorCause::SlowLogin),
            (SmtpStep::Mail | SmtpStep::Rcpt | SmtpStep::Data, Reason::Timeout) => Some(ErrorCause::SlowReply),
            _ => None,
        };

        Self {
            step,
            reason,
            hint,
            status: None,
            cause,
            is_stale: false,
            affects_other_mail: false,
            is_safe_to_repeat: false,
            api_reason: None,
        }
    }

    /// The reason that is stored.
    pub(super) fn reported_reason(&self) -> Reason {
        self.api_reason.unwrap_or(self.reason)
    }

    /// The cause that is stored. The refusal of an API needs none, because its kind names the cause.
    pub(super) fn reported_cause(&self) -> Option<ErrorCause> {
        self.cause.filter(|_| self.api_reason.is_none())
    }

    pub(super) fn limit(&self) -> Option<RelayLimit> {
        if let Some(RefusalHint::Limit(limit)) = self.hint { Some(limit) } else { None }
    }

    /// Whether the relay has named a limit that cannot be one recipient's.
    pub(super) fn is_sender_limit(&self) -> bool {
        match self.limit() {
            None => false,
            Some(RelayLimit::Rate) => true,
            Some(RelayLimit::UnknownRate) => self.step <= SmtpStep::Mail,
            Some(_) => self.step != SmtpStep::Rcpt || self.affects_other_mail,
        }
    }

    /// Whether a new connection may get another reply. Stalwart ends a session's messages with the code of a quota.
    pub(super) fn is_possible_session_limit(&self) -> bool {
        self.api_reason.is_none()
            && self.is_4xx()
            && matches!(self.hint, None | Some(RefusalHint::Limit(RelayLimit::Quota)))
    }

    /// Whether a relay that does not understand an envelope behind a message may have caused this. It could refuse the
    /// leader's message or the follower's MAIL, or lose the follower's commands. In each case it does not have the
    /// message.
    pub(super) fn may_be_caused_by_pair(&self, is_leader: bool, is_follower: bool) -> bool {
        match self.step {
            _ if self.hint.is_some() => false,
            SmtpStep::EndOfData => is_leader && self.is_permanent(),
            SmtpStep::Mail => is_follower && !self.is_4xx(),
            _ => is_follower && self.is_stale && !self.is_4xx(),
        }
    }

    pub(super) fn is_about_mailbox(&self) -> bool {
        self.step > SmtpStep::Mail && matches!(self.hint, Some(RefusalHint::NoMailbox | RefusalHint::MailboxFull))
    }

    /// Whether the message is too large for the relay, or needs an extension. The size is a parameter of MAIL (RFC 1870
    /// 6.1).
    pub(super) fn is_unsupported_message(&self) -> bool {
        self.hint.map_or(self.step == SmtpStep::Mail && self.code() == Some(552), |hint| {
            hint == RefusalHint::UnsupportedMessage
        })
    }

    pub(super) fn is_4xx(&self) -> bool {
        matches!(self.code(), Some(400..500))
    }

    pub(super) fn code(&self) -> Option<u16> {
        if let Reason::Code(code) = self.reason { Some(code.get()) } else { None }
    }

    pub(super) fn is_permanent(&self) -> bool {
        matches!(self.reason, Reason::Code(code) if is_permanent_code(code))
    }

    /// Whether the fault lasts until an operator fixes it: the login or its file, or the relay's certificate.
    pub(super) fn needs_operator_fix(&self) -> bool {
        matches!(self.reason, Reason::Tls | Reason::Secret)
            || matches!(
                self.cause,
                Some(ErrorCause::LoginRefused | ErrorCause::TokenRequired | ErrorCause::FreshTokenRefused)
            )
    }

    /// How soon a mail is retried after this error.
    pub(super) fn retry_pace(&self, is_bulk: bool) -> RetryPace {
        if self.cause == Some(ErrorCause::NoReplyAfterData) && !self.is_safe_to_repeat {
            RetryPace::Unanswered
        } else if self.needs_long_backoff(is_bulk) {
            RetryPace::Late
        } else if self.scope() == FaultScope::AnyMessage {
            RetryPace::BeforeStall
        } else {
            RetryPace::Usual
        }
    }

    /// The scope that the verdict on the channel will read from the stored error.
    fn scope(&self) -> FaultScope {
        let cause = self.reported_cause().map(|cause| cause.as_str().to_owned());
        AttemptError { error: self.reported_reason().to_string(), cause, meaning: None }.scope()
    }

    /// Whether this 5xx is retried only after a long wait. Urgent mail cannot wait that long for a fault of the relay.
    fn needs_long_backoff(&self, is_bulk: bool) -> bool {
        self.is_permanent() && self.step >= SmtpStep::Mail && (is_bulk || self.is_about_mailbox())
    }

    pub(super) fn verdict(&self, blame: Blame) -> RefusalVerdict {
        let is_relay_at_fault = self.step <= SmtpStep::Mail
            || is_session_failure(self.reason)
            || self.is_sender_limit()
            || blame == Blame::Relay;
        match self.hint {
            _ if self.is_unsupported_message() => RefusalVerdict::UnsupportedMessage,
            _ if self.cause == Some(ErrorCause::NoReplyAfterData) => RefusalVerdict::Retry,
            _ if is_relay_at_fault => RefusalVerdict::TryNextRelay,
            Some(RefusalHint::SenderRefused | RefusalHint::RelayingDenied | RefusalHint::RelayFault) => {
                RefusalVerdict::TryNextRelay
            }
            None | Some(RefusalHint::NoMailbox | RefusalHint::PerhapsNoMailbox)
                if self.is_permanent() && blame == Blame::Mail =>
            {
                RefusalVerdict::Bounce
            }
            _ => RefusalVerdict::Retry,
        }
    }
}

const fn is_permanent_code(code: ReplyCode) -> bool {
    matches!(code.get(), 500..=599) && !is_auth_failure(code)
}

const fn is_auth_failure(code: ReplyCode) -> bool {
    matches!(code.get(), 530 | 534 | 535)
}

/// Whether a failure after MAIL says nothing about the message: the session broke, the relay ended it (RFC 5321 3.8),
/// or the relay no longer accepts the login.
pub(super) const fn is_session_failure(reason: Reason) -> bool {
    match reason {
        Reason::Code(code) => code.get() == 421 || is_auth_failure(code),
        Reason::Declared(_) => false,
        _ => true,
    }
}

/// Classifies an unexpected reply: 4xx and 5xx keep their code, and every other code is a protocol error.
pub(super) fn classify_unexpected_reply(code: u16) -> Reason {
    match code {
        400..=599 => ReplyCode::new(code).map_or(Reason::Protocol, Reason::Code),
        _ => Reason::Protocol,
    }
}

/// The reason for a failed step of mail-send. Never show its errors, because they may hold a peer's text.
pub(super) fn classify_smtp_error(error: &Error) -> Reason {
    match error {
        Error::Io(error) => classify_io_error(error),
        Error::Tls(_) => Reason::Tls,
        Error::UnexpectedReply(reply) | Error::AuthenticationFailed(reply) => classify_unexpected_reply(reply.code),
        Error::Timeout => Reason::Timeout,
        _ => Reason::Protocol,
    }
}

/// The reason for a failed read or write: the guard's error, TLS, or the connection under it.
pub(super) fn classify_io_error(error: &std::io::Error) -> Reason {
    match error.get_ref().and_then(|inner| inner.downcast_ref::<SmtpStreamError>()) {
        Some(stream_error) => stream_error.reason(),
        None if is_tls_error(error) => Reason::Tls,
        None => Reason::Connection,
    }
}
