//! Encodes a finished message in short lines of 7 bits (RFC 6152 3, RFC 6376 5.3). A reader sees the same content.
//!
//! Only the parts that need it change. Content that is signed or malformed stays as it is, so the result may still have
//! 8 bits. The crate mail-parser repairs a malformed structure, so it is given only the headers.

mod header;
#[cfg(test)]
mod tests;

use encodify::base64::MIME;
use encodify::qp;
use mail_parser::ContentType;

use super::fields::{self, HeaderField};
use super::{MAX_LINE_BYTES, Message};

/// Parts that are nested deeper stay as they are.
const MAX_NESTING_DEPTH: usize = 20;
const TRANSFER_ENCODING_HEADER: &str = "Content-Transfer-Encoding";

impl Message {
    /// The message in 7 bits, as far as that is possible. `None` if there is nothing to encode, or if that would break
    /// a DKIM signature.
    pub(in crate::channels::mail) fn to_seven_bit(&self) -> Option<Self> {
        if is_seven_bit_safe(&self.bytes)
            || fields::split_message(&self.bytes).0.iter().any(|field| field.has_name("DKIM-Signature"))
        {
            return None;
        }
        // Room for base64, so that a large message is not moved while it grows.
        let mut bytes = Vec::with_capacity(MIME.encoded_len(self.bytes.len()));
        write_entity(&self.bytes, &EntityContext { is_message: true, ..EntityContext::default() }, &mut bytes);
        if !bytes.ends_with(b"\r\n") {
            bytes.extend_from_slice(b"\r\n");
        }
        let has_utf8_header = !fields::split_message(&bytes).0.iter().all(|field| field.raw.is_ascii());
        let needs_smtputf8 = has_utf8_header || self.from.needs_smtputf8() || self.to.needs_smtputf8();
        Some(Self { from: self.from.clone(), to: self.to.clone(), needs_smtputf8, bytes })
    }
}

/// Whether every relay carries these bytes unchanged.
fn is_seven_bit_safe(bytes: &[u8]) -> bool {
    let fits = |line: &[u8]| line.strip_suffix(b"\r").unwrap_or(line).len() <= MAX_LINE_BYTES;
    bytes.is_ascii() && bytes.split(|byte| *byte == b'\n').all(fits)
}

/// The surroundings of an entity, which is a message or a part (RFC 2045 2.4).
#[derive(Default)]
struct EntityContext {
    is_message: bool,
    /// In a digest, a part without a type is a message (RFC 2046 5.1.5).
    is_in_digest: bool,
    /// The start of a delimiter line, for each multipart around it.
    delimiters: Vec<String>,
    depth: usize,
}

/// Writes a message or one of its parts, with header and body. It is copied if it needs no change or allows none.
fn write_entity(entity: &[u8], context: &EntityContext, output: &mut Vec<u8>) {
    let (fields, body) = fields::split_message(entity);
    let is_malformed = |field: &HeaderField<'_>| !field.name.trim_ascii_end().iter().all(u8::is_ascii_graphic);
    if is_seven_bit_safe(entity) || context.depth > MAX_NESTING_DEPTH || fields.iter().any(is_malformed) {
        return output.extend_from_slice(entity);
    }

    let find_field = |name: &str| fields.iter().find(|field| field.has_name(name));
    let parsed_type = find_field("Content-Type").map(HeaderField::content_type);
    let content_type = parsed_type.as_ref().and_then(|parsed| parsed.value().as_content_type());
    let old_encoding = find_field(TRANSFER_ENCODING_HEADER).map(|field| field.first_token().to_ascii_lowercase());

    // Write the body first and insert the header before it, because the header names the body's new encoding.
    let start = output.len();
    let new_encoding = write_body(body, content_type, old_encoding.as_deref(), context, output);
    if new_encoding.is_none() {
        output.extend_from_slice(body);
    }

    let mut header = Vec::new();
    for field in fields.iter().filter(|field| new_encoding.is_none() || !field.has_name(TRANSFER_ENCODING_HEADER)) {
        header::write(field, &mut header);
    }
    if let Some(encoding) = new_encoding {
        if context.is_message && find_field("MIME-Version").is_none() {
            header.extend_from_slice(b"MIME-Version: 1.0\r\n");
        }
        if find_field("Content-Type").is_none() && !context.is_in_digest {
            // The default would be ASCII. RFC 1428 has the name for an unknown character set.
            let charset = if str::from_utf8(body).is_ok() { "utf-8" } else { "unknown-8bit" };
            header.extend(format!("Content-Type: text/plain; charset={charset}\r\n").bytes());
        }
        header.extend(format!("{TRANSFER_ENCODING_HEADER}: {encoding}\r\n").bytes());
    }

    header.extend_from_slice(b"\r\n");
    output.splice(start..start, header);
}

/// Writes a body and returns its new encoding. Writes nothing if the body has to stay as it is.
fn write_body(
    body: &[u8],
    content_type: Option<ContentType<'_>>,
    encoding: Option<&str>,
    context: &EntityContext,
    output: &mut Vec<u8>,
) -> Option<&'static str> {
    if is_seven_bit_safe(body) {
        return None;
    }

    let default_media_type = if context.is_in_digest { ("message", "rfc822") } else { ("text", "plain") };
    let media_type =
        content_type.map_or(default_media_type, |given| (given.ctype(), given.subtype().unwrap_or_default()));
    let inner =
        EntityContext { delimiters: context.delimiters.clone(), depth: context.depth + 1, ..EntityContext::default() };

    let start = output.len();
    match (media_type, encoding) {
        (("multipart", "signed"), _) => return None,
        (("multipart", subtype), _) => {
            let boundary = content_type?.attribute("boundary").filter(|boundary| !boundary.is_empty())?;
            write_parts(body, boundary, EntityContext { is_in_digest: subtype == "digest", ..inner }, output)?;
        }
        (_, Some("base64")) => return Some(write_base64(&MIME.decode(body).ok()?, output)),
        (_, Some("quoted-printable")) => return Some(write_base64(&qp::BODY.decode(body).ok()?, output)),
        (_, Some(other)) if !matches!(other, "7bit" | "8bit" | "binary") => return None,
        // Only the parts of an enclosed message may be encoded (RFC 2046 5.2.1), except by RFC 6532 3.5.
        (("message", "rfc822"), _) => write_entity(body, &EntityContext { is_message: true, ..inner }, output),
        (("message", subtype), _) if !subtype.starts_with("global") => return None,
        (("text", _), _) => return Some(write_text(body, context, output)),
        _ => return Some(write_base64(body, output)),
    }
    // Only a multipart or an enclosed message gets here. One of its parts may have had to keep its 8 bits.
    Some(if output[start..].is_ascii() { "7bit" } else { "8bit" })
}

/// Writes the body of a multipart (RFC 2046 5.1.1). `None` if it has no part.
fn write_parts(body: &[u8], boundary: &str, mut context: EntityContext, output: &mut Vec<u8>) -> Option<()> {
    let delimiter = format!("--{boundary}");
    context.delimiters.push(delimiter.clone());
    // Readers ignore the text before the first part and after the last, and it cannot be encoded.
    let write_outside = |text: &[u8], output: &mut Vec<u8>| {
        if is_seven_bit_safe(text) {
            output.extend_from_slice(text);
        }
    };

    let mut part_start = None;
    let mut line_end = 0;
    for line in body.split_inclusive(|byte| *byte == b'\n') {
        let line_start = line_end;
        line_end += line.len();
        let Some(after_delimiter @ (b"" | b"--")) = line.strip_prefix(delimiter.as_bytes()).map(<[u8]>::trim_ascii_end)
        else {
            continue;
        };

        match part_start.replace(line_end) {
            None => write_outside(&body[..line_start], output),
            // The line end before a delimiter belongs to the delimiter.
            Some(part_start) => {
                if let Some(part) = body[part_start..line_start].strip_suffix(b"\r\n") {
                    write_entity(part, &context, output);
                    output.extend_from_slice(b"\r\n");
                }
            }
        }
        output.extend_from_slice(line);
        if after_delimiter == b"--" {
            write_outside(&body[line_end..], output);
            return Some(());
        }
    }

    write_entity(&body[part_start?..], &context, output);
    Some(())
}

/// Writes a text in the shorter of the two encodings.
fn write_text(text: &[u8], context: &EntityContext, output: &mut Vec<u8>) -> &'static str {
    if qp::BODY.encoded_len_within(text, MIME.encoded_len(text.len())).is_some() {
        let start = output.len();
        qp::BODY.encode_append(text, output);
        // A soft line break can move a delimiter from the middle of a line to the start, where it would end the part.
        let is_delimiter =
            |line: &[u8]| context.delimiters.iter().any(|delimiter| line.starts_with(delimiter.as_bytes()));
        if !output[start..].split(|byte| *byte == b'\n').any(is_delimiter) {
            return "quoted-printable";
        }
        output.truncate(start);
    }
    write_base64(text, output)
}

fn write_base64(content: &[u8], output: &mut Vec<u8>) -> &'static str {
    MIME.encode_append(content, output);
    "base64"
}
