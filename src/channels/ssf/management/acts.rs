//! The changes that a receiver makes to its streams. Each runs in the request's transaction, and records the receiver as its
//! author. Those that cancel a backlog are prepared before that transaction.

use postrider_actors::Reason;
use serde_json::{Value, json};
use sqlx::PgConnection;

use super::Management;
use super::access::Client;
use super::configuration::{Delivery, Header, Members, VERIFICATION_SECONDS, status, words};
use super::refusal::Refusal;
use super::rows::{self, OwnStream};
use crate::channels::ssf::poll::BY_ACCESS_TOKEN;
use crate::channels::ssf::stream_events::wake;
use crate::channels::ssf::stream_key::SEALED_HEADER;
use crate::channels::ssf::{StreamSettings, StreamStatus, Streams, SubjectFormat};
use crate::identity::{request_stream_verification, write_stream_status};
use crate::queue::log_action;
use crate::receivers::{self, Change, Receiver, ReceiverKind};

/// A request that changes something.
pub(super) struct Act<'a> {
    pub(super) management: &'a Management,
    pub(super) connection: &'a mut PgConnection,
    pub(super) client: &'a Client,
}

impl Act<'_> {
    pub(super) async fn create(&mut self, given: &Members) -> Result<Value, Refusal> {
        let (delivery, requested, description) =
            (given.delivery()?, given.events_requested()?, given.text("description")?);
        let existing = rows::all(self.connection, self.client).await?;
        existing.iter().try_for_each(refuse_stopped)?;
        let most = self.management.streams_per_receiver.get();
        if existing.len() >= most as usize {
            return Err(Refusal::TooManyStreams(most));
        }
        let (url, header) = match delivery {
            Delivery::Push { url, header } => (Some(url), header),
            Delivery::Poll => (None, Header::NotNamed),
        };
        let settings = StreamSettings {
            name: Some(self.client.id.clone()),
            audience: Some(self.client.id.clone()),
            poll: url.is_none(),
            authorization: BY_ACCESS_TOKEN.parse().ok().filter(|_| url.is_none()),
            events: Some(words(requested.as_deref())),
            // The profile obliges receivers to understand only this format and `email`.
            subject_format: Some(SubjectFormat::IssSub),
            ..StreamSettings::default()
        };
        let (policy, by) = (&self.management.policy, &self.client.author);
        let id = receivers::add(&Streams, self.connection, url.as_deref(), &settings, policy, by).await?;
        self.complete(&id, requested, description, header).await
    }

    /// If `replaces`, a missing member is removed. Otherwise it stays.
    pub(super) async fn update(&mut self, given: &Members, replaces: bool) -> Result<Value, Refusal> {
        let stream = self.own(&given.required("stream_id")?).await?;
        given.agree_with(&self.management.configuration(&stream))?;
        let changes = |name| replaces || given.has(name);
        let description = if changes("description") { given.text("description")? } else { stream.description.clone() };
        let mut change = Change::<StreamSettings>::default();
        let mut requested = stream.events_requested.clone();
        if changes("events_requested") {
            requested = given.events_requested()?;
            change.settings.events = Some(words(requested.as_deref()));
        }
        let mut header = Header::NotNamed;
        match changes("delivery").then(|| given.delivery()).transpose()? {
            Some(Delivery::Push { url, header: named }) => {
                // A receiver that moves wants its waiting events at the new URL.
                change.redirect_waiting = stream.endpoint.as_ref().is_some_and(|current| *current != url);
                change.url = Some(url);
                header = if replaces && matches!(named, Header::NotNamed) { Header::Removed } else { named };
            }
            Some(Delivery::Poll) => change.settings.poll = true,
            None => {}
        }
        let (receiver, policy) = (self.receiver(&stream).await?, &self.management.policy);
        receivers::change(&Streams, self.connection, &receiver, &change, policy, &self.client.author).await?;
        self.complete(&receiver.id, requested, description, header).await
    }

    /// Writes the columns that only a receiver's own stream has, and returns the configuration.
    async fn complete(
        &mut self,
        id: &str,
        requested: Option<Vec<String>>,
        description: Option<String>,
        header: Header,
    ) -> Result<Value, Refusal> {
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
        let stream = self.own(id).await?;
        let sealed = match (&stream.endpoint, header) {
            (Some(url), Header::New(header)) => {
                let sealed = self.management.key.seal(stream.id, url, &header);
                Some(sealed.ok_or_else(|| Refusal::failed(&"the operating system provides no randomness"))?)
            }
            (Some(_), Header::Removed) => None,
            _ => return Ok(self.management.configuration(&stream)),
        };
        sqlx::query("update postrider_identity.event_streams set secret = $2, sealed_authorization = $3 where id = $1")
            .bind(stream.id)
            .bind(sealed.is_some().then_some(SEALED_HEADER))
            .bind(sealed)
            .execute(&mut *self.connection)
            .await?;
        Ok(self.management.configuration(&stream))
    }

    pub(super) async fn prepare_delete(&mut self, id: &str) -> Result<(), Refusal> {
        self.shorten_backlog(id, Reason::ReceiverRemoved).await
    }

    pub(super) async fn prepare_status(&mut self, given: &Members) -> Result<(), Refusal> {
        match wanted_status(given)? {
            (id, StreamStatus::Disabled, _) => self.shorten_backlog(&id, Reason::ReceiverDisabled).await,
            _ => Ok(()),
        }
    }

    async fn shorten_backlog(&mut self, id: &str, reason: Reason) -> Result<(), Refusal> {
        let stream = self.own(id).await?;
        refuse_stopped(&stream)?;
        let receiver = self.receiver(&stream).await?;
        Ok(receivers::shorten_backlog(self.connection, &receiver, reason).await?)
    }

    pub(super) async fn delete(&mut self, id: &str) -> Result<(), Refusal> {
        let stream = self.own(id).await?;
        refuse_stopped(&stream)?;
        let receiver = self.receiver(&stream).await?;
        receivers::remove(&Streams, self.connection, &receiver, &self.client.author).await?;
        Ok(())
    }

    /// Sends no `stream-updated`: that event is for changes that the receiver did not ask for.
    pub(super) async fn set_status(&mut self, given: &Members) -> Result<Value, Refusal> {
        let (id, wanted, reason) = wanted_status(given)?;
        // The lock keeps an operator's change from coming between the check and the write.
        sqlx::query("select from postrider_identity.event_streams s where s.client_id = $1 for no key update")
            .bind(&self.client.id)
            .execute(&mut *self.connection)
            .await?;
        let stream = self.own(&id).await?;
        refuse_stopped(&stream)?;
        if write_stream_status(self.connection, stream.id, wanted, reason.as_deref()).await? {
            sqlx::query("update postrider_identity.event_streams set status_chosen_at = status_since where id = $1")
                .bind(stream.id)
                .execute(&mut *self.connection)
                .await?;
            if wanted == StreamStatus::Enabled {
                wake(self.connection, &stream.id.to_string(), &[Reason::ReceiverPaused]).await?;
            }
            let act = json!({ "receiver": Streams::NOUN, "owner": stream.id, "status": wanted, "by": self.client.author.name() });
            log_action(self.connection, "receiver_changed", &act).await?;
        }
        Ok(status(&self.own(&id).await?))
    }

    pub(super) async fn verify(&mut self, given: &Members) -> Result<(), Refusal> {
        let state = given.text("state")?;
        let stream = self.own(&given.required("stream_id")?).await?;
        let noted = sqlx::query(
            "update postrider_identity.event_streams set verified_at = pg_catalog.statement_timestamp()
              where id = $1
                and coalesce(verified_at, '-infinity') <= pg_catalog.statement_timestamp() - $2 * interval '1 second'",
        );
        if noted.bind(stream.id).bind(VERIFICATION_SECONDS).execute(&mut *self.connection).await?.rows_affected() == 0 {
            return Err(Refusal::TooSoon);
        }
        // A disabled stream keeps no event for later.
        if stream.status != StreamStatus::Disabled.as_str() {
            let recorder = Streams::recorder()?;
            // This recorder wakes no claimer, so it need not hear of the commit.
            let _ = request_stream_verification(self.connection, &recorder, stream.id, state.as_deref()).await?;
        }
        let act = json!({ "receiver": Streams::NOUN, "owner": stream.id, "by": self.client.author.name() });
        Ok(log_action(self.connection, "receiver_tested", &act).await?)
    }

    async fn own(&mut self, id: &str) -> Result<OwnStream, Refusal> {
        rows::one(self.connection, self.client, id).await
    }

    async fn receiver(&mut self, stream: &OwnStream) -> Result<Receiver, Refusal> {
        receivers::get(&Streams, self.connection, &stream.id.to_string()).await?.ok_or(Refusal::NoSuchStream)
    }
}

/// The id of the stream, its status and the reason.
fn wanted_status(given: &Members) -> Result<(String, StreamStatus, Option<String>), Refusal> {
    let (id, reason) = (given.required("stream_id")?, given.text("reason")?);
    let status = given.required("status")?.parse();
    Ok((id, status.map_err(|_| Refusal::invalid("status must be enabled, paused or disabled"))?, reason))
}

/// An operator's pause, disable or hold would mean nothing if the receiver could undo it, or start over with a new stream.
fn refuse_stopped(stream: &OwnStream) -> Result<(), Refusal> {
    if stream.is_stopped { Err(Refusal::StoppedByOperator) } else { Ok(()) }
}
