//! An operator's act sends a delivery to its receiver's new URL only if it had an earlier one.

use postrider::queue::{self, Waiting};
use sqlx::PgConnection;
use support::sql::execute;

use crate::queue::by_hand::name;
use crate::queue::harness::operator;

/// A receiver of each kind, each with a delivery to its URL and one to a URL of the caller's.
const RECORDED: &str = "
    insert into postrider_identity.oidc_clients (id, name, backchannel_logout_uri) values ('shop', 'Shop', 'https://a.example/1');
    insert into postrider.webhook_endpoints (id, owner, url, event_types) values (gen_random_uuid(), 'acme', 'https://a.example/1', '{*}');
    insert into postrider_identity.event_streams (id, receiver, audience, method, endpoint, events)
    values (gen_random_uuid(), 'risk', 'risk', 'push', 'https://a.example/1', '{session-revoked}');
    select postrider.log_out('ida'), postrider.send_webhook('acme', 'user.added', '{}');
    select postrider.log_out_client('shop', 'https://a.example/own', 'ida');
    select postrider.enqueue('webhook', id::text, 'https://a.example/own', '{}', 'acme') from postrider.webhook_endpoints;
    select postrider.enqueue('ssf_push', id::text, url, '{}')
      from postrider_identity.event_streams, unnest(array[endpoint, 'https://a.example/own']) as url";
const NEW_URLS: &str = "
    update postrider_identity.oidc_clients set backchannel_logout_uri = backchannel_logout_uri || '1';
    update postrider.webhook_endpoints set url = url || '1';
    update postrider_identity.event_streams set endpoint = endpoint || '1'";
const CHANNELS: [&str; 3] = ["backchannel_logout", "ssf_push", "webhook"];

async fn paths_when_made_due(connection: &mut PgConnection, channel: &str) -> Vec<String> {
    let back_off =
        "update postrider.deliveries set last_error = '503', due_at = now() + '1 h', ready_at = now() + '1 h'";
    execute(connection, back_off).await;
    queue::make_all_due(connection, &name(channel), None, Waiting::All, &operator()).await.unwrap();
    let paths = "select split_part(destination, '/', 4) from postrider.deliveries where channel = $1 order by 1";
    sqlx::query_scalar(paths).bind(channel).fetch_all(connection).await.unwrap()
}

#[tokio::test]
async fn a_delivery_keeps_a_url_that_its_receiver_never_had() {
    let database = support::database().await;
    let connection = &mut database.connect().await;
    execute(connection, RECORDED).await;
    for current in ["1", "111"] {
        for channel in CHANNELS {
            assert_eq!(paths_when_made_due(connection, channel).await, [current, "own"], "{channel}");
        }
        execute(connection, NEW_URLS).await;
        execute(connection, NEW_URLS).await;
    }
}

#[tokio::test]
async fn a_logout_follows_if_its_caller_chose_the_registered_uri() {
    let database = support::database().await;
    let connection = &mut database.connect().await;
    let chosen = "select postrider.log_out_client('shop', 'https://a.example/1', 'ida')";
    execute(connection, RECORDED).await;
    execute(connection, chosen).await;
    execute(connection, NEW_URLS).await;
    assert_eq!(paths_when_made_due(connection, "backchannel_logout").await, ["11", "11", "own"]);
}

#[tokio::test]
async fn a_logout_follows_a_uri_that_changed_before_the_upgrade_unless_its_caller_chose_one() {
    let database = support::database().await;
    let connection = &mut database.connect().await;
    let upgrade = "update postrider_identity.oidc_clients set former_urls = default, former_urls_since = default";
    execute(connection, RECORDED).await;
    execute(connection, NEW_URLS).await;
    execute(connection, upgrade).await;
    assert_eq!(paths_when_made_due(connection, "backchannel_logout").await, ["11", "own"]);
}
