//! Builds a message from a draft.

use chrono::{DateTime, Datelike, Utc};
use postrider_actors::DeliveryId;

use super::body::BodyFormat;
use super::{Attachment, ComposeError, Draft, MAX_LINE_BYTES, Mailbox, Message, header_text, unsubscribe};
use crate::identity::email_address::EmailAddress;

/// Builds the message of a draft: a text and an HTML part, each header once.
///
/// This is the last check before the wire: it refuses everything that could end a header and start another, even if the
/// caller has checked it before.
///
/// # Errors
/// See [`ComposeError`].
pub fn compose(draft: &Draft<'_>) -> Result<Message, ComposeError> {
    build_message(draft, &[], BodyFormat::Both, Vec::new())
}

/// Like [`compose`], with headers that are already encoded, and without a part that is empty. The caller has checked
/// the files.
pub(in crate::channels::mail) fn compose_with_extras(
    draft: &Draft<'_>,
    extra: &[(&str, String)],
    files: Vec<Attachment>,
) -> Result<Message, ComposeError> {
    let body = match (draft.text, draft.html) {
        (_, "") => BodyFormat::Text,
        ("", _) => BodyFormat::Html,
        _ => BodyFormat::Both,
    };
    build_message(draft, extra, body, files)
}

fn build_message(
    draft: &Draft<'_>,
    extra: &[(&str, String)],
    body: BodyFormat,
    files: Vec<Attachment>,
) -> Result<Message, ComposeError> {
    let Draft { from, reply_to, to, .. } = *draft;
    let mut header = HeaderWriter::default();
    header.add("From", &format_mailbox(from, "From")?)?;
    if let Some(reply_to) = reply_to {
        header.add("Reply-To", &format_mailbox(reply_to, "Reply-To")?)?;
    }
    header.add("To", &format!("<{to}>"))?;
    header.add("Subject", &header_text::encode_unstructured(draft.subject, "Subject")?)?;
    header.add("Date", &format_date(draft.date)?)?;
    header.add("Message-ID", &format_message_id(draft.delivery, &from.address))?;

    // Stops automatic replies such as out-of-office notes (RFC 3834 5). Ticket systems drop such mail, so a host can
    // replace the header.
    if !extra.iter().any(|(name, _)| name.eq_ignore_ascii_case("Auto-Submitted")) {
        header.add("Auto-Submitted", "auto-generated")?;
    }
    if let Some(uri) = draft.unsubscribe {
        header.add("List-Unsubscribe", &format!("<{}>", unsubscribe::check_uri(uri)?))?;
        header.add("List-Unsubscribe-Post", "List-Unsubscribe=One-Click")?;
    }
    for (name, value) in extra {
        header.add(name, value)?;
    }
    header.add("MIME-Version", "1.0")?;

    let HeaderWriter(mut bytes) = header;
    body.write(draft, files, &mut bytes);

    let addresses = [Some(&from.address), Some(to), reply_to.map(|mailbox| &mailbox.address)];
    let needs_smtputf8 = addresses.into_iter().flatten().any(|address| address.needs_smtputf8());
    Ok(Message { from: from.address.clone(), to: to.clone(), needs_smtputf8, bytes })
}

/// The header lines written so far, each ended by CRLF.
#[derive(Default)]
struct HeaderWriter(Vec<u8>);

impl HeaderWriter {
    /// Adds a header. The caller has folded its value.
    fn add(&mut self, name: &str, value: &str) -> Result<(), ComposeError> {
        let line = format!("{name}: {value}");
        if line.split("\r\n").any(|line| line.len() > MAX_LINE_BYTES) {
            return Err(ComposeError::LineTooLong);
        }
        self.0.extend_from_slice(line.as_bytes());
        self.0.extend_from_slice(b"\r\n");
        Ok(())
    }
}

pub(super) fn format_message_id(delivery: DeliveryId, from: &EmailAddress) -> String {
    format!("<{delivery}@{}>", from.domain())
}

pub(super) fn format_mailbox(mailbox: &Mailbox, name: &str) -> Result<String, ComposeError> {
    header_text::encode_mailbox(mailbox.name.as_deref(), &mailbox.address.to_string(), name)
}

/// English names and a numeric zone, whatever the locale (RFC 5322 3.3).
pub(super) fn format_date(date: DateTime<Utc>) -> Result<String, ComposeError> {
    if !(1900..=9999).contains(&date.year()) {
        return Err(ComposeError::Date);
    }
    Ok(date.format("%a, %d %b %Y %H:%M:%S +0000").to_string())
}
