//! The kinds of hold, and the words for them that the page, the API and the command line share.

use serde::Serialize;
use sqlx::error::BoxDynError;
use sqlx::postgres::{PgTypeInfo, PgValueRef};
use sqlx::{Decode, Postgres, Type};

use super::names::{ANNOUNCEMENT, EMAIL};

/// Whether the channel's owners are UUIDs that are derived from the names that hosts know, so that a hold of such a
/// name would cover nothing.
pub(crate) fn has_derived_owners(channel: &str) -> bool {
    [ANNOUNCEMENT, EMAIL].contains(&channel)
}

/// The kind of a hold. A held owner gets no deliveries until it is released.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum HoldKind {
    /// An operator. This hold replaces any other, and only an operator can end it.
    Operator,
    /// The customer who has the endpoint.
    Customer,
    /// Postrider, because the receiver is gone or keeps failing.
    Automatic,
}

impl HoldKind {
    /// The word for it in the database and in JSON.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Operator => "operator",
            Self::Customer => "customer",
            Self::Automatic => "automatic",
        }
    }

    /// Describes a hold, with its author if that is known: "held by ada".
    pub fn words(self, by: Option<&str>) -> String {
        match (self, by) {
            (Self::Operator, _) => format!("held by {}", by.unwrap_or("an operator")),
            (Self::Customer, None) => "held by its customer".to_owned(),
            (Self::Customer, Some(by)) => format!("held by its customer ({by})"),
            (Self::Automatic, _) => "held automatically".to_owned(),
        }
    }
}

// The derived type would be looked up by its name, through the host's search path.
impl Type<Postgres> for HoldKind {
    fn type_info() -> PgTypeInfo {
        <&str as Type<Postgres>>::type_info()
    }
}

impl Decode<'_, Postgres> for HoldKind {
    /// A kind of a newer release counts as an operator's, which only an operator can end.
    fn decode(value: PgValueRef<'_>) -> Result<Self, BoxDynError> {
        let word = value.as_str()?;
        Ok([Self::Customer, Self::Automatic].into_iter().find(|kind| kind.as_str() == word).unwrap_or(Self::Operator))
    }
}
