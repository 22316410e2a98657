//! Reads the type, the body and the children of a message, or of one part.

use std::borrow::Cow;

use encodify::base64::MIME;
use encodify::qp;
use mail_parser::{ContentType, ParsedValue};

use super::text::{check_charsets, decode_text, header_value};
use super::{UnsupportedError, flowed};
use crate::channels::mail::message::fields::{self, HeaderField};

const MALFORMED_PART_ERROR: UnsupportedError = UnsupportedError("a malformed part");

pub(super) struct ParsedPart<'a> {
    header: Vec<HeaderField<'a>>,
    body: &'a [u8],
    /// Type and subtype in lower case, without parameters.
    pub(super) media_type: String,
    content_type: Option<ParsedValue<'a>>,
    disposition: Option<ParsedValue<'a>>,
}

impl<'a> ParsedPart<'a> {
    pub(super) fn parse(bytes: &'a [u8]) -> Result<Self, UnsupportedError> {
        let (header, body) = fields::split_message(bytes);
        // Without an empty line before it, a text would be lost among the headers.
        let is_header =
            |field: &HeaderField<'_>| field.raw.contains(&b':') && field.name.iter().all(u8::is_ascii_graphic);
        if !header.iter().all(is_header) {
            return Err(MALFORMED_PART_ERROR);
        }
        let with_parameters = |name: &str| -> Result<Option<ParsedValue<'a>>, UnsupportedError> {
            let Some(field) = header.iter().find(|field| field.has_name(name)) else { return Ok(None) };
            check_charsets(&header_value(field)?)?;
            let parsed = field.content_type();
            parsed.value().as_content_type().ok_or(MALFORMED_PART_ERROR)?;
            Ok(Some(parsed))
        };
        let content_type = with_parameters("Content-Type")?;
        let disposition = with_parameters("Content-Disposition")?;
        let media_type = match content_type.as_ref().and_then(|parsed| parsed.value().as_content_type()) {
            Some(given) => {
                format!("{}/{}", given.ctype(), given.subtype().ok_or(MALFORMED_PART_ERROR)?).to_ascii_lowercase()
            }
            None => "text/plain".to_owned(),
        };
        Ok(Self { header, body, media_type, content_type, disposition })
    }

    /// The parts between the delimiters of a multipart (RFC 2046 5.1.1).
    pub(super) fn children(&self) -> Result<Vec<Self>, UnsupportedError> {
        let delimiter = format!("--{}", self.content_type_parameter("boundary").ok_or(MALFORMED_PART_ERROR)?);
        let mut children = Vec::new();
        let mut child_start = None;
        let mut offset = 0;
        for line in self.body.split_inclusive(|byte| *byte == b'\n') {
            if let Some(rest @ (b"" | b"--")) = line.strip_prefix(delimiter.as_bytes()).map(<[u8]>::trim_ascii_end) {
                if let Some(start) = child_start {
                    let child: &[u8] = &self.body[start..offset];
                    // The line end before a delimiter belongs to the delimiter.
                    children.push(Self::parse(child.strip_suffix(b"\r\n").unwrap_or(child))?);
                }
                if rest == b"--" {
                    return Ok(children);
                }
                child_start = Some(offset + line.len());
            }
            offset += line.len();
        }
        // Readers accept a multipart without its last delimiter.
        children.push(Self::parse(&self.body[child_start.ok_or(MALFORMED_PART_ERROR)?..])?);
        Ok(children)
    }

    pub(super) fn header_field(&self, name: &str) -> Option<&HeaderField<'a>> {
        self.header.iter().find(|field| field.has_name(name))
    }

    pub(super) fn content_type(&self) -> Option<ContentType<'_>> {
        self.content_type.as_ref()?.value().as_content_type()
    }

    fn disposition(&self) -> Option<ContentType<'_>> {
        self.disposition.as_ref()?.value().as_content_type()
    }

    fn content_type_parameter(&self, name: &str) -> Option<&str> {
        self.content_type()?.attribute(name)
    }

    pub(super) fn is_attachment(&self) -> bool {
        self.disposition().is_some_and(|disposition| disposition.is_attachment())
    }

    pub(super) fn filename(&self) -> Option<&str> {
        let in_disposition = self.disposition().and_then(|disposition| disposition.attribute("filename"));
        in_disposition.or_else(|| self.content_type_parameter("name"))
    }

    /// The body without its transfer encoding.
    pub(super) fn decoded_bytes(&self) -> Result<Cow<'a, [u8]>, UnsupportedError> {
        let encoding =
            self.header_field("Content-Transfer-Encoding").map(|field| field.first_token().to_ascii_lowercase());
        match encoding.as_deref() {
            None | Some("7bit" | "8bit" | "binary") => Ok(Cow::Borrowed(self.body)),
            Some("base64") => MIME.decode(self.body).map(Cow::Owned).map_err(|_| MALFORMED_PART_ERROR),
            Some("quoted-printable") => qp::BODY.decode(self.body).map_err(|_| MALFORMED_PART_ERROR),
            Some(_) => Err(UnsupportedError("an unknown transfer encoding")),
        }
    }

    /// The body in UTF-8. `None` if it is empty.
    pub(super) fn decoded_text(&self) -> Result<Option<String>, UnsupportedError> {
        let has_parameter =
            |name, value| self.content_type_parameter(name).is_some_and(|given| given.eq_ignore_ascii_case(value));
        let mut text = decode_text(&self.decoded_bytes()?, self.content_type_parameter("charset").unwrap_or("utf-8"))?;
        if self.media_type == "text/plain" && has_parameter("format", "flowed") {
            text = flowed::join_lines(&text, has_parameter("delsp", "yes"));
        }
        Ok(Some(text).filter(|text| !text.is_empty()))
    }
}
