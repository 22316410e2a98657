//! The search for a newer delivery of an ordering key.

use postrider::channels::Scim;
use postrider::queue::newer_waits;
use postrider_actors::{Delivery, DeliveryId};

use crate::queue::harness::postgres;
use crate::queue::query_plans::{explained, walks_only_what_it_needs};
use support::sized;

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
