//! Resend takes a mail as fields: resend.com/docs/api-reference/emails/send-email.

use std::collections::BTreeMap;

use aws_lc_rs::digest::{SHA256, digest};
use serde::Serialize;

use super::provider::{Account, Base64, KeyStatus, MIB, Outgoing, Provider, Request, Response};
use super::refusal::Refusal;
use crate::channels::mail::message::decomposed::{Decomposed, File, UnsupportedError};
use crate::keys::hex;

#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Resend;

#[derive(Serialize)]
struct Email<'a> {
    from: String,
    to: [String; 1],
    subject: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    reply_to: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    text: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    html: Option<String>,
    headers: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    attachments: Vec<Attachment<'a>>,
}

#[derive(Serialize)]
struct Attachment<'a> {
    filename: String,
    content: Base64<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    content_type: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    content_id: Option<&'a str>,
}

impl<'a> Attachment<'a> {
    /// Resend is reported to accept a mail and then drop it, if a file's extension contradicts its type. So such a file is
    /// refused, and Resend derives an unspecific type from the extension itself.
    fn of(file: &'a File<'_>) -> Result<Self, UnsupportedError> {
        Ok(Self {
            filename: file.name_with_extension()?,
            content: Base64(&file.bytes),
            content_type: Some(file.content_type.as_str()).filter(|given| *given != "application/octet-stream"),
            content_id: file.content_id.as_deref(),
        })
    }
}

impl Provider for Resend {
    fn max_bytes(&self) -> usize {
        40 * MIB
    }

    fn send_request(&self, account: &Account, mail: &Outgoing) -> Result<Request, UnsupportedError> {
        let Decomposed { from, reply_to, subject, text, html, files, headers } =
            Decomposed::parse(mail.message.bytes())?;
        if subject.is_empty() {
            return Err(UnsupportedError("no subject"));
        }
        let header_count = headers.len();
        let headers = BTreeMap::from_iter(headers);
        if headers.len() < header_count {
            return Err(UnsupportedError("two headers with the same name"));
        }
        let to = [mail.message.to().to_string()];
        let attachments = files.iter().map(Attachment::of).collect::<Result<_, _>>()?;
        let request =
            Request::post_json("/emails", &Email { from, to, subject, reply_to, text, html, headers, attachments })?;

        // Resend refuses a known key with another body, and a template may change between two attempts.
        let hash = hex(digest(&SHA256, &request.body).as_ref());
        let idempotency_key = match mail.delivery {
            Some(delivery) => format!("{delivery}/{hash}"),
            None => hash,
        };
        Ok(authorized(request, account).header("idempotency-key", idempotency_key))
    }

    fn has_accepted(&self, response: &Response) -> bool {
        !response.field("id").is_empty()
    }

    fn refusal(&self, response: &Response) -> Option<Refusal> {
        let message = response.field("message");
        Some(match response.field("name") {
            "missing_api_key" | "invalid_api_key" | "restricted_api_key" => Refusal::BadKey,
            "suspended_api_key" => Refusal::Suspended,
            "daily_quota_exceeded" | "monthly_quota_exceeded" => Refusal::Quota,
            "invalid_from_address" => Refusal::UnverifiedSender,
            // These share the name `validation_error`.
            _ if message.contains("API key is invalid") => Refusal::BadKey,
            _ if message.contains("not verified") => Refusal::UnverifiedSender,
            _ if message.contains("only send testing emails") => Refusal::Sandbox,
            _ if message.starts_with("Invalid `to` field") => Refusal::Recipient,
            _ if message.starts_with("Invalid `from` field") => Refusal::UnverifiedSender,
            _ => return None,
        })
    }

    fn check_request(&self, account: &Account) -> Request {
        authorized(Request::get("/domains"), account)
    }

    fn key_status(&self, response: &Response) -> Option<KeyStatus> {
        match response.status {
            200 if response.json["data"].is_array() => Some(KeyStatus::Valid),
            // With 403, this name means a key that is not active.
            401 if response.field("name") == "restricted_api_key" => Some(KeyStatus::Restricted),
            _ => None,
        }
    }
}

fn authorized(request: Request, account: &Account) -> Request {
    request.header("authorization", format!("Bearer {}", account.key))
}
