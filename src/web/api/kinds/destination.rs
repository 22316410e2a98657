//! The SCIM destinations.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{ApiContext, ApiError, ManagedKind, ReceiverFields, ReceiverResource, parse_field};
use crate::channels::scim::{DestinationDetails, DestinationSettings, Destinations};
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
}

impl ManagedKind for Destinations {}

impl ReceiverResource for Destinations {
    const REQUIRED: &'static [&'static str] = &["name", "url", "authorization"];
    type RequestBody = Given;
    type ResponseBody = Destination;

    fn parse_settings(
        _: &ApiContext,
        Given { name, url, authorization, method }: Given,
    ) -> Result<(Option<String>, DestinationSettings), ApiError> {
        let method = parse_field("method", method)?;
        Ok((url, DestinationSettings { name, authorization: parse_field("authorization", authorization)?, method }))
    }

    fn to_response(
        common: ReceiverFields,
        DestinationDetails { name, authorization, method, .. }: DestinationDetails,
    ) -> Destination {
        Destination { common, name, authorization, method: method.to_owned() }
    }
}
