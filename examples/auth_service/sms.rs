//! The channel for text messages.

use postrider::channels::simple::{Attempt, Outcome, SimpleMessage, judge};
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

    fn max_age(&self) -> Option<Duration> {
        Some(Duration::from_secs(600))
    }
}

pub async fn send_sms(sms: Sms, attempt: Attempt, url: String, token: String) -> Outcome {
    let id = attempt.id().to_string();
    let headers = [("x-api-key", token.as_str()), ("idempotency-key", id.as_str())];
    judge(&attempt.post_form(&url, &headers, &[("to", &sms.to), ("text", &sms.text)]).await)
}
