//! The functions that send an endpoint's failed or cancelled webhooks again.

use postrider::channels::webhook::{EndpointId, replay_cancelled, replay_refused};
use postrider::queue::Period;
use support::TestDatabase;

use crate::queue::harness::operator;

/// Two customers have a message in each final status, and older ones that were not delivered. The reference names each.
const FINISHED: &str = "
    insert into postrider.webhook_endpoints (id, owner, url, event_types)
    select gen_random_uuid(), owner, 'https://a.example/in', '{*}' from unnest(array['acme', 'other']) as owner;
    select postrider.send_webhook(owner, 'user.added', '{}', reference => reference)
      from unnest(array['acme', 'other']) as owner,
           unnest(array['succeeded', 'failed', 'cancelled', 'failed long ago', 'cancelled long ago']) as reference;
    update postrider.deliveries
       set status = split_part(metadata ->> 'reference', ' ', 1),
           created_at = created_at - case when metadata ->> 'reference' like '%ago' then interval '2 days' else '0' end";

/// Returns the database, the endpoint of `acme`, and the last day.
async fn with_finished_messages() -> (TestDatabase, EndpointId, Period) {
    let database = support::database().await;
    database.execute(FINISHED).await;
    let endpoint = EndpointId(database.scalar("select id from postrider.webhook_endpoints where owner = 'acme'").await);
    let last_day = Period { since: Some(database.scalar("select now() - interval '1 day'").await), until: None };
    (database, endpoint, last_day)
}

async fn pending(database: &TestDatabase) -> Vec<String> {
    let pending = "select array(select subject || ': ' || (metadata ->> 'reference') from postrider.deliveries
                                 where status = 'pending' order by created_at)";
    database.scalar(pending).await
}

#[tokio::test]
async fn only_the_failed_messages_of_the_endpoint_and_the_period_are_replayed_as_refused() {
    let (database, endpoint, last_day) = with_finished_messages().await;
    let mut connection = database.connect().await;
    assert_eq!(replay_refused(&mut connection, endpoint, last_day, &operator()).await.unwrap(), 1);
    assert_eq!(pending(&database).await, ["acme: failed"]);
}

#[tokio::test]
async fn only_the_cancelled_messages_of_the_endpoint_and_the_period_are_replayed_as_cancelled() {
    let (database, endpoint, last_day) = with_finished_messages().await;
    let mut connection = database.connect().await;
    assert_eq!(replay_cancelled(&mut connection, endpoint, last_day, &operator()).await.unwrap(), 1);
    assert_eq!(pending(&database).await, ["acme: cancelled"]);
}
