//! The subject of a delivery: an account, which SCIM calls a User, or a group.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::identity::directory::ids::{AccountId, GroupId};

/// An account or a group. The resource's `externalId` is this id, unless the directory has another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(tag = "kind", content = "id", rename_all = "snake_case")]
pub enum Subject {
    /// A User (RFC 7643 4.1).
    User(AccountId),
    /// A Group (RFC 7643 4.2).
    Group(GroupId),
}

impl Subject {
    /// These stand for their kind, in a request for a list.
    pub(super) const ANY_USER: Self = Self::User(AccountId(Uuid::nil()));
    pub(super) const ANY_GROUP: Self = Self::Group(GroupId(Uuid::nil()));

    /// Makes a subject of its `kind` in the table of links.
    pub(crate) fn from_kind(kind: &str, id: Uuid) -> Self {
        if kind == "group" { Self::Group(GroupId(id)) } else { Self::User(AccountId(id)) }
    }

    /// The id of the account or group.
    pub const fn id(self) -> Uuid {
        match self {
            Self::User(account) => account.0,
            Self::Group(group) => group.0,
        }
    }

    pub(crate) const fn kind(self) -> &'static str {
        match self {
            Self::User(_) => "user",
            Self::Group(_) => "group",
        }
    }

    /// The path of its resources below the base URL (RFC 7644 3.2).
    pub(crate) const fn endpoint(self) -> &'static str {
        match self {
            Self::User(_) => "Users",
            Self::Group(_) => "Groups",
        }
    }

    pub(crate) const fn schema(self) -> &'static str {
        match self {
            Self::User(_) => "urn:ietf:params:scim:schemas:core:2.0:User",
            Self::Group(_) => "urn:ietf:params:scim:schemas:core:2.0:Group",
        }
    }

    /// The attribute with the name that users see. Many destinations require it to be unique.
    pub(crate) const fn name_attribute(self) -> &'static str {
        match self {
            Self::User(_) => "userName",
            Self::Group(_) => "displayName",
        }
    }
}
