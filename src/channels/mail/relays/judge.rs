//! Decides what becomes of a refused mail. A refusal before RCPT is the relay's. A later one is the mail's, unless its words or
//! the refusals of other mail show that it is the relay's. Only a refusal that is the relay's sends the mail to the next relay.

use mail_send::Error;
use postrider_actors::{Outcome, Reason, ReplyCode};

use super::guard::Fault;
use super::hint::Hint;
use super::limit::Limit;
use crate::model::cause::ErrorCause;
use crate::outbound::connect::is_tls;

/// The point that an attempt had reached.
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
pub(super) enum Step {
    Connect,
    /// The greeting, EHLO and TLS.
    Greeting,
    Login,
    Mail,
    Rcpt,
    /// DATA and the message.
    Data,
    /// The answer to the whole message.
    Dot,
}

/// Why a relay did not accept a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Refused {
    pub(super) step: Step,
    pub(super) reason: Reason,
    pub(super) hint: Option<Hint>,
    /// An operator sees this beside the reason.
    pub(super) cause: Option<ErrorCause>,
    /// The session ended before the message. A kept connection may only have been idle for too long, or have carried enough.
    pub(super) is_stale: bool,
    /// The relay has just refused other mail in this way too.
    pub(super) is_common: bool,
    /// The refusal of an API, with its HTTP status. `reason` is then only its translation for the rules.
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
pub(super) enum Ruling {
    /// It goes to the next relay, or else is retried.
    Elsewhere,
    /// It goes to the next relay, and fails if it fits none.
    Unfit,
    /// It is retried, and no other relay gets it now.
    Retry,
    /// It fails at once.
    Bounce,
}

impl Refused {
    pub(super) fn new(step: Step, reason: Reason, hint: Option<Hint>) -> Self {
        let hint = hint.filter(|hint| matches!(reason, Reason::Code(code) if hint.applies(step, code.get())));
        let reason = match (reason, hint.and_then(|hint| hint.kind(step))) {
            (Reason::Code(code), Some(kind)) if !is_of_the_login(code) || matches!(hint, Some(Hint::Limit(_))) => {
                Reason::Code(code.with_kind(kind))
            }
            _ => reason,
        };
        let cause = match (step, reason) {
            (_, Reason::Code(code)) if code.kind().is_some() => None,
            (Step::Login, Reason::Code(code)) if code.get() >= 500 => Some(ErrorCause::LoginRefused),
            (Step::Greeting | Step::Login, Reason::Code(_)) => Some(ErrorCause::SessionRefused),
            (_, Reason::Code(code)) if is_of_the_login(code) => Some(ErrorCause::LoginRefused),
            (Step::Mail, Reason::Code(code)) if code.get() != 552 => Some(ErrorCause::MailRefused),
            (_, Reason::Code(_)) => None,
            (Step::Dot, _) => Some(ErrorCause::NoReplyAfterData),
            (Step::Connect, Reason::Timeout) => Some(ErrorCause::ConnectTimeout),
            (Step::Greeting, Reason::Timeout) => Some(ErrorCause::SlowGreeting),
            (Step::Login | Step::Mail | Step::Rcpt | Step::Data, Reason::Timeout) => Some(ErrorCause::SlowReply),
            _ => None,
        };
        Self { step, reason, hint, cause, is_stale: false, is_common: false, api_reason: None }
    }

    /// The reason that is recorded.
    pub(super) fn reported_reason(&self) -> Reason {
        self.api_reason.unwrap_or(self.reason)
    }

    /// The cause that is recorded. The refusal of an API needs none, because its kind names the cause.
    pub(super) fn reported_cause(&self) -> Option<ErrorCause> {
        self.cause.filter(|_| self.api_reason.is_none())
    }

    pub(super) fn limit(&self) -> Option<Limit> {
        if let Some(Hint::Limit(limit)) = self.hint { Some(limit) } else { None }
    }

    /// Whether the relay has named a limit that cannot be one recipient's.
    pub(super) fn is_senders_limit(&self) -> bool {
        match self.limit() {
            None => false,
            Some(Limit::Rate) => true,
            Some(Limit::UnknownRate) => self.step <= Step::Mail,
            Some(_) => self.step != Step::Rcpt || self.is_common,
        }
    }

    /// Whether a new connection may get another answer. Stalwart ends a session's messages with the code of a quota.
    pub(super) fn may_be_sessions_limit(&self) -> bool {
        self.api_reason.is_none() && self.is_4xx() && matches!(self.hint, None | Some(Hint::Limit(Limit::Quota)))
    }

    pub(super) fn names_mailbox(&self) -> bool {
        self.step > Step::Mail && matches!(self.hint, Some(Hint::NoMailbox | Hint::MailboxFull))
    }

    /// Whether the message is too large for the relay, or needs an extension. The size is a parameter of MAIL (RFC 1870 6.1).
    pub(super) fn is_unfit(&self) -> bool {
        self.hint.map_or(self.step == Step::Mail && self.code() == Some(552), |hint| hint == Hint::Unfit)
    }

    pub(super) fn is_4xx(&self) -> bool {
        matches!(self.code(), Some(400..500))
    }

    pub(super) fn code(&self) -> Option<u16> {
        if let Reason::Code(code) = self.reason { Some(code.get()) } else { None }
    }

    pub(super) fn is_final(&self) -> bool {
        matches!(self.reason, Reason::Code(code) if is_final(code))
    }

    /// Whether the fault lasts until an operator fixes it: the login or its file, or the relay's certificate.
    pub(super) fn wants_mending(&self) -> bool {
        matches!(self.reason, Reason::Tls | Reason::Secret)
            || matches!(self.cause, Some(ErrorCause::LoginRefused | ErrorCause::TokenRequired))
    }

    /// Whether this 5xx is retried only after a long wait. Urgent mail cannot wait that long for a fault of the relay.
    pub(super) fn is_late(&self, is_bulk: bool) -> bool {
        self.is_final() && self.step >= Step::Mail && (is_bulk || self.names_mailbox())
    }

    pub(super) fn ruling(&self, blame: Blame) -> Ruling {
        let is_the_relays = self.step <= Step::Mail
            || is_of_the_session(self.reason)
            || self.is_senders_limit()
            || blame == Blame::Relay;
        match self.hint {
            _ if self.is_unfit() => Ruling::Unfit,
            _ if self.cause == Some(ErrorCause::NoReplyAfterData) => Ruling::Retry,
            _ if is_the_relays => Ruling::Elsewhere,
            Some(Hint::SenderRefused | Hint::RelayingDenied | Hint::RelayFault) => Ruling::Elsewhere,
            None | Some(Hint::NoMailbox | Hint::PerhapsNoMailbox) if self.is_final() && blame == Blame::Mail => {
                Ruling::Bounce
            }
            _ => Ruling::Retry,
        }
    }
}

/// Judges a refusal or a failure by its basic code alone (RFC 5321 4.2.1, 4.2.4.2; RFC 4954 6 for 530, 534 and 535, which
/// are about the login). [`Smtp`](super::Smtp) also weighs the step, and the replies to other mail.
///
/// A 5xx at MAIL or later fails, except for those three codes. Everything else may pass by itself and is retried: a
/// 4xx, a timeout, a connection, TLS or protocol error, and any refusal before MAIL.
#[doc(hidden)]
pub const fn judge(stage: Stage, reason: Reason) -> Outcome {
    match (stage, reason) {
        (Stage::Envelope | Stage::Data, Reason::Code(code)) if is_final(code) => Outcome::failed(reason),
        _ => Outcome::retry(reason),
    }
}

const fn is_final(code: ReplyCode) -> bool {
    matches!(code.get(), 500..=599) && !is_of_the_login(code)
}

const fn is_of_the_login(code: ReplyCode) -> bool {
    matches!(code.get(), 530 | 534 | 535)
}

/// Whether a failure after MAIL says nothing about the message: the session broke, the relay ended it (RFC 5321 3.8),
/// or the relay no longer accepts the login.
pub(super) const fn is_of_the_session(reason: Reason) -> bool {
    match reason {
        Reason::Code(code) => code.get() == 421 || is_of_the_login(code),
        _ => true,
    }
}

/// Classifies an unexpected reply: 4xx and 5xx keep their code, and every other code is a protocol error.
pub(super) fn unexpected(code: u16) -> Reason {
    match code {
        400..=599 => ReplyCode::new(code).map_or(Reason::Protocol, Reason::Code),
        _ => Reason::Protocol,
    }
}

/// The reason for a failed step of mail-send. Never show its errors, because they may hold a peer's text.
pub(super) fn reason_of(error: &Error) -> Reason {
    match error {
        Error::Io(error) => reason_of_io(error),
        Error::Tls(_) => Reason::Tls,
        Error::UnexpectedReply(reply) | Error::AuthenticationFailed(reply) => unexpected(reply.code),
        Error::Timeout => Reason::Timeout,
        _ => Reason::Protocol,
    }
}

/// The reason for a failed read or write: the guard's fault, TLS, or the connection under it.
pub(super) fn reason_of_io(error: &std::io::Error) -> Reason {
    match error.get_ref().and_then(|inner| inner.downcast_ref::<Fault>()) {
        Some(fault) => fault.reason(),
        None if is_tls(error) => Reason::Tls,
        None => Reason::Connection,
    }
}
