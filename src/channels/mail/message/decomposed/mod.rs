//! Takes a MIME message apart for an API that accepts only fields, such as a subject, a text and a list of files.
//!
//! Such an API builds a new message. So a message is refused here if its reader would see something else afterwards.
//! The crate mail-parser reads only the headers, because it would convert attached texts to UTF-8, and guess at
//! malformed parts.
//!
//! Texts are converted to UTF-8, and flowed lines are joined. A file among the alternatives becomes an ordinary file,
//! and a file without a name gets one such as `attachment.pdf`. The bytes of a file never change.
//!
//! | a message is refused if it has | because |
//! | --- | --- |
//! | content that is signed or encrypted with S/MIME or PGP | a new message loses that structure |
//! | a body or an alternative such as a calendar invitation or AMP | the API has fields for only a text and HTML |
//! | a second text or HTML in a row that is no attachment | the API has one body |
//! | a multipart other than `mixed`, `alternative` and `related` | the provider chooses the structure |
//! | a file with a `Content-Location` and no `Content-ID` | a file has no field for its location |
//! | a `Sender` that differs from `From` | the API has a field for only one sender |
//! | a malformed part or header, an unknown encoding or charset, or over 20 levels | its content would be a guess |
//!
//! The files of Resend and Postmark in `relays/api` add the limits of each provider.

mod content;
mod file;
mod flowed;
mod part;
#[cfg(test)]
mod tests;
mod text;

use mail_parser::HeaderForm;

use self::content::ExtractedContent;
pub(crate) use self::file::AttachedFile;
use self::text::{check_charsets, decode_words, header_value, require_single_line};
use super::fields::{self, HeaderField};
use super::header_text::escape_quoted;
use crate::identity::email_address::EmailAddress;

/// The provider writes these itself. An API would mail everybody in `To` and `Cc`, and a new message breaks any
/// signature.
#[rustfmt::skip]
const REPLACED_HEADERS: &[&str] = &[
    "to", "cc", "bcc", "date", "received", "return-path", "dkim-signature",
    "mime-version", "content-type", "content-transfer-encoding", "content-disposition", "content-id",
];

/// The part of a message that fields cannot express, such as "a second text". It is never text from the message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct UnsupportedError(pub(crate) &'static str);

/// A message without its recipients. It has a text, HTML or both.
#[derive(Default)]
pub(crate) struct DecomposedMessage<'a> {
    /// `Name <address>` in UTF-8, or only the address. `reply_to` has the same form.
    pub(crate) from: String,
    pub(crate) reply_to: Vec<String>,
    pub(crate) subject: String,
    pub(crate) text: Option<String>,
    pub(crate) html: Option<String>,
    pub(crate) files: Vec<AttachedFile<'a>>,
    /// The names and values of all other headers, unfolded but not decoded.
    pub(crate) headers: Vec<(String, String)>,
}

impl<'a> DecomposedMessage<'a> {
    /// Splits a message into the parts that the providers' APIs take. Its lines must end in CRLF.
    pub(crate) fn parse(message: &'a [u8]) -> Result<Self, UnsupportedError> {
        let ExtractedContent { mut text, html, mut files } = ExtractedContent::parse(message)?;
        if text.is_none() && html.is_none() {
            if files.iter().any(|file| !file.is_marked_as_file && file.media_type.starts_with("text/")) {
                return Err(UnsupportedError("a body that is neither plain text nor HTML"));
            }
            // The APIs refuse a mail without a body.
            text = Some("\r\n".to_owned());
        }

        for file in &mut files {
            file.drop_unused_content_id(html.as_deref().unwrap_or_default());
        }
        let mut mail = Self { text, html, files, ..Self::default() };

        let (header, _) = fields::split_message(message);
        let from = header.iter().find(|field| field.has_name("From")).and_then(HeaderField::mailbox);
        let from = from.ok_or(UnsupportedError("no valid From"))?;
        mail.from = format_mailbox(&decode_words(&from.name.unwrap_or_default())?, &from.address)?;

        for field in &header {
            let name = String::from_utf8_lossy(field.name).into_owned();
            match name.to_ascii_lowercase().as_str() {
                "from" => {}
                "reply-to" => mail.reply_to.extend(parse_mailboxes(field)?),
                "subject" => mail.subject = decode_words(&header_value(field)?)?,
                "sender" if field.mailbox().is_some_and(|sender| sender.address == from.address) => {}
                "sender" => return Err(UnsupportedError("a Sender that differs from its From")),
                lower if REPLACED_HEADERS.contains(&lower) => {}
                _ => mail.headers.push((name, header_value(field)?)),
            }
        }
        Ok(mail)
    }
}

fn parse_mailboxes(field: &HeaderField<'_>) -> Result<Vec<String>, UnsupportedError> {
    check_charsets(&header_value(field)?)?;
    let parsed = HeaderForm::Addresses.parse(field.value);
    let mut mailboxes = Vec::new();
    for entry in parsed.value().as_address().into_iter().flat_map(|list| list.mailboxes()) {
        let address = EmailAddress::parse(entry.address().unwrap_or_default());
        let address = address.map_err(|_| UnsupportedError("a Reply-To that is no list of addresses"))?;
        mailboxes.push(format_mailbox(entry.name().unwrap_or_default(), &address)?);
    }
    Ok(mailboxes)
}

/// Quotes the name only if it needs that (RFC 5322 3.2.3), as the providers' own examples do.
fn format_mailbox(name: &str, address: &EmailAddress) -> Result<String, UnsupportedError> {
    Ok(match require_single_line(name)? {
        "" => address.to_string(),
        name if name.contains(|c| "()<>[]:;@\\,.\"".contains(c)) => format!("\"{}\" <{address}>", escape_quoted(name)),
        name => format!("{name} <{address}>"),
    })
}
