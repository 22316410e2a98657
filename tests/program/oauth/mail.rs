//! A relay whose tokens Postrider fetches.

use axum::http::StatusCode;
use postrider::channels::mail::Mail;
use postrider::host::testing::Chaos;
use postrider::local::mailbox::Mailbox;

use super::mocks::{ENCODED_SECRET, SECRET, Tenant, assert_no_leak, max_attempt};
use crate::channels::mail::relays::api::service::{Service, start_embedded_trusting};
use crate::doctor::doctor;
use crate::fixtures::name_server;
use support::outbound::dns::{Dns, Found};
use support::program::{ProgramOutput, TIMEOUT, command, run_command};
use support::{TempDirExt, eventually, temp_dir};

/// For tests that count attempts, so that a stall of the machine adds none.
const AMPLE_TIMEOUT: &str = "--send-timeout=30s";

/// The issuer's authority counts as the machine's, so no setting asks for TLS.
async fn test_directly(tenant: &Tenant, url: &str, name_server: &str) -> ProgramOutput {
    let mut test = command(&["test", "email", "--direct", "--to=ada@rcpt.example", "--mail-from=post@mill.example"]);
    test.args(["--name-server", name_server]).env("POSTRIDER_SMTP_URLS", url).env("SSL_CERT_FILE", tenant.ca.path());
    let output = run_command(test).await;
    assert!(!format!("{output:?}").contains("Zq71"), "{output:?}");
    output
}

#[tokio::test]
async fn mail_shares_one_token_and_a_revoked_one_costs_no_attempt() {
    let tenant = Tenant::start().await;
    let service = Service::trusting(&tenant.ca, &tenant.start_relay().await, &[AMPLE_TIMEOUT]).await;
    eventually(TIMEOUT, "the check at the start", async || tenant.state().logins == 1).await;
    // With several kept connections, the rules for relays would hide the refused login.
    service.record("early", 1, false).await;
    service.wait_for("1 succeeded").await;
    assert_eq!(tenant.fetches(), 2);
    tenant.state().valid_tokens.clear();
    service.record("late", 1, false).await;
    service.wait_for("2 succeeded").await;
    service.record("burst", 10, false).await;
    service.wait_for("12 succeeded").await;
    assert_eq!((tenant.fetches(), max_attempt(&service).await), (3, 1));
    assert_no_leak(&service).await;
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_slowly_refused_login_is_an_outage_that_names_the_permission() {
    let tenant = Tenant::start().await;
    let service = Service::trusting(&tenant.ca, &tenant.start_relay().await, &[]).await;
    service.record("early", 1, false).await;
    service.wait_for("1 succeeded").await;
    tenant.state().lacks_permission = true;
    service.record("late", 1, false).await;
    let summary = service.wait_for_outage().await;
    assert!(summary.contains("permission to send for this mailbox") && !summary.contains("send-timeout"), "{summary}");
}

#[tokio::test]
async fn a_token_whose_login_gets_no_answer_in_time_is_not_offered_again() {
    let tenant = Tenant::start().await;
    tenant.state().lacks_permission = true;
    let service = Service::trusting(&tenant.ca, &tenant.start_relay().await, &["--send-timeout=4s"]).await;
    service.record("reset", 1, false).await;
    eventually(TIMEOUT, "the advice", async || {
        let summary = service.deliveries(&["summary"]).await;
        summary.contains("did not answer the login") && summary.contains("permission")
    })
    .await;
    // A token keeps the roles that it was issued with.
    tenant.state().valid_tokens.clear();
    tenant.state().lacks_permission = false;
    eventually(TIMEOUT, "the mail is sent", async || {
        service.deliveries(&["make-due", "--channel", "email"]).await;
        service.states().await == "1 succeeded"
    })
    .await;
}

#[tokio::test]
async fn a_missing_mailbox_permission_is_named_or_leaves_the_mail_to_the_spare() {
    let tenant = Tenant::start().await;
    tenant.state().lacks_mailbox_permission = true;
    let url = tenant.start_relay().await;
    let service = Service::trusting(&tenant.ca, &url, &[]).await;
    service.record("reset", 1, false).await;
    service.wait_for("1 pending sender_refused").await;
    let summary = service.deliveries(&["summary"]).await;
    assert!(summary.contains("permission FullAccess") && !summary.contains("No action"), "{summary}");

    let spare = Mailbox::start(None).await.unwrap();
    let urls = format!("{url},smtp+plain://{}", spare.address());
    let service = Service::trusting(&tenant.ca, &urls, &[AMPLE_TIMEOUT]).await;
    service.record("reset", 1, false).await;
    service.wait_for("1 succeeded").await;
    assert_eq!((spare.received().len(), max_attempt(&service).await), (1, 1));
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn an_expired_secret_is_an_outage_that_a_new_file_ends() {
    let tenant = Tenant::start().await;
    let scratch = temp_dir();
    let file = scratch.arg("secret");
    std::fs::write(&file, "Zq71-expired/").unwrap();
    let url = tenant.start_relay().await.replace(&format!(":{ENCODED_SECRET}"), "") + "&password-file=" + &file;
    let service = Service::trusting(&tenant.ca, &url, &[]).await;
    service.record("reset", 1, false).await;
    let summary = service.wait_for_outage().await;
    assert!(summary.contains("token issuer refuses the client secret"), "{summary}");
    assert_eq!(tenant.state().logins, 0);
    std::fs::write(&file, format!("\u{feff}{SECRET}\r\n")).unwrap();
    eventually(TIMEOUT, "the mail is sent", async || {
        service.deliveries(&["make-due", "--channel", "email"]).await;
        service.states().await == "1 succeeded"
    })
    .await;
    assert_no_leak(&service).await;
}

#[tokio::test]
async fn an_unavailable_issuer_is_named_also_for_mail_that_waits_for_the_next_login() {
    let tenant = Tenant::start().await;
    tenant.state().status = Some(StatusCode::NOT_FOUND);
    let service = Service::trusting(&tenant.ca, &tenant.start_relay().await, &[]).await;
    for count in 1..=4 {
        service.record(&format!("reset{count}-"), 1, false).await;
        let all_tried = "select bool_and(last_error is not null) from postrider.deliveries";
        eventually(TIMEOUT, "an attempt", async || service.database.scalar(all_tried).await).await;
        assert_eq!(service.states().await, format!("{count} pending token_unavailable"));
    }
    let summary = service.wait_for_outage().await;
    assert!(summary.contains("token issuer cannot be reached"), "{summary}");
    assert_no_leak(&service).await;
}

#[tokio::test]
async fn a_silent_issuer_leaves_the_first_attempt_time_for_the_spare() {
    let tenant = Tenant::start().await;
    tenant.state().is_silent = true;

    // The default timeouts are under test. A stall of the machine can spoil one round, but a fault spoils each.
    for _ in 0..3 {
        let spare = Mailbox::start(None).await.unwrap();
        let urls = format!("{},smtp+plain://{}", tenant.start_relay().await, spare.address());
        let service = Service::trusting(&tenant.ca, &urls, &[]).await;
        service.record("reset", 3, false).await;
        service.wait_for("3 succeeded").await;
        if max_attempt(&service).await == 1 {
            assert_eq!(spare.received().len(), 3);
            return;
        }
    }
    panic!("each round took a second attempt");
}

#[tokio::test]
async fn a_sender_that_is_killed_during_a_fetch_blocks_no_other() {
    let tenant = Tenant::start().await;
    let (database, post) = start_embedded_trusting(&tenant.ca, tenant.start_relay().await).await;
    eventually(TIMEOUT, "the check at the start", async || tenant.state().logins == 1).await;
    tenant.state().is_silent = true;
    post.send(&mut database.connect().await, Mail::new("Reset", "Link").to("ada@rcpt.example")).await.unwrap();
    eventually(TIMEOUT, "the fetch", async || tenant.fetches() == 2).await;
    tenant.state().is_silent = false;
    Chaos::new(post.subsystem()).kill("email/sender").await.unwrap();
    let read = "select status || ' ' || coalesce(array_to_string(history, ' '), '') from postrider.deliveries";
    eventually(TIMEOUT, "the repeat", async || database.scalar::<String>(read).await.starts_with("succeeded")).await;
    post.shut_down().await;
    let history: String = database.scalar(read).await;
    assert!(history.contains("sender_died") && !history.contains("token_"), "{history}");
}

#[tokio::test]
async fn doctor_and_a_direct_test_tell_the_issuers_refusal_from_the_relays() {
    let tenant = Tenant::start().await;
    let database = support::granted_database().await;
    let url = tenant.start_relay().await;
    let variables = [
        ("POSTRIDER_SMTP_URLS", url.as_str()),
        ("POSTRIDER_MAIL_FROM", "post@mill.example"),
        ("POSTRIDER_EXTRA_ROOTS", tenant.ca.path().to_str().unwrap()),
    ];
    tenant.state().lacks_permission = true;
    tenant.state().takes_only_basic = true;
    for (status, cause, reply) in [
        (Some(StatusCode::UNAUTHORIZED), "refuses the client secret", "token issuer: \"401"),
        (Some(StatusCode::FOUND), "gives no access token", "token issuer: \"302"),
        (None, "permission to send for this mailbox", "535 5.7.3"),
    ] {
        tenant.state().status = status;
        let check = doctor(&database, &variables, "mail relay").await.concat();
        assert!(check.starts_with("fail") && check.contains(cause), "{check}");
        test_directly(&tenant, &url, name_server()).await.failed(1, &[cause, reply]);
    }
    assert_eq!(tenant.state().logins, 2, "a new token is offered once, and a password never");
    let with_password = url.split('?').next().unwrap();
    test_directly(&tenant, with_password, name_server()).await.failed(1, &["535 5.7.3", "?token-url=URL"]);
    let misspelt = url.replace("client-id", "client_id");
    test_directly(&tenant, &misspelt, name_server()).await.failed(2, &["client-id is missing", "&client-id=ID&"]);
}

#[tokio::test]
async fn the_issuer_gets_dns_and_tls_even_if_no_relay_needs_them() {
    let tenant = Tenant::start().await;
    let dns = Dns::saying(Found::at(&["127.0.0.1"])).await;
    let url = tenant.start_relay().await.replace("https://127.0.0.1", "https://login.example");
    test_directly(&tenant, &url, &dns.address().to_string()).await.ok();
    let other_name = url.replace("login.example", "other.example");
    test_directly(&tenant, &other_name, &dns.address().to_string()).await.failed(1, &["tls_wrong_name"]);
    assert_eq!(tenant.fetches(), 1);
}
