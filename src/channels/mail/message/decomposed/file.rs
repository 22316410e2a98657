//! An attachment or an inline image, with the name that the APIs require.

use std::borrow::Cow;

use super::UnsupportedError;
use super::part::ParsedPart;
use super::text::{header_value, require_single_line};
use crate::channels::mail::message::header_text::escape_quoted;

/// Common media types with their extensions. A file without a name gets the first.
const EXTENSIONS: &[(&str, &[&str])] = &[
    ("application/json", &["json"]),
    ("application/pdf", &["pdf"]),
    ("application/vnd.openxmlformats-officedocument.spreadsheetml.sheet", &["xlsx"]),
    ("application/vnd.openxmlformats-officedocument.wordprocessingml.document", &["docx"]),
    ("application/xml", &["xml"]),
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
    /// Without parameters.
    pub(super) media_type: String,
    /// Whether its part has a name, a content id or the disposition `attachment`. If not, it may be meant as a body.
    pub(super) is_marked_as_file: bool,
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
                _ => "attachment.dat".to_owned(),
            },
        };

        Ok(Self {
            name,
            content_type: format_content_type(part)?,
            media_type: part.media_type.clone(),
            is_marked_as_file: part.filename().is_some() || content_id.is_some() || part.is_attachment(),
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

    /// The name, with the extension of its type if it has none.
    pub(crate) fn name_with_extension(&self) -> String {
        match (extension_of(&self.name), self.extensions.first()) {
            (None, Some(usual)) => format!("{}.{usual}", self.name),
            _ => self.name.clone(),
        }
    }

    /// A content type that is known to fit [`Self::name_with_extension`].
    pub(crate) fn content_type_fitting_name(&self) -> Option<String> {
        let Some(extension) = extension_of(&self.name_with_extension()).map(str::to_ascii_lowercase) else {
            // No extension can contradict the type, and nothing else says what the file is.
            return (self.media_type != "application/octet-stream").then(|| self.content_type.clone());
        };
        let (type_of_name, _) = EXTENSIONS.iter().find(|(_, extensions)| extensions.contains(&extension.as_str()))?;
        // Python labels every attached string text/plain. The character set holds for the right label too.
        let are_both_text = type_of_name.starts_with("text/") && self.media_type.starts_with("text/");
        let parameters = self.content_type.strip_prefix(&self.media_type)?;
        (*type_of_name == self.media_type || are_both_text).then(|| format!("{type_of_name}{parameters}"))
    }
}

/// Names such as `Invoice 2.7` and `Dr. Who` have no extension.
fn extension_of(name: &str) -> Option<&str> {
    let (_, end) = name.rsplit_once('.')?;
    (!end.contains(' ') && end.contains(char::is_alphabetic)).then_some(end)
}

fn format_content_type(part: &ParsedPart<'_>) -> Result<String, UnsupportedError> {
    let mut content_type = part.media_type.clone();
    let parameters = part.content_type().into_iter().flat_map(|given| given.attributes());
    for (name, value) in parameters.filter(|(name, _)| *name != "name") {
        let value = require_single_line(value)?;
        if value.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-') {
            content_type.push_str(&format!("; {name}={value}"));
        } else {
            content_type.push_str(&format!("; {name}=\"{}\"", escape_quoted(value)));
        }
    }
    Ok(content_type)
}
