//! A provider's API on this machine.
//!
//! It starts as a new account that has verified its domain and left the sandbox, with the narrowest key that can send:
//!
//! - Resend: a key with sending access.
//! - Postmark: the token of a new server, which has the streams `outbound` and `broadcast`.
//! - Amazon SES: a key with `ses:SendEmail` and `ses:SendRawEmail`.
//! - Mailgun: the sending key of one domain.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use base64::prelude::{BASE64_STANDARD, Engine};
use mail_parser::MessageParser;
use postrider::local::ca::Ca;
use postrider::local::https::{Answer, Receiver, Request};
use serde_json::{Value, json};

pub const KEY: &str = "Made_Up_Key_7731";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Provider {
    Resend,
    Postmark,
    Ses,
    Mailgun,
}

/// A row of tests/data/mail_api_responses.txt.
#[derive(Debug, Clone, Copy)]
pub struct Refusal {
    pub outcome: &'static str,
    pub error: &'static str,
    pub status: &'static str,
    pub body: &'static str,
}

impl Provider {
    pub fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }

    pub fn refusals(self) -> Vec<Refusal> {
        let mut refusals = Vec::new();
        let table = include_str!("../../../../../data/mail_api_responses.txt");
        for line in table.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
            let [provider, outcome, error, status, body] = line.split(" | ").collect::<Vec<_>>()[..] else {
                panic!("{line}")
            };
            if provider == "any" || provider == self.name() {
                refusals.push(Refusal { outcome, error, status, body });
            }
        }
        refusals
    }

    pub fn refusal(self, error: &str) -> Refusal {
        self.refusals().into_iter().find(|refusal| refusal.error == error).expect(error)
    }

    /// Everybody whom the request would reach.
    pub fn recipients(self, request: &Request) -> Vec<String> {
        let body = body_of(request);
        let fields = match self {
            Self::Resend | Self::Mailgun => ["/to", "/cc", "/bcc"],
            Self::Postmark => ["/To", "/Cc", "/Bcc"],
            Self::Ses => ["/Destination/ToAddresses", "/Destination/CcAddresses", "/Destination/BccAddresses"],
        };
        let values = fields.iter().filter_map(|field| body.pointer(field));
        let values = values.flat_map(|value| value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice));
        values.map(|value| value.as_str().unwrap().to_owned()).collect()
    }

    /// The MIME of a request, or else its JSON.
    pub fn content(self, request: &Request) -> String {
        let body = body_of(request);
        match self {
            Self::Resend | Self::Postmark => body.to_string(),
            Self::Ses => {
                String::from_utf8(BASE64_STANDARD.decode(body["Content"]["Raw"]["Data"].as_str().unwrap()).unwrap())
                    .unwrap()
            }
            Self::Mailgun => body["message (file)"].as_str().unwrap().to_owned(),
        }
    }

    /// The status and body for a request that needs more than a new account and its narrowest key have.
    fn denial(self, request: &Request) -> Option<(&'static str, &'static str)> {
        let path = request.uri.path();
        match self {
            Self::Resend if path != "/emails" => Some(("401", r#"{"name":"restricted_api_key"}"#)),
            Self::Postmark => match body_of(request)["MessageStream"].as_str() {
                None | Some("outbound" | "broadcast") => None,
                Some(_) => Some(("422", r#"{"ErrorCode":1235}"#)),
            },
            Self::Ses if path != "/v2/email/outbound-emails" || has_ses_override(request) => {
                Some(("403 AccessDeniedException", "{}"))
            }
            Self::Mailgun if !path.starts_with("/v3/mg.mill.example/messages") => Some(("401", "Forbidden")),
            _ => None,
        }
    }

    fn respond(self, request: &Request, denial: Option<(&str, &str)>) -> Answer {
        let authorization = request.header("authorization").unwrap_or_default();
        let is_authorized = match self {
            Self::Resend => authorization == format!("Bearer {KEY}") && request.header("user-agent").is_some(),
            Self::Postmark => request.header("x-postmark-server-token") == Some(KEY),
            // botocore judges the signature, in `sdks`.
            Self::Ses => authorization.starts_with("AWS4-HMAC-SHA256 Credential=KEYID/"),
            Self::Mailgun => authorization == format!("Basic {}", BASE64_STANDARD.encode(format!("api:{KEY}"))),
        };
        if is_authorized && let Some((status, body)) = denial {
            return response(status, body);
        }
        let recipients = self.recipients(request);
        let refuse = |error| (self.refusal(error).status, self.refusal(error).body);
        let (status, body) = match (self, format!("{} {}", request.method, request.uri).as_str()) {
            _ if !is_authorized => refuse("api_key_refused"),
            _ if recipients.concat().contains("gone") => refuse("api_recipient_refused"),
            (Self::Resend, "POST /emails") => ("200", r#"{"id":"7c1d52e0-3b6a-4f19-8d42-5e9a0b7c6f13"}"#),
            (Self::Resend, "GET /domains") => ("200", r#"{"object":"list","data":[]}"#),
            (Self::Postmark, "POST /email") => {
                ("200", r#"{"ErrorCode":0,"Message":"OK","MessageID":"b40e8f27-91c3-4a5d-a6e8-2f7d1c903b54"}"#)
            }
            (Self::Postmark, "GET /server") => {
                ("200", r#"{"ID":1,"DeliveryType":"Live","ApiTokens":["Made_Up_Key_7731"]}"#)
            }
            (Self::Ses, "POST /v2/email/outbound-emails") => {
                ("200", r#"{"MessageId":"0102019a4c7e3d51-e25b7a90-6c14-4d83-9f07-a81c3e5d2b46-000000"}"#)
            }
            (Self::Ses, "GET /v2/email/account") => {
                ("200", r#"{"SendingEnabled":true,"ProductionAccessEnabled":true}"#)
            }
            (Self::Mailgun, "POST /v3/mg.mill.example/messages.mime") => match recipients.is_empty() {
                true => ("400", r#"{"message":"to parameter is missing"}"#),
                false => ("200", r#"{"id":"<1@mg.mill.example>","message":"Queued. Thank you."}"#),
            },
            _ => ("404", "Not found"),
        };
        response(status, body)
    }
}

pub fn has_ses_override(request: &Request) -> bool {
    body_of(request).get("ConfigurationOverrides").is_some()
}

pub fn body_of(request: &Request) -> Value {
    parse_body(request.header("content-type").unwrap_or_default(), &request.body)
}

/// The JSON, or the fields of a form.
pub fn parse_body(content_type: &str, body: &[u8]) -> Value {
    if !content_type.starts_with("multipart/form-data") {
        return serde_json::from_slice(body).unwrap_or_default();
    }
    let form = [format!("Content-Type: {content_type}\r\n\r\n").as_bytes(), body].concat();
    let mut fields = BTreeMap::new();
    for part in MessageParser::default().parse(&form).unwrap().parts().skip(1) {
        let disposition = part.content_disposition().unwrap();
        let kind = if disposition.has_attribute("filename") { " (file)" } else { "" };
        let value = String::from_utf8_lossy(&part.decoded()).into_owned();
        assert_eq!(fields.insert(format!("{}{kind}", disposition.attribute("name").unwrap()), value), None);
    }
    json!(fields)
}

/// For SES, the type of the error follows the status.
fn response(status: &str, body: &str) -> Answer {
    let mut response = axum::http::Response::builder().status(&status[..3]);
    if let Some((_, error_type)) = status.split_once(' ') {
        response = response.header("x-amzn-ErrorType", error_type);
    }
    Answer::Send(response.body(body.to_owned().into()).unwrap())
}

#[derive(Clone, Copy, Default)]
pub enum Behavior {
    #[default]
    Normal,
    /// The key may do everything, and every message stream exists.
    FullAccess,
    /// Gives every request this status and body.
    Respond(&'static str, &'static str),
    Silence,
    HangUp,
}

pub struct MockApi {
    pub provider: Provider,
    pub ca: Ca,
    receiver: Receiver,
    behavior: Arc<Mutex<Behavior>>,
    permitted: Arc<Mutex<Vec<Request>>>,
}

impl MockApi {
    pub async fn start(provider: Provider) -> Self {
        let ca = Ca::new();
        let behavior = Arc::<Mutex<Behavior>>::default();
        let shared = Arc::clone(&behavior);
        let permitted = Arc::<Mutex<Vec<Request>>>::default();
        let log = Arc::clone(&permitted);
        let script = move |request: &Request, _: usize| {
            let behavior = *shared.lock().unwrap();
            let denial = provider.denial(request).filter(|_| matches!(behavior, Behavior::Normal));
            if denial.is_none() {
                log.lock().unwrap().push(request.clone());
            }
            match behavior {
                Behavior::Normal | Behavior::FullAccess => provider.respond(request, denial),
                Behavior::Respond(status, body) => response(status, body),
                Behavior::Silence => Answer::Silence,
                Behavior::HangUp => Answer::HangUp,
            }
        };
        let receiver = Receiver::start(ca.certify(&["127.0.0.1"]), script).await.unwrap();
        Self { provider, ca, receiver, behavior, permitted }
    }

    pub fn url(&self) -> String {
        let (user, query) = match self.provider {
            Provider::Resend | Provider::Postmark => ("api", ""),
            Provider::Ses => ("KEYID", "?region=eu-west-1"),
            Provider::Mailgun => ("mg.mill.example", ""),
        };
        format!("{}://{user}:{KEY}@{}{query}", self.provider.name(), self.receiver.address())
    }

    pub fn set(&self, behavior: Behavior) {
        *self.behavior.lock().unwrap() = behavior;
    }

    /// Refuses every request in the way that must be recorded as `error`.
    pub fn refuse(&self, error: &str) -> Refusal {
        let refusal = self.provider.refusal(error);
        self.set(Behavior::Respond(refusal.status, refusal.body));
        refusal
    }

    pub fn requests(&self) -> Vec<Request> {
        self.receiver.requests()
    }

    /// The requests that name a recipient, also the refused ones, except those that the account does not permit.
    pub fn sends(&self) -> Vec<Request> {
        let permitted = self.permitted.lock().unwrap().clone();
        permitted.into_iter().filter(|request| !self.provider.recipients(request).is_empty()).collect()
    }

    /// The only request for this address.
    pub fn send_to(&self, address: &str) -> Request {
        let mut sends = self.sends();
        sends.retain(|request| self.provider.recipients(request) == [address]);
        assert_eq!(sends.len(), 1, "{address}");
        sends.remove(0)
    }
}
