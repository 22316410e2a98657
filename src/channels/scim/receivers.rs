//! The destinations as receivers.

use std::sync::Arc;

use async_trait::async_trait;
use chrono::{DateTime, Utc};
use postrider_actors::DeliveryId;
use serde::Serialize;
use sqlx::PgConnection;
use uuid::Uuid;

use super::assignment::change::Assignment;
use super::assignment::read_groups;
use super::destinations::{DestinationRefused, NewDestination, add_destination, set_change_method};
use super::{ChangeMethod, Scim, change_method, destinations};
use crate::host::channel::Channels;
use crate::host::recorder::Recorder;
use crate::identity::{DestinationId, ReferenceDirectory};
use crate::keys::secrets::SecretRef;
use crate::model::event::Event;
use crate::model::names;
use crate::outbound::AddressPolicy;
use crate::queue::owner_state;
use crate::receivers::{AccessChange, Receiver, ReceiverError, ReceiverKind, Receivers};

/// The SCIM destinations. The test message reads one user and writes nothing.
///
/// A new URL must lead to the same service, because the ids of its accounts and groups are kept.
#[derive(Debug, Clone, Copy, Default)]
pub struct Destinations;

/// The settings of a destination. The URL is the base URL of the SCIM API.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct DestinationSettings {
    /// A unique name for people. A new destination needs it.
    pub name: Option<String>,
    /// The secret for the Authorization header. A new destination needs it.
    pub authorization: Option<SecretRef>,
    /// The method that changes accounts and groups.
    pub method: Option<ChangeMethod>,
    /// Assigns these groups, by the ids that `put_group` has got, in place of the present ones. The destination then
    /// gets only them and their members. Other users whom it has are disabled there, and other groups are emptied.
    pub groups: Option<Vec<String>>,
    /// Ends the assignment, so that the destination gets every account and group.
    pub everyone: bool,
    /// The most people that a change of the groups may add and disable. Take it from
    /// [`ReceiverError::Unconfirmed`], once someone has agreed to those numbers.
    pub confirmed: AccessChange,
}

/// A destination with its settings and its unfinished deliveries.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct DestinationDetails {
    id: DestinationId,
    pub(crate) name: String,
    url: String,
    pub(crate) authorization: String,
    /// `paused` if an operator holds it, otherwise `enabled`.
    pub status: &'static str,
    patches: Option<bool>,
    /// `auto`, `patch` or `put`.
    pub method: &'static str,
    /// The ids of its assigned groups. `None` if it gets everyone, and empty if all were removed, so that it gets
    /// nobody.
    pub groups: Option<Vec<String>>,
    /// How many deliveries are pending or failed.
    pub unfinished: i64,
    /// How many of them have failed.
    pub failed: i64,
    first: Option<Uuid>,
    first_status: Option<String>,
    first_created_at: Option<DateTime<Utc>>,
    /// The error of the delivery to look at first.
    pub last_error: Option<String>,
}

/// Asks for a test message to one destination.
#[derive(Debug, Serialize)]
pub(super) struct TestRequested {
    pub(super) destination: DestinationId,
}

impl Event for TestRequested {
    const KIND: &'static str = "scim_test_requested";
}

#[async_trait]
impl Receivers for Destinations {
    fn channels(&self) -> &'static [&'static str] {
        &[names::SCIM]
    }

    fn table(&self) -> &'static str {
        "postrider_identity.scim_destinations"
    }

    fn select(&self) -> &'static str {
        "select d.id::text, d.name, d.base_url, 'scim'
           from postrider_identity.scim_destinations d where d.id = any ($2) or d.name = $3"
    }

    async fn record_test(&self, connection: &mut PgConnection, to: &str) -> Result<DeliveryId, ReceiverError> {
        let channels = Channels::new(vec![Arc::new(Scim::recording(Arc::new(ReferenceDirectory)))]);
        let event = TestRequested { destination: DestinationId(to.parse().unwrap_or_default()) };
        let recorded = Recorder::new(channels.map_err(ReceiverError::refused)?).record(connection, &event).await?;
        recorded.deliveries.first().copied().ok_or_else(|| ReceiverError::refused("there is no such destination"))
    }
}

#[async_trait]
impl ReceiverKind for Destinations {
    const NOUN: &'static str = "destination";
    const RECORDED: Option<&'static str> = Some(
        "select pg_catalog.jsonb_build_object('url', d.base_url, 'name', d.name, 'authorization', d.secret, 'method', d.method,
                    'is_assigned', nullif(d.is_assigned, false),
                    'groups', (select pg_catalog.jsonb_agg(a.group_external_id order by a.group_external_id)
                                 from postrider_identity.scim_assignments a where a.destination_id = d.id)),
                '{}'::jsonb
           from postrider_identity.scim_destinations d where d.id = $1::uuid for no key update",
    );
    const REMOVAL: &'static str = "Its accounts and groups stay there, and are no longer updated or deactivated.";
    // The ids that a destination gave to accounts and groups are stored once, not for each URL.
    const READS_URL_AT_SEND: bool = true;
    type Settings = DestinationSettings;
    type Details = DestinationDetails;

    async fn insert(
        &self,
        connection: &mut PgConnection,
        url: Option<&str>,
        settings: &DestinationSettings,
        policy: &AddressPolicy,
    ) -> Result<String, ReceiverError> {
        ReceiverError::check_trimmed("name", settings.name.as_deref())?;
        let destination = NewDestination {
            name: settings.name.as_deref().filter(|name| !name.is_empty()).ok_or(ReceiverError::Missing("name"))?,
            base_url: url.ok_or(ReceiverError::Missing("url"))?,
            secret: settings.authorization.as_ref().ok_or(ReceiverError::Missing("authorization"))?,
        };
        let assignment = Assignment::prepare(connection, settings).await?;

        let id = add_destination(connection, &destination, policy).await.map_err(|error| match error {
            DestinationRefused::Database(error) => error.into(),
            error => ReceiverError::refused(error),
        })?;
        set_change_method(connection, id, settings.method.unwrap_or_default()).await?;
        if let Some(assignment) = assignment {
            assignment.store(connection, id).await?;
        }
        Ok(id.to_string())
    }

    async fn update(
        &self,
        connection: &mut PgConnection,
        receiver: &Receiver,
        url: Option<&str>,
        settings: &DestinationSettings,
    ) -> Result<(), ReceiverError> {
        ReceiverError::check_trimmed("name", settings.name.as_deref())?;
        if url.is_some_and(|url| url.contains('?')) {
            return Err(ReceiverError::refused(DestinationRefused::Query));
        } else if settings.name.as_deref() == Some("") {
            return Err(ReceiverError::refused("the name must not be empty"));
        }
        sqlx::query(
            "update postrider_identity.scim_destinations
                set base_url = coalesce($2, base_url), patches = case when $2 is null then patches end,
                    name = coalesce($3, name), secret = coalesce($4, secret), method = case when $5 then $6 else method end
              where id = $1::uuid",
        )
        .bind(&receiver.id)
        .bind(url)
        .bind(&settings.name)
        .bind(settings.authorization.as_ref().map(SecretRef::as_str))
        .bind(settings.method.is_some())
        .bind(settings.method.and_then(ChangeMethod::to_column))
        .execute(&mut *connection)
        .await?;

        let Some(assignment) = Assignment::prepare(connection, settings).await? else { return Ok(()) };
        let id = DestinationId(receiver.id.parse().unwrap_or_default());
        let base_url = url.or(receiver.url.as_deref()).unwrap_or_default();
        assignment.replace(connection, (id, base_url), settings.confirmed).await
    }

    async fn details(
        &self,
        connection: &mut PgConnection,
        name: Option<&str>,
    ) -> Result<Vec<(String, DestinationDetails)>, sqlx::Error> {
        let mut all = Vec::new();
        for destination in destinations(connection).await? {
            if name.is_some_and(|name| name != destination.name) {
                continue;
            }
            let id = destination.id;
            let state = owner_state(connection, &Scim::channel_name(), &id.to_string()).await?;
            let details = DestinationDetails {
                id,
                name: destination.name,
                url: destination.base_url,
                authorization: destination.secret.to_string(),
                status: if destination.is_paused { "paused" } else { "enabled" },
                patches: destination.patches,
                method: change_method(connection, id).await?.to_column().unwrap_or("auto"),
                groups: read_groups(connection, id).await?,
                unfinished: state.unfinished,
                failed: state.failed,
                first: state.first,
                first_status: state.first_status,
                first_created_at: state.first_created_at,
                last_error: state.first_error,
            };
            all.push((id.to_string(), details));
        }
        Ok(all)
    }

    async fn delete(&self, connection: &mut PgConnection, id: &str) -> Result<(), sqlx::Error> {
        let delete = "delete from postrider_identity.scim_destinations where id = $1::uuid";
        sqlx::query(delete).bind(id).execute(connection).await.map(drop)
    }

    /// The next change asks the destination again whether it supports PATCH.
    async fn on_release(&self, connection: &mut PgConnection, id: &str) -> Result<bool, sqlx::Error> {
        let forget = "update postrider_identity.scim_destinations set patches = null where id = $1::uuid";
        sqlx::query(forget).bind(id).execute(connection).await.map(|_| false)
    }
}
