//! The metadata that a host attaches to a delivery.

use postrider::metadata::{MAX_METADATA_BYTES, Metadata};
use postrider::{InvalidDelivery, queue};
use postrider_actors::{DeliveryId, Settled, Status, Verdict};
use serde_json::json;

use crate::queue::by_hand::delivery;
use crate::queue::harness::postgres;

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
