//! `postrider serve` keeps its connection to a Node.js server between webhooks.

use std::time::Duration;

use serde_json::json;

use support::node::Application;
use support::outbound::{Ca, without_names};
use support::program::{Serve, TIMEOUT, secret};
use support::{eventually, temp_dir};

/// Longer than a connection is kept without `Keep-Alive`.
const GAP: Duration = Duration::from_secs(5);

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn a_webhook_goes_over_the_connection_that_node_has_promised_to_keep() {
    let database = support::database().await;
    let ca = Ca::new();
    let endpoint = Application::start("one_connection.cjs", &ca, json!({}));
    let add = format!(
        "insert into postrider.webhook_endpoints (id, owner, url, event_types)
         values (gen_random_uuid(), 'acme', '{}', '{{*}}')",
        endpoint.url("/hook")
    );
    database.execute(&add).await;

    let scratch = temp_dir();
    let flags = [
        format!("--database-url={}", database.url()),
        format!("--name-server={}", without_names()),
        format!("--webhook-key={}", secret(&scratch, "webhook.key")),
        format!("--extra-roots={}", ca.path().display()),
        "--allow-network-for-tests-and-demos=127.0.0.1/32".to_owned(),
    ];
    let _serve = Serve::start(&scratch, &flags.each_ref().map(String::as_str)).await;

    let count = async |status: &str| {
        database.scalar::<i64>(&format!("select count(*) from postrider.deliveries where status = '{status}'")).await
    };
    for gap in [Duration::ZERO, GAP] {
        tokio::time::sleep(gap).await;
        database.execute("select postrider.send_webhook('acme', 'a.b', '{}')").await;
        eventually(TIMEOUT, "the webhook ends", async || count("pending").await == 0).await;
    }
    assert_eq!(count("succeeded").await, 2);
}
