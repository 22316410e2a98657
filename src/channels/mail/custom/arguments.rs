//! Passes a mail to `postrider.send_mail`.

use std::time::Duration;

use base64::display::Base64Display;
use base64::prelude::BASE64_STANDARD;
use serde::{Serialize, Serializer};

use super::parts::MailParts;
use crate::queue::interval_text;
use crate::queue::record::{Refusal, Statement};

const SEND_MAIL_SQL: &str = "select postrider.try_call(parameters => array[$1::pg_catalog.text],
    statement => 'select postrider.call_with_json(''send_mail'', $1)')::pg_catalog.text as result";

/// The function's arguments, by their names. It has no `Debug`, because any of them may be secret.
#[derive(Clone, Default, Serialize)]
pub(crate) struct SendMailArguments {
    #[serde(flatten)]
    pub(super) parts: MailParts,
    #[serde(serialize_with = "serialize_base64")]
    pub(super) mime: Option<Vec<u8>>,
    #[serde(serialize_with = "serialize_base64")]
    pub(super) sealed: Option<Vec<u8>>,
    pub(super) recipients: Vec<String>,
    pub(super) sender: Option<String>,
    #[serde(serialize_with = "serialize_interval")]
    pub(super) max_age: Option<Duration>,
    pub(super) dedup_key: Option<String>,
    pub(super) account: Option<String>,
    #[serde(serialize_with = "serialize_interval")]
    pub(super) delay: Option<Duration>,
    pub(super) traceparent: Option<String>,
    pub(super) bulk: bool,
    pub(super) replace: bool,
    pub(super) reference: Option<String>,
}

impl SendMailArguments {
    pub(super) fn into_statement(self) -> Result<Statement, Refusal> {
        let Self { sender, dedup_key, account, reference, .. } = &self;
        let MailParts { subject, text, html, reply_to, template, language, .. } = &self.parts;
        let texts = [subject, text, html, reply_to, template, language, sender, dedup_key, account, reference];
        Refusal::check_no_nul(texts.into_iter().flatten().chain(&self.recipients).map(String::as_str))?;
        Statement::new(SEND_MAIL_SQL, &self)
    }

    /// Calls the function with binary parameters, so a refusal aborts the transaction.
    #[cfg(feature = "http")]
    pub(crate) async fn execute(self, connection: &mut sqlx::PgConnection) -> Result<Vec<uuid::Uuid>, sqlx::Error> {
        use sqlx::types::Json;

        use crate::queue::interval;
        use crate::queue::pooler::statement;

        statement::query_scalar(
            "select postrider.send_mail(
                 recipients => $1, subject => $2, text => $3, html => $4, sender => $5, reply_to => $6, headers => $7,
                 template => $8, fields => $9, language => $10, mime => $11, sealed => $12, max_age => $13,
                 dedup_key => $14, account => $15, delay => $16, traceparent => $17, attachments => $18, bulk => $19,
                 replace => $20, reference => $21)",
        )
        .bind(self.recipients)
        .bind(self.parts.subject)
        .bind(self.parts.text)
        .bind(self.parts.html)
        .bind(self.sender)
        .bind(self.parts.reply_to)
        .bind(self.parts.headers.map(Json))
        .bind(self.parts.template)
        .bind(self.parts.fields.map(Json))
        .bind(self.parts.language)
        .bind(self.mime)
        .bind(self.sealed)
        .bind(self.max_age.map(interval))
        .bind(self.dedup_key)
        .bind(self.account)
        .bind(self.delay.map(interval))
        .bind(self.traceparent)
        .bind(self.parts.attachments.map(Json))
        .bind(self.bulk)
        .bind(self.replace)
        .bind(self.reference)
        .fetch_one(connection)
        .await
    }
}

fn serialize_base64<S: Serializer>(bytes: &Option<Vec<u8>>, serializer: S) -> Result<S::Ok, S::Error> {
    match bytes {
        Some(bytes) => serializer.collect_str(&Base64Display::new(bytes, &BASE64_STANDARD)),
        None => serializer.serialize_none(),
    }
}

fn serialize_interval<S: Serializer>(duration: &Option<Duration>, serializer: S) -> Result<S::Ok, S::Error> {
    duration.map(interval_text).serialize(serializer)
}
