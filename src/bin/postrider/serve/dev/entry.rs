//! An entry of the inbox: an e-mail, an HTTP request, or a delivery that did not arrive.

use std::borrow::Cow;

use axum::http::request::Parts;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use chrono::{DateTime, Utc};
use mail_parser::{Header, Message, MessageParser, MessagePart, PartKind};
use postrider::local::mailbox::Received;
use postrider_actors::Reason;
use serde::Serialize;
use serde_json::Value;
use uuid::Uuid;

use crate::shell::escape_controls;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum EntryKind {
    Mail,
    Request,
    /// Not sent, because the receiver is on another machine.
    Refused,
    /// Another attempt follows.
    Retrying,
    Failed,
}

/// The part of an entry that the list shows.
#[derive(Serialize)]
pub(super) struct EntrySummary {
    pub(super) id: Uuid,
    kind: EntryKind,
    at: DateTime<Utc>,
    /// The recipient of an e-mail, the path of a request, or the owner of another delivery.
    to: String,
    subject: String,
}

#[derive(Serialize)]
pub(super) struct DevInboxEntry {
    #[serde(flatten)]
    pub(super) summary: EntrySummary,
    from: Option<String>,
    headers: Vec<(String, String)>,
    text: Option<String>,
    html: Option<String>,
    attachments: Vec<String>,
    /// The bytes of each attachment.
    attachment_sizes: Vec<usize>,
    /// The error of a delivery that did not arrive, as in `last_error`. `text` has it in words.
    error: Option<String>,
    /// The id of the delivery, if the message shows it.
    delivery: Option<Uuid>,
    /// An e-mail as it was sent, or the body of a request.
    #[serde(skip)]
    pub(super) raw: Vec<u8>,
}

impl DevInboxEntry {
    fn new(kind: EntryKind, to: String, subject: String) -> Self {
        let summary = EntrySummary { id: Uuid::now_v7(), kind, at: Utc::now(), to, subject };
        Self {
            summary,
            from: None,
            headers: Vec::new(),
            text: None,
            html: None,
            attachments: Vec::new(),
            attachment_sizes: Vec::new(),
            error: None,
            delivery: None,
            raw: Vec::new(),
        }
    }

    pub(super) fn from_mail(received: Received) -> Self {
        let mut entry = Self::new(EntryKind::Mail, received.to.clone(), String::new());
        if let Some(message) = MessageParser::default().parse(&received.bytes) {
            let name = |part: MessagePart<'_>| part.attachment_name().unwrap_or("attachment").to_owned();
            entry.summary.subject = message.subject().unwrap_or_default().to_owned();
            entry.from = format_sender(&message);
            entry.headers = message.headers().iter().map(unfold_header).collect();
            entry.text = received.plain_text();
            entry.html = received.html();
            entry.attachments = list_files(&message).map(name).collect();
            entry.attachment_sizes = list_files(&message).map(|part| part.decoded_len()).collect();
            entry.delivery = message.message_id().and_then(|id| id.split('@').next()?.parse().ok());
        }
        Self { raw: received.bytes, ..entry }
    }

    pub(super) fn from_request(head: &Parts, body: Vec<u8>) -> Self {
        let header = |name: &str| head.headers.get(name).and_then(|value| value.to_str().ok());
        let json: Value = serde_json::from_slice(&body).unwrap_or_default();
        let subject = match json.get("type").and_then(Value::as_str) {
            Some(event) => event.to_owned(),
            None if body.starts_with(b"logout_token=") => "Logout".to_owned(),
            None if header("content-type") == Some("application/secevent+jwt") => "Security event".to_owned(),
            None => format!("{} request", head.method),
        };
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        Self {
            headers: head.headers.iter().map(|(name, value)| (name.to_string(), text(value.as_bytes()))).collect(),
            text: Some(text(&body)),
            delivery: header("webhook-id").and_then(|id| id.parse().ok()),
            raw: body,
            ..Self::new(EntryKind::Request, head.uri.to_string(), subject)
        }
    }

    pub(super) fn from_failure(
        kind: EntryKind,
        delivery: Uuid,
        to: String,
        what: String,
        error: Reason,
        description: String,
    ) -> Self {
        let error = Some(error.to_string());
        let text = Some(description);
        let delivery = Some(delivery);
        Self { error, text, delivery, ..Self::new(kind, to, what) }
    }

    /// The delivery, if this entry says that it did not arrive.
    pub(super) fn failed_delivery(&self) -> Option<Uuid> {
        self.error.as_ref().and(self.delivery)
    }

    /// Whether both say the same about the same delivery.
    pub(super) fn is_duplicate_of(&self, other: &Self) -> bool {
        (self.summary.kind, &self.error, self.delivery) == (other.summary.kind, &other.error, other.delivery)
    }

    /// A line for the terminal. It has no subject of an e-mail and no query, because they may contain a code.
    pub(super) fn format_line(&self) -> String {
        let to = escape_controls(&self.summary.to);
        let what = escape_controls(&self.summary.subject);
        let error = self.error.as_deref().unwrap_or_default();
        let description = self.text.as_deref().unwrap_or_default();
        let failure = |state| format!("{what} to {to} {state} ({error}): {description}");
        match self.summary.kind {
            EntryKind::Mail => format!("caught an e-mail to {to}"),
            EntryKind::Request => format!("caught a request to {}", to.split('?').next().unwrap_or_default()),
            EntryKind::Refused => format!("a delivery to {to} was not sent: {description}"),
            EntryKind::Retrying => failure("is tried again"),
            EntryKind::Failed => failure("failed"),
        }
    }

    /// The HTML for the frame: with its own images inside, and with links that open in a new tab.
    pub(super) fn html_for_iframe(&self) -> Option<String> {
        let mut html = open_links_in_new_tabs(&without_link_elements(self.html.as_deref()?));
        let message = MessageParser::default().parse(&self.raw)?;
        let mut images: Vec<_> = list_files(&message).filter_map(|part| Some((part.content_id()?, part))).collect();
        // One id may be the start of another.
        images.sort_by_key(|(id, _)| std::cmp::Reverse(id.len()));
        for (id, part) in images {
            let subtype = part.content_type().and_then(|kind| kind.subtype()).unwrap_or("png");
            let data = format!("data:image/{subtype};base64,{}", BASE64_STANDARD.encode(part.decoded()));
            html = html.replace(&format!("cid:{id}"), &data);
        }
        Some(html)
    }

    pub(super) fn attachment(&self, index: u32) -> Option<Vec<u8>> {
        let message = MessageParser::default().parse(&self.raw).filter(|_| self.summary.kind == EntryKind::Mail)?;
        list_files(&message).nth(index as usize).map(|part| part.decoded().into_owned())
    }
}

/// The attachments, and the images that a reader shows between the texts.
fn list_files<'m>(message: &'m Message<'_>) -> impl Iterator<Item = MessagePart<'m>> {
    let is_file = |part: &MessagePart<'_>| {
        part.is_attachment() || matches!(part.kind(), PartKind::Binary | PartKind::InlineBinary)
    };
    message.root().parts().filter(is_file)
}

fn unfold_header(header: Header<'_>) -> (String, String) {
    let value = String::from_utf8_lossy(header.raw_value());
    (header.raw_name().to_owned(), value.split_whitespace().collect::<Vec<_>>().join(" "))
}

fn format_sender(message: &Message<'_>) -> Option<String> {
    let from = message.from()?.first()?;
    let address = from.address()?;
    Some(from.name().map_or_else(|| address.to_owned(), |name| format!("{name} <{address}>")))
}

/// Browsers connect to the host of `<link rel="preconnect">` whatever the content security policy says.
fn without_link_elements(html: &str) -> String {
    let is_link = |rest: &str| rest.get(..4).is_some_and(|name| name.eq_ignore_ascii_case("link"));
    let pieces = html.split('<').enumerate().map(|(index, rest)| match index > 0 && is_link(rest) {
        true => Cow::Owned(format!("wbr data-{rest}")),
        false => Cow::Borrowed(rest),
    });
    pieces.collect::<Vec<_>>().join("<")
}

/// The frame may not load another page. A `<base>` would not override a link's own target, but of two attributes with
/// one name, a browser takes the first.
fn open_links_in_new_tabs(html: &str) -> String {
    let pieces = html.split('<').enumerate().map(|(index, rest)| {
        let (name, attributes) = rest.split_at(rest.find(char::is_whitespace).unwrap_or_default());
        let is_link = index > 0 && ["a", "area"].iter().any(|link| name.eq_ignore_ascii_case(link));
        if is_link { Cow::Owned(format!("{name} target=_blank{attributes}")) } else { Cow::Borrowed(rest) }
    });
    pieces.collect::<Vec<_>>().join("<")
}
