//! A SCIM destination with `--authorization oauth:NAME`.

use std::sync::Arc;

use axum::http::StatusCode;
use postrider::local::https::{Answer, Receiver, Request};
use postrider::local::mailbox::Mailbox;
use tempfile::TempDir;

use super::mocks::{ENCODED_SECRET, Tenant, assert_no_leak, max_attempt};
use crate::channels::mail::relays::api::service::Service;
use crate::doctor::doctor;
use crate::fixtures::name_server;
use support::program::{TIMEOUT, command, run, run_command};
use support::{TempDirExt, eventually, temp_dir};

const THIS_MACHINE: &str = "--allow-network-for-tests-and-demos=127.0.0.1/32";

struct Provisioning {
    tenant: Tenant,
    destination: Receiver,
    service: Service,
    secrets: TempDir,
    line: String,
}

impl Provisioning {
    async fn start(authorization: &str) -> Self {
        let tenant = Tenant::start().await;
        let state = Arc::clone(&tenant.shared);
        let answer = move |request: &Request, number| {
            let mut state = state.lock().unwrap();
            if std::mem::take(&mut state.is_rate_limited) {
                return Answer::with((StatusCode::FORBIDDEN, [("retry-after", "1")]));
            }
            let header = request.header("authorization").unwrap();
            match request.method.as_str() {
                _ if !state.accepts(header) => Answer::with(StatusCode::UNAUTHORIZED),
                _ if header.strip_prefix("Bearer ") == state.narrow_token.as_deref() => {
                    Answer::with(StatusCode::FORBIDDEN)
                }
                "GET" => Answer::with(r#"{"totalResults":0}"#),
                _ => Answer::with(format!(r#"{{"id":"{number}"}}"#)),
            }
        };
        let destination = Receiver::start(tenant.ca.certify(&["127.0.0.1"]), answer).await.unwrap();
        let secrets = temp_dir();
        let line = format!("{}&client-secret={ENCODED_SECRET}", tenant.options());
        std::fs::write(secrets.join("APP"), format!("\u{feff}{line}\r\n")).unwrap();
        let relay = Mailbox::start(None).await.unwrap();
        let flags = ["--scim", "--secrets", &secrets.arg(""), THIS_MACHINE];
        let service = Service::trusting(&tenant.ca, &format!("smtp+plain://{}", relay.address()), &flags).await;
        let add = ["scim", "add", "--name=app", "--url", &destination.url("/scim"), "--authorization", authorization];
        run(&[&add[..], &[THIS_MACHINE, "--database-url", &service.database.url()]].concat()).await.ok();
        Self { tenant, destination, service, secrets, line }
    }

    async fn put_accounts(&self, first: u32, last: u32) {
        let put = format!("select postrider.put_account(n::text, 'user' || n) from generate_series({first}, {last}) n");
        self.service.database.execute(&put).await;
    }

    async fn check_secrets(&self) -> String {
        let variables = [("POSTRIDER_SCIM", "true"), ("POSTRIDER_SECRETS", &self.secrets.arg(""))];
        doctor(&self.service.database, &variables, "secrets").await.concat()
    }
}

#[tokio::test]
async fn changes_share_one_token_until_it_is_revoked_or_its_line_changes() {
    let scim = Provisioning::start("oauth:APP").await;
    scim.put_accounts(1, 5).await;
    scim.service.wait_for("5 succeeded").await;
    assert_eq!(scim.tenant.fetches(), 1);
    scim.tenant.state().valid_tokens.clear();
    scim.put_accounts(6, 10).await;
    scim.service.wait_for("10 succeeded").await;
    assert_eq!((scim.tenant.fetches(), max_attempt(&scim.service).await), (2, 1));
    std::fs::write(scim.secrets.join("APP"), scim.line.clone() + "x").unwrap();
    scim.put_accounts(11, 11).await;
    scim.service.wait_for("1 pending token_refused, 10 succeeded").await;
    assert!(!format!("{:?}", scim.destination.requests()).contains("Zq71~"));
    assert_no_leak(&scim.service).await;
}

#[tokio::test]
async fn an_issuer_that_takes_only_basic_costs_one_refusal_and_no_attempt() {
    let scim = Provisioning::start("oauth:APP").await;
    scim.tenant.state().takes_only_basic = true;
    for count in 1..=2 {
        scim.tenant.state().valid_tokens.clear();
        scim.put_accounts(count, count).await;
        scim.service.wait_for(&format!("{count} succeeded")).await;
    }
    assert_eq!((scim.tenant.fetches(), max_attempt(&scim.service).await), (3, 1));
}

/// From the destination, a 400 would fail the deletion, and a 404 would confirm it.
#[tokio::test]
async fn the_issuers_status_is_never_taken_for_the_destinations() {
    for (status, error) in [(StatusCode::BAD_REQUEST, "token_refused"), (StatusCode::NOT_FOUND, "token_unavailable")] {
        let scim = Provisioning::start("oauth:APP").await;
        scim.put_accounts(1, 1).await;
        scim.service.wait_for("1 succeeded").await;
        scim.tenant.state().valid_tokens.clear();
        scim.tenant.state().status = Some(status);
        scim.service.database.execute("select postrider.remove_account('1')").await;
        scim.service.wait_for(&format!("1 pending {error}, 1 succeeded")).await;
        assert!(scim.service.deliveries(&["summary"]).await.contains("token issuer"));
        assert_no_leak(&scim.service).await;
    }
}

#[tokio::test]
async fn a_new_token_that_is_refused_ends_the_attempt() {
    let scim = Provisioning::start("oauth:APP").await;
    scim.tenant.state().lacks_permission = true;
    scim.put_accounts(1, 1).await;
    scim.service.wait_for("1 pending authentication_failed").await;
    assert_eq!((scim.tenant.fetches(), scim.destination.requests().len()), (1, 1));
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_token_is_replaced_early_after_a_403_unless_that_is_a_rate_limit() {
    let limited = Provisioning::start("oauth:APP").await;
    limited.tenant.state().is_rate_limited = true;
    limited.put_accounts(1, 1).await;
    limited.service.wait_for("1 succeeded").await;

    let scim = Provisioning::start("oauth:APP").await;
    scim.put_accounts(1, 1).await;
    scim.service.wait_for("1 succeeded").await;
    let first = scim.tenant.state().valid_tokens[0].clone();
    scim.tenant.state().narrow_token = Some(first);
    scim.put_accounts(2, 2).await;
    eventually(TIMEOUT * 2, "an operator's retry succeeds", async || {
        scim.service.deliveries(&["retry", "--channel", "scim", "--yes"]).await;
        scim.service.states().await == "2 succeeded"
    })
    .await;
    assert_eq!(scim.tenant.fetches(), 2);

    // The token of `limited` is older than the one that was just replaced, so its early renewal would be due too.
    limited.put_accounts(2, 2).await;
    limited.service.wait_for("2 succeeded").await;
    assert_eq!((limited.tenant.fetches(), max_attempt(&limited.service).await), (1, 2));
}

#[tokio::test]
async fn a_long_outage_of_the_issuer_causes_no_long_backoff() {
    let scim = Provisioning::start("oauth:APP").await;
    scim.tenant.state().status = Some(StatusCode::SERVICE_UNAVAILABLE);
    let old_change = "select postrider.put_account('1', 'ada'); update postrider.deliveries set attempt = 20";
    scim.service.database.execute(old_change).await;
    scim.service.wait_for("1 pending token_unavailable").await;
    let is_due_soon = "select due_at < now() + interval '2 minutes' from postrider.deliveries";
    assert!(scim.service.database.scalar::<bool>(is_due_soon).await);
}

#[tokio::test]
async fn a_client_that_is_named_as_a_plain_secret_is_not_sent() {
    let scim = Provisioning::start("file:APP").await;
    scim.put_accounts(1, 1).await;
    scim.service.wait_for("1 pending secret").await;
    assert!(scim.destination.requests().is_empty());
    std::fs::write(scim.secrets.join("APP"), scim.line.replace('-', "_")).unwrap();
    assert!(scim.check_secrets().await.contains("name it as oauth:NAME"));
}

#[tokio::test]
async fn an_issuer_at_a_refused_address_is_not_asked_and_fails_no_delivery() {
    let scim = Provisioning::start("oauth:APP").await;
    std::fs::write(scim.secrets.join("APP"), scim.line.replace("127.0.0.1", "127.0.0.2")).unwrap();
    scim.put_accounts(1, 1).await;
    scim.service.wait_for("1 pending token_unavailable").await;
    eventually(TIMEOUT, "the log", async || scim.service.serve.stderr().contains("reason=refused_destination")).await;
}

#[tokio::test]
async fn doctor_names_the_mistake_in_a_line_and_gives_an_example() {
    let scim = Provisioning::start("oauth:APP").await;
    assert!(scim.check_secrets().await.starts_with("pass"));
    for (line, mistake) in [
        (scim.line.replace("client-secret", "client_secret"), "client-secret is missing"),
        (scim.line.replace("%26", "&"), "not written as %26"),
        ("Bearer Zq71".to_owned(), "token-url is missing"),
    ] {
        std::fs::write(scim.secrets.join("APP"), line).unwrap();
        let check = scim.check_secrets().await;
        assert!(check.contains(mistake) && check.contains("&client-id=ID&") && !check.contains("Zq71"), "{check}");
    }
    std::fs::remove_file(scim.secrets.join("APP")).unwrap();
    assert!(scim.check_secrets().await.contains("no variable POSTRIDER_SECRET_APP"));
}

#[tokio::test]
async fn a_comparison_fetches_its_token_with_a_client_from_a_variable() {
    let scim = Provisioning::start("oauth:APP").await;
    let compare = async || {
        let mut sync = command(&["scim", "sync", "--read", THIS_MACHINE, "--name-server", name_server()]);
        sync.arg("--extra-roots").arg(scim.tenant.ca.path());
        sync.env("DATABASE_URL", scim.service.database.url());
        // `docker run --env-file` keeps the quotes.
        sync.env("POSTRIDER_SECRET_APP", format!("'{}'", scim.line));
        run_command(sync).await
    };
    compare().await.ok();
    scim.tenant.state().status = Some(StatusCode::BAD_REQUEST);
    compare().await.failed(1, &["token_refused", "client secret"]);
    assert_eq!(scim.tenant.fetches(), 3);
}
