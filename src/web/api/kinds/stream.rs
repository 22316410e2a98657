//! The streams of security events.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{ApiContext, ApiError, ManagedKind, ReceiverFields, ReceiverResource, parse_field};
use crate::channels::ssf::{StreamDetails, StreamSettings, Streams};
use crate::web::api::enums::{Algorithm, SecurityEvent, StreamStatus, SubjectClaim, SubjectFormat};

/// The settings of a stream of security events.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = StreamSettings)]
pub(in crate::web::api) struct Given {
    /// The receiver's name for people.
    #[schema(examples("siem"))]
    name: Option<String>,
    /// The `aud` of its tokens.
    #[schema(examples("https://siem.example.com"))]
    audience: Option<String>,
    /// The URL that tokens are pushed to. A new stream needs this or `poll`.
    #[schema(examples("https://siem.example.com/events"))]
    url: Option<String>,
    /// The receiver fetches its tokens. This never changes.
    poll: Option<bool>,
    /// The name of the secret for the Authorization header: `file:NAME` or `env:NAME`. A stream that is polled needs
    /// it.
    authorization: Option<String>,
    /// The event types to send, such as `session-revoked`. Default: all.
    #[schema(value_type = Option<Vec<SecurityEvent>>)]
    events: Option<Vec<String>>,
    /// How events name the account. Default: `complex`.
    #[schema(value_type = Option<SubjectFormat>)]
    subject_format: Option<String>,
    /// Where tokens name the account. Default: `sub_id`.
    #[schema(value_type = Option<SubjectClaim>)]
    subject_claim: Option<String>,
    /// Default: RS256.
    #[schema(value_type = Option<Algorithm>)]
    algorithm: Option<String>,
}

/// A stream of security events. `StreamSettings` describes its fields.
#[derive(Serialize, ToSchema)]
pub(in crate::web::api) struct Stream {
    #[serde(flatten)]
    common: ReceiverFields,
    name: String,
    audience: String,
    poll: bool,
    #[schema(required)]
    authorization: Option<String>,
    #[schema(value_type = Vec<SecurityEvent>)]
    events: Vec<String>,
    #[schema(value_type = SubjectFormat)]
    subject_format: String,
    #[schema(value_type = SubjectClaim)]
    subject_claim: String,
    #[schema(value_type = Algorithm)]
    algorithm: String,
    #[schema(value_type = StreamStatus)]
    status: String,
}

impl ManagedKind for Streams {}

impl ReceiverResource for Streams {
    const REQUIRED: &'static [&'static str] = &["name", "audience"];
    type RequestBody = Given;
    type ResponseBody = Stream;

    fn parse_settings(_: &ApiContext, body: Given) -> Result<(Option<String>, StreamSettings), ApiError> {
        let settings = StreamSettings {
            name: body.name,
            audience: body.audience,
            poll: body.poll.unwrap_or_default(),
            authorization: parse_field("authorization", body.authorization)?,
            events: body.events,
            subject_format: parse_field("subject_format", body.subject_format)?,
            subject_claim: parse_field("subject_claim", body.subject_claim)?,
            algorithm: parse_field("algorithm", body.algorithm)?,
        };
        Ok((body.url, settings))
    }

    fn to_response(common: ReceiverFields, StreamDetails { stream, subject_claim, .. }: StreamDetails) -> Stream {
        Stream {
            common,
            name: stream.receiver,
            audience: stream.audience,
            poll: stream.endpoint.is_none(),
            authorization: stream.secret,
            events: stream.events,
            subject_format: stream.subject_format,
            subject_claim: subject_claim.to_string(),
            algorithm: stream.algorithm,
            status: stream.status,
        }
    }
}
