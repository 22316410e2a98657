//! Prepares a MIME message that the host has composed itself. The content is not changed. Headers that name hidden
//! recipients are removed, and the headers that every message needs are added. `postrider.sender_of_mime` refuses in
//! SQL what this file refuses.

use chrono::{DateTime, Utc};
use postrider_actors::{DeliveryId, Reason};

use super::{MAX_LINE_BYTES, Mailbox, Message, compose, literal_headers};
use crate::identity::email_address::EmailAddress;
use crate::model::error_kinds::{INVALID_HEADER, INVALID_LINE};

/// The first two name hidden recipients (RFC 5322 3.6.3). The last server of the route writes the third.
const STRIPPED_HEADERS: [&str; 3] = ["bcc", "resent-bcc", "return-path"];

/// A host's own MIME message, split into its header fields and its body.
pub(in crate::channels::mail) struct RawMessage<'a> {
    fields: Vec<RawHeader<'a>>,
    body: &'a [u8],
}

struct RawHeader<'a> {
    name: &'a [u8],
    /// The first line begins with the name.
    lines: Vec<&'a [u8]>,
}

impl RawHeader<'_> {
    fn has_name(&self, name: &str) -> bool {
        self.name.eq_ignore_ascii_case(name.as_bytes())
    }

    /// Reads one address, with or without a name. A list, a group or a comment is refused, because a mail client might
    /// show another address than the one that was checked.
    fn address(&self) -> Option<EmailAddress> {
        let unfolded = String::from_utf8(self.lines.concat()).ok()?.replace('\t', " ");
        EmailAddress::parse_with_name(unfolded.split_once(':')?.1).ok().map(|(_, address)| address)
    }

    fn value_len(&self) -> usize {
        self.lines.iter().map(|line| line.len()).sum::<usize>() - self.name.len() - ":".len()
    }
}

#[derive(Clone, Copy)]
pub(in crate::channels::mail) enum ParseMimeError {
    NoHeader,
    /// SMTP cannot carry one of its lines.
    InvalidLine,
    InvalidHeader,
}

impl From<ParseMimeError> for Reason {
    fn from(error: ParseMimeError) -> Self {
        Self::declared(if matches!(error, ParseMimeError::InvalidLine) { &INVALID_LINE } else { &INVALID_HEADER })
    }
}

fn without_bom(bytes: &[u8]) -> &[u8] {
    bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes)
}

/// Each line without its CRLF or LF.
fn split_lines(bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    bytes.split_inclusive(|byte| *byte == b'\n').map(without_line_end)
}

fn without_line_end(line: &[u8]) -> &[u8] {
    let line = line.strip_suffix(b"\n").unwrap_or(line);
    line.strip_suffix(b"\r").unwrap_or(line)
}

fn parse_header_name(line: &[u8]) -> Option<&[u8]> {
    let name = &line[..line.iter().position(|byte| *byte == b':')?];
    (name.first()?.is_ascii_alphanumeric() && name.iter().all(u8::is_ascii_graphic)).then_some(name)
}

impl<'a> RawMessage<'a> {
    /// Lines may end in CRLF or LF. Parts with lines that are too long are encoded when the message is sent.
    pub(in crate::channels::mail) fn parse(bytes: &'a [u8]) -> Result<Self, ParseMimeError> {
        let bytes = without_bom(bytes);
        parse_header_name(bytes).ok_or(ParseMimeError::NoHeader)?;
        if split_lines(bytes).any(|line| line.contains(&0) || line.contains(&b'\r')) {
            return Err(ParseMimeError::InvalidLine);
        }
        let mut fields = Vec::<RawHeader<'a>>::new();
        let mut body = bytes;
        for whole in bytes.split_inclusive(|byte| *byte == b'\n') {
            body = &body[whole.len()..];
            match (without_line_end(whole), fields.last_mut()) {
                ([], _) => break,
                (line @ [b' ' | b'\t', ..], Some(field)) => field.lines.push(line),
                (line, _) => fields.push(RawHeader {
                    name: parse_header_name(line).ok_or(ParseMimeError::InvalidHeader)?,
                    lines: vec![line],
                }),
            }
        }
        Ok(Self { fields, body })
    }

    /// Applies the rules of `postrider.send_mail` before a message is sealed.
    pub(in crate::channels::mail) fn check_before_sealing(bytes: &'a [u8]) -> Result<(), &'static str> {
        // This check is stricter than `parse`, which must accept what earlier releases sealed: a CR at the very end,
        // and long lines that can be encoded.
        let has_bad_line =
            bytes.ends_with(b"\r") || split_lines(without_bom(bytes)).any(|line| line.len() > MAX_LINE_BYTES);
        let parsed = match Self::parse(bytes) {
            Ok(_) | Err(ParseMimeError::InvalidHeader) if has_bad_line => Err(ParseMimeError::InvalidLine),
            parsed => parsed,
        };
        let raw = parsed.map_err(|error| match error {
            ParseMimeError::NoHeader => {
                "the MIME message does not begin with a header: pass its bytes, not encoded again"
            }
            ParseMimeError::InvalidLine => {
                "the MIME message has a NUL, a lone CR or a line of over 998 bytes: encode its parts"
            }
            ParseMimeError::InvalidHeader => {
                "the MIME message has a malformed header: put an empty line before the body"
            }
        })?;

        for (name, mistake) in [
            ("Sender", "the header Sender of the MIME message is not one e-mail address: pass one, without comments"),
            ("From", "the header From of the MIME message is not one e-mail address: pass one, without comments"),
        ] {
            let is_long = raw.fields.iter().any(|field| field.has_name(name) && field.value_len() > MAX_LINE_BYTES);
            if is_long || raw.header_address(name).is_err() {
                return Err(mistake);
            }
        }
        Ok(())
    }

    /// The address in the header `name`, if the message has that header.
    pub(in crate::channels::mail) fn header_address(&self, name: &str) -> Result<Option<EmailAddress>, Reason> {
        let mut named = self.fields.iter().filter(|field| field.has_name(name));
        match (named.next(), named.next()) {
            (None, _) => Ok(None),
            (Some(field), None) => field.address().map(Some).ok_or(Reason::InvalidAddress),
            _ => Err(ParseMimeError::InvalidHeader.into()),
        }
    }

    /// Builds the message. `sender` stands in the envelope, and in `From` if the message has none.
    pub(in crate::channels::mail) fn build_message(
        &self,
        delivery: DeliveryId,
        date: DateTime<Utc>,
        sender: &Mailbox,
        to: &EmailAddress,
    ) -> Result<Message, Reason> {
        let mut bytes = Vec::new();
        let end_line = |bytes: &mut Vec<u8>, line: &[u8]| {
            bytes.extend_from_slice(line);
            bytes.extend_from_slice(b"\r\n");
        };

        for (name, value) in [
            ("From", compose::format_mailbox(sender, "From")?),
            ("Date", compose::format_date(date)?),
            ("Message-ID", compose::format_message_id(delivery, &sender.address)),
        ] {
            if !self.fields.iter().any(|field| field.has_name(name)) {
                end_line(&mut bytes, format!("{name}: {value}").as_bytes());
            }
        }

        let kept = self.fields.iter().filter(|field| !STRIPPED_HEADERS.iter().any(|name| field.has_name(name)));
        // Decoding a header could break the host's own signature.
        let is_signed = self.fields.iter().any(|field| field.has_name("DKIM-Signature"));
        for field in kept {
            match literal_headers::decode_field(field.name, &field.lines) {
                Some(decoded) if !is_signed => end_line(&mut bytes, decoded.as_bytes()),
                _ => field.lines.iter().for_each(|line| end_line(&mut bytes, line)),
            }
        }
        let needs_smtputf8 = !bytes.is_ascii() || sender.address.needs_smtputf8() || to.needs_smtputf8();

        end_line(&mut bytes, b"");
        // Room for a CR in lines of ordinary length, so that a large message is not moved while it grows.
        bytes.reserve(self.body.len() + self.body.len() / 32);
        split_lines(self.body).for_each(|line| end_line(&mut bytes, line));
        Ok(Message { from: sender.address.clone(), to: to.clone(), needs_smtputf8, bytes })
    }
}
