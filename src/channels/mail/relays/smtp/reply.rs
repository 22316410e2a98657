//! Parses a relay's replies (RFC 5321 4.2) byte by byte.

use postrider_actors::ReplyCode;
use postrider_actors::internal::EnhancedStatus;

use crate::channels::mail::relays::hint::{RefusalHint, WeakHintScanner, hint_of_status, parse_enhanced_status};

/// The most bytes of one reply, line ends included. A longer reply is malformed.
pub const MAX_REPLY_BYTES: usize = 128 * 1024;

/// The most lines of one reply. A reply with more is malformed.
pub const MAX_REPLY_LINES: usize = 100;

/// The most bytes of a line that are kept (RFC 5321 4.5.3.1.5). The rest of the line is read and dropped.
const MAX_KEPT_LINE_BYTES: usize = 510;

/// The most bytes that are kept of all lines but the last: mail-send accepts no more in one reply.
const MAX_KEPT_REPLY_BYTES: usize = 3 * 1024;

/// The codes whose text a client must read, so it is kept: capabilities, and the challenge of an AUTH.
const CODES_WITH_KEPT_TEXT: [u16; 2] = [250, 334];

/// The bytes are not a reply: no code from 200 to 599, codes that differ between lines, or over a limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct MalformedReplyError;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SmtpReply {
    pub(crate) code: ReplyCode,
    /// By its words, or else by its first enhanced status code. A dead address stays dead, whatever words it has.
    pub(crate) hint: Option<RefusalHint>,
    pub(crate) status: Option<EnhancedStatus>,
    pub(crate) is_from_exim: bool,
    /// The reply in the form that mail-send reads: CRLF after each line, a space after the last code, only printable
    /// ASCII. The text is dropped unless a client must read it.
    pub(crate) wire: Vec<u8>,
}

/// Reads one reply. A bare LF also ends a line, and the text may be any bytes.
#[derive(Default)]
pub(crate) struct ReplyReader {
    code: Option<u16>,
    status: Option<EnhancedStatus>,
    text_hint: Option<RefusalHint>,
    weak_hints: WeakHintScanner,
    is_from_exim: bool,
    wire: Vec<u8>,
    line: ReplyLine,
    lines: usize,
    bytes: usize,
}

#[derive(Default)]
struct ReplyLine {
    head: [u8; 4],
    length: usize,
    text: Vec<u8>,
}

impl ReplyReader {
    /// Takes the next byte. Returns the reply once its last line has ended.
    pub(crate) fn push(&mut self, byte: u8) -> Result<Option<SmtpReply>, MalformedReplyError> {
        self.bytes += 1;
        if self.bytes > MAX_REPLY_BYTES {
            return Err(MalformedReplyError);
        }
        if byte == b'\n' {
            return self.end_line();
        }
        self.line.push(byte)?;
        Ok(None)
    }

    /// Adds the finished line to its reply. Returns the reply if that was its last line.
    fn end_line(&mut self) -> Result<Option<SmtpReply>, MalformedReplyError> {
        let mut line = std::mem::take(&mut self.line);
        line.text.pop_if(|byte| *byte == b'\r');
        let (code, is_last) = line.code()?;
        self.lines += 1;
        if *self.code.get_or_insert(code) != code || self.lines > MAX_REPLY_LINES {
            return Err(MalformedReplyError);
        }

        // Stalwart's refusal to relay has the status for a domain that does not exist, so ignore that status.
        if !line.text.starts_with(b"5.1.2 Relay not allowed") {
            self.status = self.status.or_else(|| parse_enhanced_status(code, &line.text));
        }
        if code >= 400 {
            // The last line decides: Exim explains a refused sender with the words for a dead address first.
            self.text_hint = RefusalHint::from_reply_text(&line.text).or(self.text_hint);
            self.weak_hints.scan_line(&line.text);
        }
        // Operators often change the greeting, but hardly the reply to a message.
        self.is_from_exim |= line.text.starts_with(b"OK id=") || line.text.windows(4).any(|word| word == b"Exim");

        self.append_wire_line(code, is_last, &line.text);
        if !is_last {
            return Ok(None);
        }

        let code = ReplyCode::new(code).ok_or(MalformedReplyError)?;
        let wire = std::mem::take(&mut self.wire);
        let by_status = self.status.and_then(hint_of_status);
        // The text outranks the enhanced status, unless the status says that the mailbox does not exist.
        let by_text = self.text_hint.filter(|_| by_status != Some(RefusalHint::NoMailbox));
        let hint = by_text.or(by_status).or(self.weak_hints.hint());
        let reply = SmtpReply { code, hint, status: self.status, is_from_exim: self.is_from_exim, wire };
        *self = Self::default();
        Ok(Some(reply))
    }

    fn append_wire_line(&mut self, code: u16, is_last: bool, text: &[u8]) {
        let text = if CODES_WITH_KEPT_TEXT.contains(&code) { text } else { &[] };
        let is_kept = is_last || (!text.is_empty() && self.wire.len() + text.len() <= MAX_KEPT_REPLY_BYTES);
        if is_kept {
            self.wire.extend_from_slice(code.to_string().as_bytes());
            self.wire.push(if is_last { b' ' } else { b'-' });
            self.wire.extend(text.iter().map(|byte| if matches!(byte, b' '..=b'~') { *byte } else { b'?' }));
            self.wire.extend_from_slice(b"\r\n");
        }
    }
}

impl ReplyLine {
    fn push(&mut self, byte: u8) -> Result<(), MalformedReplyError> {
        let fits = match self.length {
            0 => matches!(byte, b'2'..=b'5'),
            1 | 2 => byte.is_ascii_digit(),
            3 => matches!(byte, b' ' | b'-' | b'\r'),
            _ => self.head[3] != b'\r', // a code and CR without LF
        };
        if !fits {
            return Err(MalformedReplyError);
        }
        match self.head.get_mut(self.length) {
            Some(slot) => *slot = byte,
            None if self.text.len() < MAX_KEPT_LINE_BYTES => self.text.push(byte),
            None => {}
        }
        self.length += 1;
        Ok(())
    }

    /// The code, and whether this is the reply's last line.
    fn code(&self) -> Result<(u16, bool), MalformedReplyError> {
        let [hundreds, tens, units, separator] = self.head;
        if self.length < 3 {
            return Err(MalformedReplyError);
        }
        let code = [hundreds, tens, units].iter().fold(0, |code, digit| code * 10 + u16::from(digit - b'0'));
        Ok((code, separator != b'-'))
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use smtp_proto::EhloResponse;
    use smtp_proto::response::parser::ResponseReceiver;

    use super::*;

    fn parse_reply(bytes: &[u8]) -> Result<Option<SmtpReply>, MalformedReplyError> {
        let mut reader = ReplyReader::default();
        for (index, byte) in bytes.iter().enumerate() {
            if let Some(reply) = reader.push(*byte)? {
                assert_eq!(index, bytes.len() - 1, "ended before the end");
                return Ok(Some(reply));
            }
        }
        Ok(None)
    }

    fn wire_form(bytes: &[u8]) -> Option<String> {
        parse_reply(bytes).ok().flatten().map(|reply| String::from_utf8_lossy(&reply.wire).into_owned())
    }

    #[test]
    fn c17_a_reply_ends_at_a_code_without_hyphen_and_keeps_one_code() {
        assert_eq!(wire_form(b"250-a\r\n250 b\r\n").as_deref(), Some("250-a\r\n250 b\r\n"));
        assert_eq!(wire_form(b"220-mx ESMTP\r\n220-no spam\r\n220 ok\r\n").as_deref(), Some("220 \r\n"));
        assert_eq!(parse_reply(b"220-mx\r\n521 5.7.1 blocked\r\n"), Err(MalformedReplyError));
        assert_eq!(parse_reply(b"250-a\r\n"), Ok(None));
    }

    #[test]
    fn c17_a_reply_is_bounded_in_lines_and_bytes() {
        let lines = |count: usize| [b"550-x\r\n".repeat(count - 1), b"550 x\r\n".to_vec()].concat();
        assert!(parse_reply(&lines(MAX_REPLY_LINES)).is_ok_and(|reply| reply.is_some()));
        assert_eq!(parse_reply(&lines(MAX_REPLY_LINES + 1)), Err(MalformedReplyError));
        let line = |length: usize| [b"550 ".to_vec(), vec![b'x'; length], b"\r\n".to_vec()].concat();
        assert_eq!(wire_form(&line(100_000)).as_deref(), Some("550 \r\n"));
        assert_eq!(parse_reply(&line(1_000_000)), Err(MalformedReplyError));
        let kept = wire_form(&[b"250 ".to_vec(), vec![b'x'; 100_000], b"\r\n".to_vec()].concat());
        assert_eq!(kept.map(|kept| kept.len()), Some("250 \r\n".len() + MAX_KEPT_LINE_BYTES));
        let many =
            [b"250-xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx\r\n".repeat(99), b"250 y\r\n".to_vec()];
        assert!(wire_form(&many.concat()).is_some_and(|kept| kept.len() < 4096 && kept.ends_with("250 y\r\n")));
    }

    #[test]
    fn c18_a_bare_code_is_a_reply_and_all_else_that_is_odd_is_malformed() {
        for (bytes, kept) in [
            (&b"250\r\n"[..], "250 \r\n"),
            (b"250\n", "250 \r\n"),
            (b"334\r\n", "334 \r\n"),
            (b"250 \xff\xfe\r\n", "250 ??\r\n"),
            (b"250 a\rb\r\n", "250 a?b\r\n"),
            (b"550 no\n", "550 \r\n"),
        ] {
            assert_eq!(wire_form(bytes).as_deref(), Some(kept), "{bytes:?}");
        }
        for bytes in [
            &b"25\r\n"[..],
            b"\r\n",
            b"\n",
            b"2500 x\r\n",
            b" 550 no\r\n",
            b"199 x\r\n",
            b"000 x\r\n",
            b"600 x\r\n",
            b"HTTP/1.1 400 Bad Request\r\n",
            b"SSH-2.0-x\r\n",
            b"250\rx\r\n",
            b"250\r\r\n",
            b"250_x\r\n",
            "\u{ff15}\u{ff15}\u{ff10} no\r\n".as_bytes(),
        ] {
            assert_eq!(parse_reply(bytes), Err(MalformedReplyError), "{bytes:?}");
        }
    }

    #[test]
    fn no_text_of_a_refusal_is_kept() {
        let refusal = b"550-5.1.1 <user@rcpt.example>: no such user\r\n550 \x1b[31mred\x07\r\n";
        assert_eq!(wire_form(refusal).as_deref(), Some("550 \r\n"));
    }

    /// The text of a line: any bytes, or something like an enhanced status code (RFC 3463 2).
    fn arbitrary_text() -> impl Strategy<Value = Vec<u8>> {
        let any_bytes = vec(any::<u8>().prop_filter("a line's end", |byte| *byte != b'\n'), 0..100);
        prop_oneof![any_bytes, vec(prop_oneof![b'0'..=b'9', Just(b'.')], 0..12), Just(vec![b'x'; 2000])]
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(128))]

        /// Any text of a relay reaches mail-send as one whole reply with the same code.
        #[test]
        fn whatever_comes_mail_send_reads_it_as_one_reply(
            code in prop_oneof![Just(250u16), Just(334), 200u16..600],
            others in vec(arbitrary_text(), 0..20),
            last in arbitrary_text(),
        ) {
            let line = |separator: &str, text: &[u8]| [code.to_string().as_bytes(), separator.as_bytes(), text, b"\r\n"].concat();
            let mut sent: Vec<u8> = others.iter().flat_map(|text| line("-", text)).collect();
            sent.extend(line(" ", &last));
            let reply = parse_reply(&sent).ok().flatten();
            prop_assert!(reply.is_some(), "{:?}", sent);
            let wire = reply.map(|reply| reply.wire).unwrap_or_default();
            let mut rest = wire.iter();
            let read_again = ResponseReceiver::default().parse(&mut rest).map(|response| response.code);
            prop_assert_eq!(read_again.ok(), Some(code));
            prop_assert_eq!(rest.len(), 0);
            if code == 250 {
                let mut rest = wire.iter();
                prop_assert!(EhloResponse::parse(&mut rest).is_ok());
                prop_assert_eq!(rest.len(), 0);
            }
        }

        #[test]
        fn no_bytes_make_the_reader_panic_or_keep_more_than_its_bounds(bytes in vec(any::<u8>(), 0..600)) {
            let mut reader = ReplyReader::default();
            for byte in bytes {
                match reader.push(byte) {
                    Ok(Some(reply)) => prop_assert!(reply.wire.len() < 4096),
                    Ok(None) => {}
                    Err(MalformedReplyError) => break,
                }
            }
        }
    }
}
