//! Postmark takes a mail as fields: postmarkapp.com/developer/api/email-api.
//!
//! Postmark replaces `Date`, adds its unsubscribe link to bulk mail, and refuses an address on its suppression list.

use serde::Serialize;

use super::provider::{
    Base64Bytes, KeyStatus, MIB, OutgoingMail, Provider, ProviderAccount, ProviderRequest, ProviderResponse,
};
use super::refusal::ProviderRefusal;
use crate::channels::mail::message::decomposed::{DecomposedMessage, UnsupportedError};

const TOKEN_HEADER: &str = "x-postmark-server-token";
/// The limit for the text, and that for the HTML.
const MAX_BODY_BYTES: usize = 5 * MIB;

#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Postmark {
    /// Postmark allows no bulk mail in a transactional stream.
    bulk_stream: String,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct PostmarkEmail<'a> {
    from: String,
    to: String,
    subject: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    reply_to: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    text_body: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    html_body: Option<String>,
    headers: Vec<PostmarkHeader>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    attachments: Vec<PostmarkAttachment<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    message_stream: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    track_links: Option<&'static str>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct PostmarkHeader {
    name: String,
    value: String,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct PostmarkAttachment<'a> {
    name: &'a str,
    content: Base64Bytes<'a>,
    content_type: &'a str,
    #[serde(rename = "ContentID", skip_serializing_if = "Option::is_none")]
    content_id: Option<String>,
}

impl Postmark {
    pub(super) fn new(bulk_stream: Option<String>) -> Self {
        Self { bulk_stream: bulk_stream.unwrap_or_else(|| "broadcast".to_owned()) }
    }
}

impl Provider for Postmark {
    fn max_message_bytes(&self) -> usize {
        10 * MIB
    }

    fn build_send_request(
        &self,
        account: &ProviderAccount,
        mail: &OutgoingMail,
    ) -> Result<ProviderRequest, UnsupportedError> {
        let parts = DecomposedMessage::parse(mail.message.bytes())?;
        if parts.text.iter().chain(&parts.html).any(|body| body.len() > MAX_BODY_BYTES) {
            return Err(UnsupportedError("a text or HTML of over 5 MB"));
        }

        let mut message_stream = mail.is_bulk.then(|| self.bulk_stream.clone());
        // Without this header, Postmark replaces the Message-ID, and a repeat would show as a second message.
        let mut headers = vec![PostmarkHeader { name: "X-PM-KeepID".to_owned(), value: "true".to_owned() }];
        for (name, value) in parts.headers {
            match name.to_ascii_lowercase().as_str() {
                // A host that has used Postmark's SMTP relay chooses a stream in this way.
                "x-pm-message-stream" => message_stream = Some(value),
                "x-pm-keepid" => {}
                _ => headers.push(PostmarkHeader { name, value }),
            }
        }

        let attachments = parts.files.iter().map(|file| PostmarkAttachment {
            name: &file.name,
            content: Base64Bytes(&file.bytes),
            content_type: &file.content_type,
            content_id: file.content_id.as_ref().map(|id| format!("cid:{id}")),
        });
        let email = PostmarkEmail {
            from: parts.from,
            to: mail.message.to().to_string(),
            subject: parts.subject,
            reply_to: parts.reply_to.join(", "),
            text_body: parts.text,
            html_body: parts.html,
            headers,
            attachments: attachments.collect(),
            message_stream,
            track_links: mail.overrides_tracking.then_some("None"),
        };
        Ok(ProviderRequest::post_json("/email", &email)?.header(TOKEN_HEADER, &account.key))
    }

    fn has_accepted(&self, response: &ProviderResponse) -> bool {
        !response.json_str("MessageID").is_empty() && response.json["ErrorCode"].as_u64().unwrap_or(0) == 0
    }

    fn message_id<'a>(&self, response: &'a ProviderResponse) -> Option<&'a str> {
        response.json["MessageID"].as_str()
    }

    fn parse_refusal(&self, response: &ProviderResponse) -> Option<ProviderRefusal> {
        let message = response.json_str("Message");
        let is_about = |field: &str| {
            ["Invalid", "Error parsing"].iter().any(|start| message.starts_with(&format!("{start} '{field}'")))
        };
        Some(match response.json["ErrorCode"].as_u64()? {
            10 => ProviderRefusal::BadKey,
            100 => ProviderRefusal::Down,
            // This code stands for any invalid field.
            300 if is_about("To") => ProviderRefusal::Recipient,
            300 if is_about("From") => ProviderRefusal::UnverifiedSender,
            400 | 401 => ProviderRefusal::UnverifiedSender,
            405 => ProviderRefusal::NoCredit,
            406 => ProviderRefusal::Recipient,
            412 => ProviderRefusal::Sandbox,
            413 => ProviderRefusal::Suspended,
            1235 | 1236 => ProviderRefusal::UnknownStream,
            // Postmark cannot read the request, or the account does not allow this machine's address.
            402 | 403 | 409 | 1480 => ProviderRefusal::Request,
            _ => return None,
        })
    }

    fn build_key_check_request(&self, account: &ProviderAccount) -> ProviderRequest {
        ProviderRequest::get("/server").header(TOKEN_HEADER, &account.key)
    }

    fn parse_key_status(&self, response: &ProviderResponse) -> Option<KeyStatus> {
        match response.status {
            200 if response.json_str("DeliveryType") == "Sandbox" => Some(KeyStatus::InSandbox),
            200 if response.json["ID"].is_number() => Some(KeyStatus::Valid),
            _ => None,
        }
    }
}
