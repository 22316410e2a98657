//! One resource, as a destination has shown it.

use postrider_actors::Outcome;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::body::{ParsedBody, Resource};
use super::remote_ids::RemoteIds;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Source {
    /// The response to a change.
    Response,
    #[default]
    Read,
    /// The search for a group's users, at a destination that shows every group as empty.
    Search,
}

/// The default stands for a read that the destination has refused.
#[derive(Debug, Clone, Default)]
pub(super) struct Shown {
    pub(super) source: Source,
    pub(super) is_gone: bool,
    /// Whether a read or a search has worked and lacks the resource, which may only be too new for it.
    pub(super) is_missing: bool,
    pub(super) resource: Option<Resource>,
    pub(super) is_active: Option<bool>,
    /// An empty list proves little, because some destinations never show members.
    pub(super) members: RemoteIds,
    /// All other attributes that a client can set, if they were read.
    pub(super) attributes: Option<Map<String, Value>>,
    pub(super) etag: Option<String>,
    /// The outcome of a read that has failed, and may work later.
    pub(super) failure: Option<Outcome>,
}

impl Shown {
    pub(super) fn gone() -> Self {
        Self { is_gone: true, is_missing: true, ..Self::default() }
    }

    pub(super) fn from_body(source: Source, body: ParsedBody, etag: Option<String>) -> Self {
        Self {
            source,
            is_gone: false,
            is_missing: false,
            resource: Some(body.resource),
            is_active: body.is_active,
            members: body.members.into(),
            attributes: serde_json::from_slice(&body.attributes).ok(),
            etag,
            failure: None,
        }
    }
}
