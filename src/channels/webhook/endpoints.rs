//! Stores the endpoints that receive webhooks.

use std::num::NonZeroU32;

use chrono::{DateTime, Utc};
use serde::Serialize;
use sqlx::postgres::PgRow;
use sqlx::{FromRow, PgConnection, Row};

use super::{EndpointDetails, EndpointId};
use crate::outbound::Destination;

const MAX_CUSTOMER_BYTES: usize = 500;
const MAX_EVENT_TYPES: usize = 100;

/// An endpoint, as operators see it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, sqlx::FromRow)]
pub struct Endpoint {
    /// The endpoint's id. It is the owner of its deliveries.
    pub id: EndpointId,
    /// The customer or tenant, by the host's own name.
    pub owner: String,
    /// The URL that messages are posted to.
    pub url: String,
    /// The types of events that it wants.
    pub event_types: Vec<String>,
    /// A text for people.
    pub description: String,
    /// Whether it gets its messages one at a time, in commit order.
    pub is_ordered: bool,
    /// The most messages that it gets in a second, if it has a rate of its own.
    pub per_second: Option<i32>,
    /// The generation of its secret.
    pub generation: i32,
    /// When it was added.
    pub created_at: DateTime<Utc>,
    /// The first attempt that failed since the last one that succeeded.
    pub failing_since: Option<DateTime<Utc>>,
    /// Since when nothing is sent to it.
    pub held_since: Option<DateTime<Utc>>,
    /// Who holds it: an operator, or `postrider` because it is gone or keeps failing.
    pub held_by: Option<String>,
}

/// An endpoint to add.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct NewEndpoint<'a> {
    /// The customer or tenant, by the host's own name.
    pub owner: &'a str,
    /// The https URL that messages are posted to.
    pub url: &'a str,
    /// The types of events that it wants: `invoice.paid`, `invoice.*` for all that begin so, or `*` for all.
    pub event_types: &'a [String],
    /// A text for people.
    pub description: &'a str,
    /// Whether it gets its messages one at a time, in commit order. One that fails then holds back all later ones.
    pub is_ordered: bool,
    /// The most messages that it gets in a second. `None` uses the channel's limits.
    pub per_second: Option<NonZeroU32>,
}

/// The rule that an endpoint's customer or event types break.
#[derive(Debug, thiserror::Error)]
pub(crate) enum EndpointSettingError {
    #[error("the customer is empty; give the name of the customer that owns the endpoint")]
    EmptyCustomer,
    #[error("the customer's name has {0} bytes; shorten it to at most {MAX_CUSTOMER_BYTES}")]
    LongCustomer(usize),
    #[error("the list of event types is empty; name at least one, or * for all")]
    NoEventTypes,
    #[error("the list has {0} event types; name at most {MAX_EVENT_TYPES}, or cover several with one like invoice.*")]
    TooManyEventTypes(usize),
    #[error("event type {0:?}: expected a name such as invoice.paid, invoice.* or *")]
    MalformedEventType(String),
}

/// Stores an endpoint whose settings are valid. `url` is its parsed URL.
pub(super) async fn insert_endpoint(
    connection: &mut PgConnection,
    endpoint: &NewEndpoint<'_>,
    url: &Destination,
) -> Result<EndpointId, sqlx::Error> {
    let id = EndpointId::generate();
    sqlx::query(
        "with added as (
             insert into postrider.webhook_endpoints (id, owner, url, event_types, description, is_ordered)
             values ($1, $2, $3, $4, $5, $6))
         insert into postrider.owner_rates (channel, owner, per_second)
         select 'webhook', $1::text, $7 where $7 is not null",
    )
    .bind(id)
    .bind(endpoint.owner)
    .bind(url.as_str())
    .bind(endpoint.event_types)
    .bind(endpoint.description)
    .bind(endpoint.is_ordered)
    .bind(endpoint.per_second.map(|rate| i32::try_from(rate.get()).unwrap_or(i32::MAX)))
    .execute(connection)
    .await?;
    Ok(id)
}

/// Checks those settings that are given.
pub(crate) fn validate_settings(
    customer: Option<&str>,
    event_types: Option<&[String]>,
) -> Result<(), EndpointSettingError> {
    match customer.map(str::len) {
        Some(0) => return Err(EndpointSettingError::EmptyCustomer),
        Some(bytes) if bytes > MAX_CUSTOMER_BYTES => return Err(EndpointSettingError::LongCustomer(bytes)),
        _ => {}
    }

    match event_types.map(<[String]>::len) {
        Some(0) => return Err(EndpointSettingError::NoEventTypes),
        Some(count) if count > MAX_EVENT_TYPES => return Err(EndpointSettingError::TooManyEventTypes(count)),
        _ => {}
    }

    let malformed = event_types.unwrap_or_default().iter().find(|wanted| !is_event_type(wanted));
    malformed.map_or(Ok(()), |malformed| Err(EndpointSettingError::MalformedEventType(malformed.clone())))
}

/// Names separated by dots. The last one may be `*`.
fn is_event_type(wanted: &str) -> bool {
    let named = |part: &str| !part.is_empty() && part.bytes().all(|b| b.is_ascii_alphanumeric() || b"_-".contains(&b));
    wanted == "*" || wanted.strip_suffix(".*").unwrap_or(wanted).split('.').all(named)
}

/// Selects endpoints as an [`Endpoint`] reads them.
macro_rules! select_endpoints_sql {
    () => {
        "select e.id, e.owner, e.url, e.event_types, e.description, e.is_ordered, r.per_second, e.generation, e.created_at,
                e.failing_since, e.header_names, h.held_since, h.held_by
           from postrider.webhook_endpoints e
           left join postrider.owner_rates r on r.channel = 'webhook' and r.owner = e.id::text
           left join postrider.delivery_holds h on h.channel = 'webhook' and h.owner = e.id::text"
    };
}

/// The endpoints of `owner`, or all if it is `None`, the oldest first.
///
/// The result names operators. For a customer's page, use [`Customer::list`](crate::Customer::list).
///
/// # Errors
/// The database failed.
pub async fn endpoints(connection: &mut PgConnection, owner: Option<&str>) -> Result<Vec<Endpoint>, sqlx::Error> {
    let all = endpoint_page(connection, owner, None, None, u32::MAX).await?;
    Ok(all.into_iter().map(|details| details.endpoint).collect())
}

/// Up to `limit` endpoints in the order of their ids. Each condition that is set applies.
pub(crate) async fn endpoint_page(
    connection: &mut PgConnection,
    customer: Option<&str>,
    id: Option<&str>,
    after: Option<&str>,
    limit: u32,
) -> Result<Vec<EndpointDetails>, sqlx::Error> {
    let page = concat!(
        select_endpoints_sql!(),
        " where ($1::text is null or e.owner = $1) and ($2::uuid is null or e.id = $2::uuid)
            and ($3::uuid is null or e.id > $3::uuid)
          order by e.id
          limit $4"
    );
    let details = |row: PgRow| {
        Ok(EndpointDetails { endpoint: Endpoint::from_row(&row)?, header_names: row.try_get("header_names")? })
    };
    let page = sqlx::query(page).bind(customer).bind(id).bind(after).bind(i64::from(limit));
    page.try_map(details).fetch_all(connection).await
}

/// The endpoint with this id, if there is one.
///
/// # Errors
/// The database failed.
pub async fn endpoint(connection: &mut PgConnection, id: EndpointId) -> Result<Option<Endpoint>, sqlx::Error> {
    sqlx::query_as(concat!(select_endpoints_sql!(), " where e.id = $1")).bind(id).fetch_optional(connection).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_names_only_the_wrong_setting() {
        let types = |count: usize| vec!["invoice.paid".to_owned(); count];
        assert!(validate_settings(Some(&"a".repeat(500)), Some(&types(100))).is_ok());

        for (bytes, count, named, unnamed) in [
            (0, 1, "customer is empty", "event type"),
            (501, 1, "has 501 bytes", "event type"),
            (4, 0, "event types is empty", "customer"),
            (4, 101, "has 101 event types", "customer"),
        ] {
            let Err(error) = validate_settings(Some(&"a".repeat(bytes)), Some(&types(count))) else {
                unreachable!("{bytes} bytes and {count} types are accepted")
            };
            let text = error.to_string();
            assert!(text.contains(named) && !text.contains(unnamed), "{text}");
        }
    }

    #[test]
    fn an_event_type_has_names_and_a_star_only_at_its_end() {
        for good in ["invoice.paid", "invoice.*", "*", "a", "user_2.sign-in.*"] {
            assert!(is_event_type(good), "{good}");
        }
        for bad in ["", ".", "invoice.", "invoice*", "*.paid", "a b", "invoice.*.paid", ".*"] {
            assert!(!is_event_type(bad), "{bad}");
        }
    }
}
