//! Records a mail through the SQL function that hosts in other languages call.

use std::fmt;
use std::time::Duration;

use postrider_actors::TraceParent;
use serde::Serialize;
use serde_json::{Map, Value};

use super::arguments::SendMailArguments;
use super::parts::MailParts;
use super::{JSON_CONTENT_TAG, MIME_CONTENT_TAG};
use crate::channels::mail::Attachment;
use crate::channels::mail::content::FieldValues;
use crate::channels::mail::message::raw_mime::RawMessage;
use crate::channels::offload::{MIN_OFFLOAD_BYTES, offload};
use crate::keys::seal_key::SealKey;
use crate::queue::record::{Refusal, Statement};

/// The limit of `postrider.send_mail`.
const MAX_MAIL_BYTES: usize = 16 << 20;
const TOO_LARGE_MESSAGE: &str = "the message has over 16 MiB, with attachments in base64: send a link to the rest";

/// Any e-mail, with the arguments of `postrider.send_mail`. Recording it needs only a connection: `postrider serve` or
/// a host with the channel [`Email`](crate::channels::Email) sends it. `Debug` shows no part of it.
///
/// ```no_run
/// use std::time::Duration;
/// use postrider::Mail;
///
/// # async fn send_code(transaction: &mut sqlx::PgConnection, post: postrider::send::Outbox)
/// # -> Result<(), postrider::SendError> {
/// let mail = Mail::new("Your code", "It is 493 817.").to("ada@example.com");
/// post.send(transaction, mail.with_max_age(Duration::from_secs(300))).await?;
/// # Ok(()) }
/// ```
#[derive(Clone)]
#[must_use]
#[doc(alias = "send_mail")]
pub struct Mail<'a> {
    arguments: SendMailArguments,
    key: Option<&'a SealKey>,
}

impl<'a> Mail<'a> {
    /// A mail with a subject and a text. With [`with_html`](Self::with_html), the text may be empty.
    ///
    /// ```
    /// use postrider::Mail;
    ///
    /// let mail = Mail::new("Welcome", "Hello.").to("ada@example.com");
    /// ```
    #[doc(alias("subject", "text"))]
    pub fn new(subject: impl Into<String>, text: impl Into<String>) -> Self {
        Self::from_parts(
            MailParts { subject: Some(subject.into()), text: Some(text.into()), ..MailParts::default() },
            None,
        )
    }

    /// A mail from a built-in template or one of the operator's. [`template_from`](Self::template_from) takes a struct
    /// or `json!` in place of the map.
    pub fn template(name: impl Into<String>, fields: Map<String, Value>) -> Self {
        Self::from_template_fields(name.into(), fields.into())
    }

    /// A mail from a template, with the fields of a struct, a map or a `json!` object. The template is a built-in one,
    /// or is in the folder of the setting `mail_templates`.
    ///
    /// ```
    /// use postrider::Mail;
    ///
    /// #[derive(serde::Serialize)]
    /// struct Invitation<'a> {
    ///     team: &'a str,
    /// }
    ///
    /// let mail = Mail::template_from("invitation", &Invitation { team: "Old Mill" })?.to("ada@example.com");
    /// # Ok::<(), postrider::SendError>(())
    /// ```
    ///
    /// # Errors
    /// `fields` does not serialize to a JSON object. Only `send` checks that the fields fit the template.
    #[doc(alias = "fields")]
    pub fn template_from(name: impl Into<String>, fields: &impl Serialize) -> Result<Self, Refusal> {
        // `to_value` would widen an `f32`, and the mail would show 0.1 as 0.10000000149011612.
        Self::from_template_json(name.into(), serde_json::to_string(fields))
    }

    /// Not generic, so that a host does not compile it for each type of fields.
    fn from_template_json(name: String, json: serde_json::Result<String>) -> Result<Self, Refusal> {
        let rule = match json.and_then(|json| serde_json::from_str(&json)) {
            Ok(Value::Object(fields)) => return Ok(Self::template(name, fields)),
            Ok(_) => "the template's fields have no names: pass a struct with named fields, a map or a JSON object",
            // The serializer's error can quote a value, which may be a token.
            Err(_) => {
                "the template's fields cannot be written as JSON: use texts as the keys of maps, and check your own \
                 implementations of Serialize"
            }
        };
        Err(Refusal::new(Refusal::INVALID_SQLSTATE, rule))
    }

    pub(crate) fn from_template_fields(name: String, fields: FieldValues) -> Self {
        Self::from_parts(MailParts { template: Some(name), fields: Some(fields), ..MailParts::default() }, None)
    }

    /// A finished MIME message of at most 16 MiB. It goes to the recipients of [`to`](Self::to), whatever its header
    /// says.
    ///
    /// ```
    /// use postrider::Mail;
    ///
    /// let mail = Mail::mime("Subject: Welcome\r\n\r\nHello.").to("ada@example.com");
    /// ```
    pub fn mime(message: impl Into<Vec<u8>>) -> Self {
        Self::from_parts(MailParts::default(), Some(message.into()))
    }

    fn from_parts(parts: MailParts, mime: Option<Vec<u8>>) -> Self {
        Self { arguments: SendMailArguments { parts, mime, ..SendMailArguments::default() }, key: None }
    }

    /// Adds a recipient, who gets a delivery of their own.
    ///
    /// A name, as in `Ada <ada@example.com>`, is accepted but not sent.
    ///
    /// ```
    /// use postrider::Mail;
    ///
    /// let mail = Mail::new("Welcome", "Hello.").to("ada@example.com").to("bob@example.com");
    /// ```
    #[doc(alias = "recipients")]
    pub fn to(mut self, address: impl Into<String>) -> Self {
        self.arguments.recipients.push(address.into());
        self
    }

    /// Sets the sender, with or without a name. The operator must allow its domain.
    ///
    /// ```
    /// use postrider::Mail;
    ///
    /// let mail = Mail::new("Welcome", "Hello.").with_sender("Shop <hello@shop.example>");
    /// ```
    #[doc(alias = "from")]
    pub fn with_sender(mut self, address: impl Into<String>) -> Self {
        self.arguments.sender = Some(address.into());
        self
    }

    /// Adds a body in HTML. The caller has escaped every value in it.
    ///
    /// ```
    /// use postrider::Mail;
    ///
    /// let mail = Mail::new("Welcome", "Hello.").with_html("<p>Hello.</p>");
    /// ```
    pub fn with_html(mut self, html: impl Into<String>) -> Self {
        self.arguments.parts.html = Some(html.into());
        self
    }

    /// Sets the target of replies.
    ///
    /// ```
    /// use postrider::Mail;
    ///
    /// let mail = Mail::new("Welcome", "Hello.").with_reply_to("help@shop.example");
    /// ```
    pub fn with_reply_to(mut self, address: impl Into<String>) -> Self {
        self.arguments.parts.reply_to = Some(address.into());
        self
    }

    /// Adds a header, such as `X-Tenant` or `List-Id`.
    ///
    /// SendGrid's `X-SMTPAPI` must be a JSON object in ASCII. Its keys `to`, `cc` and `bcc` are refused at any depth,
    /// because they add recipients.
    ///
    /// ```
    /// use postrider::Mail;
    ///
    /// let mail = Mail::new("Welcome", "Hello.").with_header("X-Tenant", "acme");
    /// ```
    #[doc(alias = "headers")]
    pub fn with_header(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.arguments.parts.headers.get_or_insert_default().insert(name.into(), value.into());
        self
    }

    /// Adds a file. The whole mail may have 16 MiB. Files count in base64, which adds a third.
    ///
    /// A `text/*` file gets its `charset` if it is in UTF-8, or in UTF-16 with a byte order mark. Name any other in the
    /// file's type, as in `text/csv; charset=windows-1252`.
    ///
    /// ```
    /// use postrider::{Attachment, Mail};
    ///
    /// let file = Attachment::new("invoice-7.pdf", "application/pdf", b"%PDF-1.7");
    /// let mail = Mail::new("Invoice 7", "Here is your invoice.").with_attachment(file);
    /// ```
    #[doc(alias = "attachments")]
    pub fn with_attachment(mut self, file: Attachment) -> Self {
        self.arguments.parts.attachments.get_or_insert_default().push(file);
        self
    }

    /// Marks a mail that is not urgent, such as a newsletter. It is sent over other connections than urgent mail.
    ///
    /// The mail goes to the channel `announcement`, not `email`.
    ///
    /// ```
    /// use postrider::Mail;
    ///
    /// let mail = Mail::new("News", "We have moved.").bulk();
    /// ```
    pub fn bulk(mut self) -> Self {
        self.arguments.bulk = true;
        self
    }

    /// Adds a few words that support can search for, such as `invoice 7`. They are not sealed, and not sent.
    ///
    /// ```
    /// use postrider::Mail;
    ///
    /// let mail = Mail::new("Your code", "It is 493 817.").with_reference("sign-in code");
    /// ```
    pub fn with_reference(mut self, reference: impl Into<String>) -> Self {
        self.arguments.reference = Some(reference.into());
        self
    }

    /// Chooses the language of the template, such as `de-CH`, or a list as in `Accept-Language`.
    ///
    /// ```
    /// use postrider::Mail;
    ///
    /// let fields = serde_json::json!({ "team": "Old Mill" });
    /// let mail = Mail::template_from("invitation", &fields)?.in_language("de-CH");
    /// # Ok::<(), postrider::Refusal>(())
    /// ```
    #[doc(alias = "language")]
    pub fn in_language(mut self, language: impl Into<String>) -> Self {
        self.arguments.parts.language = Some(language.into());
        self
    }

    /// Makes the mail fail unsent after this time, if the channel does not allow less.
    ///
    /// ```
    /// use postrider::Mail;
    /// use std::time::Duration;
    ///
    /// let mail = Mail::new("Your code", "It is 493 817.").with_max_age(Duration::from_secs(600));
    /// ```
    #[doc(alias = "ttl")]
    pub fn with_max_age(mut self, max_age: Duration) -> Self {
        self.arguments.max_age = Some(max_age);
        self
    }

    /// Records nothing for a recipient whose earlier mail with this key still waits.
    ///
    /// This is no rate limit: once the earlier mail is sent, the key is free again.
    ///
    /// ```
    /// use postrider::Mail;
    ///
    /// let mail = Mail::new("Welcome", "Hello.").deduplicated_by("welcome");
    /// ```
    #[doc(alias = "dedup_key")]
    pub fn deduplicated_by(mut self, key: impl Into<String>) -> Self {
        self.arguments.dedup_key = Some(key.into());
        self
    }

    /// Cancels each recipient's earlier mail with this key that has not arrived yet. Use it for codes.
    ///
    /// ```
    /// use postrider::Mail;
    ///
    /// let mail = Mail::new("Your code", "It is 493 817.").replacing("sign-in code");
    /// ```
    #[doc(alias = "replace")]
    pub fn replacing(mut self, key: impl Into<String>) -> Self {
        self.arguments.replace = true;
        self.deduplicated_by(key)
    }

    /// Names the account that the mail is about. It becomes the subject of the deliveries.
    ///
    /// Pass your own id. You can later search, hold or erase the mail by that id.
    ///
    /// ```
    /// use postrider::Mail;
    ///
    /// let user: i64 = 42;
    /// let mail = Mail::new("Welcome", "Hello.").about(user.to_string());
    /// ```
    #[doc(alias = "account")]
    pub fn about(mut self, account: impl Into<String>) -> Self {
        self.arguments.account = Some(account.into());
        self
    }

    /// Delays the mail, as [`NewDelivery::after`](crate::NewDelivery::after) does.
    ///
    /// The channel's maximum age counts from the end of the delay, so a reminder can wait for weeks.
    ///
    /// ```
    /// use postrider::Mail;
    /// use std::time::Duration;
    ///
    /// let mail = Mail::new("Welcome", "Hello.").after(Duration::from_secs(3600));
    /// ```
    #[doc(alias = "delay")]
    pub fn after(mut self, delay: Duration) -> Self {
        self.arguments.delay = Some(delay);
        self
    }

    /// Continues the host's trace, as [`Recorder::within`](crate::Recorder::within) does.
    #[doc(alias = "traceparent")]
    pub fn within(mut self, traceparent: Option<TraceParent>) -> Self {
        self.arguments.traceparent = traceparent.map(|parent| parent.to_string());
        self
    }

    /// Seals the content before it leaves this process. Use it for every mail with a token or a code.
    ///
    /// [`Postrider::send`](crate::Postrider::send) does this by itself if it has a seal key.
    pub fn sealed(self, key: &'a SealKey) -> Self {
        Self { key: Some(key), ..self }
    }

    /// Calls `encode` with the mail and its key, on another thread if the mail is large.
    pub(crate) async fn encode<T: Send + 'static>(
        self,
        default_key: Option<&SealKey>,
        encode: fn(Mail<'_>, Option<&SealKey>) -> T,
    ) -> T {
        if self.content_len() < MIN_OFFLOAD_BYTES {
            return encode(self, default_key);
        }
        let key = self.key.or(default_key).cloned();
        let arguments = self.arguments;
        offload(move || encode(Mail { arguments, key: None }, key.as_ref())).await
    }

    fn content_len(&self) -> usize {
        let MailParts { text, html, attachments, .. } = &self.arguments.parts;
        let texts: usize = [text, html].into_iter().flatten().map(String::len).sum();
        let files: usize = attachments.iter().flatten().map(Attachment::encoded_len).sum();
        texts + files + self.arguments.mime.as_ref().map_or(0, Vec::len)
    }

    /// The addresses whose domains a replica must allow. Those of a MIME message have a placeholder as their local
    /// part, because they may be meant to stay inside a seal.
    #[cfg(feature = "http")]
    pub(crate) fn senders(&self) -> Vec<String> {
        let raw = self.arguments.mime.as_deref().and_then(|mime| RawMessage::parse(mime).ok());
        let in_headers = ["Sender", "From"].into_iter().filter_map(|name| raw.as_ref()?.header_address(name).ok()?);
        let in_headers = in_headers.map(|address| format!("a@{}", address.domain()));
        self.arguments.sender.iter().cloned().chain(in_headers).collect()
    }

    /// Seals it for a transaction that ends at any error. A large mail needs less memory this way than in a
    /// [`Statement`].
    #[cfg(feature = "http")]
    pub(crate) fn into_sealed_arguments(self, key: Option<&SealKey>) -> Result<SendMailArguments, sqlx::Error> {
        self.into_arguments(key).map_err(|rule| sqlx::Error::InvalidArgument(format!("postrider: {rule}")))
    }

    pub(crate) fn into_statement(self, default_key: Option<&SealKey>) -> Result<Statement, Refusal> {
        let refusal = |rule: &str| {
            Refusal::new(
                if rule == TOO_LARGE_MESSAGE { Refusal::TOO_LARGE_SQLSTATE } else { Refusal::INVALID_SQLSTATE },
                rule,
            )
        };
        self.into_arguments(default_key).map_err(refusal)?.into_statement()
    }

    fn into_arguments(self, default_key: Option<&SealKey>) -> Result<SendMailArguments, &'static str> {
        let Some(key) = self.key.or(default_key) else { return Ok(self.arguments) };
        let sealed = self.seal(key)?;
        let parts = self.arguments.parts.redact_values();
        Ok(SendMailArguments { parts, mime: None, sealed: Some(sealed), ..self.arguments })
    }

    fn seal(&self, key: &SealKey) -> Result<Vec<u8>, &'static str> {
        let MailParts { html, reply_to, headers, language, attachments, .. } = &self.arguments.parts;
        let plaintext = match &self.arguments.mime {
            Some(_)
                if [html, reply_to, language].iter().any(|part| part.is_some())
                    || headers.is_some()
                    || attachments.is_some() =>
            {
                return Err("a MIME message takes no further content or headers: write them into it");
            }
            Some(mime) if mime.len() > MAX_MAIL_BYTES => return Err(TOO_LARGE_MESSAGE),
            Some(mime) => {
                RawMessage::check_before_sealing(mime)?;
                [&[MIME_CONTENT_TAG][..], mime].concat()
            }
            None => {
                self.arguments.parts.check_before_sealing()?;
                let json =
                    serde_json::to_vec(&self.arguments.parts).map_err(|_| "the fields cannot be written as JSON")?;
                [&[JSON_CONTENT_TAG][..], &json].concat()
            }
        };
        if plaintext.len() > 1 + MAX_MAIL_BYTES {
            return Err(TOO_LARGE_MESSAGE);
        }
        let sealed = key.seal(self.arguments.sender.as_deref(), &self.arguments.recipients, &plaintext);
        sealed.map_err(|_| "the operating system provides no randomness for the seal")
    }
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
        let large = "a".repeat(MIN_OFFLOAD_BYTES);
        let mails =
            [(Mail::new("Reset", "short"), false), (Mail::new("Report", &large), true), (Mail::mime(large), true)];
        for (mail, is_moved) in mails {
            let encoder = mail.encode(None, |_, _| thread::current().id()).await;
            assert_eq!(encoder != thread::current().id(), is_moved);
        }
    }
}
