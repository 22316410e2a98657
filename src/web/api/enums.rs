//! Named schemas for the words of Postrider's own enums. A field keeps its text, and names one of these as
//! `value_type`, so a wrong word gets the same error as on the command line.

use utoipa::openapi::schema::{ObjectBuilder, Type};
use utoipa::openapi::{RefOr, Schema};
use utoipa::{PartialSchema, ToSchema};

use crate::channels::ssf;
use crate::identity::directory::signals::event_types;
use crate::keys::signing::SigningAlgorithm;

macro_rules! string_enum_schemas {
    ($(#[doc = $meaning:literal] $name:ident = $words:expr;)+) => {$(
        #[doc = $meaning]
        pub(super) enum $name {}

        impl PartialSchema for $name {
            fn schema() -> RefOr<Schema> {
                let words = $words.into_iter().map(|word| word.to_string());
                ObjectBuilder::new().schema_type(Type::String).description(Some($meaning.trim())).enum_values(Some(words)).into()
            }
        }

        impl ToSchema for $name {}
    )+};
}

string_enum_schemas! {
    /// The algorithm that signs tokens.
    Algorithm = SigningAlgorithm::ALL;
    /// The type of a security event.
    SecurityEvent = event_types().map(|(word, _)| word);
    /// How events name the account.
    SubjectFormat = ssf::SubjectFormat::ALL;
    /// Where tokens name the account.
    SubjectClaim = ssf::SubjectClaim::ALL;
    /// The status of a stream in the protocol.
    StreamStatus = ssf::StreamStatus::ALL;
    /// The method that changes accounts and groups at a SCIM destination.
    ScimMethod = ["auto", "patch", "put"];
    /// A `deferred` attempt could not be made yet. An `unrecorded` one has no known outcome.
    AttemptOutcome = ["succeeded", "retried", "deferred", "failed", "under_way", "unrecorded"];
}
