//! A host's own log must not hold a peer's text.

use std::cell::RefCell;

use log::{LevelFilter, Log, Metadata, Record};
use postrider_actors::Reason;

use support::outbound::{Ca, Dns, Found, Receiver, at, client, client_asking, destination, http, post_fails};

/// A host's logger, which takes the records that dependencies write through the `log` crate.
struct HostsLog;

thread_local! {
    /// The logger belongs to the process, so it also hears the threads of other tests.
    static LOGGED: RefCell<String> = const { RefCell::new(String::new()) };
}

impl Log for HostsLog {
    fn enabled(&self, _: &Metadata<'_>) -> bool {
        true
    }

    fn log(&self, record: &Record<'_>) {
        let line = format!("{} {}: {}\n", record.level(), record.target(), record.args());
        let _ = LOGGED.try_with(|logged| logged.borrow_mut().push_str(&line));
    }

    fn flush(&self) {}
}

#[tokio::test]
async fn the_names_in_a_peers_certificate_are_not_logged_above_debug() {
    log::set_logger(&HostsLog).unwrap();
    log::set_max_level(LevelFilter::Info);
    log::info!("heard");
    let ca = Ca::new();
    let receiver = Receiver::answering(ca.certify(&["s3cret.example"]), http("200 OK", &[], "")).await;
    assert_eq!(post_fails(&client(&ca), &at(&receiver, "/")).await, Reason::Tls);
    let dns = Dns::saying(Found::at(&["127.0.0.1"])).await;
    let elsewhere = destination(&format!("https://s3cret-too.example:{}/", receiver.port()));
    assert_eq!(post_fails(&client_asking(&ca, &dns), &elsewhere).await, Reason::Tls);
    let logged = LOGGED.take();
    assert!(logged.contains("heard") && !logged.contains("s3cret"), "{logged}");
}
