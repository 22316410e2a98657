//! Decides whether a refusal is about the relay, the recipient or the message. The SMTP step at which the refusal came decides
//! this, unless the replies to other recipients show that the relay refuses all mail.

use mail_send::Error;
use postrider_actors::{Outcome, Reason, ReplyCode};

use super::guard::Fault;
use super::hint::Hint;
use super::limit::Limit;
use crate::model::cause::Cause;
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
    pub(super) cause: Option<Cause>,
    /// The session ended before the message. A kept connection may only have been idle for too long, or have carried enough.
    pub(super) is_stale: bool,
}

/// The fate of a refused message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Ruling {
    /// It goes to the next relay, or else is retried.
    Elsewhere,
    /// It goes to the next relay, and fails if none wants it.
    Unwanted,
    /// It is retried, and no other relay gets it now.
    Retry,
    /// It fails at once.
    Bounce,
}

impl Refused {
    pub(super) fn new(step: Step, reason: Reason, hint: Option<Hint>) -> Self {
        let hint = hint.filter(|_| matches!(reason, Reason::Code(_)));
        let reason = match (reason, hint.and_then(|hint| hint.kind(step))) {
            (Reason::Code(code), Some(kind)) if !is_of_the_login(code) || matches!(hint, Some(Hint::Limit(_))) => {
                Reason::Code(code.with_kind(kind))
            }
            _ => reason,
        };
        let cause = match (step, reason) {
            (_, Reason::Code(code)) if code.kind().is_some() => None,
            (Step::Login, Reason::Code(code)) if code.get() >= 500 => Some(Cause::LoginRefused),
            (Step::Greeting | Step::Login, Reason::Code(_)) => Some(Cause::SessionRefused),
            (_, Reason::Code(code)) if is_of_the_login(code) => Some(Cause::LoginRefused),
            (Step::Mail, Reason::Code(code)) if code.get() != 552 => Some(Cause::MailRefused),
            (_, Reason::Code(_)) => None,
            (Step::Dot, _) => Some(Cause::Unanswered),
            (Step::Greeting, Reason::Timeout) => Some(Cause::SlowGreeting),
            (Step::Login | Step::Mail | Step::Rcpt | Step::Data, Reason::Timeout) => Some(Cause::SlowAnswer),
            _ => None,
        };
        Self { step, reason, hint, cause, is_stale: false }
    }

    pub(super) fn limit(&self) -> Option<Limit> {
        if let Some(Hint::Limit(limit)) = self.hint { Some(limit) } else { None }
    }

    /// Whether the relay named a limit before it knew a recipient.
    pub(super) fn is_limit_for_all(&self) -> bool {
        self.step <= Step::Mail && self.limit().is_some()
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
            || matches!(self.cause, Some(Cause::LoginRefused | Cause::WantsToken))
    }

    /// Whether this 5xx is retried only after a long wait. Urgent mail cannot wait that long for a fault of the relay.
    pub(super) fn is_late(&self, ruling: Ruling, is_bulk: bool) -> bool {
        self.is_final() && self.step >= Step::Mail && (is_bulk || ruling == Ruling::Retry)
    }

    /// Whether it is a reply that other mail may get as well.
    pub(super) fn may_be_of_all(&self) -> bool {
        self.code().is_some() && !matches!(self.hint, Some(Hint::NoMailbox | Hint::Unfit))
    }

    /// `is_of_all`: the relay refuses one recipient after another at this step.
    pub(super) fn ruling(&self, is_of_all: bool) -> Ruling {
        match (self.step, self.hint) {
            (_, Some(Hint::Unfit)) => Ruling::Unwanted,
            (Step::Dot, _) if self.code().is_none() => Ruling::Retry,
            // The size is a parameter of MAIL (RFC 1870 6.1).
            (Step::Mail, None) if self.code() == Some(552) => Ruling::Unwanted,
            _ if self.step <= Step::Mail || is_of_all => Ruling::Elsewhere,
            (_, Some(Hint::MailboxFull)) => Ruling::Retry,
            _ if !self.is_final() => Ruling::Elsewhere,
            (_, Some(Hint::NoMailbox)) | (Step::Rcpt, None) => Ruling::Bounce,
            (_, None) => Ruling::Unwanted,
            (_, Some(_)) => Ruling::Elsewhere,
        }
    }
}

/// Judges a refusal or a failure by its basic code alone (RFC 5321 4.2.1, 4.2.4.2; RFC 4954 6 for 530, 534 and 535, which
/// are about the login). [`Smtp`](super::Smtp) also weighs the step, and the replies to other mail.
///
/// A 5xx at MAIL or later fails, except for those three codes. Everything else may pass by itself and is retried: a
/// 4xx, a timeout, a connection, TLS or protocol error, and any refusal before MAIL.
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
