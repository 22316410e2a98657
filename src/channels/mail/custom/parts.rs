//! The content of a mail that Postrider composes, as it stands in a payload or inside a seal.

use std::collections::BTreeMap;

use postrider_actors::Reason;
use serde::{Deserialize, Serialize};

use crate::channels::mail::content::FieldValues;
use crate::channels::mail::message::extra_headers;
use crate::channels::mail::{Attachment, EmailAddress, check_header_text};
use crate::model::error_kinds::{INVALID_ATTACHMENT, INVALID_CONTENT, INVALID_HEADER, INVALID_SUBJECT};

const MAX_SUBJECT_BYTES: usize = 998;

/// The arguments of `postrider.send_mail` with the same names. It has no `Debug`, because any of them may be secret.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct MailParts {
    pub(super) subject: Option<String>,
    pub(super) text: Option<String>,
    pub(super) html: Option<String>,
    pub(super) reply_to: Option<String>,
    pub(super) headers: Option<BTreeMap<String, String>>,
    pub(super) template: Option<String>,
    pub(super) fields: Option<FieldValues>,
    pub(super) language: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) attachments: Option<Vec<Attachment>>,
}

/// An empty text counts as absent, as it does in SQL.
pub(super) fn non_empty(text: &Option<String>) -> Option<&str> {
    text.as_deref().filter(|text| !text.is_empty())
}

impl MailParts {
    /// The part of sealed content that the database may check: the template's name and the shape of its fields.
    pub(super) fn redact_values(self) -> Self {
        Self { template: self.template, fields: self.fields.map(FieldValues::redact_values), ..Self::default() }
    }

    /// Applies the rules of `postrider.send_mail`, which cannot look into a seal. Returns the first rule that is
    /// broken.
    pub(super) fn check(&self) -> Result<(), &'static str> {
        self.check_with_reason().map_err(|(_, rule)| rule)
    }

    /// Like [`check`](Self::check), with the reason that is stored with a delivery.
    pub(super) fn check_with_reason(&self) -> Result<(), (Reason, &'static str)> {
        let has_body = non_empty(&self.text).or(non_empty(&self.html)).is_some();
        let subject = self.subject.as_deref().unwrap_or_default();
        let reply_to = non_empty(&self.reply_to);
        if self.subject.is_some() != has_body || has_body == self.template.is_some() {
            let rule = "a mail needs a subject with text or HTML, or else a template";
            return Err((Reason::declared(&INVALID_CONTENT), rule));
        }
        if check_header_text(subject).is_err() || subject.len() > MAX_SUBJECT_BYTES {
            let rule = "the subject has a line break, a control character or over 998 bytes: pass one line of text";
            return Err((Reason::declared(&INVALID_SUBJECT), rule));
        }
        if reply_to.is_some_and(|address| EmailAddress::parse_with_name(address).is_err()) {
            let rule = "reply_to is not an e-mail address: pass one, as ada@example.com or Ada <ada@example.com>, \
                        and quote a name that contains @";
            return Err((Reason::InvalidAddress, rule));
        }
        if self.headers.as_ref().is_some_and(|headers| extra_headers::encode_all(headers).is_none()) {
            let rule = "a header is not allowed: use names that begin with X-, and one line of 1 to 900 bytes. \
                        X-SMTPAPI takes a JSON object in ASCII without the keys to, cc and bcc";
            return Err((Reason::declared(&INVALID_HEADER), rule));
        }
        Attachment::check_all(self.attachments.as_deref().unwrap_or_default())
            .map_err(|rule| (Reason::declared(&INVALID_ATTACHMENT), rule))
    }
}
