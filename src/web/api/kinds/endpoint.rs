//! The endpoints of webhooks.

use std::collections::BTreeMap;

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{ApiContext, ApiError, ReceiverFields, ReceiverResource};
use crate::channels::webhook::{EndpointDetails, EndpointSettings, Endpoints, HeaderChanges};
use crate::receivers::ReceiverError;
use crate::web::api::inputs::whole_number;

/// The settings of a webhook endpoint.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = EndpointSettings)]
pub(in crate::web::api) struct Given {
    /// The name that your service sends events with. A new endpoint needs it, unless the token is a customer's, which
    /// can name no other. If it changes, the endpoint's deliveries go with it.
    #[schema(examples("acme"))]
    customer: Option<String>,
    /// An https URL. A customer's token may use 2,048 characters, cannot reach private networks, and must give the
    /// headers and the credentials again if the host or the port changes.
    #[schema(examples("https://hooks.example.com/in"))]
    url: Option<String>,
    /// The types of events that it wants: `invoice.paid`, `invoice.*` for all that begin so, or `*`, the default. A
    /// customer's token may use 255 characters for each, and can only narrow those of an ordered endpoint.
    event_types: Option<Vec<String>>,
    /// A text for people. A customer's token may use 1,000 characters.
    description: Option<String>,
    /// It gets one message at a time, in commit order. One that fails for good holds back all later ones. A customer's
    /// token cannot change this.
    is_ordered: Option<bool>,
    /// The most messages that it gets in a second. 0 removes the limit. A customer's token can only lower an operator's
    /// limit, and returns to it with 0.
    #[serde(default, deserialize_with = "whole_number")]
    per_second: Option<u32>,
    /// Headers for each message, by name. Null removes one, and others stay. Credentials are in the header
    /// `authorization`.
    #[schema(write_only)]
    headers: Option<EndpointHeaders>,
    basic: Option<BasicLogin>,
    /// A Bearer token to authenticate with.
    #[schema(write_only)]
    bearer: Option<String>,
    /// A `whsec_` secret that the receiver has from another sender. In a change, it counts as a rotation.
    #[schema(write_only)]
    secret: Option<String>,
}

/// Headers by name.
#[derive(Deserialize, ToSchema)]
struct EndpointHeaders(BTreeMap<String, Option<String>>);

/// A user and a password for Basic authentication. No answer shows them.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct BasicLogin {
    user: String,
    #[schema(write_only)]
    password: String,
}

/// A webhook endpoint. `EndpointSettings` describes its settings.
#[derive(Serialize, ToSchema)]
pub(in crate::web::api) struct Endpoint {
    #[serde(flatten)]
    common: ReceiverFields,
    customer: String,
    event_types: Vec<String>,
    description: String,
    is_ordered: bool,
    #[schema(required)]
    per_second: Option<i32>,
    /// The names of its own headers. No answer shows their values.
    header_names: Vec<String>,
    created_at: DateTime<Utc>,
    /// The first attempt that failed since the last one that succeeded.
    #[schema(required)]
    failing_since: Option<DateTime<Utc>>,
}

impl Given {
    fn header_changes(&self) -> Result<HeaderChanges, ReceiverError> {
        let mut changes = HeaderChanges::default();
        match (&self.basic, &self.bearer) {
            (Some(_), Some(_)) => {
                return Err(ReceiverError::refused_with_hint(
                    "there are two kinds of authentication",
                    "pass basic or bearer",
                ));
            }
            (Some(BasicLogin { user, password }), None) => changes.set_basic(user, password)?,
            (None, Some(token)) => changes.set_bearer(token)?,
            (None, None) => {}
        }
        for (name, value) in self.headers.iter().flat_map(|headers| &headers.0) {
            changes.name_once(name, value.as_deref())?;
        }
        Ok(changes)
    }
}

impl ReceiverResource for Endpoints {
    const REQUIRED: &'static [&'static str] = &["url"];
    type RequestBody = Given;
    type ResponseBody = Endpoint;

    fn parse_settings(context: &ApiContext, body: Given) -> Result<(Option<String>, EndpointSettings), ApiError> {
        let settings = EndpointSettings {
            headers: body.header_changes()?,
            customer: context.caller.resolve_customer(body.customer)?,
            event_types: body.event_types,
            description: body.description,
            is_ordered: body.is_ordered,
            per_second: body.per_second,
            secret: body.secret.map(|secret| secret.parse()).transpose()?,
            ..EndpointSettings::default()
        };
        Ok((body.url, settings))
    }

    fn to_response(common: ReceiverFields, EndpointDetails { endpoint, header_names }: EndpointDetails) -> Endpoint {
        Endpoint {
            common,
            customer: endpoint.owner,
            event_types: endpoint.event_types,
            description: endpoint.description,
            is_ordered: endpoint.is_ordered,
            per_second: endpoint.per_second,
            header_names,
            created_at: endpoint.created_at,
            failing_since: endpoint.failing_since,
        }
    }
}
