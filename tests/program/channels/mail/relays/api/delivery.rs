//! Mail from the queue reaches each API.

use std::sync::Arc;

use postrider::channels::Email;
use postrider::channels::mail::content::{Letterhead, Renderer};
use postrider::channels::mail::links::{LinkKeys, Links, Pages};
use postrider::channels::mail::{Attachment, EmailAddress, Mail, Mailer};
use postrider::host::testing::{Chaos, Moment};
use postrider::identity::{ReferenceDirectory, add_address, create_account, request_verification};
use postrider::keys::link_key::LinkKey;
use postrider::local::mailbox::Mailbox;
use postrider::queue::attempt_log;
use postrider::{Channels, Recorder};
use serde_json::json;

use super::mock::{Behavior, KEY, MockApi, Provider, body_of};
use super::service::{Service, start_embedded};
use crate::channels::mail::email::{account_at, announce};
use support::program::TIMEOUT;
use support::{TempDirExt, eventually};

for_each_provider!(each_recipient_gets_one_copy_of_each_kind_of_mail);
async fn each_recipient_gets_one_copy_of_each_kind_of_mail(provider: Provider) {
    let api = MockApi::start(provider).await;
    let service = Service::start(&api, &[]).await;
    let mime = "From: post@mill.example\nTo: to@rcpt.example\nCc: cc@rcpt.example\nBcc: bcc@rcpt.example\nSubject: Hi\n\nText\n";
    service.send(Mail::mime(mime).to("to@rcpt.example").to("cc@rcpt.example").to("bcc@rcpt.example")).await;
    let fields = json!({"handle": "ada", "device": "Firefox", "page": "https://mill.example/account"});
    service.send(Mail::template("new_sign_in", fields.as_object().unwrap().clone()).to("template@rcpt.example")).await;
    let file = Attachment::new("invoice", "application/pdf", vec![7; 300_000]);
    service.send(Mail::new("Invoice", "Text").with_attachment(file).to("file@rcpt.example")).await;
    account_at(&service.database, "news@rcpt.example").await;
    announce(&service.database).await;
    service.wait_for("6 succeeded").await;

    assert_eq!(api.sends().len(), 6);
    let content = |name: &str| provider.content(&api.send_to(&format!("{name}@rcpt.example")));
    assert!(!content("to").contains("bcc@") && !content("cc").contains("bcc@") && content("bcc").contains("Text"));
    assert!(content("template").contains("Firefox"));
    assert_eq!(content("file").contains("invoice.pdf"), provider == Provider::Resend);
    assert!(content("file").contains("invoice") && content("file").len() > 400_000);
    assert!(content("news").contains("<https://mill.example/unsubscribe/") && content("news").contains("=One-Click"));
    assert_eq!(content("to").contains("DKIM-Signature"), matches!(provider, Provider::Ses | Provider::Mailgun));

    let urgent = body_of(&api.send_to("template@rcpt.example"));
    let bulk = body_of(&api.send_to("news@rcpt.example"));
    let options = match provider {
        // `permissions` tests the override at SES.
        Provider::Resend | Provider::Ses => vec![],
        Provider::Postmark => vec![("/TrackLinks", Some("None"), None), ("/MessageStream", None, Some("broadcast"))],
        Provider::Mailgun => vec![("/o:tracking-clicks", Some("no"), None)],
    };
    for (field, if_urgent, if_bulk) in options {
        assert_eq!([&urgent, &bulk].map(|body| body.pointer(field)?.as_str()), [if_urgent, if_bulk], "{field}");
    }
    let stored = service.database.scalar::<String>("select schema_to_xml('postrider', true, false, '')::text").await;
    assert!(
        stored.contains("file@rcpt.example")
            && !support::reveals(&stored, KEY)
            && !service.serve.stderr().contains(KEY)
    );
}

for_each_provider!(a_verification_link_arrives_whole);
async fn a_verification_link_arrives_whole(provider: Provider) {
    let api = MockApi::start(provider).await;
    let service = Service::start(&api, &[]).await;
    let keys = LinkKeys::new(&[LinkKey::from_file(&service.scratch.join("link.key")).unwrap()]).unwrap();
    let links = Links { pages: Pages::new("https://mill.example").unwrap(), keys: keys.clone() };
    let from =
        postrider::channels::mail::Mailbox { name: None, address: EmailAddress::parse("post@mill.example").unwrap() };
    let renderer = Renderer::new(&Letterhead { service: "Mill".into(), home: "https://mill.example".into() }).unwrap();
    let email = Email::new(Arc::new(ReferenceDirectory), links, Mailer::new(from, renderer, None));
    let recorder = Recorder::new(Channels::new(vec![Arc::new(email)]).unwrap());
    let connection = &mut service.database.connect().await;
    let account = create_account(connection, "ada").await.unwrap();
    let address = add_address(connection, &recorder, account, "ada@rcpt.example").await.unwrap().committed();
    request_verification(connection, &recorder, &keys, address).await.unwrap().committed();
    service.wait_for("1 succeeded").await;

    // Quoted-printable breaks long lines.
    let content = provider.content(&api.send_to("ada@rcpt.example")).replace("=\r\n", "");
    assert!(content.contains(keys.verification_token(address).as_str()), "{content}");
}

#[tokio::test]
async fn mail_that_fields_cannot_express_goes_to_the_next_relay_or_fails() {
    let signed =
        "From: post@mill.example\nSubject: Hi\nContent-Type: multipart/signed; boundary=b\n\n--b\n\nText\n--b--\n";
    let without_subject = "From: post@mill.example\n\nText\n";
    let mails = [Mail::mime(signed), Mail::mime(without_subject)];
    let api = MockApi::start(Provider::Resend).await;
    let spare = Mailbox::start(None).await.unwrap();
    let with_spare = ["--smtp-url", &format!("smtp+plain://{}", spare.address())];
    for (flags, states) in [(&with_spare[..], "2 succeeded"), (&[], "2 failed api_unsupported_message")] {
        let service = Service::start(&api, flags).await;
        for mail in mails.clone() {
            service.send(mail.to("ada@rcpt.example")).await;
        }
        service.wait_for(states).await;
        eventually(TIMEOUT, "the log names the part", async || {
            service.serve.stderr().contains("has signed or encrypted content")
        })
        .await;
    }
    assert_eq!((api.sends().len(), spare.received().len()), (0, 2));
}

#[tokio::test]
async fn the_url_or_a_header_chooses_the_stream_at_postmark() {
    let api = MockApi::start(Provider::Postmark).await;
    api.set(Behavior::FullAccess);
    let with_stream = format!("{}?bulk-stream=news", api.url());
    let service = Service::with_url(&api, &with_stream, &[]).await;
    service.send(Mail::new("Hi", "Text").bulk().to("news@rcpt.example")).await;
    service.send(Mail::new("Hi", "Text").with_header("X-PM-Message-Stream", "codes").to("codes@rcpt.example")).await;
    service.wait_for("2 succeeded").await;
    for stream in ["news", "codes"] {
        assert_eq!(body_of(&api.send_to(&format!("{stream}@rcpt.example")))["MessageStream"], stream);
    }
}

/// `connection` has a short test of a request without a response.
#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_silent_api_gets_more_than_the_send_timeout_and_then_a_repeat() {
    let api = MockApi::start(Provider::Resend).await;
    let service = Service::start(&api, &[]).await;
    api.set(Behavior::Silence);
    let id = service.send(Mail::new("Reset", "Link").to("ada@rcpt.example")).await;
    eventually(TIMEOUT, "the first request", async || !api.sends().is_empty()).await;
    api.set(Behavior::Normal);
    eventually(TIMEOUT * 2, "the repeat", async || service.states().await == "1 succeeded").await;
    let first = attempt_log(&mut service.database.connect().await, id).await.unwrap().remove(0);
    assert!(first.error.as_deref() == Some("timeout") && first.duration_ms >= Some(30_000), "{first:?}");
}

#[tokio::test]
async fn a_sender_that_is_killed_in_mid_request_is_followed_by_the_same_idempotency_key() {
    let api = MockApi::start(Provider::Resend).await;
    let (database, post) = start_embedded(&api).await;

    api.set(Behavior::Silence);
    let ids =
        post.send(&mut database.connect().await, Mail::new("Reset", "Link").to("ada@rcpt.example")).await.unwrap();
    eventually(TIMEOUT, "the first request", async || !api.sends().is_empty()).await;
    api.set(Behavior::Normal);
    Chaos::new(post.subsystem()).kill("email/sender").await.unwrap();
    let read = "select status || ' ' || coalesce(array_to_string(history, ' '), '') from postrider.deliveries";
    eventually(TIMEOUT, "the repeat", async || database.scalar::<String>(read).await.starts_with("succeeded")).await;
    post.shut_down().await;

    assert!(database.scalar::<String>(read).await.contains("sender_died"));
    let [first, repeat] = &api.sends()[..] else { panic!("{:?}", api.sends()) };
    assert!(first.header("idempotency-key").unwrap().starts_with(&ids[0].to_string()));
    assert_eq!((first.header("idempotency-key"), &first.body), (repeat.header("idempotency-key"), &repeat.body));
}

for_each_provider!(two_lost_responses_cause_a_long_wait_unless_the_provider_recognises_repeats);
async fn two_lost_responses_cause_a_long_wait_unless_the_provider_recognises_repeats(provider: Provider) {
    let api = MockApi::start(provider).await;
    let service = Service::start(&api, &["--backoff-first", "1s"]).await;
    api.set(Behavior::HangUp);
    service.send(Mail::new("Reset", "Link").to("ada@rcpt.example")).await;
    let has_two_attempts = "select attempt >= 2 and claim_token is null from postrider.deliveries";
    eventually(TIMEOUT, "two attempts", async || service.database.scalar::<bool>(has_two_attempts).await).await;
    let is_due_soon = "select due_at < now() + '10 min' from postrider.deliveries";
    assert_eq!(service.database.scalar::<bool>(is_due_soon).await, provider == Provider::Resend);
}

#[tokio::test]
async fn a_mail_that_meets_an_outage_is_retried_once_before_the_channel_counts_as_down() {
    let api = MockApi::start(Provider::Resend).await;
    let service = Service::start(&api, &["--backoff=email=1s..900d", "--max-age=email=999d"]).await;
    api.set(Behavior::Respond("503 Service Unavailable", ""));
    let database = &service.database;
    // After so many attempts, the usual backoff takes days. The mail has been due for `age`.
    let wait_after_failure = async |age: &str| {
        let send = "select postrider.send_mail(array['ada@rcpt.example'], 'Reset', 'Link')";
        let prepare = format!("update postrider.deliveries set attempt = 40, status_since = now() - interval '{age}'");
        database.execute(&format!("delete from postrider.deliveries; {send}; {prepare}")).await;
        let has_failed = "select last_error is not null and claim_token is null from postrider.deliveries";
        eventually(TIMEOUT, "the attempt", async || database.scalar::<bool>(has_failed).await).await;
        database
            .scalar::<f64>("select extract(epoch from due_at - status_since)::float8 from postrider.deliveries")
            .await
    };

    let next_attempt = wait_after_failure("1 min").await;
    assert!((265.0..300.0).contains(&next_attempt), "{next_attempt}");
    let next_attempt = wait_after_failure("270 s").await;
    assert!(next_attempt > 330.0, "{next_attempt}");
}

/// `deadline.rs` tests other delays, with a paused clock.
#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_request_that_begins_late_in_its_attempt_is_not_cut_off() {
    let api = MockApi::start(Provider::Postmark).await;
    let (database, post) = start_embedded(&api).await;
    api.set(Behavior::Silence);
    let pause = Chaos::new(post.subsystem()).pause("email", Moment::BeforeSend).unwrap();
    post.send(&mut database.connect().await, Mail::new("Reset", "Link").to("ada@rcpt.example")).await.unwrap();
    let paused = pause.reached().await.unwrap();
    // The lease lasts for 60 s.
    let is_late = "select due_at < now() + '53 s' from postrider.deliveries";
    eventually(TIMEOUT, "7 of the attempt's 10 s", async || database.scalar::<bool>(is_late).await).await;
    drop(paused);
    let is_past_timeout = "select due_at < now() + '47 s' from postrider.deliveries";
    eventually(TIMEOUT, "13 s", async || database.scalar::<bool>(is_past_timeout).await).await;
    assert!(database.scalar::<bool>("select history is null from postrider.deliveries").await);
    assert_eq!(api.sends().len(), 1);
}

/// A relay that has just failed comes last, so a quick repeat would go to a spare and arrive twice.
#[tokio::test]
async fn bulk_mail_waits_long_after_a_lost_response_even_at_resend() {
    let api = MockApi::start(Provider::Resend).await;
    let service = Service::start(&api, &[]).await;
    api.set(Behavior::HangUp);
    service.database.execute("select postrider.send_mail('{ada@rcpt.example}', 'News', 'Hello', bulk => true)").await;
    let has_an_error = "select last_error is not null from postrider.deliveries";
    eventually(TIMEOUT, "an attempt", async || service.database.scalar::<bool>(has_an_error).await).await;
    assert!(service.database.scalar::<bool>("select due_at > now() + '10 min' from postrider.deliveries").await);
}
