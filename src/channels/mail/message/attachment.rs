//! A file in a composed message. `postrider.check_mail_attachments` has the same rules.

use std::fmt;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use mail_send::mail_builder::headers::content_type::ContentType;
use mail_send::mail_builder::headers::raw::Raw;
use mail_send::mail_builder::mime::MimePart;
use serde::{Deserialize, Serialize};

use super::{charset, check_header_text, header_text};

const MAX_ATTACHMENTS: usize = 100;
const MAX_FILENAME_BYTES: usize = 255;
const MAX_TYPE_OR_ID_BYTES: usize = 200;
/// RFC 2045 6.8.
const BASE64_LINE_LENGTH: usize = 76;
const DEFAULT_MEDIA_TYPE: &str = "application/octet-stream";

/// A file for [`Mail::with_attachment`](crate::channels::mail::Mail::with_attachment). `Debug` shows no part of it.
#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[must_use]
pub struct Attachment {
    filename: String,
    /// In base64, with or without line breaks.
    content: String,
    content_type: Option<String>,
    content_id: Option<String>,
}

impl Attachment {
    /// A file with a media type such as `application/pdf`.
    pub fn new(filename: impl Into<String>, content_type: impl Into<String>, content: impl AsRef<[u8]>) -> Self {
        let filename = filename.into();
        let content = BASE64_STANDARD.encode(content);
        Self { filename, content, content_type: Some(content_type.into()), content_id: None }
    }

    /// Makes it an image that the HTML shows with `<img src="cid:…">`.
    pub fn inline(self, content_id: impl Into<String>) -> Self {
        Self { content_id: Some(content_id.into()), ..self }
    }

    /// The size of the content in base64.
    pub(in crate::channels::mail) fn encoded_len(&self) -> usize {
        self.content.len()
    }

    /// Returns the first rule that one of the files breaks.
    pub(in crate::channels::mail) fn check_all(files: &[Self]) -> Result<(), &'static str> {
        if files.len() > MAX_ATTACHMENTS {
            return Err("a mail has at most 100 attachments: put them into an archive");
        }
        files.iter().try_for_each(Self::check)
    }

    fn check(&self) -> Result<(), &'static str> {
        if !(1..=MAX_FILENAME_BYTES).contains(&self.filename.len()) || check_header_text(&self.filename).is_err() {
            return Err("an attachment's filename is not usable: pass 1 to 255 bytes without a control character");
        }
        if self.parse_media_type().is_none() {
            return Err("an attachment's content_type is not a media type: pass one such as application/pdf");
        }
        let id = self.content_id.as_deref().unwrap_or_default();
        if id.len() > MAX_TYPE_OR_ID_BYTES || !id.bytes().all(|byte| byte.is_ascii_graphic() && !b"<>".contains(&byte))
        {
            return Err("an attachment's content_id is malformed: pass what follows cid: in the HTML, such as logo");
        }
        if !is_base64(&self.content) {
            return Err("an attachment's content is not base64");
        }
        Ok(())
    }

    /// The type and its parameters, if they are well-formed (RFC 2045 5.1).
    fn parse_media_type(&self) -> Option<(&str, Vec<(&str, &str)>)> {
        let given = self.content_type.as_deref().filter(|given| !given.is_empty()).unwrap_or(DEFAULT_MEDIA_TYPE);
        let mut parts = given.split(';');
        let name = parts.next()?.trim_end_matches(' ');
        let (kind, subtype) = name.split_once('/')?;
        if given.len() > MAX_TYPE_OR_ID_BYTES || given.ends_with(' ') || !is_token(kind) || !is_token(subtype) {
            return None;
        }
        // These two may not be in base64 (RFC 2045 6.4). Mail clients still open the file by its name.
        let is_composite = ["message", "multipart"].iter().any(|composite| kind.eq_ignore_ascii_case(composite));
        let parameters = parts.map(|parameter| {
            let (key, value) = parameter.trim_matches(' ').split_once('=')?;
            let quoted = value.strip_prefix('"').and_then(|value| value.strip_suffix('"'));
            let is_plain =
                |text: &&str| text.bytes().all(|byte| matches!(byte, b' '..=b'~') && !b"\"\\]".contains(&byte));
            let value = quoted.filter(is_plain).or(is_token(value).then_some(value))?;
            is_token(key).then_some((key, value))
        });
        Some((if is_composite { DEFAULT_MEDIA_TYPE } else { name }, parameters.collect::<Option<_>>()?))
    }

    /// The value of `Content-Type` for the file in these `lines`. The caller's parameters win.
    fn format_content_type(&self, lines: &str) -> String {
        let (kind, given) = self.parse_media_type().unwrap_or((DEFAULT_MEDIA_TYPE, Vec::new()));
        // A key may go on after a star (RFC 2231).
        let keys = || given.iter().filter_map(|(key, _)| key.split('*').next());
        let lacks = |wanted: &str| !keys().any(|key| key.eq_ignore_ascii_case(wanted));
        let is_text = kind.to_ascii_lowercase().starts_with("text/");
        let charset = if is_text && lacks("charset") { charset::detect_in_base64(lines) } else { None };
        let name = header_text::encode_parameter(&self.filename);
        let added = [charset.map(|charset| ("charset", charset)), lacks("name").then_some(("name", name.as_str()))];
        let parameters = given.iter().copied().chain(added.into_iter().flatten());
        parameters.fold(kind.to_owned(), |all, (key, value)| format!("{all}; {key}=\"{value}\""))
    }

    pub(super) fn is_inline(&self) -> bool {
        self.content_id.as_ref().is_some_and(|id| !id.is_empty())
    }

    /// The file stays in base64 and only gets new line breaks, so that a large one is not copied twice.
    pub(super) fn into_part(self) -> MimePart<'static> {
        let mut lines = String::with_capacity(
            self.content.len() / BASE64_LINE_LENGTH * (BASE64_LINE_LENGTH + 2) + BASE64_LINE_LENGTH,
        );
        let mut room = BASE64_LINE_LENGTH;
        for mut rest in self.content.split_ascii_whitespace() {
            while let Some((line, after)) = rest.split_at_checked(room).filter(|(_, after)| !after.is_empty()) {
                lines.extend([line, "\r\n"]);
                (rest, room) = (after, BASE64_LINE_LENGTH);
            }
            lines.push_str(rest);
            room = room.saturating_sub(rest.len());
        }
        let disposition = ContentType::new(if self.is_inline() { "inline" } else { "attachment" });
        let content_type = Raw::new(self.format_content_type(&lines));
        let part = MimePart::raw(lines)
            .header("Content-Type", content_type)
            .transfer_encoding("base64")
            .header("Content-Disposition", disposition.attribute("filename", self.filename));
        match self.content_id.filter(|id| !id.is_empty()) {
            Some(id) => part.cid(id),
            None => part,
        }
    }
}

fn is_token(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_graphic() && !b"()<>@,;:\\\"/[]?=".contains(&byte))
}

/// As PostgreSQL's `decode`, this allows white space and does not ask that unused bits are zero.
fn is_base64(text: &str) -> bool {
    let padded = text.trim_end_matches([' ', '\t', '\r', '\n']);
    let digits = padded.trim_end_matches('=');
    let padding = padded.len() - digits.len();
    let mut count = 0;
    for byte in digits.as_bytes() {
        match byte {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'+' | b'/' => count += 1,
            b' ' | b'\t' | b'\r' | b'\n' => {}
            _ => return false,
        }
    }
    padding <= 2 && (count + padding).is_multiple_of(4)
}

impl fmt::Debug for Attachment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Attachment").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn content_type_header(filename: &str, content_type: &str, content: &[u8]) -> String {
        let mut part = Vec::new();
        Attachment::new(filename, content_type, content).into_part().write_part(&mut part);
        let unfolded = String::from_utf8_lossy(&part).replace("\r\n ", " ");
        unfolded.lines().find_map(|line| line.strip_prefix("Content-Type: ")).unwrap_or_default().to_owned()
    }

    #[test]
    fn a_file_has_a_charset_only_if_its_caller_or_its_bytes_tell_it() {
        let long = "ü製".repeat(100).into_bytes();
        let cases: [(&str, &[u8], &str); 7] = [
            ("text/csv", &long, r#"text/csv; charset="utf-8""#),
            ("text/csv", &long[..long.len() - 1], "text/csv"),
            ("text/csv", b"J\xfcrgen", "text/csv"),
            ("text/csv", b"\xff\xfeJ\0", r#"text/csv; charset="utf-16""#),
            ("text/csv; Charset=windows-1252", b"Jo", r#"text/csv; Charset="windows-1252""#),
            ("TEXT/calendar; method=REQUEST", &long, r#"TEXT/calendar; method="REQUEST"; charset="utf-8""#),
            ("application/pdf", b"%PDF", "application/pdf"),
        ];
        for (given, content, expected) in cases {
            assert_eq!(content_type_header("a", given, content), format!("{expected}; name=\"a\""));
        }
    }

    #[test]
    fn the_name_of_a_file_also_stands_in_its_type_once() {
        assert_eq!(content_type_header("製粉所", "a/b", b""), r#"a/b; name="=?utf-8?B?6KO957KJ5omA?=""#);
        assert_eq!(content_type_header(r#"a"; b="\"#, "a/b", b""), r#"a/b; name="a\"; b=\"\\""#);
        assert_eq!(content_type_header("a", "a/b; NAME=c", b""), r#"a/b; NAME="c""#);
    }
}
