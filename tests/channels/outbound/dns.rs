//! Requests while name servers are silent, broken or replaced.

use std::time::Duration;

use hickory_resolver::proto::op::ResponseCode;
use hickory_resolver::proto::rr::RecordType::{A, AAAA};
use postrider::outbound::{HttpsClient, HttpsConfig};
use postrider_actors::Reason;
use tokio::time::Instant;

use crate::clock;
use support::outbound::{Ca, Dns, Files, Found, Receiver, client_asking, config, destination, http, post};

/// A client that finds its name servers in these files.
fn client(ca: &Ca, files: &Files) -> HttpsClient {
    HttpsClient::with_name_files(HttpsConfig { name_server: None, ..config(ca) }, files.names()).unwrap()
}

fn code(code: ResponseCode) -> Found {
    Found::Code(code)
}

/// A case: the first server's behaviour, the second one's, the result of a request, and its time limit in milliseconds.
#[tokio::test]
async fn the_next_name_server_is_asked_unless_one_answers() {
    clock::simulate();
    let (ca, here) = (Ca::new(), || Found::at(&["127.0.0.1"]));
    let receiver = Receiver::answering(ca.certify(&["rp.example"]), http("200 OK", &[], "")).await;
    let target = destination(&format!("https://rp.example:{}/", receiver.port()));
    let over_v6 = || Found::at(&["::ffff:127.0.0.1"]); // 127.0.0.1 too, in the other family
    let (fine, unknown) = (Ok(200), Err(Reason::Dns));
    for (first, second, expected, within) in [
        (here(), Found::Silence, fine, 3000),
        (over_v6(), Found::Silence, fine, 3000),
        (here().ignoring(AAAA), Found::Silence, fine, 3000),
        (over_v6().ignoring(A), Found::Silence, fine, 3000),
        (over_v6().ignoring(A), here(), fine, 3000),
        (code(ResponseCode::ServFail), here(), fine, 3000),
        (code(ResponseCode::Refused), here(), fine, 3000),
        (code(ResponseCode::NotImp), here(), fine, 3000),
        (code(ResponseCode::FormErr), here(), fine, 3000),
        (Found::Garbage, here(), fine, 3000),
        (Found::Silence, here(), fine, 3000),
        (Found::Silence, here().ignoring(AAAA), fine, 3000),
        (code(ResponseCode::NXDomain), here(), unknown, 3000),
        (code(ResponseCode::NoError), here(), unknown, 3000),
        (code(ResponseCode::ServFail), code(ResponseCode::Refused), unknown, 3000),
        (Found::Silence, code(ResponseCode::ServFail), unknown, 6000),
    ] {
        let (first, second) = (Dns::saying(first).await, Dns::saying(second).await);
        let files = Files::asking(&[&first, &second], "");
        let client = client(&ca, &files);
        let begun = Instant::now();
        let attempt = post(&client, &target).await.map(|reply| reply.status.get());
        let case = format!("{:?} and {:?}", first.asked(), second.asked());
        assert_eq!(attempt, expected, "{case}");
        assert!(begun.elapsed() < Duration::from_millis(within), "{:?} of {within} ms: {case}", begun.elapsed());
    }
}

#[tokio::test]
async fn unanswered_aaaa_queries_delay_a_request_only_briefly() {
    clock::simulate();
    let ca = Ca::new();
    let dns = Dns::saying(Found::at(&["127.0.0.1"]).ignoring(AAAA)).await;
    let receiver = Receiver::answering(ca.certify(&["rp.example"]), http("200 OK", &[], "")).await;
    let begun = Instant::now();
    let target = destination(&format!("https://rp.example:{}/", receiver.port()));
    assert!(post(&client_asking(&ca, &dns), &target).await.is_ok());
    assert!(begun.elapsed() < Duration::from_secs(3), "{:?}", begun.elapsed());
}

#[tokio::test]
async fn one_refused_address_refuses_the_destination_whichever_family_brings_it() {
    clock::simulate();
    let ca = Ca::new();
    let receiver = Receiver::answering(ca.certify(&["rp.example"]), http("200 OK", &[], "")).await;
    let target = destination(&format!("https://rp.example:{}/", receiver.port()));
    for answer in [["127.0.0.1", "::ffff:127.200.0.1"], ["127.200.0.1", "::ffff:127.0.0.1"]] {
        let dns = Dns::saying(Found::at(&answer)).await;
        let refused = post(&client_asking(&ca, &dns), &target).await.map(|reply| reply.status);
        assert_eq!(refused, Err(Reason::RefusedDestination), "{answer:?}");
    }
    assert_eq!(receiver.connections(), 0);
}

#[tokio::test]
async fn after_a_silent_name_server_the_one_that_answered_is_asked_first() {
    clock::simulate();
    let ca = Ca::new();
    let (silent, good) = (Dns::saying(Found::Silence).await, Dns::saying(Found::fleeting(&["127.0.0.1"])).await);
    let receiver = Receiver::answering(ca.certify(&["rp.example"]), http("200 OK", &[], "")).await;
    let target = destination(&format!("https://rp.example:{}/", receiver.port()));
    let files = Files::asking(&[&silent, &good], "");
    let client = client(&ca, &files);
    assert!(post(&client, &target).await.is_ok());
    let asked = silent.asked().len();
    assert!(asked >= 1);
    assert!(post(&client, &target).await.is_ok());
    assert_eq!((silent.asked().len(), good.count(A)), (asked, 2));
}

#[tokio::test]
async fn a_change_of_resolv_conf_counts_from_the_next_attempt_on() {
    clock::simulate();
    let ca = Ca::new();
    let files = Files::none();
    let client = client(&ca, &files); // without any file, as on a machine whose network is not up yet
    let receiver = Receiver::answering(ca.certify(&["rp.example"]), http("200 OK", &[], "")).await;
    let target = destination(&format!("https://rp.example:{}/", receiver.port()));
    for more in ["", "# another network\n"] {
        let dns = Dns::saying(Found::at(&["127.0.0.1"])).await;
        files.ask(&[&dns], more);
        assert!(post(&client, &target).await.is_ok());
        assert_eq!(dns.count(A), 1);
    }
}

#[tokio::test]
async fn a_third_partys_name_gets_no_search_suffix_and_is_not_looked_for_in_the_hosts_file() {
    clock::simulate();
    let ca = Ca::new();
    let dns = Dns::saying(Found::Code(ResponseCode::NXDomain)).await;
    let files = Files::asking(&[&dns], "search corp.example\noptions ndots:5\n");
    std::fs::write(files.names().hosts, "127.0.0.1 intranet\n").unwrap();
    let attempt = post(&client(&ca, &files), &destination("https://intranet/")).await;
    assert_eq!(attempt.map(|reply| reply.status), Err(Reason::Dns));
    assert!(dns.asked().iter().all(|(name, _)| name == "intranet."), "{:?}", dns.asked());
}
