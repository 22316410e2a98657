//! Prepares a MIME message that the host has composed itself. The content is not changed. Headers that name hidden recipients are
//! removed, and the headers that every message needs are added. `postrider.sender_of_mime` refuses in SQL what this file refuses.

use std::collections::BTreeMap;

use chrono::{DateTime, Utc};
use postrider_actors::{DeliveryId, Reason};

use super::{MAX_LINE, Mailbox, Message, compose};
use crate::channels::mail::unsent::{INVALID_HEADER, INVALID_LINE};
use crate::identity::email_address::EmailAddress;

/// The first two name hidden recipients (RFC 5322 3.6.3). The last server of the route writes the third.
const REMOVED: [&str; 3] = ["bcc", "resent-bcc", "return-path"];

/// A finished message, split into its header fields and its body.
pub(in crate::channels::mail) struct Finished<'a> {
    fields: Vec<Field<'a>>,
    body: &'a [u8],
}

struct Field<'a> {
    name: &'a [u8],
    /// The first line begins with the name.
    lines: Vec<&'a [u8]>,
}

impl Field<'_> {
    fn is(&self, name: &str) -> bool {
        self.name.eq_ignore_ascii_case(name.as_bytes())
    }

    /// Reads one address, with or without a name. A list, a group or a comment is refused, because a mail client might
    /// show another address than the one that was checked.
    fn address(&self) -> Option<EmailAddress> {
        let unfolded = String::from_utf8(self.lines.concat()).ok()?.replace('\t', " ");
        EmailAddress::parse_with_name(unfolded.split_once(':')?.1).ok().map(|(_, address)| address)
    }

    fn value_bytes(&self) -> usize {
        self.lines.iter().map(|line| line.len()).sum::<usize>() - self.name.len() - ":".len()
    }
}

/// The headers `From` and `Sender` with nothing but their domains, which only the database can check.
pub(in crate::channels::mail) type Origin = BTreeMap<String, String>;

/// The reason why a message cannot be read.
#[derive(Clone, Copy)]
pub(in crate::channels::mail) enum Fault {
    NoHeader,
    /// SMTP cannot carry one of its lines.
    Line,
    Header,
}

impl From<Fault> for Reason {
    fn from(fault: Fault) -> Self {
        Self::declared(if matches!(fault, Fault::Line) { &INVALID_LINE } else { &INVALID_HEADER })
    }
}

fn without_bom(bytes: &[u8]) -> &[u8] {
    bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes)
}

/// Each line without its CRLF or LF.
fn lines(bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    bytes.split_inclusive(|byte| *byte == b'\n').map(without_end)
}

fn without_end(line: &[u8]) -> &[u8] {
    let line = line.strip_suffix(b"\n").unwrap_or(line);
    line.strip_suffix(b"\r").unwrap_or(line)
}

fn name_in(line: &[u8]) -> Option<&[u8]> {
    let name = &line[..line.iter().position(|byte| *byte == b':')?];
    (name.first()?.is_ascii_alphanumeric() && name.iter().all(u8::is_ascii_graphic)).then_some(name)
}

impl<'a> Finished<'a> {
    /// Lines may end in CRLF or LF. Parts with lines that are too long are encoded when the message is sent.
    pub(in crate::channels::mail) fn read(bytes: &'a [u8]) -> Result<Self, Fault> {
        let bytes = without_bom(bytes);
        name_in(bytes).ok_or(Fault::NoHeader)?;
        if lines(bytes).any(|line| line.contains(&0) || line.contains(&b'\r')) {
            return Err(Fault::Line);
        }
        let (mut fields, mut body) = (Vec::<Field<'a>>::new(), bytes);
        for whole in bytes.split_inclusive(|byte| *byte == b'\n') {
            body = &body[whole.len()..];
            match (without_end(whole), fields.last_mut()) {
                ([], _) => break,
                (line @ [b' ' | b'\t', ..], Some(field)) => field.lines.push(line),
                (line, _) => fields.push(Field { name: name_in(line).ok_or(Fault::Header)?, lines: vec![line] }),
            }
        }
        Ok(Self { fields, body })
    }

    /// Applies the rules of `postrider.send_mail` before a message is sealed.
    pub(in crate::channels::mail) fn origin(bytes: &'a [u8]) -> Result<Origin, &'static str> {
        // The sender takes more, because earlier releases sealed it: a CR at the very end, and long lines that it can encode.
        let has_bad_line = bytes.ends_with(b"\r") || lines(without_bom(bytes)).any(|line| line.len() > MAX_LINE);
        let read = match Self::read(bytes) {
            Ok(_) | Err(Fault::Header) if has_bad_line => Err(Fault::Line),
            read => read,
        };
        let finished = read.map_err(|fault| match fault {
            Fault::NoHeader => "the MIME message does not begin with a header: pass its bytes, not encoded again",
            Fault::Line => "the MIME message has a NUL, a lone CR or a line of over 998 bytes: encode its parts",
            Fault::Header => "the MIME message has a malformed header: put an empty line before the body",
        })?;
        let mut origin = Origin::new();
        for (name, mistake) in [
            ("Sender", "the header Sender of the MIME message is not one e-mail address: pass one, without comments"),
            ("From", "the header From of the MIME message is not one e-mail address: pass one, without comments"),
        ] {
            let is_long = finished.fields.iter().any(|field| field.is(name) && field.value_bytes() > MAX_LINE);
            let address = finished.address(name).ok().filter(|_| !is_long).ok_or(mistake)?;
            origin.extend(address.map(|address| (name.to_owned(), format!("a@{}", address.domain()))));
        }
        Ok(origin)
    }

    /// The address in the header `name`, if the message has that header.
    pub(in crate::channels::mail) fn address(&self, name: &str) -> Result<Option<EmailAddress>, Reason> {
        let mut named = self.fields.iter().filter(|field| field.is(name));
        match (named.next(), named.next()) {
            (None, _) => Ok(None),
            (Some(field), None) => field.address().map(Some).ok_or(Reason::InvalidAddress),
            _ => Err(Fault::Header.into()),
        }
    }

    /// Builds the message. `sender` stands in the envelope, and in `From` if the message has none.
    pub(in crate::channels::mail) fn message(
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
            ("From", compose::mailbox(sender, "From")?),
            ("Date", compose::date(date)?),
            ("Message-ID", compose::message_id(delivery, &sender.address)),
        ] {
            if !self.fields.iter().any(|field| field.is(name)) {
                end_line(&mut bytes, format!("{name}: {value}").as_bytes());
            }
        }
        let kept = self.fields.iter().filter(|field| !REMOVED.iter().any(|name| field.is(name)));
        kept.flat_map(|field| &field.lines).for_each(|line| end_line(&mut bytes, line));
        let needs_smtputf8 = !bytes.is_ascii() || sender.address.needs_smtputf8() || to.needs_smtputf8();
        end_line(&mut bytes, b"");
        // Room for a CR in lines of ordinary length, so that a large message is not moved while it grows.
        bytes.reserve(self.body.len() + self.body.len() / 32);
        lines(self.body).for_each(|line| end_line(&mut bytes, line));
        Ok(Message { from: sender.address.clone(), to: to.clone(), needs_smtputf8, bytes })
    }
}
