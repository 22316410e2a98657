//! `POST /mail`: the arguments of `postrider.send_mail`. The server seals the content if it has a key.

use std::collections::BTreeMap;

use axum::Json;
use axum::http::HeaderMap;
use axum::http::header::CONTENT_LENGTH;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde::{Deserialize, Serialize};
use sqlx::PgConnection;
use utoipa::ToSchema;
use uuid::Uuid;

use super::bounded::Bounded;
use super::{AcceptedResponse, ApiContext, ApiError, RecordTransaction, seconds, traceparent};
use crate::channels::mail::content::{Content, FieldValues};
use crate::channels::mail::{self, Mail};
use crate::channels::offload::{MIN_OFFLOAD_BYTES, offload};
use crate::queue::pooler::statement;
use crate::web::api::inputs::whole_number;

pub(super) const PATH: &str = "/mail";
/// The largest content as a MIME message in base64, and room for the other fields. The function checks the exact size.
pub(super) const MAX_BODY_BYTES: usize = 23 * 1024 * 1024;
const MAX_CONTENT_BYTES: usize = 16 * 1024 * 1024;

// It has no `Debug`, because any field may be secret.
/// A mail. It has exactly one kind of content: a subject with text or HTML, a template, or a MIME message.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct NewMail {
    /// Addresses, with or without a name. Each gets a delivery of its own.
    #[schema(value_type = Vec<String>, examples(json!(["Ada <ada@example.com>"])))]
    recipients: Bounded<100, Vec<String>>,
    #[schema(examples("Your invoice"))]
    subject: Option<String>,
    #[schema(examples("Thank you for your order."))]
    text: Option<String>,
    /// Escape every value in it.
    html: Option<String>,
    /// The name of a built-in template or of one of the operator's.
    template: Option<String>,
    fields: Option<TemplateFields>,
    /// The language of the template, such as `de-CH`, or a list as in `Accept-Language`.
    language: Option<String>,
    /// A finished MIME message in base64. It goes to `recipients`, whatever its header says.
    mime: Option<String>,
    /// Beside a subject or a template.
    #[schema(value_type = Option<Vec<Attachment>>)]
    attachments: Option<Bounded<100, Vec<Attachment>>>,
    /// The operator must allow its domain. Default: the server's sender.
    sender: Option<String>,
    reply_to: Option<String>,
    headers: Option<MailHeaders>,
    /// Whether the server encrypts the content before the database sees it. Default: if it has a seal key. Pass true
    /// for a mail with a token or a code: a server without a key then refuses it.
    seal: Option<bool>,
    /// It goes through the channel `announcement`, so that it holds back no other mail.
    bulk: Option<bool>,
    /// Records nothing for a recipient whose earlier mail with this key still waits.
    dedup_key: Option<String>,
    /// Cancels that earlier mail instead.
    replace: Option<bool>,
    /// A text to find the deliveries by, such as `password reset`: one line of up to 200 bytes. It is never sealed.
    reference: Option<String>,
    /// The account that the mail is about.
    account: Option<String>,
    /// It fails unsent after this time.
    #[serde(default, deserialize_with = "whole_number")]
    max_age_seconds: Option<u32>,
    /// Sends it no sooner than this.
    #[serde(default, deserialize_with = "whole_number")]
    delay_seconds: Option<u32>,
}

/// The values for a template, by name.
#[derive(Deserialize, ToSchema)]
#[schema(value_type = BTreeMap<String, serde_json::Value>)]
struct TemplateFields(FieldValues);

/// Further headers by name, such as `X-Tenant`.
#[derive(Deserialize, ToSchema)]
#[schema(value_type = BTreeMap<String, String>)]
struct MailHeaders(Bounded<30, BTreeMap<String, String>>);

/// A file in a mail.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct Attachment {
    filename: String,
    /// In base64.
    content: String,
    /// Default: `application/octet-stream`.
    content_type: Option<String>,
    /// Shows it inline, where the HTML refers to `cid:` and this id.
    content_id: Option<String>,
}

#[derive(Serialize, Deserialize, ToSchema)]
pub(super) struct RecordedMail {
    /// One for each recipient, in their order.
    deliveries: Vec<Uuid>,
    /// Whether the content is stored encrypted.
    is_sealed: bool,
}

impl TemplateFields {
    /// The database would build the tree of the fields before it judges their size.
    fn check_size(&self, is_sealed: bool) -> Result<(), ApiError> {
        // In clear, the space that PostgreSQL writes after these signs counts too.
        let written = |token: &str| token.len() + usize::from(!is_sealed && matches!(token.as_bytes(), b"," | b":"));
        match self.0.tokens().map(written).sum() {
            0..=MAX_CONTENT_BYTES => Ok(()),
            bytes => Err(ApiError::invalid(format!(
                "the fields have {bytes} bytes; use at most {MAX_CONTENT_BYTES}, and send a link to the rest"
            ))),
        }
    }
}

impl NewMail {
    fn take_content(&mut self) -> Result<Mail<'static>, ApiError> {
        let has_text = self.subject.is_some() || self.text.is_some();
        match (self.template.take(), self.mime.take()) {
            (Some(name), None) if !has_text => {
                Ok(Mail::from_template_fields(name, self.fields.take().map(|fields| fields.0).unwrap_or_default()))
            }
            (None, Some(mime)) if !has_text && self.fields.is_none() => Ok(Mail::mime(decode_base64("mime", &mime)?)),
            (None, None) if self.subject.is_some() && self.fields.is_none() => {
                Ok(Mail::new(self.subject.take().unwrap_or_default(), self.text.take().unwrap_or_default()))
            }
            _ => Err(ApiError::invalid(
                "a mail needs exactly one kind of content; pass a subject with text or html, or a template with its fields, \
                 or mime",
            )),
        }
    }

    fn into_mail(mut self) -> Result<Mail<'static>, ApiError> {
        let mut mail = self.take_content()?;
        mail = self.recipients.0.into_iter().fold(mail, Mail::to);
        mail = self.html.into_iter().fold(mail, Mail::with_html);
        mail = self.language.into_iter().fold(mail, Mail::in_language);
        mail = self.sender.into_iter().fold(mail, Mail::with_sender);
        mail = self.reply_to.into_iter().fold(mail, Mail::with_reply_to);
        mail = self
            .headers
            .into_iter()
            .flat_map(|headers| headers.0.0)
            .fold(mail, |mail, (name, value)| mail.with_header(name, value));
        mail = self.account.into_iter().fold(mail, Mail::about);
        mail = self.reference.into_iter().fold(mail, Mail::with_reference);
        mail = self.max_age_seconds.map(seconds).into_iter().fold(mail, Mail::with_max_age);
        mail = self.delay_seconds.map(seconds).into_iter().fold(mail, Mail::after);

        for file in self.attachments.into_iter().flat_map(|files| files.0) {
            mail = mail.with_attachment(file.decode()?);
        }
        if self.bulk == Some(true) {
            mail = mail.bulk();
        }

        match (self.dedup_key, self.replace.unwrap_or_default()) {
            (Some(key), true) => Ok(mail.replacing(key)),
            (Some(key), false) => Ok(mail.deduplicated_by(key)),
            (None, true) => Err(ApiError::invalid("replace needs a dedup_key; pass that of the mail to replace")),
            (None, false) => Ok(mail),
        }
    }
}

impl Attachment {
    fn decode(self) -> Result<mail::Attachment, ApiError> {
        let content = decode_base64("an attachment's content", &self.content)?;
        let content_type = self.content_type.unwrap_or_else(|| "application/octet-stream".to_owned());
        let file = mail::Attachment::new(self.filename, content_type, content);
        Ok(self.content_id.into_iter().fold(file, mail::Attachment::inline))
    }
}

/// Takes line breaks, as SQL does. The decoder's own error would quote the content.
fn decode_base64(field: &str, base64: &str) -> Result<Vec<u8>, ApiError> {
    let wrong = |_| ApiError::invalid(format!("{field} is not base64; use the standard alphabet, with padding"));
    BASE64_STANDARD.decode(base64.split_ascii_whitespace().collect::<String>()).map_err(wrong)
}

pub(super) async fn record(
    context: ApiContext,
    headers: HeaderMap,
    Json(new): Json<NewMail>,
) -> AcceptedResponse<RecordedMail> {
    let key = context.api.seal_key.as_ref().filter(|_| new.seal != Some(false));
    let lacks_key = new.seal == Some(true) && key.is_none();
    let own_template = new.template.clone().filter(|name| !Content::NAMES.contains(&name.as_str()));

    // Encode before the transaction begins, because a large mail takes a while. Errors are returned only further down,
    // so that a repeated request gets its stored response even if this replica would refuse the mail.
    let owned_key = key.cloned();
    let content_length = headers.get(CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse::<usize>().ok());
    let encode = move || {
        let size_check = new.fields.iter().try_for_each(|fields| fields.check_size(owned_key.is_some()));
        let mail = size_check.and_then(|()| new.into_mail())?.within(traceparent(&headers));
        Ok::<_, ApiError>((mail.senders(), mail.into_sealed_arguments(owned_key.as_ref())?))
    };
    let mail =
        if content_length.is_some_and(|bytes| bytes < MIN_OFFLOAD_BYTES) { encode() } else { offload(encode).await };

    let mut recording = RecordTransaction::begin(&context).await?;
    if let Some(response) = recording.stored_response().await? {
        return Ok(response);
    }
    if lacks_key {
        return Err(ApiError::conflict(
            "this replica has no key to seal the mail with; give every replica a --seal-key (Settings.seal_keys)",
        ));
    }

    let (senders, arguments) = mail?;
    let deliveries = arguments.execute(&mut recording.transaction).await?;
    refuse_other_domains(&mut recording.transaction, senders).await?;
    if let Some(template) = own_template {
        refuse_unknown_template(&mut recording.transaction, &template).await?;
    }
    recording.commit(RecordedMail { deliveries, is_sealed: key.is_some() }).await
}

/// Fails if no running replica allows the domain of a sender. `send_mail` lets such a mail wait, but the caller of the
/// API sees a refusal and can correct its request.
async fn refuse_other_domains(connection: &mut PgConnection, senders: Vec<String>) -> Result<(), sqlx::Error> {
    for sender in senders {
        let check =
            statement::query("select postrider.check_mail_offered(sender => $1, template => null, fields => null)");
        check.bind(sender).execute(&mut *connection).await?;
    }
    Ok(())
}

/// Fails if replicas are running and none has the template, for the same reason.
async fn refuse_unknown_template(connection: &mut PgConnection, template: &str) -> Result<(), ApiError> {
    let is_offered = statement::query_scalar::<Option<bool>>(
        "select pg_catalog.bool_or(r.channels #> '{email,offers}' ? ('template ' || $1))
           from postrider.replicas r
          where r.seen_at > pg_catalog.statement_timestamp() - interval '15 seconds'
            and r.channels #> '{email,offers}' ? 'domains'",
    );
    if is_offered.bind(template).fetch_one(connection).await? == Some(false) {
        return Err(ApiError::invalid(format!(
            "there is no template {template}; `postrider mail preview` lists the templates, and you add your own to \
             the folder of --mail-templates"
        )));
    }
    Ok(())
}
