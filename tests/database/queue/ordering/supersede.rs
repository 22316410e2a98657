//! Deliveries about the same subject, and the metadata that a host attaches to a delivery.

use std::time::Duration;

use postrider::metadata::{MAX_METADATA_BYTES, Metadata};
use postrider::{InvalidDelivery, NewDelivery, queue};
use postrider_actors::laws::Harness;
use postrider_actors::{DeliveryId, Reason, Settled, Status, Verdict};
use serde_json::json;

use crate::queue::by_hand::{DOWN, LEASE, delivery, record_in};
use crate::queue::harness::{Postgres, operator, postgres};
use crate::queue::upkeep::audit::nothing_is_found;

fn ordered(subject: &str) -> NewDelivery {
    delivery("owner", subject).ordered_by("key").unwrap()
}

async fn supersede(postgres: &Postgres, newer: DeliveryId) -> u64 {
    queue::supersede(&mut postgres.connect().await, newer).await.unwrap()
}

#[tokio::test]
async fn a_delivery_supersedes_older_waiting_ones_of_its_subject() {
    let postgres = postgres().await;
    let under_way = postgres.ask("laws", vec![delivery("owner", "alice")]).await[0];
    let attempt = postgres.claim("laws").await.remove(0);
    let waiting = postgres.ask("laws", vec![delivery("owner", "alice"), delivery("owner", "alice")]).await;
    let others = [
        delivery("owner", "bob"),
        delivery("another", "alice"),
        NewDelivery::new("owner", "destination", &()).unwrap(),
    ];
    let others = postgres.ask("laws", others.into()).await;
    let elsewhere = postgres.ask("other", vec![delivery("owner", "alice")]).await[0];
    let newer = postgres.ask("laws", vec![delivery("owner", "alice")]).await[0];
    let newest = postgres.ask("laws", vec![delivery("owner", "alice")]).await[0];

    assert_eq!(supersede(&postgres, newer).await, 2);
    for id in waiting {
        assert_eq!(postgres.stands(id).await, ("cancelled".into(), Some("superseded".into())));
    }
    for id in others.into_iter().chain([under_way, elsewhere, newer, newest]) {
        assert_eq!(postgres.stands(id).await.0, "pending");
    }
    assert_eq!(postgres.end(&attempt, Verdict::Succeeded).await, Settled::Recorded(Status::Succeeded));
    assert_eq!(supersede(&postgres, newer).await, 0);
    assert_eq!(supersede(&postgres, DeliveryId::generate()).await, 0);
}

/// The host records and supersedes in one transaction.
#[tokio::test]
async fn a_key_whose_head_is_superseded_goes_on_with_the_next() {
    let postgres = postgres().await;
    let ids = postgres.ask("laws", vec![ordered("alice"), ordered("bob"), ordered("alice")]).await;
    let mut host = postgres.database.pool().begin().await.unwrap();
    let newer = record_in(&mut host, "laws", vec![ordered("alice")]).await[0];
    assert_eq!(queue::supersede(&mut host, newer).await.unwrap(), 2);
    assert_eq!(postgres.claimed("laws").await, [], "not before the commit");
    host.commit().await.unwrap();
    for expected in [ids[1], newer] {
        let head = postgres.claim("laws").await;
        assert_eq!(head.iter().map(|lease| lease.delivery.id).collect::<Vec<_>>(), [expected]);
        assert_eq!(postgres.end(&head[0], Verdict::Succeeded).await, Settled::Recorded(Status::Succeeded));
    }
    nothing_is_found(&postgres, "after superseding in a key").await;
}

#[tokio::test]
async fn each_expired_delivery_fails_unsent_with_a_reason_of_its_own() {
    let postgres = postgres().await;
    let free = postgres.ask("laws", vec![delivery("owner", "alice"), delivery("owner", "bob")]).await;
    let attempts = postgres.claim("laws").await;
    let waits = postgres.ask("laws", vec![delivery("owner", "carol")]).await[0];
    let key = postgres.ask("laws", vec![ordered("alice"), ordered("bob")]).await;
    let done = postgres.ask("other", vec![delivery("owner", "alice")]).await[0];
    postgres.end_all("other", Verdict::Succeeded).await;

    let wishes = [
        (key[1], Reason::Expired),
        (waits, Reason::InvalidAddress),
        (free[0], Reason::Expired),
        (key[0], Reason::RefusedDestination),
        (done, Reason::Expired),
    ];
    let mut expired = queue::expire(&mut postgres.connect().await, &wishes).await.unwrap();
    expired.sort();
    assert_eq!(expired, [free[0], waits, key[0]]);
    assert_eq!(postgres.stands(waits).await, ("failed".into(), Some("invalid_address".into())));
    assert_eq!(postgres.stands(key[0]).await, ("failed".into(), Some("refused_destination".into())));
    let of = |id| attempts.iter().find(|lease| lease.delivery.id == id).unwrap();
    assert_eq!(postgres.end(of(free[0]), Verdict::Succeeded).await, Settled::LeaseLost);
    assert_eq!(postgres.claimed("laws").await, [], "a failure holds back its key");
    queue::cancel(&mut postgres.connect().await, key[0], &operator()).await.unwrap();
    let next = postgres.claimed("laws").await;
    assert_eq!(next, [key[1]]);
    let under_way = queue::expire(&mut postgres.connect().await, &[(key[1], Reason::Expired)]).await.unwrap();
    assert_eq!(under_way, [], "the next delivery of its key could overtake it");
    postgres.let_pass(LEASE).await;
    let lapsed = queue::expire(&mut postgres.connect().await, &[(key[1], Reason::Expired)]).await.unwrap();
    assert_eq!(lapsed, [key[1]]);
    nothing_is_found(&postgres, "after an expiry").await;
}

#[tokio::test]
async fn a_subjects_other_settled_deliveries_are_deleted_and_nothing_that_others_wait_for() {
    let postgres = postgres().await;
    let alice = || delivery("owner", "alice");
    postgres.ask("laws", vec![alice(), ordered("alice")]).await;
    postgres.end_all("laws", Verdict::Succeeded).await;
    let failed = postgres.ask("laws", vec![alice(), ordered("alice"), ordered("bob")]).await;
    postgres.end_all("laws", DOWN).await;
    let mut connection = postgres.connect().await;
    let cancelled = postgres.ask("laws", vec![alice()]).await[0];
    queue::cancel(&mut connection, cancelled, &operator()).await.unwrap();
    let others = postgres.ask("laws", vec![delivery("owner", "bob"), alice()]).await;
    postgres.end_all("laws", Verdict::Succeeded).await;
    let waits = postgres.ask("laws", vec![alice()]).await[0];

    let deleted = queue::delete_settled(&mut connection, others[1]).await.unwrap();
    assert_eq!((deleted.deleted, deleted.back_to), (4, None));
    let left: Vec<uuid::Uuid> = sqlx::query_scalar("select id from postrider.deliveries order by id")
        .fetch_all(postgres.database.pool())
        .await
        .unwrap();
    let expected = [failed[1], failed[2], others[0], others[1], waits].map(DeliveryId::as_uuid);
    assert_eq!(left, expected);
    nothing_is_found(&postgres, "after a deletion").await;
}

#[tokio::test]
async fn a_host_writes_on_a_delivery_and_operators_read_it() {
    let postgres = postgres().await;
    let metadata = Metadata::new(&json!({ "ticket": 4711 })).unwrap();
    let ids =
        postgres.ask("laws", vec![delivery("owner", "alice").with_metadata(metadata), delivery("owner", "bob")]).await;
    assert_eq!(postgres.row(ids[0]).await.metadata, Some(json!({ "ticket": 4711 })));
    assert_eq!(postgres.row(ids[1]).await.metadata, None);
    let attempt = postgres.claim("laws").await.into_iter().find(|lease| lease.delivery.id == ids[1]).unwrap();
    let mut connection = postgres.connect().await;
    let seen = Metadata::new(&json!({ "seen": true })).unwrap();
    assert!(queue::set_metadata(&mut connection, ids[1], Some(&seen)).await.unwrap());
    assert!(queue::set_metadata(&mut connection, ids[0], None).await.unwrap());
    assert!(!queue::set_metadata(&mut connection, DeliveryId::generate(), None).await.unwrap());
    assert_eq!(postgres.end(&attempt, Verdict::Succeeded).await, Settled::Recorded(Status::Succeeded));
    assert_eq!(postgres.row(ids[1]).await.metadata, Some(json!({ "seen": true })));
    assert_eq!(postgres.row(ids[0]).await.metadata, None);
}

#[test]
fn metadata_is_a_small_object() {
    let refused = |value: serde_json::Value| Metadata::new(&value).unwrap_err();
    assert!(matches!(refused(json!(["ticket"])), InvalidDelivery::NotAnObject { .. }));
    assert!(matches!(refused(json!({ "a": "\0" })), InvalidDelivery::Nul { .. }));
    let text = "x".repeat(MAX_METADATA_BYTES - r#"{"a":""}"#.len());
    Metadata::new(&json!({ "a": text })).unwrap();
    assert!(matches!(refused(json!({ "a": text + "x" })), InvalidDelivery::TooLong { .. }));
}

#[tokio::test]
async fn what_was_recorded_later_is_never_superseded_by_what_came_before() {
    let postgres = postgres().await;
    let older = postgres.ask("laws", vec![delivery("owner", "alice")]).await[0];
    postgres.let_pass(Duration::from_secs(1)).await;
    let newer = postgres.ask("laws", vec![delivery("owner", "alice")]).await[0];
    assert_eq!(supersede(&postgres, older).await, 0);
    assert_eq!(postgres.stands(newer).await.0, "pending");
}
