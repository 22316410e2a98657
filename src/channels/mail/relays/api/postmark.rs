//! Postmark takes a mail as fields: postmarkapp.com/developer/api/email-api.

use serde::Serialize;

use super::provider::{Account, Base64, KeyStatus, MIB, Outgoing, Provider, Request, Response};
use super::refusal::Refusal;
use crate::channels::mail::message::decomposed::{Decomposed, UnsupportedError};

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
struct Email<'a> {
    from: String,
    to: String,
    subject: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    reply_to: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    text_body: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    html_body: Option<String>,
    headers: Vec<Header>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    attachments: Vec<Attachment<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    message_stream: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    track_links: Option<&'static str>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Header {
    name: String,
    value: String,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Attachment<'a> {
    name: &'a str,
    content: Base64<'a>,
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
    fn max_bytes(&self) -> usize {
        10 * MIB
    }

    fn send_request(&self, account: &Account, mail: &Outgoing) -> Result<Request, UnsupportedError> {
        let parts = Decomposed::parse(mail.message.bytes())?;
        if parts.text.iter().chain(&parts.html).any(|body| body.len() > MAX_BODY_BYTES) {
            return Err(UnsupportedError("a text or HTML of over 5 MB"));
        }
        let mut message_stream = mail.is_bulk.then(|| self.bulk_stream.clone());
        // Without this header, Postmark replaces the Message-ID, and a repeat would show as a second message.
        let mut headers = vec![Header { name: "X-PM-KeepID".to_owned(), value: "true".to_owned() }];
        for (name, value) in parts.headers {
            match name.to_ascii_lowercase().as_str() {
                // A host that has used Postmark's SMTP relay chooses a stream in this way.
                "x-pm-message-stream" => message_stream = Some(value),
                "x-pm-keepid" => {}
                _ => headers.push(Header { name, value }),
            }
        }
        let attachments = parts.files.iter().map(|file| Attachment {
            name: &file.name,
            content: Base64(&file.bytes),
            content_type: &file.content_type,
            content_id: file.content_id.as_ref().map(|id| format!("cid:{id}")),
        });
        let email = Email {
            from: parts.from,
            to: mail.message.to().to_string(),
            subject: parts.subject,
            reply_to: parts.reply_to.join(", "),
            text_body: parts.text,
            html_body: parts.html,
            headers,
            attachments: attachments.collect(),
            message_stream,
            track_links: (!mail.is_bulk).then_some("None"),
        };
        Ok(Request::post_json("/email", &email)?.header(TOKEN_HEADER, &account.key))
    }

    fn has_accepted(&self, response: &Response) -> bool {
        !response.field("MessageID").is_empty() && response.json["ErrorCode"].as_u64().unwrap_or(0) == 0
    }

    fn refusal(&self, response: &Response) -> Option<Refusal> {
        let message = response.field("Message");
        let is_about = |field: &str| {
            ["Invalid", "Error parsing"].iter().any(|start| message.starts_with(&format!("{start} '{field}'")))
        };
        Some(match response.json["ErrorCode"].as_u64()? {
            10 => Refusal::BadKey,
            100 => Refusal::Down,
            // This code stands for any invalid field.
            300 if is_about("To") => Refusal::Recipient,
            300 if is_about("From") => Refusal::UnverifiedSender,
            400 | 401 => Refusal::UnverifiedSender,
            405 => Refusal::NoCredit,
            406 => Refusal::Recipient,
            412 => Refusal::Sandbox,
            413 => Refusal::Suspended,
            1235 | 1236 => Refusal::UnknownStream,
            // Postmark cannot read the request, or the account does not allow this machine's address.
            402 | 403 | 409 | 1480 => Refusal::Request,
            _ => return None,
        })
    }

    fn check_request(&self, account: &Account) -> Request {
        Request::get("/server").header(TOKEN_HEADER, &account.key)
    }

    fn key_status(&self, response: &Response) -> Option<KeyStatus> {
        match response.status {
            200 if response.field("DeliveryType") == "Sandbox" => Some(KeyStatus::InSandbox),
            200 if response.json["ID"].is_number() => Some(KeyStatus::Valid),
            _ => None,
        }
    }
}
