//! The channel for text messages, through Twilio's Messages API.

use postrider::actors::Reason;
use postrider::channels::simple::{Attempt, Outcome, SimpleMessage, judge_provider};
use std::time::Duration;

#[derive(serde::Serialize, serde::Deserialize)]
pub struct Sms {
    pub account: String,
    pub to: String,
    pub text: String,
}

impl SimpleMessage for Sms {
    const CHANNEL: &str = "sms";

    fn account(&self) -> Option<String> {
        Some(self.account.clone())
    }

    fn replacement_key(&self) -> Option<String> {
        Some("sign-in code".into())
    }

    fn max_age(&self) -> Option<Duration> {
        Some(Duration::from_secs(600))
    }
}

#[derive(Clone)]
pub struct Twilio {
    pub url: String,
    pub authorization: String,
    pub from: String,
}

pub async fn send_sms(sms: Sms, attempt: Attempt, twilio: Twilio) -> Outcome {
    let form = [("From", twilio.from.as_str()), ("To", &sms.to), ("Body", &sms.text)];
    let reply = match attempt.post_form(&twilio.url, &[("authorization", &twilio.authorization)], &form).await {
        Ok(reply) if matches!(reply.status.get(), 400 | 404) => reply,
        response => return judge_provider(&response),
    };
    let status = reply.status;
    let error: serde_json::Value = serde_json::from_slice(reply.body(4096).await.bytes()).unwrap_or_default();
    match error["code"].as_u64() {
        // The number is invalid, has opted out, cannot get a text, or is in a country that you have not enabled.
        Some(21211 | 21265 | 21408 | 21610 | 21612 | 21614 | 21635) => Outcome::failed(Reason::InvalidAddress),
        // Any other error may be about your account, such as a wrong From number.
        _ => Outcome::retry(Reason::Code(status)),
    }
}
