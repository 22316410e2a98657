//! The reasons why an attempt has no message to send.

use postrider_actors::{ErrorKind, Reason};

// A kind whose name begins with `missing_` is listed among the problems although it uses no attempts.
pub(super) const MISSING_SEAL_KEY: ErrorKind = ErrorKind::new(
    "missing_seal_key",
    "the replica lacks the key that the mail is sealed with (--seal-key); the log has the key's id",
);
pub(super) const MISSING_LINK_KEY: ErrorKind =
    ErrorKind::new("missing_link_key", "the mail needs a link, and the replica has no link key (--link-key)");
pub(super) const MISSING_MAIL_DOMAIN: ErrorKind =
    ErrorKind::new("missing_mail_domain", "the replica may not send from the sender's domain (--mail-domain)");
pub(super) const MISSING_TEMPLATE: ErrorKind =
    ErrorKind::new("missing_template", "the replica lacks the mail's template (--mail-templates)");
pub(super) const TEMPLATE_FIELDS: ErrorKind =
    ErrorKind::new("template_fields", "a field that the mail's template needs is missing or has a wrong value");
pub(super) const INVALID_CONTENT: ErrorKind = ErrorKind::new(
    "invalid_content",
    "the mail has no subject with text, or a template beside them, or a member that is unknown or has the wrong type",
);
pub(super) const INVALID_SUBJECT: ErrorKind =
    ErrorKind::new("invalid_subject", "the subject has a line break, a control character or over 998 bytes");
pub(super) const INVALID_HEADER: ErrorKind =
    ErrorKind::new("invalid_header", "a header of the mail is not allowed, malformed or too long, or stands twice");
pub(super) const INVALID_ATTACHMENT: ErrorKind =
    ErrorKind::new("invalid_attachment", "an attachment has a bad name, type, id or encoding, or there are over 100");
pub(super) const INVALID_LINE: ErrorKind = ErrorKind::new(
    "invalid_line",
    "the MIME message has a NUL, a lone CR, or a line of over 998 bytes that cannot be encoded",
);
pub(super) const BROKEN_SEAL: ErrorKind =
    ErrorKind::new("broken_seal", "the content, sender or recipients of the mail are not those that were sealed");
pub(super) const ERASED: ErrorKind = ErrorKind::new("erased", "the sealed content of the mail was erased");

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum BuildMessageError {
    /// No replica can make it as things are.
    Failed(Reason),
    /// This replica lacks a setting. The text is for the log, so it holds nothing of the mail.
    MissingSetting(&'static ErrorKind, String),
    /// A newer release wrote the payload.
    UnreadablePayload,
}

impl From<Reason> for BuildMessageError {
    fn from(reason: Reason) -> Self {
        Self::Failed(reason)
    }
}

impl From<&'static ErrorKind> for BuildMessageError {
    fn from(kind: &'static ErrorKind) -> Self {
        Self::Failed(Reason::declared(kind))
    }
}
