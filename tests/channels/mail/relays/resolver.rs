//! Finding relays by name.

use hickory_resolver::proto::op::ResponseCode;
use hickory_resolver::proto::rr::RecordType;
use postrider::channels::mail::smtp::{Smtp, SmtpConfig};
use postrider_actors::{Outcome, Reason};

use crate::mail::relays::mail::message;
use crate::mail::relays::script::{Script, Server, config};
use support::outbound::{Dns, Files, Found};

/// Settings that reach `server` by a name, without TLS.
fn settings(server: &Server, name: &str) -> SmtpConfig {
    SmtpConfig { allow_plain_to_any_host: true, ..config(vec![server.relay_by(&format!("smtp+plain://{name}"))]) }
}

#[tokio::test]
async fn a_name_server_that_ignores_questions_for_ipv6_does_not_stop_e_mail() {
    let server = Server::like(Script::clear()).await;
    let dns = Dns::saying(Found::at(&["127.0.0.1"]).ignoring(RecordType::AAAA)).await;
    let smtp =
        Smtp::new(SmtpConfig { name_server: Some(dns.address()), ..settings(&server, "relay.example") }).unwrap();
    assert_eq!(smtp.send(&message()).await, Outcome::Succeeded);
}

/// Every other program of the machine finds the name in the same way.
#[tokio::test]
async fn an_operators_short_name_is_found_by_search_suffix_or_hosts_file() {
    let server = Server::like(Script::clear()).await;
    let dns = Dns::start(|name, _, _| match name {
        "mailhost.corp.example." => Found::at(&["127.0.0.1"]),
        "mailhost.broken.example." => Found::Code(ResponseCode::ServFail),
        _ => Found::Code(ResponseCode::NXDomain),
    })
    .await;
    let files = Files::asking(&[&dns], "search broken.example none.example corp.example\n");
    let send = async |name| {
        let settings = SmtpConfig { name_server: None, ..settings(&server, name) };
        Smtp::with_name_files(settings, files.names()).unwrap().send(&message()).await
    };
    assert_eq!(send("mailhost").await, Outcome::Succeeded);
    assert_eq!(send("other").await, Outcome::retry(Reason::Dns));
    let asked = dns.asked().len();
    std::fs::write(files.names().hosts, "127.0.0.1\tother.corp.example other # a relay\r\n").unwrap();
    assert_eq!(send("other").await, Outcome::Succeeded);
    assert_eq!(dns.asked().len(), asked, "the hosts file comes first");
}
