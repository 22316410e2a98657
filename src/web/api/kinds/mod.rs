//! The JSON of each kind of receiver. A file here only converts; the verbs are in `receivers`.

mod client;
mod destination;
mod endpoint;
mod stream;

use std::fmt::Display;
use std::str::FromStr;

use async_trait::async_trait;
use chrono::{DateTime, Utc};
use serde::Serialize;
use serde::de::DeserializeOwned;
use sqlx::PgConnection;
use utoipa::ToSchema;

use super::context::ApiContext;
use super::problem::ApiError;
use crate::queue::HoldKind;
use crate::receivers::{self, Listed, ReceiverKind};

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
    /// `redirect_waiting=true` sends them to this one. Lists leave it out.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(super) at_old_url: Option<u64>,
    /// Only in the answer to adding it: it repeats an existing receiver, with this consequence.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(super) warning: Option<&'static str>,
}

/// The receivers to read. All conditions that are set apply.
pub(super) struct ReceiverQuery<'a> {
    pub(super) id: Option<&'a str>,
    pub(super) name: Option<&'a str>,
    /// Only those with a greater id.
    pub(super) after: Option<&'a str>,
    pub(super) limit: u32,
}

/// A kind of receiver in the API. The route is the plural of the kind's noun.
#[async_trait]
pub(super) trait ReceiverResource: ReceiverKind<Settings: Send> + Default + 'static {
    /// The fields that a new receiver needs.
    const REQUIRED: &'static [&'static str];
    /// Whether customers' tokens may use this kind.
    const HAS_CUSTOMERS: bool = false;

    /// The body that adds or changes one.
    type RequestBody: DeserializeOwned + ToSchema + Send + 'static;
    type ResponseBody: Serialize + ToSchema + Send + 'static;

    /// Returns the URL and the other settings.
    fn parse_settings(
        context: &ApiContext,
        body: Self::RequestBody,
    ) -> Result<(Option<String>, Self::Settings), ApiError>;

    /// Applies the rules for a customer's token to the settings of the receiver `id`, or of a new one. Returns the rate that
    /// the customer wants, which the settings then lack.
    async fn apply_customer_restrictions(
        _: &ApiContext,
        _: &mut PgConnection,
        _id: Option<&str>,
        _url: Option<&str>,
        _: &mut Self::Settings,
    ) -> Result<Option<u32>, ApiError> {
        Ok(None)
    }

    fn to_response(common: ReceiverFields, details: Self::Details) -> Self::ResponseBody;

    /// Reads receivers in the order of their ids. This reads all first, which suits a kind that has few.
    async fn read(
        connection: &mut PgConnection,
        query: &ReceiverQuery<'_>,
    ) -> Result<Vec<Listed<Self::Details>>, sqlx::Error> {
        let mut all = receivers::list(&Self::default(), connection, query.name).await?;
        all.retain(|listed| {
            let id = listed.receiver.id.as_str();
            query.id.is_none_or(|query| id == query) && query.after.is_none_or(|after| id > after)
        });
        all.sort_by(|listed, other| listed.receiver.id.cmp(&other.receiver.id));
        all.truncate(query.limit as usize);
        Ok(all)
    }
}

/// Parses the value of a field, if it is given.
fn parse_field<T: FromStr<Err: Display>>(field: &str, text: Option<String>) -> Result<Option<T>, ApiError> {
    text.map(|text| text.parse()).transpose().map_err(|error| ApiError::invalid(format!("{field}: {error}")))
}
