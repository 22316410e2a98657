//! Single attempts at an API, without a queue.

use postrider::channels::mail::smtp::{Relay, Smtp, SmtpConfig};
use postrider::channels::mail::{Draft, EmailAddress, Mailbox, Message, compose};
use postrider::local::ca::Ca;
use postrider::local::mailbox::Mailbox as SmtpServer;
use postrider_actors::{DeliveryId, Outcome, Reason};
use uuid::Uuid;

use super::mock::{Behavior, KEY, MockApi, Provider};
use support::outbound::receiver::{Receiver, Step, http};
use support::program::TIMEOUT;
use support::{TempDirExt, temp_dir};

pub(super) fn client(ca: &Ca, urls: &[String]) -> Smtp {
    let mut config = SmtpConfig::new(urls.iter().map(|url| Relay::parse(url).unwrap()).collect(), "mill.example");
    config.extra_roots = Some(ca.path().into());
    config.total_timeout = TIMEOUT;
    Smtp::new(config).unwrap()
}

fn message(to: &str, text: &str) -> Message {
    let draft = Draft {
        delivery: DeliveryId::from_uuid(Uuid::nil()),
        date: chrono::Utc::now(),
        from: &Mailbox { name: None, address: EmailAddress::parse("post@mill.example").unwrap() },
        reply_to: None,
        to: &EmailAddress::parse(to).unwrap(),
        subject: "Hello",
        text,
        html: "<p>Hello</p>",
        unsubscribe: None,
    };
    compose(&draft).unwrap()
}

pub(super) fn hello() -> Message {
    message("ada@rcpt.example", "Hello")
}

/// The outcome, the error and the code, as an observer gets them.
pub(super) fn describe(outcome: Outcome) -> String {
    let (word, reason) = match outcome {
        Outcome::Retry { reason, .. } => ("retry", reason),
        Outcome::Deferred { reason, .. } => ("deferred", reason),
        Outcome::Failed { reason } => ("failed", reason),
        other => return format!("{other:?}"),
    };
    match reason {
        Reason::Code(code) => format!("{word} {reason} {}", code.get()),
        _ => format!("{word} {reason}"),
    }
}

for_each_provider!(each_refusal_has_its_outcome_and_its_real_status);
async fn each_refusal_has_its_outcome_and_its_real_status(provider: Provider) {
    let api = MockApi::start(provider).await;
    for refusal in provider.refusals() {
        let client = client(&api.ca, &[api.url()]);
        api.set(Behavior::Normal);
        assert_eq!(client.send(&hello()).await, Outcome::Succeeded);
        let before = api.requests().len();
        api.set(Behavior::Respond(refusal.status, refusal.body));
        let expected = format!("{} {} {}", refusal.outcome, refusal.error, &refusal.status[..3]);
        assert_eq!(describe(client.send(&hello()).await), expected, "{refusal:?}");
        assert_eq!(api.requests().len(), before + 1, "a kept connection is no reason to ask again: {refusal:?}");
    }
}

for_each_provider!(an_api_and_an_smtp_relay_are_spares_of_each_other);
async fn an_api_and_an_smtp_relay_are_spares_of_each_other(provider: Provider) {
    let api = MockApi::start(provider).await;
    let smtp = SmtpServer::start(None).await.unwrap();
    let smtp_url = format!("smtp+plain://{}", smtp.address());
    // One refused message may concern only its mail. The third in a row is the provider's fault.
    let cases = [
        ("api_key_refused", 3),
        ("sender_unverified", 3),
        ("api_unavailable", 3),
        ("api_message_refused", 1),
        ("api_recipient_refused", 0),
    ];
    for (error, at_spare) in cases {
        let client = client(&api.ca, &[api.url(), smtp_url.clone()]);
        api.refuse(error);
        for number in 0..3 {
            _ = client.send(&message(&format!("p{number}@rcpt.example"), "Hello")).await;
        }
        assert_eq!(smtp.take().len(), at_spare, "{error}");
    }
    api.set(Behavior::Normal);
    smtp.set_down(true);
    assert_eq!(client(&api.ca, &[smtp_url, api.url()]).send(&hello()).await, Outcome::Succeeded);
    api.send_to("ada@rcpt.example");
}

#[tokio::test]
async fn the_spare_gets_a_mail_only_if_the_api_surely_does_not_have_it() {
    let api = MockApi::start(Provider::Postmark).await;
    let smtp = SmtpServer::start(None).await.unwrap();
    let urls = [api.url(), format!("smtp+plain://{}", smtp.address())];
    api.set(Behavior::HangUp);
    assert_eq!(describe(client(&api.ca, &urls).send(&hello()).await), "retry connection");
    assert_eq!((api.requests().len(), smtp.received().len()), (1, 0));

    let other_authority = Ca::new();
    assert_eq!(client(&other_authority, &urls).send(&hello()).await, Outcome::Succeeded);
    assert_eq!((api.requests().len(), smtp.received().len()), (1, 1));
}

#[tokio::test]
async fn a_response_that_breaks_off_is_judged_by_its_status_only_if_that_is_a_5xx() {
    let ca = Ca::new();
    for (status, outcome) in [("422 No", "retry connection"), ("503 No", "retry api_unavailable 503")] {
        let api = Receiver::answering(ca.certify(&["127.0.0.1"]), http(status, &["Content-Length: 99"], "{")).await;
        let client = client(&ca, &[format!("postmark://api:{KEY}@127.0.0.1:{}", api.port())]);
        assert_eq!(describe(client.send(&hello()).await), outcome);
        assert_eq!(api.seen().len(), 1);
    }
}

#[tokio::test]
async fn a_connection_is_kept_and_replaced_within_the_attempt_once_the_api_has_closed_it() {
    let ca = Ca::new();
    let accept = Step::Send(http("200 OK", &["Content-Length: 10"], r#"{"id":"1"}"#));
    let close = tokio_util::sync::CancellationToken::new();
    let steps = vec![accept.clone(), Step::NextRequest, accept, Step::Await(close.clone())];
    let api = Receiver::start(ca.certify(&["127.0.0.1"]), steps).await;
    let client = client(&ca, &[format!("resend://api:{KEY}@127.0.0.1:{}", api.port())]);
    for _ in 0..2 {
        assert_eq!(client.send(&hello()).await, Outcome::Succeeded);
    }
    assert_eq!(api.connections(), 1);
    close.cancel();
    api.all_said().await;
    // The runtime learns of the closed socket only when it next polls for I/O.
    tokio::task::yield_now().await;
    assert_eq!(client.send(&hello()).await, Outcome::Succeeded);
    assert_eq!((api.connections(), api.seen().len()), (2, 3));
}

#[tokio::test]
async fn a_new_key_in_the_file_applies_to_a_kept_connection() {
    let api = MockApi::start(Provider::Resend).await;
    let scratch = temp_dir();
    let url = format!("{}?password-file={}", api.url().replace(&format!(":{KEY}"), ""), scratch.arg("key"));
    let client = client(&api.ca, &[url]);
    assert_eq!(describe(client.send(&hello()).await), "retry secret");
    std::fs::write(scratch.join("key"), "old_key\n").unwrap();
    assert_eq!(describe(client.send(&hello()).await), "retry api_key_refused 401");
    std::fs::write(scratch.join("key"), format!("\u{feff}{KEY}\r\n")).unwrap();
    assert_eq!(client.send(&hello()).await, Outcome::Succeeded);
}

#[tokio::test]
async fn an_unsupported_address_or_size_causes_no_request() {
    let api = MockApi::start(Provider::Postmark).await;
    let client = client(&api.ca, &[api.url()]);
    for to in ["zoë@rcpt.example", "\"eve@else.example,ada\"@rcpt.example"] {
        assert_eq!(describe(client.send(&message(to, "Hello")).await), "failed api_unsupported_address");
    }
    assert_eq!(describe(client.send(&message("ada@rcpt.example", &"ö".repeat(4 << 20))).await), "failed too_large");
    assert!(api.requests().is_empty());
}

#[tokio::test]
async fn resends_idempotency_key_changes_only_with_the_content() {
    let api = MockApi::start(Provider::Resend).await;
    let client = client(&api.ca, &[api.url()]);
    for text in ["Old template", "Old template", "New template"] {
        assert_eq!(client.send(&message("ada@rcpt.example", text)).await, Outcome::Succeeded);
    }
    let keys: Vec<_> =
        api.sends().iter().map(|request| request.header("idempotency-key").unwrap().to_owned()).collect();
    assert!(keys[0] == keys[1] && keys[1] != keys[2], "{keys:?}");
}
