//! Receivers that fetch their tokens (RFC 8936): checks 42 to 44.

use std::sync::Arc;

use postrider::channels::ssf::{Poll, StreamStatus, router};
use postrider::identity::directory::StreamDelivery;
use postrider::identity::{ReferenceDirectory, StreamId, remove_stream};
use postrider::queue;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use crate::ssf::fixture::{ISSUER, SOON, SsfFixture, joserfc};
use support::eventually;
use support::http::Request;
use support::outbound::{Captured, capture_with};

/// An identity provider that serves the polling endpoint to two receivers.
struct PollServer {
    world: SsfFixture,
    address: std::net::SocketAddr,
    serving: tokio::task::JoinHandle<()>,
    one: StreamId,
    other: StreamId,
}

impl PollServer {
    async fn open() -> Self {
        let world = SsfFixture::new().await;
        world.keep_secret("one", "Bearer of-one");
        world.keep_secret("other", "Bearer of-other");
        let one = world.stream("one", StreamDelivery::Poll, Some("one")).await;
        let other = world.stream("other", StreamDelivery::Poll, Some("other")).await;
        let (directory, pool) = (Arc::new(ReferenceDirectory), world.database.pool().clone());
        let poll = Poll::new(directory, ISSUER.into(), world.keys.clone(), world.secrets(), pool);
        let site = axum::Router::new().nest("/ssf/poll", router(poll));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let serving = tokio::spawn(async move { axum::serve(listener, site).await.unwrap() });
        Self { world, address, serving, one, other }
    }

    /// Sends a request and returns the answer's status and body.
    async fn post(&self, stream: &str, authorization: &str, body: &str) -> (u16, String) {
        let response = Request::new(self.address, &format!("POST /ssf/poll/{stream}"))
            .http_1_1()
            .header("Host", "idp.example")
            .raw_headers(authorization)
            .header("Content-Type", "application/json")
            .body(body)
            .send()
            .await;
        (response.status, response.body)
    }

    /// The answer to a stream's receiver, which asks with its own authorization.
    async fn fetch(&self, stream: StreamId, ask: Value) -> Value {
        let name = if stream == self.one { "one" } else { "other" };
        let authorization = format!("Authorization: Bearer of-{name}\r\n");
        let (status, body) = self.post(&stream.to_string(), &authorization, &ask.to_string()).await;
        assert_eq!(status, 200, "{body}");
        serde_json::from_str(&body).unwrap()
    }
}

impl Drop for PollServer {
    fn drop(&mut self) {
        self.serving.abort();
    }
}

fn ids(answer: &Value) -> Vec<String> {
    answer["sets"].as_object().unwrap().keys().cloned().collect()
}

fn at_once() -> Value {
    json!({ "returnImmediately": true })
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs third-party programs: make test-peers"]
async fn check_42_each_receiver_fetches_its_own_tokens_and_no_others() {
    let site = PollServer::open().await;
    let subsystem = site.world.start().await;
    site.world.sign_out().await;
    let mut peer = joserfc();
    for (stream, audience) in [(site.one, "one"), (site.other, "other")] {
        let answer = site.fetch(stream, at_once()).await;
        let rows = site.world.rows(stream).await;
        assert_eq!(ids(&answer), [rows[0].id.to_string()]);
        let token = answer["sets"][&ids(&answer)[0]].as_str().unwrap();
        assert_eq!(site.world.read(&mut peer, token, audience)["jti"], rows[0].id.to_string());
    }
    // An acknowledgement of another receiver's token changes nothing.
    let theirs = site.world.rows(site.other).await[0].id.to_string();
    site.fetch(site.one, json!({ "returnImmediately": true, "ack": [theirs, "nonsense"] })).await;
    site.world.come_to(site.other, &[("pending", None)]).await;

    let one = site.one.to_string();
    let nowhere = uuid::Uuid::new_v4().to_string();
    let mine = "Authorization: Bearer of-one\r\n";
    for (stream, authorization, body, status) in [
        (one.as_str(), "", "{}", 401),
        (&one, "Authorization: Bearer of-other\r\n", "{}", 401),
        (&one, "Authorization: Bearer of-on\r\n", "{}", 401),
        (&nowhere, mine, "{}", 401),
        ("..", mine, "{}", 401),
        (&one, mine, "", 400),
        (&one, mine, r#"{"maxEvents":-1}"#, 400),
        (&one, mine, r#"{"ack":"x"}"#, 400),
    ] {
        let answer = site.post(stream, authorization, body).await;
        assert_eq!(answer.0, status, "{stream} {authorization} {body}");
        assert!(answer.1.is_empty(), "nothing is told: {answer:?}");
    }
    // A stream whose tokens are pushed has none to fetch, not even for its own receiver.
    let receiver = site.world.answering(&["202 Accepted"]).await;
    let pushed = site.world.stream("pushed", crate::ssf::fixture::push(&receiver, "/"), Some("one")).await;
    assert_eq!(site.post(&pushed.to_string(), mine, "{}").await.0, 401);
    let rows = site.world.rows(site.one).await;
    assert_eq!((rows[0].attempts, rows[0].last_error.as_deref()), (0, None), "no sender has taken it");
    subsystem.shut_down().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn checks_43_and_44_a_token_is_there_until_it_is_acknowledged_or_refused() {
    let site = PollServer::open().await;
    for _ in 0..5 {
        site.world.sign_out().await;
    }
    let rows: Vec<String> = site.world.rows(site.one).await.iter().map(|row| row.id.to_string()).collect();
    let first = site.fetch(site.one, json!({ "maxEvents": 2, "returnImmediately": true })).await;
    assert_eq!((ids(&first), &first["moreAvailable"]), (rows[..2].to_vec(), &json!(true)), "the first ones");
    let again = site.fetch(site.one, json!({ "maxEvents": 2 })).await;
    assert_eq!(again, first, "the same bytes");

    let refused = json!({
        &rows[1]: { "err": "invalid_audience", "description": "marker-of-the-peer" },
        &rows[2]: { "err": "marker-of-the-peer" },
    });
    let said = json!({ "maxEvents": 0, "ack": [&rows[0]], "setErrs": refused });
    assert_eq!(site.fetch(site.one, said).await, json!({ "sets": {}, "moreAvailable": true }));
    let ended = [("succeeded", None), ("failed", Some("invalid_audience")), ("failed", Some("400"))];
    let waiting = [("pending", None); 2];
    site.world.come_to(site.one, &[&ended[..], &waiting].concat()).await;
    let last = site.fetch(site.one, json!({})).await;
    assert_eq!((ids(&last), &last["moreAvailable"]), (rows[3..].to_vec(), &json!(false)));
    let said = json!({ "ack": &rows[3..], "returnImmediately": true });
    assert_eq!(site.fetch(site.one, said).await, json!({ "sets": {}, "moreAvailable": false }));

    // After an operator's retry, the token can be fetched once more, although a sender takes it in between.
    let subsystem = site.world.start().await;
    let (id, by) = (rows[1].parse().unwrap(), queue::Operator::new("night").unwrap());
    queue::retry(&mut site.world.database.connect().await, id, &by).await.unwrap();
    eventually(SOON, "it is kept", async || {
        site.world.rows(site.one).await[1].last_error.as_deref() == Some("unfetched")
    })
    .await;
    assert_eq!(ids(&site.fetch(site.one, at_once()).await), [rows[1].clone()]);
    // The receiver has not fetched it for a day.
    site.world.database.execute("update postrider.deliveries set status_since = now() - interval '25 hours', due_at = now(), ready_at = now()
              where status = 'pending' and last_error = 'unfetched'")
        .await;
    eventually(SOON, "it is too old", async || {
        site.world.rows(site.one).await[1].last_error.as_deref() == Some("expired")
    })
    .await;
    subsystem.shut_down().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_receiver_that_waits_is_answered_when_something_happens_and_holds_no_connection() {
    let site = Arc::new(PollServer::open().await);
    let fetch = |site: Arc<PollServer>| async move { site.fetch(site.one, json!({})).await };
    let mut waiting: JoinSet<Value> = (0..5).map(|_| fetch(Arc::clone(&site))).collect();
    // Four requests may wait. So the answer to the fifth shows that the others are waiting.
    let fifth = waiting.join_next().await.unwrap().unwrap();
    assert_eq!(fifth, json!({ "sets": {}, "moreAvailable": false }));
    let pool = site.world.database.pool();
    eventually(SOON, "no connection is held", async || pool.num_idle() == pool.size() as usize).await;
    site.world.sign_out().await;
    let expected = [site.world.rows(site.one).await[0].id.to_string()];
    let answers = waiting.join_all().await;
    assert!(answers.iter().all(|answer| ids(answer) == expected), "{answers:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn check_27_a_stopped_poll_stream_returns_only_status_events() {
    let site = PollServer::open().await;
    site.world.sign_out().await;
    site.world.set(site.one, StreamStatus::Paused).await;
    site.world.sign_out().await;
    let rows = site.world.rows(site.one).await;
    let told = site.fetch(site.one, at_once()).await;
    assert_eq!(ids(&told), [rows[1].id.to_string()], "that it is paused");
    site.world.set(site.one, StreamStatus::Enabled).await;
    assert_eq!(ids(&site.fetch(site.one, at_once()).await).len(), 4);

    site.world.set(site.one, StreamStatus::Disabled).await;
    let ended = ("cancelled", Some("receiver_disabled"));
    site.world.come_to(site.one, &[ended, ended, ended, ended, ("pending", None)]).await;
    site.world.sign_out().await;
    assert_eq!(ids(&site.fetch(site.one, at_once()).await).len(), 1, "that it is disabled");
    remove_stream(&mut site.world.database.connect().await, site.other).await.unwrap();
    site.world.come_to(site.other, &[("cancelled", Some("receiver_removed")); 3]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_handed_out_while_the_stream_or_the_channel_is_held() {
    let site = PollServer::open().await;
    site.world.sign_out().await;
    let subsystem = site.world.start().await;
    let mut connection = site.world.database.connect().await;
    let (channel, by) = (postrider::channels::SsfPoll::channel_name(), queue::Operator::new("kim").unwrap());
    let handed = async || {
        let (one, other) = (site.fetch(site.one, at_once()).await, site.fetch(site.other, at_once()).await);
        [ids(&one).len(), ids(&other).len()]
    };
    assert!(queue::hold(&mut connection, &channel, &site.one.to_string(), &by).await.unwrap());
    assert_eq!(handed().await, [0, 1]);
    assert!(queue::release(&mut connection, &channel, &site.one.to_string(), &by).await.unwrap());
    assert!(queue::hold_channel(&mut connection, &channel, &by).await.unwrap());
    assert_eq!(handed().await, [0, 0]);
    assert!(queue::release_channel(&mut connection, &channel, &by).await.unwrap());
    assert_eq!(handed().await, [1, 1]);
    subsystem.shut_down().await;
}

#[tokio::test]
async fn refused_tokens_are_counted_in_the_log_without_the_receivers_words() {
    let log = Captured::default();
    let _logging = capture_with(tracing_subscriber::fmt().with_ansi(false).with_writer(log.clone()).finish());
    let site = PollServer::open().await;
    for _ in 0..4 {
        site.world.sign_out().await;
    }
    let rows: Vec<String> = site.world.rows(site.one).await.iter().map(|row| row.id.to_string()).collect();
    let theirs = site.world.rows(site.other).await[0].id.to_string();
    let error = json!({ "err": "invalid_audience", "description": "marker-of-the-peer" });
    let refused = json!({ &rows[1]: error, &rows[2]: error, theirs: error });
    site.fetch(site.one, json!({ "maxEvents": 0, "ack": [&rows[0]], "setErrs": refused })).await;
    let has_line = |count| log.text().contains(&format!("channel=ssf_poll error=invalid_audience count={count} "));
    eventually(SOON, "the log has a line", async || has_line(2)).await;

    site.fetch(site.one, json!({ "maxEvents": 0, "setErrs": { &rows[3]: error } })).await;
    drop(site);
    eventually(SOON, "the rest is logged at the end", async || has_line(1)).await;
    assert!(!log.text().contains("marker-of-the-peer"), "{}", log.text());
}
