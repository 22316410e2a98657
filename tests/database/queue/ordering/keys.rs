//! Reading the state of one ordering key, and cancelling its unfinished deliveries.

use std::time::Duration;

use postrider::channels::Scim;
use postrider::queue::{cancel_through, key_state, newer_waits};
use postrider_actors::laws::{Harness, channel, wishes};
use postrider_actors::{Delivery, DeliveryId, Queue, Reason, Search};

use crate::queue::harness::postgres;
use crate::queue::query_plans::{explained, walks_only_what_it_needs};
use crate::queue::upkeep::audit::nothing_is_found;
use support::sized;

#[tokio::test]
async fn a_key_resumes_after_cancel_through_once_the_lease_ends() {
    let postgres = postgres().await;
    let recorded = postgres.record(wishes(5, Some("key"))).await;
    let (name, one) = (channel().name, 1.try_into().unwrap());
    let claim = async |lease| postgres.queue.claim(&name, one, lease, Search::All).await.unwrap();
    assert_eq!(claim(Duration::from_secs(600)).await[0].delivery.id, recorded[0]);
    let mut connection = postgres.database.connect().await;
    let state = key_state(&mut connection, &name, "key").await.unwrap().unwrap();
    assert_eq!((state.last_ordinal, state.unfinished, state.head), (5, 5, Some(recorded[0].as_uuid())));

    let done = cancel_through(&mut connection, &name, "key", 3, Reason::Superseded).await.unwrap();
    assert_eq!(done, 3);
    assert_eq!(cancel_through(&mut connection, &name, "key", 3, Reason::Superseded).await.unwrap(), 0);
    let state = key_state(&mut connection, &name, "key").await.unwrap().unwrap();
    assert_eq!((state.unfinished, state.head), (2, Some(recorded[3].as_uuid())));
    assert_eq!(claim(Duration::from_secs(60)).await, [], "the first may still be under way");
    nothing_is_found(&postgres, "after the cancel").await;
    postgres.let_pass(Duration::from_secs(600)).await;
    assert_eq!(claim(Duration::from_secs(60)).await[0].delivery.id, recorded[3]);
    assert_eq!(key_state(&mut connection, &name, "another").await.unwrap(), None);
}

/// The key of each subject has a hundred deliveries.
#[tokio::test]
async fn the_check_for_a_newer_pending_delivery_needs_no_scan() {
    let postgres = postgres().await;
    let keys = sized(40, 200);
    let fill = format!("insert into postrider.deliveries
                       (id, event_id, channel, owner, subject, ordering_key, ordinal, destination, payload, claimable, status)
                select gen_random_uuid(), gen_random_uuid(), 'scim', 'one', 'subject' || n % {keys}, 'one/subject' || n % {keys}, n, 'destination', '{{}}', n <= {keys}, case when n % 7 = 0 then 'succeeded' else 'pending' end
                  from generate_series(1, 100 * {keys}) n;
                vacuum analyze postrider.deliveries");
    for statement in fill.split(';') {
        sqlx::raw_sql(sqlx::AssertSqlSafe(statement.to_owned())).execute(postgres.database.pool()).await.unwrap();
    }
    let at = async |ordinal: i64| {
        let select = "select id, subject, ordering_key from postrider.deliveries where ordinal = $1";
        let (id, subject, key): (uuid::Uuid, String, String) =
            sqlx::query_as(select).bind(ordinal).fetch_one(postgres.database.pool()).await.unwrap();
        Delivery {
            id: DeliveryId::from_uuid(id),
            channel: Scim::channel_name(),
            owner: "one".into(),
            subject: Some(subject),
            ordering_key: Some(key),
            destination: "destination".into(),
            payload: "{}".into(),
            traceparent: None,
        }
    };
    let (first, last) = (at(1).await, at(100 * keys - 1).await);
    let explained = explained(postgres);
    let mut connection = explained.connect().await;
    for _ in 0..8 {
        assert!(newer_waits(&mut connection, &first).await.unwrap());
        walks_only_what_it_needs(&explained.plans.take());
    }
    assert!(!newer_waits(&mut connection, &last).await.unwrap());
}
