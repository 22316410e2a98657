//! The parts of a customer's handle that a token does not have.

use std::num::NonZeroU32;

use axum::http::StatusCode;
use postrider::CustomerError;
use postrider::channels::webhook::{EndpointSettings, WebhookKey};
use postrider::keys::link_key::LinkKey;
use postrider::local::ca::Ca;
use postrider::local::https::{Answer, Receiver};
use postrider::local::mailbox::Mailbox;
use postrider::queue::{Cursor, Filter, Operator};
use postrider::receivers::Tested;
use serde_json::json;
use sqlx::Connection;

use super::{Host, acme};
use support::eventually;
use support::program::TIMEOUT;

const URL: &str = "https://acme.example/in";

/// The sessions that wait for a lock in a statement about endpoints.
const WAITING: &str = "select count(*) from pg_stat_activity
                        where datname = current_database() and wait_event_type = 'Lock' and query like '%webhook_endpoints%'";

#[tokio::test]
async fn a_handle_needs_a_name_that_a_token_could_have_and_records_its_user() {
    let host = Host::new().await;
    let post = host.start().await;
    let by = Operator::new("ada").unwrap();
    for (name, words) in [("", "1 to 500 bytes"), (&"a".repeat(501), "1 to 500 bytes"), ("postrider", "all customers")]
    {
        let refusal = post.customer(name, &by).unwrap_err();
        assert!(matches!(&refusal, CustomerError::Invalid(why) if why.contains(words)), "{refusal:?}");
    }
    post.customer(&"a".repeat(500), &by).unwrap().add(URL, EndpointSettings::default()).await.unwrap();
    let author = "select payload ->> 'by' from postrider.events where kind = 'receiver_added'";
    assert_eq!(host.database.scalar::<String>(author).await, "ada");
}

#[tokio::test]
async fn a_handle_uses_the_key_and_the_limits_of_the_latest_reload() {
    let mut host = Host::new().await;
    let post = host.start().await;
    let acme = acme(&post);
    let mut settings = EndpointSettings::default();
    settings.secret = Some("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw".parse().unwrap());
    settings.key = Some(WebhookKey::new(&LinkKey::from_bytes(&[7; 32]).unwrap()));
    let id = acme.add(URL, settings.clone()).await.unwrap();
    assert_eq!(acme.secret(id).await.ok(), settings.secret, "the key of the settings is ignored");

    host.settings.api_endpoints_per_customer = NonZeroU32::MIN;
    host.settings.webhook_key.clear();
    // A host needs a channel.
    let relay = Mailbox::start(None).await.unwrap();
    host.settings.smtp_urls = vec![format!("smtp+plain://{}", relay.address())];
    host.settings.mail_from = Some("no-reply@idp.example".into());
    post.reload(host.settings.clone()).await.unwrap();
    let refusal = acme.add(URL, EndpointSettings::default()).await.unwrap_err();
    assert!(matches!(&refusal, CustomerError::Conflict(why) if why.contains("1 endpoints")), "{refusal:?}");
    let refusal = acme.rotate(id).await.unwrap_err();
    assert!(matches!(&refusal, CustomerError::Conflict(why) if why.contains("lacks the key")), "{refusal:?}");
}

#[tokio::test]
async fn pages_of_deliveries_have_each_row_once_and_none_of_the_hosts_notes() {
    let host = Host::new().await;
    let acme = acme(&host.start().await);
    acme.add(URL, EndpointSettings::default()).await.unwrap();
    host.database
        .execute(
            r#"select postrider.send_webhook('acme', 'invoice.paid', '{}', reference => n::text) from generate_series(1, 5) n;
               update postrider.deliveries set dedup_key = id, metadata = metadata || '{"ticket": 7}'"#,
        )
        .await;
    let mut rows = Vec::new();
    let mut after = None;
    for expected in [2, 2, 1, 0] {
        let page = acme.deliveries(&Filter::default(), after, 2).await.unwrap().rows;
        assert_eq!(page.len(), expected);
        after = page.last().map(|last| Cursor { status_since: last.status_since, id: last.id });
        rows.extend(page.into_iter().map(|row| (row.dedup_key, row.metadata)));
    }
    assert_eq!(rows, ["5", "4", "3", "2", "1"].map(|reference| (None, Some(json!({ "reference": reference })))));
    for limit in [0, 101] {
        assert!(matches!(acme.deliveries(&Filter::default(), None, limit).await, Err(CustomerError::Invalid(_))));
    }
}

#[tokio::test]
async fn a_call_starts_over_until_the_host_commits_and_is_busy_if_it_does_not() {
    let host = Host::new().await;
    let acme = acme(&host.start().await);
    let id = acme.add(URL, EndpointSettings::default()).await.unwrap();
    let mut connection = host.database.connect().await;
    let mut transaction = connection.begin().await.unwrap();
    sqlx::query("select from postrider.webhook_endpoints for update").execute(&mut *transaction).await.unwrap();
    let began = std::time::Instant::now();
    assert!(matches!(acme.rotate(id).await, Err(CustomerError::Busy)));
    assert!(began.elapsed().as_secs() >= 3, "one wait for a lock takes 150 ms, so the call has started over");

    let committing = async {
        // The call gives way once before the host commits.
        for waiting in [1, 0] {
            eventually(TIMEOUT, "the call waits and gives way", async || {
                host.database.scalar::<i64>(WAITING).await == waiting
            })
            .await;
        }
        transaction.commit().await.unwrap();
    };
    // On a slow machine, a call can end before the commit.
    let rotating = eventually(TIMEOUT, "the secret is rotated", async || acme.rotate(id).await.is_ok());
    tokio::join!(rotating, committing);
    assert_eq!(acme.get(id).await.unwrap().details.endpoint.generation, 2);
}

#[tokio::test]
async fn a_test_reports_its_attempt_and_a_failed_one_is_cancelled_although_its_caller_has_gone() {
    let mut host = Host::new().await;
    let ca = Ca::new();
    let receiver = Receiver::start(ca.certify(&["127.0.0.1"]), |request, _| {
        Answer::with(if request.uri.path() == "/up" { StatusCode::OK } else { StatusCode::BAD_GATEWAY })
    });
    let receiver = receiver.await.unwrap();
    host.settings.send = true;
    host.settings.extra_roots = Some(ca.path().into());
    host.settings.networks.allow_network_for_tests_and_demos = vec!["127.0.0.0/8".parse().unwrap()];
    let acme = acme(&host.start().await);
    let add = async |path: &str| acme.add(&receiver.url(path), EndpointSettings::default()).await.unwrap();
    assert_eq!(acme.test(add("/up").await).await.unwrap(), Tested::Accepted);
    let tested = acme.test(add("/down").await).await.unwrap();
    assert!(matches!(&tested, Tested::NotAccepted { error, meaning: Some(_) } if error == "502"), "{tested:?}");
    assert!(format!("{tested:?}").contains("check that the application runs"), "{tested:?}");

    let id = add("/down-too").await;
    // The first poll starts the call.
    tokio::select! {
        biased;
        tested = acme.test(id) => panic!("{tested:?}"),
        () = std::future::ready(()) => {}
    }
    let cancelled =
        format!("select exists (select from postrider.deliveries where owner = '{id}' and status = 'cancelled')");
    eventually(TIMEOUT, "the test message is cancelled", async || host.database.scalar(&cancelled).await).await;
}
