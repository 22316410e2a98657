//! Mail whose content the host chooses: [`Mail`] and `postrider.send_mail` record the mail, and this module builds the message from
//! it.

mod arguments;
mod hidden;
mod parts;
mod record;

use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use chrono::{DateTime, Utc};
use postrider_actors::{DeliveryId, Lease, QueueError, Reason};
use serde::Deserialize;
use serde::de::IgnoredAny;
use uuid::Uuid;

use self::parts::{Parts, given};
pub use self::record::Mail;
use super::content::{NotRendered, Rendered};
use super::mailer::{SLOW_TO_BUILD, created_at};
use super::message::finished::Finished;
use super::message::{compose_with, extra_headers};
use super::post::{Prepared, delay_of};
use super::unsent::{
    BROKEN_SEAL, ERASED, INVALID_CONTENT, INVALID_HEADER, MISSING_SEAL_KEY, MISSING_TEMPLATE, NoMessage,
    TEMPLATE_FIELDS,
};
use super::{ComposeError, Draft, EmailAddress, Mailbox, Mailer, Message};
use crate::keys::seal_key::{SealKey, Unopened};
use crate::queue::Reads;

/// The first byte inside a seal or a body says what follows.
const MIME: u8 = b'M';
const JSON: u8 = b'J';

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Payload {
    #[serde(rename = "account")]
    _account: IgnoredAny,
    message: Stored,
}

/// The message as `postrider.send_mail` stores it.
#[derive(Deserialize)]
struct Stored {
    kind: String,
    address: String,
    sender: Option<String>,
    /// All recipients of a sealed mail, as the host passed them.
    #[serde(default)]
    recipients: Vec<String>,
    /// Empty if the sealed content is in a body.
    sealed: Option<String>,
    mime: Option<String>,
    /// The row of `postrider.bodies` that has the content.
    body: Option<Uuid>,
    #[serde(flatten)]
    parts: serde_json::Map<String, serde_json::Value>,
}

/// The values that all kinds of content need for their message.
struct Envelope<'a> {
    mailer: &'a Mailer,
    delivery: DeliveryId,
    recorded_at: DateTime<Utc>,
    delay: Duration,
    sender: Option<Mailbox>,
    to: EmailAddress,
}

/// Reads the body of a delivery's mail if it has one, and makes the message.
pub(super) async fn prepare(mailer: &Arc<Mailer>, reads: &Reads, lease: &Lease) -> Result<Prepared, QueueError> {
    let (delivery, delay) = (lease.delivery.id, delay_of(reads, lease));
    let Some(stored) = Stored::read(&lease.delivery.payload) else {
        return Ok(Prepared::Message(Err(NoMessage::Unreadable)));
    };
    let body = match stored.body {
        None => None,
        Some(id) => match reads.read_body(id).await? {
            None => return Ok(Prepared::Message(Err((&ERASED).into()))),
            body => body,
        },
    };
    let stored_bytes = lease.delivery.payload.len() + body.as_ref().map_or(0, Vec::len);
    // A template can turn a few fields into a large mail.
    let bytes = if stored.parts.contains_key("template") { stored_bytes.max(SLOW_TO_BUILD) } else { stored_bytes };
    let build = move |mailer: &Mailer| message(mailer, delivery, delay, stored, body);
    Ok(Prepared::Message(mailer.build(bytes, build).await))
}

impl Stored {
    /// Drops the error of parsing, because it may quote the content.
    fn read(payload: &str) -> Option<Self> {
        Some(serde_json::from_str::<Payload>(payload).ok()?.message).filter(|stored| stored.kind == "mail")
    }
}

/// Builds and signs the message of a payload. Every attempt builds the same bytes, unless a template has changed.
fn message(
    mailer: &Mailer,
    delivery: DeliveryId,
    delay: Duration,
    stored: Stored,
    body: Option<Vec<u8>>,
) -> Result<Message, NoMessage> {
    let envelope = Envelope {
        mailer,
        delivery,
        recorded_at: created_at(delivery).ok_or(NoMessage::Unreadable)?,
        delay,
        sender: stored.sender.as_deref().map(mailbox).transpose()?,
        to: mailbox(&stored.address)?.address,
    };
    let content = match (&stored.sealed, body, &stored.mime) {
        (Some(_), Some(body), _) => envelope.open(&stored, body)?,
        (Some(sealed), None, _) => envelope.open(&stored, decoded(sealed)?)?,
        (None, Some(body), _) => body,
        (None, None, Some(mime)) => return envelope.finished(decoded(mime)?, 0),
        // An older release retries a delivery without asking whether it was erased. A template's name outlasts the seal.
        (None, None, None) if stored.parts.keys().all(|name| name == "template") => return Err((&ERASED).into()),
        (None, None, None) => {
            return envelope.composed(serde_json::from_value(stored.parts.into()).map_err(|_| NoMessage::Unreadable)?);
        }
    };
    match content.split_first() {
        Some((&MIME, _)) => envelope.finished(content, 1),
        Some((&JSON, json)) => {
            let parts = serde_json::from_slice(json).map_err(|_| &INVALID_CONTENT)?;
            drop(content);
            envelope.composed(parts)
        }
        _ => Err((&INVALID_CONTENT).into()),
    }
}

fn decoded(base64: &str) -> Result<Vec<u8>, NoMessage> {
    BASE64_STANDARD.decode(base64).map_err(|_| NoMessage::Unreadable)
}

fn mailbox(text: &str) -> Result<Mailbox, Reason> {
    let (name, address) = EmailAddress::parse_with_name(text)?;
    Ok(Mailbox { name, address })
}

impl Envelope<'_> {
    fn open(&self, stored: &Stored, sealed: Vec<u8>) -> Result<Vec<u8>, NoMessage> {
        // The seal binds the list, and this binds the delivery's own address to it.
        if !stored.recipients.iter().any(|one| mailbox(one).is_ok_and(|one| one.address == self.to)) {
            return Err((&BROKEN_SEAL).into());
        }
        let keys = &self.mailer.seal_keys;
        SealKey::open(keys, stored.sender.as_deref(), &stored.recipients, sealed).map_err(|why| match why {
            Unopened::MissingKey(id) => NoMessage::Missing(
                &MISSING_SEAL_KEY,
                format!("add the key with the id {id}; in Rust, to Settings.seal_keys or Mailer::with_seal_keys"),
            ),
            Unopened::OtherVersion => NoMessage::Unreadable,
            Unopened::Broken => (&BROKEN_SEAL).into(),
        })
    }

    fn composed(&self, parts: Parts) -> Result<Message, NoMessage> {
        parts.check_for_cause().map_err(|(cause, _)| cause)?;
        let from = self.sender.as_ref().unwrap_or(&self.mailer.from);
        self.mailer.allow(&from.address)?;
        let reply_to = given(&parts.reply_to).map(mailbox).transpose()?;
        let Parts { subject, text, html, headers, template, fields, language, attachments, .. } = parts;
        let Rendered { subject, text, html } = match template {
            Some(name) => {
                let (fields, language) = (fields.unwrap_or_default(), language.unwrap_or_default());
                self.mailer.renderer.render_fields(&name, &fields, &language, self.recorded_at).map_err(unrendered)?
            }
            None => Rendered {
                subject: subject.unwrap_or_default(),
                text: text.unwrap_or_default(),
                html: html.unwrap_or_default(),
            },
        };
        let draft = Draft {
            delivery: self.delivery,
            date: self.recorded_at + self.delay,
            from,
            reply_to: reply_to.as_ref(),
            to: &self.to,
            subject: &subject,
            text: &text,
            html: &html,
            unsubscribe: None,
        };
        let headers = headers.unwrap_or_default();
        let headers = extra_headers::encoded(&headers).ok_or(&INVALID_HEADER)?;
        let message = compose_with(&draft, &headers, attachments.unwrap_or_default()).map_err(ComposeError::cause)?;
        Ok(self.mailer.sign(message, &from.address)?)
    }

    /// Makes the message of the MIME that begins at `start`.
    fn finished(&self, content: Vec<u8>, start: usize) -> Result<Message, NoMessage> {
        let finished = Finished::read(&content[start..]).map_err(Reason::from)?;
        let author = finished.address("From")?;
        let of_author = author.clone().map(|address| Mailbox { name: None, address });
        let sender = self.sender.as_ref().or(of_author.as_ref()).unwrap_or(&self.mailer.from);
        let (author, agent) = (author.as_ref().unwrap_or(&sender.address), finished.address("Sender")?);
        for address in [author, &sender.address].into_iter().chain(&agent) {
            self.mailer.allow(address)?;
        }
        let message = finished.message(self.delivery, self.recorded_at + self.delay, sender, &self.to)?;
        // Signing may encode the message, which would be a third copy.
        drop(content);
        Ok(self.mailer.sign(message, author)?)
    }
}

fn unrendered(why: NotRendered) -> NoMessage {
    match why {
        NotRendered::NoTemplate => NoMessage::Missing(
            &MISSING_TEMPLATE,
            "add it to the folder; in Rust, that is Settings.mail_templates".to_owned(),
        ),
        NotRendered::Fields => (&TEMPLATE_FIELDS).into(),
    }
}

/// The entry point of `fuzz/`, compiled only for it: the message of a payload, if one can be made.
#[cfg(fuzzing)]
pub fn fuzzed_message(mailer: &Mailer, delivery: DeliveryId, payload: &str) -> Option<Message> {
    message(mailer, delivery, Duration::ZERO, Stored::read(payload)?, None).ok()
}
