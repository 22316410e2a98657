//! A stream that is in another process's tables is not a removed one.

use std::sync::Arc;

use async_trait::async_trait;
use postrider::Recorder;
use postrider::channels::ssf::EventType;
use postrider::identity::directory::{EventStream, StreamDirectory, StreamRecipient};
use postrider::identity::{AccountId, ReferenceDirectory, StreamId, StreamVerificationRequested};
use sqlx::PgConnection;
use uuid::Uuid;

use crate::ssf::fixture::SsfFixture;

struct OneStream(EventStream);

#[async_trait]
impl StreamDirectory for OneStream {
    async fn streams_for(
        &self,
        _: &mut PgConnection,
        _: EventType,
        _: AccountId,
    ) -> sqlx::Result<Vec<StreamRecipient>> {
        Ok(Vec::new())
    }

    async fn stream(&self, _: &mut PgConnection, id: StreamId) -> sqlx::Result<Option<EventStream>> {
        Ok((id == self.0.id).then(|| self.0.clone()))
    }
}

#[tokio::test]
async fn a_host_and_serve_leave_each_others_streams_alone() {
    let world = SsfFixture::new().await;
    let receiver = world.answering(&["202 Accepted"]).await;
    let connection = &mut world.database.connect().await;
    let of_serve = world.pushing("shop", &receiver).await;
    let of_host = StreamId(Uuid::new_v4());
    let settings = ReferenceDirectory.stream(connection, of_serve).await.unwrap().unwrap();
    let directory = Arc::new(OneStream(EventStream { id: of_host, ..settings }));
    // The host has not sent yet.
    let event = StreamVerificationRequested { stream: of_host, state: None };
    Recorder::new(world.channels_over(directory.clone())).record(connection, &event).await.unwrap();

    let serve = world.start().await;
    world.come_to(of_host, &[("pending", Some("missing_directory"))]).await;
    serve.shut_down().await;

    world.sign_out().await;
    let host = world.start_over(directory).await;
    world.come_to(of_host, &[("succeeded", None)]).await;
    world.come_to(of_serve, &[("pending", Some("missing_reference_tables"))]).await;
    host.shut_down().await;
}
