//! The outcome of each answer of a receiver. No text of an answer is kept.

use postrider::channels::ssf::StreamStatus;
use postrider::identity::{StreamId, remove_stream};
use postrider::queue;

use crate::ssf::fixture::{SsfFixture, bodies, push};
use support::outbound::{Captured, Step, http, without_refusals};

/// C47, C56, C59, checks 35 to 39: each answer has its outcome; neither description nor authorization is kept. Only the log of
/// refusals has the description.
#[tokio::test]
async fn c56_each_answer_has_its_outcome_and_only_a_registered_code_is_kept_of_it() {
    const MARKER: &str = "marker-of-the-peer";
    const SECRET: &str = "s3cret-authorization";
    let log = Captured::default();
    let _logging = log.everything_of_ours();
    let world = SsfFixture::new().await;
    world.keep_secret("rp", &format!("Bearer {SECRET}"));
    let error = |code: &str| format!(r#"{{"err":"{code}","description":"{MARKER}"}}"#);
    let table = [
        ("200", String::new(), "succeeded", None),
        ("202", error("invalid_request"), "succeeded", None),
        ("204", String::new(), "succeeded", None),
        ("302", String::new(), "failed", Some("302")),
        ("400", error("invalid_request"), "failed", Some("invalid_request")),
        ("400", error("invalid_issuer"), "failed", Some("invalid_issuer")),
        ("400", error("invalid_audience"), "failed", Some("invalid_audience")),
        ("400", error("access_denied"), "failed", Some("access_denied")),
        ("400", error("invalid_state"), "failed", Some("invalid_state")),
        // These may pass without help, because a key or a secret may be changing just now.
        ("400", error("invalid_key"), "pending", Some("invalid_key")),
        ("400", error("authentication_failed"), "pending", Some("authentication_failed")),
        ("401", error("invalid_request"), "pending", Some("401")),
        // The code is unknown, or the body is HTML, no object or too long.
        ("400", error(MARKER), "failed", Some("400")),
        ("400", error("dns"), "failed", Some("400")),
        ("400", format!("<html>{MARKER}</html>"), "failed", Some("400")),
        ("400", "[]".to_owned(), "failed", Some("400")),
        ("400", format!("{}{}", " ".repeat(5000), error("invalid_request")), "failed", Some("400")),
        ("403", error("access_denied"), "failed", Some("403")),
        ("404", String::new(), "failed", Some("404")),
        ("409", String::new(), "failed", Some("409")),
        ("410", String::new(), "failed", Some("410")),
        ("429", String::new(), "pending", Some("429")),
        ("503", String::new(), "pending", Some("503")),
    ];
    let (mut receivers, mut streams): (Vec<_>, Vec<StreamId>) = (Vec::new(), Vec::new());
    for (nth, (status, body, _, _)) in table.iter().enumerate() {
        let length = format!("Content-Length: {}", body.len());
        let headers = ["Location: https://idp.example/marker-of-the-peer", "X: marker-of-the-peer", &length];
        let headers = if *status == "204" { &headers[..2] } else { &headers };
        let answer = Step::Send(http(&format!("{status} {MARKER}"), headers, body));
        let receiver = world.receiver(vec![vec![answer]]).await;
        streams.push(world.stream(&format!("rp{nth}"), push(&receiver, "/?token=s3cret-query"), Some("rp")).await);
        receivers.push(receiver);
    }
    let subsystem = world.start().await;
    world.sign_out().await;
    for (stream, (_, _, status, error)) in streams.iter().zip(&table) {
        world.come_to(*stream, &[(*status, *error)]).await;
    }
    subsystem.shut_down().await;
    let everything: String = sqlx::query_scalar(
        "select (select string_agg(d::text, '') from postrider.deliveries d) || (select string_agg(e::text, '') from postrider.events e)",
    )
    .fetch_one(world.database.pool())
    .await
    .unwrap();
    let log = log.text();
    assert!(everything.contains("session_revoked") && !log.is_empty(), "both are there to be looked through");
    for secret in [MARKER, SECRET, "eyJ"] {
        assert!(!everything.contains(secret), "{secret} in a row");
        let log = if secret == MARKER { without_refusals(&log) } else { log.clone() };
        assert!(!log.contains(secret), "{secret} in the log: {log}");
    }
    assert!(!log.contains("s3cret-query"), "{log}");
}

/// An unknown key is retried until any rotation must have ended, and then fails.
#[tokio::test(flavor = "multi_thread")]
async fn c56_an_unknown_key_is_tried_again_for_an_hour_and_eight_attempts_and_then_the_next_token_is_tried() {
    let world = SsfFixture::new().await;
    let body = r#"{"err":"invalid_key"}"#;
    let answer = http("400 Bad Request", &["Content-Length: 21"], body);
    let receiver = world.receiver(vec![vec![Step::Send(answer)]]).await;
    let stream = world.pushing("rp", &receiver).await;
    world.sign_out().await;
    world.sign_out().await;
    world
        .database
        .execute("update postrider.deliveries set status_since = now() - interval '2 hours' where claimable")
        .await;
    let subsystem = world.start().await;
    let rows = world.come_to(stream, &[("failed", Some("invalid_key")), ("pending", Some("invalid_key"))]).await;
    subsystem.shut_down().await;
    assert_eq!((rows[0].attempts, rows[1].claimable), (9, true));
}

/// The removal or disabling of a stream is a normal end, also for the deliveries that wait behind others.
#[tokio::test(flavor = "multi_thread")]
async fn c47_what_waits_for_a_stream_that_is_gone_ends_cancelled_and_unsent() {
    let world = SsfFixture::new().await;
    let receiver = world.answering(&["202 Accepted"]).await;
    let (gone, disabled) = (world.pushing("gone", &receiver).await, world.pushing("disabled", &receiver).await);
    world.sign_out().await;
    world.sign_out().await;
    remove_stream(&mut world.database.connect().await, gone).await.unwrap();
    world.set(disabled, StreamStatus::Disabled).await;
    world.sign_out().await; // no receiver is told
    let subsystem = world.start().await;
    world.come_to(gone, &[("cancelled", Some("receiver_removed")); 2]).await;
    let ended = ("cancelled", Some("receiver_disabled"));
    world.come_to(disabled, &[ended, ended, ("succeeded", None)]).await;
    subsystem.shut_down().await;
    assert_eq!(bodies(&receiver).len(), 1, "that it is disabled, and nothing else");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_delivery_waits_for_its_secret_and_one_with_a_line_end_in_it_is_never_sent() {
    let world = SsfFixture::new().await;
    let receiver = world.answering(&["202 Accepted"]).await;
    let stream = world.stream("rp", push(&receiver, "/"), Some("late")).await;
    let subsystem = world.start().await;
    world.sign_out().await;
    world.come_to(stream, &[("pending", Some("secret"))]).await;
    world.keep_secret("late", "Bearer a\r\nX-Admin: 1");
    let tried = world.rows(stream).await[0].attempts;
    support::eventually(crate::ssf::fixture::SOON, "it is tried again", async || {
        world.rows(stream).await[0].attempts > tried + 1
    })
    .await;
    assert_eq!(receiver.connections(), 0);
    world.keep_secret("late", "Bearer a");
    world.come_to(stream, &[("succeeded", None)]).await;
    subsystem.shut_down().await;
}

/// A stream's order is that of its commits. A retry holds later tokens back, and a refusal does not.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs third-party programs: make test-peers"]
async fn check_41_a_streams_tokens_come_in_order_and_go_on_after_a_refusal() {
    let world = SsfFixture::new().await;
    let statuses = ["503 Later", "400 Bad Request", "202 Accepted"];
    let receiver = world.answering(&statuses).await;
    let stream = world.pushing("rp", &receiver).await;
    let sessions = [world.sign_out().await, world.sign_out().await, world.sign_out().await];
    let subsystem = world.start().await;
    let rows = world.come_to(stream, &[("failed", Some("400")), ("succeeded", None), ("succeeded", None)]).await;
    let by = queue::Operator::new("night").unwrap();
    let head = postrider_actors::DeliveryId::from_uuid(rows[0].id);
    queue::retry(&mut world.database.connect().await, head, &by).await.unwrap();
    world.come_to(stream, &[("succeeded", None); 3]).await;
    subsystem.shut_down().await;
    let mut peer = crate::ssf::fixture::joserfc();
    let told: Vec<_> = bodies(&receiver)
        .iter()
        .map(|token| world.read(&mut peer, token, "rp")["sub_id"]["session"]["id"].as_str().unwrap().to_owned())
        .collect();
    let expected = [0, 0, 1, 2, 0].map(|nth: usize| sessions[nth].to_string());
    assert_eq!(told, expected);
}
