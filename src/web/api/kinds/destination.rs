//! The SCIM destinations.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{ApiContext, ApiError, ReceiverFields, ReceiverResource, parse_field};
use crate::channels::scim::{DestinationDetails, DestinationSettings, Destinations};
use crate::receivers::AccessChange;
use crate::web::api::enums::ScimMethod;

/// The settings of a SCIM destination.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = DestinationSettings)]
pub(in crate::web::api) struct Given {
    /// A unique name for people.
    #[schema(examples("chat"))]
    name: Option<String>,
    /// The base URL of the SCIM API. A new one must lead to the same service.
    #[schema(examples("https://chat.example.com/scim/v2"))]
    url: Option<String>,
    /// The name of the secret for the Authorization header: `file:NAME`, `env:NAME` or `oauth:NAME`.
    #[schema(examples("file:chat"))]
    authorization: Option<String>,
    /// The method that changes accounts and groups. Default: `auto`.
    #[schema(value_type = Option<ScimMethod>)]
    method: Option<String>,
    /// The ids of the groups that the destination gets with their members, in place of its present ones. A new
    /// destination without this field gets everyone. An empty list is refused.
    #[schema(examples(json!(["acme"])))]
    groups: Option<Vec<String>>,
    /// True ends the assignment of groups, so that the destination gets every account and group.
    everyone: Option<bool>,
    /// The most people that a change of the groups may add. With more, the response is 409 and has both numbers.
    /// Default: 0.
    max_added: Option<u64>,
    /// The same for the people that it disables.
    max_disabled: Option<u64>,
}

/// A SCIM destination. `DestinationSettings` describes its fields.
#[derive(Serialize, ToSchema)]
pub(in crate::web::api) struct Destination {
    #[serde(flatten)]
    common: ReceiverFields,
    name: String,
    authorization: String,
    #[schema(value_type = ScimMethod)]
    method: String,
    /// Null if it gets everyone. Empty if all its groups have been removed, so that it gets nobody.
    #[schema(required)]
    groups: Option<Vec<String>>,
}

impl ReceiverResource for Destinations {
    const REQUIRED: &'static [&'static str] = &["name", "url", "authorization"];
    type RequestBody = Given;
    type ResponseBody = Destination;

    fn parse_settings(
        _: &ApiContext,
        Given { name, url, authorization, method, groups, everyone, max_added, max_disabled }: Given,
    ) -> Result<(Option<String>, DestinationSettings), ApiError> {
        let settings = DestinationSettings {
            name,
            authorization: parse_field("authorization", authorization)?,
            method: parse_field("method", method)?,
            groups,
            everyone: everyone.unwrap_or_default(),
            confirmed: AccessChange::new(max_added.unwrap_or_default(), max_disabled.unwrap_or_default()),
        };
        Ok((url, settings))
    }

    fn to_response(
        common: ReceiverFields,
        DestinationDetails { name, authorization, method, groups, .. }: DestinationDetails,
    ) -> Destination {
        Destination { common, name, authorization, method: method.to_owned(), groups }
    }
}
