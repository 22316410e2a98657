//! Sending through Postfix: the messages that `Smtp` hands over, and the outcomes of Postfix's replies.

use std::sync::Arc;

use postrider::channels::mail::Message;
use postrider::channels::mail::smtp::{Relay, Smtp, SmtpConfig};
use postrider_actors::{Outcome, Reason, ReplyCode};
use tokio::task::JoinSet;

use crate::interop::postfix::{PASSWORD, Postfix, SMALL_BYTES, USER};
use crate::logout::fixture::SOON;
use crate::mail::message::sample::{Sample, address, mailbox};
use support::eventually;
use support::outbound::Ca;

/// A Postfix relay, and the authority that certified it.
pub struct Relaying {
    ca: Ca,
    pub postfix: Postfix,
}

impl Relaying {
    pub async fn new() -> Self {
        let ca = Ca::new();
        let postfix = Postfix::start(&ca).await;
        Self { ca, postfix }
    }

    /// A client that uses STARTTLS and logs in.
    pub fn smtp(&self) -> Smtp {
        self.smtp_at(&relay("smtp", PASSWORD, self.postfix.ports.starttls))
    }

    pub fn smtp_at(&self, relay: &str) -> Smtp {
        smtp_trusting(&self.ca, relay)
    }
}

pub fn smtp_trusting(ca: &Ca, relay: &str) -> Smtp {
    let relays = vec![Relay::parse(relay).unwrap()];
    Smtp::new(SmtpConfig { extra_roots: Some(ca.path().to_owned()), ..SmtpConfig::new(relays, "client.test") }).unwrap()
}

pub fn relay(scheme: &str, password: &str, port: u16) -> String {
    let password: String = password.bytes().map(|byte| format!("%{byte:02X}")).collect();
    format!("{scheme}://{USER}:{password}@127.0.0.1:{port}")
}

pub fn to(recipient: &str) -> Message {
    Sample { to: address(recipient), ..Sample::default() }.message()
}

pub fn retry(code: u16) -> Outcome {
    Outcome::retry(Reason::Code(ReplyCode::new(code).unwrap()))
}

pub fn failed(code: u16) -> Outcome {
    Outcome::failed(Reason::Code(ReplyCode::new(code).unwrap()))
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn postfix_takes_a_message_over_starttls_and_over_implicit_tls_with_a_login() {
    let relaying = Relaying::new().await;
    assert_eq!(relaying.smtp().send(&to("someone@mail.test")).await, Outcome::Succeeded);
    let implicit = relay("smtps", PASSWORD, relaying.postfix.ports.implicit);
    assert_eq!(relaying.smtp_at(&implicit).send(&to("someone@mail.test")).await, Outcome::Succeeded);
    relaying.postfix.messages("someone@mail.test", 2).await;
    let log = relaying.postfix.log();
    let logins = |mechanism| log.matches(&format!("sasl_method={mechanism}, sasl_username={USER}@relay.test")).count();
    assert_eq!((logins("PLAIN"), logins("LOGIN")), (1, 1), "one offers both, the other LOGIN alone");
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn a_password_that_postfix_refuses_is_retried_with_535() {
    let relaying = Relaying::new().await;
    for (scheme, port) in [("smtp", relaying.postfix.ports.starttls), ("smtps", relaying.postfix.ports.implicit)] {
        let smtp = relaying.smtp_at(&relay(scheme, "another", port));
        assert_eq!(smtp.send(&to("someone@mail.test")).await, retry(535), "{scheme}");
    }
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn without_the_tls_that_postfix_asks_for_the_message_is_retried_with_530() {
    let relaying = Relaying::new().await;
    let plain = format!("smtp+plain://127.0.0.1:{}", relaying.postfix.ports.starttls);
    assert_eq!(relaying.smtp_at(&plain).send(&to("someone@mail.test")).await, retry(530));
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn a_certificate_of_an_unknown_authority_ends_the_attempt_before_the_login() {
    let relaying = Relaying::new().await;
    let url = relay("smtps", PASSWORD, relaying.postfix.ports.implicit);
    let smtp = smtp_trusting(&Ca::new(), &url);
    assert_eq!(smtp.send(&to("someone@mail.test")).await, Outcome::retry(Reason::Tls));
    assert!(!relaying.postfix.log().contains("sasl_username"));
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn recipients_that_postfix_refuses_fail_or_are_retried_by_the_reply_code() {
    let relaying = Relaying::new().await;
    let smtp = relaying.smtp();
    assert_eq!(smtp.send(&to("nobody@mail.test")).await, failed(550));
    assert_eq!(smtp.send(&to("later@mail.test")).await, retry(450));
    assert_eq!(smtp.send(&to("someone@elsewhere.example")).await, failed(550));
    assert_eq!(smtp.send(&to("someone@mail.test")).await, Outcome::Succeeded, "a refusal holds up no other message");
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn mail_from_a_sender_that_the_login_does_not_own_is_kept() {
    let relaying = Relaying::new().await;
    let from = mailbox("Example", "foreign@id.example.com");
    let outcome =
        relaying.smtp().send(&Sample { from, to: address("someone@mail.test"), ..Sample::default() }.message()).await;
    assert!(matches!(outcome, Outcome::Retry { reason, .. } if reason.to_string() == "sender_refused"), "{outcome:?}");
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn at_a_full_disk_or_a_stopped_filter_mail_is_retried_or_goes_to_the_next_relay() {
    let relaying = Relaying::new().await;
    let (ports, message) = (relaying.postfix.ports, to("someone@mail.test"));
    // Without its filter, Postfix refuses even STARTTLS.
    for (port, code) in [(ports.full, 452), (ports.unfiltered, 454)] {
        assert_eq!(relaying.smtp_at(&relay("smtp", PASSWORD, port)).send(&message).await, retry(code));
        let both = [port, ports.starttls].map(|port| Relay::parse(&relay("smtp", PASSWORD, port)).unwrap());
        let extra_roots = Some(relaying.ca.path().to_owned());
        let smtp = Smtp::new(SmtpConfig { extra_roots, ..SmtpConfig::new(both.to_vec(), "client.test") }).unwrap();
        assert_eq!(smtp.send(&message).await, Outcome::Succeeded);
    }
    relaying.postfix.messages("someone@mail.test", 2).await;
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn a_message_over_postfix_limit_fails_whether_size_is_announced_or_not() {
    let relaying = Relaying::new().await;
    let text = "All work and no play.\n".repeat(SMALL_BYTES / 20);
    let large = Sample { to: address("someone@mail.test"), text, ..Sample::default() }.message();
    for (port, error) in [(relaying.postfix.ports.small, "too_large"), (relaying.postfix.ports.bare, "552")] {
        let smtp = relaying.smtp_at(&relay("smtp", PASSWORD, port));
        let outcome = smtp.send(&large).await;
        assert!(matches!(outcome, Outcome::Failed { reason } if reason.to_string() == error), "{outcome:?}");
        assert_eq!(smtp.send(&to("someone@mail.test")).await, Outcome::Succeeded, "a small one");
    }
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn a_local_part_that_is_not_ascii_is_delivered_by_smtputf8_and_fails_without_it() {
    let relaying = Relaying::new().await;
    let message = to("björn.ünal@mail.test");
    assert_eq!(relaying.smtp().send(&message).await, Outcome::Succeeded);
    let delivered = relaying.postfix.messages("björn.ünal@mail.test", 1).await;
    assert!(String::from_utf8_lossy(&delivered[0]).contains("björn.ünal@mail.test"));
    let bare = relaying.smtp_at(&relay("smtp", PASSWORD, relaying.postfix.ports.bare));
    assert_eq!(bare.send(&message).await, Outcome::failed(Reason::Smtputf8));
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn an_internationalized_domain_is_delivered_as_a_labels() {
    let relaying = Relaying::new().await;
    assert_eq!(relaying.smtp().send(&to("someone@bücher.test")).await, Outcome::Succeeded);
    relaying.postfix.messages("someone@xn--bcher-kva.test", 1).await;
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn fifty_messages_go_over_few_connections() {
    const AT_ONCE: usize = 5;
    const EACH: usize = 10;
    let relaying = Relaying::new().await;
    let smtp = Arc::new(relaying.smtp());
    let mut senders = JoinSet::new();
    for _ in 0..AT_ONCE {
        let smtp = Arc::clone(&smtp);
        senders.spawn(async move {
            for _ in 0..EACH {
                assert_eq!(smtp.send(&to("someone@mail.test")).await, Outcome::Succeeded);
            }
        });
    }
    senders.join_all().await;
    smtp.close().await;
    relaying.postfix.messages("someone@mail.test", AT_ONCE * EACH).await;
    let mut connections = Vec::new();
    eventually(SOON, "every connection has ended", async || {
        connections = relaying.postfix.messages_by_connection();
        connections.iter().sum::<usize>() == AT_ONCE * EACH
    })
    .await;
    assert!(connections.len() <= AT_ONCE, "{connections:?}");
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn after_a_restart_of_postfix_the_next_message_goes_out_in_its_first_attempt() {
    let mut relaying = Relaying::new().await;
    let smtp = relaying.smtp();
    assert_eq!(smtp.send(&to("someone@mail.test")).await, Outcome::Succeeded);
    relaying.postfix.restart().await;
    assert_eq!(smtp.send(&to("someone@mail.test")).await, Outcome::Succeeded);
    relaying.postfix.messages("someone@mail.test", 2).await;
}

/// Postfix sends 421 on the idle connection and closes it. The client must not take that for the reply to its next
/// command.
#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn after_postfix_closed_an_idle_connection_the_next_message_goes_out_in_its_first_attempt() {
    let relaying = Relaying::new().await;
    let smtp = relaying.smtp_at(&relay("smtp", PASSWORD, relaying.postfix.ports.impatient));
    assert_eq!(smtp.send(&to("someone@mail.test")).await, Outcome::Succeeded);
    eventually(SOON, "the connection is closed", async || relaying.postfix.log().contains("timeout after")).await;
    assert_eq!(smtp.send(&to("someone@mail.test")).await, Outcome::Succeeded);
    relaying.postfix.messages("someone@mail.test", 2).await;
}
