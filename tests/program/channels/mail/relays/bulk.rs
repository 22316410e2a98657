//! Relays of its own for bulk mail, and a rate in a relay's URL.

use postrider::local::ca::Ca;
use postrider::local::mailbox::Mailbox;

use super::api::mock::{MockApi, Provider};
use super::api::service::Service;
use crate::fixtures::name_server;
use support::eventually;
use support::program::{TIMEOUT, run};

/// Starts a relay for each text of options, and returns their URLs. A leading `!` makes it refuse the password.
async fn start_relays(options: &[&str]) -> (Vec<Mailbox>, String) {
    let mut relays = Vec::new();
    let mut urls = Vec::new();
    for options in options {
        let relay = Mailbox::start(None).await.unwrap();
        relay.require_login("u", if options.starts_with('!') { "other" } else { "p" });
        urls.push(format!("smtp+plain://u:p@{}{}", relay.address(), options.trim_start_matches('!')));
        relays.push(relay);
    }
    (relays, urls.join(","))
}

/// Records two resets and three bulk mails, so that a relay's count shows which kinds it has got.
async fn serve_both_kinds(options: &[&str], flags: &[&str]) -> (Vec<Mailbox>, Service) {
    let (relays, urls) = start_relays(options).await;
    let service = Service::trusting(&Ca::new(), &urls, flags).await;
    let is_listed = async || service.database.scalar("select exists (select from postrider.replicas)").await;
    eventually(TIMEOUT, "the replica has stated what its channels offer", is_listed).await;
    service.record("reader", 3, true).await;
    service.record("reset", 2, false).await;
    (relays, service)
}

fn counts(relays: &[Mailbox]) -> Vec<usize> {
    relays.iter().map(|relay| relay.received().len()).collect()
}

#[tokio::test]
async fn each_kind_of_mail_takes_the_first_working_relay_of_its_list() {
    for (options, expected) in [
        (&["", ""][..], &[5, 0][..]),
        (&["?bulk=only", ""], &[3, 2]),
        (&["", "?bulk=also"], &[2, 3]),
        (&["!", "?bulk=also"], &[0, 5]),
        (&["!", "!?bulk=only", "?bulk=only", ""], &[0, 0, 3, 2]),
    ] {
        let (relays, service) = serve_both_kinds(options, &[]).await;
        service.wait_for("5 succeeded").await;
        assert_eq!(counts(&relays), expected, "{options:?}");
    }
}

#[tokio::test]
async fn mail_for_a_blocked_bulk_account_waits_and_never_reaches_the_relay_of_resets() {
    let (relays, service) = serve_both_kinds(&["", "!?bulk=only"], &[]).await;
    service.wait_for("3 pending 535, 2 succeeded").await;
    assert_eq!(counts(&relays), [2, 0]);
    assert!(service.serve.stderr().contains(&format!("bulk mail through smtp+plain://{}", relays[1].address())));
}

#[tokio::test]
async fn flowing_bulk_mail_hides_no_outage_of_resets() {
    let (_relays, service) = serve_both_kinds(&["!", "?bulk=only"], &[]).await;
    service.wait_for("2 pending 535, 3 succeeded").await;
    service.wait_for_outage().await;
    let (_, _, metrics) = service.serve.get("/metrics").await;
    assert!(metrics.contains("postrider_smtp_connections_opened_total{relay=\"0\"} 0\n"), "{metrics}");
    let (_, bulk_sessions) = metrics.split_once("postrider_smtp_bulk_connections_opened_total{relay=\"0\"} ").unwrap();
    assert!(!bulk_sessions.starts_with('0'), "{metrics}");
}

#[tokio::test]
async fn a_rate_in_a_url_replaces_the_flags_for_that_relay_only() {
    for (options, flags) in
        [(["?per-minute=1", "?bulk=only"], &[][..]), (["", "?per-second=50&bulk=only"], &["--smtp-per-minute=1"])]
    {
        let (relays, service) = serve_both_kinds(&options, flags).await;
        service.wait_for("1 pending relay_busy, 4 succeeded").await;
        assert_eq!(counts(&relays), [1, 3], "{options:?}");
    }
}

#[tokio::test]
async fn two_accounts_at_one_server_share_no_rate() {
    let relay = Mailbox::start(None).await.unwrap();
    let url = |user: &str| format!("smtp+plain://{user}:p@{}?per-minute=1", relay.address());
    let service = Service::trusting(&Ca::new(), &format!("{},{}&bulk=only", url("post"), url("news")), &[]).await;
    service.record("reader", 1, true).await;
    service.wait_for("1 succeeded").await;
    service.record("reset", 1, false).await;
    eventually(TIMEOUT, "the reset's attempt", async || service.states().await != "1 pending, 1 succeeded").await;
    assert_eq!(service.states().await, "2 succeeded");
}

#[tokio::test]
async fn an_api_can_be_the_relay_for_bulk_mail() {
    let api = MockApi::start(Provider::Postmark).await;
    let (relays, smtp) = start_relays(&[""]).await;
    let urls = format!("{}?bulk=only&bulk-stream=broadcast&per-second=50,{smtp}", api.url());
    let service = Service::with_url(&api, &urls, &[]).await;
    service.record("reader", 3, true).await;
    service.record("reset", 2, false).await;
    service.wait_for("5 succeeded").await;
    assert_eq!((api.sends().len(), counts(&relays)), (3, vec![2]));
}

#[tokio::test]
async fn a_direct_test_tries_the_relays_of_both_lists() {
    let (relays, urls) = start_relays(&["?bulk=only", ""]).await;
    let test = ["test", "email", "--direct", "--to=ada@rcpt.example", "--mail-from=post@mill.example"];
    run(&[&test[..], &["--smtp-url", &urls, "--name-server", name_server()]].concat()).await.ok();
    assert_eq!(counts(&relays), [1, 1]);
}
