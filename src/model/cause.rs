//! The causes of errors that have several. They stand beside the error in the history of attempts, so `last_error` and
//! metrics keep its code.

use postrider_actors::Reason;
use postrider_actors::internal::Report;

/// Why there was no connection or no secure one, why a permanent refusal is retried, or at which step a mail relay
/// failed. The list is closed, so it holds no text from a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ErrorCause {
    CertificateExpired,
    CertificateNotYetValid,
    CertificateUntrusted,
    CertificateNameMismatch,
    NoCommonCipher,
    NoTls,
    NoStartTls,
    SlowGreeting,
    SlowReply,
    SessionRefused,
    AuthNotOffered,
    LoginRefused,
    TokenRequired,
    MailRefused,
    RefusesAll,
    NoReplyAfterData,
    ContentRefused,
    ConnectTimeout,
    ConfiguredRateLimit,
    FreshTokenRefused,
    SlowLogin,
    ClientCertificateRequired,
    UnknownServerName,
    HandshakeInternalError,
    NoHttp1,
    NoIpv6Route,
    RefusedUnderLoad,
}

/// How far a mail's fault reaches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FaultScope {
    /// The relay has refused the connection, the key or the login. One mail shows an outage at once.
    Session,
    /// Any other mail would have met it too, but it may pass soon. One mail shows an outage if the fault lasts.
    AnyMessage,
    /// It may concern only this mail or its recipient.
    OneMessage,
}

/// Each cause in the order of its declaration, with the code that is stored, and with the next step.
const CODES_AND_MESSAGES: [(ErrorCause, &str, &str); 27] = [
    (ErrorCause::CertificateExpired, "tls_expired", "the receiver's certificate has expired; its owner must renew it"),
    (
        ErrorCause::CertificateNotYetValid,
        "tls_not_yet_valid",
        "the receiver's certificate is not valid yet; check the clock of this machine",
    ),
    (
        ErrorCause::CertificateUntrusted,
        "tls_untrusted",
        "the receiver's certificate is not trusted; give it or its authority to each replica with --extra-roots \
         (POSTRIDER_EXTRA_ROOTS), or have the receiver send its whole chain; in Rust, the setting is extra_roots",
    ),
    (
        ErrorCause::CertificateNameMismatch,
        "tls_wrong_name",
        "the receiver's certificate is for another name; correct the host in the URL, or have its owner add the name",
    ),
    (
        ErrorCause::NoCommonCipher,
        "tls_no_common_cipher",
        "the receiver broke off the TLS handshake, most likely for lack of a common cipher; its owner must enable TLS 1.3, \
         or TLS 1.2 with ECDHE and AES-GCM or ChaCha20",
    ),
    (
        ErrorCause::NoTls,
        "tls_plain_port",
        "the receiver does not speak TLS on this port; correct the port in the URL, or have its owner enable TLS there",
    ),
    (
        ErrorCause::NoStartTls,
        "tls_no_starttls",
        "the relay does not offer STARTTLS; use its smtps:// port in --smtp-url (POSTRIDER_SMTP_URLS), or \
         smtp+plain:// on this machine",
    ),
    (
        ErrorCause::SlowGreeting,
        "smtp_slow_greeting",
        "the relay took the connection but did not greet in time; if it is slow, raise --send-timeout \
         (POSTRIDER_SEND_TIMEOUT); otherwise check scheme and port in --smtp-url (POSTRIDER_SMTP_URLS), because an \
         smtps:// port sends no greeting to an smtp:// client",
    ),
    (
        ErrorCause::SlowReply,
        "smtp_slow_answer",
        "the relay greeted, but was too slow with a later command; raise --send-timeout (POSTRIDER_SEND_TIMEOUT)",
    ),
    (
        ErrorCause::SessionRefused,
        "smtp_session",
        "the relay refuses the session, because it is busy or does not accept this machine; read the text of its refusal",
    ),
    (
        ErrorCause::AuthNotOffered,
        "smtp_no_login",
        "the relay offers no authentication of this kind; check scheme and port in --smtp-url (POSTRIDER_SMTP_URLS), \
         or remove the credentials there",
    ),
    (
        ErrorCause::LoginRefused,
        "smtp_login",
        "the relay refuses the SMTP credentials; correct the user, password or token in --smtp-url \
         (POSTRIDER_SMTP_URLS)",
    ),
    (
        ErrorCause::TokenRequired,
        "smtp_token",
        "the relay does not accept the password; correct it in --smtp-url (POSTRIDER_SMTP_URLS), or, if passwords \
         are switched off, use OAuth: smtp://USER:CLIENT_SECRET@HOST?token-url=URL&client-id=ID&scope=SCOPE, or \
         smtp://USER@HOST?token-file=PATH",
    ),
    (
        ErrorCause::MailRefused,
        "smtp_mail",
        "the relay refuses mail before it knows the recipient; the cause is not known, but the usual ones are a \
         sender that is not verified or that this SMTP user may not use, an account in a sandbox, a limit, a full disk or a \
         stopped filter",
    ),
    (
        ErrorCause::RefusesAll,
        "smtp_all",
        "the relay refuses one mail after another; the cause is not known, but the usual ones are a sender that is not \
         verified, an account that is in a sandbox or paused, a limit, a stopped filter or a spam verdict",
    ),
    (
        ErrorCause::NoReplyAfterData,
        "smtp_unanswered",
        "the relay got the whole message and did not answer, so the next attempt may deliver the message twice",
    ),
    (
        ErrorCause::ContentRefused,
        "smtp_content",
        "the relay has read the message and refuses it; the cause is not known, but the usual ones are a sender that is \
         not verified, an account that is in a sandbox or not activated, a spam verdict, or a blocked link or attachment",
    ),
    (
        ErrorCause::ConnectTimeout,
        "smtp_connect",
        "the relay did not take the connection in time; check its host and port. Your hosting platform may block \
         SMTP: try port 587, 2525, 2465 or 2587 if your provider has it, or its HTTP API with resend://, postmark://, \
         ses:// or mailgun:// in --smtp-url (POSTRIDER_SMTP_URLS)",
    ),
    (
        ErrorCause::ConfiguredRateLimit,
        "smtp_rate",
        "mail waits for its turn at the rate that you have set; raise --smtp-per-minute (POSTRIDER_SMTP_PER_MINUTE) \
         or --smtp-per-second (POSTRIDER_SMTP_PER_SECOND) if the relay allows more, and mark mail that can wait as \
         bulk. A rate in the relay's URL replaces both settings",
    ),
    (
        ErrorCause::FreshTokenRefused,
        "smtp_permission",
        "the relay refuses an access token that was just issued; check that the application has the permission to \
         send for this mailbox, that SMTP AUTH is on for the mailbox, and the user and the scope in --smtp-url \
         (POSTRIDER_SMTP_URLS)",
    ),
    (
        ErrorCause::SlowLogin,
        "smtp_slow_login",
        "the relay did not answer the login in time; Microsoft 365 and others delay a refusal, so check the \
         credentials in --smtp-url (POSTRIDER_SMTP_URLS) and the permission to send for this mailbox. If both are \
         right, raise --send-timeout (POSTRIDER_SEND_TIMEOUT)",
    ),
    (
        ErrorCause::ClientCertificateRequired,
        "tls_client_certificate",
        "the receiver demands a client certificate (mutual TLS), and none can be sent; its owner must turn that demand \
         off for this host name",
    ),
    (
        ErrorCause::UnknownServerName,
        "tls_unknown_name",
        "the receiver does not serve the URL's host name; correct the host in the URL, or have its owner add the name \
         to the server",
    ),
    (
        ErrorCause::HandshakeInternalError,
        "tls_internal_error",
        "the receiver ended the TLS handshake with an internal error, most likely because it has no certificate for \
         the URL's host name; its owner must check that certificate, and that the server is not limited to a TLS \
         older than 1.2",
    ),
    (
        ErrorCause::NoHttp1,
        "tls_other_protocol",
        "the receiver does not take HTTP/1.1, most likely because it speaks only HTTP/2; its owner must enable \
         HTTP/1.1",
    ),
    (
        ErrorCause::NoIpv6Route,
        "no_ipv6_route",
        "the receiver has only IPv6 addresses, and the replica has no route to them; enable IPv6 on the replica's \
         machine or container network, or ask for a URL with an IPv4 address",
    ),
    (
        ErrorCause::RefusedUnderLoad,
        "refused_under_load",
        "the receiver began to refuse while it got many requests at once; a firewall may have banned the sender, so \
         the message is retried. If the refusals go on, its owner must check the firewall and the sender's access",
    ),
];

impl ErrorCause {
    pub(crate) fn all() -> impl Iterator<Item = Self> {
        CODES_AND_MESSAGES.iter().map(|(cause, ..)| *cause)
    }

    /// The code that is stored.
    pub(crate) const fn as_str(self) -> &'static str {
        CODES_AND_MESSAGES[self as usize].1
    }

    pub(crate) fn from_code(code: &str) -> Option<Self> {
        CODES_AND_MESSAGES.iter().find(|(_, stored, _)| *stored == code).map(|(cause, ..)| *cause)
    }

    pub(crate) fn of_report(report: &Report) -> Option<Self> {
        Self::from_code(report.cause?)
    }

    /// The cause and the next step.
    pub(crate) const fn message(self) -> &'static str {
        CODES_AND_MESSAGES[self as usize].2
    }

    /// Like [`message`](Self::message), if the receiver is a mail relay. A relay on the same machine usually has a
    /// certificate that its package has made.
    pub(crate) fn message_for_mail(self) -> String {
        match self {
            Self::CertificateUntrusted | Self::CertificateNameMismatch => {
                format!("{}. For a relay on this machine, write smtp+plain:// in the URL", self.message())
            }
            Self::NoTls => {
                "the receiver does not speak TLS on this port; correct the port in the URL, or write smtp:// \
                            for a relay that offers STARTTLS there"
                    .to_owned()
            }
            _ => self.message().to_owned(),
        }
    }

    pub(crate) const fn scope(self) -> FaultScope {
        match self {
            Self::CertificateExpired
            | Self::CertificateNotYetValid
            | Self::CertificateUntrusted
            | Self::CertificateNameMismatch
            | Self::NoCommonCipher
            | Self::NoTls
            | Self::ClientCertificateRequired
            | Self::UnknownServerName
            | Self::HandshakeInternalError
            | Self::NoHttp1
            | Self::NoIpv6Route
            | Self::NoStartTls
            | Self::SlowGreeting
            | Self::SessionRefused
            | Self::AuthNotOffered
            | Self::LoginRefused
            | Self::TokenRequired
            | Self::FreshTokenRefused => FaultScope::Session,
            // One timeout can come from a few lost packets. At MAIL, the relay knows neither recipient nor content.
            Self::ConnectTimeout | Self::SlowLogin | Self::MailRefused => FaultScope::AnyMessage,
            // Three dead addresses can look like a refusal of all mail. At the stated rate, the relay was not asked.
            Self::SlowReply
            | Self::RefusesAll
            | Self::NoReplyAfterData
            | Self::ContentRefused
            | Self::RefusedUnderLoad
            | Self::ConfiguredRateLimit => FaultScope::OneMessage,
        }
    }

    /// Whether this can be the cause of `reason`. An attempt may have noted it for an earlier request.
    pub(crate) fn can_explain(self, reason: Reason) -> bool {
        match self {
            Self::NoIpv6Route => reason == Reason::Connection,
            _ => !self.as_str().starts_with("tls_") || reason == Reason::Tls,
        }
    }
}

/// Checks the value of the filter `cause`, and removes its white space.
///
/// # Errors
/// An item is no cause. The message lists the causes.
pub fn parse_cause_filter(text: &str) -> Result<String, String> {
    let items = Vec::from_iter(text.split(',').map(str::trim));
    if items.iter().all(|item| *item == "none" || ErrorCause::from_code(item).is_some()) {
        return Ok(items.join(","));
    }
    let known = Vec::from_iter(ErrorCause::all().map(ErrorCause::as_str)).join(", ");
    Err(format!("expected one or more of these, with commas between them: none, {known}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_takes_only_known_causes() {
        assert_eq!(parse_cause_filter("smtp_all, none").as_deref(), Ok("smtp_all,none"));
        assert!(parse_cause_filter("none,smtp_al").is_err_and(|message| message.contains("smtp_all")));
    }

    #[test]
    fn each_cause_reads_back_from_its_code() {
        for (cause, ..) in CODES_AND_MESSAGES {
            assert_eq!(ErrorCause::from_code(cause.as_str()), Some(cause));
            assert!(!cause.as_str().ends_with(|last: char| last.is_ascii_digit()), "statements trim final digits");
        }
    }
}
