//! Name resolution: the questions, the retries, and the limits on answers.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use hickory_resolver::proto::op::ResponseCode;
use hickory_resolver::proto::rr::RecordType;
use postrider::outbound::{HttpsClient, HttpsConfig, MAX_ADDRESSES_TRIED};
use postrider_actors::Reason;
use tokio::time::Instant;

use crate::clock;
use support::outbound::{
    Ca, Dns, Found, Receiver, client_asking, config, destination, http, impatient, post_fails, post_status,
};

#[tokio::test]
async fn both_families_are_asked_for_once_under_the_absolute_name() {
    clock::simulate();
    let ca = Ca::new();
    let dns = Dns::saying(Found::at(&["127.0.0.1"])).await;
    let receiver = Receiver::answering(ca.certify(&["rp.example"]), http("200 OK", &[], "")).await;
    let target = destination(&format!("https://rp.example.:{}/", receiver.port()));
    assert_eq!(post_status(&client_asking(&ca, &dns), &target).await, 200);
    let mut asked = dns.asked();
    asked.sort();
    assert_eq!(asked, [("rp.example.".into(), RecordType::A), ("rp.example.".into(), RecordType::AAAA)]);
}

#[tokio::test]
async fn a_single_label_is_asked_for_as_it_is_and_the_hosts_file_is_not_read() {
    clock::simulate();
    let ca = Ca::new();
    let dns = Dns::saying(Found::Code(ResponseCode::NXDomain)).await;
    let client = client_asking(&ca, &dns);
    let hosts = std::fs::read_to_string("/etc/hosts").unwrap_or_default();
    let in_hosts_file =
        hosts.lines().filter(|line| !line.starts_with('#')).filter_map(|line| line.split_whitespace().nth(1));
    let machines = in_hosts_file.filter(|name| !name.contains("localhost"));
    for name in machines.chain(["intranet"]) {
        // The file may have a name twice.
        tokio::time::advance(Duration::from_secs(1)).await;
        assert_eq!(post_fails(&client, &destination(&format!("https://{name}/"))).await, Reason::Dns, "{name}");
        let absolute = format!("{}.", name.to_ascii_lowercase());
        let asked = dns.asked().split_off(dns.asked().len() - 2);
        assert!(asked.iter().all(|(asked, _)| *asked == absolute), "{name}: {asked:?}");
    }
}

#[tokio::test]
async fn a_name_is_not_looked_up_for_every_message() {
    clock::simulate();
    let ca = Ca::new();
    let dns = Dns::saying(Found::at(&["127.0.0.1"])).await;
    let receiver = Receiver::answering(ca.certify(&["rp.example"]), http("200 OK", &[], "")).await;
    let target = destination(&format!("https://rp.example:{}/", receiver.port()));
    let client = client_asking(&ca, &dns);
    for _ in 0..3 {
        assert_eq!(post_status(&client, &target).await, 200);
        assert_eq!((dns.count(RecordType::A), dns.count(RecordType::AAAA)), (1, 1));
    }
}

#[tokio::test]
async fn each_attempt_judges_a_cached_answer_and_a_refused_name_is_soon_looked_up_again() {
    clock::simulate();
    let answer = Arc::new(Mutex::new(Found::at(&["127.0.0.1"])));
    let given = Arc::clone(&answer);
    let dns = Dns::start(move |_, _, _| given.lock().unwrap().clone()).await;
    let strict = HttpsConfig { name_server: Some(dns.address()), ..HttpsConfig::default() };
    let (client, target) = (HttpsClient::new(strict).unwrap(), destination("https://rp.example/"));
    for _ in 0..200 {
        assert_eq!(post_fails(&client, &target).await, Reason::RefusedDestination);
    }
    assert_eq!(dns.count(RecordType::A), 1);

    *answer.lock().unwrap() = Found::Code(ResponseCode::NXDomain);
    tokio::time::advance(Duration::from_secs(5)).await;
    assert_eq!(post_fails(&client, &target).await, Reason::Dns);

    *answer.lock().unwrap() = Found::at(&["127.0.0.1"]);
    tokio::time::advance(Duration::from_secs(1)).await;
    assert_eq!(post_fails(&client, &target).await, Reason::RefusedDestination, "a new name counts after a second");
}

#[tokio::test]
async fn an_answer_is_kept_for_thirty_seconds_unless_connecting_fails() {
    clock::simulate();
    let ca = Ca::new();
    let dns = Dns::start(|_, _, before| Found::at(&[if before == 0 { "127.0.0.9" } else { "127.0.0.1" }])).await;
    let receiver = Receiver::answering(ca.certify(&["rp.example"]), http("200 OK", &[], "")).await;
    let target = destination(&format!("https://rp.example:{}/", receiver.port()));
    let client = client_asking(&ca, &dns);
    for _ in 0..2 {
        assert_eq!(post_fails(&client, &target).await, Reason::Connection);
    }
    assert_eq!(dns.count(RecordType::A), 1, "a receiver that is down does not flood the name server");

    for (seconds, questions) in [(1, 2), (28, 2), (2, 3)] {
        tokio::time::advance(Duration::from_secs(seconds)).await;
        assert_eq!(post_status(&client, &target).await, 200);
        assert_eq!((dns.count(RecordType::A), dns.count(RecordType::AAAA)), (questions, questions));
    }
}

#[tokio::test]
async fn an_answer_without_time_to_live_is_never_shared() {
    clock::simulate();
    let dns = Dns::saying(Found::fleeting(&["127.0.0.1"])).await;
    let client = client_asking(&Ca::new(), &dns);
    for _ in 0..50 {
        assert!(client.has_address("rp.example").await.unwrap());
    }
    assert!(dns.count(RecordType::A) >= 50);
}

#[tokio::test]
async fn thousands_of_addresses_are_all_judged_and_only_the_first_few_dialled() {
    clock::simulate();
    let ca = Ca::new();
    let receiver = Receiver::answering(ca.certify(&["rp.example"]), http("200 OK", &[], "")).await;
    let target = destination(&format!("https://rp.example:{}/", receiver.port()));
    // One DNS message has no room for more.
    let many: Vec<std::net::IpAddr> = (0..2000u32).map(|n| std::net::Ipv4Addr::from(0x7f01_0000 + n).into()).collect();

    let begun = std::time::Instant::now();
    let mut beyond_the_limit = many.clone();
    beyond_the_limit.insert(MAX_ADDRESSES_TRIED, "127.0.0.1".parse().unwrap());
    let dns = Dns::saying(Found::Addresses(beyond_the_limit)).await;
    assert_eq!(post_fails(&client_asking(&ca, &dns), &target).await, Reason::Connection);
    assert_eq!(receiver.connections(), 0);

    let mut within_the_limit = many.clone();
    within_the_limit.insert(MAX_ADDRESSES_TRIED - 1, "127.0.0.1".parse().unwrap());
    let dns = Dns::saying(Found::Addresses(within_the_limit)).await;
    assert_eq!(post_status(&client_asking(&ca, &dns), &target).await, 200);

    let mut one_refused = many;
    one_refused.push("127.200.0.1".parse().unwrap());
    let dns = Dns::saying(Found::Addresses(one_refused)).await;
    assert_eq!(post_fails(&client_asking(&ca, &dns), &target).await, Reason::RefusedDestination);
    if support::is_full() {
        assert!(begun.elapsed() < Duration::from_secs(5), "{:?}", begun.elapsed());
    }
}

#[tokio::test]
async fn a_silent_name_server_costs_the_connect_budget_and_no_more() {
    clock::simulate();
    let ca = Ca::new();
    let dns = Dns::saying(Found::Silence).await;
    let client = impatient(HttpsConfig { name_server: Some(dns.address()), ..config(&ca) });
    let begun = Instant::now();
    assert_eq!(post_fails(&client, &destination("https://rp.example/")).await, Reason::Dns);
    assert!((250..480).contains(&begun.elapsed().as_millis()), "{:?}", begun.elapsed());
    assert!(dns.count(RecordType::A) >= 1);
}

#[tokio::test]
async fn a_lost_datagram_is_asked_for_again_within_the_budget() {
    clock::simulate();
    let ca = Ca::new();
    let dns = Dns::start(|_, _, before| if before == 0 { Found::Silence } else { Found::at(&["127.0.0.1"]) }).await;
    let receiver = Receiver::answering(ca.certify(&["rp.example"]), http("200 OK", &[], "")).await;
    let target = destination(&format!("https://rp.example:{}/", receiver.port()));
    assert_eq!(post_status(&client_asking(&ca, &dns), &target).await, 200);
}
