//! Mail whose content the host chooses: [`Mail`] and `postrider.send_mail` record the mail, and this module builds the
//! message from it.

mod arguments;
mod parts;
mod record;
mod seal_checks;
#[cfg(feature = "embed")]
pub(super) mod waiting;

use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use chrono::{DateTime, Utc};
use postrider_actors::{DeliveryId, Lease, QueueError, Reason};
use serde::Deserialize;
use serde::de::IgnoredAny;
use uuid::Uuid;

use self::parts::{MailParts, non_empty};
pub use self::record::Mail;
use super::content::{RenderFieldsError, Rendered};
use super::mailer::{MIN_THREADED_BUILD_BYTES, delivery_created_at};
use super::message::raw_mime::RawMessage;
use super::message::{compose_with_extras, extra_headers};
use super::transport::{MailTransport, PreparedMail, date_header_delay};
use super::unsent::BuildMessageError;
use super::{ComposeError, Draft, EmailAddress, Mailbox, Mailer, Message};
use crate::keys::seal_key::{DecryptError, SealKey};
use crate::model::error_kinds::{
    BROKEN_SEAL, ERASED, INVALID_CONTENT, INVALID_HEADER, MISSING_SEAL_KEY, MISSING_TEMPLATE, TEMPLATE_FIELDS,
};
use crate::queue::MEDIUM_BODY_BYTES;

/// The first byte inside a seal or a body says what follows.
const MIME_CONTENT_TAG: u8 = b'M';
const JSON_CONTENT_TAG: u8 = b'J';

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct CustomMailPayload {
    #[serde(rename = "account")]
    _account: IgnoredAny,
    message: StoredMail,
}

/// The message as `postrider.send_mail` stores it.
#[derive(Deserialize)]
struct StoredMail {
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
struct MessageContext<'a> {
    mailer: &'a Mailer,
    delivery: DeliveryId,
    recorded_at: DateTime<Utc>,
    delay: Duration,
    sender: Option<Mailbox>,
    to: EmailAddress,
}

/// Reads the body of a delivery's mail if it has one, and makes the message.
pub(super) async fn prepare_custom_mail(transport: &MailTransport, lease: &Lease) -> Result<PreparedMail, QueueError> {
    let MailTransport { mailer, reads, file_reads, .. } = transport;
    let delivery = lease.delivery.id;
    let delay = date_header_delay(lease);
    let Some(stored) = StoredMail::from_payload(&lease.delivery.payload) else {
        return Ok(PreparedMail::Message(Err(BuildMessageError::UnreadablePayload)));
    };

    let body = match stored.body {
        None => None,
        Some(id) if lease.facts.body_bytes <= MEDIUM_BODY_BYTES => reads.read_body(id).await?,
        Some(id) => match file_reads.read_in_turn(reads.read_body(id)).await {
            Ok(body) => body?,
            Err(error) => return Ok(PreparedMail::Message(Err(BuildMessageError::Overloaded(error)))),
        },
    };
    if stored.body.is_some() && body.is_none() {
        return Ok(PreparedMail::Message(Err((&ERASED).into())));
    }

    let stored_bytes = lease.delivery.payload.len() + body.as_ref().map_or(0, Vec::len);
    // A template can turn a few fields into a large mail.
    let bytes =
        if stored.parts.contains_key("template") { stored_bytes.max(MIN_THREADED_BUILD_BYTES) } else { stored_bytes };
    let build = move |mailer: &Mailer| build_message(mailer, delivery, delay, stored, body);
    Ok(PreparedMail::Message(mailer.build_or_offload(bytes, build).await))
}

impl StoredMail {
    /// Drops the error of parsing, because it may quote the content.
    fn from_payload(payload: &str) -> Option<Self> {
        Some(serde_json::from_str::<CustomMailPayload>(payload).ok()?.message).filter(|stored| stored.kind == "mail")
    }
}

/// Builds and signs the message of a payload. Every attempt builds the same bytes, unless a template has changed.
fn build_message(
    mailer: &Mailer,
    delivery: DeliveryId,
    delay: Duration,
    stored: StoredMail,
    body: Option<Vec<u8>>,
) -> Result<Message, BuildMessageError> {
    let context = MessageContext {
        mailer,
        delivery,
        recorded_at: delivery_created_at(delivery).ok_or(BuildMessageError::UnreadablePayload)?,
        delay,
        sender: stored.sender.as_deref().map(parse_mailbox).transpose()?,
        to: parse_mailbox(&stored.address)?.address,
    };

    // The content is in `body`, a row of `postrider.bodies`, or else in the payload. Inside a seal or a body, a
    // leading tag names the format. Plain content in the payload has no tag, and is built at once.
    let content = match (&stored.sealed, body, &stored.mime) {
        (Some(_), Some(body), _) => context.unseal(&stored, body)?,
        (Some(sealed), None, _) => context.unseal(&stored, decode_base64(sealed)?)?,
        (None, Some(body), _) => body,
        (None, None, Some(mime)) => {
            let mime_start = 0;
            return context.build_from_mime(decode_base64(mime)?, mime_start);
        }
        // A replica of 0.11.0 can retry a delivery whose content was erased. Erasing leaves at most the template's
        // name.
        (None, None, None) if stored.parts.keys().all(|name| name == "template") => return Err((&ERASED).into()),
        (None, None, None) => {
            return context.build_from_parts(
                serde_json::from_value(stored.parts.into()).map_err(|_| BuildMessageError::UnreadablePayload)?,
            );
        }
    };

    match content.split_first() {
        Some((&MIME_CONTENT_TAG, _)) => {
            let after_tag = 1;
            context.build_from_mime(content, after_tag)
        }
        Some((&JSON_CONTENT_TAG, json)) => {
            let parts = serde_json::from_slice(json).map_err(|_| &INVALID_CONTENT)?;
            drop(content);
            context.build_from_parts(parts)
        }
        _ => Err((&INVALID_CONTENT).into()),
    }
}

fn decode_base64(base64: &str) -> Result<Vec<u8>, BuildMessageError> {
    BASE64_STANDARD.decode(base64).map_err(|_| BuildMessageError::UnreadablePayload)
}

fn parse_mailbox(text: &str) -> Result<Mailbox, Reason> {
    let (name, address) = EmailAddress::parse_stored(text)?;
    Ok(Mailbox { name, address })
}

impl MessageContext<'_> {
    fn unseal(&self, stored: &StoredMail, sealed: Vec<u8>) -> Result<Vec<u8>, BuildMessageError> {
        // The seal binds the list, and this binds the delivery's own address to it.
        if !stored
            .recipients
            .iter()
            .any(|recipient| parse_mailbox(recipient).is_ok_and(|recipient| recipient.address == self.to))
        {
            return Err((&BROKEN_SEAL).into());
        }
        let keys = &self.mailer.seal_keys;
        SealKey::open_mail(keys, stored.sender.as_deref(), &stored.recipients, sealed).map_err(|error| match error {
            DecryptError::MissingKey(id) => BuildMessageError::MissingSetting(
                &MISSING_SEAL_KEY,
                format!("add the key with the id {id}; in Rust, to Settings.seal_keys or Mailer::with_seal_keys"),
            ),
            DecryptError::UnknownVersion => BuildMessageError::UnreadablePayload,
            DecryptError::AuthenticationFailed => (&BROKEN_SEAL).into(),
        })
    }

    fn build_from_parts(&self, parts: MailParts) -> Result<Message, BuildMessageError> {
        parts.check_with_reason().map_err(|(cause, _)| cause)?;
        let from = self.sender.as_ref().unwrap_or(&self.mailer.from);
        self.mailer.check_sender_domain(&from.address)?;
        let reply_to = non_empty(&parts.reply_to).map(parse_mailbox).transpose()?;

        let MailParts { subject, text, html, headers, template, fields, language, attachments, .. } = parts;
        let Rendered { subject, text, html } = match template {
            Some(name) => {
                let fields = fields.unwrap_or_default();
                let language = language.unwrap_or_default();
                self.mailer
                    .renderer
                    .render_fields(&name, &fields, &language, self.recorded_at)
                    .map_err(map_render_error)?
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
        let headers = extra_headers::encode_all(&headers).ok_or(&INVALID_HEADER)?;
        let message =
            compose_with_extras(&draft, &headers, attachments.unwrap_or_default()).map_err(ComposeError::to_reason)?;
        Ok(self.mailer.sign(message, &from.address)?)
    }

    /// Makes the message of the MIME that begins at `start`.
    fn build_from_mime(&self, content: Vec<u8>, start: usize) -> Result<Message, BuildMessageError> {
        let raw = RawMessage::parse(&content[start..]).map_err(Reason::from)?;
        let author = raw.header_address("From")?;
        let author_mailbox = author.clone().map(|address| Mailbox { name: None, address });
        let sender = self.sender.as_ref().or(author_mailbox.as_ref()).unwrap_or(&self.mailer.from);
        let author = author.as_ref().unwrap_or(&sender.address);
        let agent = raw.header_address("Sender")?;
        for address in [author, &sender.address].into_iter().chain(&agent) {
            self.mailer.check_sender_domain(address)?;
        }
        let message = raw.build_message(self.delivery, self.recorded_at + self.delay, sender, &self.to)?;
        // Signing may encode the message, which would be a third copy.
        drop(content);
        Ok(self.mailer.sign(message, author)?)
    }
}

fn map_render_error(error: RenderFieldsError) -> BuildMessageError {
    match error {
        RenderFieldsError::MissingTemplate => BuildMessageError::MissingSetting(
            &MISSING_TEMPLATE,
            "add it to the folder; in Rust, that is Settings.mail_templates".to_owned(),
        ),
        RenderFieldsError::InvalidFields => (&TEMPLATE_FIELDS).into(),
    }
}

/// The entry point of `fuzz/`, compiled only for it: the message of a payload, if one can be made.
#[cfg(fuzzing)]
pub fn fuzzed_message(mailer: &Mailer, delivery: DeliveryId, payload: &str) -> Option<Message> {
    build_message(mailer, delivery, Duration::ZERO, StoredMail::from_payload(payload)?, None).ok()
}
