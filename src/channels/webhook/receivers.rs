//! The endpoints as receivers.

use std::collections::BTreeSet;
use std::num::NonZeroU32;

use async_trait::async_trait;
use postrider_actors::DeliveryId;
use serde::Serialize;
use sqlx::PgConnection;

use super::endpoints::{NewEndpoint, endpoint_page, insert_endpoint, validate_settings};
use super::sealing::{hand_over_secret, store_initial_credentials, update_credentials};
use super::twins::refuse_twin;
use super::{Endpoint, EndpointId, EndpointSecret, HeaderChanges, Webhook, WebhookKey, endpoint, send_test};
use crate::model::names;
use crate::outbound::{AddressPolicy, Destination};
use crate::queue::set_owner_rate;
use crate::receivers::{Receiver, ReceiverError, ReceiverKind, Receivers};

/// The endpoints of the host's customers. An endpoint is found by its customer's name.
#[derive(Debug, Clone, Copy, Default)]
pub struct Endpoints;

/// The settings of an endpoint.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct EndpointSettings {
    /// The customer or tenant, by the host's own name. A new endpoint needs it. Another customer gets a new secret,
    /// and the earlier ones stop signing at once.
    pub customer: Option<String>,
    /// The types of events that it wants, such as `invoice.paid` or `invoice.*`. Default: `*`.
    pub event_types: Option<Vec<String>>,
    /// A text for people.
    pub description: Option<String>,
    /// Whether it gets later messages one at a time, in commit order.
    pub is_ordered: Option<bool>,
    /// The most messages that it gets in a second. 0 leaves that to the channel's limits.
    pub per_second: Option<u32>,
    /// The endpoint's own headers, such as a login. They are stored sealed, and sent only to the origin of its URL.
    pub headers: HeaderChanges,
    /// A secret that its receiver already has from another sender. It is stored sealed. In a change, it counts as a
    /// rotation.
    pub secret: Option<EndpointSecret>,
    /// The key that seals `headers` and `secret`. An endpoint with headers needs it for a URL of another origin too.
    pub key: Option<WebhookKey>,
    /// Refuses to take stored headers to another origin, because the author of the change may not know their values.
    /// Also limits the number of origins that keep headers.
    pub(crate) pins_headers: bool,
}

/// An endpoint with all its settings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct EndpointDetails {
    /// The state and most settings.
    #[serde(flatten)]
    pub endpoint: Endpoint,
    /// The names of the endpoint's own headers, in lower case. A login is `authorization`. Values are never shown.
    pub header_names: Vec<String>,
}

#[async_trait]
impl Receivers for Endpoints {
    fn channels(&self) -> &'static [&'static str] {
        &[names::WEBHOOK]
    }

    fn table(&self) -> &'static str {
        "postrider.webhook_endpoints"
    }

    fn select(&self) -> &'static str {
        // Lists repeat the name in each row, so it takes only the beginning of a description.
        "select e.id::text, e.owner || coalesce(' (' || nullif(pg_catalog.left(e.description, 200), '') || ')', ''), e.url,
                'webhook'
           from postrider.webhook_endpoints e where e.id = any ($2) or e.owner = $3"
    }

    async fn record_test(&self, connection: &mut PgConnection, to: &str) -> Result<DeliveryId, ReceiverError> {
        let found = endpoint(connection, EndpointId(to.parse().unwrap_or_default())).await?;
        Ok(send_test(connection, &found.ok_or_else(|| ReceiverError::refused("there is no such endpoint"))?).await?)
    }
}

#[async_trait]
impl ReceiverKind for Endpoints {
    const NOUN: &'static str = "endpoint";
    const RECORDED: Option<&'static str> = Some(
        "select pg_catalog.jsonb_build_object(
                    'url', e.url, 'customer', e.owner, 'event_types', e.event_types, 'description', e.description,
                    'is_ordered', e.is_ordered, 'header_names', e.header_names,
                    'per_second', (select r.per_second from postrider.owner_rates r where r.channel = 'webhook' and r.owner = $1)),
                pg_catalog.jsonb_build_object(
                    'secret', nullif(e.generation, 1),
                    'headers', (select pg_catalog.jsonb_agg(s.value) from pg_catalog.jsonb_each(e.sealed) s
                                 where s.key like 'headers %'))
           from postrider.webhook_endpoints e where e.id = $1::text::uuid for no key update of e",
    );
    const REMOVAL: &'static str = "Its secret and its headers are deleted.";
    type Settings = EndpointSettings;
    type Details = EndpointDetails;

    fn customer(settings: &EndpointSettings) -> Option<&str> {
        settings.customer.as_deref()
    }

    async fn insert(
        &self,
        connection: &mut PgConnection,
        url: Option<&str>,
        settings: &EndpointSettings,
        policy: &AddressPolicy,
    ) -> Result<String, ReceiverError> {
        let all = ["*".to_owned()];
        let endpoint = NewEndpoint {
            owner: settings.customer.as_deref().ok_or(ReceiverError::Missing("customer"))?,
            url: url.ok_or(ReceiverError::Missing("url"))?,
            event_types: settings.event_types.as_deref().unwrap_or(&all),
            description: settings.description.as_deref().unwrap_or_default(),
            is_ordered: settings.is_ordered.unwrap_or_default(),
            per_second: settings.per_second.and_then(NonZeroU32::new),
        };
        let url = Destination::parse_with(endpoint.url, policy)
            .map_err(|error| ReceiverError::refused(format!("URL: {error}")))?;
        ReceiverError::check_trimmed("customer", settings.customer.as_deref())?;
        validate_settings(Some(endpoint.owner), Some(endpoint.event_types)).map_err(ReceiverError::refused)?;

        let id = insert_endpoint(connection, &endpoint, &url).await?;
        refuse_twin(connection, id).await?;
        store_initial_credentials(connection, id, settings).await?;
        Ok(id.to_string())
    }

    async fn update(
        &self,
        connection: &mut PgConnection,
        receiver: &Receiver,
        url: Option<&str>,
        settings: &EndpointSettings,
    ) -> Result<(), ReceiverError> {
        ReceiverError::check_trimmed("customer", settings.customer.as_deref())?;
        validate_settings(settings.customer.as_deref(), settings.event_types.as_deref())
            .map_err(ReceiverError::refused)?;
        let id = EndpointId(receiver.id.parse().unwrap_or_default());
        let stored =
            endpoint(connection, id).await?.ok_or_else(|| ReceiverError::refused("there is no such endpoint"))?;

        let mut credential_settings = settings.clone();
        if settings.customer.as_ref().is_some_and(|customer| *customer != stored.owner) {
            hand_over_secret(connection, id, url, settings).await?;
            credential_settings.secret = None;
            // The new customer's server must not get the former customer's login.
            credential_settings.pins_headers = true;
        }
        update_credentials(connection, id, url, &credential_settings).await?;

        // Failures at the old URL say nothing about the new one. The row leaves the index of twins until it is checked.
        let may_become_twin = changes_customer_url_or_types(&stored, url, settings);
        sqlx::query(
            "update postrider.webhook_endpoints
                set url = coalesce($2, url), failing_since = case when coalesce($2, url) = url then failing_since end,
                    owner = coalesce($3, owner), event_types = coalesce($4, event_types),
                    description = coalesce($5, description), is_ordered = coalesce($6, is_ordered),
                    sorted_event_types = case when not $7 then sorted_event_types end
              where id = $1::uuid",
        )
        .bind(&receiver.id)
        .bind(url)
        .bind(&settings.customer)
        .bind(&settings.event_types)
        .bind(&settings.description)
        .bind(settings.is_ordered)
        .bind(may_become_twin)
        .execute(&mut *connection)
        .await?;
        if may_become_twin {
            refuse_twin(connection, id).await?;
        }

        if let Some(rate) = settings.per_second {
            set_owner_rate(connection, &Webhook::channel_name(), &receiver.id, NonZeroU32::new(rate)).await?;
        }
        Ok(())
    }

    async fn details(
        &self,
        connection: &mut PgConnection,
        name: Option<&str>,
    ) -> Result<Vec<(String, EndpointDetails)>, sqlx::Error> {
        let all = endpoint_page(connection, name, None, None, u32::MAX).await?;
        Ok(all.into_iter().map(|details| (details.endpoint.id.to_string(), details)).collect())
    }

    async fn delete(&self, connection: &mut PgConnection, id: &str) -> Result<(), sqlx::Error> {
        let delete = "delete from postrider.webhook_endpoints where id = $1::uuid";
        sqlx::query(delete).bind(id).execute(connection).await.map(drop)
    }
}

/// Twins that an earlier release has stored stay open to every other change, also if that repeats these settings.
fn changes_customer_url_or_types(stored: &Endpoint, url: Option<&str>, settings: &EndpointSettings) -> bool {
    let stored_types = BTreeSet::from_iter(&stored.event_types);
    settings.customer.as_ref().is_some_and(|customer| *customer != stored.owner)
        || url.is_some_and(|url| url != stored.url)
        || settings.event_types.as_ref().is_some_and(|types| BTreeSet::from_iter(types) != stored_types)
}
