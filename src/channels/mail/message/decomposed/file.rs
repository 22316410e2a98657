//! An attachment or an inline image, with the name that the APIs require.

use std::borrow::Cow;

use super::UnsupportedError;
use super::part::ParsedPart;
use super::text::{header_value, require_single_line};
use crate::channels::mail::message::header_text::escape_quoted;

/// Common media types with their extensions. A file without a name gets the first.
const EXTENSIONS: &[(&str, &[&str])] = &[
    ("application/pdf", &["pdf"]),
    ("application/zip", &["zip"]),
    ("image/gif", &["gif"]),
    ("image/jpeg", &["jpg", "jpeg"]),
    ("image/png", &["png"]),
    ("image/svg+xml", &["svg"]),
    ("image/webp", &["webp"]),
    ("message/rfc822", &["eml"]),
    ("text/calendar", &["ics"]),
    ("text/csv", &["csv"]),
    ("text/html", &["html", "htm"]),
    ("text/plain", &["txt"]),
];

pub(crate) struct AttachedFile<'a> {
    pub(crate) name: String,
    /// With its parameters, such as a character set, but without the name.
    pub(crate) content_type: String,
    /// Without angle brackets. Only an inline file has one.
    pub(crate) content_id: Option<String>,
    pub(crate) bytes: Cow<'a, [u8]>,
    /// The extensions of its media type. Empty if the type is not a common one.
    extensions: &'static [&'static str],
    is_attachment: bool,
}

impl<'a> AttachedFile<'a> {
    pub(super) fn from_part(part: &ParsedPart<'a>) -> Result<Self, UnsupportedError> {
        let content_id = part.header_field("Content-ID").map(header_value).transpose()?;
        if content_id.is_none() && part.header_field("Content-Location").is_some() {
            return Err(UnsupportedError("a file that is found by its Content-Location"));
        }
        let known = EXTENSIONS.iter().find(|(media_type, _)| *media_type == part.media_type);
        let extensions = known.map(|(_, extensions)| *extensions).unwrap_or_default();
        let name = match (part.filename(), extensions.first()) {
            (Some(name), _) => require_single_line(name)?.to_owned(),
            (None, Some(extension)) => format!("attachment.{extension}"),
            (None, None) => match part.media_type.split_once('/') {
                Some(("image", subtype)) => format!("attachment.{subtype}"),
                Some(("application", "octet-stream")) => "attachment.dat".to_owned(),
                _ => return Err(UnsupportedError("a part of an uncommon type without a file name")),
            },
        };
        Ok(Self {
            name,
            content_type: format_content_type(part)?,
            content_id: content_id.map(|id| id.trim_matches(['<', '>']).to_owned()),
            bytes: part.decoded_bytes()?,
            extensions,
            is_attachment: part.is_attachment(),
        })
    }

    /// The APIs make every file with a content id inline, which could hide an attachment from its reader.
    pub(super) fn drop_unused_content_id(&mut self, html: &str) {
        if self.is_attachment {
            self.content_id.take_if(|id| !html.contains(&format!("cid:{id}")));
        }
    }

    /// The name, with the extension of its type if it has none. Fails if it has that of another common type.
    pub(crate) fn name_with_extension(&self) -> Result<String, UnsupportedError> {
        let Some(usual) = self.extensions.first() else { return Ok(self.name.clone()) };
        let Some((_, extension)) = self.name.rsplit_once('.') else { return Ok(format!("{}.{usual}", self.name)) };
        let is_among = |extensions: &[&str]| extensions.iter().any(|known| known.eq_ignore_ascii_case(extension));
        if !is_among(self.extensions) && EXTENSIONS.iter().any(|(_, extensions)| is_among(extensions)) {
            return Err(UnsupportedError("a file whose extension does not match its type"));
        }
        Ok(self.name.clone())
    }
}

fn format_content_type(part: &ParsedPart<'_>) -> Result<String, UnsupportedError> {
    let mut content_type = part.media_type.clone();
    let parameters = part.content_type.as_ref().and_then(|given| given.attributes()).unwrap_or_default();
    for parameter in parameters.iter().filter(|parameter| parameter.name != "name") {
        let value = require_single_line(&parameter.value)?;
        if value.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-') {
            content_type.push_str(&format!("; {}={value}", parameter.name));
        } else {
            content_type.push_str(&format!("; {}=\"{}\"", parameter.name, escape_quoted(value)));
        }
    }
    Ok(content_type)
}
