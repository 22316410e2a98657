//! The clients that are notified of logouts.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{ApiContext, ApiError, ManagedKind, ReceiverFields, ReceiverResource, parse_field};
use crate::channels::logout::{ClientSettings, Clients};
use crate::identity::ListedClient;
use crate::web::api::enums::Algorithm;

/// The settings of an OIDC client that is told of logouts.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = ClientSettings)]
pub(in crate::web::api) struct Given {
    /// The client id. It never changes. Adding a client whose id exists changes that client, but is refused if
    /// the client has another URL.
    #[schema(examples("wiki"))]
    id: Option<String>,
    /// The name for people. Default: the id.
    name: Option<String>,
    /// The back-channel logout URI.
    #[schema(examples("https://wiki.example.com/logout"))]
    url: Option<String>,
    /// Removes the URI, so that the client is no longer told.
    remove_url: Option<bool>,
    /// The algorithm of its ID tokens. Default: ES256.
    #[schema(value_type = Option<Algorithm>)]
    algorithm: Option<String>,
    /// Each attempt has a `jti` of its own.
    jti_per_attempt: Option<bool>,
    /// Tokens have no `typ` header.
    omit_typ: Option<bool>,
    /// The answer 400 is retried.
    retry_400: Option<bool>,
}

/// An OIDC client that is told of logouts. `ClientSettings` describes its fields.
#[derive(Serialize, ToSchema)]
pub(in crate::web::api) struct Client {
    #[serde(flatten)]
    common: ReceiverFields,
    name: String,
    #[schema(value_type = Algorithm)]
    algorithm: String,
    jti_per_attempt: bool,
    omit_typ: bool,
    retry_400: bool,
}

impl ManagedKind for Clients {}

impl ReceiverResource for Clients {
    const REQUIRED: &'static [&'static str] = &["id"];
    type RequestBody = Given;
    type ResponseBody = Client;

    fn parse_settings(_: &ApiContext, body: Given) -> Result<(Option<String>, ClientSettings), ApiError> {
        let Given { id, name, url, remove_url, algorithm, jti_per_attempt, omit_typ, retry_400 } = body;
        let algorithm = parse_field("algorithm", algorithm)?;
        let remove_url = remove_url.unwrap_or_default();
        Ok((url, ClientSettings { id, name, algorithm, remove_url, jti_per_attempt, omit_typ, retry_400 }))
    }

    fn to_response(common: ReceiverFields, client: ListedClient) -> Client {
        let ListedClient { name, algorithm, jti_per_attempt, omit_typ, retry_400, .. } = client;
        Client { common, name, algorithm, jti_per_attempt, omit_typ, retry_400 }
    }
}
