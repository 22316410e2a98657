//! Amazon SES takes a mail as MIME: docs.aws.amazon.com/ses/latest/APIReference-V2/API_SendEmail.html.

use chrono::Utc;
use serde::Serialize;
use serde_json::{Value, json};

use super::provider::{
    Base64Bytes, KeyStatus, MIB, OutgoingMail, Provider, ProviderAccount, ProviderRequest, ProviderResponse,
};
use super::refusal::ProviderRefusal;
use super::sigv4::sign;
use crate::channels::mail::message::decomposed::UnsupportedError;
use crate::channels::mail::relays::relay::RelayError;

#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Ses {
    region: String,
}

/// It has no `FromEmailAddress`, which would overwrite the header `From`.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct SendEmailRequest<'a> {
    destination: Value,
    content: SesContent<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    feedback_forwarding_email_address: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    configuration_overrides: Option<Value>,
}

#[derive(Serialize)]
enum SesContent<'a> {
    #[serde(rename_all = "PascalCase")]
    Raw { data: Base64Bytes<'a> },
}

impl Ses {
    /// Without a `region`, the host must name it, as `email.eu-west-1.amazonaws.com` does.
    pub(super) fn new(region: Option<String>, host: &str) -> Result<Self, RelayError> {
        let host = host.to_ascii_lowercase();
        let labels: Vec<&str> = host.split('.').collect();
        match (region, labels.as_slice()) {
            (Some(region), _) => Ok(Self { region }),
            (None, ["email" | "email-fips", region, "amazonaws" | "api", _, ..]) => {
                Ok(Self { region: (*region).to_owned() })
            }
            (None, _) => Err(RelayError::Host),
        }
    }
}

impl Provider for Ses {
    fn max_message_bytes(&self) -> usize {
        40 * MIB
    }

    fn build_send_request(
        &self,
        account: &ProviderAccount,
        mail: &OutgoingMail,
    ) -> Result<ProviderRequest, UnsupportedError> {
        let encoded = mail.message.to_seven_bit();
        let message = encoded.as_ref().unwrap_or(&mail.message);
        let has_bounce_address = message.author().as_ref() != Some(message.from());
        let email = SendEmailRequest {
            destination: json!({ "ToAddresses": [message.to().to_string()] }),
            content: SesContent::Raw { data: Base64Bytes(message.bytes()) },
            feedback_forwarding_email_address: has_bounce_address.then(|| message.from().to_string()),
            configuration_overrides: mail
                .overrides_tracking
                .then(|| json!({ "Tracking": { "ClickTrackingEnabled": "DISABLED" } })),
        };
        Ok(sign(ProviderRequest::post_json("/v2/email/outbound-emails", &email)?, account, &self.region, Utc::now()))
    }

    fn has_accepted(&self, response: &ProviderResponse) -> bool {
        !response.json_str("MessageId").is_empty()
    }

    fn message_id<'a>(&self, response: &'a ProviderResponse) -> Option<&'a str> {
        response.json["MessageId"].as_str()
    }

    fn parse_refusal(&self, response: &ProviderResponse) -> Option<ProviderRefusal> {
        // Only the response to the check has this field.
        if response.json["SendingEnabled"] == false {
            return Some(ProviderRefusal::Suspended);
        }
        let says = |phrase: &str| response.text.contains(phrase);
        Some(match error_type(response) {
            "UnrecognizedClientException" | "InvalidClientTokenId" | "ExpiredTokenException" => ProviderRefusal::BadKey,
            "InvalidSignatureException" | "IncompleteSignatureException" | "SignatureDoesNotMatch" => {
                ProviderRefusal::BadKey
            }
            "IncompleteSignature" | "RequestExpired" => ProviderRefusal::BadKey,
            "AccessDeniedException" | "NotAuthorized" => ProviderRefusal::MissingPermission,
            "MailFromDomainNotVerifiedException" => ProviderRefusal::UnverifiedSender,
            "MessageRejected" if says("not verified") => ProviderRefusal::UnverifiedSender,
            "MessageRejected" if says("paused") || says("suspended") => ProviderRefusal::Suspended,
            "AccountSuspendedException" | "SendingPausedException" => ProviderRefusal::Suspended,
            "TooManyRequestsException" | "ThrottlingException" if says("quota") => ProviderRefusal::Quota,
            "TooManyRequestsException" | "ThrottlingException" => ProviderRefusal::Rate,
            "LimitExceededException" => ProviderRefusal::Quota,
            // SES does not say which address it means. It is usually the recipient's, and no retry would change any of
            // them.
            "BadRequestException" if says("Illegal address") || says("Invalid domain name") => {
                ProviderRefusal::Recipient
            }
            _ if says("Message length is more than") => ProviderRefusal::TooLarge,
            "MessageRejected" | "BadRequestException" | "" => return None,
            // AWS answers most errors with 400, and only the two types above are about the message.
            _ if response.status == 400 => ProviderRefusal::Request,
            _ => return None,
        })
    }

    /// The text names the missing action, but AWS does not promise its words.
    fn may_deny_tracking_override(&self, response: &ProviderResponse) -> bool {
        self.parse_refusal(response) == Some(ProviderRefusal::MissingPermission)
    }

    fn build_key_check_request(&self, account: &ProviderAccount) -> ProviderRequest {
        sign(ProviderRequest::get("/v2/email/account"), account, &self.region, Utc::now())
    }

    fn parse_key_status(&self, response: &ProviderResponse) -> Option<KeyStatus> {
        if error_type(response) == "AccessDeniedException" {
            Some(KeyStatus::Restricted)
        } else if response.json["SendingEnabled"] != true {
            None
        } else if response.json["ProductionAccessEnabled"] == true {
            Some(KeyStatus::Valid)
        } else {
            Some(KeyStatus::InSandbox)
        }
    }
}

/// The `Name` in `namespace#Name:details`, from the header or else from the body.
fn error_type(response: &ProviderResponse) -> &str {
    let in_header = response.headers.get("x-amzn-errortype").and_then(|value| value.to_str().ok());
    let whole = in_header.unwrap_or_else(|| response.json_str("__type"));
    let qualified = whole.split_once(':').map_or(whole, |(name, _)| name);
    qualified.rsplit_once('#').map_or(qualified, |(_, name)| name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_region_comes_from_the_host() {
        for host in ["email.eu-west-1.amazonaws.com", "email.eu-west-1.api.aws", "EMAIL-FIPS.EU-WEST-1.amazonaws.com"] {
            assert_eq!(Ses::new(None, host).map(|ses| ses.region).as_deref(), Ok("eu-west-1"));
        }
    }
}
