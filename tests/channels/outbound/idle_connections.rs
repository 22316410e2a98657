//! Connections that are kept for the next attempt, and those that are not.

use std::time::Duration;

use postrider::outbound::{AddressPolicy, Bytes, Destination, HeaderMap, HttpsClient, HttpsConfig, judge};
use postrider_actors::internal::with_own_report;
use postrider_actors::{Outcome, Reason};
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

use crate::clock;
use support::outbound::{
    Ca, Dns, Found, Receiver, Step, at, client, client_asking, config, destination, http, post, post_status,
};

/// Well within a send timeout, by the simulated clock.
const SOON: Duration = Duration::from_secs(5);

/// An answer that lets the client keep the connection.
fn whole() -> Vec<u8> {
    http("200 OK", &["Content-Length: 2"], "ok")
}

/// Answers this many requests on each connection, then waits until the client closes it.
fn answers(count: usize, answer: &[u8]) -> Vec<Step> {
    let mut steps = vec![Step::Send(answer.to_vec())];
    for _ in 1..count {
        steps.extend([Step::NextRequest, Step::Send(answer.to_vec())]);
    }
    steps.push(Step::AwaitClose);
    steps
}

#[tokio::test]
async fn the_next_attempt_for_a_url_goes_over_the_connection_of_the_last() {
    let ca = Ca::new();
    let receiver = Receiver::start(ca.certify(&["127.0.0.1"]), answers(3, &whole())).await;
    let client = client(&ca);
    for _ in 0..3 {
        assert_eq!(post_status(&client, &at(&receiver, "/")).await, 200);
    }
    assert_eq!((receiver.connections(), receiver.seen().len()), (1, 3));
    drop(client);
    receiver.client_gone().await;
}

#[tokio::test]
async fn the_status_counts_beside_a_malformed_header_and_that_connection_is_not_used_again() {
    let (ca, many) = (Ca::new(), "X: y\r\n".repeat(120) + "X: y");
    let malformed = ["Set-Cookie: a=b\x01c", "X: folded\r\n line", "Transfer-Encoding : chunked", "no colon", "(a): b"];
    for (header, connections) in malformed.map(|header| (header, 2)).into_iter().chain([(many.as_str(), 1)]) {
        let answer = format!("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n{header}\r\n\r\n");
        let receiver = Receiver::start(ca.certify(&["127.0.0.1"]), answers(2, answer.as_bytes())).await;
        let client = client(&ca);
        for _ in 0..2 {
            assert_eq!(post_status(&client, &at(&receiver, "/")).await, 200, "{header:?}");
        }
        assert_eq!(receiver.connections(), connections, "{header:?}");
    }
}

/// The client must not take a late answer of one receiver for that of another one behind the same host.
#[tokio::test]
async fn a_connection_serves_one_url_alone() {
    clock::simulate();
    let ca = Ca::new();
    let receiver = Receiver::start(ca.certify(&["127.0.0.1"]), answers(2, &whole())).await;
    let client = client(&ca);
    for path in ["/a", "/b", "/b?c", "/a"] {
        assert_eq!(post_status(&client, &at(&receiver, path)).await, 200);
    }
    assert_eq!(receiver.connections(), 3);
}

#[tokio::test]
async fn two_attempts_at_a_time_have_two_connections() {
    let ca = Ca::new();
    let receiver = Receiver::start(ca.certify(&["127.0.0.1"]), answers(3, &whole())).await;
    let (client, target) = (client(&ca), at(&receiver, "/"));
    let (one, other) = tokio::join!(post(&client, &target), post(&client, &target));
    drop((one.unwrap(), other.unwrap()));
    for _ in 0..2 {
        assert_eq!(post_status(&client, &target).await, 200);
    }
    assert_eq!((receiver.connections(), receiver.seen().len()), (2, 4));
}

#[tokio::test]
async fn a_kept_connection_serves_one_more_request_after_its_dns_record_has_changed() {
    clock::simulate();
    for (later, expected) in [
        (&["127.0.0.9"][..], Outcome::retry(Reason::Connection)), // no server listens there
        (&["127.0.0.1", "127.200.0.1"], Outcome::failed(Reason::RefusedDestination)),
    ] {
        let ca = Ca::new();
        let receiver = Receiver::start(ca.certify(&["rp.example"]), answers(9, &whole())).await;
        let target = destination(&format!("https://rp.example:{}/", receiver.port()));
        let dns =
            Dns::start(move |_, _, before| Found::fleeting(if before == 0 { &["127.0.0.1"] } else { later })).await;
        let client = client_asking(&ca, &dns);
        assert_eq!(post_status(&client, &target).await, 200);

        for outcome in [Outcome::Succeeded, expected] {
            sleep(Duration::from_secs(1)).await;
            assert_eq!(judge(&post(&client, &target).await), outcome);
        }
        assert_eq!((receiver.connections(), receiver.seen().len()), (1, 2));
    }
}

#[tokio::test]
async fn a_request_on_a_kept_connection_waits_for_no_name_server_and_reports_its_addresses() {
    clock::simulate();
    let ca = Ca::new();
    let receiver = Receiver::start(ca.certify(&["rp.example"]), answers(9, &whole())).await;
    let target = destination(&format!("https://rp.example:{}/", receiver.port()));
    let dns =
        Dns::start(|_, _, before| if before == 0 { Found::fleeting(&["127.0.0.1"]) } else { Found::Silence }).await;
    let client = client_asking(&ca, &dns);

    for _ in 0..3 {
        let (status, report) = with_own_report(timeout(Duration::from_secs(1), post_status(&client, &target))).await;
        assert_eq!(status, Ok(200));
        assert_eq!(report.addresses.as_deref(), Some(&[([127, 0, 0, 1], receiver.port()).into()][..]));
        sleep(Duration::from_secs(1)).await;
    }
}

#[tokio::test]
async fn a_handshake_that_may_have_failed_for_its_session_is_made_again_without_one() {
    let ca = Ca::new();
    let closes = http("200 OK", &["Content-Length: 0", "Connection: close"], "");
    let receiver = Receiver::answering(ca.certify(&["127.0.0.1"]), closes).await;
    let front = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let target = destination(&format!("https://{}/", front.local_addr().unwrap()));
    let port = receiver.port();
    tokio::spawn(async move {
        for passes in [true, false, true, false, true] {
            let (mut near, _) = front.accept().await.unwrap();
            if passes {
                let mut far = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
                tokio::spawn(async move { copy_bidirectional(&mut near, &mut far).await });
            }
        }
    });

    let client = client(&ca);
    for expected in [Outcome::Succeeded, Outcome::Succeeded, Outcome::retry(Reason::Connection)] {
        assert_eq!(judge(&post(&client, &target).await), expected);
    }
    assert_eq!(receiver.seen().len(), 2);
}

/// C45: the receiver closed the connection, or sent bytes without a request, such as a 408 after a long wait.
#[tokio::test]
async fn c45_a_closed_or_dirty_idle_connection_is_replaced() {
    let ca = Ca::new();
    let timeout = http("408 Request Timeout", &["Content-Length: 0"], "");
    let closes = http("200 OK", &["Content-Length: 0", "Connection: close"], "");
    let old = b"HTTP/1.0 200 OK\r\nContent-Length: 0\r\n\r\n".to_vec();
    for first in [
        vec![Step::Send(whole())],
        vec![Step::Send([whole(), timeout].concat()), Step::AwaitClose],
        vec![Step::Send(closes), Step::AwaitClose],
        vec![Step::Send(old), Step::AwaitClose],
        vec![Step::Send(http("200 OK", &["Content-Length: 9"], "half")), Step::AwaitClose],
        vec![Step::Send(http("200 OK", &[], "until the end"))],
    ] {
        let scripts = vec![first, answers(1, &http("204 No Content", &[], ""))];
        let receiver = Receiver::scripted(ca.certify(&["127.0.0.1"]), scripts).await;
        let client = client(&ca);
        assert_eq!(post_status(&client, &at(&receiver, "/")).await, 200);
        receiver.all_said().await;
        assert_eq!(post_status(&client, &at(&receiver, "/")).await, 204);
        assert_eq!((receiver.connections(), receiver.seen().len()), (2, 2));
    }
}

/// C45: the receiver may have acted on the request. The queue repeats it as a new attempt, and the client never repeats
/// it by itself.
#[tokio::test]
async fn c45_a_kept_connection_that_ends_under_a_request_is_a_retry_and_never_a_second_send() {
    let ca = Ca::new();
    let steps = vec![Step::Send(whole()), Step::NextRequest];
    let receiver = Receiver::start(ca.certify(&["127.0.0.1"]), steps).await;
    let client = client(&ca);
    assert_eq!(post_status(&client, &at(&receiver, "/")).await, 200);
    assert_eq!(judge(&post(&client, &at(&receiver, "/")).await), Outcome::retry(Reason::Connection));
    assert_eq!((receiver.connections(), receiver.seen().len()), (1, 2));
}

/// C10: the limit applies to each answer, not to the connection.
#[tokio::test]
async fn what_is_read_is_limited_for_each_answer_and_not_for_a_connection() {
    let ca = Ca::new();
    let body = "x".repeat(60 * 1024);
    let large = http("200 OK", &[&format!("Content-Length: {}", body.len())], &body);
    let receiver = Receiver::start(ca.certify(&["127.0.0.1"]), answers(4, &large)).await;
    let client = client(&ca);
    for _ in 0..4 {
        let reply = client.post(&at(&receiver, "/"), HeaderMap::new(), Bytes::new()).await.unwrap();
        assert_eq!(reply.body(body.len()).await.bytes().len(), body.len());
    }
    assert_eq!((receiver.connections(), receiver.seen().len()), (1, 4));
}

#[tokio::test]
async fn an_idle_connection_is_closed_after_its_idle_timeout() {
    let ca = Ca::new();
    for keep_for in [Duration::from_millis(100), Duration::ZERO] {
        let receiver = Receiver::start(ca.certify(&["127.0.0.1"]), answers(1, &whole())).await;
        let client = HttpsClient::new(HttpsConfig { keep_for, ..config(&ca) }).unwrap();
        assert_eq!(post_status(&client, &at(&receiver, "/")).await, 200);
        receiver.client_gone().await;
        assert_eq!(post_status(&client, &at(&receiver, "/")).await, 200);
        assert_eq!(receiver.connections(), 2);
    }
}

#[tokio::test]
async fn an_idle_connection_makes_way_for_another_url_and_another_client_at_a_server_with_one_worker() {
    clock::simulate();
    let ca = Ca::new();
    let answer = http("200 OK", &["Content-Length: 0", "Keep-Alive: timeout=75"], "");
    let receiver = Receiver::with_one_worker(ca.certify(&["127.0.0.1"]), answers(1, &answer)).await;
    let (one, other) = (client(&ca), client(&ca));

    for (client, path) in [(&one, "/a"), (&one, "/b"), (&other, "/b")] {
        assert_eq!(timeout(SOON, post_status(client, &at(&receiver, path))).await, Ok(200), "{path}");
    }
}

#[tokio::test]
async fn a_burst_gets_through_a_server_with_one_worker_although_a_connection_is_always_busy() {
    clock::simulate();
    let ca = Ca::new();
    let slow_answer = [Step::Trickle(whole(), Duration::from_millis(2)), Step::NextRequest];
    let steps = slow_answer.into_iter().cycle().take(1000).collect();
    let receiver = Receiver::with_one_worker(ca.certify(&["127.0.0.1"]), steps).await;
    let (client, target) = (client(&ca), at(&receiver, "/"));
    assert_eq!(post_status(&client, &target).await, 200);

    let busy = async {
        loop {
            post(&client, &target).await.unwrap().body(2).await;
        }
    };
    let other = at(&receiver, "/other");
    let post_other = || post_status(&client, &other);
    let burst = async { tokio::join!(post_other(), post_other(), post_other(), post_other()) };
    tokio::select! {
        () = busy => unreachable!(),
        statuses = timeout(SOON, burst) => assert_eq!(statuses, Ok((200, 200, 200, 200))),
    }
}

#[tokio::test]
async fn an_idle_connection_makes_way_without_tls_too() {
    clock::simulate();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut request = [0; 1024];
            while stream.read(&mut request).await.is_ok_and(|read| read > 0) {
                stream.write_all(&whole()).await.unwrap();
            }
        }
    });

    let (ca, policy) = (Ca::new(), AddressPolicy::default().confined_to_this_machine());
    let client = HttpsClient::new(HttpsConfig { policy, ..config(&ca) }).unwrap();
    for path in ["a", "b"] {
        let target = Destination::parse_with(&format!("http://{address}/{path}"), client.policy()).unwrap();
        assert_eq!(timeout(SOON, post_status(&client, &target)).await, Ok(200), "{path}");
    }
}
