//! Makes a message of MIME that the host has finished. The content stays. Hidden recipients are removed, and the
//! headers that every message needs are added.

use chrono::{DateTime, Utc};
use postrider_actors::{DeliveryId, Reason};

use super::{Mailbox, Message, compose};
use crate::identity::email_address::EmailAddress;

/// The longest line, without its CRLF (RFC 5322 2.1.1).
const MAX_LINE: usize = 998;
/// The first two name hidden recipients (RFC 5322 3.6.3). The last server of the route writes the third.
const REMOVED: [&str; 3] = ["bcc", "resent-bcc", "return-path"];

/// A finished message, split into its header fields and the lines of its body.
pub(in crate::channels::mail) struct Finished<'a> {
    fields: Vec<Field<'a>>,
    body: Vec<&'a [u8]>,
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
}

impl<'a> Finished<'a> {
    /// Lines may end in CRLF or LF. `None` if the header is malformed, or if SMTP cannot carry a line.
    pub(in crate::channels::mail) fn read(bytes: &'a [u8]) -> Option<Self> {
        let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes);
        let lines = bytes.strip_suffix(b"\n").unwrap_or(bytes).split(|byte| *byte == b'\n');
        let mut lines = lines.map(|line| line.strip_suffix(b"\r").unwrap_or(line));
        if lines.clone().any(|line| line.len() > MAX_LINE || line.contains(&0) || line.contains(&b'\r')) {
            return None;
        }
        let mut fields: Vec<Field<'a>> = Vec::new();
        for line in lines.by_ref().take_while(|line| !line.is_empty()) {
            if matches!(line.first(), Some(b' ' | b'\t')) {
                fields.last_mut()?.lines.push(line);
                continue;
            }
            let name = &line[..line.iter().position(|byte| *byte == b':')?];
            if !name.first()?.is_ascii_alphanumeric() || !name.iter().all(u8::is_ascii_graphic) {
                return None;
            }
            fields.push(Field { name, lines: vec![line] });
        }
        (!fields.is_empty()).then(|| Self { fields, body: lines.collect() })
    }

    /// The address in the header `name`, if the message has that header.
    pub(in crate::channels::mail) fn address(&self, name: &str) -> Result<Option<EmailAddress>, Reason> {
        let mut named = self.fields.iter().filter(|field| field.is(name));
        match (named.next(), named.next()) {
            (None, _) => Ok(None),
            (Some(field), None) => field.address().map(Some).ok_or(Reason::InvalidAddress),
            _ => Err(Reason::InvalidMessage),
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
        self.body.iter().for_each(|line| end_line(&mut bytes, line));
        Ok(Message { from: sender.address.clone(), to: to.clone(), needs_smtputf8, bytes })
    }
}
