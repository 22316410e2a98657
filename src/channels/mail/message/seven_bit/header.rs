//! Encodes a header field that has UTF-8: text and names by RFC 2047, parameters such as a file name by RFC 2231.

use mail_parser::{ContentType, HeaderForm};
use percent_encoding::{NON_ALPHANUMERIC, percent_encode};

use crate::channels::mail::message::fields::HeaderField;
use crate::channels::mail::message::header_text;
use crate::identity::email_address::EmailAddress;

/// The fields beside those with `X-` whose value is any text.
const UNSTRUCTURED_HEADERS: [&str; 5] = ["subject", "comments", "content-description", "organization", "thread-topic"];
/// The fields whose address was checked against the allowed domains.
const SENDER_HEADERS: [&str; 2] = ["from", "sender"];
const ADDRESS_LIST_HEADERS: [&str; 3] = ["to", "cc", "reply-to"];
const HEADERS_WITH_PARAMETERS: [&str; 2] = ["content-type", "content-disposition"];
/// The characters in one section of a parameter's value. Some readers decode each section alone.
const PARAMETER_SECTION_CHARS: usize = 16;

/// Writes a field in ASCII, or as it is if it has no such form.
pub(super) fn write(field: &HeaderField<'_>, output: &mut Vec<u8>) {
    match encode_field(field) {
        Some(encoded) => output.extend_from_slice(encoded.as_bytes()),
        None => output.extend_from_slice(field.raw),
    }
    if !output.ends_with(b"\r\n") {
        output.extend_from_slice(b"\r\n");
    }
}

fn encode_field(field: &HeaderField<'_>) -> Option<String> {
    if field.raw.is_ascii() {
        return None;
    }
    let name = str::from_utf8(field.name).ok()?;
    let line = String::from_utf8(field.unfolded_value()).ok()?.replace('\t', " ");
    let lower = name.trim_end().to_ascii_lowercase();
    let value = match lower.as_str() {
        known if UNSTRUCTURED_HEADERS.contains(&known) || known.starts_with("x-") => {
            // This decodes the words that are encoded already.
            let text = HeaderForm::Text.parse(line.as_bytes());
            header_text::encode_unstructured(text.value().as_text()?, name).ok()?
        }
        known if SENDER_HEADERS.contains(&known) => {
            // Another parser might find another address.
            let (display_name, address) = EmailAddress::parse_with_name(&line).ok()?;
            encode_mailbox(display_name.as_deref(), &address, name)?
        }
        known if ADDRESS_LIST_HEADERS.contains(&known) => encode_address_list(field, name)?,
        known if HEADERS_WITH_PARAMETERS.contains(&known) => {
            encode_with_parameters(field.content_type().value().as_content_type()?)
        }
        _ => return None,
    };
    value.is_ascii().then(|| format!("{name}: {value}\r\n"))
}

fn encode_mailbox(display_name: Option<&str>, address: &EmailAddress, name: &str) -> Option<String> {
    header_text::encode_mailbox(display_name, &address.to_string(), name).ok()
}

fn encode_address_list(field: &HeaderField<'_>, name: &str) -> Option<String> {
    let parsed = HeaderForm::Addresses.parse(field.value);
    let list = parsed.value().as_address().filter(|list| !list.has_groups())?;
    let all =
        list.mailboxes().map(|entry| encode_mailbox(entry.name(), &EmailAddress::parse(entry.address()?).ok()?, name));
    Some(all.collect::<Option<Vec<_>>>()?.join(",\r\n "))
}

fn encode_with_parameters(given: ContentType<'_>) -> String {
    let mut value = given.subtype().map_or_else(|| given.ctype().to_owned(), |sub| format!("{}/{sub}", given.ctype()));
    for (name, text) in given.attributes() {
        if text.bytes().all(|byte| matches!(byte, b' '..=b'~')) {
            value += &format!(";\r\n {name}=\"{}\"", header_text::escape_quoted(text));
            continue;
        }
        for (number, section) in text.chars().collect::<Vec<_>>().chunks(PARAMETER_SECTION_CHARS).enumerate() {
            let charset = if number == 0 { "utf-8''" } else { "" };
            let section = String::from_iter(section);
            value +=
                &format!(";\r\n {name}*{number}*={charset}{}", percent_encode(section.as_bytes(), NON_ALPHANUMERIC));
        }
    }
    value
}
