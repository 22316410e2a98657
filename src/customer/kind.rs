//! The parts of the actions on receivers that depend on their kind.

use async_trait::async_trait;
use sqlx::PgConnection;

use super::caller::Caller;
use super::error::ActionError;
use super::settings::apply_restrictions;
use crate::channels::Webhook;
use crate::channels::scim::{DestinationDetails, Destinations};
use crate::channels::webhook::{EndpointDetails, EndpointId, EndpointSettings, Endpoints, endpoint, endpoint_page};
use crate::receivers::{self, Listed, Receiver, ReceiverKind, with_holds};

/// The receivers to read. All conditions that are set apply.
pub(crate) struct ReceiverQuery<'a> {
    pub(crate) id: Option<&'a str>,
    pub(crate) name: Option<&'a str>,
    /// Only those with a greater id.
    pub(crate) after: Option<&'a str>,
    pub(crate) limit: u32,
}

/// A kind of receiver that callers manage. The defaults suit a kind that only operators have.
#[async_trait]
pub(crate) trait ManagedKind: ReceiverKind<Settings: Send> + Default + 'static {
    /// Whether customers may use this kind.
    const HAS_CUSTOMERS: bool = false;

    /// Applies the caller's rights to the settings of the receiver `id`, or of a new one. Returns the rate that a
    /// customer wants, which the settings then lack.
    async fn apply_rights(
        _: &Caller,
        _: &mut PgConnection,
        _id: Option<&str>,
        _url: Option<&str>,
        _: &mut Self::Settings,
    ) -> Result<Option<u32>, ActionError> {
        Ok(None)
    }

    /// Takes out of the details what the caller may not see.
    fn redact(_: &Caller, _: &mut Self::Details) {}

    /// Reads receivers in the order of their ids. This reads all first, which suits a kind that has few.
    async fn read(
        connection: &mut PgConnection,
        query: &ReceiverQuery<'_>,
    ) -> Result<Vec<Listed<Self::Details>>, sqlx::Error> {
        read_from_list::<Self>(connection, query, query.name).await
    }
}

/// Reads all receivers, or those with this `name`, and keeps those that `query` asks for.
async fn read_from_list<K: ManagedKind>(
    connection: &mut PgConnection,
    query: &ReceiverQuery<'_>,
    name: Option<&str>,
) -> Result<Vec<Listed<K::Details>>, sqlx::Error> {
    let mut all = receivers::list(&K::default(), connection, name).await?;
    all.retain(|listed| {
        let id = listed.receiver.id.as_str();
        query.id.is_none_or(|query| id == query) && query.after.is_none_or(|after| id > after)
    });
    all.sort_by(|listed, other| listed.receiver.id.cmp(&other.receiver.id));
    all.truncate(query.limit as usize);
    Ok(all)
}

#[async_trait]
impl ManagedKind for Destinations {
    /// Reads no other destination for one id, because logins wait while a change reads its result.
    async fn read(
        connection: &mut PgConnection,
        query: &ReceiverQuery<'_>,
    ) -> Result<Vec<Listed<DestinationDetails>>, sqlx::Error> {
        let Some(id) = query.id else { return read_from_list::<Self>(connection, query, query.name).await };
        match receivers::get(&Self, connection, id).await? {
            Some(Receiver { name, .. }) => read_from_list::<Self>(connection, query, query.name.or(Some(&name))).await,
            None => Ok(Vec::new()),
        }
    }
}

#[async_trait]
impl ManagedKind for Endpoints {
    const HAS_CUSTOMERS: bool = true;

    async fn apply_rights(
        caller: &Caller,
        connection: &mut PgConnection,
        id: Option<&str>,
        url: Option<&str>,
        settings: &mut EndpointSettings,
    ) -> Result<Option<u32>, ActionError> {
        settings.customer = caller.resolve_customer(settings.customer.take())?;
        settings.key = caller.config.webhook_key.clone();
        if caller.customer().is_none() {
            return Ok(None);
        }
        settings.pins_headers = true;
        let current = match id {
            Some(id) => endpoint(connection, EndpointId(id.parse().unwrap_or_default())).await?,
            None => None,
        };
        apply_restrictions(current.as_ref(), url, settings)
    }

    fn redact(caller: &Caller, details: &mut EndpointDetails) {
        details.endpoint.held_by = caller.visible_author(details.endpoint.held_by.take());
    }

    /// There can be very many endpoints, so the database selects them.
    async fn read(
        connection: &mut PgConnection,
        query: &ReceiverQuery<'_>,
    ) -> Result<Vec<Listed<EndpointDetails>>, sqlx::Error> {
        let listed = |details: EndpointDetails| {
            let endpoint = details.endpoint.clone();
            let id = endpoint.id.to_string();
            let url = Some(endpoint.url);
            let receiver = Receiver { id, name: endpoint.owner, url, channel: Webhook::channel_name() };
            (receiver, details)
        };
        let page = endpoint_page(connection, query.name, query.id, query.after, query.limit).await?;
        with_holds(connection, page.into_iter().map(listed).collect()).await
    }
}
