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

use super::call::Call;
use super::problem::Refusal;
use crate::queue::HoldKind;
use crate::receivers::{self, Listed, ReceiverKind};

/// The fields of every receiver.
#[derive(Serialize, ToSchema)]
#[schema(as = Receiver)]
pub(super) struct Common {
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
pub(super) struct Wanted<'a> {
    pub(super) id: Option<&'a str>,
    pub(super) name: Option<&'a str>,
    /// Only those with a greater id.
    pub(super) after: Option<&'a str>,
    pub(super) limit: u32,
}

/// A kind of receiver in the API. The route is the plural of the kind's noun.
#[async_trait]
pub(super) trait Resource: ReceiverKind<Settings: Send> + Default + 'static {
    /// The fields that a new receiver needs.
    const REQUIRED: &'static [&'static str];
    /// Whether customers' tokens may use this kind.
    const HAS_CUSTOMERS: bool = false;

    /// The body that adds or changes one.
    type Given: DeserializeOwned + ToSchema + Send + 'static;
    type Shown: Serialize + ToSchema + Send + 'static;

    /// Returns the URL and the other settings.
    fn settings(call: &Call, given: Self::Given) -> Result<(Option<String>, Self::Settings), Refusal>;

    /// Applies the rules for a customer's token to the settings of the receiver `id`, or of a new one. Returns the rate that
    /// the customer wants, which the settings then lack.
    async fn restrict(
        _: &Call,
        _: &mut PgConnection,
        _id: Option<&str>,
        _url: Option<&str>,
        _: &mut Self::Settings,
    ) -> Result<Option<u32>, Refusal> {
        Ok(None)
    }

    fn show(common: Common, details: Self::Details) -> Self::Shown;

    /// Reads receivers in the order of their ids. This reads all first, which suits a kind that has few.
    async fn read(
        connection: &mut PgConnection,
        wanted: &Wanted<'_>,
    ) -> Result<Vec<Listed<Self::Details>>, sqlx::Error> {
        let mut all = receivers::list(&Self::default(), connection, wanted.name).await?;
        all.retain(|one| {
            let id = one.receiver.id.as_str();
            wanted.id.is_none_or(|wanted| id == wanted) && wanted.after.is_none_or(|after| id > after)
        });
        all.sort_by(|one, other| one.receiver.id.cmp(&other.receiver.id));
        all.truncate(wanted.limit as usize);
        Ok(all)
    }
}

/// Parses the value of a field, if it is given.
fn parsed<T: FromStr<Err: Display>>(field: &str, text: Option<String>) -> Result<Option<T>, Refusal> {
    text.map(|text| text.parse()).transpose().map_err(|error| Refusal::invalid(format!("{field}: {error}")))
}
