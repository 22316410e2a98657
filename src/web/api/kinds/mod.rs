//! The JSON of each kind of receiver. A file here only converts; the verbs are in `receivers`.

mod client;
mod destination;
mod endpoint;
mod stream;

use std::fmt::Display;
use std::str::FromStr;

use chrono::{DateTime, Utc};
use serde::Serialize;
use serde::de::DeserializeOwned;
use utoipa::ToSchema;

use super::context::ApiContext;
use super::problem::ApiError;
use crate::customer::ManagedKind;
use crate::queue::HoldKind;

/// The fields of every receiver.
#[derive(Serialize, ToSchema)]
#[schema(as = Receiver)]
pub(super) struct ReceiverFields {
    pub(super) id: String,
    /// The URL for new deliveries. A read-only token does not see its query.
    #[schema(required)]
    pub(super) url: Option<String>,
    /// The kind of its hold, if it is held.
    #[schema(required)]
    pub(super) hold_kind: Option<HoldKind>,
    /// When its hold began, if it is held.
    #[schema(required)]
    pub(super) held_since: Option<DateTime<Utc>>,
    /// The author of the hold. A customer's token does not see it.
    #[schema(required)]
    pub(super) held_by: Option<String>,
    /// Its whole channel is held, so it gets nothing even without a hold of its own.
    pub(super) is_channel_held: bool,
    /// How many of its pending and failed deliveries keep an earlier URL. A retry, a replay or a change with
    /// `redirect_waiting=true` sends them to this one, except a former customer's. Lists leave it out.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(super) at_old_url: Option<u64>,
    /// Only in the answer to adding a client whose id exists: the request has changed that client.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(super) warning: Option<&'static str>,
}

/// A kind of receiver in the API. The route is the plural of the kind's noun.
pub(super) trait ReceiverResource: ManagedKind {
    /// The fields that a new receiver needs.
    const REQUIRED: &'static [&'static str];

    /// The body that adds or changes one.
    type RequestBody: DeserializeOwned + ToSchema + Send + 'static;
    type ResponseBody: Serialize + ToSchema + Send + 'static;

    /// Returns the URL and the other settings.
    fn parse_settings(
        context: &ApiContext,
        body: Self::RequestBody,
    ) -> Result<(Option<String>, Self::Settings), ApiError>;

    fn to_response(common: ReceiverFields, details: Self::Details) -> Self::ResponseBody;
}

/// Parses the value of a field, if it is given.
fn parse_field<T: FromStr<Err: Display>>(field: &str, text: Option<String>) -> Result<Option<T>, ApiError> {
    text.map(|text| text.parse()).transpose().map_err(|error| ApiError::invalid(format!("{field}: {error}")))
}
