//! Kills a sender in the middle of a send.

use postrider::host::testing::{Chaos, Moment};

use super::accounts::Fallible;
use super::local::Local;

#[tokio::test]
async fn a_code_is_sent_again_if_its_sender_dies() -> Fallible {
    let local = Local::start().await?;
    local.accounts.sign_up("Ada", "ada@example.com", "+15555550123").await?;
    let chaos = Chaos::new(local.accounts.post.subsystem());
    let pause = chaos.pause("sms", Moment::AfterSend)?;
    local.accounts.send_code("ada@example.com").await?;

    // The provider has the message, but the outcome is not stored yet.
    let sms = pause.reached().await?;
    chaos.kill("sms/sender").await?;

    assert_eq!(sms.delivered().await?.attempts, 2);
    let requests = local.receiver.requests();
    assert_eq!(requests.len(), 2);
    assert_eq!(requests[0].body, requests[1].body);
    local.stop().await
}
