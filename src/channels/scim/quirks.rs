//! Remembers how destinations differ from most others. This only saves requests, so it is not stored.

use std::collections::HashMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use crate::identity::directory::ids::DestinationId;
use crate::model::mutex::IgnorePoison;

/// How long a destination's declaration about PATCH is remembered, and its refusal to PATCH a group.
const PATCH_SUPPORT_RECHECK_INTERVAL: Duration = Duration::from_secs(600);

/// The deviations of one destination.
#[derive(Debug, Clone, Copy)]
pub(super) struct DestinationQuirks {
    /// It cannot search by `externalId`.
    pub(super) ignores_external_ids: bool,
    /// It confirms a change with an empty 200, or with another body than JSON.
    pub(super) confirms_without_json: bool,
    /// It cannot search for the users of a group.
    pub(super) lacks_member_search: bool,
    /// It refuses a request for a list that offers to use cursors.
    pub(super) refuses_cursors: bool,
    /// Whether it takes a PATCH of a user, if PUT is stored as its method.
    pub(super) patches_users: Option<bool>,
    /// The most members that one request adds.
    pub(super) max_additions: usize,
    /// The most members that one request removes.
    pub(super) max_removals: usize,
    /// Whether it declares support for PATCH, if it says, and when it was asked.
    pub(super) declaration: Option<(Option<bool>, Instant)>,
    /// When it last showed that it takes no PATCH of a group.
    pub(super) group_patch_refused_at: Option<Instant>,
}

impl DestinationQuirks {
    /// The declaration about PATCH, if the destination was asked for it recently.
    pub(super) fn declared_patch(&self) -> Option<Option<bool>> {
        let recent = self.declaration.filter(|(_, asked)| asked.elapsed() < PATCH_SUPPORT_RECHECK_INTERVAL);
        recent.map(|(declared, _)| declared)
    }

    pub(super) fn refuses_group_patch(&self) -> bool {
        self.group_patch_refused_at.is_some_and(|refused| refused.elapsed() < PATCH_SUPPORT_RECHECK_INTERVAL)
    }

    /// Call it when a PUT has worked right after the refusal of PATCH. A refusal alone may come from an outage.
    pub(super) fn prefer_put_for_groups(&mut self) {
        self.group_patch_refused_at = Some(Instant::now());
    }

    /// Forgets which changes of members were refused.
    pub(super) fn reset_member_limits(&mut self) {
        let Self { max_additions, max_removals, .. } = Self::default();
        *self = Self { max_additions, max_removals, ..*self };
    }
}

impl Default for DestinationQuirks {
    /// No receiver with a documented limit for all requests allows less than 100 members, except Microsoft Entra ID.
    fn default() -> Self {
        Self {
            ignores_external_ids: false,
            confirms_without_json: false,
            lacks_member_search: false,
            refuses_cursors: false,
            patches_users: None,
            max_additions: 100,
            max_removals: 100,
            declaration: None,
            group_patch_refused_at: None,
        }
    }
}

/// The quirks of all destinations.
#[derive(Debug, Default)]
pub(crate) struct QuirkCache(Mutex<HashMap<DestinationId, DestinationQuirks>>);

impl QuirkCache {
    pub(super) fn get(&self, destination: DestinationId) -> DestinationQuirks {
        self.0.locked().get(&destination).copied().unwrap_or_default()
    }

    pub(super) fn update(&self, destination: DestinationId, update: impl FnOnce(&mut DestinationQuirks)) {
        update(self.0.locked().entry(destination).or_default());
    }
}
