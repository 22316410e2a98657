//! The code of docs/channels.md that no example has. It compiles here, and `database/service` runs the same calls.
#![allow(dead_code)]

use postrider::Postrider;
use postrider::channels::simple::{Attempt, Outcome, SimpleMessage, judge_provider};
use sqlx::PgPool;

use super::examples::auth_service::sms::{Sms, Twilio, send_sms};

async fn text_message(pool: PgPool, twilio: Twilio) -> Result<(), Box<dyn std::error::Error>> {
    let post = Postrider::from_env()?
        .simple_channel(move |sms, attempt| send_sms(sms, attempt, twilio.clone()))
        .start()
        .await?;

    let mut transaction = pool.begin().await?;
    let sms = Sms { account: "7".into(), to: "+15555550123".into(), text: "Your code is 493817".into() };
    post.send(&mut transaction, sms).await?;
    transaction.commit().await?;
    Ok(())
}

use std::num::NonZeroU32;

use postrider::actors::{ErrorKind, Reason};
use postrider::{ChannelPolicy, Limits};

const NO_CREDIT: ErrorKind = ErrorKind::new("no_credit", "the account at the push provider has no credit");

#[derive(serde::Serialize, serde::Deserialize)]
struct Push {
    device: String,
    text: String,
}

impl SimpleMessage for Push {
    const CHANNEL: &str = "push";

    fn policy(default: ChannelPolicy) -> ChannelPolicy {
        let limits = Limits { channel_per_second: NonZeroU32::new(10), ..Limits::default() };
        default.with_limits(limits).with_errors(&[NO_CREDIT])
    }
}

async fn send_push(push: Push, attempt: Attempt, bearer: String) -> Outcome {
    let id = attempt.id().to_string();
    let headers = [("authorization", bearer.as_str()), ("idempotency-key", id.as_str())];
    match attempt.post_json("https://push.example/v1/send", &headers, &push).await {
        Ok(reply) if reply.status.get() == 422 => Outcome::retry(Reason::declared(&NO_CREDIT)),
        response => judge_provider(&response),
    }
}
