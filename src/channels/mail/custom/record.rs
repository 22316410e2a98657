//! Records a mail through the SQL function that hosts in other languages call.

use std::fmt;
use std::time::Duration;

use postrider_actors::{DeliveryId, TraceParent};
use serde_json::{Map, Value};
use sqlx::PgConnection;

use super::arguments::Arguments;
use super::parts::Parts;
use super::{JSON, MIME};
use crate::channels::mail::Attachment;
use crate::channels::mail::content::Fields;
use crate::channels::mail::message::finished::{Finished, Origin};
use crate::channels::offload::{SLOW_TO_ENCODE, offload};
use crate::keys::seal_key::SealKey;
use crate::queue::record::{Refusal, Statement, run_or_raise};

/// The limit of `postrider.send_mail`.
const MOST_BYTES: usize = 16 << 20;
const TOO_LARGE: &str = "the message has over 16 MiB, with attachments in base64: send a link to the rest";

/// Any e-mail, with the arguments of `postrider.send_mail`. Recording it needs only a connection: `postrider serve` or a
/// host with the channel [`Email`](crate::channels::Email) sends it. `Debug` shows no part of it.
///
/// ```no_run
/// use std::time::Duration;
/// use postrider::Mail;
///
/// # async fn send_code(transaction: &mut sqlx::PgConnection, post: postrider::send::Outbox) -> Result<(), postrider::SendError> {
/// let mail = Mail::new("Your code", "It is 493 817.").to("ada@example.com");
/// post.send(transaction, mail.with_max_age(Duration::from_secs(300))).await?;
/// # Ok(()) }
/// ```
#[derive(Clone)]
#[must_use]
pub struct Mail<'a> {
    given: Arguments,
    key: Option<&'a SealKey>,
}

impl<'a> Mail<'a> {
    /// A mail with a subject and a text. With [`with_html`](Self::with_html), the text may be empty.
    pub fn new(subject: impl Into<String>, text: impl Into<String>) -> Self {
        Self::of(Parts { subject: Some(subject.into()), text: Some(text.into()), ..Parts::default() }, None)
    }

    /// A mail from a built-in template or one of the operator's.
    pub fn template(name: impl Into<String>, fields: Map<String, Value>) -> Self {
        Self::of_fields(name.into(), fields.into())
    }

    pub(crate) fn of_fields(name: String, fields: Fields) -> Self {
        Self::of(Parts { template: Some(name), fields: Some(fields), ..Parts::default() }, None)
    }

    /// A finished MIME message of at most 16 MiB. It goes to the recipients of [`to`](Self::to), whatever its header says.
    pub fn mime(message: impl Into<Vec<u8>>) -> Self {
        Self::of(Parts::default(), Some(message.into()))
    }

    fn of(parts: Parts, mime: Option<Vec<u8>>) -> Self {
        Self { given: Arguments { parts, mime, ..Arguments::default() }, key: None }
    }

    /// Adds a recipient, who gets a delivery of their own.
    pub fn to(mut self, address: impl Into<String>) -> Self {
        self.given.recipients.push(address.into());
        self
    }

    /// Sets the sender, with or without a name. The operator must allow its domain.
    pub fn with_sender(mut self, address: impl Into<String>) -> Self {
        self.given.sender = Some(address.into());
        self
    }

    /// Adds a body in HTML. The caller has escaped every value in it.
    pub fn with_html(mut self, html: impl Into<String>) -> Self {
        self.given.parts.html = Some(html.into());
        self
    }

    /// Sets the target of replies.
    pub fn with_reply_to(mut self, address: impl Into<String>) -> Self {
        self.given.parts.reply_to = Some(address.into());
        self
    }

    /// Adds a header, such as `X-Tenant` or `List-Id`.
    pub fn with_header(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.given.parts.headers.get_or_insert_default().insert(name.into(), value.into());
        self
    }

    /// Adds a file. The whole mail may have 16 MiB. Files count in base64, which adds a third.
    pub fn with_attachment(mut self, file: Attachment) -> Self {
        self.given.parts.attachments.get_or_insert_default().push(file);
        self
    }

    /// Marks a mail that is not urgent, such as a newsletter. It is sent over other connections than urgent mail.
    pub fn bulk(mut self) -> Self {
        self.given.bulk = true;
        self
    }

    /// Adds a few words that support can search for, such as `invoice 7`. They are not sealed, and not sent.
    pub fn with_reference(mut self, reference: impl Into<String>) -> Self {
        self.given.reference = Some(reference.into());
        self
    }

    /// Chooses the language of the template, such as `de-CH`, or a list as in `Accept-Language`.
    pub fn in_language(mut self, language: impl Into<String>) -> Self {
        self.given.parts.language = Some(language.into());
        self
    }

    /// Makes the mail fail unsent after this time, if the channel does not allow less.
    pub fn with_max_age(mut self, max_age: Duration) -> Self {
        self.given.max_age = Some(max_age);
        self
    }

    /// Records nothing for a recipient whose earlier mail with this key still waits.
    pub fn deduplicated_by(mut self, key: impl Into<String>) -> Self {
        self.given.dedup_key = Some(key.into());
        self
    }

    /// Cancels each recipient's earlier mail with this key that has not arrived yet. Use it for codes.
    pub fn replacing(mut self, key: impl Into<String>) -> Self {
        self.given.replace = true;
        self.deduplicated_by(key)
    }

    /// Names the account that the mail is about. It becomes the subject of the deliveries.
    pub fn about(mut self, account: impl Into<String>) -> Self {
        self.given.account = Some(account.into());
        self
    }

    /// Delays the mail, as [`NewDelivery::after`](crate::NewDelivery::after) does.
    pub fn after(mut self, delay: Duration) -> Self {
        self.given.delay = Some(delay);
        self
    }

    /// Continues the host's trace, as [`Recorder::within`](crate::Recorder::within) does.
    pub fn within(mut self, traceparent: Option<TraceParent>) -> Self {
        self.given.traceparent = traceparent.map(|parent| parent.to_string());
        self
    }

    /// Seals the content before it leaves this process. Use it for every mail with a token or a code.
    pub fn sealed(self, key: &'a SealKey) -> Self {
        Self { key: Some(key), ..self }
    }

    /// Records one delivery for each recipient in the caller's transaction, and returns their ids in that order.
    ///
    /// Prefer [`Postrider::send`](crate::Postrider::send), which seals by itself and needs fewer round trips.
    ///
    /// # Errors
    /// The database refused an argument or failed. The database cannot check sealed content, so a fault in it is an
    /// [`sqlx::Error::InvalidArgument`]. After a refusal, your transaction is still usable.
    pub async fn send(self, connection: &mut PgConnection) -> Result<Vec<DeliveryId>, sqlx::Error> {
        let statement = self.encode(None, |mail, key| mail.into_arguments(key).map(Arguments::into_statement)).await;
        run_or_raise(connection, statement.map_err(invalid)?).await
    }

    /// Calls `encode` with the mail and its key, on another thread if the mail is large.
    pub(crate) async fn encode<T: Send + 'static>(
        self,
        default_key: Option<&SealKey>,
        encode: fn(Mail<'_>, Option<&SealKey>) -> T,
    ) -> T {
        if self.content_len() < SLOW_TO_ENCODE {
            return encode(self, default_key);
        }
        let key = self.key.or(default_key).cloned();
        let given = self.given;
        offload(move || encode(Mail { given, key: None }, key.as_ref())).await
    }

    fn content_len(&self) -> usize {
        let Parts { text, html, attachments, .. } = &self.given.parts;
        let texts: usize = [text, html].into_iter().flatten().map(String::len).sum();
        let files: usize = attachments.iter().flatten().map(Attachment::encoded_len).sum();
        texts + files + self.given.mime.as_ref().map_or(0, Vec::len)
    }

    /// Seals it for a transaction that ends at any error. A large mail needs less memory this way than in a [`Statement`].
    #[cfg(feature = "http")]
    pub(crate) fn prepared(self, key: Option<&SealKey>) -> Result<Arguments, sqlx::Error> {
        self.into_arguments(key).map_err(invalid)
    }

    pub(crate) fn into_statement(self, default_key: Option<&SealKey>) -> Result<Statement, Refusal> {
        let refusal = |rule: &str| {
            Refusal::new(if rule == TOO_LARGE { Refusal::TOO_LARGE_SQLSTATE } else { Refusal::INVALID_SQLSTATE }, rule)
        };
        self.into_arguments(default_key).map_err(refusal)?.into_statement()
    }

    fn into_arguments(self, default_key: Option<&SealKey>) -> Result<Arguments, &'static str> {
        let Some(key) = self.key.or(default_key) else { return Ok(self.given) };
        let (sealed, origin) = self.seal(key)?;
        let parts = Parts { headers: origin, ..self.given.parts.blanked() };
        Ok(Arguments { parts, mime: None, sealed: Some(sealed), ..self.given })
    }

    /// Also returns the [origin](Finished::origin) of a MIME message.
    fn seal(&self, key: &SealKey) -> Result<(Vec<u8>, Option<Origin>), &'static str> {
        let Parts { html, reply_to, headers, language, attachments, .. } = &self.given.parts;
        let (plaintext, origin) = match &self.given.mime {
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
                self.given.parts.check_before_sealing()?;
                let json = serde_json::to_vec(&self.given.parts).map_err(|_| "the fields cannot be written as JSON")?;
                ([&[JSON][..], &json].concat(), None)
            }
        };
        if plaintext.len() > 1 + MOST_BYTES {
            return Err(TOO_LARGE);
        }
        let sealed = key.seal(self.given.sender.as_deref(), &self.given.recipients, &plaintext);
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

#[cfg(test)]
mod tests {
    use std::thread;

    use super::*;

    #[tokio::test]
    async fn only_a_large_mail_is_encoded_on_another_thread() {
        let large = "a".repeat(SLOW_TO_ENCODE);
        let mails =
            [(Mail::new("Reset", "short"), false), (Mail::new("Report", &large), true), (Mail::mime(large), true)];
        for (mail, is_moved) in mails {
            let encoder = mail.encode(None, |_, _| thread::current().id()).await;
            assert_eq!(encoder != thread::current().id(), is_moved);
        }
    }
}
