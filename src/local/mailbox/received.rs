//! A message that the mailbox accepted, with access to its header fields, text, HTML and links.

use linkify::{LinkFinder, LinkKind};
use mail_parser::{Message, MessageParser, PartKind, html_to_text};

/// A message that the mailbox accepted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Received {
    /// The envelope's sender.
    pub from: String,
    /// The envelope's recipient.
    pub to: String,
    /// Header and body as sent, without dot-stuffing.
    pub bytes: Vec<u8>,
    /// The number of the connection that delivered it, from 0.
    pub connection: usize,
}

impl Received {
    /// The whole message as text. Messages are ASCII.
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.bytes).into_owned()
    }

    /// The header as sent, line by line.
    pub fn header(&self) -> String {
        let message = String::from_utf8_lossy(&self.bytes);
        message.split("\r\n\r\n").next().unwrap_or_default().to_owned()
    }

    /// The value of a header field, unfolded (RFC 5322 2.2.3).
    pub fn field(&self, name: &str) -> Option<String> {
        let unfolded = self.header().replace("\r\n ", " ").replace("\r\n\t", " ");
        let mut fields = unfolded.split("\r\n").filter_map(|line| line.split_once(": "));
        fields.find(|(field, _)| field.eq_ignore_ascii_case(name)).map(|(_, value)| value.to_owned())
    }

    fn parse(&self) -> Option<Message<'_>> {
        MessageParser::default().parse(&self.bytes)
    }

    /// The decoded subject.
    pub fn subject(&self) -> Option<String> {
        self.parse()?.subject().map(str::to_owned)
    }

    /// The decoded plain text, with `\n` as line break. `None` if the mail has only HTML.
    pub fn plain_text(&self) -> Option<String> {
        let message = self.parse()?;
        let part = message.text_body().find(|part| matches!(part.kind(), PartKind::Text))?;
        Some(part.text()?.replace("\r\n", "\n"))
    }

    /// The decoded HTML, with `\n` as line break. `None` if the mail has only plain text.
    pub fn html(&self) -> Option<String> {
        let message = self.parse()?;
        let part = message.html_body().find(|part| matches!(part.kind(), PartKind::Html))?;
        Some(part.text()?.replace("\r\n", "\n"))
    }

    /// The URLs in the plain text, and then those that the HTML links to. Each is listed once, as a browser would
    /// request it.
    pub fn links(&self) -> Vec<String> {
        let text = self.plain_text().unwrap_or_default();
        let html = self.html().unwrap_or_default();
        // The finder would take a curly quote or the full stop of Japanese for a part of the link.
        let words = text.split(|c: char| !c.is_ascii() && !c.is_alphanumeric());
        let found = words.flat_map(|word| LinkFinder::new().kinds(&[LinkKind::Url]).links(word));
        let in_text = found.map(|link| link.as_str().to_owned());
        let mut links = Vec::new();
        for link in in_text.chain(extract_hrefs(&html)) {
            if !links.contains(&link) {
                links.push(link);
            }
        }
        links
    }
}

/// The `href` of each `<a>`, without the escapes of HTML.
fn extract_hrefs(html: &str) -> impl Iterator<Item = String> {
    html.split('<').filter_map(|tag| {
        let tag = tag.strip_prefix(['a', 'A']).filter(|rest| rest.starts_with(char::is_whitespace))?;
        let value = tag.to_ascii_lowercase().match_indices("href").find_map(|(at, name)| {
            let value = tag[at + name.len()..].trim_start().strip_prefix('=')?;
            tag[..at].ends_with(char::is_whitespace).then(|| value.trim_start())
        })?;
        let url = match value.chars().next()? {
            quote @ ('"' | '\'') => value[1..].split(quote).next()?,
            _ => value.split(|c: char| c.is_whitespace() || c == '>').next()?,
        };
        Some(html_to_text(url.trim()))
    })
}
