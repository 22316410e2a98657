//! The changes that a receiver makes to its streams. Each runs in the request's transaction, and records the receiver
//! as its author. Those that cancel a backlog are prepared before that transaction.

use postrider_actors::Reason;
use serde_json::{Value, json};
use sqlx::PgConnection;

use super::Management;
use super::access::AuthorizedClient;
use super::configuration::{
    AuthorizationChange, DeliveryMethod, MIN_VERIFICATION_INTERVAL_SECS, RequestFields, event_names_from_uris,
    status_json,
};
use super::refusal::StreamRequestError;
use super::rows::{self, ClientStream};
use crate::channels::ssf::poll::ACCESS_TOKEN_SENTINEL;
use crate::channels::ssf::stream_events::wake_deferred;
use crate::channels::ssf::stream_key::SEALED_HEADER_SENTINEL;
use crate::channels::ssf::{StreamSettings, StreamStatus, Streams, SubjectFormat};
use crate::identity::{request_stream_verification, write_stream_status};
use crate::queue::log_action;
use crate::receivers::{self, Change, Receiver, ReceiverKind};

/// A request that changes something.
pub(super) struct StreamEditor<'a> {
    pub(super) management: &'a Management,
    pub(super) connection: &'a mut PgConnection,
    pub(super) client: &'a AuthorizedClient,
}

impl StreamEditor<'_> {
    pub(super) async fn create(&mut self, body: &RequestFields) -> Result<Value, StreamRequestError> {
        let delivery = body.delivery()?;
        let requested = body.events_requested()?;
        let description = body.optional_text("description")?;

        let existing = rows::list_streams(self.connection, self.client).await?;
        existing.iter().try_for_each(ensure_not_stopped)?;
        let max_streams = self.management.streams_per_receiver.get();
        if existing.len() >= max_streams as usize {
            return Err(StreamRequestError::TooManyStreams(max_streams));
        }

        let (url, header) = match delivery {
            DeliveryMethod::Push { url, header } => (Some(url), header),
            DeliveryMethod::Poll => (None, AuthorizationChange::Omitted),
        };
        let settings = StreamSettings {
            name: Some(self.client.id.clone()),
            audience: Some(self.client.id.clone()),
            poll: url.is_none(),
            // The sentinel is no real secret. It says that the receiver polls with its access token.
            authorization: ACCESS_TOKEN_SENTINEL.parse().ok().filter(|_| url.is_none()),
            events: Some(event_names_from_uris(requested.as_deref())),
            // The profile obliges receivers to understand only this format and `email`.
            subject_format: Some(SubjectFormat::IssSub),
            ..StreamSettings::default()
        };

        let policy = &self.management.policy;
        let by = &self.client.author;
        let id = receivers::add(&Streams, self.connection, url.as_deref(), &settings, policy, by).await?;
        self.store_receiver_settings(&id, requested, description, header).await
    }

    /// Changes a stream. If `replaces` (PUT), a setting that `body` lacks is removed. Otherwise (PATCH) it stays.
    pub(super) async fn update(&mut self, body: &RequestFields, replaces: bool) -> Result<Value, StreamRequestError> {
        let stream = self.read_own_stream(&body.required_text("stream_id")?).await?;
        body.check_read_only_fields(&self.management.configuration_json(&stream))?;

        let should_change = |name| replaces || body.has(name);
        let description =
            if should_change("description") { body.optional_text("description")? } else { stream.description.clone() };

        let mut change = Change::<StreamSettings>::default();
        let mut requested = stream.events_requested.clone();
        if should_change("events_requested") {
            requested = body.events_requested()?;
            change.settings.events = Some(event_names_from_uris(requested.as_deref()));
        }

        let mut header = AuthorizationChange::Omitted;
        match should_change("delivery").then(|| body.delivery()).transpose()? {
            Some(DeliveryMethod::Push { url, header: requested_header }) => {
                // A receiver that moves wants its waiting events at the new URL.
                change.redirect_waiting = stream.endpoint.as_ref().is_some_and(|current| *current != url);
                change.url = Some(url);
                header = if replaces && matches!(requested_header, AuthorizationChange::Omitted) {
                    AuthorizationChange::Removed
                } else {
                    requested_header
                };
            }
            Some(DeliveryMethod::Poll) => change.settings.poll = true,
            None => {}
        }

        let receiver = self.read_receiver(&stream).await?;
        let policy = &self.management.policy;
        receivers::change(&Streams, self.connection, &receiver, &change, policy, &self.client.author).await?;
        self.store_receiver_settings(&receiver.id, requested, description, header).await
    }

    /// Writes the columns that only a receiver's own stream has, and returns the configuration.
    async fn store_receiver_settings(
        &mut self,
        id: &str,
        requested: Option<Vec<String>>,
        description: Option<String>,
        header: AuthorizationChange,
    ) -> Result<Value, StreamRequestError> {
        sqlx::query(
            "update postrider_identity.event_streams set client_id = $2, events_requested = $3, description = $4
              where id = $1::uuid",
        )
        .bind(id)
        .bind(&self.client.id)
        .bind(requested)
        .bind(description)
        .execute(&mut *self.connection)
        .await?;

        let stream = self.read_own_stream(id).await?;
        let sealed = match (&stream.endpoint, header) {
            (Some(url), AuthorizationChange::New(header)) => {
                let no_randomness = || StreamRequestError::log_internal(&"the operating system provides no randomness");
                Some(self.management.key.seal(stream.id, url, &header).ok_or_else(no_randomness)?)
            }
            (Some(_), AuthorizationChange::Removed) => None,
            // A polled stream has no header, and a header that the request omits stays as it is.
            _ => return Ok(self.management.configuration_json(&stream)),
        };

        sqlx::query("update postrider_identity.event_streams set secret = $2, sealed_authorization = $3 where id = $1")
            .bind(stream.id)
            .bind(sealed.is_some().then_some(SEALED_HEADER_SENTINEL))
            .bind(sealed)
            .execute(&mut *self.connection)
            .await?;
        Ok(self.management.configuration_json(&stream))
    }

    pub(super) async fn prepare_delete(&mut self, id: &str) -> Result<(), StreamRequestError> {
        self.cancel_excess_backlog(id, Reason::ReceiverRemoved).await
    }

    pub(super) async fn prepare_status_change(&mut self, body: &RequestFields) -> Result<(), StreamRequestError> {
        match parse_status_request(body)? {
            (id, StreamStatus::Disabled, _) => self.cancel_excess_backlog(&id, Reason::ReceiverDisabled).await,
            _ => Ok(()),
        }
    }

    async fn cancel_excess_backlog(&mut self, id: &str, reason: Reason) -> Result<(), StreamRequestError> {
        let stream = self.read_own_stream(id).await?;
        ensure_not_stopped(&stream)?;
        let receiver = self.read_receiver(&stream).await?;
        Ok(receivers::cancel_excess_backlog(self.connection, &receiver, reason).await?)
    }

    pub(super) async fn delete(&mut self, id: &str) -> Result<(), StreamRequestError> {
        let stream = self.read_own_stream(id).await?;
        ensure_not_stopped(&stream)?;
        let receiver = self.read_receiver(&stream).await?;
        receivers::remove(&Streams, self.connection, &receiver, &self.client.author).await?;
        Ok(())
    }

    /// Sends no `stream-updated`: that event is for changes that the receiver did not ask for.
    pub(super) async fn set_status(&mut self, body: &RequestFields) -> Result<Value, StreamRequestError> {
        let (id, wanted, reason) = parse_status_request(body)?;
        // The lock keeps an operator's change from coming between the check and the write.
        sqlx::query("select from postrider_identity.event_streams s where s.client_id = $1 for no key update")
            .bind(&self.client.id)
            .execute(&mut *self.connection)
            .await?;
        let stream = self.read_own_stream(&id).await?;
        ensure_not_stopped(&stream)?;
        if write_stream_status(self.connection, stream.id, wanted, reason.as_deref()).await? {
            sqlx::query("update postrider_identity.event_streams set status_chosen_at = status_since where id = $1")
                .bind(stream.id)
                .execute(&mut *self.connection)
                .await?;
            if wanted == StreamStatus::Enabled {
                wake_deferred(self.connection, &stream.id.to_string(), &[Reason::ReceiverPaused]).await?;
            }
            let action = json!({ "receiver": Streams::NOUN, "owner": stream.id, "status": wanted, "by": self.client.author.name() });
            log_action(self.connection, "receiver_changed", &action).await?;
        }
        Ok(status_json(&self.read_own_stream(&id).await?))
    }

    pub(super) async fn request_verification(&mut self, body: &RequestFields) -> Result<(), StreamRequestError> {
        let state = body.optional_text("state")?;
        let stream = self.read_own_stream(&body.required_text("stream_id")?).await?;
        let noted = sqlx::query(
            "update postrider_identity.event_streams set verified_at = pg_catalog.statement_timestamp()
              where id = $1
                and coalesce(verified_at, '-infinity') <= pg_catalog.statement_timestamp() - $2 * interval '1 second'",
        );
        if noted
            .bind(stream.id)
            .bind(MIN_VERIFICATION_INTERVAL_SECS)
            .execute(&mut *self.connection)
            .await?
            .rows_affected()
            == 0
        {
            return Err(StreamRequestError::TooSoon);
        }
        // A disabled stream keeps no event for later.
        if stream.status != StreamStatus::Disabled.as_str() {
            let recorder = Streams::recorder()?;
            // This recorder wakes no claimer, so it need not hear of the commit.
            let _ = request_stream_verification(self.connection, &recorder, stream.id, state.as_deref()).await?;
        }
        let action = json!({ "receiver": Streams::NOUN, "owner": stream.id, "by": self.client.author.name() });
        Ok(log_action(self.connection, "receiver_tested", &action).await?)
    }

    async fn read_own_stream(&mut self, id: &str) -> Result<ClientStream, StreamRequestError> {
        rows::get_stream(self.connection, self.client, id).await
    }

    async fn read_receiver(&mut self, stream: &ClientStream) -> Result<Receiver, StreamRequestError> {
        receivers::get(&Streams, self.connection, &stream.id.to_string()).await?.ok_or(StreamRequestError::NoSuchStream)
    }
}

/// The id of the stream, its status and the reason.
fn parse_status_request(body: &RequestFields) -> Result<(String, StreamStatus, Option<String>), StreamRequestError> {
    let id = body.required_text("stream_id")?;
    let reason = body.optional_text("reason")?;
    let status = body.required_text("status")?.parse();
    Ok((id, status.map_err(|_| StreamRequestError::invalid("status must be enabled, paused or disabled"))?, reason))
}

/// An operator's pause, disable or hold would mean nothing if the receiver could undo it, or start over with a new
/// stream.
fn ensure_not_stopped(stream: &ClientStream) -> Result<(), StreamRequestError> {
    if stream.is_stopped { Err(StreamRequestError::StoppedByOperator) } else { Ok(()) }
}
