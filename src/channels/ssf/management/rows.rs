//! Reads a receiver's own streams. Every request finds its stream here, so none reaches another receiver's.

use sqlx::PgConnection;
use uuid::Uuid;

use super::access::AuthorizedClient;
use super::refusal::StreamRequestError;
use crate::identity::directory::ids::StreamId;

#[derive(sqlx::FromRow)]
pub(super) struct ClientStream {
    pub(super) id: StreamId,
    pub(super) audience: String,
    /// `None` if the stream is polled.
    pub(super) endpoint: Option<String>,
    pub(super) events: Vec<String>,
    pub(super) events_requested: Option<Vec<String>>,
    pub(super) description: Option<String>,
    pub(super) status: String,
    pub(super) status_reason: Option<String>,
    /// An operator has paused, disabled or held it.
    pub(super) is_stopped: bool,
}

/// The oldest first.
pub(super) async fn list_streams(
    connection: &mut PgConnection,
    client: &AuthorizedClient,
) -> Result<Vec<ClientStream>, sqlx::Error> {
    sqlx::query_as(
        "select s.id, s.audience, s.endpoint, s.events, s.events_requested, s.description, s.status, s.status_reason,
                s.status <> 'enabled' and s.status_chosen_at is distinct from s.status_since
                or exists (select from postrider.delivery_holds h
                            where h.channel in ('ssf_poll', 'ssf_push') and h.owner = s.id::text and h.kind = 'operator')
                    as is_stopped
           from postrider_identity.event_streams s
          where s.client_id = $1
          order by s.id",
    )
    .bind(&client.id)
    .fetch_all(connection)
    .await
}

pub(super) async fn get_stream(
    connection: &mut PgConnection,
    client: &AuthorizedClient,
    id: &str,
) -> Result<ClientStream, StreamRequestError> {
    let id = Uuid::try_parse(id).ok().map(StreamId);
    list_streams(connection, client)
        .await?
        .into_iter()
        .find(|stream| Some(stream.id) == id)
        .ok_or(StreamRequestError::NoSuchStream)
}
