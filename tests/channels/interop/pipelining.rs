//! Commands in groups (RFC 2920) at real relays, with refusals between the messages that arrive.

use postrider::channels::mail::smtp::Smtp;
use postrider_actors::Outcome;

use crate::interop::exim::Exim;
use crate::interop::relay::{Relaying, failed, retry, smtp_trusting, to};
use crate::logout::fixture::SOON;
use support::eventually;
use support::outbound::Ca;

/// Three of these messages arrive. `later` is the relay's code for a delay.
async fn send_with_refusals(smtp: &Smtp, later: u16) {
    for (name, expected) in [
        ("later", retry(later)),
        ("someone", Outcome::Succeeded),
        ("nobody", failed(550)),
        ("someone", Outcome::Succeeded),
        ("someone", Outcome::Succeeded),
    ] {
        assert_eq!(smtp.send(&to(&format!("{name}@mail.test"))).await, expected, "{name}");
    }
    smtp.close().await;
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn postfix_answers_each_group_for_its_own_message_over_one_connection() {
    let relaying = Relaying::new().await;
    send_with_refusals(&relaying.smtp(), 450).await;
    relaying.postfix.messages("someone@mail.test", 3).await;
    eventually(SOON, "the connection has ended", async || relaying.postfix.messages_by_connection() == [3]).await;
    let log = relaying.postfix.log();
    assert!(log.contains("mail=5 rcpt=3/5 data=3/5 rset=2"), "DATA was sent before RCPT had its answer: {log}");
    assert!(!log.contains("improper command pipelining"), "{log}");
}

/// Exim ends a session whose client sends a command too early.
#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn exim_answers_each_group_for_its_own_message() {
    let own = Ca::of_server(&["127.0.0.1"], |_| ());
    let exim = Exim::start(&own).await;
    send_with_refusals(&smtp_trusting(&own, &format!("smtp://127.0.0.1:{}", exim.port())), 451).await;
    assert_eq!(exim.mailbox(3).await.matches("for someone@mail.test;").count(), 3);
    let log = exim.log();
    assert!(log.contains("MAIL,RCPT,DATA,RSET,MAIL,RCPT,DATA,MAIL"), "DATA was sent before RCPT had its answer: {log}");
}
