//! One trace connects the request that caused a delivery with its receiver. The log of every step names the delivery.

use postrider::actors::TraceParent;
use postrider::identity::{RevokedBy, Sessions, revoke_sessions};

use crate::logout::fixture::LogoutFixture;
use crate::logout::log::Log;
use support::outbound::capture_with;

const TRACEPARENT: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";

#[tokio::test]
async fn a_trace_leads_from_the_request_to_the_receiver_and_each_step_names_the_delivery() {
    let log = Log::default();
    let writer = log.clone();
    let subscriber = tracing_subscriber::fmt().with_env_filter("postrider::delivery=debug").with_ansi(false);
    let _subscriber = capture_with(subscriber.with_writer(move || writer.clone()).finish());

    let world = LogoutFixture::new().await;
    let receiver = world.answering(&["503 Service Unavailable", "200 OK"]).await;
    world.register("rp", &receiver, "/").await;
    let which = Sessions::One(world.session(&["rp"]).await);
    let recorder = world.recorder().within(TRACEPARENT.parse::<TraceParent>().ok());
    let mut connection = world.database.connect().await;
    revoke_sessions(&mut connection, &recorder, which, RevokedBy::SignOut).await.unwrap().committed();
    // A claimer that ran already could log its attempt before the host logs the commit.
    let subsystem = world.start().await;
    let id = world.becomes("rp", "succeeded").await.id;
    subsystem.shut_down().await;

    let sent = receiver.seen();
    assert_eq!(sent.len(), 2);
    let header = format!("\r\ntraceparent: {TRACEPARENT}\r\n");
    assert!(sent.iter().all(|seen| seen.request.contains(&header)), "in every attempt: {}", sent[0].request);

    let log = log.text();
    let of_the_delivery: Vec<&str> = log.lines().filter(|line| line.contains(&format!("delivery={id}"))).collect();
    let steps = ["recorded", "attempt ended", "outcome recorded", "attempt ended", "outcome recorded"];
    assert_eq!(of_the_delivery.len(), steps.len(), "{log}");
    for (line, step) in of_the_delivery.iter().zip(steps) {
        assert!(line.contains(step), "{step} expected: {log}");
    }
    let attempt = format!("attempt{{delivery={id} channel=backchannel_logout attempt=2 traceparent={TRACEPARENT}}}");
    assert!(of_the_delivery[3].contains(&attempt), "{log}");
}
