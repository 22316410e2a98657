//! Records a mail through the SQL function that hosts in other languages call.

use std::fmt;
use std::time::Duration;

use postrider_actors::{DeliveryId, TraceParent};
use serde_json::{Map, Value};
use sqlx::PgConnection;
use sqlx::types::Json;
use uuid::Uuid;

use super::parts::Parts;
use super::{JSON, MIME};
use crate::channels::mail::Attachment;
use crate::channels::mail::message::finished::{Finished, Origin};
use crate::keys::seal_key::SealKey;
use crate::queue::interval;
use crate::queue::pooler::statement;

/// The limit of `postrider.send_mail`.
const MOST_BYTES: usize = 16 << 20;
const TOO_LARGE: &str = "the message has over 16 MiB, with attachments in base64: send a link to the rest";

/// Any e-mail, with the arguments of `postrider.send_mail`. Recording it needs only a connection: `postrider serve` or a
/// host with the channel [`Email`](crate::channels::Email) sends it. `Debug` shows no part of it.
///
/// ```no_run
/// use std::time::Duration;
/// use postrider::channels::mail::{Mail, SealKey};
///
/// # async fn send_code(transaction: &mut sqlx::PgConnection, key: &SealKey) -> Result<(), sqlx::Error> {
/// let mail = Mail::new("Your code", "It is 493 817.").to("ada@example.com");
/// mail.with_max_age(Duration::from_secs(300)).sealed(key).send(transaction).await?;
/// # Ok(()) }
/// ```
#[derive(Clone)]
#[must_use]
pub struct Mail<'a> {
    parts: Parts,
    mime: Option<Vec<u8>>,
    recipients: Vec<String>,
    sender: Option<String>,
    max_age: Option<Duration>,
    dedup_key: Option<String>,
    account: Option<String>,
    delay: Duration,
    traceparent: Option<TraceParent>,
    key: Option<&'a SealKey>,
    is_bulk: bool,
    replaces: bool,
    reference: Option<String>,
}

impl<'a> Mail<'a> {
    /// A mail with a subject and a text. With [`with_html`](Self::with_html), the text may be empty.
    pub fn new(subject: impl Into<String>, text: impl Into<String>) -> Self {
        Self::of(Parts { subject: Some(subject.into()), text: Some(text.into()), ..Parts::default() }, None)
    }

    /// A mail from a built-in template or one of the operator's.
    pub fn template(name: impl Into<String>, fields: Map<String, Value>) -> Self {
        Self::of(Parts { template: Some(name.into()), fields: Some(fields), ..Parts::default() }, None)
    }

    /// A finished MIME message of at most 16 MiB. It goes to the recipients of [`to`](Self::to), whatever its header says.
    pub fn mime(message: impl Into<Vec<u8>>) -> Self {
        Self::of(Parts::default(), Some(message.into()))
    }

    fn of(parts: Parts, mime: Option<Vec<u8>>) -> Self {
        let (recipients, sender, max_age, dedup_key, account, delay, traceparent, key) = Default::default();
        let (is_bulk, replaces, reference) = Default::default();
        Self {
            parts,
            mime,
            recipients,
            sender,
            max_age,
            dedup_key,
            account,
            delay,
            traceparent,
            key,
            is_bulk,
            replaces,
            reference,
        }
    }

    /// Adds a recipient, who gets a delivery of their own.
    pub fn to(mut self, address: impl Into<String>) -> Self {
        self.recipients.push(address.into());
        self
    }

    /// Sets the sender, with or without a name. The operator must allow its domain.
    pub fn with_sender(self, address: impl Into<String>) -> Self {
        Self { sender: Some(address.into()), ..self }
    }

    /// Adds a body in HTML. The caller has escaped every value in it.
    pub fn with_html(mut self, html: impl Into<String>) -> Self {
        self.parts.html = Some(html.into());
        self
    }

    /// Sets the target of replies.
    pub fn with_reply_to(mut self, address: impl Into<String>) -> Self {
        self.parts.reply_to = Some(address.into());
        self
    }

    /// Adds a header, such as `X-Tenant` or `List-Id`.
    pub fn with_header(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.parts.headers.get_or_insert_default().insert(name.into(), value.into());
        self
    }

    /// Adds a file. The whole mail may have 16 MiB. Files count in base64, which adds a third.
    pub fn with_attachment(mut self, file: Attachment) -> Self {
        self.parts.attachments.get_or_insert_default().push(file);
        self
    }

    /// Marks a mail that is not urgent, such as a newsletter. It is sent over other connections than urgent mail.
    pub fn bulk(self) -> Self {
        Self { is_bulk: true, ..self }
    }

    /// Adds a few words that support can search for, such as `invoice 7`. They are not sealed, and not sent.
    pub fn with_reference(self, reference: impl Into<String>) -> Self {
        Self { reference: Some(reference.into()), ..self }
    }

    /// Chooses the language of the template, such as `de-CH`.
    pub fn in_language(mut self, language: impl Into<String>) -> Self {
        self.parts.language = Some(language.into());
        self
    }

    /// Makes the mail fail unsent after this time, if the channel does not allow less.
    pub fn with_max_age(self, max_age: Duration) -> Self {
        Self { max_age: Some(max_age), ..self }
    }

    /// Records nothing for a recipient whose earlier mail with this key still waits.
    pub fn deduplicated_by(self, key: impl Into<String>) -> Self {
        Self { dedup_key: Some(key.into()), ..self }
    }

    /// Cancels each recipient's earlier mail with this key that has not arrived yet. Use it for codes.
    pub fn replacing(self, key: impl Into<String>) -> Self {
        Self { replaces: true, ..self.deduplicated_by(key) }
    }

    /// Names the account that the mail is about. It becomes the subject of the deliveries.
    pub fn about(self, account: impl Into<String>) -> Self {
        Self { account: Some(account.into()), ..self }
    }

    /// Delays the mail, as [`NewDelivery::after`](crate::NewDelivery::after) does.
    pub fn after(self, delay: Duration) -> Self {
        Self { delay, ..self }
    }

    /// Continues the host's trace, as [`Recorder::within`](crate::Recorder::within) does.
    pub fn within(self, traceparent: Option<TraceParent>) -> Self {
        Self { traceparent, ..self }
    }

    /// Seals the content before it leaves this process. Use it for every mail with a token or a code.
    pub fn sealed(self, key: &'a SealKey) -> Self {
        Self { key: Some(key), ..self }
    }

    /// Records one delivery for each recipient in the caller's transaction, and returns their ids in that order.
    ///
    /// # Errors
    /// The database refused an argument or failed. The database cannot check sealed content, so a fault in it is an
    /// [`sqlx::Error::InvalidArgument`].
    pub async fn send(self, connection: &mut PgConnection) -> Result<Vec<DeliveryId>, sqlx::Error> {
        let sealed = self.key.map(|key| self.seal(key)).transpose().map_err(invalid)?;
        let (parts, mime, sealed) = match sealed {
            Some((sealed, origin)) => (Parts { headers: origin, ..self.parts.blanked() }, None, Some(sealed)),
            None => (self.parts, self.mime, None),
        };
        let ids: Vec<Uuid> = statement::query_scalar(
            "select postrider.send_mail(
                 recipients => $1, subject => $2, text => $3, html => $4, sender => $5, reply_to => $6, headers => $7,
                 template => $8, fields => $9, language => $10, mime => $11, sealed => $12, max_age => $13,
                 dedup_key => $14, account => $15, delay => $16, traceparent => $17, attachments => $18, bulk => $19,
                 replace => $20, reference => $21)",
        )
        .bind(self.recipients)
        .bind(parts.subject)
        .bind(parts.text)
        .bind(parts.html)
        .bind(self.sender)
        .bind(parts.reply_to)
        .bind(parts.headers.map(Json))
        .bind(parts.template)
        .bind(parts.fields.map(Json))
        .bind(parts.language)
        .bind(mime)
        .bind(sealed)
        .bind(self.max_age.map(interval))
        .bind(self.dedup_key)
        .bind(self.account)
        .bind(interval(self.delay))
        .bind(self.traceparent.map(|parent| parent.to_string()))
        .bind(parts.attachments.map(Json))
        .bind(self.is_bulk)
        .bind(self.replaces)
        .bind(self.reference)
        .fetch_one(connection)
        .await?;
        Ok(ids.into_iter().map(DeliveryId::from_uuid).collect())
    }

    /// Also returns the [origin](Finished::origin) of a MIME message.
    fn seal(&self, key: &SealKey) -> Result<(Vec<u8>, Option<Origin>), &'static str> {
        let Parts { html, reply_to, headers, language, attachments, .. } = &self.parts;
        let (plaintext, origin) = match &self.mime {
            Some(_)
                if [html, reply_to, language].iter().any(|part| part.is_some())
                    || headers.is_some()
                    || attachments.is_some() =>
            {
                return Err("a MIME message takes no further content or headers: write them into it");
            }
            Some(mime) if mime.len() > MOST_BYTES => return Err(TOO_LARGE),
            Some(mime) => ([&[MIME][..], mime].concat(), Some(Finished::origin(mime)?)),
            None => {
                self.parts.check_before_sealing()?;
                let json = serde_json::to_vec(&self.parts).map_err(|_| "the fields cannot be written as JSON")?;
                ([&[JSON][..], &json].concat(), None)
            }
        };
        if plaintext.len() > 1 + MOST_BYTES {
            return Err(TOO_LARGE);
        }
        let sealed = key.seal(self.sender.as_deref(), &self.recipients, &plaintext);
        Ok((sealed.map_err(|_| "the operating system provides no randomness for the seal")?, origin))
    }
}

fn invalid(rule: &str) -> sqlx::Error {
    sqlx::Error::InvalidArgument(format!("postrider: {rule}"))
}

impl fmt::Debug for Mail<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Mail").finish_non_exhaustive()
    }
}
