//! Registering streams, and requests about streams that do not exist.

use postrider::channels::ssf::{EventType, StreamStatus, SubjectClaim, SubjectFormat};
use postrider::identity::directory::StreamDelivery;
use postrider::identity::{
    ActError, NewStream, StreamError, StreamId, add_stream, remove_stream, request_stream_verification,
    set_stream_status, set_subject_claim, streams,
};
use postrider::keys::signing::SigningAlgorithm;
use postrider::outbound::{AddressPolicy, DestinationError};

use crate::ssf::fixture::SsfFixture;

#[tokio::test]
async fn a_stream_that_could_never_be_delivered_to_or_that_anybody_could_read_is_not_registered() {
    let world = SsfFixture::new().await;
    let mut connection = world.database.connect().await;
    let push = |endpoint: &str| StreamDelivery::Push { endpoint: endpoint.into() };
    let stream = |delivery| NewStream {
        receiver: "rp",
        audience: "rp",
        delivery,
        authorization: None,
        events: EventType::ALL,
        subject_format: SubjectFormat::Complex,
        algorithm: SigningAlgorithm::Rs256,
    };
    let policy = AddressPolicy::default();
    for (endpoint, kind) in [
        ("http://rp.example/", DestinationError::Scheme),
        ("https://10.0.0.1/", DestinationError::RefusedAddress),
        ("https://a:b@rp.example/", DestinationError::Userinfo),
    ] {
        let refused = add_stream(&mut connection, &stream(push(endpoint)), &policy).await.unwrap_err();
        assert!(matches!(refused, StreamError::Endpoint(error) if error == kind), "{refused}");
    }
    let open = add_stream(&mut connection, &stream(StreamDelivery::Poll), &policy).await.unwrap_err();
    assert!(matches!(open, StreamError::Unprotected));
    let nobody = NewStream { audience: "", ..stream(push("https://rp.example/")) };
    assert!(matches!(add_stream(&mut connection, &nobody, &policy).await.unwrap_err(), StreamError::Empty(_)));
    assert!(streams(&mut connection).await.unwrap().is_empty());
    add_stream(&mut connection, &stream(push("https://rp.example/")), &policy).await.unwrap();
    assert_eq!(streams(&mut connection).await.unwrap()[0].endpoint.as_deref(), Some("https://rp.example/"));
}

#[tokio::test]
async fn actions_on_an_unknown_stream_fail_and_record_nothing() {
    let world = SsfFixture::new().await;
    let mut connection = world.database.connect().await;
    let (recorder, nowhere) = (world.recorder(), StreamId(uuid::Uuid::new_v4()));
    let set = set_stream_status(&mut connection, &recorder, nowhere, StreamStatus::Paused, None).await.map(drop);
    let verified = request_stream_verification(&mut connection, &recorder, nowhere, None).await.map(drop);
    let claimed = set_subject_claim(&mut connection, nowhere, SubjectClaim::Both).await;
    for asked in [set, claimed, verified, remove_stream(&mut connection, nowhere).await] {
        assert!(matches!(asked, Err(ActError::NoSuch(_))));
    }
    let events: i64 =
        sqlx::query_scalar("select count(*) from postrider.events").fetch_one(&mut connection).await.unwrap();
    assert_eq!(events, 0);
}
