//! Resend takes a mail as fields: resend.com/docs/api-reference/emails/send-email.
//!
//! Resend requires a subject, and takes one value for each header. So repeated lists are joined, an exact repeat is
//! dropped, and any other repeated header is refused. A file's name gets the extension of its type if it has none.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use aws_lc_rs::digest::{SHA256, digest};
use serde::Serialize;

use super::provider::{
    Base64Bytes, KeyStatus, MIB, OutgoingMail, Provider, ProviderAccount, ProviderRequest, ProviderResponse,
};
use super::refusal::ProviderRefusal;
use crate::channels::mail::message::decomposed::{AttachedFile, DecomposedMessage, UnsupportedError};

/// Each of these holds a list (RFC 5322 3.6.5, RFC 2369), so one header can say what several do.
const COMMA_SEPARATED_HEADERS: &[&str] =
    &["Keywords", "List-Archive", "List-Help", "List-Owner", "List-Post", "List-Subscribe", "List-Unsubscribe"];

#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Resend;

#[derive(Serialize)]
struct ResendEmail<'a> {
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
    attachments: Vec<ResendAttachment<'a>>,
}

#[derive(Serialize)]
struct ResendAttachment<'a> {
    filename: String,
    content: Base64Bytes<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    content_type: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    content_id: Option<&'a str>,
}

impl<'a> ResendAttachment<'a> {
    /// Resend is reported to accept a mail and then drop it, if a file's extension contradicts its type. Without a
    /// type, Resend derives one from the extension.
    fn from_file(file: &'a AttachedFile<'_>) -> Self {
        Self {
            filename: file.name_with_extension(),
            content: Base64Bytes(&file.bytes),
            content_type: file.content_type_fitting_name(),
            content_id: file.content_id.as_deref(),
        }
    }
}

/// Resend takes one value for each name.
fn merge_headers(headers: Vec<(String, String)>) -> Result<BTreeMap<String, String>, UnsupportedError> {
    let mut merged = BTreeMap::<String, String>::new();
    for (name, value) in headers {
        let list_name = COMMA_SEPARATED_HEADERS.iter().find(|known| known.eq_ignore_ascii_case(&name));
        match merged.entry(list_name.map_or(name, |known| (*known).to_owned())) {
            Entry::Vacant(entry) => _ = entry.insert(value),
            Entry::Occupied(entry) if *entry.get() == value => {}
            Entry::Occupied(entry) if list_name.is_some() => entry.into_mut().extend([", ", &value]),
            Entry::Occupied(_) => return Err(UnsupportedError("two headers with the same name")),
        }
    }
    Ok(merged)
}

impl Provider for Resend {
    fn max_message_bytes(&self) -> usize {
        40 * MIB
    }

    fn build_send_request(
        &self,
        account: &ProviderAccount,
        mail: &OutgoingMail,
    ) -> Result<ProviderRequest, UnsupportedError> {
        let DecomposedMessage { from, reply_to, subject, text, html, files, headers } =
            DecomposedMessage::parse(mail.message.bytes())?;
        if subject.is_empty() {
            return Err(UnsupportedError("no subject"));
        }

        let headers = merge_headers(headers)?;
        let to = [mail.message.to().to_string()];
        let attachments = files.iter().map(ResendAttachment::from_file).collect();
        let request = ProviderRequest::post_json(
            "/emails",
            &ResendEmail { from, to, subject, reply_to, text, html, headers, attachments },
        )?;

        // Resend refuses a known key with another body, and a template may change between two attempts.
        let hash = hex::encode(digest(&SHA256, &request.body));
        let idempotency_key = match mail.delivery {
            Some(delivery) => format!("{delivery}/{hash}"),
            None => hash,
        };
        Ok(with_authorization(request, account).header("idempotency-key", idempotency_key))
    }

    fn has_accepted(&self, response: &ProviderResponse) -> bool {
        !response.json_str("id").is_empty()
    }

    fn message_id<'a>(&self, response: &'a ProviderResponse) -> Option<&'a str> {
        response.json["id"].as_str()
    }

    fn is_idempotent(&self) -> bool {
        true
    }

    fn parse_refusal(&self, response: &ProviderResponse) -> Option<ProviderRefusal> {
        let message = response.json_str("message");
        Some(match response.json_str("name") {
            "missing_api_key" | "invalid_api_key" | "restricted_api_key" => ProviderRefusal::BadKey,
            "suspended_api_key" => ProviderRefusal::Suspended,
            "daily_quota_exceeded" | "monthly_quota_exceeded" => ProviderRefusal::Quota,
            "invalid_from_address" => ProviderRefusal::UnverifiedSender,
            // These share the name `validation_error`.
            _ if message.contains("API key is invalid") => ProviderRefusal::BadKey,
            _ if message.contains("not verified") => ProviderRefusal::UnverifiedSender,
            _ if message.contains("not authorized to send emails from") => ProviderRefusal::UnverifiedSender,
            _ if message.contains("only send testing emails") => ProviderRefusal::Sandbox,
            _ if message.starts_with("Invalid `to` field") => ProviderRefusal::Recipient,
            _ if message.starts_with("Invalid `from` field") => ProviderRefusal::UnverifiedSender,
            _ => return None,
        })
    }

    fn build_key_check_request(&self, account: &ProviderAccount) -> ProviderRequest {
        with_authorization(ProviderRequest::get("/domains"), account)
    }

    fn parse_key_status(&self, response: &ProviderResponse) -> Option<KeyStatus> {
        match response.status {
            200 if response.json["data"].is_array() => Some(KeyStatus::Valid),
            // With 403, this name means a key that is not active.
            401 if response.json_str("name") == "restricted_api_key" => Some(KeyStatus::Restricted),
            _ => None,
        }
    }
}

fn with_authorization(request: ProviderRequest, account: &ProviderAccount) -> ProviderRequest {
    request.header("authorization", format!("Bearer {}", account.key))
}
