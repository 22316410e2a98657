//! The code of docs/channels.md that no example has. It compiles here, and `database/service` runs the same calls.
#![allow(dead_code)]

use postrider::Postrider;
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
